//! Federation with rooms on other sites (XEP-0289), with exactly-once delivery into each site's room log.
//!
//! A room resends from its log any entry that a peer has missed. The receiving room commits each entry and its id in
//! one transaction, so it knows exactly what it has received. `docs/protocol.md` specifies the protocol.
//!
//! A *downstream* room joins an *upstream* room; XEP-0289 calls them the joining and the joined node. Their
//! relationship is a *peering*: an *uplink* for the downstream room, and a *downlink* for the upstream room. Each join
//! starts a *sync*, in which both rooms send their occupants and the messages that the other lacks. A *resync* repeats
//! that after an outage or a gap in the ids.
//!
//! A *Warren* peer supports the protocol extensions, and a *plain* peer implements only XEP-0289. "Listing N" refers to
//! the examples of that XEP.
//!
//! [`FederationState`] owns the data. [`Federation`] borrows the whole room to apply what peers send, and [`Sender`]
//! borrows only enough to send to them. Two read-only types make the decisions: [`policy::Policy`] uses only the
//! configuration, and [`Topology`] also uses the current peerings.
//!
//! - `wire`: the `<fmuc/>` element and its extensions
//! - `control`: the control stanzas
//! - `feature`: the interface for the features that build on the protocol
//! - `sender`: the type that sends to peers
//! - `peering`: the state machine of one peering
//! - `policy`: which rooms may join, and which users a peer may vouch for
//! - `admission`: the privileges of remote users, and their refusal
//! - `downstream`, `upstream`: the two sides of a join
//! - `extensions`: negotiation in a join
//! - `clock`: the offset of a peer's clock
//! - `uplinks`: selection of the upstream room, and failover
//! - `standby`: the standby hub of a fleet
//! - `tree`: cycle detection, and occupants whose route changes
//! - `outbound`, `inbound`, `ingest`: sending, receiving and logging entries
//! - `position`, `lineage`: where a sync starts
//! - `continuity`: whether the room lacks messages after a failover or a loss of data
//! - `resync`: resending the entries that a peer has missed
//! - `early`: messages that overtake a backlog
//! - `gap`: reports of missing messages
//! - `link`: delays and interruptions of the link to a peer's site
//! - `reconnect`: peerings that outlast an outage without a sync, and the order of the syncs on a slow link
//! - `render`: serialisation of entries and occupants for peers
//! - `dispatch`: classification of incoming stanzas
//! - `remote_occupants`: presence of the peers' users
//! - `reconcile`, `sketch`: occupant list reconciliation
//! - `summary`: a total instead of the occupants of other sites
//! - `listings`: the absent people of other sites
//! - `seen`: deduplication of messages that arrive by several routes
//! - `replica`: primary-replica mode
//! - `nicks`: nickname conflicts
//! - `unlogged`: private messages and kicks, which bypass the room log
//! - `receipts`: errors for private messages that a peer has not confirmed
//! - `moderation`: kicks, bans and message moderation across sites
//! - `remote_bans`: the remembered bans of other sites
//! - `held`, `unheard`: messages that this room refuses, and the notification of their authors
//! - `status`: the sites on which a message is stored
//! - `outage`: notices about outages and late messages
//! - `disclosure`: the statement of the sites with which the room is shared
//! - `records`: storage for the state of `remote_bans`, `held`, `outage` and `disclosure`
//! - `conversation`: private conversations between users of different sites
//! - `erasures`: the erasure of a user on the other sites
//! - `recovery`: fetches the messages that a site has lost from its peers
//! - `files`: the replication of files
//! - `awake`: the mark of a room that must be loaded although it is empty
//! - `announcements`: values of which a connected peer should have the latest
//! - `maintenance`: announced downtime of a site
//! - `on_demand`: local rooms that are created to join a peer's room
//! - `shared`: the form fields that list and configure federated rooms
//! - `sharing`: offers, with which a room creates its copies on other sites
//! - `holding`: the rooms that a site holds for a recovering peer
//! - `versioned`: state of which a peer should have the latest value
//! - `stored_copy`: recognises a copy without loading it
//! - `health`, `reason`: the state of each peering and its cause, for administrators
//! - `attachments`: the list of a message's files
//! - `openfire`: workarounds for Openfire
//! - `throttle`: limits on bulk transfers and on peerings per service

#[macro_use]
mod borrows;

pub(crate) mod conversation;
mod dispatch;
mod feature;
mod files;
pub(crate) mod join;
pub(crate) mod presence;
pub(crate) mod recovery;
pub(crate) mod removal;
mod render;
mod repair;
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
pub(crate) use state::FederationState;
pub(crate) use topology::Topology;
