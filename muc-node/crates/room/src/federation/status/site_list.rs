//! The sites behind the peers, for a room's list of sites. A question without messages requests only that list.

use std::collections::BTreeSet;
use std::sync::Arc;

use jid::BareJid;
use warren_federation::status::{Answer, Question, list_version};

use super::review::Pace;
use super::routes::Routes;
use super::{Asked, DeliveryStatus};
use crate::federation::PeerFeature;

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
        self.request_site_lists(None);
        let mut sites = IndirectSites::default();
        for route in Routes::of(self.room, self.state).all.iter().filter(|route| route.relays()) {
            let Some(known) = route.status else { continue };
            sites.domains.extend(route.sites_behind().cloned());
            sites.is_partial |= known.answers.sites().is_none() && (route.is_up() || !route.is_replaced());
        }
        sites
    }

    fn request_site_lists(&mut self, asker: Option<&BareJid>) {
        let now = self.now.mono;
        let routes = Routes::of(self.room, self.state);
        let relays = routes.all.iter().filter(|route| route.relays() && route.is_up() && Some(route.peer) != asker);
        let relays: Vec<_> = relays.map(|route| route.peer.clone()).collect();
        for peer in relays {
            let Some(known) = self.state.peers.get_mut(&peer) else { continue };
            let pace = Pace::of(self.room, &peer);
            let due_at = |asked: Asked| asked.at + if asked.is_answered { pace.refresh } else { pace.retry };
            if known.list_question.is_none_or(|asked| due_at(asked) <= now) {
                known.list_question = Some(Asked { at: now, is_answered: false });
                let question = Question { version: known.answers.version(), ids: Vec::new() };
                self.send_status_signal(&peer, question.to_element());
            }
        }
    }

    /// Answers a question without messages, unless `peer` asks too often.
    pub(super) fn send_site_list(&mut self, peer: &BareJid) {
        let now = self.now.mono;
        let Some(known) = self.state.peers.get_mut(peer).filter(|known| known.next_list_answer_at <= now) else {
            return;
        };
        known.next_list_answer_at = now + Pace::of(self.room, peer).interval;
        known.relies_on_site_list = true;
        let known_version = known.known_version.clone();
        let sites = Routes::of(self.room, self.state).site_list(peer);
        let version = list_version(&sites);
        let sites = (known_version.as_ref() != Some(&version)).then_some(sites);
        self.send_status_signal(peer, Answer { version, sites, items: Vec::new() }.to_element());
        self.request_site_lists(Some(peer));
    }
}
