//! What passes between a node and its server.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Result, bail};
use minidom::Element;
use tokio::time::{Instant, sleep};
use warren_testkit::peers::Proxy;

/// A proxy that records, and the questions that tests ask of it.
#[derive(Debug)]
pub struct Tap(Proxy);

/// Which way a stanza goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// From the node to its server.
    Out,
    /// From the server to the node.
    In,
}

impl Tap {
    /// Starts it before `upstream`.
    ///
    /// # Errors
    /// When there is no port.
    pub fn start(upstream: SocketAddr) -> Result<Self> {
        let proxy = Proxy::start(upstream)?;
        proxy.record();
        Ok(Self(proxy))
    }

    /// Where to connect.
    pub fn addr(&self) -> SocketAddr {
        self.0.addr()
    }

    /// All stanzas that went this way and that `wanted` accepts.
    pub fn stanzas(&self, way: Way, wanted: impl Fn(&Element) -> bool) -> Vec<Element> {
        self.0.recorded()[way as usize].iter().filter(|stanza| wanted(stanza)).cloned().collect()
    }

    /// The last stanzas of both directions, newest first, for people.
    pub fn report(&self) -> String {
        let last =
            |way| self.stanzas(way, |_| true).iter().rev().take(12).map(String::from).collect::<Vec<_>>().join("\n");
        format!("--- sent by the node\n{}\n--- received by the node\n{}", last(Way::Out), last(Way::In))
    }

    /// The first of them; waits for it.
    ///
    /// # Errors
    /// When none comes within `deadline`.
    pub async fn expect(
        &self,
        what: &str,
        way: Way,
        deadline: Duration,
        wanted: impl Fn(&Element) -> bool,
    ) -> Result<Element> {
        let end = Instant::now() + deadline;
        loop {
            if let Some(first) = self.stanzas(way, &wanted).into_iter().next() {
                return Ok(first);
            }
            if Instant::now() > end {
                bail!("no {what} on the wire within {deadline:?}\n{}", self.report());
            }
            sleep(Duration::from_millis(20)).await;
        }
    }
}
