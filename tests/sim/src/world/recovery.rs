//! The administrators, who start a recovery after a loss, or when the status of their site asks for one.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_control::Change;
use warren_model::recovery::RecoveryRecord;
use warren_model::{Body, Generation, LogRow, Query, QueryResult, RecoveryRequest};
use warren_node::admin::{Command, RoomCommand};
use warren_node::{Input, Node};
use warren_room::payload::Payload;

use super::World;
use super::disaster::Disaster;
use super::finish::read_entries;
use super::queue::{Event, Pid};
use crate::ceilings::Excuse;
use crate::history::fleet::FinalRecovery;
use crate::history::shared::Access;
use crate::names::{Domain, MS, Micros, SEC};
use crate::swarm::{RecoveryPlan, StoreLoss};

const RETRY_INTERVAL: Micros = 2 * SEC;
/// An administrator gives up after this many.
const MAX_RECOVERIES: usize = 6;
/// After this time, an administrator releases withheld messages although a recovery is still open.
const PATIENCE: Duration = Duration::from_mins(10);

impl World {
    /// The value of `spec.recovery` in the manifests from which a site is rebuilt.
    pub(super) fn declared_recovery(&self, site: usize) -> Option<RecoveryRequest> {
        let loss = self.plan.store_losses().iter().find(|loss| loss.site == site && loss.at <= self.now)?;
        let recovery = loss.recovery.filter(|it| it.is_declared && it.at == loss.at + loss.downtime)?;
        Some(self.recovery_request(site, recovery))
    }

    fn recovery_request(&self, site: usize, recovery: RecoveryPlan) -> RecoveryRequest {
        let trusted = if recovery.trusts_all { self.plan.tree.peers(site) } else { Vec::new() };
        let trust = trusted.into_iter().map(|peer| Domain::rooms(peer).name().into()).collect();
        RecoveryRequest { id: "loss".into(), trust, ..RecoveryRequest::default() }
    }

    /// Repeats the request until the store has it. If the recovery then leaves something out, starts another one that
    /// trusts all peers, as `status` advises.
    pub(super) fn request_recovery(&mut self, loss: StoreLoss) {
        let Some(recovery) = loss.recovery else { return };
        let request = match &self.stored_recoveries(loss.site)[..] {
            [] => Some((self.recovery_request(loss.site, recovery), recovery.is_declared)),
            [first] if first.ended.is_none() => None,
            [first] if !first.is_complete() && !recovery.trusts_all => {
                let request = self.recovery_request(loss.site, RecoveryPlan { trusts_all: true, ..recovery });
                Some((RecoveryRequest { id: "retry".into(), ..request }, false))
            }
            _ => return,
        };
        self.schedule_in(RETRY_INTERVAL, Event::Disaster(Disaster::Recovery(loss)));
        let Some((request, is_declared)) = request else { return };
        self.trace.line(self.now, || format!("site {}: RECOVERY {} is requested", loss.site, request.id));
        let Some(leader) = self.leader(loss.site) else { return };
        if !is_declared {
            return self.command_recovery(leader, request);
        }
        for mut object in self.stored_objects(loss.site) {
            if let Body::Service(service) = &mut object.body
                && service.recovery.replace(request.clone()).is_none()
            {
                object.generation = Generation(object.generation.0 + 1);
                object.digest.push_str("recovery");
                let input = Input::Change { call: self.events, change: Change::Apply(Box::new(object)) };
                self.schedule_in(MS, Event::Input(leader, Box::new(input)));
            }
        }
    }

    /// Starts a recovery on each site whose status asks for one, unless its administrator has planned or started one.
    pub(super) fn follow_status(&mut self) {
        self.schedule_in(RETRY_INTERVAL, Event::Disaster(Disaster::Status));
        for site in self.plan.tree.sites() {
            let records = self.stored_recoveries(site);
            let has_plan = self.plan.store_losses().iter().any(|loss| loss.site == site && loss.recovery.is_some());
            let is_waiting = if records.is_empty() { has_plan } else { records.iter().any(|it| it.ended.is_none()) };
            // An administrator without a plan reads the status only after the faults.
            let is_absent = self.faults_enabled && self.plan.fleet().is_none();
            if (!is_waiting || self.is_release_overdue(site)) && !is_absent && records.len() < MAX_RECOVERIES {
                self.recover_if_needed(site, &format!("status-{}", records.len()));
            }
        }
    }

    fn is_release_overdue(&self, site: usize) -> bool {
        self.sites[site].nodes.iter().filter_map(|slot| slot.process.as_ref()).any(|process| {
            let node = &process.node;
            let now = self.clock(process.pid.at).wall;
            node.site().recovery.as_ref().is_some_and(|open| now.since(open.started) > PATIENCE)
                && node.peerings().any(|peering| peering.archive.withheld_at.is_some())
        })
    }

