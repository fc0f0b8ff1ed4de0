//! Tests of the set of alerts and of its intake, against simple models.

// Clippy's exemption for tests does not cover their helper functions.
#![allow(clippy::unwrap_used)]

mod bounds;
mod fold;
mod intake;

use std::collections::BTreeMap;

use warren_alerts::{Fact, Id, Person, Set};

/// An account on one of several equal sites.
fn person(name: &str, site: usize) -> Person {
    Person { id: Id::of(&[name]), jid: format!("{name}@s{site}.lit").parse().unwrap() }
}

/// The stored facts of a set, by the keys of their records.
#[derive(Default)]
struct Records(BTreeMap<String, Fact>);

impl Records {
    fn save(&mut self, set: &mut Set) {
        for key in set.take_changes() {
            match set.fact(key) {
                Some(fact) => self.0.insert(key.to_string(), fact),
                None => self.0.remove(&key.to_string()),
            };
        }
    }

    fn load(&self) -> Set {
        Set::restore(self.0.values().cloned())
    }
}
