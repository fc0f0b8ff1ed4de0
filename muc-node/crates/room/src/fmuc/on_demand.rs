//! Rooms on demand. NAME%DOMAIN at our service stands for the room NAME of the peer DOMAIN: the first of our users who joins it makes a
//! room here that joins that one. It goes when nobody has been in it for a day: until then who comes back gets all that was said
//! meanwhile. `%` is what gateways use in the same way.
//!
//! Only rooms that the allow-list names can be entered so, and only those that live there: what stands for a third site's room there is
//! nobody's way to that.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::{
    FederationConfig, LogKind, Made, OwnersConfig, PeeringState, RemoteMembers, RoomConfig, Seq, UnixMs, Uplink,
};
use warren_xmpp::{IqType, Stanza, ns, result_reply};

use super::peering::Peering;
use super::shared::shared_with;
use crate::feature::{conference_info, disco_node};
use crate::form::result_form;
use crate::io::{Effect, Site};
use crate::log::Logged;
use crate::payload::{Cause, Leave};
use crate::room::Room;

/// So long a room stays that everybody has left. Then it ends with the next stanza: whoever keeps the list of rooms sends one
/// (`commands::wake`), so that it need not stay in memory.
pub const KEPT_EMPTY: Duration = Duration::from_hours(24);

/// The same if the other site has not confirmed all that was said here: it gets that when somebody comes back.
const KEPT_UNCONFIRMED: Duration = Duration::from_hours(7 * 24);

/// What such a room is before anybody has made it: as [`joined_with`] makes it.
const FEATURES: &[&str] = &[
    ns::DISCO_INFO,
    ns::MUC,
    ns::FMUC,
    "muc_hidden",
    "muc_temporary",
    "muc_open",
    "muc_unmoderated",
    "muc_semianonymous",
    "muc_unsecured",
];

/// The two parts of a name that says a room and a domain. No user makes any other room of such a name: people would take it for that one.
pub(crate) fn parts<'a>(room: &'a BareJid, site: &Site) -> Option<(&'a str, &'a str)> {
    let parts = room.node()?.as_str().rsplit_once('%');
    parts.filter(|(_, domain)| domain.contains('.') || site.peers.contains_key(*domain))
}

/// The room of another site for which an address of ours stands. Each has one such address.
pub fn stands_for(room: &BareJid, site: &Site) -> Option<BareJid> {
    let (name, domain) = parts(room, site)?;
    let there = BareJid::new(&format!("{name}@{domain}")).ok()?;
    let same = there.node().is_some_and(|node| node.as_str() == name) && there.domain().as_str() == domain;
    same.then_some(there)
}

/// An error says why this user does not get to that room by way of ours.
pub(crate) fn may_enter(user: &Jid, there: &BareJid, site: &Site) -> Result<(), String> {
    if !site.home_domains.contains(user.domain().as_str()) {
        return Err(format!("only users of this site may enter rooms of other sites here: join {there} itself"));
    }
    if leads_to(there, site) {
        Ok(())
    } else {
        Err(format!("this service gives no access to that room: join {there} itself"))
    }
}

fn leads_to(there: &BareJid, site: &Site) -> bool {
    let peer = site.peers.get(there.domain().as_str()).filter(|peer| !peer.suspended);
    let listed = peer.zip(there.node()).is_some_and(|(peer, name)| peer.their_rooms.has(name.as_str()));
    listed && stands_for(there, site).is_none()
}

/// Our address of a room there, if it can be entered by way of this service.
pub fn way_to(there: &BareJid, site: &Site) -> Option<BareJid> {
    let name = there.node().filter(|_| leads_to(there, site))?;
    BareJid::new(&format!("{name}%{}@{}", there.domain(), site.domain)).ok()
}

/// The room that stands for that one. Nobody owns it, for nobody has decided anything about it: not even who came first.
pub(crate) fn joined_with(there: BareJid, config: RoomConfig) -> RoomConfig {
    let made = config.owners.made.map(|made| Made { locked: None, on_demand: true, ..made });
    RoomConfig {
        title: title(&there),
        federation: Some(FederationConfig {
            uplink: Some(Uplink::to(there)),
            remote_members: Some(RemoteMembers::TrustPeer),
            ..FederationConfig::default()
        }),
        // That one may be hidden.
        owners: OwnersConfig { made, hidden: true, ..config.owners },
        ..config
    }
}

fn title(there: &BareJid) -> String {
    format!("{} ({})", there.node().map_or("", |name| name.as_str()), there.domain())
}

