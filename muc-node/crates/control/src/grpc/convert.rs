//! Conversions between protobuf messages and plain types. A message either converts completely or is rejected as
//! malformed.

use warren_model::{Direction, Generation, Object, ObjectKind, ObjectName, PagingStatus, PeeringStatus, Shard};

use super::{CHUNK_BYTES, proto};
use crate::{Applied, ApplyOutcome, ObjectReport, PeeringReport, Refusal, UndeclaredOwners};

/// A message lacks a required field or has an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

fn missing(what: &str) -> Malformed {
    Malformed(format!("{what} is missing"))
}

impl From<&ObjectName> for proto::Name {
    fn from(name: &ObjectName) -> Self {
        let kind = match name.kind {
            ObjectKind::MucService => proto::Kind::MucService,
            ObjectKind::FederationPeer => proto::Kind::FederationPeer,
            ObjectKind::FederatedRoom => proto::Kind::FederatedRoom,
        };
        Self { kind: kind.into(), namespace: name.namespace.clone(), name: name.name.clone() }
    }
}

impl TryFrom<proto::Name> for ObjectName {
    type Error = Malformed;

    fn try_from(name: proto::Name) -> Result<Self, Malformed> {
        let kind = match name.kind() {
            proto::Kind::MucService => ObjectKind::MucService,
            proto::Kind::FederationPeer => ObjectKind::FederationPeer,
            proto::Kind::FederatedRoom => ObjectKind::FederatedRoom,
            proto::Kind::Unspecified => return Err(Malformed(format!("unknown object kind {}", name.kind))),
        };
        if name.namespace.is_empty() || name.name.is_empty() {
            return Err(missing("namespace or name"));
        }
        Ok(Self { kind, namespace: name.namespace, name: name.name })
    }
}

impl From<&Object> for proto::Object {
    fn from(object: &Object) -> Self {
        Self {
            name: Some((&object.name).into()),
            uid: object.uid.clone(),
            version: Some(version(object.generation, &object.digest)),
            // Serialisation cannot fail, because all maps have string keys.
            body: serde_json::to_vec(&object.body).unwrap_or_default(),
        }
    }
}

fn version(generation: Generation, digest: &str) -> proto::Version {
    proto::Version { generation: generation.0, digest: digest.to_owned() }
}

impl TryFrom<proto::Object> for Object {
    type Error = Malformed;

    fn try_from(object: proto::Object) -> Result<Self, Malformed> {
        let version = object.version.ok_or_else(|| missing("version"))?;
        let name = ObjectName::try_from(object.name.ok_or_else(|| missing("name"))?)?;
        if object.uid.is_empty() {
            return Err(missing("uid"));
        }
        // Report only the position, because serde's message quotes the input, which may contain a secret.
        let body = serde_json::from_slice(&object.body)
            .map_err(|e| Malformed(format!("cannot parse the body at byte {} of line {}", e.column(), e.line())))?;
        Ok(Self { name, uid: object.uid, generation: Generation(version.generation), digest: version.digest, body })
    }
}

impl From<ApplyOutcome> for proto::ApplyResponse {
    fn from(outcome: ApplyOutcome) -> Self {
        use proto::accepted::Change;
        use proto::apply_response::Result as Outcome;
        let result = match outcome {
            ApplyOutcome::Done(applied) => {
                let change = match applied {
                    Applied::New => Change::New,
                    Applied::Changed => Change::Changed,
                    Applied::Unchanged => Change::Unchanged,
                };
                Outcome::Accepted(proto::Accepted { change: change.into() })
            }
            ApplyOutcome::Refused(refusal) => {
                let (holder, holder_uid) = match refusal.holder {
                    Some((name, uid)) => (Some((&name).into()), uid),
                    None => (None, String::new()),
                };
                let Refusal { reason, message, field, .. } = refusal;
                Outcome::Refused(proto::Refused { reason, message, field, holder_uid, holder })
            }
        };
        Self { result: Some(result) }
    }
}

impl TryFrom<proto::ApplyResponse> for ApplyOutcome {
    type Error = Malformed;

