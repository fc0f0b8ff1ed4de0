//! Remembers authenticated callers for a short time, so that a dashboard need not create an AdminTicket for every
//! refresh.
//!
//! A session is valid only for [`Access::Inspect`] on one MucService. Each operator replica has its own sessions, and
//! requires a new ticket from a caller that it does not know.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::api::authentication::v1::UserInfo;
use tokio::time::Instant;
use warren_admin::Access;

use super::protocol::Call;

const SESSION_LIFETIME: Duration = Duration::from_mins(1);
/// At this limit, new callers get no session and need an AdminTicket for every call.
const MAX_SESSIONS: usize = 1024;

/// The caller and the expiry of each session, keyed by a hash of its secret and its MucService.
#[derive(Debug, Default)]
pub(super) struct Sessions(Mutex<HashMap<String, (UserInfo, Instant)>>);

impl Sessions {
    /// Returns the user who made `call`, if an unexpired session covers the call.
    pub(super) fn caller(&self, call: &Call) -> Option<UserInfo> {
        let sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (user, expiry) = sessions.get(&key(call)?)?;
        (Instant::now() < *expiry).then(|| user.clone())
    }

    /// Records that a ticket has proven `user` to be the author of `call`.
    pub(super) fn insert(&self, call: &Call, user: &UserInfo) {
        let Some(key) = key(call) else { return };
        let (mut sessions, now) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), Instant::now());
        sessions.retain(|_, (_, expiry)| now < *expiry);
        if sessions.len() < MAX_SESSIONS {
            sessions.insert(key, (user.clone(), now + SESSION_LIFETIME));
        }
    }
}

fn key(call: &Call) -> Option<String> {
    (call.request.access() == Access::Inspect)
        .then(|| warren_crds::build::digest(&(&call.session, &call.namespace, &call.service)))
}

#[cfg(test)]
mod tests {
    use warren_admin::Request;

    use super::*;

    fn call(session: &str, namespace: &str, request: Request) -> Call {
        Call {
            protocol: 0,
            namespace: namespace.to_owned(),
            service: "chat".to_owned(),
            session: session.to_owned(),
            request,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn session_covers_only_inspection_of_one_service_until_it_expires() {
        let (sessions, alice) =
            (Sessions::default(), UserInfo { username: Some("alice".into()), ..UserInfo::default() });
        sessions.insert(&call("secret", "a", Request::Status), &alice);
        assert_eq!(sessions.caller(&call("secret", "a", Request::Peers)), Some(alice));
        assert_eq!(sessions.caller(&call("other", "a", Request::Status)), None);
        assert_eq!(sessions.caller(&call("secret", "b", Request::Status)), None);
        assert_eq!(sessions.caller(&call("secret", "a", Request::Backup)), None);
        assert_eq!(sessions.caller(&call("secret", "a", Request::Announce { room: None, text: "hi".into() })), None);
        tokio::time::advance(SESSION_LIFETIME).await;
        assert_eq!(sessions.caller(&call("secret", "a", Request::Status)), None);
    }

    #[tokio::test(start_paused = true)]
    async fn number_of_sessions_is_limited() {
        let sessions = Sessions::default();
        for n in 0..=MAX_SESSIONS {
            sessions.insert(&call(&n.to_string(), "a", Request::Status), &UserInfo::default());
        }
        assert_eq!(sessions.0.lock().unwrap().len(), MAX_SESSIONS);
    }
}
