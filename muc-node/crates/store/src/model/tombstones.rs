//! The model of the `tombstone` table.

use std::collections::BTreeMap;

use jid::BareJid;
use warren_model::Shard;
use warren_model::rows::Tombstone;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tombstones(BTreeMap<BareJid, (Shard, Tombstone)>);

impl Tombstones {
    pub fn get(&self, jid: &BareJid) -> Option<&Tombstone> {
        self.0.get(jid).map(|(_, tombstone)| tombstone)
    }

    pub fn insert(&mut self, shard: Shard, new: &Tombstone) {
        self.0.insert(new.jid.clone(), (shard, new.clone()));
        self.0.retain(|_, (of, old)| *of != shard || old.is_active(new.destroyed_at) || old.is_copy());
        for (is_copy, max) in [(false, Tombstone::MAX_FROM_OWNERS_PER_SHARD), (true, Tombstone::MAX_COPIES_PER_SHARD)] {
            let bounded = self.0.values().filter(|(of, old)| *of == shard && old.owner_hash.is_some());
            let bounded = bounded.filter(|(_, old)| old.is_copy() == is_copy);
            let mut by_age: Vec<_> = bounded.map(|(_, old)| (old.destroyed_at, old.jid.clone())).collect();
            by_age.sort();
            for (_, surplus) in by_age.iter().rev().skip(max) {
                self.0.remove(surplus);
            }
        }
    }
}
