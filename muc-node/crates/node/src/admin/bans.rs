//! Keeps the node's copy of the service-wide bans equal to the store.
//!
//! Each node reads the bans from the store. After a change, the administration API sends
//! [`super::Command::ReloadBans`] to every node. A cluster member also polls the store, in case it misses that command.

use std::time::Duration;

use warren_model::{Now, Query, QueryResult, ServiceBans};
use warren_room::Site;

use super::{Error, Impact, calls};
use crate::io::READ_SERVICE_BANS;
use crate::{Node, Request, config};

/// The longest time for which a cluster member enforces an outdated list while the store is reachable.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Schedules the reads of the ban list. Only one is in flight at a time, so an older list never replaces a newer one.
#[derive(Debug)]
pub(super) struct BanReader {
    polls: bool,
    due_at: Option<Duration>,
    /// The ids of the administration calls that wait for the read in flight. `None` if no read is in flight.
    in_flight: Option<Vec<u64>>,
    /// The calls that wait for the next read. The read in flight may have started before they changed the bans.
    queued: Vec<u64>,
}

impl BanReader {
    pub(super) fn new(polls: bool, now: Now) -> Self {
        Self { polls, due_at: polls.then(|| now.mono + POLL_INTERVAL), in_flight: None, queued: Vec::new() }
    }

    /// Requests a read of the ban list for the administration call `id`.
    pub(super) fn read_for(&mut self, id: u64, requests: &mut Vec<Request>) {
        self.queued.push(id);
        self.start(requests);
    }

    fn start(&mut self, requests: &mut Vec<Request>) {
        if self.in_flight.is_none() {
            self.in_flight = Some(std::mem::take(&mut self.queued));
            requests.push(Request::Read(READ_SERVICE_BANS, Query::ServiceBans));
        }
    }

    /// Records the end of a read, and returns the calls that waited for it.
    fn finish(&mut self, succeeded: bool, now: Now, requests: &mut Vec<Request>) -> Vec<u64> {
        self.due_at = if succeeded { self.polls.then(|| now.mono + POLL_INTERVAL) } else { Some(now.mono) };
        let waiting = self.in_flight.take().unwrap_or_default();
        if !self.queued.is_empty() {
            self.start(requests);
        }
        waiting
    }
}

/// Reads the ban list if a poll or a retry is due. The node calls this once a second.
pub(crate) fn poll_bans(node: &mut Node, now: Now) {
    let reader = node.admin.ban_reader();
    if reader.due_at.take_if(|at| *at <= now.mono).is_some() {
        reader.start(&mut node.requests);
    }
}

/// Reads the ban list after a change that no administration call has made.
pub(crate) fn reload_bans(node: &mut Node) {
    // The ids of calls start at 1.
    node.admin.ban_reader().read_for(0, &mut node.requests);
}

/// Enforces the list that was read, and completes the calls that waited for it.
pub(crate) fn handle_bans_read(node: &mut Node, result: Result<QueryResult, String>, now: Now) {
    let waiting = node.admin.ban_reader().finish(result.is_ok(), now, &mut node.requests);
    let mut outcome: Result<Impact, Error> = match result {
        Ok(QueryResult::ServiceBans(bans)) => Ok(install(node, bans, now)),
        other => Err(calls::not_read(other)),
    };
    for id in waiting {
        // Only the first call reports the removed sessions. Callers add up the results, and would otherwise count a
        // session twice.
        let share = outcome.as_mut().map(std::mem::take).map_err(|error| error.clone());
        calls::handle_bans_enforced(node, id, share);
    }
}

/// Passes the ban list to the rooms. Returns how many sessions the bans remove, and from how many rooms.
fn install(node: &mut Node, bans: ServiceBans, now: Now) -> Impact {
    let mut impact = Impact::default();
    if bans != node.config.site().bans {
        tracing::info!(bans = bans.as_slice().len(), "the service-wide bans have changed");
        let site = Site { bans, ..Site::clone(node.config.site()) };
        for sessions in node.host.rooms().map(|room| room.sessions_banned_by(&site)) {
            impact.merge(Impact::on_room(sessions > 0, sessions));
        }
        config::set_bans(node, site.bans, now);
    }
    impact
}
