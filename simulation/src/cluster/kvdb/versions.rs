//! What the group knows of its members' versions. The stand-in has one version only.

use super::Kvdb;
use crate::group::Version;
use isthmus_catalog::Catalog;

impl Kvdb {
    /// Says what a node's next process runs.
    pub fn set_version(&mut self, member: usize, version: Version) {
        if let Some(replicated) = &mut self.replicated {
            replicated.group.set_version(member, version);
        }
    }

    /// What a node's process runs.
    pub fn version(&self, member: usize) -> Version {
        let replicated = self.replicated.as_ref();
        replicated.map_or_else(Version::default, |kvdb| kvdb.group.version(member))
    }

    /// Whether the released version can't run on a node any more.
    pub fn needs_newest(&self, member: usize) -> bool {
        let replicated = self.replicated.as_ref();
        replicated.is_some_and(|kvdb| kvdb.group.needs_newest(member))
    }

    /// Whether an operator can finish the upgrade there.
    pub fn can_finish_upgrade(&self, member: usize) -> bool {
        let replicated = self.replicated.as_ref();
        replicated.is_some_and(|kvdb| {
            kvdb.group.answers(member) && !kvdb.group.version(member).is_released()
        })
    }

    /// Checks a catalog in which the level has risen.
    pub fn rises(&self, catalog: &Catalog) -> Result<(), String> {
        let replicated = self.replicated.as_ref();
        replicated.map_or(Ok(()), |kvdb| kvdb.group.rises(catalog))
    }

    /// Whether a member's process is still this one.
    pub fn is_in_life(&self, member: usize, life: u64) -> bool {
        let replicated = self.replicated.as_ref();
        replicated
            .is_some_and(|kvdb| kvdb.group.has_process(member) && kvdb.group.life(member) == life)
    }
}
