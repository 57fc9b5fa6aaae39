//! What is counted, as figures that can be subtracted and scaled together.

use super::profile::Part;
use std::collections::BTreeMap;

/// A guest whose work is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Site {
    /// Where the load runs.
    Primary,
    /// The other.
    Secondary,
}

impl Site {
    /// In the order of the tables.
    pub const BOTH: [Site; 2] = [Site::Primary, Site::Secondary];
}

/// One thing that is counted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Counter {
    /// Instructions in the function of this name.
    Instructions(Site, Part, String),
    /// Flushes of a disk.
    Flushes(Site),
    /// Write requests to a disk.
    DiskWrites(Site),
    /// Their bytes.
    DiskBytes(Site),
    /// Ethernet frames between the sites, in both directions.
    Packets,
    /// Their bytes.
    LinkBytes,
}

/// A figure for each counter; 0 for those that are left out.
#[derive(Clone, Debug, Default)]
pub struct Counts(BTreeMap<Counter, f64>);

impl Counts {
    /// One counter's figure.
    #[must_use]
    pub fn get(&self, counter: &Counter) -> f64 {
        self.0.get(counter).copied().unwrap_or_default()
    }

    /// Adds to one counter.
    pub fn add(&mut self, counter: Counter, figure: f64) {
        *self.0.entry(counter).or_default() += figure;
    }

    /// Adds all of `other`.
    pub fn merge(&mut self, other: Counts) {
        for (counter, figure) in other.0 {
            self.add(counter, figure);
        }
    }

    /// The difference, counter by counter.
    #[must_use]
    pub fn minus(&self, other: &Counts) -> Counts {
        let mut difference = self.clone();
        difference.merge(other.times(-1.0));
        difference
    }

    /// Each figure multiplied.
    #[must_use]
    pub fn times(&self, factor: f64) -> Counts {
        let mut product = self.clone();
        product.0.values_mut().for_each(|figure| *figure *= factor);
        product
    }

    /// The instructions of each function.
    pub fn functions(&self) -> impl Iterator<Item = (Site, Part, &str, f64)> {
        self.0.iter().filter_map(|(counter, figure)| match counter {
            Counter::Instructions(site, part, name) => Some((*site, *part, name.as_str(), *figure)),
            _ => None,
        })
    }

    /// All instructions.
    #[must_use]
    pub fn instructions(&self) -> f64 {
        self.functions().map(|(.., figure)| figure).sum()
    }

    /// The instructions of one site.
    #[must_use]
    pub fn instructions_at(&self, site: Site) -> f64 {
        let functions = self.functions().filter(|(at, ..)| *at == site);
        functions.map(|(.., figure)| figure).sum()
    }

    /// The instructions of one part, at both sites.
    #[must_use]
    pub fn instructions_in(&self, part: Part) -> f64 {
        let functions = self.functions().filter(|(_, of, ..)| *of == part);
        functions.map(|(.., figure)| figure).sum()
    }
}
