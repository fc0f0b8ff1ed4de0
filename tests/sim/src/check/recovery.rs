//! Checks that each recovery ends, and that a site of a tree gets back what its peers hold.

use warren_model::recovery::SourceState;

use super::Findings;
use crate::coverage::Situation;
use crate::history::fleet::FinalRecovery;
use crate::history::{Entry, EntryKind, History};

pub(super) fn check(history: &History, findings: &mut Findings) {
    if !history.errors.is_empty() {
        return;
    }
    for FinalRecovery { loss, records, is_open } in &history.recoveries {
        let site = loss.site;
        let Some(record) = records.iter().max_by_key(|record| record.serial) else {
            findings.add("recovery never started", format!("site {site}"));
            continue;
        };
        if records.len() > 1 {
            findings.coverage.record(Situation::RepeatedWithTrust);
        }
        if *is_open || record.ended.is_none() {
            let open: Vec<_> = record.sources.iter().filter(|(_, source)| !source.state.is_final()).collect();
            findings.add("recovery never ended", format!("site {site} waits for {open:?}"));
            continue;
        }
        let Some(fleet) = &history.fleet else {
            findings.coverage.record(Situation::TreeSiteRecovered);
            check_main_room(history, site, findings);
            continue;
        };
        for (domain, source) in records.iter().flat_map(|record| &record.sources) {
            let asks_for_trust = source.untrusted > 0 && !source.is_trusted && records.len() > 1;
            if source.state != SourceState::Done || source.failed_rooms > 0 && !asks_for_trust {
                findings.add("recovery failed", format!("site {site} from {domain}: {source:?}"));
            }
        }
        findings.coverage.record(if site == fleet.plan.hub {
            Situation::HubRecovered
        } else if Some(site) == fleet.plan.standby {
            Situation::StandbyRecovered
        } else {
            Situation::ShipRecovered
        });
    }
}

fn check_main_room(history: &History, site: usize, findings: &mut Findings) {
    let has = |site: usize, lost: &Entry| history.sites[site].log.iter().any(|it| it.id == lost.id);
    for peer in history.tree.peers(site).into_iter().filter(|peer| !history.sites[*peer].tail_lost) {
        let mut lost = history.sites[site].lost_tail.iter().filter(|it| matches!(it.kind, EntryKind::Message(_)));
        if let Some(entry) = lost.find(|lost| has(peer, lost) && !has(site, lost)) {
            findings.add("message missing", format!("site {site} has not recovered {:?} from site {peer}", entry.kind));
        }
    }
}
