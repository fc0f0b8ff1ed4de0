//! The sites of a swarm run report their problems to each other. In the end, each leader must have the last report of
//! each peer, and the protocol must be silent.
//!
//! Every site acts as the hub of all its peers, so that both ends run on the cluster and over the compact link.

use std::collections::BTreeSet;

use warren_node::Input;
use warren_node::fleet::{Report, View};
use warren_xmpp::{Stanza, ns};

use super::World;
use super::queue::Event;
use crate::names::{Domain, Micros, SEC};
use crate::rng::Rng;

const VIEW_INTERVAL: Micros = 3 * SEC;
const SITE_LIST_INTERVAL: Micros = 7 * VIEW_INTERVAL;
/// With more changes, the rate limit of an HF link would outlast the run.
const CHANGES_PER_SITE: usize = 3;
/// Exceeds the longest backoff on an ordinary link.
const FINAL_SILENCE: Micros = 90 * SEC;

pub(super) fn is_about_report(stanza: &Stanza) -> bool {
    stanza.content.has("health", ns::WARREN_FMUC)
}

impl World {
    pub(super) fn feed_fleet_views(&mut self) {
        for site in self.plan.tree.sites() {
            self.feed_people(site);
            if self.now % SITE_LIST_INTERVAL < VIEW_INTERVAL {
                self.request_site_list(site);
            }
            let report = self.current_report(site);
            let processes = self.sites[site].nodes.iter().filter_map(|slot| slot.process.as_ref());
            for process in processes.filter(|process| process.node.is_leader()) {
                let peers = self.plan.tree.peers(site).into_iter();
                let peers: BTreeSet<Box<str>> = peers.map(|peer| Domain::rooms(peer).name().into()).collect();
                let view = View {
                    report: report.clone(),
                    hubs: peers.clone(),
                    members: peers.clone(),
                    reachable: peers,
                    ..View::default()
                };
                self.queue.push(self.now, Event::Input(process.pid, Box::new(Input::Fleet(Box::new(view)))));
            }
        }
        self.schedule_in(VIEW_INTERVAL, Event::FleetViews);
    }

    fn current_report(&self, site: usize) -> Report {
        let mut rng = Rng::for_name(self.plan.seed, Domain::rooms(site).name());
        // A late change would repair what the faults have broken, so some sites have none.
        let period = if rng.percent(50) { self.plan.faults_start } else { self.plan.faults_end };
        let changes = (0..CHANGES_PER_SITE).filter(|_| rng.below(period) <= self.now).count();
        Report { release: format!("1.{site}"), errors: [format!("Problem{changes}")].into(), ..Report::default() }
    }

    pub(super) fn check_fleet_silence(&mut self, site: usize, stanza: &Stanza) {
        if self.now + FINAL_SILENCE > self.plan.end_time() && is_about_report(stanza) {
            self.history.errors.push(format!("fleet: site {site} still exchanges reports, although nothing changes"));
        }
        if self.now + FINAL_SILENCE > self.plan.end_time() && super::people::is_about_lists(stanza) {
            self.history.errors.push(format!("people: site {site} still exchanges lists, although nothing changes"));
        }
    }

    pub(super) fn check_final_reports(&mut self) {
        if self.plan.swarm.is_none() {
            return;
        }
        for site in self.plan.tree.sites() {
            for peer in self.plan.tree.peers(site) {
                let nodes = self.sites[site].nodes.iter().filter_map(|slot| Some(&slot.process.as_ref()?.node));
                let mut reports = nodes.filter(|node| node.is_leader()).flat_map(warren_node::Node::fleet_reports);
                let shown = reports.find(|(domain, _)| *domain == Domain::rooms(peer).name()).and_then(|(_, it)| it);
                let actual = self.current_report(peer);
                if shown != Some(&actual) {
                    self.history
                        .errors
                        .push(format!("fleet: site {peer} has {actual:?}, but site {site} shows {shown:?}"));
                }
            }
        }
    }
}
