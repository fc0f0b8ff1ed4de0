//! Drops, delays and repeats the control stanzas between the rooms of a swarm run.

use jid::Jid;
use warren_xmpp::{Kind, Stanza, ns};

use super::World;
use super::link::format_stanza;
use super::queue::Event;
use crate::FaultInjection;
use crate::coverage::Situation;
use crate::names::{Domain, MS};
use crate::rng::Rng;
use crate::stanza::is_peering_join;

impl World {
    /// Sees each stanza that reaches a node of `site`. Returns true if the node must not get it now.
    pub(super) fn withholds_control_stanza(&mut self, site: usize, stanza: &Stanza) -> bool {
        if self.injection == Some(FaultInjection::SiteListsLost) && super::site_list::is_site_list(stanza) {
            return true;
        }
        let Some(faults) = self.plan.swarm.as_ref().and_then(|swarm| swarm.control) else { return false };
        if !self.faults_enabled || self.plan.fleet().is_some() && self.now < self.plan.faults_start {
            return false;
        }
        if !control_kind(stanza).is_some_and(|kind| Rng::for_name(self.plan.seed, &kind).percent(faults.kinds)) {
            return false;
        }
        let (fate, is_withheld, arrives_later) = match self.rng.below(100) {
            chance if chance < faults.drop => ("DROPPED", true, false),
            chance if chance < faults.drop + faults.delay => ("DELAYED", true, true),
            chance if chance < faults.drop + faults.delay + faults.repeat => ("REPEATED", false, true),
            _ => return false,
        };
        self.trace.line(self.now, || format!("{fate} {}", format_stanza(stanza)));
        if recovery_kind(stanza).is_some() {
            self.coverage.record(Situation::RecoveryStanzaDisturbed);
        }
        if arrives_later {
            let wait = self.rng.range(MS, faults.max_delay);
            self.schedule_in(wait, Event::LateStanza(site, Box::new(stanza.clone())));
        }
        is_withheld
    }
}

/// The name of the element with which a service or a room takes part in a recovery.
fn recovery_kind(stanza: &Stanza) -> Option<String> {
    let children = stanza.content.find("fmuc", ns::FMUC).map(|fmuc| fmuc.children());
    let mut elements = children.as_ref().unwrap_or(&stanza.content).iter();
    let element = elements.find(|child| child.ns == ns::WARREN_FMUC && matches!(child.name, "holdings" | "archive"));
    element.map(|child| child.name.to_owned())
}

/// The name of the first element that a control stanza carries. `None` for any other stanza.
fn control_kind(stanza: &Stanza) -> Option<String> {
    let is_room = |jid: &Option<Jid>| {
        jid.as_ref().is_some_and(|jid| jid.is_bare() && Domain::of(jid).is_some_and(Domain::is_component))
    };
    if super::reports::is_about_report(stanza) {
        return Some("health".to_owned());
    }
    if super::people::is_about_lists(stanza) {
        return Some("lists".to_owned());
    }
    if let Some(kind) = recovery_kind(stanza) {
        return Some(kind);
    }
    if stanza.head.id.as_deref().is_some_and(|id| id.starts_with("ban:")) {
        return Some("ban".to_owned());
    }
    if stanza.head.kind() != Kind::Presence {
        return None;
    }
    if is_peering_join(stanza) {
        return Some("peering".to_owned());
    }
    if !is_room(&stanza.head.from) || !is_room(&stanza.head.to) {
        return None;
    }
    let children = stanza.content.find("fmuc", ns::FMUC).map_or_default(|fmuc| fmuc.children());
    Some(children.iter().next().map_or("error", |child| child.name).to_owned())
}
