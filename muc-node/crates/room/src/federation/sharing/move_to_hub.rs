//! Moves a room for all sites to the hub. The room asks the hub to create the original, and becomes a copy when the offer
//! arrives.

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_federation::sharing::terms::{self, Assembly};
use warren_federation::sharing::{Entry, Header, MAX_REASON_CHARS, Part, copy, created_element, element, truncate};
use warren_federation::{CopyKind, Site};
use warren_model::fault::injected;
use warren_model::{Affiliation, RoomCreation};
use warren_xmpp::{Condition, ErrorType, PresenceType, Stanza, StanzaError, ns};

use super::Sharing;
use super::invitations::next_site;
use super::offers::is_final;
use crate::feature::config;
use crate::federation::repair;
use crate::notice::{self, NoticeKind};

const REQUEST_ID: &str = "move";

/// The room of another site from which this one has moved.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct MovedFrom {
    pub room: BareJid,
    /// The session of that room. `None` until its request is complete.
    pub session: Option<String>,
}

/// Whether a stanza asks this site to host a room.
pub fn is_move_request(stanza: &Stanza) -> bool {
    stanza.head.type_ == PresenceType::Available
        && stanza.head.from.as_ref().is_some_and(Jid::is_bare)
        && stanza.content.find("fmuc", ns::FMUC).is_some_and(|fmuc| fmuc.children().has("move", ns::WARREN_FMUC))
}

/// Returns the owner against whose quota a moving room counts. The error is the text for the other site.
pub(crate) fn authorize_move(stanza: &Stanza, site: &Site) -> Result<BareJid, &'static str> {
    let read = || {
        let children = stanza.content.find("fmuc", ns::FMUC)?.children();
        let owner = terms::read_address(&children.find("move", ns::WARREN_FMUC)?, "by")?;
        Some((stanza.head.from.as_ref()?, stanza.head.to.as_ref()?.to_bare(), owner))
    };
    let (from, room, owner) = read().ok_or("the room needs an owner on the site where it was created")?;
    let peer = site.peers.get(from.domain().as_str());
    let peer = peer.filter(|peer| peer.gets_public_rooms() && peer.remote_owners && !peer.suspended);
    let peer = peer.ok_or("its administrator has not allowed that (sharesPublicRooms and remoteOwners)")?;
    if site.room_creation == RoomCreation::Nobody {
        return Err("it does not let users create rooms");
    }
    if from.node() != room.node() || copy::kind_at(&room, site) != CopyKind::Followed {
        return Err("a room for all sites cannot have this address");
    }
    let is_of_peer = owner.node().is_some() && next_site(site, &owner).is_some_and(|it| it.domain == peer.domain);
    if !is_of_peer || site.bans.covering(&owner).is_some() {
        return Err("it does not accept the room's owner");
    }
    Ok(owner)
}

