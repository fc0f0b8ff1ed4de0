//! The rooms of other sites that a room is shared with: what it says of them to whoever looks at it, and the one that an admin of the service
//! lets a room that people have made join.

use jid::{BareJid, Jid};
use warren_model::{PeeringState, RoomConfig, Uplink};
use warren_xmpp::ns;

use super::on_demand::may_enter;
use crate::feature::settings::{By, Kind, Setting};
use crate::form::{Field, FieldExt, FieldType, field};
use crate::room::Room;

pub(crate) const SETTINGS: &[Setting] = &[Setting {
    // A field of our own (XEP-0068 3.4).
    var: "{urn:warren:fmuc:0}joins",
    label: "Room of another site to share this one with, which only admins of the service set; that site learns who is here",
    kind: Kind::Text(3071),
    by: By::Declaration,
    get: |config| joined(config).map(ToString::to_string).unwrap_or_default(),
    set: |config, value| {
        let room = Some(value.trim()).filter(|room| !room.is_empty());
        let room = room.map(|room| BareJid::new(room).map_err(|_| "this is no address of a room")).transpose()?;
        if room.as_ref() != joined(config) {
            config.federation.get_or_insert_default().uplink = room.map(Uplink::to);
        }
        Ok(())
    },
}];

fn joined(config: &RoomConfig) -> Option<&BareJid> {
    config.uplink()?.candidates().next()
}

/// The field that lists them. The text is for clients that show fields which they do not know.
pub(super) fn shared_with<'a>(rooms: impl IntoIterator<Item = &'a BareJid>) -> Field {
    let rooms = rooms.into_iter().map(|room| room.as_str());
    field(ns::SHARED_WITH, FieldType::JidMulti, rooms).label("Rooms of other sites that this one is shared with")
}

impl Room {
    /// Whether this owner may let the room join what that configuration says. An error says why not. Whoever is in charge of a joined room
    /// can remove people there, so it is for the admins of the service.
    pub(crate) fn may_share(&self, owner: &Jid, config: &RoomConfig) -> Result<(), String> {
        let Some(room) = joined(config).filter(|room| Some(*room) != joined(&self.config)) else { return Ok(()) };
        if !self.site.staff.admins.contains(&owner.to_bare()) {
            return Err(format!("only admins of this service let a room join one of another site, such as {room}"));
        }
        may_enter(owner, room, &self.site)
    }

    /// The best one that this room joins, and all that have joined it, as long as they may come back. Nothing of a room that not everybody
    /// may enter or find.
    pub(crate) fn shared_field(&self) -> Option<Field> {
        let config = &self.config;
        if config.members_only || config.password.is_some() || config.owners.hidden && !self.is_on_demand() {
            return None;
        }
        let joined = |peer: &&BareJid| !matches!(self.state_of(peer), None | Some(PeeringState::Rejected));
        let above = self.candidates().filter(|peer| self.peer_is_trusted(peer)).take(1);
        let others = self.peerings.keys().filter(joined).filter(|peer| self.admits(peer) || self.joins(peer));
        let mut rooms: Vec<&BareJid> = above.chain(others).collect();
        rooms.sort_unstable();
        rooms.dedup();
        (!rooms.is_empty()).then(|| shared_with(rooms))
    }
}
