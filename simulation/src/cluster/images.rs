//! Somebody reads snapshots all the time, at any replica: each new one at once, and later whole or in part, its allocation and its changed
//! blocks. A replica may refuse; what it does show must be right.

use super::node::{Input, id_of};
use super::{NAMES, Simulation};
use crate::checkers::{Broken, Image, Kind, Operation, check_changes, ready_images};
use crate::content::{self, SECTOR_BYTES};
use isthmus_catalog::Cut;
use isthmus_engine::SnapshotId;
use isthmus_host::{Changed, ClientError, ImageRequest, Outcome};
use isthmus_simulated_disk::Random;
use std::collections::{BTreeMap, BTreeSet};

/// Questions that one node has under way, at most.
const UNDER_WAY_MAX: usize = 4;
/// The longest read.
const READ_SECTORS: u64 = 2048;

/// What is wanted of an image.
#[derive(Debug)]
pub(super) enum Question {
    /// With what was seen so far.
    Whole(Vec<u64>),
    Part {
        first: u64,
        count: u64,
    },
    Allocation,
    /// With the pages so far, and where the next begins.
    Changes {
        since: Option<SnapshotId>,
        pages: Vec<Changed>,
        offset: u64,
    },
}

impl Question {
    /// The first sector that is asked for next, and how many.
    fn sectors(&self, cut: Cut) -> (u64, u64) {
        let sectors = cut.bytes / SECTOR_BYTES;
        match self {
            Question::Whole(saw) => (
                saw.len() as u64,
                READ_SECTORS.min(sectors - saw.len() as u64),
            ),
            Question::Part { first, count } => (*first, *count),
            Question::Allocation | Question::Changes { .. } => (0, sectors),
        }
    }

    pub fn changes(since: Option<SnapshotId>) -> Question {
        Question::Changes {
            since,
            pages: Vec::new(),
            offset: 0,
        }
    }
}

#[derive(Debug)]
struct Asked {
    node: usize,
    image: Image,
    cut: Cut,
    question: Question,
}

/// The reader of images.
#[derive(Debug)]
pub(super) struct Reader {
    /// Numbers of its own, so that runs without snapshots don't depend on it.
    random: Random,
    asked: BTreeMap<u64, Asked>,
    /// Which node has shown which image whole, since this was last cleared.
    pub shown: BTreeSet<(usize, Image)>,
}

impl Reader {
    pub fn new(seed: u64) -> Reader {
        Reader {
            random: Random::new(seed ^ 0x69_6d61_6765),
            asked: BTreeMap::new(),
            shown: BTreeSet::new(),
        }
    }

    pub fn is_idle(&self) -> bool {
        self.asked.is_empty()
    }

    /// A node's process is gone, with all that it was asked.
    pub fn lose_node(&mut self, node: usize) {
        self.asked.retain(|_, asked| asked.node != node);
    }
}

impl Simulation {
    /// Looks at the images that are Ready as far as a node knows.
    pub(super) fn look_at_images(&mut self, node: usize) {
        if !self.nodes[node].answers() || self.nodes[node].acted_on == 0 {
            return;
        }
        let known = &self.nodes[node].known;
        let holds = |image: &Image| known.volumes[&image.volume].replicas.contains(&id_of(node));
        let ready = ready_images(known).filter(|(image, _)| holds(image));
        let ready: Vec<(Image, Cut)> = ready.collect();
        if ready.is_empty() {
            return;
        }
        if let Err(what) = self.check_keeping(node) {
            self.fail("keeping", format!("{} {what}", id_of(node)));
        }
        let under_way = self.reader.asked.values().filter(|it| it.node == node);
        if self.settling.is_some() || under_way.count() >= UNDER_WAY_MAX {
            return;
        }
        let (images, random) = (&self.checkers.images, &mut self.reader.random);
        let (read, unread): (Vec<_>, Vec<_>) =
            (ready.into_iter()).partition(|(image, _)| images.content(*image).is_some());
        let any = |random: &mut Random, from: &[(Image, Cut)]| {
            (!from.is_empty()).then(|| from[random.below(from.len() as u64) as usize])
        };
        let new = any(random, &unread).map(|new| (new, Question::Whole(Vec::new())));
        let old = any(random, &read).map(|(image, cut)| {
            let sectors = cut.bytes / SECTOR_BYTES;
            let question = match random.below(8) {
                0 => Question::Whole(Vec::new()),
                1 => Question::Allocation,
                2..=4 => {
                    let is_older = |it: &Image| it.volume == image.volume && *it < image;
                    let since = any(random, &read).map(|(it, _)| it).filter(is_older);
                    Question::changes(since.map(|it| it.snapshot))
                }
                _ => {
                    let first = random.below(sectors);
                    let count = 1 + random.below(300.min(sectors - first));
                    Question::Part { first, count }
                }
            };
            ((image, cut), question)
        });
        for ((image, cut), question) in new.into_iter().chain(old) {
            self.ask_image(node, image, cut, question);
        }
    }

