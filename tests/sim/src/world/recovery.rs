//! The administrator of a site that has lost its store, who starts its recovery.

use warren_control::Change;
use warren_model::recovery::RecoveryRecord;
use warren_model::{Body, Generation, LogRow, Query, QueryResult, RecoveryRequest};
use warren_node::Input;
use warren_node::admin::Command;
use warren_room::payload::Payload;

use super::World;
use super::disaster::Disaster;
use super::finish::read_entries;
use super::queue::{Event, Pid};
use crate::history::fleet::FinalRecovery;
use crate::names::{Domain, MS, Micros, SEC};
use crate::swarm::{RecoveryPlan, StoreLoss};

const RETRY_INTERVAL: Micros = 2 * SEC;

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
        RecoveryRequest { id: "loss".into(), trust, former_hub: None }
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

    /// Starts a recovery on a hub that has kept its store, or a further one on any other site, once the status asks for it.
    pub(super) fn watch_hub(&mut self, hub: usize) {
        self.schedule_in(RETRY_INTERVAL, Event::Disaster(Disaster::HubStatus(hub)));
        self.recover_if_needed(hub, "loss");
        for site in self.plan.tree.sites().filter(|site| *site != hub) {
            let records = self.stored_recoveries(site);
            if !records.is_empty() && records.iter().all(|record| record.ended.is_some()) {
                self.recover_if_needed(site, &format!("loss-{}", records.len()));
            }
        }
    }

    fn recover_if_needed(&mut self, site: usize, id: &str) {
        let mut processes = self.sites[site].nodes.iter().filter_map(|slot| slot.process.as_ref());
        if processes.any(|process| process.node.has_detected_loss() || process.node.lacks_messages())
            && let Some(leader) = self.leader(site)
        {
            self.trace.line(self.now, || format!("site {site}: the status asks for a RECOVERY"));
            let request =
                self.recovery_request(site, RecoveryPlan { at: self.now, is_declared: false, trusts_all: true });
            self.command_recovery(leader, RecoveryRequest { id: id.into(), ..request });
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
    /// has lost its store. Otherwise every row must follow the rules of live chat.
    pub(super) fn record_recovered_rows(&mut self, site: usize) {
        let is_recovered =
            |row: &LogRow| matches!(Payload::decode(&row.payload), Some(Payload::Message(it)) if it.recovered);
        if self.plan.fleet().is_some() || !self.plan.store_losses().is_empty() {
            let entries = read_entries(self.sites[site].store.durable(), site, is_recovered);
            self.history.recovered.extend(entries.iter().map(|entry| (site, entry.seq)));
        }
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
