//! Encodes the node-to-node frames about configuration objects (MucService, FederationPeer and FederatedRoom). These
//! frames are rare, so they simply embed serialised messages of the operator's control protocol.

use bytes::Bytes;
use prost::Message;
use warren_control::grpc::proto as control;
use warren_control::{ApplyOutcome, Change, ObjectReport, Refusal, RoomDeletion};
use warren_mesh::grpc::proto::{self, answered::Outcome as WireOutcome, change::What};
use warren_model::ids::SHARDS;
use warren_model::{Object, ObjectName};
use warren_node::{Frame, Outcome};

use super::{Malformed, missing};

fn bytes(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

fn read<M: Message + Default>(bytes: Bytes, description: &str) -> Result<M, Malformed> {
    // A decoding error names fields but never values, so it cannot leak a secret.
    M::decode(bytes).map_err(|error| Malformed(format!("cannot decode {description}: {error}")))
}

pub(super) fn change_message(change: &Change) -> proto::Change {
    let what = match change {
        Change::Apply(object) | Change::Replace { object, .. } => What::Apply(bytes(&control::Object::from(&**object))),
        Change::Remove { name, uid, deletion } => {
            let retain_room = *deletion == RoomDeletion::Retain;
            What::Remove(bytes(&control::RemoveRequest { name: Some(name.into()), uid: uid.clone(), retain_room }))
        }
    };
    let predecessor = if let Change::Replace { predecessor, .. } = change { Some(predecessor.clone()) } else { None };
    proto::Change { what: Some(what), predecessor }
}

pub(super) fn change(message: proto::Change) -> Result<Change, Malformed> {
    match message.what.ok_or_else(|| missing("the change"))? {
        What::Apply(bytes) => {
            let object: control::Object = read(bytes, "an object")?;
            Ok(Change::apply(Object::try_from(object)?, message.predecessor))
        }
        What::Remove(bytes) => {
            let control::RemoveRequest { name, uid, retain_room } = read(bytes, "a removal")?;
            let deletion = if retain_room { RoomDeletion::Retain } else { RoomDeletion::AsDeclared };
            Ok(Change::Remove { name: ObjectName::try_from(name.ok_or_else(|| missing("name"))?)?, uid, deletion })
        }
    }
}

/// Returns a refusal if the encoded `object` has a field that this build does not know.
pub(crate) fn refuse_unknown_field(object: &[u8]) -> Option<Refusal> {
    warren_control::grpc::refuse_unknown_field(&control::Object::decode(object).ok()?.body)
}

pub(super) fn answered_message(call: u64, outcome: &Outcome) -> proto::Answered {
    let answer = |answer: ApplyOutcome| WireOutcome::Answer(bytes(&control::ApplyResponse::from(answer)));
    let outcome = match outcome {
        Outcome::Done(applied) => answer(ApplyOutcome::Done(*applied)),
        Outcome::Refused(refusal) => answer(ApplyOutcome::Refused(refusal.clone())),
        Outcome::Failed(why) => WireOutcome::Failed(why.clone()),
    };
    proto::Answered { call, outcome: Some(outcome) }
}

pub(super) fn answered(message: proto::Answered) -> Result<Frame, Malformed> {
    let outcome = match message.outcome.ok_or_else(|| missing("the outcome"))? {
        WireOutcome::Answer(bytes) => {
            let answer: control::ApplyResponse = read(bytes, "an answer")?;
            match ApplyOutcome::try_from(answer)? {
                ApplyOutcome::Done(applied) => Outcome::Done(applied),
                ApplyOutcome::Refused(refusal) => Outcome::Refused(refusal),
            }
        }
        WireOutcome::Failed(why) => Outcome::Failed(why),
    };
    Ok(Frame::CallResult { call: message.call, outcome })
}

pub(super) fn ask_message(call: u64, objects: &[ObjectName]) -> proto::Ask {
    proto::Ask { call, names: objects.iter().map(|name| bytes(&control::Name::from(name))).collect() }
}

pub(super) fn ask(message: proto::Ask) -> Result<Frame, Malformed> {
    let name = |bytes| ObjectName::try_from(read::<control::Name>(bytes, "a name")?);
    let objects = message.names.into_iter().map(name).collect::<Result<_, Malformed>>()?;
    Ok(Frame::RequestReports { call: message.call, objects })
}

pub(super) fn reports_message(call: u64, reports: &[ObjectReport]) -> proto::Reports {
    proto::Reports { call, reports: reports.iter().map(|report| bytes(&control::ObjectReport::from(report))).collect() }
}

pub(super) fn reports(message: proto::Reports) -> Result<Frame, Malformed> {
    let report = |bytes| {
        let report = ObjectReport::try_from(read::<control::ObjectReport>(bytes, "a report")?)?;
        if report.shard.0 >= SHARDS {
            return Err(Malformed(format!("there is no shard {}", report.shard)));
        }
        Ok(report)
    };
    let reports = message.reports.into_iter().map(report).collect::<Result<_, Malformed>>()?;
    Ok(Frame::Reports { call: message.call, reports })
}

#[cfg(test)]
mod tests {
    use warren_model::ObjectKind;

    use super::*;

    #[test]
    fn forwarded_removal_still_retains_the_room() {
        let name = ObjectName { kind: ObjectKind::FederatedRoom, namespace: "chat".into(), name: "tea".into() };
        let removal = Change::Remove { name, uid: "u".into(), deletion: RoomDeletion::Retain };
        assert_eq!(change(change_message(&removal)).unwrap(), removal);
    }
}
