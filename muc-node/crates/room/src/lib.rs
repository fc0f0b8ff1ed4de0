//! The state machine of one chat room (XEP-0045), with federation (XEP-0289).
//!
//! [`Room::handle`] takes an [`Input`] and the current time, and appends [`Effect`]s. It has no I/O, clock or
//! randomness, so the same inputs produce the same state in production, in scenario tests and in the simulator. The
//! room host, which is the part of a node that runs the rooms, executes the effects. Their order matters: the host
//! releases an output only after the store has committed all writes that precede it.
//!
//! - `state`: the parts that own the room's data
//! - `feature`: one file for each feature that users see
//! - `federation`: the exchange with rooms on other sites
//! - `render`: turns log rows and occupants into stanzas
//! - `attachment`: ties files to messages, and rewrites their URLs
//! - `notice`: messages from the room itself
//! - `catchup`: resends room log rows that a domain or a federated room may have missed

mod attachment;
mod body;
mod broadcast;
mod catchup;
pub mod command;
pub mod confusables;
pub mod erasure;
mod feature;
mod federation;
pub mod ids;
pub mod invariants;
mod io;
mod load;
mod mention;
mod name;
mod notice;
pub mod payload;
mod purpose;
mod reader;
pub mod reconnect;
pub mod recovery_call;
mod render;
mod room;
pub mod search;
mod state;
pub mod store_tools;
pub mod tombstone;

pub use feature::alert::timeline;
pub use feature::create::{authorize_creation, may_create_rooms, user_created_config};
pub use feature::service_settings::undeclared_retention;
pub use feature::{
    MAX_PRESENCE_BYTES, Moderation, Paged, conference_info, conversation, disco_node, is_transient_message,
    moderation_notice, non_occupant_error,
};
pub use federation::presence::rejection;
pub use federation::removal::{departure_concerns, unconfirmed_departure};
pub use federation::repair::{
    awaits_recovered_room, holding, is_on_former_hub, lost_source, recreated_config, request_for_offer,
    revives_destroyed_room,
};
pub use federation::sharing::{
    EMPTY_ROOM_TTL, is_move_request, on_demand_address, on_demand_disco_info, response_from_tombstone,
};
pub use io::{Deletion, Effect, Input, ReadId, Site};
pub use load::{NewRoom, stored_config};
pub use name::display_name;
pub use notice::notice_type;
pub use purpose::Purpose;
pub use room::Room;
pub use state::{FaultInjection, HISTORY_WINDOW};
pub use warren_federation::files::TransferFailure;
pub use warren_federation::sharing::copy::{self, on_demand_upstream};
pub use warren_federation::wire::is_peer_join;
pub use warren_federation::{
    ArchiveStatus, CopyKind, Gap, GapCause, GapDirection, GapStatus, JoinRefusal, Loss, PeeringEvent, PeeringHealth,
    PeeringReason, Refusal, Retry, protocol, received_bytes, versioned,
};
