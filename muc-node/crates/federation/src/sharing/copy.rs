//! The address and the first configuration of a copy, and the offers that a site accepts.

use jid::{BareJid, Jid};
use warren_model::conversation::is_conversation;
use warren_model::{FederationConfig, OwnersConfig, RemoteMembers, RoomConfig, Uplink, UserCreated};
use warren_xmpp::{PresenceType, Stanza, ns};

use super::shares::CopyKind;
use super::signal::{Signal, Withdrawal, version_of};
use crate::wire::{Control, Fmuc};
use crate::{Site, Version};

/// The kind of copy that an address can hold.
pub fn kind_at(copy: &BareJid, site: &Site) -> CopyKind {
    if split_on_demand_name(copy, site).is_some() { CopyKind::Invited } else { CopyKind::Followed }
}

/// The address of the copy of `room` on the site `domain`.
pub fn address(room: &BareJid, kind: CopyKind, domain: &str, site: &Site) -> Option<BareJid> {
    let name = room.node()?;
    match (kind_at(room, site), kind) {
        (CopyKind::Followed, CopyKind::Invited) => BareJid::new(&format!("{name}%{}@{domain}", room.domain())).ok(),
        (CopyKind::Invited, CopyKind::Followed) => None,
        _ => BareJid::new(&format!("{name}@{domain}")).ok(),
    }
}

/// Whether a stanza is an offer, or a part of one.
pub fn is_offer(stanza: &Stanza) -> bool {
    stanza.head.type_ == PresenceType::Available
        && stanza.head.from.as_ref().is_some_and(Jid::is_bare)
        && stanza.content.find("fmuc", ns::FMUC).is_some_and(|fmuc| fmuc.children().has("offer", ns::WARREN_FMUC))
}

/// Whether a stanza is an offer from a detached copy.
pub fn is_detached_offer(stanza: &Stanza) -> bool {
    let control = Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.control);
    matches!(control, Some(Control::Sharing(Signal::Offer(part))) if part.is_detached)
}

/// The version of a withdrawal that ends a copy. `None` for any other stanza.
pub fn withdrawal_version(stanza: &Stanza) -> Option<Version> {
    let is_from_room = stanza.head.type_ == PresenceType::Available && stanza.head.from.as_ref()?.is_bare();
    let Control::Sharing(Signal::Withdraw(_, kind)) = Fmuc::read(&stanza.content)?.control? else { return None };
    if is_from_room && kind != Withdrawal::Detach { version_of(stanza.head.id.as_deref()?) } else { None }
}

/// Checks that this site accepts a copy of `source` at the address `copy`. The error is the text for the other site.
pub fn authorize(copy: &BareJid, source: &BareJid, site: &Site) -> Result<CopyKind, &'static str> {
    let kind = kind_at(copy, site);
    let peer = site.peers.get(source.domain().as_str()).filter(|peer| !peer.suspended && kind.is_accepted_from(peer));
    let peer = peer.ok_or(match kind {
        CopyKind::Followed => "the FederationPeer for the hub does not set spec.subscribe",
        CopyKind::Invited => "its administrator has not allowed rooms of other sites' users (sharesUserRooms)",
    })?;
    if is_conversation(copy) || address(source, kind, &site.domain, site).as_ref() != Some(copy) {
        return Err("a copy cannot have this address");
    }
    if kind == CopyKind::Invited {
        // The name tells users where the room comes from, so a peer must not use the domain of an unrelated site.
        let origin = on_demand_upstream(copy, site).ok_or("a copy cannot have this address")?;
        let domain = origin.domain().as_str();
        let is_relayed = *domain != *site.domain
            && site.peers.get(domain).is_none_or(warren_model::PeerConfig::is_reserve)
            && with_parents(domain).any(|domain| peer.vouch.covers(domain));
        if origin != *source && !is_relayed {
            return Err("it does not accept that site's rooms by this route");
        }
    }
    Ok(kind)
}

/// A room domain and its parents, one of which is usually the domain of the site's users.
pub fn with_parents(domain: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(domain), |domain| Some(domain.split_once('.')?.1))
}

/// The configuration of a new copy. It admits no user, because the offer may not be complete yet.
pub fn initial_config(source: &BareJid, site: &Site) -> RoomConfig {
    let creation = UserCreated { inherits_retention: true, ..UserCreated::default() };
    RoomConfig {
        members_only: true,
        retention: site.retention.unwrap_or_default(),
        owners: OwnersConfig { user_created: Some(creation), hidden: true, ..OwnersConfig::default() },
        federation: Some(FederationConfig {
            uplink: Some(Uplink { always: true, ..Uplink::to(source.clone()) }),
            remote_members: Some(RemoteMembers::TrustPeer),
            ..FederationConfig::default()
        }),
        ..RoomConfig::default()
    }
}

/// Splits a localpart of the form `NAME%DOMAIN`. Such names are reserved, so that users cannot create a room that
/// imitates another site's.
pub fn split_on_demand_name<'a>(room: &'a BareJid, site: &Site) -> Option<(&'a str, &'a str)> {
    let parts = room.node()?.as_str().rsplit_once('%');
    parts.filter(|(_, domain)| domain.contains('.') || site.peers.contains_key(*domain))
}

/// The upstream room that a local on-demand address represents. Each upstream room has exactly one such address.
pub fn on_demand_upstream(room: &BareJid, site: &Site) -> Option<BareJid> {
    let (name, domain) = split_on_demand_name(room, site)?;
    let upstream = BareJid::new(&format!("{name}@{domain}")).ok()?;
    let is_canonical =
        upstream.node().is_some_and(|node| node.as_str() == name) && upstream.domain().as_str() == domain;
    is_canonical.then_some(upstream)
}
