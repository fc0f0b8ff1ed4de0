//! Users ask for the sites of their room, as the web client's header does. In the end, the list must have every site on
//! which a user is in the room.

use warren_xmpp::{Stanza, ns};

use super::World;
use super::client::{Client, JoinState};
use crate::names::{Domain, Micros, SEC};
use crate::stanza::sites_query;

/// Lets the last questions between the sites finish before the run ends.
const FINAL_PAUSE: Micros = 60 * SEC;

/// Whether a stanza answers a `<locate/>` without items.
pub(super) fn is_site_list(stanza: &Stanza) -> bool {
    let children = stanza.content.find("fmuc", ns::FMUC).map_or_default(|fmuc| fmuc.children());
    children.find("located", ns::WARREN_FMUC).is_some_and(|answer| !answer.children().has("item", ns::WARREN_FMUC))
}

fn is_present_on(client: &Client, site: usize) -> bool {
    client.site == site && client.alive && client.join_state == JoinState::In && client.hibernation_queue.is_none()
}

impl World {
    pub(super) fn request_site_list(&mut self, site: usize) {
        if self.plan.shares_people()
            && self.now + FINAL_PAUSE < self.plan.end_time()
            && let Some(client) = self.clients.iter().position(|client| is_present_on(client, site))
        {
            let query = sites_query(&self.clients[client].jid, &self.clients[client].room);
            self.send(client, query);
        }
    }

    pub(super) fn record_site_list(&mut self, client: usize, stanza: &Stanza) {
        if let Some(result) = stanza.content.find("sites", ns::WARREN_SITES) {
            let domains = result.children().iter().filter_map(|site| site.attr("domain").map(String::from)).collect();
            self.sites[self.clients[client].site].listed_sites = domains;
        }
    }

    pub(super) fn check_final_site_lists(&mut self) {
        if !self.plan.shares_people() {
            return;
        }
        let has_user = |site: &usize| self.clients.iter().any(|client| is_present_on(client, *site));
        for site in self.plan.tree.sites().filter(has_user) {
            let listed = &self.sites[site].listed_sites;
            for other in self.plan.tree.others(site).filter(has_user) {
                if !listed.contains(Domain::rooms(other).name()) {
                    self.history.errors.push(format!("sites: the room of site {site} omits site {other}: {listed:?}"));
                }
            }
        }
    }
}
