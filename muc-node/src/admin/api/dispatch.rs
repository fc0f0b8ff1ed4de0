//! Authorises each call, limits the number of concurrent calls, runs the handler and writes the audit line.

use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::{Semaphore, SemaphorePermit};
use warren_admin::grpc::{Caller, Handler};
use warren_admin::{Access, Error, ErrorKind, Replies, Reply, Request};

use super::audit::Audit;
use super::backup::Backups;
use super::reads::{self, RoomListings};
use super::timeline::Timelines;
use super::{Context, Sink, accounts, alerts, confirm_clock, pairing, peer_check, status};
use crate::admin::actions;

/// The maximum number of concurrent calls in each class of [`Access`]. The classes are counted separately, so that many
/// long exports cannot block a ban or a status check.
const MAX_CALLS: usize = 64;

/// Handles the calls from the Unix socket, the control listener and the administration pages.
pub(super) struct Dispatcher(Arc<Handlers>);

struct Handlers {
    context: Arc<Context>,
    inspections: Semaphore,
    personal_reads: Semaphore,
    changes: Semaphore,
    room_listings: RoomListings,
    timelines: Timelines,
    backups: Backups,
}

impl Dispatcher {
    pub fn new(context: Arc<Context>) -> Self {
        Self(Arc::new(Handlers {
            context,
            inspections: Semaphore::new(MAX_CALLS),
            personal_reads: Semaphore::new(MAX_CALLS),
            changes: Semaphore::new(MAX_CALLS),
            room_listings: RoomListings::new(),
            timelines: Timelines::new(),
            backups: Backups::default(),
        }))
    }
}

impl Handler for Dispatcher {
    fn call(&self, caller: Caller, request: Request) -> Replies {
        let (out, replies) = Sink::new();
        let audit = Audit::begin(caller.clone(), request.clone());
        let handlers = self.0.clone();
        self.0.context.runtime().spawn(async move {
            // Only a read is cancelled when the client disconnects. A change continues, so that it is not left half
            // done.
            let is_read = !request.access().is_change();
            let result = tokio::select! {
                biased;
                result = handlers.execute(&caller, request, &out) => Some(result),
                () = out.disconnected(), if is_read => None,
            };
            match result {
                Some(result) => {
                    audit.finish(&result, out.outcome());
                    out.finish(result).await;
                }
                None => audit.cancel(),
            }
        });
        replies
    }
}

impl Handlers {
    async fn execute(&self, caller: &Caller, request: Request, out: &Sink) -> Result<(), Error> {
        authorize(caller, rustix::process::geteuid().as_raw())?;
        let _permit = self.admit(request.access())?;
        let context = &self.context;
        match request {
            Request::Status => status::status(context, out).await,
            Request::Domains => {
                out.send(Reply::Domains(context.domains().await?)).await;
                Ok(())
            }
            Request::Reload => actions::reload(context, out).await,
            Request::Peers => status::peers(context, out).await,
            Request::Site => pairing::site(context, out).await,
            Request::CheckPeer { peer } => peer_check::run(context, peer, out).await,
            Request::RotateKey => pairing::rotate_key(context, out).await,
            Request::RevokePeer { domain } => pairing::revoke(context, domain, out).await,
            Request::SaveIdentity => pairing::save_identity(context, out).await,
            Request::RecordIdentity { key } => pairing::record_identity(context, key).await,
            Request::RestoreIdentity { identity } => pairing::restore_identity(context, &identity.0, out).await,
            Request::ConfirmClock { time } => confirm_clock::run(context, time, out).await,
            Request::Rooms => self.room_listings.list(context, out).await,
            Request::Log { room, after, since, follow } => {
                reads::log(context, room, after, since, None, follow, out).await
            }
            Request::Search { room, text, after, since, follow } => {
                reads::log(context, room, after, since, Some(text), follow, out).await
            }
            Request::Alerts { room } => alerts::list(context, room, out).await,
            Request::Timeline { room, from, to, cursor } => {
                self.timelines.read(context, room, (from, to.unwrap_or(Timestamp::MAX)), cursor.as_deref(), out).await
            }
            Request::Export { jid } => reads::export(context, jid, out).await,
            Request::Backup => self.backups.run(context, out).await,
            Request::RecordBackup => super::backup::record(context).await,
            Request::Accounts(request) => accounts::handle(context, caller, request, out).await,
            Request::Occupants { .. }
            | Request::OnCall { .. }
            | Request::HandOver { .. }
            | Request::Delivery { .. }
            | Request::Bans { .. }
            | Request::Kick { .. }
            | Request::Ban { .. }
            | Request::Unban { .. }
            | Request::Destroy { .. }
            | Request::Announce { .. }
            | Request::Recover { .. }
            | Request::EndRecovery
            | Request::Erase { .. } => actions::handle(context, request, out).await,
        }
    }

    fn admit(&self, access: Access) -> Result<SemaphorePermit<'_>, Error> {
        let calls = match access {
            Access::Inspect => &self.inspections,
            Access::ReadPersonalData => &self.personal_reads,
            Access::Change | Access::ManageAccounts => &self.changes,
        };
        calls.try_acquire().map_err(|_| {
            let message = format!(
                "the node {} is already running {MAX_CALLS} calls of this kind: try again when one has ended",
                self.context.name()
            );
            Error::new(ErrorKind::Unavailable, message)
        })
    }
}

/// Rejects local callers other than root and the node's user. The socket's file mode normally keeps them out already,
/// but the mode can be changed, and some file systems ignore it. Remote callers have every permission, because the
/// control listener has authenticated them.
fn authorize(caller: &Caller, node_uid: u32) -> Result<(), Error> {
    match caller {
        Caller::Local { uid, .. } if *uid != 0 && *uid != node_uid => Err(Error::new(
            ErrorKind::Forbidden,
            format!("only root and the node's user (uid {node_uid}) may use the socket: run the command with sudo"),
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_admits_only_root_and_the_nodes_user() {
        let result = |uid| authorize(&Caller::Local { uid, pid: None }, 1000).map_err(|error| error.kind);
        assert_eq!([0, 1000, 1001].map(result), [Ok(()), Ok(()), Err(ErrorKind::Forbidden)]);
    }
}
