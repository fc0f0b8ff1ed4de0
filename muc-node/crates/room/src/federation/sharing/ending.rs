//! How a copy loses its source. Only a current withdrawal ends a copy, and a destruction deletes it. If the source has
//! merely vanished or forgotten it, the copy is *detached*: it keeps its members, its messages and its backlog, and
//! waits for a new offer.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_federation::sharing::copy::on_demand_upstream;
use warren_federation::sharing::terms::Assembly;
use warren_federation::sharing::{
    self, Detachment, Header, LocalAccess, Source, Withdrawal, element, presence, version_of,
};
use warren_federation::{CopyKind, Event, wire};
use warren_model::fault::injected;
use warren_model::{Affiliation, LogKind, PeeringState, RoomConfig, RoomInstance, Row};
use warren_xmpp::{Condition, Stanza, StanzaError, ns};

use super::Sharing;
use super::offers::is_final;
use crate::feature::{config, destroy};
use crate::io::Deletion;
use crate::notice::{self, NoticeKind};
use crate::state::DecodedRow;

const CHECK_ID: &str = "check";
/// The longest interval at which a detached copy asks for a new offer.
const MAX_PROBE_DELAY: Duration = Duration::from_hours(1);

impl Sharing<'_> {
    pub(super) fn handle_withdrawal(&mut self, peer: &BareJid, id: Option<&str>, header: &Header, kind: Withdrawal) {
        let Some(source) = self.room.info.shares().source.clone().filter(|source| source.room == *peer) else {
            return self.room.offers().send_signal(peer, id, sharing::accepted());
        };
        if self.informs_recovering_source(peer, id, header) {
            return;
        }
        let is_same_room = source.is_same_room(header);
        if id.and_then(version_of).is_some_and(|it| header.may_predate(it, source.version())) {
            // A destroyed room can adopt nothing. If it is the source, its tombstone answers the next join.
            if kind != Withdrawal::Destroyed {
                self.object(peer, is_same_room.then_some(&BTreeMap::new()));
            }
            return;
        }
        self.room.offers().send_signal(peer, id, sharing::accepted());
        if !is_same_room {
            return self.detach(Detachment::Lost);
        }
        if header.overrides.is_some() && source.is_replaced_by(header) {
            self.save_snapshot();
        }
        self.store_source(|source| source.relayed = header.relayed);
        self.apply_withdrawal(&source, id, kind);
    }

    pub(super) fn apply_withdrawal(&mut self, source: &Source, id: Option<&str>, kind: Withdrawal) {
        let peer = &source.room;
        self.room.federation.sharing.has_heard_source = true;
        self.change_source(|source| source.offer = id.map(str::to_owned));
        if kind == Withdrawal::Destroyed {
            self.record_destruction();
        }
        match kind {
            _ if source.is_withdrawn => {}
            Withdrawal::Detach => self.detach(Detachment::Released),
            Withdrawal::NoMember => {
                self.remove_offered_entries(|_, value| value >= Affiliation::Member);
                let closed = RoomConfig { members_only: true, ..self.room.info.config().clone() };
                config::change(self.room, closed);
                self.end_copy(peer);
            }
            Withdrawal::Destroyed if source.kind == CopyKind::Followed => {
                self.store_source(|source| source.is_withdrawn = true);
                self.delete_copy("the room was deleted for all sites");
            }
            Withdrawal::Unshared | Withdrawal::Destroyed => self.end_copy(peer),
        }
    }

    /// Keeps the copy's entries from any later room at its source's address.
    pub(super) fn record_destruction(&mut self) {
        let room = &mut *self.room;
        room.federation.access.record_destruction(room.log.head());
        room.federation.access.save_changes(&room.info, &mut room.outbox);
    }

    fn delete_copy(&mut self, reason: &str) {
        self.room.outbox.persist(Row::Tombstone(crate::tombstone::new(self.room, None, None)));
        destroy::destroy_room(self.room, Deletion::Withdrawn, Some(reason), None, None);
    }

    fn end_copy(&mut self, source: &BareJid) {
        let mut local = RoomConfig { federation: None, ..self.room.info.config().clone() };
        // Otherwise each ended room of a user would stay in the directory of every site.
        local.owners.hidden |= std::mem::take(&mut local.owners.all_sites);
        local.owners.bookmark = None;
        let access = if local.members_only { LocalAccess::Members } else { LocalAccess::Open };
        config::change(self.room, local);
        self.room.joins().close_peering(source);
        self.change_source(|source| {
            source.is_withdrawn = true;
            source.local_access = Some(access);
            source.detachment = None;
            source.confirmed_through = None;
        });
        if self.room.info.shares().is_invited_copy() {
            if !self.destroy_ended_copy() {
                self.remove_offered_entries(|_, _| true);
            }
            return;
        }
        let text = format!(
            "{} no longer shares this room. Its earlier messages remain here, and new ones do not reach that site.",
            source.domain()
        );
        notice::post(self.room, NoticeKind::Closed, source, &text);
    }

    /// Deletes a withdrawn copy of a user's room, once the sites beyond this one have confirmed their own withdrawals.
    pub(crate) fn destroy_ended_copy(&mut self) -> bool {
        let shares = self.room.info.shares();
        let is_due = shares.is_invited_copy() && !self.room.peer_features.offers.keeps_loaded(&self.room.info);
        if is_due && !self.room.lifecycle.is_closed() {
            self.delete_copy("the room is no longer shared with this site");
        }
        is_due
    }

    /// Detaches a copy that is still connected to its source.
    pub(super) fn detach(&mut self, cause: Detachment) {
        let Some(source) = self.room.info.shares().active_source().filter(|source| !source.is_cut_off()) else {
            return;
        };
        let room = source.room.clone();
        if cause == Detachment::Lost && injected(self.room.hooks.faults().silence_ends_copy) {
            return self.end_copy(&room);
        }
        self.set_detachment(Some(cause));
        // The idle peering retains the backlog.
        self.room.joins().drive_peering(&room, Event::Left);
    }

    /// Stores whether the copy is detached, and tells its users of a change.
    pub(super) fn set_detachment(&mut self, detachment: Option<Detachment>) {
        let Some(source) = self.room.info.shares().active_source() else { return };
        let has_changed = source.detachment.is_some() != detachment.is_some();
        let origin = on_demand_upstream(self.room.info.jid(), self.room.info.site());
        let origin = origin.unwrap_or_else(|| source.room.clone());
        self.change_source(|source| source.detachment = detachment);
        let site = origin.domain();
        if has_changed && detachment.is_some() {
            let text = format!(
                "{site} no longer has this room, or no longer shares it with this site. The messages remain here. New \
                 ones are delivered there if the room returns."
            );
            notice::post(self.room, NoticeKind::Detached, &origin, &text);
        } else if has_changed {
            notice::post(self.room, NoticeKind::Reattached, &origin, &format!("{site} shares this room again."));
        }
    }

    /// Detaches a copy whose source is no longer a peer, and updates what depends on the detachment.
    pub(super) fn maintain_detachment(&mut self) {
        let info = &self.room.info;
        if let Some(source) = info.shares().active_source()
            && info.site().peers.get(source.room.domain().as_str()).is_none_or(|it| !source.kind.is_accepted_from(it))
        {
            self.detach(Detachment::Lost);
        }
        let probes = &mut self.room.federation.sharing.probes;
        if self.room.info.shares().active_source().is_none_or(|source| source.detachment != Some(Detachment::Lost)) {
            probes.stop();
        } else if probes.deadline().is_none() {
            probes.start(self.now.mono);
        }
        let is_detached = self.room.info.shares().is_detached();
        if self.room.info.creation().is_some_and(|creation| creation.detached != is_detached) {
            let mut config = self.room.info.config().clone();
            config.owners.user_created.get_or_insert_default().detached = is_detached;
            self.room.info.replace_config(config.into(), &self.room.log, &mut self.room.outbox);
        }
    }

    /// Reports that this copy has no offer. A source that considers its offer confirmed then repeats it.
    pub(super) fn send_due_probe(&mut self) {
        let source = self.room.info.shares().source().filter(|source| self.policy().is_allowed_peer(source));
        let Some(source) = source.cloned() else { return self.room.federation.sharing.probes.stop() };
        let timers = self.policy().peer_timers(&source);
        if self.room.federation.sharing.probes.poll_with_max_delay(timers, MAX_PROBE_DELAY, self.now.mono) {
            self.report_stored_offer(&source);
        }
    }

    pub(super) fn handle_unknown(&mut self, peer: &BareJid, id: Option<&str>) {
        if self.room.info.shares().active_source().is_some_and(|it| it.room == *peer && it.offer.as_deref() == id) {
            self.detach(Detachment::Lost);
        }
    }

    /// Detaches the copy if the error says that its source no longer exists. A room that exists sends `<reject/>`.
    pub(super) fn handle_error_from_source(&mut self, peer: &BareJid, stanza: &Stanza) -> bool {
        let means_absence = |condition: &Condition| match condition {
            Condition::NotAllowed => self.room.federation.peering_state(peer) == Some(PeeringState::Joining),
            Condition::ItemNotFound => stanza.head.id.as_deref() == Some(CHECK_ID),
            _ => false,
        };
        let is_gone = self.room.info.shares().source() == Some(peer)
            && !stanza.content.has("fmuc", ns::FMUC)
            && StanzaError::read(&stanza.content)
                .is_some_and(|error| is_final(&error, peer) && means_absence(&error.condition));
        if is_gone {
            self.detach(Detachment::Lost);
        }
        is_gone
    }

    /// Whether the response to this room's join may start a sync. A private copy exchanges no messages with a new room
    /// at its source's address, unless an offer has shown that both relay the same room.
    pub(super) fn admits_sync_with(&mut self, peer: &BareJid, session: Option<RoomInstance>) -> bool {
        let source = self.room.info.shares().active_source().filter(|source| source.room == *peer);
        let known = source.and_then(|source| source.session.as_deref()?.parse().ok());
        let is_replaced = self.room.info.config().members_only && known.is_some() && known != session;
        if is_replaced {
            self.detach(Detachment::Lost);
        }
        !is_replaced
    }

    /// Asks whether a user's room has survived an outage of `domain`. A destroyed room cannot repeat its withdrawal, and
    /// on a relaying site no user would notice.
    pub(super) fn check_source_at(&mut self, domain: &str) {
        let shares = self.room.info.shares();
        if shares.is_invited_copy()
            && let Some(source) = shares.source().filter(|source| source.domain().as_str() == domain).cloned()
            && self.room.federation.is_up(&source)
        {
            let fmuc =
                wire::control_element().child(element("check")).children(self.topology().stored_offer_element(&source));
            self.room.outbox.send_to_peer(&source, presence(self.room.info.jid(), &source, Some(CHECK_ID), fmuc));
        }
    }

    /// Remembers what the source has confirmed before the peering with `peer` is deleted. The next one continues there.
    pub(in crate::federation) fn keep_backlog_for(&mut self, peer: &BareJid) {
        if self.room.info.shares().source() == Some(peer)
            && let Some(position) = self.room.federation.peering(peer).map(|peering| peering.row().tx_acked)
        {
            self.store_source(|source| source.confirmed_through = Some(position));
        }
    }

    /// Notes that the members of a withdrawn copy have written among themselves.
    pub(in crate::federation) fn note_local_message(&mut self, logged: &DecodedRow) {
        if self.room.info.shares().source.as_ref().is_some_and(|it| it.local_access == Some(LocalAccess::Members))
            && logged.row.kind == LogKind::Message
            && !logged.row.nick.is_empty()
        {
            self.store_source(|source| source.local_access = Some(LocalAccess::MembersHaveWritten));
        }
    }

    /// Whether `offer` would lift a restriction under which this site has used its withdrawn copy.
    pub(super) fn lifts_local_restriction(&self, source: &Source, offer: &Assembly) -> bool {
        let config = self.room.info.config();
        if !source.is_withdrawn || source.kind == CopyKind::Invited {
            return false;
        }
        let is_new_member = |(user, value): (&BareJid, &Affiliation)| {
            *value == Affiliation::Member && self.room.affiliations.listed(user) < Affiliation::Member
        };
        config.password.is_some()
            || config.members_only
                && match source.local_access {
                    Some(LocalAccess::Open) => true,
                    Some(LocalAccess::Members) => false,
                    Some(LocalAccess::MembersHaveWritten) => {
                        !offer.is_members_only() || offer.entries.iter().any(is_new_member)
                    }
                    // The record does not tell who could read the copy.
                    None => !offer.is_members_only(),
                }
    }
}
