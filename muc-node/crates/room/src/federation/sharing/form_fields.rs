//! Two form fields about federation. `shared-with`, in the room information, lists the rooms that this room is
//! federated with. `joins`, in the room configuration, lets a service administrator set the upstream room of a
//! user-created room.

use jid::{BareJid, Jid};
use warren_model::{PeeringState, RoomConfig, Uplink};
use warren_xmpp::form::{Field, FieldExt, FieldType, field};
use warren_xmpp::ns;

use super::on_demand::check_upstream_access;
use crate::feature::settings::{ControlledBy, Kind, Setting};
use crate::federation::FederationState;
use crate::state::RoomInfo;

pub(crate) const UPLINK_SETTINGS: &[Setting] = &[Setting {
    // A custom field (XEP-0068 3.4).
    var: "{urn:warren:fmuc:0}joins",
    label: "Room of another site to share this one with (service administrators only; that site learns the occupants' JIDs)",
    kind: Kind::Text(3071),
    controlled_by: ControlledBy::Declaration,
    get: |config| configured_upstream(config).map_or_default(ToString::to_string),
    set: |config, value| {
        let room = Some(value.trim()).filter(|room| !room.is_empty());
        let room = room.map(|room| BareJid::new(room).map_err(|_| "not a valid room address")).transpose()?;
        if room.as_ref() != configured_upstream(config) {
            config.federation.get_or_insert_default().uplink = room.map(Uplink::to);
        }
        Ok(())
    },
}];

fn configured_upstream(config: &RoomConfig) -> Option<&BareJid> {
    config.uplink()?.candidates().next()
}

/// Builds the `shared-with` field. The label is for clients that display unknown fields.
pub(super) fn shared_with_field<'a>(rooms: impl IntoIterator<Item = &'a BareJid>) -> Field {
    let rooms = rooms.into_iter().map(|room| room.as_str());
    field(ns::SHARED_WITH, FieldType::JidMulti, rooms).label("Rooms of other sites that this one is shared with")
}

/// Checks whether `owner` may make this room join the upstream room that `config` names. Only service administrators
/// may do so, because federating would let this room's moderators remove occupants of the upstream room.
pub(crate) fn check_uplink_change(info: &RoomInfo, owner: &Jid, config: &RoomConfig) -> Result<(), String> {
    let Some(room) = configured_upstream(config).filter(|room| Some(*room) != configured_upstream(info.config()))
    else {
        return Ok(());
    };
    if !info.site().is_admin(&owner.to_bare()) {
        return Err(format!("only service administrators can federate a room with {room}"));
    }
    check_upstream_access(owner, room, info.site())
}

/// Whether any user may learn with which sites the room is shared.
pub(super) fn is_public(info: &RoomInfo) -> bool {
    let config = info.config();
    !config.members_only && config.password.is_none() && (!config.owners.hidden || info.is_on_demand())
}

/// Builds the `shared-with` field of the room information. It lists the preferred upstream room and all allowed peers
/// whose peering was not rejected. Returns `None` for a room that is members-only, password-protected or hidden.
pub(crate) fn shared_rooms_field(info: &RoomInfo, federation: &FederationState) -> Option<Field> {
    if !is_public(info) {
        return None;
    }
    let is_peered = |peer: &&BareJid| !matches!(federation.peering_state(peer), None | Some(PeeringState::Rejected));
    let preferred = info.policy().uplink_candidates().filter(|peer| info.policy().is_allowed_peer(peer)).take(1);
    let others = federation
        .peers()
        .filter(is_peered)
        .filter(|peer| info.policy().allows_downlink_from(peer) || federation.has_uplink_to(peer));
    let mut rooms: Vec<&BareJid> = preferred.chain(others).collect();
    rooms.sort_unstable();
    rooms.dedup();
    (!rooms.is_empty()).then(|| shared_with_field(rooms))
}
