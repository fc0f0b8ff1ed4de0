//! Stores the start, the progress and the end of a recovery, and writes their audit lines.

use std::collections::BTreeMap;

use warren_model::recovery::RecoveryRecord;
use warren_model::{Completion, Now, RecoveryRequest, WriteId};
use warren_store::Work;

use super::wire::Note;
use crate::admin::{Error, Impact, Response};
use crate::host::command::not_stored;
use crate::io::FIRST_RECOVERY_WRITE_ID;
use crate::{Frame, Node, Request, admin, config};

/// The records that are being written, each with the administration call that waits for it.
#[derive(Debug, Default)]
pub(super) struct Writes {
    pending: BTreeMap<WriteId, (RecoveryRecord, Option<u64>)>,
    issued: u64,
}

impl Writes {
    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    pub(super) fn next_id(&mut self) -> WriteId {
        self.issued += 1;
        WriteId(FIRST_RECOVERY_WRITE_ID + self.issued)
    }

    pub(super) fn submit(&mut self, record: RecoveryRecord, call: Option<u64>) -> Request {
        let write_id = self.next_id();
        self.pending.insert(write_id, (record.clone(), call));
        Request::Write(Work::Recovery { write_id, record: Box::new(record) })
    }
}

/// Returns the write for the command `recover`. Repeating an id changes nothing.
pub(crate) fn start(node: &mut Node, call: u64, request: RecoveryRequest, now: Now) -> Result<Request, Error> {
    check_leader(node)?;
    let records = &node.recovery.records;
    let record = records.stored(&request.id).cloned().unwrap_or_else(|| records.next(request, now.wall));
    Ok(node.recovery.writes.submit(record, Some(call)))
}

/// Returns the write for the command `recover --end`.
pub(crate) fn end(node: &mut Node, call: u64, now: Now) -> Result<Request, Error> {
    check_leader(node)?;
    let none = || Error::NotFound("this site has had no recovery: `recover` starts one".to_owned());
    let latest = node.recovery.latest().ok_or_else(none)?;
    let record = RecoveryRecord { ended: latest.ended.or(Some(now.wall)), is_accepted: true, ..latest.clone() };
    Ok(node.recovery.writes.submit(record, Some(call)))
}

fn check_leader(node: &Node) -> Result<(), Error> {
    if super::is_in_charge(node) {
        Ok(())
    } else {
        Err(Error::Unavailable("another node is taking the lead: repeat the command".to_owned()))
    }
}

/// Handles the outcome of a write. Returns false, and does nothing, if the write is not that of a recovery.
pub(crate) fn handle_completion(node: &mut Node, completion: &Completion, now: Now) -> bool {
    let (Completion::Done { write_id, .. } | Completion::Failed { write_id, .. }) = completion else { return false };
    let Some((record, call)) = node.recovery.writes.pending.remove(write_id) else {
        return super::bans::handle_completion(node, *write_id, completion);
    };
    let result = if let Completion::Failed { reason, .. } = completion {
        Err(not_stored(reason))
    } else {
        Ok(Response::Done(Impact { changed: commit(node, &record, now), ..Impact::default() }))
    };
    if let Some(call) = call {
        admin::handle_room_result(node, call, result);
    }
    true
}

/// Returns whether the recovery has reached a new stage.
fn commit(node: &mut Node, record: &RecoveryRecord, now: Now) -> bool {
    let previous = node.recovery.records.stored(&record.request.id).map(RecoveryRecord::stage);
    node.recovery.records.merge(record.clone());
    config::update_recovery(node, now);
    if previous >= Some(record.stage()) {
        return false;
    }
    let note = Note::Changed.to_stanza(node.domain());
    node.cluster.broadcast(&Frame::Service(Box::new(note)), &mut node.requests);
    if previous.is_none() && *record.request.id != *super::LOSS_RECORD_ID {
        let RecoveryRequest { id, trust, release, former_hub } = &record.request;
        let [trust, release] =
            [trust, release].map(|peers| peers.iter().map(|peer| &**peer).collect::<Vec<_>>().join(","));
        let release = Some(release).filter(|release| !release.is_empty());
        tracing::info!(target: "audit", recovery = %id, trust, release, former_hub = former_hub.as_deref(), "recovery started");
    }
    if record.ended.is_some() && previous.is_none_or(|stage| stage == 0) {
        audit_end(record);
    }
    true
}

fn audit_end(record: &RecoveryRecord) {
    let recovery = &*record.request.id;
    for (peer, source) in &record.sources {
        tracing::info!(
            target: "audit",
            recovery,
            %peer,
            trusted = source.is_trusted,
            state = ?source.state,
            rooms = source.rooms_done,
            messages = source.messages,
            files = source.files,
            complete = source.is_complete(),
            "recovery source"
        );
    }
    tracing::info!(target: "audit", recovery, complete = record.is_complete(), "recovery ended");
}
