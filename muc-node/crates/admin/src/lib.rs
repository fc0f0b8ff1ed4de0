//! The administration API, which inspects and changes a running service.
//!
//! A call is one [`Request`], answered by a stream of [`Reply`] values. Nodes, the operator and the clients of both all
//! implement [`Service`], so the commands and the dashboard work the same over every transport.
//!
//! The JSON form of these types is a public interface, because `--output json` prints it. Add fields with a default, and
//! never rename or remove one. A new kind of reply raises the nodes' protocol number.

mod accounts;
mod error;
pub mod grpc;
mod link;
mod pairing;
mod recovery;
mod reply;
mod request;
mod status;

use futures::stream::BoxStream;

pub use bytesize::ByteSize;

pub use self::accounts::{Account, AccountLink, AccountRequest, AppPassword, GuestLink, Secret, Urgency, Webhook};
pub use self::error::{Error, ErrorKind};
pub use self::link::{LinkBearer, LinkUsage};
pub use self::pairing::{Authentication, CheckResult, CheckStep, DeclaredPeer, Site, StandbyPart};
pub use self::recovery::{Recovery, RecoverySource, RecoveryState, SourceState};
pub use self::reply::{
    Alert, Ban, Delivery, Domains, Erased, Event, Occupant, OnCall, Outcome, Progress, Reply, Room, RoomOrigin,
    SiteDelivery, SiteErasure, Timeline,
};
pub use self::request::{Access, Request};
pub use self::status::{
    Archives, Certificate, Connection, Direction, Encoding, FileStatus, NodeStatus, PeerFileStatus, PeerLink, PeerSite,
    PeerSummary, Peering, PeeringState, Problem, ReportedProblem, Severity, SiteReport, SiteState, Status, StoreStatus,
};

/// The replies to one call. An error is the last item. Dropping the stream cancels the call.
pub type Replies = BoxStream<'static, Result<Reply, Error>>;

/// Executes calls on behalf of one caller.
pub trait Service: Send + Sync {
    /// Starts a call.
    fn call(&self, request: Request) -> Replies;
}
