//! Converts one room log entry to the record that `log` and `export` print.

use serde::Serialize;
use warren_model::{LogKind, LogRow};
use warren_room::ids::Keys;
use warren_room::payload::{Cause, Payload};
use warren_room::{Moderation, Paged, notice_type};
use warren_xmpp::{Content, ns};

/// One log entry. The field names are a public interface, because programs parse the JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// The position in the room log.
    seq: u64,
    /// The room's ownership epoch when the entry was logged. This counter increases whenever a different node process
    /// starts to host the room.
    epoch: u32,
    /// The time at which the entry was logged (XEP-0082). It never decreases as `seq` increases.
    at: String,
    /// The time that clients see. For an entry from a federated site, it is the time of the event at that site.
    origin: String,
    /// One of `message`, `notice`, `subject`, `join`, `leave`, `nick`, `role`, `config` and `waiting`. A `notice` is a
    /// message from the room itself. A `waiting` entry is a message that the room could not show when it arrived: a
    /// replica waited for its primary to send it back, or the `vouch` setting did not cover its author.
    kind: &'static str,
    nick: Box<str>,
    /// The stanza id (XEP-0359) that clients see.
    id: Box<str>,
    /// The real JID of the user that the entry is about.
    jid: Option<String>,
    /// The federated room that sent the entry to this room. `None` for a local entry.
    ingress: Option<String>,
    /// The text of a message or subject.
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<String>,
    /// The id that the sender's client gave the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<Box<str>>,
    /// The nickname after a nickname change.
    #[serde(skip_serializing_if = "Option::is_none")]
    new_nick: Option<Box<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    affiliation: Option<&'static str>,
    /// The reason why the occupant left.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// If the entry announces a moderation (XEP-0425), the id of the moderated message.
    #[serde(skip_serializing_if = "Option::is_none")]
    moderated: Option<String>,
    /// The message was retracted. Any remaining body is hidden from users.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    retracted: bool,
    /// The message was fetched from another site after a loss, and belongs among those of its `origin` time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    recovered: bool,
    /// The number of alerts that a webhook reports as firing. An entry without a body is hidden from users.
    #[serde(skip_serializing_if = "Option::is_none")]
    firing: Option<usize>,
    /// The number of alerts that a webhook reports as resolved.
    #[serde(skip_serializing_if = "Option::is_none")]
    resolved: Option<usize>,
    /// The author's responses to alerts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    marks: Vec<Mark>,
    /// Whom the entry's site has paged, as a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    paged: Option<String>,
    /// The status codes of a configuration change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    codes: Vec<u16>,
    /// The payload was written by a later version of Warren and cannot be decoded.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unreadable: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Mark {
    /// `acknowledged`, `withdrawn` or `closed`.
    kind: &'static str,
    /// The id of an alert, or a token for several alerts.
    scope: String,
}

impl Entry {
    /// Converts a stored room log entry. `keys` are the room's secret keys, which are needed to derive the stanza id.
    pub fn of(row: &LogRow, keys: &Keys) -> Self {
        let mut entry = Self {
            seq: row.seq.0,
            epoch: row.epoch.0,
            at: row.at.to_string(),
            origin: row.sent_at.to_string(),
            kind: kind(row.kind),
            nick: row.nick.clone(),
            id: keys.row_id(row),
            jid: row.jid.as_ref().map(ToString::to_string),
            ingress: row.ingress.as_ref().map(ToString::to_string),
            ..Self::default()
        };
        match Payload::decode(&row.payload) {
            Some(payload) => {
                if notice_type(row, &payload).is_some() {
                    entry.kind = "notice";
                }
                entry.add(payload);
            }
            None => entry.unreadable = true,
        }
        entry
    }

    fn add_alerts(&mut self, content: &Content) {
        let count =
            |list| Some(content.find(list, ns::WARREN_ALERTS)?.children().iter().count()).filter(|count| *count > 0);
        self.firing = count("firing");
        self.resolved = count("resolved");
        self.paged = Paged::parse(content).map(|paged| paged.to_string());
        self.marks.extend(content.iter().filter_map(|child| {
            let kind =
                ["acknowledged", "withdrawn", "closed"].into_iter().find(|kind| child.is(kind, ns::WARREN_ALERTS))?;
            Some(Mark { kind, scope: child.attr("scope")?.into_owned() })
        }));
    }

    fn add(&mut self, payload: Payload) {
        match payload {
            Payload::Message(message) => {
                let content = Content::parse(&message.content).unwrap_or_default();
                let name = if self.kind == "subject" { "subject" } else { "body" };
                self.body = content.find(name, ns::CLIENT).map(|child| child.text());
                self.add_alerts(&content);
                self.client_id = message.id;
                self.recovered = message.recovered;
                self.retracted = message.retracted.is_some();
                if let Some(moderation) = Moderation::parse(&content).filter(|_| self.nick.is_empty()) {
                    let by = moderation.by.as_ref().and_then(|by| by.resource());
                    self.nick = by.map_or_default(|nick| nick.as_str().into());
                    (self.moderated, self.reason) = (Some(moderation.id), moderation.reason);
                }
            }
            Payload::Join(join) => {
                self.role = Some(join.role.as_str());
                self.affiliation = Some(join.affiliation.as_str());
            }
            Payload::Leave(leave) => {
                self.cause = Some(if leave.unlisting.is_some() { "unlisted" } else { cause(leave.cause) });
                self.affiliation = Some(leave.affiliation.as_str());
                self.reason = leave.reason;
            }
            Payload::Nick(change) => self.new_nick = Some(change.new),
            Payload::Role(change) => {
                self.role = Some(change.role.as_str());
                self.affiliation = Some(change.affiliation.as_str());
                self.reason = change.reason;
            }
            Payload::Config(change) => self.codes = change.codes,
            Payload::Waiting(None) if matches!(self.kind, "message" | "subject") => self.kind = "expired",
            Payload::Waiting(_) | Payload::GivenUp(_) | Payload::Turn(_) => {}
        }
    }
}

