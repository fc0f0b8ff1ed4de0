//! Converts the frames that nodes exchange to and from their protobuf messages.
//!
//! Only authenticated nodes of the same installation can send frames, so decoding does not defend against attackers. It
//! does reject input that would crash the process or fail much later: missing fields, numbers out of range and invalid
//! JIDs.

mod gateway;
mod objects;

use std::sync::Arc;

use bytes::Bytes;
use jid::Jid;
use warren_control::grpc::Malformed;
use warren_egress::Latency;
use warren_mesh::grpc::proto::{self, frame::What};
use warren_model::ids::SHARDS;
use warren_model::{Epoch, Incarnation, Shard};
use warren_node::{Entry, Frame};
use warren_xmpp::{Content, Head, Kind, Stanza, StanzaType};

pub(crate) use self::objects::refuse_unknown_field;

fn missing(field: &str) -> Malformed {
    Malformed(format!("{field} is missing"))
}

fn unknown(field: &str, value: i32) -> Malformed {
    Malformed(format!("unknown {field} {value}"))
}

fn address(jid: &str) -> Result<Jid, Malformed> {
    Jid::new(jid).map_err(|error| Malformed(format!("{jid:?} is not a valid JID: {error}")))
}

fn shard(number: u32) -> Result<Shard, Malformed> {
    if number < SHARDS { Ok(Shard(number)) } else { Err(Malformed(format!("there is no shard {number}"))) }
}

fn incarnation(bytes: &[u8]) -> Result<Incarnation, Malformed> {
    let bytes = bytes.try_into().map_err(|_| Malformed(format!("invalid incarnation of {} bytes", bytes.len())))?;
    Ok(Incarnation(u128::from_be_bytes(bytes)))
}

fn incarnation_bytes(incarnation: Incarnation) -> Bytes {
    Bytes::copy_from_slice(&incarnation.0.to_be_bytes())
}

/// Encodes a frame as a protobuf message.
pub fn encode(frame: &Frame) -> proto::Frame {
    let what = match frame {
        Frame::Stanza { n, shard, epoch, stanza } => {
            What::Stanza(proto::Stanza { n: *n, shard: shard.0, epoch: epoch.0, ..stanza_message(stanza) })
        }
        Frame::Handled(n, answer) => What::Handled(proto::Handled { n: n.clone(), answer: answer.clone() }),
        Frame::Deferred(n) => What::Deferred(proto::Deferred { n: n.clone() }),
        Frame::Shards(entries) => What::Shards(proto::Shards { entries: entries.iter().map(entry_message).collect() }),
        Frame::Sizes(sizes) => {
            let rooms = sizes.iter().map(|(room, sessions)| proto::room_sizes::Room {
                jid: room.to_string(),
                sessions: u32::try_from(*sessions).unwrap_or(u32::MAX),
            });
            What::Sizes(proto::RoomSizes { rooms: rooms.collect() })
        }
        Frame::Latencies(domains) => {
            let domains = domains.iter().map(|(domain, latency)| proto::latencies::Domain {
                name: domain.to_string(),
                high: *latency == Latency::High,
            });
            What::Latencies(proto::Latencies { domains: domains.collect() })
        }
        Frame::Gateway(frame) => What::Gateway(gateway::encode(frame)),
        Frame::Pong(stanza) => What::Pong(stanza_message(stanza)),
        Frame::Service(stanza) => What::Service(stanza_message(stanza)),
        Frame::StreamLost { remote, clean } => {
            What::StreamLost(proto::StreamLost { remote: remote.to_string(), clean: *clean })
        }
        Frame::Changed(change) => What::Changed(objects::change_message(change)),
        Frame::Call { call, change } => {
            What::Call(proto::Call { call: *call, change: Some(objects::change_message(change)) })
        }
        Frame::CallResult { call, outcome } => What::Answered(objects::answered_message(*call, outcome)),
        Frame::RequestReports { call, objects } => What::Ask(objects::ask_message(*call, objects)),
        Frame::Reports { call, reports } => What::Reports(objects::reports_message(*call, reports)),
        Frame::ConnectionRefused(peer) => What::Refused(incarnation_bytes(*peer)),
    };
    proto::Frame { what: Some(what) }
}

