//! Connects the room to [`warren_federation::access`], which decides what a site may have. This file only supplies the
//! facts: with which sites the room is shared now, each site's role, and how an entry has reached the log.

mod stored;

use std::collections::BTreeSet;

use jid::BareJid;
use warren_federation::access::{Arrival, Entry, Permit, Present, Reader, Role};
use warren_model::files::FileRow;
use warren_model::{Direction, LogKind, Now, Seq, UnixMs};

use super::{FederationState, Peering, Sender, presence};
use crate::payload::Payload;
use crate::state::{DecodedRow, RoomInfo, RoomLog};

pub(super) use stored::StoredAccess;

/// On a standby: when a message was written, by the hub's clock if the hub has stamped it. The hub states the start of each
/// period by that clock. Any other site's clock may be wrong, so its stamps are converted to this site's.
pub(super) fn time_on_hub(logged: &DecodedRow, info: &RoomInfo) -> UnixMs {
    let origin = if let Payload::Message(message) = &logged.payload { message.origin.as_ref() } else { None };
    if origin.is_some() && origin == info.primary() { logged.row.sent_at } else { logged.written_at() }
}

/// The parts of a room that a question about access needs.
#[derive(Clone, Copy)]
pub(super) struct Permits<'a> {
    pub info: &'a RoomInfo,
    pub log: &'a RoomLog,
    pub state: &'a FederationState,
    pub now: Now,
}

impl<'a> Permits<'a> {
    pub(super) fn reader<'peer>(self, peer: &'peer BareJid) -> Reader<'a, 'peer> {
        let reader = self.state.access.reader(peer, self.role_of(peer), self.present());
        if self.state.restrictions.mismatch(self.info.policy(), peer).is_some() { reader.suspended() } else { reader }
    }

    pub(super) fn for_row<'b>(self, peer: &'b BareJid, logged: &'b DecodedRow) -> Option<Permit<'b, DecodedRow>> {
        self.reader(peer).permit(self.entry_of(peer, logged), logged)
    }

    pub(super) fn entry_of(self, peer: &BareJid, logged: &DecodedRow) -> Entry {
        let row = &logged.row;
        let arrival = if logged.is_recovered() {
            Arrival::Recovered(row.sent_at)
        } else if row.kind == LogKind::Message && self.is_own_hub(row.ingress.as_ref()) {
            Arrival::FromHub(time_on_hub(logged, self.info))
        } else {
            Arrival::InSequence
        };
        let origin = if let Payload::Message(message) = &logged.payload { message.origin.as_ref() } else { None };
        let is_own = origin.is_some_and(|origin| origin.domain() == peer.domain());
        Entry { seq: row.seq, arrival, is_own }
    }

    /// For an entry of which the room knows only the position. The sender must ask again when it has read the row.
    pub(super) fn may_have_position(self, peer: &BareJid, seq: Seq) -> bool {
        self.reader(peer).permit(Entry { seq, arrival: Arrival::InSequence, is_own: false }, &()).is_some()
    }

    pub(super) fn for_file<'b>(self, peer: &'b BareJid, file: &'b FileRow) -> Option<Permit<'b, FileRow>> {
        self.reader(peer).permit(self.entry_of_file(peer, file)?, file)
    }

    /// For a file that `peer` has named. No doubt withholds it, because the peer has its random id from its message.
    pub(super) fn for_named_file<'b>(self, peer: &'b BareJid, file: &'b FileRow) -> Option<Permit<'b, FileRow>> {
        let reader = self.reader(peer);
        reader.if_released(false).unwrap_or(reader).permit(self.entry_of_file(peer, file)?, file)
    }

    fn entry_of_file(self, peer: &BareJid, file: &FileRow) -> Option<Entry> {
        let (seq, sent_at) = file.seq.zip(file.sent_at)?;
        let arrival = if self.log.order().anchor_of(seq) != seq {
            Arrival::Recovered(sent_at)
        } else if self.is_own_hub(file.source.as_ref()) {
            Arrival::FromHub(sent_at)
        } else {
            Arrival::InSequence
        };
        Some(Entry { seq, arrival, is_own: file.source.as_ref() == Some(peer) })
    }

    /// Whether this room is on a standby, and `room` on its hub.
    fn is_own_hub(self, room: Option<&BareJid>) -> bool {
        room.is_some() && room == self.info.primary()
    }

    pub(super) fn present(self) -> Present {
        let Self { info, log, now, .. } = self;
        Present {
            now: now.wall,
            head: log.head(),
            last_at: log.last_at(),
            before_history: log.position_before_history(info, now),
            history_since: log.history_start(info, now),
            subject: log.subject().map(|subject| subject.row.seq),
        }
    }

    fn role_of(self, peer: &BareJid) -> Role {
        let policy = self.info.policy();
        let config = self.info.config();
        let peering = self.state.peering(peer);
        let is_candidate = policy.is_uplink_candidate(peer);
        // Two rooms can be each other's candidates, and then either may join the other.
        let has_joined = peering.is_some_and(|peering| peering.direction() == Direction::Downlink);
        let hides_past = config.archive_disabled || config.history.max_messages == 0;
        if self.state.conversation.is_some() {
            Role::Conversation
        } else if policy.is_equal(peer) {
            Role::Mirror
        } else if is_candidate && self.info.shares().is_copy() {
            Role::Source
        } else if is_candidate && !has_joined {
            Role::Upstream
        } else if policy.is_standby_pair(peer) || policy.shares_archive(peer) && !config.archive_disabled {
            Role::Mirror
        } else if hides_past && !is_candidate && !peering.is_some_and(Peering::is_always_joined) {
            Role::Visitor
        } else {
            Role::Downstream
        }
    }

    /// The role in which a site's period ends. The configuration may no longer name the site's room.
    fn last_role_of(self, site: &str) -> Role {
        let rooms = self.state.peerings_with_suspended().map(|(peer, _)| peer);
        let room = rooms.chain(self.info.policy().uplink_candidates()).find(|room| room.domain().as_str() == site);
        let is_uplink = |(peer, peering): (&BareJid, &Peering)| {
            peer.domain().as_str() == site && peering.direction() == Direction::Uplink
        };
        if self.state.peerings_with_suspended().any(is_uplink) {
            return Role::Upstream;
        }
        room.cloned().or_else(|| BareJid::new(site).ok()).map_or(Role::Visitor, |room| self.role_of(&room))
    }
}