fn kind(kind: LogKind) -> &'static str {
    match kind {
        LogKind::Message => "message",
        LogKind::Subject => "subject",
        LogKind::Join => "join",
        LogKind::Leave => "leave",
        LogKind::Nick => "nick",
        LogKind::Role => "role",
        LogKind::Config => "config",
        LogKind::Waiting => "waiting",
        LogKind::ExpiredVisits => "expired",
    }
}

fn cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Left => "left",
        Cause::Kicked => "kicked",
        Cause::Banned => "banned",
        Cause::Affiliation => "affiliation",
        Cause::MembersOnly => "members-only",
        Cause::Technical => "technical",
        Cause::Destroyed => "destroyed",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use warren_model::{Epoch, Secret, Seq, UnixMs};
    use warren_room::payload::Message;

    fn row(kind: LogKind, payload: &Payload) -> LogRow {
        LogRow {
            seq: Seq(7),
            epoch: Epoch(1_800_000_000),
            kind,
            at: UnixMs(1_800_000_000_500),
            sent_at: UnixMs(1_800_000_000_000),
            jid: Some("alice@wonderland.lit/phone".parse().unwrap()),
            nick: "Alice".into(),
            ingress: None,
            id: Some("from-afar".into()),
            payload: payload.encode(),
        }
    }

    fn keys() -> Keys {
        Keys::new(&Secret([7; 32]), &"rabbithole@rooms.wonderland.lit".parse().unwrap())
    }

    #[test]
    fn message_has_its_body_and_ids_and_omits_empty_fields() {
        let content = b"<body>one\ntwo &lt;red&gt;</body>".to_vec().into();
        let payload = Payload::Message(Message { id: Some("m1".into()), content, ..Message::default() });
        assert_eq!(
            serde_json::to_value(Entry::of(&row(LogKind::Message, &payload), &keys())).unwrap(),
            serde_json::json!({"seq": 7, "epoch": 1_800_000_000, "at": "2027-01-15T08:00:00.500Z",
                "origin": "2027-01-15T08:00:00Z", "kind": "message", "nick": "Alice", "id": "from-afar",
                "jid": "alice@wonderland.lit/phone", "ingress": null, "body": "one\ntwo <red>", "client_id": "m1"})
        );
    }

    #[test]
    fn moderation_shows_the_moderator_target_and_reason() {
        let moderation = "<retract xmlns='urn:xmpp:message-retract:1' id='m7'>\
            <moderated xmlns='urn:xmpp:message-moderate:1' by='rabbithole@rooms.wonderland.lit/Alice'/><reason>Rude</reason></retract>";
        let content = moderation.as_bytes().to_vec().into();
        let mut notice = row(LogKind::Message, &Payload::Message(Message { content, ..Message::default() }));
        (notice.nick, notice.jid) = ("".into(), None);
        let Entry { nick, moderated, reason, .. } = Entry::of(&notice, &keys());
        assert_eq!((&*nick, moderated.as_deref(), reason.as_deref()), ("Alice", Some("m7"), Some("Rude")));
        let retracted = Message { retracted: Some(b"<retracted/>".to_vec().into()), ..Message::default() };
        assert!(Entry::of(&row(LogKind::Message, &Payload::Message(retracted)), &keys()).retracted);
    }

    #[test]
    fn only_the_room_itself_writes_a_notice() {
        let content = b"<body>Back</body><notice xmlns='urn:warren:fmuc:0' type='restored'/>".to_vec().into();
        let mut row = row(LogKind::Message, &Payload::Message(Message { content, ..Message::default() }));
        assert_eq!(Entry::of(&row, &keys()).kind, "message");
        (row.nick, row.jid) = ("".into(), None);
        let Entry { kind, body, .. } = Entry::of(&row, &keys());
        assert_eq!((kind, body.as_deref()), ("notice", Some("Back")));
    }

    #[test]
    fn undecodable_entry_is_still_listed() {
        let mut row = row(LogKind::Leave, &Payload::Leave(warren_room::payload::Leave::default()));
        row.id = None;
        let keys = keys();
        assert_eq!(Entry::of(&row, &keys).cause, Some("left"));
        row.payload = vec![0xff];
        let entry = Entry::of(&row, &keys);
        assert!(entry.unreadable);
        assert_eq!(entry.id, keys.encode(row.epoch, row.seq), "the id is derived from the position");
    }
}