    fn recover_if_needed(&mut self, site: usize, id: &str) {
        let nodes = || self.sites[site].nodes.iter().filter_map(|slot| Some(&slot.process.as_ref()?.node));
        let withheld = nodes().flat_map(Node::peerings).filter(|peering| peering.archive.withheld_at.is_some());
        let release: BTreeSet<Box<str>> = withheld.map(|peering| peering.peer.domain().as_str().into()).collect();
        if (nodes().any(|node| node.has_detected_loss() || node.lacks_messages()) || !release.is_empty())
            && let Some(leader) = self.leader(site)
        {
            self.trace.line(self.now, || format!("site {site}: the status asks for a RECOVERY"));
            let request =
                self.recovery_request(site, RecoveryPlan { at: self.now, is_declared: false, trusts_all: true });
            self.command_recovery(leader, RecoveryRequest { id: id.into(), release, ..request });
        }
    }

    pub(super) fn check_peers(&mut self) {
        let mut commands = Vec::new();
        for process in self.sites.iter().flat_map(|site| &site.nodes).filter_map(|slot| slot.process.as_ref()) {
            for peering in process.node.peerings().filter(|peering| peering.archive.is_audited) {
                let audit = RoomCommand::Audit(peering.peer.domain().to_string());
                commands.push((process.pid, Box::new(Command::Room(peering.room.clone(), audit))));
            }
        }
        for (pid, command) in commands {
            self.schedule_in(MS, Event::Input(pid, Box::new(Input::Admin { call: self.events, command })));
        }
    }

    /// Without a loss, no site may ask for a recovery. Without a failover either, the audit must have found nothing,
    /// because it would hide a bug in the sequence.
    pub(super) fn check_final_audits(&mut self) {
        let Some(swarm) = self.plan.swarm.as_ref().filter(|swarm| swarm.store_losses.is_empty()) else { return };
        let can_fail_over = swarm.standby_link().is_some()
            || swarm.fleet.as_ref().is_some_and(|it| it.standby.is_some() || it.is_equal());
        let processes = self.sites.iter().flat_map(|site| &site.nodes).filter_map(|slot| slot.process.as_ref());
        for peering in processes.flat_map(|process| process.node.peerings()) {
            let status = peering.archive;
            self.repaired += status.repaired;
            let is_repair_needless = status.repaired > 0 && !can_fail_over;
            let was_withdrawn = self.history.shared.iter().any(|room| {
                peering.room.as_str().starts_with(room.plan.name())
                    && room.access.iter().any(|change| change.access != Access::Granted)
            });
            if is_repair_needless && was_withdrawn {
                self.history.excuses.record(Excuse::RepairAfterWithdrawal);
            }
            if status.missing > 0 || status.withheld_at.is_some() || is_repair_needless && !was_withdrawn {
                self.history
                    .errors
                    .push(format!("{} differs from {} without a loss: {status:?}", peering.room, peering.peer));
            }
        }
    }

    fn leader(&self, site: usize) -> Option<Pid> {
        let mut processes = self.sites[site].nodes.iter().filter_map(|slot| slot.process.as_ref());
        processes.find(|process| process.node.is_leader()).map(|process| process.pid)
    }

    fn command_recovery(&mut self, leader: Pid, request: RecoveryRequest) {
        let input = Input::Admin { call: self.events, command: Box::new(Command::Recover(request)) };
        self.schedule_in(MS, Event::Input(leader, Box::new(input)));
    }

    fn stored_recoveries(&self, site: usize) -> Vec<RecoveryRecord> {
        match self.sites[site].store.durable().run_query(&Query::Recoveries) {
            QueryResult::Recoveries(records) => {
                records.into_iter().filter(|record| *record.request.id != *warren_node::LOSS_RECORD_ID).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Notes the recovered rows of the main room. Rooms also compare their archives without a recovery, after a relay
    /// has lost its store. Otherwise every row must follow the rules of live chat, unless the site has had it before a
    /// database failover. Its users may have seen that one, so the audit returns it only to the archive.
    pub(super) fn record_recovered_rows(&mut self, site: usize) {
        let is_recovered =
            |row: &LogRow| matches!(Payload::decode(&row.payload), Some(Payload::Message(it)) if it.recovered);
        let can_recover = self.plan.fleet().is_some() || !self.plan.store_losses().is_empty();
        let lost_tail = &self.history.sites[site].lost_tail;
        let mut entries = read_entries(self.sites[site].store.durable(), site, is_recovered);
        entries.retain(|entry| can_recover || lost_tail.iter().any(|lost| lost.id == entry.id));
        self.history.recovered.extend(entries.iter().map(|entry| (site, entry.seq)));
    }

    pub(super) fn record_recoveries(&mut self) {
        for loss in self.plan.store_losses().iter().filter(|loss| loss.recovery.is_some()) {
            let mut processes = self.sites[loss.site].nodes.iter().filter_map(|slot| slot.process.as_ref());
            let is_open = processes.any(|process| process.node.site().recovery.is_some());
            let recovery = FinalRecovery { loss: *loss, records: self.stored_recoveries(loss.site), is_open };
            self.trace.line(self.now, || format!("{recovery:?}"));
            self.history.recoveries.push(recovery);
        }
    }
}