/// The answer to a client that looks at such a room before it joins, when there is none yet.
pub fn described(stanza: &Stanza, site: &Site) -> Option<Bytes> {
    let head = &stanza.head;
    let query = stanza.content.find("query", ns::DISCO_INFO).filter(|query| disco_node(query).is_none());
    let asked = head.type_ == IqType::Get && query.is_some();
    let room = head.to.as_ref().filter(|to| asked && to.is_bare())?;
    let there = stands_for(&room.to_bare(), site)?;
    may_enter(head.from.as_ref()?, &there, site).ok()?;
    let form = result_form(ns::MUC_ROOMINFO, [shared_with([&there])]);
    result_reply(head, Some(conference_info(&title(&there), FEATURES.iter().copied(), Some(form))))
}

impl Room {
    /// Whether it stands for a room of another site.
    pub(crate) fn is_on_demand(&self) -> bool {
        self.config.owners.made.as_ref().is_some_and(|made| made.on_demand)
    }

    /// Remembers since when nobody has been here, and ends when that is long ago, or nobody was let in at all.
    pub(crate) fn end_if_long_empty(&mut self) {
        let empty_since = self.config.owners.made.as_ref().and_then(|made| made.empty_since);
        let rest = if self.has_unheard() { KEPT_UNCONFIRMED } else { KEPT_EMPTY };
        let over = self.head == Seq(0) || empty_since.is_some_and(|since| since.plus(rest) <= self.now.wall);
        match (self.occupants.any_local(), empty_since) {
            _ if self.closed => {}
            (true, Some(_)) => self.set_empty_since(None),
            (false, _) if over => self.destroy(None, None, None),
            (false, None) => self.set_empty_since(Some(self.now.wall)),
            _ => {}
        }
    }

    /// Whether the other site may lack something that was said here.
    fn has_unheard(&self) -> bool {
        let heard = self.confirmed_above();
        let ours = |logged: &Arc<Logged>| logged.row.ingress.is_none() && logged.row.kind == LogKind::Message;
        self.history.iter().any(|logged| logged.row.seq > heard && ours(logged))
    }

    fn set_empty_since(&mut self, at: Option<UnixMs>) {
        if let Some(made) = &mut Arc::make_mut(&mut self.config).owners.made {
            made.empty_since = at;
        }
        self.fx.push(Effect::Configured(self.config.clone()));
        self.persist_room();
    }

    fn stands_for(&self) -> Option<&BareJid> {
        self.candidates().next().filter(|_| self.is_on_demand())
    }

    /// An error says why this user may not enter: it leads to another site.
    pub(crate) fn check_on_demand(&self, user: &Jid) -> Result<(), String> {
        self.stands_for().map_or(Ok(()), |there| may_enter(user, there, &self.site))
    }

    /// The room was made just now.
    pub(crate) fn await_answer(&mut self) {
        self.answer_due = self.stands_for().map(|there| self.now.mono + self.timers(there).ack_timeout * 2);
    }

    /// Without the room for which it was made it is an empty one, and whoever has come is told why.
    pub(crate) fn end_if_refused(&mut self) {
        let Some(there) = self.stands_for().filter(|_| !self.closed).cloned() else { return };
        let peering = self.peerings.get(&there);
        let state = peering.map(Peering::state);
        if matches!(state, Some(PeeringState::Syncing | PeeringState::Up)) {
            self.answer_due = None;
        }
        let failed = state == Some(PeeringState::Down)
            && peering.is_some_and(|peering| peering.is_given_up(Duration::ZERO, self.now.mono));
        if !leads_to(&there, &self.site) {
            let why = format!("this service no longer gives access to {there}");
            self.destroy(Some(&why), Some((&there, None)), None);
        } else if state == Some(PeeringState::Rejected) {
            let why = format!(
                "{there} cannot be joined from here: there is no such room, its site does not share it, or another room here is \
                 joined with it"
            );
            self.destroy(Some(&why), Some((&there, None)), None);
        } else if self.answer_due.is_some_and(|until| failed || until <= self.now.mono) {
            // Not destroyed: clients would forget the room.
            let reason = if failed {
                format!("{} cannot be reached at the moment: try again later", there.domain())
            } else {
                // An Openfire is silent about rooms that it does not have, or does not share.
                format!(
                    "{there} does not answer: perhaps its site is away, does not share this room, or has none of this name"
                )
            };
            self.end(&Leave { cause: Cause::Technical, reason: Some(reason), ..Leave::default() }, None);
        }
    }
}
