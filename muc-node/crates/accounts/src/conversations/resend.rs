//! Sends a user's message again, for a conversation that has ended before it could deliver anything.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use warren_room::conversation::{Verdict, message_to_resend};
use warren_xmpp::{Stanza, UnhandledStanzas};

use super::Refusal;
use crate::{Accounts, Error};

/// How long to wait for the new room's commit. The old room repeats its request after an error.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Accounts {
    /// The message that a room asks an account to send, if `request` is such a request.
    pub(crate) fn message_to_resend(&self, request: &Stanza) -> Option<Stanza> {
        message_to_resend(request, &self.current_settings().ok()?.service.domain)
    }

    /// Treats `message` like a new one from its author, and waits until it is stored.
    pub(crate) async fn resend(&self, mut message: Stanza) -> Result<Verdict, Error> {
        match self.prepare(&mut message).await {
            Ok(_) => {}
            Err(Refusal::Failed(error)) => return Err(error),
            Err(refusal @ (Refusal::TooManyStarts | Refusal::Busy)) => {
                return Err(Error::Unavailable(refusal.to_string()));
            }
            Err(_) => return Ok(Verdict::Refused),
        }
        let mut unhandled = UnhandledStanzas::default();
        message.ack = unhandled.track();
        self.0.host.forward(message);
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        while !unhandled.pop_handled() {
            if Instant::now() >= deadline {
                return Err(Error::Unavailable("the new conversation has not stored the message yet".to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(Verdict::Accepted)
    }
}
