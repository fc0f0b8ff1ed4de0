//! The sites behind the peers, for a room's list of sites. A question without messages requests only that list.

use std::collections::BTreeSet;
use std::sync::Arc;

use jid::BareJid;

use super::DeliveryStatus;
use super::report::Routes;
use super::review::Pace;
use super::signal::{Answer, Question, list_version};
use crate::federation::feature::PeerFeature;

/// The sites that take part in the room through a peer.
#[derive(Default)]
pub(crate) struct IndirectSites {
    pub domains: BTreeSet<Arc<str>>,
    /// A peer that may relay to further sites has not listed them yet.
    pub is_partial: bool,
}

impl PeerFeature<'_, DeliveryStatus> {
    /// Returns the stored lists, and requests those that may be outdated.
    pub(crate) fn poll_indirect_sites(&mut self) -> IndirectSites {
        let now = self.now.mono;
        let mut sites = IndirectSites::default();
        let mut due = Vec::new();
        for route in Routes::of(self.room, self.state).all.iter().filter(|route| route.relays()) {
            let Some(known) = route.status else { continue };
            sites.domains.extend(route.sites_behind().cloned());
            sites.is_partial |= known.answers.sites().is_none() && (route.is_up() || !route.is_replaced());
            if route.is_up() && known.next_list_question_at <= now {
                due.push(route.peer.clone());
            }
        }
        for peer in due {
            let Some(known) = self.state.peers.get_mut(&peer) else { continue };
            known.next_list_question_at = now + Pace::of(self.room, &peer).refresh;
            let question = Question { version: known.answers.version(), ids: Vec::new() };
            self.send_status_signal(&peer, question.to_element());
        }
        sites
    }

    /// Sends the site list, unless `peer` has it or asks too often.
    pub(super) fn send_site_list(&mut self, peer: &BareJid) {
        let now = self.now.mono;
        let Some(known) = self.state.peers.get_mut(peer).filter(|known| known.next_list_answer_at <= now) else {
            return;
        };
        known.next_list_answer_at = now + Pace::of(self.room, peer).interval;
        let known_version = known.known_version.clone();
        let sites = Routes::of(self.room, self.state).site_list(peer);
        let version = list_version(&sites);
        if known_version.as_ref() != Some(&version) {
            self.send_status_signal(peer, Answer { version, sites: Some(sites), items: Vec::new() }.to_element());
        }
    }
}
