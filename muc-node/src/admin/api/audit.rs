//! The audit line: one log event for each change and each read of personal data.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_admin::grpc::Caller;
use warren_admin::{Access, AccountRequest, Error, ErrorKind, Outcome, Request};

/// The target of audit lines in the process log.
pub const TARGET: &str = "audit";
/// The length at which a reason or an announcement is cut off.
const MAX_TEXT_CHARS: usize = 200;

/// The audit line of one call. It is written when this value is dropped, so no way to end a call can skip it.
pub(super) struct Audit {
    caller: Caller,
    request: Request,
    result: &'static str,
    detail: Option<String>,
}

impl Audit {
    pub fn begin(caller: Caller, request: Request) -> Self {
        let audit = Self { caller, request, result: "interrupted", detail: None };
        // The line is normally written when the call ends. `log --follow` can run for days, so its start is logged too,
        // in case the node crashes before the end.
        if matches!(audit.request, Request::Log { follow: true, .. } | Request::Search { follow: true, .. }) {
            audit.write("started");
        }
        audit
    }

    /// Records the result of the handler, and the `Outcome` that it sent.
    pub fn finish(mut self, result: &Result<(), Error>, outcome: Option<&Outcome>) {
        (self.result, self.detail) = match result {
            Ok(()) => ("succeeded", outcome.and_then(|outcome| outcome.message.lines().next()).map(str::to_owned)),
            Err(error) if error.kind == ErrorKind::Forbidden => ("forbidden", Some(error.message.clone())),
            Err(error) => ("failed", Some(error.message.clone())),
        };
    }

    /// Records that the client disconnected before a read-only call had finished.
    pub fn cancel(mut self) {
        self.result = "cancelled";
    }

    fn write(&self, result: &str) {
        if self.request.access() == Access::Inspect {
            return;
        }
        let (caller, via, pid) = match &self.caller {
            Caller::Local { uid, pid } => (user_name(*uid), "socket", *pid),
            Caller::Remote { name } => (name.as_deref().unwrap_or("(unnamed)").to_owned(), "control", None),
            Caller::Web { account } => (account.to_string(), "web", None),
            Caller::Team { room } => (room.to_string(), "token", None),
        };
        let Arguments { room, user, jid, text, dry_run, account, groups, id } = Arguments::of(&self.request);
        tracing::info!(
            target: TARGET,
            caller,
            via,
            pid,
            command = self.request.name(),
            room = room.map(|room| room.as_str()),
            user = user.map(|user| user.as_str()),
            jid = jid.map(|jid| jid.as_str()),
            text = text.map(shorten),
            dry_run,
            account = account.map(shorten),
            groups = groups.map(|groups| shorten(&groups.iter().map(String::as_str).collect::<Vec<_>>().join(","))),
            id,
            result,
            detail = self.detail,
            "administration call"
        );
    }
}

impl Drop for Audit {
    fn drop(&mut self) {
        self.write(self.result);
    }
}

fn shorten(text: &str) -> String {
    text.chars().take(MAX_TEXT_CHARS).collect()
}

/// Formats a user id for the audit line. Only root and the node's own user get a name, because the socket rejects all
/// other users.
fn user_name(uid: u32) -> String {
    let name = match uid {
        0 => Some("root".to_owned()),
        _ if uid == rustix::process::geteuid().as_raw() => whoami::username().ok(),
        _ => None,
    };
    name.map_or_else(|| format!("uid {uid}"), |name| format!("{name} (uid {uid})"))
}

#[derive(Default)]
struct Arguments<'a> {
    room: Option<&'a BareJid>,
    user: Option<&'a BareJid>,
    /// The subject of an export, which is a room or a user.
    jid: Option<&'a BareJid>,
    text: Option<&'a str>,
    dry_run: Option<bool>,
    account: Option<&'a str>,
    groups: Option<&'a BTreeSet<String>>,
    /// The id of an app password or a link.
    id: Option<u64>,
}

impl<'a> Arguments<'a> {
    fn of(request: &'a Request) -> Self {
        let none = Self::default();
        match request {
            Request::Status
            | Request::Domains
            | Request::Peers
            | Request::Site
            | Request::CheckPeer { .. }
            | Request::RotateKey
            | Request::SaveIdentity
            | Request::RestoreIdentity { .. }
            | Request::Recover { .. }
            | Request::EndRecovery
            | Request::ConfirmClock { .. }
            | Request::Rooms
            | Request::Backup
            | Request::RecordBackup
            | Request::Reload => none,
            Request::Occupants { room }
            | Request::OnCall { room }
            | Request::Timeline { room, .. }
            | Request::Delivery { room, .. }
            | Request::Log { room, .. }
            | Request::Search { room, .. } => Self { room: Some(room), ..none },
            Request::RevokePeer { domain: text } | Request::RecordIdentity { key: text } => {
                Self { text: Some(text), ..none }
            }
            Request::HandOver { room, user } => Self { room: Some(room), account: user.as_deref(), ..none },
            Request::Export { jid } => Self { jid: Some(jid), ..none },
            Request::Alerts { room } | Request::Bans { room } => Self { room: room.as_ref(), ..none },
            Request::Kick { room, user, reason } | Request::Ban { room, user, reason } => {
                Self { room: room.as_ref(), user: Some(user), text: reason.as_deref(), ..none }
            }
            Request::Unban { room, user } => Self { room: room.as_ref(), user: Some(user), ..none },
            Request::Destroy { room, reason } => Self { room: Some(room), text: reason.as_deref(), ..none },
            Request::Announce { room, text } => Self { room: room.as_ref(), text: Some(text), ..none },
            Request::Erase { user, dry_run } => Self { user: Some(user), dry_run: Some(*dry_run), ..none },
            Request::Accounts(request) => match request {
                AccountRequest::List
                | AccountRequest::Links
                | AccountRequest::GuestLinks
                | AccountRequest::Webhooks => none,
                AccountRequest::Search { text, .. } => Self { text: Some(text), ..none },
                AccountRequest::Invite { user, groups, .. } => {
                    Self { account: user.as_deref(), groups: Some(groups), ..none }
                }
                AccountRequest::Add { user, groups, .. } | AccountRequest::SetGroups { user, groups } => {
                    Self { account: Some(user), groups: Some(groups), ..none }
                }
                AccountRequest::SetPassword { user, .. }
                | AccountRequest::Get { user }
                | AccountRequest::Reset { user, .. }
                | AccountRequest::Disable { user }
                | AccountRequest::Enable { user }
                | AccountRequest::Delete { user }
                | AccountRequest::Release { user, .. }
                | AccountRequest::Unlink { user }
                | AccountRequest::AppPasswords { user } => Self { account: Some(user), ..none },
                AccountRequest::CreateAppPassword { user, label } => {
                    Self { account: Some(user), text: Some(label), ..none }
                }
                AccountRequest::RevokeAppPassword { user, id } => Self { account: Some(user), id: Some(*id), ..none },
                AccountRequest::CreateGuestLink { room, .. } => Self { room: Some(room), ..none },
                AccountRequest::CreateWebhook { room, name, .. } | AccountRequest::RevokeWebhook { room, name } => {
                    Self { room: Some(room), text: Some(name), ..none }
                }
                AccountRequest::RevokeLink { id } | AccountRequest::RevokeGuestLink { id } => {
                    Self { id: Some(*id), ..none }
                }
            },
        }
    }
}
