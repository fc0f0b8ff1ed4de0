//! Races further handshakes against one that gets no response.
//!
//! Satellite modems and other proxies accept connections during an outage, and may never forward them. For a paired
//! peer, the [quick attempts](crate::link::s2s::redial) therefore continue until the server has sent something.

use std::future::{pending, poll_fn, ready};
use std::task::Poll;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Connected, Handshake, Network, Opened};
use crate::link::s2s::failures::NoConnection;
use crate::link::s2s::redial::FIRST_QUICK_DELAY;
use crate::link::s2s::resolve::Target;

/// The rest of a handshake.
struct Rest<'a>(BoxFuture<'a, anyhow::Result<Opened>>);

impl<N: Network> Handshake<'_, N> {
    /// Opens a stream on this connection, or on a later one to the same address.
    pub(super) async fn negotiate(&self, target: Target, connected: Connected) -> anyhow::Result<Opened> {
        if self.peer.pairing.is_none() {
            return self.try_direct_tls_first(target, Some(connected)).await;
        }
        let limit = self.redial.first_response_timeout(connected.connect_time);
        let further = async {
            let Some(limit) = limit else { return pending().await };
            sleep(FIRST_QUICK_DELAY.max(limit)).await;
            loop {
                let next_at = Instant::now() + limit;
                if let Ok(connected) = self.connect(target.addr, self.redial.quick_timeout()).await
                    && let Ok(Ok(rest)) = timeout(limit, self.await_response(target, connected)).await
                {
                    return rest;
                }
                sleep_until(next_at).await;
            }
        };
        let rest = tokio::select! {
            biased;
            rest = self.await_response(target, connected) => rest?,
            rest = further => rest,
        };
        rest.0.await
    }

    /// Runs a handshake until the server's first bytes arrive.
    async fn await_response(&self, target: Target, connected: Connected) -> anyhow::Result<Rest<'_>> {
        let meter = connected.meter.clone();
        let mut handshake = self.try_direct_tls_first(target, Some(connected)).boxed();
        let result = poll_fn(|cx| match handshake.poll_unpin(cx) {
            Poll::Pending if !meter.has_received() => Poll::Pending,
            Poll::Pending => Poll::Ready(None),
            Poll::Ready(result) => Poll::Ready(Some(result)),
        });
        match result.await {
            None => Ok(Rest(handshake)),
            Some(Err(error)) if !meter.has_received() => Err(NoConnection(error).into()),
            Some(result) => Ok(Rest(ready(result).boxed())),
        }
    }
}
