//! Runs the node's logic alone: without I/O, on an in-memory store and in virtual time. Tests in Rust use [`Network`].
//! Scenario tests (`.story` files) select [`CoreHarness`] with `level core`.

mod compact;
mod harness;
mod network;
mod site;

use anyhow::{Context, Result};
use jid::Jid;
use warren_xmpp::{IqType, Stanza, StanzaWriter};

pub use compact::CompactTraffic;
pub use harness::CoreHarness;
pub use network::{Links, Network, Outage, to_xml};
pub use site::{MemorySite, Outgoing, service};

/// The wall-clock time at which every test starts: 2026-11-20T12:00:00Z.
const START_UNIX_MS: u64 = 1_795_176_000_000;

fn ping_response(ping: &Stanza, by: &Jid) -> Result<Stanza> {
    let to = ping.head.from.as_ref().context("a ping without `from`")?;
    let bytes = StanzaWriter::new(IqType::Result).from(by.as_str()).id(ping.head.id.as_deref()).finish();
    parse(&bytes.to(to))
}

fn parse(xml: &[u8]) -> Result<Stanza> {
    Stanza::parse(xml).with_context(|| String::from_utf8_lossy(xml).into_owned())
}