    fn try_from(response: proto::ApplyResponse) -> Result<Self, Malformed> {
        use proto::accepted::Change;
        use proto::apply_response::Result as Outcome;
        match response.result.ok_or_else(|| missing("result"))? {
            Outcome::Accepted(accepted) => Ok(Self::Done(match accepted.change() {
                Change::New => Applied::New,
                Change::Unchanged => Applied::Unchanged,
                Change::Changed => Applied::Changed,
                Change::Unspecified => return Err(missing("change")),
            })),
            Outcome::Refused(proto::Refused { reason, message, field, holder_uid, holder }) => {
                let holder = holder.map(ObjectName::try_from).transpose()?.map(|name| (name, holder_uid));
                Ok(Self::Refused(Refusal { reason, message, field, holder }))
            }
        }
    }
}

impl From<&ObjectReport> for proto::ObjectReport {
    fn from(report: &ObjectReport) -> Self {
        use proto::peering::{Direction as D, State as S};
        let peering = |p: &PeeringReport| proto::Peering {
            peer: p.peer.to_string(),
            direction: match p.direction {
                Direction::Uplink => D::Uplink,
                Direction::Downlink => D::Downlink,
            }
            .into(),
            state: match p.state {
                PeeringStatus::Idle => S::Idle,
                PeeringStatus::Connecting => S::Connecting,
                PeeringStatus::Joined => S::Joined,
                PeeringStatus::Degraded => S::Degraded,
                PeeringStatus::Unreachable => S::Unreachable,
                PeeringStatus::Rejected => S::Rejected,
            }
            .into(),
            reason: p.reason.clone(),
        };
        Self {
            name: Some((&report.name).into()),
            uid: report.uid.clone(),
            applied: Some(version(report.generation, &report.digest)),
            peerings: report.peerings.iter().map(peering).collect(),
            occupied: report.occupied,
            connected: report.connected,
            trouble: report.connection_error.clone(),
            shard: report.shard.0,
            exceeds_permission: report.exceeds_permission,
            undeclared_owners: report
                .undeclared_owners
                .clone()
                .map(|UndeclaredOwners { count, listed }| proto::UndeclaredOwners { count, listed }),
            paging: report.paging.clone().map(|PagingStatus { pageable, on_call, missing_heartbeats }| proto::Paging {
                pageable,
                on_call,
                missing_heartbeats,
            }),
        }
    }
}

impl TryFrom<proto::ObjectReport> for ObjectReport {
    type Error = Malformed;

    fn try_from(report: proto::ObjectReport) -> Result<Self, Malformed> {
        use proto::peering::{Direction as D, State as S};
        let applied = report.applied.ok_or_else(|| missing("applied"))?;
        let peering = |p: proto::Peering| {
            Ok(PeeringReport {
                direction: match p.direction() {
                    D::Downlink => Direction::Downlink,
                    D::Uplink | D::Unspecified => Direction::Uplink,
                },
                state: match p.state() {
                    S::Idle | S::Unspecified => PeeringStatus::Idle,
                    S::Connecting => PeeringStatus::Connecting,
                    S::Joined => PeeringStatus::Joined,
                    S::Degraded => PeeringStatus::Degraded,
                    S::Unreachable => PeeringStatus::Unreachable,
                    S::Rejected => PeeringStatus::Rejected,
                },
                peer: jid::BareJid::new(&p.peer).map_err(|_| Malformed("a peer is not a bare JID".to_owned()))?,
                reason: p.reason,
            })
        };
        Ok(Self {
            name: ObjectName::try_from(report.name.ok_or_else(|| missing("name"))?)?,
            uid: report.uid,
            generation: Generation(applied.generation),
            digest: applied.digest,
            peerings: report.peerings.into_iter().map(peering).collect::<Result<_, _>>()?,
            occupied: report.occupied,
            connected: report.connected,
            connection_error: report.trouble,
            shard: Shard(report.shard),
            exceeds_permission: report.exceeds_permission,
            undeclared_owners: report
                .undeclared_owners
                .map(|proto::UndeclaredOwners { count, listed }| UndeclaredOwners { count, listed }),
            paging: report.paging.map(|proto::Paging { pageable, on_call, missing_heartbeats }| PagingStatus {
                pageable,
                on_call,
                missing_heartbeats,
            }),
        })
    }
}

/// Converts a report to an entry of a List response.
pub(super) fn entry(report: &ObjectReport) -> proto::Entry {
    proto::Entry {
        name: Some((&report.name).into()),
        uid: report.uid.clone(),
        version: Some(version(report.generation, &report.digest)),
    }
}

