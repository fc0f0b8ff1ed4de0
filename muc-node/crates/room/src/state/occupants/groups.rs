//! Keeps the recipients of broadcasts in step with the occupants. The node's delivery component (egress) copies each
//! broadcast to *groups* of sessions, and has one group for each room and domain.

use std::collections::BTreeMap;

use warren_model::{Role, Seq};
use warren_xmpp::broadcast::{GroupChange, Member, Output};

use super::{Occupants, Session};
use crate::io::Effect;
use crate::state::{Outbox, RoomInfo};

impl Occupants {
    /// Replaces all of the room's recipient groups with the current local sessions, grouped by domain.
    pub(crate) fn reset_groups(&self, info: &RoomInfo, outbox: &mut Outbox) {
        outbox.push(Effect::Out(Output::ResendMembers));
        let mut groups: BTreeMap<Box<str>, (Seq, Vec<_>)> = BTreeMap::new();
        for occupant in self.local() {
            for session in &occupant.sessions {
                let (version, members) = groups.entry(session.jid.domain().as_str().into()).or_default();
                *version = (*version).max(occupant.seq).max(session.join_seq);
                members.push(group_member(info, occupant.role, session));
            }
        }
        for (remote, (version, members)) in groups {
            outbox.push(Effect::Out(Output::Group { remote, version, change: GroupChange::Reset(members) }));
        }
    }

    /// Adds a local occupant's sessions to the recipient groups of their domains, or updates their entries there.
    /// `version` is the room log position of the change.
    pub(crate) fn put_in_group(&self, nick: &str, version: Seq, info: &RoomInfo, outbox: &mut Outbox) {
        let Some(occupant) = self.get(nick).filter(|occupant| occupant.is_local()) else { return };
        for session in &occupant.sessions {
            let member = group_member(info, occupant.role, session);
            let remote = member.jid.domain().as_str().into();
            outbox.push(Effect::Out(Output::Group { remote, version, change: GroupChange::Put(member) }));
        }
    }
}

/// Builds the entry for a local session in the list of broadcast recipients. The delivery component (egress) uses it to
/// choose which form of a stanza the session receives, for example with or without real JIDs.
fn group_member(info: &RoomInfo, role: Role, session: &Session) -> Member {
    Member {
        session: session.id,
        jid: session.jid.clone(),
        sees_real_jids: info.sees_real_jids(role),
        moderator: role == Role::Moderator,
        annotated: session.annotated,
        receives_presence: !session.presence_on_request,
        join_seq: session.join_seq,
    }
}

impl Session {
    /// Removes the session from the recipient group of its domain. `version` is the room log position of the change.
    pub(crate) fn remove_from_group(&self, version: Seq, outbox: &mut Outbox) {
        let remote = self.jid.domain().as_str().into();
        outbox.push(Effect::Out(Output::Group { remote, version, change: GroupChange::Remove(self.id) }));
    }
}
