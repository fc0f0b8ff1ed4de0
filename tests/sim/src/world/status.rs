//! Polls the delivery status of some messages, as an administrator would. It must never say "stored" for a site whose
//! store lacks the message, and must say so in the end for every site that has it.

use std::collections::BTreeMap;

use warren_model::{ArchiveRef, LogKind, LogRow, Query, QueryResult};
use warren_node::Input;
use warren_node::admin::{Command, RoomCommand};
use warren_room::command::{DeliveryReport, DeliveryState};

use super::World;
use super::finish::read_entries;
use super::queue::Event;
use crate::history::{Entry, EntryKind};
use crate::names::{Domain, MS, Micros, SEC, room};
use crate::plan::Plan;
use crate::rng::Rng;

const ROUNDS_DURING_FAULTS: u64 = 24;
const CALM_INTERVAL: Micros = 20 * SEC;
const MESSAGES_PER_SITE: usize = 12;
/// Keeps the ids of these calls apart from those of other commands.
const FIRST_CALL: u64 = 1 << 40;

pub(super) struct StatusProbe {
    rng: Rng,
    next_call: u64,
    /// For each site, the last status of each message that is followed.
    followed: Vec<BTreeMap<String, Option<DeliveryReport>>>,
}

impl StatusProbe {
    pub(super) fn new(plan: &Plan) -> Self {
        let followed = plan.tree.sites().map(|_| BTreeMap::new()).collect();
        Self { rng: Rng::new(plan.seed ^ 0x57_a705), next_call: FIRST_CALL, followed }
    }
}

impl World {
    pub(super) fn poll_delivery_status(&mut self) {
        for site in self.plan.tree.sites() {
            if self.now < self.plan.faults_end + 2 * CALM_INTERVAL {
                self.follow_another_message(site);
            }
            let Some(pid) = self.owner(site).map(|process| process.pid) else { continue };
            for id in self.status.followed[site].keys() {
                self.status.next_call += 1;
                let command = Box::new(Command::Room(room(site), RoomCommand::Delivery(Some(id.clone()))));
                let input = Input::Admin { call: self.status.next_call, command };
                self.queue.push(self.now + MS, Event::Input(pid, Box::new(input)));
            }
        }
        let interval = if self.faults_enabled { self.plan.faults_end / ROUNDS_DURING_FAULTS } else { CALM_INTERVAL };
        self.schedule_in(interval, Event::DeliveryStatus);
    }

    /// Usually picks the site's newest message, which is the most likely to be in transit.
    fn follow_another_message(&mut self, site: usize) {
        let messages = self.own_messages(site);
        let StatusProbe { rng, followed, .. } = &mut self.status;
        if messages.is_empty() {
            return;
        }
        if followed[site].len() >= MESSAGES_PER_SITE {
            followed[site].pop_first();
        }
        let index = if rng.index(4) == 0 { rng.index(messages.len()) } else { messages.len() - 1 };
        followed[site].entry(messages[index].id.to_string()).or_default();
    }

    fn own_messages(&self, site: usize) -> Vec<Entry> {
        // Only a replica, or a site that has lost commits, gets its own messages from a peer.
        let may_return = (site == 1 && self.plan.replica.is_some()) || self.history.sites[site].tail_lost;
        let may_be_own = |row: &LogRow| row.kind == LogKind::Message && (row.ingress.is_none() || may_return);
        let mut log = read_entries(self.sites[site].store.durable(), site, may_be_own);
        log.retain(|entry| !entry.remote && matches!(entry.kind, EntryKind::Message(_)));
        log
    }

    fn has_logged(&self, site: usize, id: &str) -> bool {
        let store = self.sites[site].store.durable();
        store.room_head(&room(site)).is_some_and(|(room, _)| {
            let query = Query::Find { room, refs: vec![ArchiveRef::Id(id.into())] };
            store.run_query(&query) != QueryResult::Positions(vec![None])
        })
    }

    pub(super) fn check_delivery_report(&mut self, site: usize, id: &str, report: DeliveryReport) {
        for other in self.plan.tree.others(site).filter(|other| says_stored(&report, *other)) {
            // A database that loses commits makes a true report false afterwards.
            if !self.history.sites[other].tail_lost && !self.has_logged(other, id) {
                self.history.errors.push(format!("site {site} reports {id} as stored on site {other}, which lacks it"));
            }
        }
        if let Some(last) = self.status.followed[site].get_mut(id) {
            *last = Some(report);
        }
    }

    pub(super) fn check_final_delivery_status(&mut self) {
        for site in self.plan.tree.sites() {
            for Entry { id, .. } in self.own_messages(site) {
                let Some(report) = self.status.followed[site].get(&*id) else { continue };
                for other in self.plan.tree.others(site) {
                    // A site that lacks the message, after losing commits, does not ask the sites behind it.
                    let route = self.plan.tree.route(site, other);
                    let is_stored = route.iter().all(|hop| *hop == site || self.has_logged(*hop, &id));
                    if is_stored && !report.as_ref().is_some_and(|report| says_stored(report, other)) {
                        self.history.errors.push(format!("site {other} has {id}, but site {site} reports {report:?}"));
                    }
                }
            }
        }
    }
}

fn says_stored(report: &DeliveryReport, site: usize) -> bool {
    report.sites.get(Domain::rooms(site).name()).copied().is_some_and(DeliveryState::is_stored)
}
