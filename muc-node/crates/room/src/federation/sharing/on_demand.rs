//! On-demand rooms.
//!
//! The local room `NAME%DOMAIN` mirrors the room `NAME` at the peer site `DOMAIN` (the upstream room). XMPP gateways
//! use `%` in the same way. The first local user to join creates the local room, which then joins the upstream room.
//! The local room is deleted after a day without occupants. If a user returns before that, the room fetches all the
//! messages that it missed.
//!
//! Only rooms on this site's allow-list for the peer can be mirrored. The peer must host them itself: its own on-demand
//! rooms cannot be used to reach a third site.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_federation::Site;
use warren_federation::sharing::copy::on_demand_upstream;
use warren_model::{
    FederationConfig, LogKind, OwnersConfig, PeeringState, RemoteMembers, RoomConfig, Seq, Uplink, UserCreated,
};
use warren_xmpp::form::result_form;
use warren_xmpp::{IqType, Stanza, ns, result_reply};

use super::Sharing;
use super::form_fields::shared_with_field;
use crate::feature::{conference_info, destroy, disco_node};
use crate::federation::{Peering, Topology};
use crate::io::Deletion;
use crate::payload::{Cause, Leave};
use crate::state::{DecodedRow, RoomInfo, RoomLog};

/// How long an empty on-demand room is kept. The room sets no timer, because a timer would keep it loaded in memory.
/// Instead, it checks for expiry whenever it receives a stanza. The node that maintains the room list sends an expired
/// room a stanza to trigger that check (`wake_stanza` in `warren_node`).
pub const EMPTY_ROOM_TTL: Duration = Duration::from_hours(24);

/// The disco#info features advertised for an on-demand room that does not exist yet. They must match
/// [`on_demand_config`].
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

/// Checks whether `user` may reach `upstream` through this service. The error is the text to send to the user.
pub(crate) fn check_upstream_access(user: &Jid, upstream: &BareJid, site: &Site) -> Result<(), String> {
    if !site.is_home_user(user) {
        return Err(format!(
            "only users of this site can join other sites' rooms through it: join {upstream} directly"
        ));
    }
    if is_available_on_demand(upstream, site) {
        Ok(())
    } else {
        Err(format!("this service does not provide access to that room: join {upstream} directly"))
    }
}

fn is_available_on_demand(upstream: &BareJid, site: &Site) -> bool {
    let peer = site.peers.get(upstream.domain().as_str()).filter(|peer| !peer.suspended);
    let listed = peer.zip(upstream.node()).is_some_and(|(peer, name)| peer.their_rooms.contains(name.as_str()));
    listed && on_demand_upstream(upstream, site).is_none()
}

/// The local on-demand address of `upstream`, if this service provides access to that room.
pub fn on_demand_address(upstream: &BareJid, site: &Site) -> Option<BareJid> {
    let name = upstream.node().filter(|_| is_available_on_demand(upstream, site))?;
    BareJid::new(&format!("{name}%{}@{}", upstream.domain(), site.domain)).ok()
}

/// The configuration of the on-demand room for `upstream`. The room has no owner, because its first user only meant to
/// join the upstream room, not to create a room.
pub(crate) fn on_demand_config(upstream: BareJid, config: RoomConfig) -> RoomConfig {
    let made =
        config.owners.user_created.map(|made| UserCreated { locked: None, on_demand: true, temporary: true, ..made });
    RoomConfig {
        title: title(&upstream),
        federation: Some(FederationConfig {
            uplink: Some(Uplink::to(upstream)),
            remote_members: Some(RemoteMembers::TrustPeer),
            ..FederationConfig::default()
        }),
        // The upstream room may be hidden, so this one must not reveal it.
        owners: OwnersConfig { user_created: made, hidden: true, ..config.owners },
        ..config
    }
}

fn title(upstream: &BareJid) -> String {
    format!("{} ({})", crate::display_name(upstream, ""), upstream.domain())
}

/// The disco#info response for an on-demand room that does not exist yet. Returns `None` for any other stanza.
pub fn on_demand_disco_info(stanza: &Stanza, site: &Site) -> Option<Bytes> {
    let head = &stanza.head;
    let query = stanza.content.find("query", ns::DISCO_INFO).filter(|query| disco_node(query).is_none());
    let is_info_request = head.type_ == IqType::Get && query.is_some();
    let room = head.to.as_ref().filter(|to| is_info_request && to.is_bare())?;
    let upstream = on_demand_upstream(&room.to_bare(), site)?;
    check_upstream_access(head.from.as_ref()?, &upstream, site).ok()?;
    let form = result_form(ns::MUC_ROOMINFO, [shared_with_field([&upstream])]);
    result_reply(head, Some(conference_info(&title(&upstream), FEATURES.iter().copied(), Some(form))))
}