impl Sender<'_> {
    pub(super) fn permits(&self) -> Permits<'_> {
        Permits { info: self.info, log: self.log, state: self.federation, now: self.outbox.now() }
    }

    /// Whether the room is shared with a site that its configuration permits.
    fn is_shared_with(&self, site: &str) -> bool {
        let policy = self.info.policy();
        let is_upstream = policy.uplink_candidates().any(|room| room.domain().as_str() == site);
        // The hub decides for its standby.
        if is_upstream || policy.destination() == Some(site) || policy.site_terms(site).is_some() {
            return true;
        }
        let Ok(peer) = BareJid::new(site) else { return false };
        policy.is_own_standby(&peer)
            || presence::admits_any_user_of(self.info, self.affiliations, &peer)
                && !self.peer_features.offers.is_withdrawn_from(site)
    }

    /// Tells [`Access`](warren_federation::access::Access) with which sites the room is shared now. Called after each change
    /// of the configuration, the peers, the members or the offers.
    pub(super) fn update_access(&mut self) {
        let permitted: BTreeSet<Box<str>> = self.info.policy().permitted_sites().map(Box::from).collect();
        let (shared, excluded): (BTreeSet<_>, BTreeSet<_>) =
            permitted.into_iter().partition(|site| self.is_shared_with(site));
        let permits = self.permits();
        let present = permits.present();
        let ending = self.federation.access.periods().filter(|(site, _)| !shared.contains(*site));
        let roles: Vec<(Box<str>, Role)> = ending.map(|(site, _)| (site.into(), permits.last_role_of(site))).collect();
        let role_of = |site: &str| roles.iter().find(|(it, _)| **it == *site).map_or(Role::Visitor, |(_, role)| *role);

        if self.federation.access.take_unrecorded_exclusions() {
            // A site's last acknowledgement shows when it has lost its last member.
            for site in &excluded {
                let peering = self.federation.peerings().find(|(peer, _)| *peer.domain().as_str() == **site);
                let acked = peering.map_or_default(|(_, peering)| peering.row().tx_acked);
                self.federation.access.end_period(site, role_of(site), acked, present.now);
            }
        }
        self.federation.access.update_periods(&shared, present, role_of, self.info);
        if shared.iter().any(|site| self.info.site().peers.get(site).is_some_and(warren_model::PeerConfig::is_standby))
        {
            // The standby's offer states the start of each period, so a reload must not derive a later one.
            self.federation.save_with_log(self.info, self.log, self.outbox);
        }
    }

    /// Records the position from which `peer` has taken part, according to its peering and to `evidence`.
    pub(super) fn record_join(&mut self, peer: &BareJid, evidence: Option<Seq>) {
        let role = self.permits().role_of(peer);
        let peering = self.federation.peering(peer);
        let acked = peering.into_iter().flat_map(|it| [Some(it.row().tx_acked), it.gaps.acked_since()]).flatten();
        if let Some(after) = acked.chain(evidence).min() {
            self.federation.access.record_join(peer.domain().as_str(), role, after);
        }
    }
}
