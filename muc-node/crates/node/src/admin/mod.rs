//! The administrator's commands: listing, removing and banning occupants, destroying rooms, announcements and erasure.
//!
//! A node executes commands only in the rooms that it owns, and the caller selects the node. A result is reported after
//! the command's changes are durable.

mod bans;
mod calls;
mod validate;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Ban, RecoveryRequest, RoomId};
pub use warren_room::command::{
    EraseStep, Error, Id, Impact, Notification, OccupantSummary, Post, PostOutcome, Report, Response, RoomCommand,
    Status,
};

pub(crate) use bans::{handle_bans_read, poll_bans, reload_bans};
pub(crate) use calls::{AdminState, handle_completion, handle_read_result, handle_room_result, submit};

/// An administrator's command to one node. Nodes exchange this type as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Runs a command in one room. Fails with [`Error::Unavailable`] if another node owns the room. If the room does
    /// not exist yet, it is created only if a FederatedRoom resource declares it.
    Room(BareJid, RoomCommand),
    /// Runs a command in each occupied room of this node, and adds up the [`Impact`]s.
    OccupiedRooms(RoomCommand),
    /// Lists the service-wide bans.
    ServiceBans,
    /// Stores a service-wide ban, and enforces it on this node.
    BanFromService(Ban),
    /// Deletes a service-wide ban, and stops enforcing it on this node.
    UnbanFromService(BareJid),
    /// Reads the service-wide bans from the store and enforces them, after another node has changed them.
    ReloadBans,
    /// Deletes a partial room that an interrupted import has left behind. An import builds each room at a temporary
    /// address outside the service's domain, and the `BareJid` is that address.
    DeleteStagedRoom(BareJid, RoomId),
    /// Starts a recovery from the peers. Fails with [`Error::Unavailable`] unless this node is the leader.
    Recover(RecoveryRequest),
    /// Ends the latest recovery, and accepts its result. It needs the leader too.
    EndRecovery,
}