impl Sharing<'_> {
    /// Records since when this on-demand room has been empty. Destroys the room if it has been empty for longer than
    /// its time to live, or if no user was ever admitted to it.
    pub(crate) fn destroy_if_expired(&mut self) {
        let empty_since = self.room.info.config().owners.user_created.as_ref().and_then(|made| made.empty_since);
        let now = self.room.info.site().expiry_time(self.now.wall);
        // The room has the only copy of its unconfirmed messages, and resends them when a user joins again.
        let expired = self.room.log.head() == Seq(0)
            || empty_since.is_some_and(|since| since.plus(EMPTY_ROOM_TTL) <= now)
                && !has_unconfirmed_messages(self.topology(), &self.room.log);
        match (self.room.occupants.any_local(), empty_since) {
            _ if self.room.lifecycle.is_closed() => {}
            (true, Some(_)) => self.room.info.set_empty_since(None, &self.room.log, &mut self.room.outbox),
            (false, _) if expired => destroy::destroy_room(self.room, Deletion::Abandoned, None, None, None),
            (false, None) => self.room.info.set_empty_since(Some(self.now.wall), &self.room.log, &mut self.room.outbox),
            _ => {}
        }
    }

    /// Ends an on-demand room whose upstream room cannot be joined, and sends its occupants the reason.
    pub(crate) fn end_if_upstream_unavailable(&mut self) {
        let Some(upstream) = self.policy().on_demand_target().filter(|_| !self.room.lifecycle.is_closed()).cloned()
        else {
            return;
        };
        let peering = self.room.federation.peering(&upstream);
        let state = peering.map(Peering::state);

        let failed = state == Some(PeeringState::Down)
            && peering.is_some_and(|peering| peering.should_fail_over(Duration::ZERO, self.now.mono));
        if matches!(state, Some(PeeringState::Syncing | PeeringState::Up)) {
            self.room.federation.stop_upstream_timeout();
        }
        let refusal = if self.room.federation.restrictions.mismatch(self.policy(), &upstream).is_some() {
            Some(format!("{upstream} is private, so this site keeps no copy of it: join it directly"))
        } else if is_available_on_demand(&upstream, self.room.info.site()) {
            (state == Some(PeeringState::Rejected)).then(|| format!(
                "cannot join {upstream}: the room does not exist, its site does not share it, or another room of this \
                 site has already joined it"
        ))
        } else {
            Some(format!("this service no longer provides access to {upstream}"))
        };
        if let Some(reason) = refusal {
            destroy::destroy_room(
                self.room,
                Deletion::UpstreamUnavailable,
                Some(&reason),
                Some((&upstream, None)),
                None,
            );
        } else if self.room.federation.upstream_deadline().is_some_and(|until| failed || until <= self.now.mono) {
            // Remove the occupants without `<destroy/>`, which would make clients forget the room.
            let reason = if failed {
                format!("{} is unreachable: try again later", upstream.domain())
            } else {
                // Openfire does not respond for a room that it does not have or does not share.
                format!("{upstream} did not respond: its site may be down, or the room may not exist or not be shared")
            };
            destroy::close_and_delete(
                self.room,
                Deletion::UpstreamUnavailable,
                &Leave { cause: Cause::Technical, reason: Some(reason), ..Leave::default() },
                None,
            );
        }
    }
}

/// Whether the upstream site may be missing a message of a local user.
fn has_unconfirmed_messages(topology: Topology<'_>, log: &RoomLog) -> bool {
    let confirmed = topology.upstream_confirmed_position(log);
    let is_local_message =
        |logged: &Arc<DecodedRow>| logged.row.ingress.is_none() && logged.row.kind == LogKind::Message;
    log.history().iter().any(|logged| logged.row.seq > confirmed && is_local_message(logged))
}

/// Checks whether `user` may join, if this is an on-demand room. The error is the text to send to the user.
pub(crate) fn check_on_demand_access(info: &RoomInfo, user: &Jid) -> Result<(), String> {
    info.policy().on_demand_target().map_or(Ok(()), |upstream| check_upstream_access(user, upstream, info.site()))
}
