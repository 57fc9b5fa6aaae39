//! Parses a tree's JSON as a stream.

use super::writer::Entry;
use crate::chunks::IdList;
use crate::error::Error;
use crate::id::{Hasher, Id};
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::ops::Range;
use std::sync::Arc;

/// A backup's trees have fewer nodes. In restic's own trees we need only the ids.
const NAMED_NODES_MAX: usize = 1024;
const SUBTREES_MAX: usize = 1 << 20;
/// The most JSON between two ids or nodes. It bounds the parser's buffers.
const GAP_BYTES_MAX: usize = if cfg!(test) { 1 << 20 } else { 16 << 20 };

pub(crate) struct Tree {
    nodes: Vec<Node>,
    /// The data blobs of all files.
    pub content: IdList,
    pub subtrees: Vec<Id>,
}

#[derive(Default)]
struct Node {
    name: String,
    bytes: u64,
    content: Range<u64>,
    subtree: Option<Id>,
}

impl Tree {
    pub fn file(&self, name: &str) -> Option<IdList> {
        let node = self.nodes.iter().find(|it| it.name == name)?;
        Some(IdList {
            file: self.content.file.clone(),
            range: node.content.clone(),
        })
    }

    pub fn files_without_suffix(&self, suffix: &str) -> Vec<IdList> {
        let nodes = self.nodes.iter().filter(|it| !it.name.ends_with(suffix));
        nodes.filter_map(|it| self.file(&it.name)).collect()
    }

    /// Its files and folders, to write them again.
    pub fn entries(&self) -> BTreeMap<String, Entry> {
        let entry = |node: &Node| {
            let content = IdList {
                file: self.content.file.clone(),
                range: node.content.clone(),
            };
            node.subtree.map_or(
                Entry::File {
                    bytes: node.bytes,
                    content,
                },
                Entry::Folder,
            )
        };
        self.nodes
            .iter()
            .map(|it| (it.name.clone(), entry(it)))
            .collect()
    }

    pub fn folder(&self, name: &str) -> Option<Id> {
        self.nodes.iter().find(|it| it.name == name)?.subtree
    }

    /// None if the JSON is malformed or has another hash. Blocks.
    pub(super) fn parse(json: impl Read, id: Id, scratch: File) -> Result<Option<Self>, Error> {
        let gap_bytes = Cell::new(0);
        let mut source = Source {
            json,
            hasher: Hasher::new(),
            gap_bytes: &gap_bytes,
        };
        let mut found = Found {
            nodes: Vec::new(),
            subtrees: Vec::new(),
            content: BufWriter::with_capacity(1 << 16, scratch),
            count: 0,
            failure: None,
            gap_bytes: &gap_bytes,
        };
        let mut parser =
            serde_json::Deserializer::from_reader(BufReader::with_capacity(1 << 16, &mut source));
        let parsed = At(Level::Tree, &mut found)
            .deserialize(&mut parser)
            .and_then(|()| parser.end());
        drop(parser);
        if let Some(error) = found.failure {
            return Err(Error::cache(error));
        }
        let file = found
            .content
            .into_inner()
            .map_err(|it| Error::cache(it.into_error()))?;
        let content = IdList {
            file: Arc::new(file),
            range: 0..found.count,
        };
        let tree = Self {
            nodes: found.nodes,
            content,
            subtrees: found.subtrees,
        };
        Ok((parsed.is_ok() && source.hasher.finish() == id).then_some(tree))
    }
}

struct Source<'a, R> {
    json: R,
    hasher: Hasher,
    gap_bytes: &'a Cell<usize>,
}

impl<R: Read> Read for Source<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.json.read(buffer)?;
        self.hasher.update(&buffer[..length]);
        self.gap_bytes.set(self.gap_bytes.get() + length);
        match self.gap_bytes.get() <= GAP_BYTES_MAX {
            true => Ok(length),
            false => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

struct Found<'a> {
    nodes: Vec<Node>,
    subtrees: Vec<Id>,
    content: BufWriter<File>,
    count: u64,
    /// The scratch file's error, which says nothing about the tree.
    failure: Option<io::Error>,
    gap_bytes: &'a Cell<usize>,
}

/// `{"nodes": [{"content": [id, …]}, …]}`, from the outside in.
#[derive(Clone, Copy, PartialEq)]
enum Level {
    Tree,
    Nodes,
    Node,
    Content,
}

struct At<'a, 'b>(Level, &'a mut Found<'b>);

impl<'de> DeserializeSeed<'de> for At<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for At<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a part of a tree")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        match self.0 {
            Level::Nodes | Level::Content => Ok(()),
            Level::Tree | Level::Node => Err(E::custom("null")),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let Self(level, found) = self;
        match level {
            Level::Nodes => {
                while items.next_element_seed(At(Level::Node, found))?.is_some() {
                    found.gap_bytes.set(0);
                }
            }
            Level::Content => {
                while let Some(id) = items.next_element::<Id>()? {
                    if let Err(error) = found.content.write_all(&id.0) {
                        found.failure = Some(error);
                        return Err(de::Error::custom("can't write"));
                    }
                    found.count += 1;
                    found.gap_bytes.set(0);
                }
            }
            Level::Tree | Level::Node => return Err(de::Error::custom("a list")),
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let Self(level, found) = self;
        let (mut node, first) = (Node::default(), found.count);
        while let Some(field) = fields.next_key::<String>()? {
            match (level, field.as_str()) {
                (Level::Tree, "nodes") => fields.next_value_seed(At(Level::Nodes, found))?,
                (Level::Node, "content") => fields.next_value_seed(At(Level::Content, found))?,
                (Level::Node, "name") => node.name = fields.next_value()?,
                (Level::Node, "size") => node.bytes = fields.next_value()?,
                (Level::Node, "subtree") => node.subtree = fields.next_value()?,
                (Level::Tree | Level::Node, _) => _ = fields.next_value::<IgnoredAny>()?,
                (Level::Nodes | Level::Content, _) => return Err(de::Error::custom("an object")),
            }
        }
        node.content = first..found.count;
        found.subtrees.extend(node.subtree);
        if level == Level::Node && node.name.len() <= 255 && found.nodes.len() < NAMED_NODES_MAX {
            found.nodes.push(node);
        }
        match found.subtrees.len() <= SUBTREES_MAX {
            true => Ok(()),
            false => Err(de::Error::custom("too many folders")),
        }
    }
}
