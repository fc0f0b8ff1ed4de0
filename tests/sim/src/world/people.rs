//! The sites of a swarm run share their lists of people, which change until the faults end. In the end, every node must
//! have the current list of every site, and the protocol must be silent. A person never returns to a leader's list.

use warren_model::people::{Coverage, Lists, Names};
use warren_node::Input;
use warren_xmpp::{Kind, Stanza};

use super::World;
use super::queue::Event;
use crate::FaultInjection;
use crate::names::Domain;
use crate::rng::Rng;

const MAX_PEOPLE: u64 = 12;

pub(super) fn is_about_lists(stanza: &Stanza) -> bool {
    stanza.head.kind() == Kind::Iq && stanza.head.id.as_deref().is_some_and(|id| id.starts_with('@'))
}

impl World {
    /// Acts as the accounts, and as the task that stores the lists.
    pub(super) fn feed_people(&mut self, site: usize) {
        if !self.plan.shares_people() {
            return;
        }
        self.check_erased_people(site);
        let accounts = self.current_people(site);
        let state = &mut self.sites[site];
        for process in state.nodes.iter().filter_map(|slot| slot.process.as_ref()) {
            let mut feed = |input| self.queue.push(self.now, Event::Input(process.pid, Box::new(input)));
            feed(Input::Accounts(Some(accounts.clone())));
            let stored = state.stored_lists.last().map(|(_, lists)| lists);
            match process.node.lists_to_store() {
                None if self.injection == Some(FaultInjection::OutdatedListsRelayed) => {
                    let earlier = state.stored_lists.get(state.stored_lists.len() / 2);
                    let mut lists = earlier.map_or_default(|(_, lists)| lists.clone());
                    for list in lists.values_mut().flat_map(Lists::values_mut) {
                        list.header.version = u32::MAX;
                    }
                    feed(Input::StoredLists(lists));
                }
                None => feed(Input::StoredLists(stored.cloned().unwrap_or_default())),
                Some(_) if self.injection == Some(FaultInjection::ListsNotStored) => {}
                Some(lists) if Some(lists) != stored => state.stored_lists.push((self.now, lists.clone())),
                Some(_) => {}
            }
        }
    }

    /// A new leader starts from the store, which may have been restored. Each leader therefore has a separate record.
    fn check_erased_people(&mut self, site: usize) {
        let state = &mut self.sites[site];
        for process in state.nodes.iter().filter_map(|slot| slot.process.as_ref()) {
            if !process.node.is_leader() {
                state.listed_people.remove(&process.incarnation);
                continue;
            }
            let listed = state.listed_people.entry(process.incarnation).or_default();
            for origin in self.plan.tree.others(site) {
                let list = process.node.site().people.sites.get(Domain::rooms(origin).name());
                let Some(list) = list.filter(|list| list.header.coverage == Coverage::All) else { continue };
                for (user, _) in list.names.people() {
                    if listed.insert((origin, user.to_owned()), true) == Some(false) {
                        self.history
                            .errors
                            .push(format!("people: {user} of site {origin} has returned to site {site}"));
                    }
                }
                for ((_, user), is_listed) in listed.iter_mut().filter(|((other, _), _)| *other == origin) {
                    *is_listed = list.names.get(user).is_some();
                }
            }
        }
    }

    fn current_people(&self, site: usize) -> Names {
        let mut rng = Rng::for_name(self.plan.seed, Domain::users(site).name());
        // A late change would repair what the faults have broken, so some sites have none.
        let period = if rng.percent(50) { self.plan.faults_start } else { self.plan.faults_end };
        let mut names = Names::default();
        for person in 0..rng.below(MAX_PEOPLE) {
            // Each person is added, and may then be renamed and erased.
            let planned_changes = 1 + rng.below(3);
            let changes = (0..planned_changes).filter(|_| rng.below(period) <= self.now).count();
            if matches!(changes, 1 | 2) {
                names.insert(&format!("person{person}"), &format!("Name {changes}"));
            }
        }
        names
    }

    pub(super) fn check_final_people(&mut self) {
        if !self.plan.shares_people() {
            return;
        }
        for origin in self.plan.tree.sites() {
            let actual = self.current_people(origin);
            for site in self.plan.tree.sites() {
                for process in self.sites[site].nodes.iter().filter_map(|slot| slot.process.as_ref()) {
                    let list = process.node.site().people.sites.get(Domain::rooms(origin).name());
                    if list.is_none_or(|list| list.header.coverage != Coverage::All || list.names != actual) {
                        self.history
                            .errors
                            .push(format!("people: site {site} lacks the list of site {origin}: {list:?}"));
                    }
                }
            }
        }
    }
}
