//! What kvdb commits, and when each node hears of it.

use super::*;

impl World {
    pub(super) fn commit(&mut self, command: Command) -> bool {
        self.commands += 1;
        let text = format!("{command:?}");
        let request = Request {
            id: RequestId {
                client: 1,
                number: self.commands,
            },
            cause: Cause {
                who: "test".into(),
                why: String::new(),
                at_ms: self.now / MS,
            },
            command,
        };
        let mut catalog = Catalog::clone(self.catalog());
        let before = catalog
            .volumes
            .get(&VOLUME)
            .and_then(|volume| volume.primary);
        let answer = catalog.apply(&request);
        let after = catalog
            .volumes
            .get(&VOLUME)
            .and_then(|volume| volume.primary);
        if let (Some(before), Some(after)) = (before, after)
            && before.node != after.node
        {
            self.counts.taken_over += 1;
        }
        self.note(|| format!("kvdb {text} -> {answer:?}"));
        let broken = catalog.broken_rules();
        self.assert(broken.is_empty(), || format!("{broken:?}"));
        if catalog != **self.catalog() {
            self.versions.push(Arc::new(catalog));
            for node in 0..NODES {
                self.send_versions(node);
            }
        }
        !matches!(answer, Answer::Refused(_))
    }

    /// In order, each at its own time, some left out.
    pub(super) fn send_versions(&mut self, index: usize) {
        let node = &self.nodes[index];
        if !node.reaches_kvdb || !node.registered || node.host.is_none() {
            return;
        }
        while self.nodes[index].next_version < self.versions.len() {
            let mut version = self.nodes[index].next_version;
            if self.random.chance(1, 4) {
                version = self.versions.len() - 1;
            }
            let delay = match self.random.below(15) {
                0 => self.below(2000),
                _ => self.below(20),
            };
            let at = (self.nodes[index].version_at + 1).max(self.now + delay);
            let node = &mut self.nodes[index];
            node.version_at = at;
            node.next_version = version + 1;
            let life = node.life;
            let event = Event::Catalog {
                node: index,
                life,
                version,
            };
            self.later(at - self.now, event);
        }
    }
}
