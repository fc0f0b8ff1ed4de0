//! Rooms that people make by entering them (XEP-0045 10.1). Such a room is locked until its owner has configured it, says
//! something or invites somebody. It ends when the last one leaves, unless its owner has made it persistent.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{Affiliation, History, Made, Now, OwnersConfig, RoomConfig, RoomCreation};
use warren_xmpp::{Kind, PresenceType, Stanza, ns};

use super::Incoming;
use crate::fmuc::on_demand;
use crate::io::{Effect, Input, Site};
use crate::load::Declared;
use crate::room::Room;

/// Others can enter a room that nobody has configured after so long.
const LOCK: Duration = Duration::from_mins(10);

/// Who makes a room with this stanza if there is none yet; an error says why nobody does.
pub fn maker(stanza: &Stanza, site: &Site) -> Result<BareJid, Cow<'static, str>> {
    let head = &stanza.head;
    let joins = head.type_ == PresenceType::Available && stanza.content.has("x", ns::MUC);
    let from = head.from.as_ref().filter(|_| joins && !stanza.content.has_ns(ns::FMUC));
    let (Some(from), Some(to)) = (from, head.to.as_ref().filter(|to| to.is_full())) else {
        return Err("there is no such room".into());
    };
    let room = to.to_bare();
    if on_demand::parts(&room, site).is_some() {
        let there = on_demand::stands_for(&room, site)
            .ok_or("this name would stand for a room of another site, and there is none of that address")?;
        on_demand::may_enter(from, &there, site)?;
    }
    may_make(from, site)?;
    Ok(from.to_bare())
}

/// An error says why this user makes no rooms.
pub(crate) fn may_make(user: &Jid, site: &Site) -> Result<(), &'static str> {
    match site.room_creation {
        RoomCreation::Nobody => Err("all rooms are declared here, and there is none of this address"),
        RoomCreation::HomeUsers if !site.home_domains.contains(user.domain().as_str()) => {
            Err("there is no such room, and only users of this site may make one")
        }
        RoomCreation::HomeUsers | RoomCreation::Anybody => Ok(()),
    }
}

/// What a room is when its maker enters it.
pub fn made_by(room: &BareJid, user: BareJid, site: &Site, now: Now) -> RoomConfig {
    let made = Made { by: Some(user), temporary: true, locked: Some(now.wall), ..Made::default() };
    let (history, kept) = (History::default(), site.retention);
    let config = RoomConfig {
        owners: OwnersConfig { made: Some(made), ..OwnersConfig::default() },
        // Newcomers see nothing that is not kept.
        history: History {
            max_messages: history.max_messages.min(kept.max_messages.unwrap_or(u32::MAX)),
            max_age: kept.max_age,
        },
        retention: kept,
        archive_disabled: site.archive_disabled,
        ..RoomConfig::default()
    };
    match on_demand::stands_for(room, site) {
        Some(there) => on_demand::joined_with(there, config),
        None => config,
    }
}

impl Room {
    /// A room that is made by whoever sends `join`. If he cannot enter, it ends at once.
    pub fn make(
        declared: Declared,
        join: Arc<Stanza>,
        epoch: warren_model::Epoch,
        site: Arc<Site>,
        now: Now,
        fx: &mut Vec<Effect>,
    ) -> Self {
        let mut room = Self::create(declared, epoch, site, now, fx);
        room.await_answer();
        room.handle(Input::Stanza(join), now, fx);
        room
    }

    fn made(&self) -> Option<&Made> {
        self.config.owners.made.as_ref()
    }

    /// Whether the room still waits for its first configuration.
    pub(crate) fn is_locked(&self) -> bool {
        self.made().is_some_and(|made| made.locked.is_some())
    }

    /// Whether the room is not there yet for whoever sends this.
    pub(crate) fn is_locked_to(&self, incoming: &Incoming<'_>) -> bool {
        self.is_locked()
            && incoming.sender.is_none()
            && (if incoming.kind() == Kind::Presence {
                incoming.is(PresenceType::Available)
            } else {
                incoming.nick.is_none()
            })
            && self.affiliation(&incoming.from.to_bare()) < Affiliation::Owner
    }

    /// When the room opens as it is if nobody configures it.
    pub(crate) fn lock_deadline(&self) -> Option<Duration> {
        let end = self.made()?.locked?.plus(LOCK);
        Some(self.now.mono + end.since(self.now.wall))
    }

    pub(crate) fn lock_tick(&mut self) {
        if self.lock_deadline().is_some_and(|at| at <= self.now.mono) {
            self.unlock();
        }
    }

    /// Its maker uses it without having configured it, as some clients let him: it is as he has found it (10.1.1).
    pub(super) fn unlock(&mut self) {
        if !self.is_locked() {
            return;
        }
        let mut config = (*self.config).clone();
        if let Some(made) = &mut config.owners.made {
            made.locked = None;
        }
        self.change_config(config);
    }

    /// Ends a temporary room that everybody has left, and a locked one whose owner is not there.
    pub(crate) fn end_if_left(&mut self) {
        if self.join_rate.clients().next().is_some() {
            // Somebody is about to come back.
            return;
        }
        if self.is_on_demand() {
            return self.end_if_long_empty();
        }
        let left = std::mem::take(&mut self.may_end) && self.made().is_some_and(|made| made.temporary);
        if !self.closed && (left || self.is_locked()) && !self.occupants.any_local() {
            self.destroy(None, None, None);
        }
    }
}
