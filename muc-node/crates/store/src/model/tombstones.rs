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
        let class = new.class();
        let same = self.0.values().filter(|(of, old)| *of == shard && old.class() == class);
        let mut by_age: Vec<_> = same.map(|(_, old)| (old.destroyed_at, old.jid.clone())).collect();
        by_age.sort();
        for (_, surplus) in by_age.iter().rev().skip(class.max_per_shard()) {
            self.0.remove(surplus);
        }
    }
}
