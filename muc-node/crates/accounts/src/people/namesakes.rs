//! Finds the accounts of one site whose names look alike (UTS 39), so that clients can tell them apart.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, PoisonError};

use warren_model::people::People;
use warren_room::confusables::skeletons;

/// Who is shown under one name. The index holds hashes, because a fleet can have many people.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Holder {
    One(u64),
    Several,
}

pub(crate) struct Namesakes {
    people: Arc<People>,
    hasher: RandomState,
    /// By the hash of a domain and a skeleton.
    holders: HashMap<u64, Holder>,
}

impl Namesakes {
    fn new(people: Arc<People>) -> Self {
        let hasher = RandomState::new();
        let mut holders = HashMap::new();
        for list in people.sites.values() {
            for (user, name) in list.names.people() {
                let own = Holder::One(hasher.hash_one(user));
                for skeleton in skeletons(if name.is_empty() { user } else { name }) {
                    let holder = holders.entry(hasher.hash_one((&*list.header.users, &*skeleton))).or_insert(own);
                    if *holder != own {
                        *holder = Holder::Several;
                    }
                }
            }
        }
        Self { people, hasher, holders }
    }

    /// Whether an account of `domain` other than `user` is shown under a name that looks like `name`.
    pub(crate) fn is_shared(&self, name: &str, user: &str, domain: &str) -> bool {
        let own = Holder::One(self.hasher.hash_one(user));
        let holder_of = |skeleton: &str| self.holders.get(&self.hasher.hash_one((domain, skeleton)));
        skeletons(name).iter().any(|skeleton| holder_of(skeleton).is_some_and(|holder| *holder != own))
    }
}

/// The index of the latest lists.
#[derive(Default)]
pub(crate) struct Cache(Mutex<Option<Arc<Namesakes>>>);

impl Cache {
    /// Blocks for milliseconds if the lists of a large fleet have changed.
    pub(crate) fn get(&self, people: &Arc<People>) -> Arc<Namesakes> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cached.take_if(|index| !Arc::ptr_eq(&index.people, people));
        cached.get_or_insert_with(|| Arc::new(Namesakes::new(people.clone()))).clone()
    }
}

#[cfg(test)]
mod tests {
    use warren_model::people::{Header, List};

    use super::*;

    #[test]
    fn name_is_shared_only_with_another_account_of_the_same_site() {
        let list = |users: &str, names: &[(&str, &str)]| {
            let header = Header { users: users.into(), ..Header::default() };
            (format!("rooms.{users}").into(), List { header, names: names.iter().copied().collect() })
        };
        let hub = [("ann", "Ann Lee"), ("eve", "\u{410}nn  lee"), ("bob", ""), ("sam", "Sam")];
        let people = People { sites: [list("hq.lit", &hub), list("ship.lit", &[("sam2", "Sam")])].into() };
        let index = Cache::default().get(&Arc::new(people));
        for (name, user, is_shared) in [
            ("Ann Lee", "ann", true),
            ("\u{410}nn  lee", "eve", true),
            ("bob", "bob", false),
            ("Bob", "eve", true),
            ("Sam", "sam", false),
            ("Anna Lee", "eve", false),
        ] {
            assert_eq!(index.is_shared(name, user, "hq.lit"), is_shared, "{name} of {user}");
        }
    }
}
