//! Erases a peer's user from the room log, one page at a time. A reloaded room starts again, which is harmless.

use jid::BareJid;
use warren_federation::{ReadId, SiteState};
use warren_model::log_summary::Filter;
use warren_model::{LogKind, LogRow, Query, QueryResult, Seq};

use super::Task;
use crate::erasure::{Erasure, Pass};
use crate::feature::erase::{self, PAGE_ROWS};
use crate::federation::Topology;
use crate::federation::removal::Removal;
use crate::payload::Payload;
use crate::reader::Reader;
use crate::store_tools::Author;

#[derive(Debug)]
pub(super) struct Scan {
    /// The key of the task.
    pub key: BareJid,
    erasure: Erasure,
    pass: Pass,
    end: Seq,
    result: SiteState,
    /// `None` after the last page.
    read: Option<ReadId>,
}

impl Removal<'_> {
    /// Starts the next scan, and sends the requests and reports that are due.
    pub(in crate::federation) fn continue_erasures(&mut self) {
        if let Some((key, own)) = self.take_finished_scan() {
            self.room.erasures().finish_scan(key, own);
        }
        let erasures = &mut self.room.peer_features.erasures;
        if erasures.scan.is_none()
            && let Some(key) = erasures.unscanned.pop_first()
            && let Some(Task { user: Some(user), occupant_ids, .. }) = erasures.tasks.get(&key)
        {
            let erasure = Erasure::new(user.clone()).known_as(occupant_ids);
            self.start_erasure_scan(key, erasure);
        }
        self.room.erasures().send_due_signals();
    }

    fn start_erasure_scan(&mut self, key: BareJid, mut erasure: Erasure) {
        erasure.begin(self.room.info.config(), self.room.info.keys(), self.room.outbox.now().wall);
        let end = self.room.log.head();
        self.room.sequence().begin_held_erasure(erasure.user(), end);
        let read = Some(self.read_page_to_erase(Seq(0), erasure.filter(Pass::CollectNicks)));
        self.room.peer_features.erasures.scan =
            Some(Scan { key, erasure, pass: Pass::CollectNicks, end, result: SiteState::Confirmed, read });
    }

    fn read_page_to_erase(&mut self, after: Seq, filter: Filter) -> ReadId {
        let query = Query::FilteredPage { room: self.room.info.id(), after, max: PAGE_ROWS, filter };
        self.room.outbox.query_store(Reader::Erasure, query)
    }

    /// Handles a page of the scan.
    pub(crate) fn on_erasure_page(&mut self, read: ReadId, answer: &mut QueryResult) {
        let Some(mut scan) = self.room.peer_features.erasures.scan.take_if(|scan| scan.read == Some(read)) else {
            return;
        };
        let (Some(task), QueryResult::Log(page)) = (self.room.peer_features.erasures.tasks.get(&scan.key), answer)
        else {
            return;
        };
        let next = page.last().map(|row| row.seq).filter(|last| *last < scan.end);
        let user = scan.erasure.user().clone();
        let author = Author::new(&user, Some(self.room.info.config()));
        page.retain(|row| {
            row.seq <= scan.end && !(author.wrote(row) && self.topology().is_after_request(task, &user, row))
        });
        let covered = page.len();
        page.retain(|row| !author.wrote(row) || self.topology().came_from_requester(task, row));
        if page.len() < covered {
            scan.result = SiteState::Failed;
        }
        if scan.pass == Pass::CollectNicks {
            scan.erasure.collect_nicks(page, self.room.info.config(), self.room.info.keys());
        } else if erase::redact_page(self.room, &mut scan.erasure, page).is_err() {
            scan.result = SiteState::Failed;
        }
        scan.read = next.map(|after| self.read_page_to_erase(after, scan.erasure.filter(scan.pass)));
        if next.is_none() && scan.pass == Pass::CollectNicks && scan.erasure.has_entries() {
            scan.pass = Pass::Redact;
            scan.read = Some(self.read_page_to_erase(Seq(0), scan.erasure.filter(scan.pass)));
        } else if next.is_none() {
            self.room.sequence().end_held_erasure(&user);
            if self.room.occupants.of_account(&user).next().is_none() {
                self.room.presence().remove_listing(&user);
            }
            if scan.result == SiteState::Confirmed {
                erase::forget_remote_user(self.room, &mut scan.erasure);
                self.room.conversation().remove_conversation_member(&user);
            }
        }
        self.room.peer_features.erasures.scan = Some(scan);
    }

    /// The key and the result of the scan, once nothing is left to do on this site.
    fn take_finished_scan(&mut self) -> Option<(BareJid, SiteState)> {
        if self.room.conversation().account_must_forget_member() {
            return None;
        }
        self.room.peer_features.erasures.scan.take_if(|scan| scan.read.is_none()).map(|scan| (scan.key, scan.result))
    }
}

impl Topology<'_> {
    /// Only messages have a time from the user's site. Of the other entries, those of the current visit are later.
    fn is_after_request(self, task: &Task, user: &BareJid, row: &LogRow) -> bool {
        match row.kind {
            LogKind::Message | LogKind::Subject | LogKind::Waiting => row.sent_at > task.until,
            _ => self.occupants.of_account(user).any(|occupant| row.seq >= occupant.first_join_seq),
        }
    }

    /// Upstream rooms stand in for each other, and a replica receives all messages from upstream.
    fn came_from_requester(self, task: &Task, row: &LogRow) -> bool {
        let (Some(source), Some(ingress)) = (&task.source, &row.ingress) else { return false };
        // After a failover, a ship's entries have come both directly and through another upstream site.
        let policy = self.policy();
        let is_home = |room| task.user.as_ref().is_some_and(|user| policy.is_site_of(room, user));
        let is_relay = |room| policy.is_standby_pair(room) || policy.is_uplink_candidate(room);
        let is_other_route = is_home(source)
            || is_relay(source) && (is_relay(ingress) || is_home(ingress))
            || self.state.access.is_former_hub(ingress);
        // The source of a recovered message is not on its author's route.
        if let Some(Payload::Message(message)) = Payload::decode(&row.payload)
            && message.recovered
            && message.origin.is_some_and(|origin| self.source_speaks_for(source, &origin, row.jid.as_ref()))
        {
            return true;
        }
        ingress == source || is_other_route || policy.is_uplink_candidate(ingress) && self.info.is_replica()
    }
}
