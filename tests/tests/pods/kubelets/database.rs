//! The PostgreSQL of `database.yaml`, and the rows that it has confirmed to its client.

use super::rig::Rig;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

pub struct Database {
    /// A line for each confirmed row, from both sites.
    confirmed: PathBuf,
}

impl Database {
    pub fn create(rig: &Rig) -> Database {
        fs::write(
            rig.folder.path().join("database.yaml"),
            include_str!("database.yaml"),
        )
        .unwrap();
        rig.desk
            .run("kubectl --context source apply -n blue -f ../database.yaml");
        Database {
            confirmed: rig.folder.path().join("confirmed/rows"),
        }
    }

    /// Waits until it commits new rows in that cluster, and checks that it has every row that was ever confirmed.
    #[track_caller]
    pub fn check_at(&self, rig: &Rig, context: &str) {
        let psql = format!("kubectl --context {context} exec -n blue db-0 -c client -- psql -qAtc");
        let noted = || fs::read_to_string(&self.confirmed).unwrap_or_default();
        rig.desk
            .until(&format!("{psql} 'select 1 from rows limit 1' | grep 1"));
        rig.desk.until(&format!(
            "[ $(wc -l <../confirmed/rows) -gt {} ]",
            noted().lines().count() + 20
        ));
        // The example application of the page has a volume, too.
        rig.desk.until(&format!(
            "kubectl --context {context} exec -n blue deployment/web -- test -s /data/index.html"
        ));
        let confirmed = noted();
        let stored = rig.desk.attempt(&format!("{psql} 'table rows'"));
        assert!(stored.status.success(), "{stored:?}");
        let stored = String::from_utf8(stored.stdout).unwrap();
        let stored = BTreeSet::from_iter(stored.lines());
        let lost = Vec::from_iter(confirmed.lines().filter(|row| !stored.contains(row)));
        assert_eq!(lost, [""; 0], "rows are missing at the {context}");
        println!(
            "the {context} has all {} confirmed rows",
            confirmed.lines().count()
        );
    }
}
