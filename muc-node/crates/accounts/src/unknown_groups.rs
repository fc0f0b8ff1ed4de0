//! Finds the groups that rooms name and that no account has. Such a room admits and pages nobody through them.

use std::collections::BTreeMap;

use jid::BareJid;
use warren_model::{ClientSettings, Group, Groups};

/// A group without members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownGroup {
    /// The rooms that name it.
    pub rooms: Vec<BareJid>,
    /// The accounts' groups whose names differ only in letter case.
    pub similar: Vec<String>,
}

/// The unknown groups by name.
pub type UnknownGroups = BTreeMap<String, UnknownGroup>;

pub(super) fn find(groups: &Groups, settings: &ClientSettings) -> UnknownGroups {
    let mut by_lowercase = BTreeMap::<_, Vec<_>>::new();
    for name in groups.names() {
        by_lowercase.entry(name.to_lowercase()).or_default().push(name.to_owned());
    }
    let mut unknown = UnknownGroups::new();
    for (jid, room) in settings.rooms.iter() {
        // People may log in on another equal site only. This site then knows just those who can be paged.
        let expects_members =
            settings.service.equal_sites.is_none() || room.clients.webhooks.values().any(|hook| hook.urgent.is_some());
        for name in room.clients.groups.keys().filter(|name| groups.members(&Group::Named((*name).clone())).is_empty())
        {
            let similar = by_lowercase.get(&name.to_lowercase());
            if expects_members || similar.is_some() {
                let group = unknown.entry(name.to_string()).or_default();
                group.rooms.push(jid.clone());
                group.similar = similar.cloned().unwrap_or_default();
            }
        }
    }
    unknown
}
