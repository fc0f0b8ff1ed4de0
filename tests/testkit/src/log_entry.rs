//! Parses the output of `muc-node log --format json`.

use anyhow::{Context, Result};
use serde_json::Value;

/// One entry of a room log, which is the ordered record of a room's messages, joins, leaves and other changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The entry's sequence number, which gives its order in the room log.
    pub seq: u64,
    /// One of `message`, `notice`, `subject`, `join`, `leave`, `nick`, `role` and `config`.
    pub kind: String,
    /// The nickname of the occupant that the entry concerns.
    pub nick: String,
    /// The stanza-id (XEP-0359) that clients see.
    pub id: String,
    /// The real JID of the occupant that the entry concerns.
    pub jid: Option<String>,
    /// For a federated room, the room on another site from which the entry arrived. `None` if the entry originated on
    /// this site.
    pub ingress: Option<String>,
    /// The text of a message or subject.
    pub body: Option<String>,
    /// The `id` that the sender gave the message.
    pub client_id: Option<String>,
    /// For a `leave` entry, the reason why the occupant left.
    pub cause: Option<String>,
}

impl LogEntry {
    /// Whether the entry's kind is `message`.
    pub fn is_message(&self) -> bool {
        self.kind == "message"
    }

    /// Parses one line of output.
    ///
    /// # Errors
    /// Fails if the line is not JSON or lacks a required field.
    pub(crate) fn parse(line: &str) -> Result<Self> {
        let entry: Value = serde_json::from_str(line)?;
        let text = |name: &str| entry.get(name).and_then(Value::as_str).map(str::to_owned);
        let required = |name: &str| text(name).with_context(|| format!("missing field {name}"));
        Ok(Self {
            seq: entry.get("seq").and_then(Value::as_u64).context("missing field seq")?,
            kind: required("kind")?,
            nick: required("nick")?,
            id: required("id")?,
            jid: text("jid"),
            ingress: text("ingress"),
            body: text("body"),
            client_id: text("client_id"),
            cause: text("cause"),
        })
    }
}