/// Decodes a protobuf message.
///
/// # Errors
/// If the message is malformed. The error text contains no secrets.
pub fn decode(frame: proto::Frame) -> Result<Frame, Malformed> {
    Ok(match frame.what.ok_or_else(|| missing("the frame's content"))? {
        What::Hello(_) | What::Batch(_) | What::PeerLink(_) => {
            return Err(Malformed("the frame is not for the core".to_owned()));
        }
        What::Stanza(message) => Frame::Stanza {
            n: message.n,
            shard: shard(message.shard)?,
            epoch: Epoch(message.epoch),
            stanza: Arc::new(stanza(message)?),
        },
        What::Handled(handled) => Frame::Handled(handled.n, handled.answer),
        What::Deferred(deferred) => Frame::Deferred(deferred.n),
        What::Sizes(sizes) => {
            let rooms = sizes.rooms.iter().map(|room| Ok((address(&room.jid)?.into_bare(), room.sessions as usize)));
            Frame::Sizes(rooms.collect::<Result<_, Malformed>>()?)
        }
        What::Latencies(latencies) => {
            let latency = |high| if high { Latency::High } else { Latency::Low };
            let domains = latencies.domains.into_iter().map(|domain| (domain.name.into(), latency(domain.high)));
            Frame::Latencies(domains.collect())
        }
        What::Gateway(frame) => Frame::Gateway(gateway::decode(frame)?),
        What::Shards(shards) => Frame::Shards(shards.entries.into_iter().map(entry).collect::<Result<_, Malformed>>()?),
        What::Pong(message) => Frame::Pong(Box::new(stanza(message)?)),
        What::Service(message) => Frame::Service(Box::new(stanza(message)?)),
        What::StreamLost(proto::StreamLost { remote, clean }) => Frame::StreamLost { remote: remote.into(), clean },
        What::Changed(change) => Frame::Changed(objects::change(change)?),
        What::Call(proto::Call { call, change }) => {
            Frame::Call { call, change: objects::change(change.ok_or_else(|| missing("the change"))?)? }
        }
        What::Answered(answered) => objects::answered(answered)?,
        What::Ask(ask) => objects::ask(ask)?,
        What::Reports(reports) => objects::reports(reports)?,
        What::Refused(peer) => Frame::ConnectionRefused(incarnation(&peer)?),
    })
}

fn entry_message(entry: &Entry) -> proto::shards::Entry {
    proto::shards::Entry { shard: entry.shard.0, owner: entry.owner.map(incarnation_bytes), epoch: entry.epoch.0 }
}

fn entry(entry: proto::shards::Entry) -> Result<Entry, Malformed> {
    Ok(Entry { shard: shard(entry.shard)?, owner: owner(entry.owner)?, epoch: Epoch(entry.epoch) })
}

fn owner(bytes: Option<Bytes>) -> Result<Option<Incarnation>, Malformed> {
    bytes.map(|bytes| incarnation(&bytes)).transpose()
}

fn stanza_message(stanza: &Stanza) -> proto::Stanza {
    use proto::stanza::Kind as K;
    let Stanza { head: Head { from, to, resource_modified, id, type_, lang }, content, .. } = stanza;
    let jid = |jid: &Option<Jid>| jid.as_ref().map(|jid| jid.as_str().to_owned());
    let text = |text: &Option<Box<str>>| text.as_deref().map(str::to_owned);
    let kind = match type_.kind() {
        Kind::Message => K::Message,
        Kind::Presence => K::Presence,
        Kind::Iq => K::Iq,
    };
    proto::Stanza {
        kind: kind.into(),
        from: jid(from),
        to: jid(to),
        resource_modified: *resource_modified,
        id: text(id),
        r#type: type_.attribute().map(str::to_owned),
        lang: text(lang),
        content: content.bytes().clone(),
        ..proto::Stanza::default()
    }
}

fn stanza(message: proto::Stanza) -> Result<Stanza, Malformed> {
    use proto::stanza::Kind as K;
    let kind = match message.kind() {
        K::Message => Kind::Message,
        K::Presence => Kind::Presence,
        K::Iq => Kind::Iq,
        K::Unspecified => return Err(unknown("stanza kind", message.kind)),
    };
    let jid = |jid: Option<String>| jid.as_deref().map(address).transpose();
    let head = Head {
        from: jid(message.from)?,
        to: jid(message.to)?,
        resource_modified: message.resource_modified,
        id: message.id.map(Into::into),
        type_: StanzaType::parse(kind, message.r#type.as_deref()),
        lang: message.lang.map(Into::into),
    };
    let content = Content::from_canonical(&message.content)
        .ok_or_else(|| Malformed("a stanza contains incomplete elements".to_owned()))?;
    Ok(Stanza::new(head, content))
}