impl Sharing<'_> {
    fn move_target(&self) -> Option<BareJid> {
        let info = &self.room.info;
        if info.shares().is_copy() {
            return None;
        }
        copy::address(info.jid(), CopyKind::Followed, info.policy().destination()?, info.site())
    }

    pub(super) fn maintain_move(&mut self) {
        if self.move_target().is_some() && self.room.federation.sharing.move_request.deadline().is_none() {
            self.room.federation.sharing.move_request.start(self.now.mono);
        }
    }

    pub(super) fn send_due_move_request(&mut self) {
        let hub = self.move_target().filter(|hub| self.policy().is_allowed_peer(hub));
        let Some(hub) = hub else { return self.room.federation.sharing.move_request.stop() };
        let timers = self.policy().peer_timers(&hub);
        if !self.room.federation.sharing.move_request.poll(timers, self.now.mono)
            || injected(self.room.hooks.faults().room_not_moved)
        {
            return;
        }
        let header = self.room.offers().header();
        let info = &self.room.info;
        let rows = || self.room.affiliations.iter().filter(|row| row.value != Affiliation::None);
        let owner = rows().find(|row| row.value == Affiliation::Owner && info.site().is_home_user(&row.jid));
        let config = info.config();
        let items =
            [terms::settings_element(config, config.members_only), created_element(config.members_may_invite())];
        // A guest's membership must end with its link, which only this site knows.
        let entries = rows().filter(|row| !row.is_from_group()).map(|row| Entry::plain(row.value).to_element(&row.jid));
        let start = || header.add_to(element("move")).attr_opt("by", owner.map(|row| row.jid.as_str()));
        let parts = terms::split(start, items.into_iter().chain(entries));
        for part in parts {
            self.room.offers().send_signal(&hub, Some(REQUEST_ID), part);
        }
    }

    /// Returns true if the error responds to the request to move.
    pub(super) fn handle_move_error(&mut self, hub: &BareJid, stanza: &Stanza) -> bool {
        if stanza.head.id.as_deref() != Some(REQUEST_ID) {
            return false;
        }
        if self.move_target().as_ref() == Some(hub)
            && let Some(error) = StanzaError::read(&stanza.content).filter(|error| is_final(error, hub))
        {
            let reason = match error.text {
                Some(text) if error.condition == Condition::NotAcceptable => truncate(&text, MAX_REASON_CHARS),
                _ => "it gave no reason".to_owned(),
            };
            let mut local = self.room.info.config().clone();
            local.owners.all_sites = false;
            local.owners.bookmark = None;
            config::change(self.room, local);
            let site = self.room.info.site().people.site_name(hub.domain().as_str());
            let text = format!("This room stays on this site, because {site} has refused it: {reason}.");
            notice::post(self.room, NoticeKind::Announcement, hub, &text);
        }
        true
    }

    /// Makes this room a copy, if `header` is that of the offer for which it has asked.
    pub(super) fn finish_move(&mut self, hub: &BareJid, header: &Header) {
        if self.move_target().as_ref() == Some(hub) && header.moved == Some(self.room.info.instance().to_string()) {
            let shared_after = self.room.federation.access.period(hub.domain().as_str()).map(|period| period.head);
            self.become_copy(hub.clone(), CopyKind::Followed);
            self.store_source(|source| source.confirmed_through = shared_after);
            let room = &mut *self.room;
            room.federation.access.keep_local(shared_after.unwrap_or(room.log.head()));
            room.federation.save_with_log(&room.info, &room.log, &mut room.outbox);
        }
    }

    /// On the hub: closes the room that a request of `from` has created, until that request is complete.
    pub(super) fn start_hosting(&mut self, from: BareJid) {
        let info = &self.room.info;
        let mut closed = repair::recreated_config(info.jid(), info.site(), self.now);
        closed.owners.user_created.get_or_insert_default().by = info.creation().and_then(|it| it.by.clone());
        config::change(self.room, closed);
        self.store_identity(|identity| identity.moved_from = Some(MovedFrom { room: from, session: None }));
    }

    pub(super) fn handle_move_request(&mut self, peer: &BareJid, stanza: &Stanza, part: &Part) {
        if let Err(reason) = self.receive_move_request(peer, stanza, part) {
            self.room.outbox.refuse(&stanza.head, ErrorType::Cancel, Condition::NotAcceptable, reason);
        }
    }

    fn receive_move_request(&mut self, peer: &BareJid, stanza: &Stanza, part: &Part) -> Result<(), &'static str> {
        const NAME_IN_USE: &str = "it has another room with this address; create a room with another name";
        authorize_move(stanza, self.room.info.site())?;
        let offers = &self.room.peer_features.offers;
        let from = offers.state_recovery.identity.moved_from.as_ref();
        let from = from.filter(|from| from.room == *peer && !self.room.info.is_declared()).ok_or(NAME_IN_USE)?;
        if from.session.is_some() {
            if from.session != part.header.session || offers.copy_at(peer.domain().as_str()).is_none() {
                return Err(NAME_IN_USE);
            }
            self.room.offers().handle_missing_copy(peer);
            return Ok(());
        }
        let Some(request) = Assembly::extend(self.room.federation.sharing.incoming.take(), REQUEST_ID, part)? else {
            return Ok(());
        };
        if !part.is_last {
            self.room.federation.sharing.incoming = Some(request);
            return Ok(());
        }
        let session = Some(part.header.session.clone().unwrap_or_default());
        self.store_identity(|identity| identity.moved_from = Some(MovedFrom { room: peer.clone(), session }));
        let entries = request.entries.iter().map(|(user, value)| (user.clone(), request.notes.ranked(user, *value)));
        self.adopt(&entries.collect::<Vec<_>>());
        self.adopt_settings(&request.notes);
        Ok(())
    }
}