/// Groups messages into chunks. A new chunk starts once the current one has reached [`CHUNK_BYTES`].
pub(super) fn into_chunks<M: prost::Message>(messages: Vec<M>) -> Vec<Vec<M>> {
    let (mut chunks, mut size) = (Vec::new(), CHUNK_BYTES);
    for message in messages {
        if size >= CHUNK_BYTES {
            chunks.push(Vec::new());
            size = 0;
        }
        size += message.encoded_len() + 8;
        if let Some(chunk) = chunks.last_mut() {
            chunk.push(message);
        }
    }
    chunks
}

#[cfg(test)]
mod tests {
    use super::*;
    use warren_model::{Body, PeerConfig, PeerRooms, Vouch};

    fn name() -> ObjectName {
        ObjectName { kind: ObjectKind::FederationPeer, namespace: "chat".to_owned(), name: "denmark".to_owned() }
    }

    fn peer() -> Object {
        Object {
            name: name(),
            uid: "u".to_owned(),
            generation: Generation(7),
            digest: "d".to_owned(),
            body: Body::Peer(PeerConfig {
                domain: "talk.denmark.lit".into(),
                vouch: Vouch::Any,
                rooms: PeerRooms::All,
                ..PeerConfig::default()
            }),
        }
    }

    #[test]
    fn messages_round_trip() {
        use PeeringStatus as V;
        assert_eq!(Object::try_from(proto::Object::from(&peer())), Ok(peer()));
        let holder = Some((name(), "v".to_owned()));
        let refusal = Refusal { reason: "A".into(), message: "b".into(), field: "c".into(), holder };
        for outcome in [
            ApplyOutcome::Done(Applied::New),
            ApplyOutcome::Done(Applied::Changed),
            ApplyOutcome::Done(Applied::Unchanged),
            ApplyOutcome::Refused(Refusal::default()),
            ApplyOutcome::Refused(refusal),
        ] {
            assert_eq!(ApplyOutcome::try_from(proto::ApplyResponse::from(outcome.clone())), Ok(outcome));
        }
        let states = [V::Idle, V::Connecting, V::Joined, V::Degraded, V::Unreachable, V::Rejected];
        let peerings = states.iter().enumerate().map(|(i, state)| PeeringReport {
            peer: jid::BareJid::new(&format!("r{i}@talk.denmark.lit")).unwrap(),
            direction: if i % 2 == 0 { Direction::Downlink } else { Direction::Uplink },
            state: *state,
            reason: format!("reason {i}"),
        });
        let report = ObjectReport {
            name: name(),
            uid: "u".to_owned(),
            generation: Generation(3),
            digest: "d".to_owned(),
            peerings: peerings.collect(),
            occupied: true,
            connected: true,
            connection_error: "refused".to_owned(),
            shard: Shard(4095),
            exceeds_permission: true,
            undeclared_owners: Some(UndeclaredOwners { count: 21, listed: vec!["alice@wonderland.lit".to_owned()] }),
            paging: Some(PagingStatus {
                pageable: Some(0),
                on_call: Some("Tina".to_owned()),
                missing_heartbeats: vec!["alerts".to_owned()],
            }),
        };
        assert_eq!(ObjectReport::try_from(proto::ObjectReport::from(&report)), Ok(report));
    }

    #[test]
    fn malformed_objects_are_rejected_without_quoting_the_body() {
        let valid = || proto::Object::from(&peer());
        let error_after = |change: fn(&mut proto::Object)| {
            let mut object = valid();
            change(&mut object);
            Object::try_from(object).unwrap_err().to_string()
        };
        assert!(error_after(|o| o.name = None).contains("name"));
        assert!(error_after(|o| o.version = None).contains("version"));
        assert!(error_after(|o| o.uid.clear()).contains("uid"));
        assert!(error_after(|o| o.name.as_mut().unwrap().kind = 99).contains("99"));
        assert!(error_after(|o| o.name.as_mut().unwrap().name.clear()).contains("name"));
        let error = error_after(|o| o.body = br#"{"Service": {"secret": "hunter2"}}"#.to_vec());
        assert!(error.contains("body") && !error.contains("hunter2"), "{error}");
    }

    #[test]
    fn long_lists_are_split_into_chunks() {
        let entry = proto::Entry { uid: "x".repeat(1000), ..proto::Entry::default() };
        let chunks = into_chunks(vec![entry; 1000]);
        assert_eq!(chunks.iter().map(Vec::len).sum::<usize>(), 1000);
        assert!((3..=5).contains(&chunks.len()), "{}", chunks.len());
        assert!(into_chunks::<proto::Entry>(Vec::new()).is_empty());
    }
}
