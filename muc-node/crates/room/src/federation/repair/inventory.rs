//! Which rooms a site holds for a recovering peer, and how that peer prepares each before it fetches the messages.

use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_federation::sharing::copy;
use warren_federation::{CopyKind, Fmuc, Shares, Site, is_gone};
use warren_model::conversation::is_conversation;
use warren_model::recovery::RoomProgress;
use warren_model::rows::Tombstone;
use warren_model::{Flavour, Now, RoomConfig, RoomRows, UserCreated};
use warren_xmpp::{El, Stanza, ns};

use super::{Gate, Repair};
use crate::feature::create::user_created_config;
use crate::federation::conversation;
use crate::federation::sharing::{self, Offers};
use crate::recovery_call::{Call, Holding};
use crate::room::Room;

/// For how long after the start of a recovery a missing room is expected to return.
const ABSENCE_GRACE: Duration = Duration::from_mins(10);

/// Whether `room` is on the former hub, which the administrator may also name by the domain of its users.
pub fn is_on_former_hub(room: &BareJid, former_hub: Option<&str>) -> bool {
    copy::with_parents(room.domain().as_str()).take(2).any(|domain| former_hub == Some(domain))
}

/// The room that a copy follows, or has followed until it became the original, if its hub is no longer a peer.
pub fn lost_source(room: &Room) -> Option<&BareJid> {
    let shares = room.info.shares();
    let source = if shares.is_copy() { shares.source() } else { room.federation.sharing.former_source() };
    source.filter(|source| !shares.is_invited_copy() && is_gone(source.domain().as_str(), room.info.site()))
}

/// What the stored room `rows` holds for the site `asker`, which may have replaced `former_hub`.
pub fn holding(rows: &RoomRows, site: &Site, asker: &str, former_hub: Option<&str>) -> Option<Holding> {
    if is_conversation(&rows.room.jid) {
        return conversation::holding(rows, site, asker);
    }
    let is_asker = |room: &BareJid| room.domain().as_str() == asker;
    let shares = Shares::from_records(&rows.records);
    if let Some(source) = shares.source() {
        let is_inherited = is_on_former_hub(source, former_hub)
            && is_gone(source.domain().as_str(), site)
            && site.peers.get(asker).is_some_and(|peer| peer.subscribe);
        if is_asker(source) || is_inherited {
            let original = copy::on_demand_upstream(&rows.room.jid, site).filter(is_asker);
            let is_created =
                original.is_some() || shares.follows_created_room() && (is_asker(source) || !shares.is_invited_copy());
            let room = original.or_else(|| BareJid::new(&format!("{}@{asker}", rows.room.jid.node()?)).ok())?;
            let details = El::ns("copy", ns::WARREN_FMUC)
                .attr_opt("created", is_created.then_some("true"))
                .attr_opt("detached", shares.is_cut_off().then_some("true"));
            return Some(Holding { room, details: Some(details) });
        }
    }
    if let Some(room) = Offers::restore(&rows.records).copy_at(asker) {
        return Some(Holding { room: room.clone(), details: Some(El::ns("source", ns::WARREN_FMUC)) });
    }
    let peering = rows.peerings.iter().find(|row| row.flavour == Flavour::Warren && is_asker(&row.peer))?;
    // An on-demand room exists only while it is in use.
    copy::on_demand_upstream(&peering.peer, site)
        .is_none()
        .then(|| Holding { room: peering.peer.clone(), details: None })
}

/// The service's address, if `stanza` is its call for a room that one of this site's users had created. An untrusted site could
/// otherwise occupy any name.
pub(crate) fn recreator(stanza: &Stanza, site: &Site) -> Option<BareJid> {
    let call = Call::read(stanza, site)?;
    site.recovery.as_ref()?.trusted.get(call.source.domain().as_str())?;
    call.details.find("copy", ns::WARREN_FMUC)?.attr("created")?;
    let room = stanza.head.to.as_ref()?.to_bare();
    let copy = copy::address(&room, copy::kind_at(&call.source, site), call.source.domain().as_str(), site)?;
    let is_original = copy == call.source && copy::kind_at(&room, site) == CopyKind::Followed;
    is_original.then(|| BareJid::from_parts(None, room.domain()))
}

/// The configuration of a room that a recovery creates. It admits nobody until the copy has named its members.
pub fn recreated_config(room: &BareJid, site: &Site, now: Now) -> RoomConfig {
    let mut config = user_created_config(room, room.clone(), site, now);
    config.members_only = true;
    config.owners.hidden = true;
    let creation = config.owners.user_created.unwrap_or_default();
    config.owners.user_created = Some(UserCreated { by: None, provisional: false, locked: None, ..creation });
    config
}

/// Whether `stanza` is a call that would undo a room's destruction. A detached copy has followed an earlier room, for
/// which an administrator may have cleared the name.
pub fn revives_destroyed_room(tombstone: &Tombstone, stanza: &Stanza, site: &Site) -> bool {
    let Some((call, recovery)) = Call::read(stanza, site).zip(site.recovery.as_ref()) else { return false };
    let is_detached = call.details.iter().any(|details| details.attr("detached").is_some());
    tombstone.follows_room() && (!is_detached || tombstone.destroyed_at >= recovery.started)
}

/// Whether `stanza` comes from the copy of a missing room that a recovery may yet create. An error would detach it.
pub fn awaits_recovered_room(stanza: &Stanza, site: &Site, now: Now) -> bool {
    site.recovery.as_ref().is_some_and(|recovery| now.wall.since(recovery.started) < ABSENCE_GRACE)
        && Fmuc::read(&stanza.content).is_some_and(|fmuc| fmuc.stored_offer.is_some())
}

/// The stanza that makes a source repeat its offer, if `call` is for its missing copy `room`.
pub fn request_for_offer(room: &BareJid, call: &Call) -> Option<Bytes> {
    call.details.has("source", ns::WARREN_FMUC).then(|| sharing::report_of_absence(room, &call.source))
}

impl Repair<'_> {
    /// Sees each call first. Returns the response if the room must not fetch messages from the call's source now.
    pub(super) fn prepare_recovery(&mut self, call: &Call) -> Option<RoomProgress> {
        if is_conversation(self.room.info.jid()) {
            self.room.conversation().prepare_conversation(call)
        } else {
            self.room.sharing().prepare_shared_room(&call.source, call.details.has("copy", ns::WARREN_FMUC))
        }
    }

    /// Whether the room may exchange earlier messages with `peer`.
    pub(super) fn recovery_gate(&mut self, peer: &BareJid) -> Gate {
        if is_conversation(self.room.info.jid()) {
            self.room.conversation().conversation_gate(peer)
        } else {
            self.room.sharing().shared_room_gate(peer)
        }
    }
}