    /// What a node holds, against what the newest catalog says.
    fn check_keeping(&self, index: usize) -> Result<(), String> {
        let (node, catalog) = (&self.nodes[index], self.kvdb.catalog());
        let Some(host) = &node.host else {
            return Ok(());
        };
        for status in host.status(node.clock.at(self.schedule.now())) {
            let record = catalog.volumes.get(&status.volume);
            if record.is_some_and(|record| record.in_sync.contains(&host.me())) {
                let images = ready_images(catalog).filter(|(it, _)| it.volume == status.volume);
                for (image, cut) in images {
                    self.checkers.keeping.member_says(image, cut, &status)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn ask_image(&mut self, node: usize, image: Image, cut: Cut, question: Question) {
        let (first, count) = question.sectors(cut);
        let (offset, length) = (first * SECTOR_BYTES, count * SECTOR_BYTES);
        let request = match question {
            Question::Whole(_) | Question::Part { .. } => ImageRequest::Read { offset, length },
            Question::Allocation => ImageRequest::Status { offset, length },
            Question::Changes { since, offset, .. } => ImageRequest::Changes { since, offset },
        };
        let number = self.clients.number();
        let asked = Asked {
            node,
            image,
            cut,
            question,
        };
        self.reader.asked.insert(number, asked);
        let input = Input::AskImage {
            image,
            number,
            request,
        };
        self.send_to(node, 0, input);
    }

    /// An answer; returns whether it was one to the reader.
    pub(super) fn reader_hears(&mut self, number: u64, outcome: &Outcome) -> bool {
        let Some(asked) = self.reader.asked.remove(&number) else {
            return false;
        };
        let (node, image) = (asked.node, asked.image);
        self.note(NAMES[node], || match outcome {
            Outcome::Failed(why) => format!("refuses {image}: {why}"),
            _ => format!(
                "shows {image}, sectors {:?}",
                asked.question.sectors(asked.cut)
            ),
        });
        if let Err((rule, what)) = self.check_answer(number, asked, outcome) {
            self.fail(rule, format!("{}, {image}: {what}", id_of(node)));
        }
        true
    }

    fn check_answer(&mut self, number: u64, asked: Asked, outcome: &Outcome) -> Result<(), Broken> {
        let Asked {
            node, image, cut, ..
        } = asked;
        let root = self.checkers.root_of(image.volume);
        let (first, count) = asked.question.sectors(cut);
        let read = Operation::new(number, image.volume, Kind::Read, first, count);
        let (id, images) = (id_of(node), &mut self.checkers.images);
        let compared = match (asked.question, outcome) {
            (_, Outcome::Failed(ClientError::NotServed(_) | ClientError::NoReplica)) => {
                return Ok(());
            }
            (_, Outcome::Failed(ClientError::Unreadable(why))) => {
                return match self.checkers.may_be_unreadable(image.volume) {
                    true => Ok(()),
                    false => Err(("unreadable", why.clone())),
                };
            }
            (Question::Whole(mut saw), Outcome::Data(parts)) => {
                saw.extend(content::read_all(&read, root, parts).map_err(|what| ("bytes", what))?);
                if (first + count) * SECTOR_BYTES < cut.bytes {
                    self.ask_image(node, image, cut, Question::Whole(saw));
                    return Ok(());
                }
                self.reader.shown.insert((node, image));
                images.saw_whole(image, id, saw)
            }
            (Question::Part { .. }, Outcome::Data(parts)) => content::read_all(&read, root, parts)
                .and_then(|saw| images.saw(image, id, first, &saw)),
            (Question::Allocation, Outcome::Status(runs)) => content::read_allocation(&read, runs)
                .and_then(|saw| images.saw(image, id, first, &saw)),
            (Question::Changes { since, pages, .. }, Outcome::Changes { changes, next }) => {
                let pages = [&pages[..], changes].concat();
                let Some(offset) = *next else {
                    return self.check_pages(image, since, &pages);
                };
                let question = Question::Changes {
                    since,
                    pages,
                    offset,
                };
                self.ask_image(node, image, cut, question);
                return Ok(());
            }
            (question, _) => {
                return Err(("answers", format!("{question:?} got {outcome:?}")));
            }
        };
        self.summary.images_read += 1;
        compared.map_err(|what| ("images", what))
    }

    fn check_pages(
        &mut self,
        image: Image,
        since: Option<SnapshotId>,
        pages: &[Changed],
    ) -> Result<(), Broken> {
        let images = &self.checkers.images;
        let older = match since {
            None => Some(&[][..]),
            Some(snapshot) => images.content(Image { snapshot, ..image }),
        };
        let Some((older, newer)) = older.zip(images.content(image)) else {
            return Ok(());
        };
        self.summary.changes_listed += 1;
        check_changes(older, newer, pages)
            .map_err(|what| ("changes", format!("the changes since {since:?}: {what}")))
    }
}
