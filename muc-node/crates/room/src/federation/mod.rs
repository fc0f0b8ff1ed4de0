//! Federation with rooms on other sites (XEP-0289), with exactly-once delivery into each site's room log.
//!
//! A room resends from its log any entry that a peer has missed. The receiving room commits each entry and its id in
//! one transaction, so it knows exactly what it has received. `docs/internals/protocol.md` specifies the protocol, and
//! `ARCHITECTURE.md` follows a peer's message through the parts.
//!
//! A *downstream* room joins an *upstream* room; XEP-0289 calls them the joining and the joined node. Their
//! relationship is a *peering*: an *uplink* for the downstream room, and a *downlink* for the upstream room. Each join
//! starts a *sync*, in which both rooms send their occupants and the messages that the other lacks. A *resync* repeats
//! that after an outage or a gap in the ids.
//!
//! A *Warren* peer supports the protocol extensions, and a *plain* peer implements only XEP-0289. "Listing N" refers to
//! the examples of that XEP.
//!
//! Each folder except `dispatch` is a *part* that answers one question. Its submodules and its state are private to it.
//! What needs no room is in the crate [`warren_federation`].
//!
//! - `join`: With which rooms is this one joined, and when does it sync?
//! - `sequence`: What does the room send next, and which of a peer's stanzas comes next?
//! - `resumption`: After which log position does a sync resume, and which messages will never arrive?
//! - `repair`: Which older messages does a peer's archive have that this one has lost?
//! - `sharing`: Which sites have a copy of this room, and on what terms?
//! - `conversation`: How does a private conversation reach another site?
//! - `presence`: Who is here from other sites, and with which privileges?
//! - `removal`: Who and what has another site removed?
//! - `files`: Which files does the room fetch or serve next?
//! - `status`: Where is a message stored, and which sites are unreachable?
//!
//! The other modules serve all parts:
//!
//! - `dispatch`: [`Federation`], which passes each input to the parts
//! - `access`: the permit that a log entry needs before it leaves the site
//! - `admission`: whether a peer's message may enter the log
//! - `lineage`: whether the log still has an entry that a peer names
//! - `predecessor`: which sessions and messages belong to a destroyed room at this address
//! - `attachments`: the list of a message's files
//! - `borrows`: how much of the room a part may change
//! - `state`, `feature`: where the room keeps the peerings and the state of the parts
//! - `topology`: read-only questions about the current peerings. Each part adds the questions about its own state.
//! - `render`: entries and occupants as stanzas for peers

#[macro_use]
mod borrows;

mod access;
mod admission;
mod attachments;
pub(crate) mod conversation;
mod dispatch;
mod feature;
mod files;
pub(crate) mod join;
mod lineage;
pub(crate) mod predecessor;
pub(crate) mod presence;
pub(crate) mod removal;
mod render;
pub(crate) mod repair;
mod resumption;
pub(crate) mod sequence;
pub(crate) mod sharing;
mod state;
pub(crate) mod status;
mod topology;

use borrows::{FederationView, PeerFeature, Sender, send_control_as};
use feature::{PeerEvent, SyncStart};
use state::{PeerParts, Peering};

pub(crate) use dispatch::Federation;
pub(crate) use feature::PeerFeatures;
pub(crate) use presence::reclaim_nick;
pub(crate) use state::FederationState;
pub(crate) use topology::Topology;
