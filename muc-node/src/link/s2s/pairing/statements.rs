//! Runs a pairing's [`Session`] beside the stanzas of a compact link.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use warren_compact::Control;
use warren_pairing::{Message, Session, Statements, Trust, Update};

use super::stored::Stored;
use crate::link::s2s::Shared;

/// The limit on received statements that wait for the store. It is above the number that a peer has reason to send.
const MAX_UNSTORED_STATEMENTS: usize = 5000;
const STORE_RETRY_DELAY: Duration = Duration::from_secs(2);

pub(in crate::link::s2s) struct Exchange {
    shared: Arc<Shared>,
    session: Session,
    latest: watch::Receiver<Option<Arc<Stored>>>,
    /// The shortest time between two frames.
    pub interval: Duration,
    next_frame_at: Instant,
    may_have_frame: bool,
    unstored: Vec<Update>,
    storing: Option<BoxFuture<'static, ()>>,
}

impl Exchange {
    pub fn new(shared: Arc<Shared>, session: Session) -> Self {
        let mut latest = shared.keyring.latest.clone();
        latest.mark_changed();
        let next_frame_at = Instant::now();
        Self {
            shared,
            session,
            latest,
            interval: Duration::ZERO,
            next_frame_at,
            may_have_frame: false,
            unstored: Vec::new(),
            storing: None,
        }
    }

    pub fn receive(&mut self, frame: &[u8]) -> Result<(), &'static str> {
        if self.unstored.len() >= MAX_UNSTORED_STATEMENTS {
            return Err("too many statements");
        }
        let frame = Statements::decode(frame).map_err(|_| "a malformed statement")?;
        let stored = self.stored();
        self.unstored.extend(self.session.receive(&stored.trust, frame));
        self.may_have_frame = true;
        Ok(())
    }

    /// Waits for the next frame to send. Returns `None` when the link must close. Cancel-safe.
    pub async fn next(&mut self, may_send: bool) -> Option<Control> {
        loop {
            if self.storing.is_none() && !self.unstored.is_empty() {
                self.storing = Some(Box::pin(store(self.shared.clone(), std::mem::take(&mut self.unstored).into())));
            }
            tokio::select! {
                biased;
                changed = self.latest.changed() => {
                    if changed.is_err() || !self.session.is_valid(&self.stored().trust) {
                        return None;
                    }
                    self.may_have_frame = true;
                }
                Some(()) = OptionFuture::from(self.storing.as_mut()) => self.storing = None,
                () = sleep_until(self.next_frame_at), if may_send && self.may_have_frame => {
                    let stored = self.stored();
                    if let Some(frame) = self.session.poll(&stored.trust) {
                        self.next_frame_at = Instant::now() + self.interval;
                        return Some(Control::Statements(frame.encode_to_vec()));
                    }
                    self.may_have_frame = false;
                }
            }
        }
    }

    fn stored(&self) -> Arc<Stored> {
        self.latest.borrow().clone().unwrap_or_default()
    }
}

/// Retries for as long as the connection lasts. The next handshake reveals what is still missing.
async fn store(shared: Arc<Shared>, updates: Arc<[Update]>) {
    let count = updates.len();
    let apply = move |trust: &mut Trust| updates.iter().for_each(|update| update.apply(trust));
    while let Err(error) = shared.keyring.update(apply.clone()).await {
        tracing::debug!("cannot store the hub's statements: {error:#}");
        sleep(STORE_RETRY_DELAY).await;
    }
    tracing::info!(count, "stored statements about pairings");
}
