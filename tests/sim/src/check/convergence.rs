//! Checks that the sites of a swarm run have the same messages in the main room again after a loss of data.

use std::collections::{BTreeMap, BTreeSet};

use super::{Findings, site_name};
use crate::ceilings::Excuse;
use crate::history::{EntryKind, History};

/// A message that any site still has must be on every site that its author's messages reach, once.
pub(super) fn check(history: &History, findings: &mut Findings) {
    let mut holders: BTreeMap<&str, (&EntryKind, BTreeSet<usize>)> = BTreeMap::new();
    for site in history.tree.sites() {
        let log = history.sites[site].log.iter();
        for entry in log.filter(|entry| matches!(entry.kind, EntryKind::Message(_) | EntryKind::Direct(_))) {
            let (kind, sites) = holders.entry(&entry.id).or_insert((&entry.kind, BTreeSet::new()));
            if **kind != entry.kind {
                findings.add("replicated content differs", format!("{kind:?} at {}", site_name(site)));
            } else if !sites.insert(site) {
                findings.add("message replicated twice", format!("{kind:?} at {}", site_name(site)));
            }
        }
    }
    for (kind, sites) in holders.values() {
        let is_owed = |site: &usize| match **kind {
            EntryKind::Message(token) => history.sent.get(token).is_some_and(|message| {
                history.tree.relays(history.sessions[message.session].domain, message.site, *site)
            }),
            _ => true,
        };
        for site in history.tree.sites().filter(|site| is_owed(site) && !sites.contains(site)) {
            if history.is_replica(site) || sites.iter().all(|holder| history.is_replica(*holder)) {
                findings.excuses.record(Excuse::Replica);
            } else {
                findings.add("message not regained", format!("{kind:?} is on {sites:?}, but not on site {site}"));
            }
        }
    }
}
