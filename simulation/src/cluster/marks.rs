//! Hosts tell kvdb what their replicas hold.

use super::{NAMES, Simulation};
use crate::checkers::marking;

impl Simulation {
    /// As the host's loop in `isthmusd` does.
    pub(super) fn send_marks(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let time = node.clock.at(self.schedule.now());
        let host = node.host.as_mut().filter(|_| node.paused.is_none());
        let Some(command) = host.and_then(|host| host.marks_due(time)) else {
            return;
        };
        let last = node.marked_at.replace(time);
        if let Err(what) = marking::sends(&command, &node.known, last, time) {
            self.fail("marking", format!("{} {what}", NAMES[index]));
        }
        self.note(NAMES[index], || format!("{command:?}"));
        self.tell_kvdb(index, command);
    }
}
