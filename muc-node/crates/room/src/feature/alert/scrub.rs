//! Deletes the alerts of a removed message from the log's other entries, such as hidden parts and restatements.
//!
//! Those entries stay, because they also hold other alerts and ends.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use warren_alerts::Id;
use warren_model::{LogRow, Query, QueryResult, Seq};
use warren_xmpp::{Content, ns};

use super::{records, wire};
use crate::feature::retract;
use crate::io::ReadId;
use crate::payload::Payload;
use crate::reader::Reader;
use crate::render::contains;
use crate::room::Room;

const PAGE_ROWS: usize = 256;

/// A scan of the log, which is stored until it is complete.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Scrub {
    alerts: BTreeSet<Id>,
    /// The entries up to this position are done.
    after: Seq,
    /// The newest position at the time of the removal.
    end: Seq,
    #[serde(skip)]
    read: Option<ReadId>,
    /// The log's number of rewrites when that read started.
    #[serde(skip)]
    rewrites: u64,
}

/// Adds `alerts`, none of whose entries is before the position `first`.
pub(super) fn start(room: &mut Room, alerts: BTreeSet<Id>, first: Seq) {
    let after = Seq(first.0.saturating_sub(1));
    let scrub = room.features.alerts.scrub.get_or_insert_with(|| Scrub { after, ..Scrub::default() });
    scrub.alerts.extend(alerts);
    scrub.after = scrub.after.min(after);
    scrub.end = room.log.head();
    scrub.read = None;
    records::save_scrub(Some(scrub), &mut room.outbox);
}

pub(super) fn read_next_page(room: &mut Room) {
    let Some(scrub) = room.features.alerts.scrub.as_mut().filter(|scrub| scrub.read.is_none()) else { return };
    let query = Query::Page { room: room.info.id(), after: scrub.after, max: PAGE_ROWS };
    scrub.read = Some(room.outbox.query_store(Reader::Alerts, query));
    scrub.rewrites = room.log.rewrites();
}

pub(crate) fn on_page(room: &mut Room, read: ReadId, result: &QueryResult) {
    let Some(scrub) = room.features.alerts.scrub.as_mut().filter(|scrub| scrub.read == Some(read)) else { return };
    scrub.read = None;
    let QueryResult::Log(page) = result else { return };
    // Writing an outdated row back would undo a removal or an erasure.
    if scrub.rewrites != room.log.rewrites() {
        return;
    }
    let rows = page.iter().filter(|row| row.seq <= scrub.end);
    let scrubbed: Vec<_> = rows.filter_map(|row| without_alerts(row, &scrub.alerts)).collect();
    match page.last().filter(|last| last.seq < scrub.end) {
        Some(last) => scrub.after = last.seq,
        None => room.features.alerts.scrub = None,
    }
    // The stored progress only spares work after a restart.
    if !scrubbed.is_empty() || room.features.alerts.scrub.is_none() {
        records::save_scrub(room.features.alerts.scrub.as_ref(), &mut room.outbox);
    }
    if !scrubbed.is_empty() {
        for row in scrubbed {
            room.log.rewrite(row, &mut room.outbox);
        }
        retract::repeat_lookups(room);
    }
}

/// Returns `None` if the row states none of `alerts`.
fn without_alerts(row: &LogRow, alerts: &BTreeSet<Id>) -> Option<LogRow> {
    if !contains(&row.payload, ns::WARREN_ALERTS.as_bytes()) {
        return None;
    }
    let Payload::Message(mut message) = Payload::decode(&row.payload)? else { return None };
    if message.retracted.is_some() {
        return None;
    }
    message.content = wire::without_firings(&Content::parse(&message.content).ok()?, alerts)?.bytes().to_vec().into();
    Some(LogRow { payload: Payload::Message(message).encode(), ..row.clone() })
}
