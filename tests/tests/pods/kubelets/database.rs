//! The PostgreSQL of `database.yaml`, and the rows that it has confirmed to its client.

use super::rig::Rig;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

pub struct Database {
    /// A line for each confirmed row, from both sites.
    confirmed: PathBuf,
    /// Those that a failover to a point has given up.
    lost: BTreeSet<String>,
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
            lost: BTreeSet::new(),
        }
    }

    /// After the loss of the source, with its rows as they were then: checks that the destination has those before the point, which
    /// was cut in this second, and none long after it. Forgets the others.
    pub fn check_point(&mut self, rig: &Rig, of_source: &str, second: f64) {
        let psql = "kubectl --context destination exec -n blue db-0 -c client -- psql -qAtc";
        rig.desk
            .until(&format!("{psql} 'select 1 from rows limit 1' | grep 1"));
        let stored =
            String::from_utf8(rig.desk.attempt(&format!("{psql} 'table rows'")).stdout).unwrap();
        let stored = BTreeSet::from_iter(stored.lines());
        let rows = Vec::from_iter(of_source.lines());
        let (kept, lost) = rows.split_at(rows.iter().position(|it| !stored.contains(it)).unwrap());
        let begun = |row: &str| row.rsplit('|').next().unwrap().parse::<f64>().unwrap() - second;
        // There is one client, so a row was confirmed before the next one began.
        assert!(
            begun(lost[1]) >= 0.0,
            "{} is lost, and older than the point",
            lost[0]
        );
        assert!(
            begun(kept[kept.len() - 1]) < 10.0,
            "the data is newer than the stated point"
        );
        assert!(lost.iter().all(|it| !stored.contains(it)));
        println!(
            "{} rows are lost, the first {:.2} s after the point's second began",
            lost.len(),
            begun(lost[0])
        );
        self.lost.extend(lost.iter().map(|it| (*it).to_owned()));
    }

    /// The confirmed rows so far.
    pub fn noted(&self) -> String {
        fs::read_to_string(&self.confirmed).unwrap_or_default()
    }

    /// Waits until it commits new rows in that cluster, and checks that it has every row that was ever confirmed.
    #[track_caller]
    pub fn check_at(&self, rig: &Rig, context: &str) {
        let psql = format!("kubectl --context {context} exec -n blue db-0 -c client -- psql -qAtc");
        rig.desk
            .until(&format!("{psql} 'select 1 from rows limit 1' | grep 1"));
        rig.desk.until(&format!(
            "[ $(wc -l <../confirmed/rows) -gt {} ]",
            self.noted().lines().count() + 20
        ));
        // The example application of the page has a volume, too.
        rig.desk.until(&format!(
            "kubectl --context {context} exec -n blue deployment/web -- test -s /data/index.html"
        ));
        let confirmed = self.noted();
        let stored = rig.desk.attempt(&format!("{psql} 'table rows'"));
        assert!(stored.status.success(), "{stored:?}");
        let stored = String::from_utf8(stored.stdout).unwrap();
        let stored = BTreeSet::from_iter(stored.lines());
        let lost = Vec::from_iter(
            confirmed
                .lines()
                .filter(|row| !stored.contains(row) && !self.lost.contains(*row)),
        );
        assert_eq!(lost, [""; 0], "rows are missing at the {context}");
        println!(
            "the {context} has all {} confirmed rows",
            confirmed.lines().count()
        );
    }
}
