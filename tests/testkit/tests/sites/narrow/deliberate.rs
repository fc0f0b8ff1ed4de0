//! The steps in which sites delete or withhold messages on purpose, and the checks that belong to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use warren_model::{
    Affiliation, ClientsConfig, PeerConfig, PeerRooms, Retention, RoomConfig, ServiceConfig, UnixMs, Vouch,
};
use warren_node::admin::{Command, RoomCommand};
use warren_node::{Input, Node};
use warren_xmpp::ns;

use super::fleet::{Fleet, number_of};
use super::oracle::{Failure, fail, has_file};
use super::plan::{Cause, Shape};
use crate::federation::world::{domain, room};

/// Outlasts the delivery of an offer and the join that follows it.
const SETTLE_SECONDS: u64 = 30;

#[derive(Default)]
pub struct Deliberate {
    has_pages: bool,
    is_members_only: bool,
    interruption: Option<Cause>,
    retention: BTreeMap<usize, u32>,
    /// The messages that each site has deleted.
    deleted: BTreeSet<(usize, usize)>,
    /// The part of `deleted` that precedes a loss of the site's data. The site may fetch these messages again.
    forgotten: BTreeSet<(usize, usize)>,
    /// The messages that retention has deleted on any site.
    trimmed: BTreeSet<usize>,
    /// The time of the newest message or notice that each site's retention has deleted.
    trimmed_through: BTreeMap<usize, UnixMs>,
    /// The messages that each site must never get.
    withheld: BTreeSet<(usize, usize)>,
    /// The messages from before each site's latest destruction, which it does not miss.
    destroyed: BTreeSet<(usize, usize)>,
    /// The messages that some site may lack.
    doubtful: BTreeSet<usize>,
    /// A site has missed a withdrawal or a destruction, and learns of it at an unknown time.
    is_unsettled: bool,
    /// The messages that were written on a site that may have missed a destruction, and so may end with its copy.
    /// `None` before such a destruction.
    doomed: Option<BTreeSet<usize>>,
}

pub fn accounts_of(site: usize) -> String {
    format!("direct.s{site}.lit")
}

impl Deliberate {
    /// Adds the settings that the steps so far have made to the configuration of `site`.
    pub fn adapt(
        &self,
        shape: Shape,
        site: usize,
        service: &mut ServiceConfig,
        peers: &mut [PeerConfig],
        config: &mut RoomConfig,
    ) {
        let last = shape.sites() - 1;
        if let Some(retention) = self.retention_of(site) {
            service.retention = retention;
            config.retention = retention;
        }
        if self.has_pages {
            service.home_domains.insert(accounts_of(site).into());
            service.clients.insert(ClientsConfig::new(accounts_of(site).as_str())).notifications.web_push = true;
        }
        for peer in peers.iter_mut() {
            if let Vouch::Domains(domains) = &mut peer.vouch {
                domains.extend(self.has_pages.then(|| peer.domain.replace("rooms.", "direct.").into()));
            }
            if site == 0 && *peer.domain == *domain(last) {
                peer.suspended = self.interruption == Some(Cause::Suspension);
                if self.interruption == Some(Cause::PeerList) {
                    peer.rooms = PeerRooms::Listed;
                }
            }
        }
        config.members_only = self.is_members_only;
        config.password = (self.interruption == Some(Cause::Password)).then(|| "secret".into());
        for member in (0..=last).filter(|member| *member != last || self.interruption != Some(Cause::LastMember)) {
            let absent = self.has_pages.then(|| format!("absent@{}", accounts_of(member)));
            let present = self.is_members_only.then(|| format!("u0@s{member}.lit"));
            let members = absent.into_iter().chain(present).map(|user| (user.parse().unwrap(), Affiliation::Member));
            config.affiliations.extend(members);
        }
    }

    fn retention_of(&self, site: usize) -> Option<Retention> {
        Some(Retention { max_messages: Some(*self.retention.get(&site)?), max_age: None, max_bytes: None })
    }

    pub fn headers_of(&self, number: usize) -> String {
        let urgent = format!("<headers xmlns='{}'><header name='Urgency'>high</header></headers>", ns::SHIM);
        if self.has_pages && number.is_multiple_of(3) { urgent } else { String::new() }
    }

    pub fn on_written(&mut self, site: usize, number: usize) {
        if let Some(doomed) = self.doomed.as_mut().filter(|_| site != 0) {
            doomed.insert(number);
        }
        self.doubtful.extend(self.is_unsettled.then_some(number));
    }

    pub fn on_loss(&mut self, site: usize) {
        self.trimmed_through.remove(&site);
        self.forgotten.extend(self.deleted.iter().filter(|(other, _)| *other == site));
    }

    pub fn has_deleted(&self, site: usize, number: usize) -> bool {
        self.deleted.contains(&(site, number))
    }

    pub fn deleted_on(&self, site: usize) -> impl Iterator<Item = usize> {
        self.deleted.iter().filter(move |(other, _)| *other == site).map(|(_, number)| *number)
    }

    /// Whether any site may have deleted the message.
    pub fn may_be_gone(&self, number: usize) -> bool {
        self.deleted.iter().any(|(_, other)| *other == number)
            || self.doomed.as_ref().is_some_and(|doomed| doomed.contains(&number))
    }

    /// Whether any site's retention has deleted the message.
    pub fn was_trimmed(&self, number: usize) -> bool {
        self.trimmed.contains(&number)
    }

    pub fn is_withheld(&self, site: usize, number: usize) -> bool {
        self.withheld.contains(&(site, number))
    }

    pub fn is_doubtful(&self, number: usize) -> bool {
        self.doubtful.contains(&number)
    }

    pub fn has_interrupted(&self) -> bool {
        !self.withheld.is_empty()
    }

    pub fn has_doubts(&self) -> bool {
        !self.doubtful.is_empty()
    }
}

impl Fleet {
    fn numbers_on(&mut self, site: usize) -> BTreeSet<usize> {
        self.stored(site).into_iter().map(|(number, _)| number).collect()
    }

    fn configure_all(&mut self) {
        (0..self.shape.sites()).rev().for_each(|site| self.configure(site));
        self.wait(SETTLE_SECONDS);
    }

    /// A node sends no urgent notification until it has read the blocklists.
    pub fn read_accounts(&mut self, site: usize) {
        if self.deliberate.has_pages {
            self.network.handle(site, Input::Blocklists(Arc::default()));
        }
    }

    pub fn enable_pages(&mut self) {
        self.deliberate.has_pages = true;
        self.configure_all();
    }

    pub fn set_retention(&mut self, site: usize, max: u32) {
        self.deliberate.retention.insert(site, max);
        self.configure(site);
    }

    pub fn trim(&mut self) {
        for site in 0..self.shape.sites() {
            let Some(retention) = self.deliberate.retention_of(site) else { continue };
            let before = self.numbers_on(site);
            let mut rows = self.message_rows(site);
            self.network.on(site, |memory, now| memory.trim(&room(site), &retention, now));
            let kept: BTreeSet<_> = self.message_rows(site).iter().map(|row| row.seq).collect();
            rows.retain(|row| !kept.contains(&row.seq));
            let through = self.deliberate.trimmed_through.entry(site).or_default();
            *through = rows.iter().map(|row| row.sent_at).fold(*through, UnixMs::max);
            let after = self.numbers_on(site);
            for &number in before.difference(&after) {
                self.deliberate.deleted.insert((site, number));
                self.deliberate.forgotten.remove(&(site, number));
                self.deliberate.trimmed.insert(number);
            }
        }
    }

    /// A message, a removal or a file that has not reached every site before a withdrawal may reach site 0 during it.
    fn doubt_undelivered(&mut self) {
        for site in 0..self.shape.sites() {
            let arrived: BTreeSet<_> =
                self.numbers_on(site).into_iter().chain(self.deliberate.deleted_on(site)).collect();
            self.deliberate.doubtful.extend(self.written.keys().filter(|number| !arrived.contains(number)));
            let removed: BTreeSet<_> = self.removals(site).into_iter().collect();
            let unapplied = self.written.iter().filter(|(number, it)| it.is_removed && !removed.contains(number));
            self.deliberate.doubtful.extend(unapplied.map(|(number, _)| number));
            let posts: Vec<_> = self.written.iter().filter(|(_, it)| it.file.is_some()).map(|(it, _)| *it).collect();
            let unfetched: Vec<_> = posts.into_iter().filter(|number| !has_file(self, site, *number)).collect();
            self.deliberate.doubtful.extend(unfetched);
        }
        let is_joining = |node: &Node| node.peerings().any(|peering| !peering.reason.to_string().is_empty());
        self.deliberate.is_unsettled |=
            !self.network.outages.is_empty() || self.network.sites.iter().any(|site| site.nodes().any(is_joining));
    }

    pub fn interrupt(&mut self, cause: Cause, first: usize) {
        self.doubt_undelivered();
        if cause == Cause::LastMember && !std::mem::replace(&mut self.deliberate.is_members_only, true) {
            self.configure_all();
        }
        let was_unsettled = std::mem::replace(&mut self.deliberate.is_unsettled, true);
        self.deliberate.interruption = Some(cause);
        if cause == Cause::DeletedResource {
            self.network.on(0, |site, now| site.retain(&room(0), now));
        } else {
            self.configure(0);
        }
        self.wait(SETTLE_SECONDS);
        // The last two messages are the join history, which a site may get from another candidate.
        self.write_on_hub(first..first + 4);
        let last = self.shape.sites() - 1;
        // A standby may have the whole archive.
        let first_ship = if self.shape == Shape::Standby { 2 } else { 1 };
        let outsiders = if matches!(cause, Cause::Password | Cause::DeletedResource) { first_ship } else { last };
        let secrets = first..first + if self.shape == Shape::Candidates { 2 } else { 4 };
        self.deliberate.withheld.extend((outsiders..=last).flat_map(|site| secrets.clone().map(move |it| (site, it))));
        self.deliberate.interruption = None;
        self.configure(0);
        self.wait(SETTLE_SECONDS);
        self.deliberate.is_unsettled = was_unsettled;
    }

    pub fn destroy(&mut self, site: usize) {
        let has_copies = matches!(self.shape, Shape::Star | Shape::Standby);
        let certain = (self.deliberate.doubtful.clone(), self.deliberate.is_unsettled);
        self.doubt_undelivered();
        if !has_copies {
            // The other sites keep their rooms, so only what the destroyed one has not passed on can be lost.
            let held = self.numbers_on(site);
            let state = &mut self.deliberate;
            state
                .doubtful
                .retain(|it| certain.0.contains(it) || held.contains(it) || state.deleted.contains(&(site, *it)));
            state.is_unsettled = certain.1;
        }
        if has_copies && self.deliberate.is_unsettled {
            self.deliberate.doomed.get_or_insert_default();
        }
        for holder in (0..self.shape.sites()).filter(|holder| has_copies || *holder == site) {
            let destroyed = self.numbers_on(holder);
            self.deliberate.deleted.extend(destroyed.into_iter().map(|number| (holder, number)));
        }
        self.deliberate.destroyed.extend(self.written.keys().map(|number| (site, *number)));
        self.network.on(site, |memory, now| memory.declare(&room(site), None, now));
        self.wait(5);
        self.configure(site);
        self.join(site);
        self.wait(SETTLE_SECONDS);
        // The occupants of a deleted copy have left with it.
        (1..self.shape.sites()).filter(|_| has_copies).for_each(|ship| self.join(ship));
    }

    /// Whether the site has never had a message that it may have, because another site has deleted it too early. An alarm
    /// is then true.
    pub fn has_missed_deleted_message(&mut self, site: usize) -> bool {
        let stored = self.numbers_on(site);
        let state = &self.deliberate;
        let mut lacking = self.written.keys().copied().filter(|number| {
            !stored.contains(number) && !state.has_deleted(site, *number) && !state.is_withheld(site, *number)
        });
        lacking.any(|number| state.may_be_gone(number) && !state.destroyed.contains(&(site, number)))
    }

    /// Whether the site's retention has deleted a later entry, or has so many later messages that it would delete this one.
    pub fn would_delete(&mut self, site: usize, number: usize) -> bool {
        let Some(&max) = self.deliberate.retention.get(&site) else { return false };
        let through = self.deliberate.trimmed_through.get(&site).copied();
        let mut copies = (0..self.shape.sites()).flat_map(|holder| self.messages(holder));
        let written =
            copies.find(|(_, message)| number_of(message.id.as_deref()) == Some(number)).map(|(time, _)| time);
        let removals = self.removals(site).len();
        // A comparison offers the newest messages by time, and orders those of one millisecond by their keys.
        let newer = self
            .messages(site)
            .into_iter()
            .filter(|(time, it)| Some(*time) >= written && number_of(it.id.as_deref()).is_some());
        if written.is_some() && (written <= through || newer.count() + removals >= max as usize) {
            return true;
        }
        let had: BTreeSet<_> = self.numbers_on(site).into_iter().chain(self.deliberate.deleted_on(site)).collect();
        let serial = |number| self.written.get(&number).map(|message| message.serial);
        had.into_iter().filter(|other| serial(*other) > serial(number)).count() + removals >= max as usize
    }

    pub fn check_deliberate(&mut self) -> Result<(), Failure> {
        for site in 0..self.shape.sites() {
            let carried = self.network.carried_to[site].iter().filter_map(|it| number_of(it.head.id.as_deref()));
            let carried: Vec<_> = carried.collect();
            let stored = self.numbers_on(site);
            let mut received =
                carried.into_iter().chain(stored.iter().copied()).chain(self.deliberate.deleted_on(site));
            if let Some(number) = received.find(|number| self.deliberate.is_withheld(site, *number)) {
                return fail("message leaked", format!("m{number} on site {site}"));
            }
            let Deliberate { deleted, forgotten, .. } = &self.deliberate;
            if let Some((_, number)) = deleted.difference(forgotten).find(|it| it.0 == site && stored.contains(&it.1)) {
                return fail("deleted message returned", format!("m{number} on site {site}"));
            }
            // A copy that learns late of a destruction is replaced, together with its record of the pages.
            let may_be_replaced = site != 0 && self.deliberate.doomed.is_some();
            let may_repeat = may_be_replaced || self.restarts.contains(&site) || self.alerts.has_withdrawals;
            let mut pages = BTreeSet::new();
            let first_attempts = self.network.sites[site].pushes.iter().map(|push| &push.notification);
            for page in first_attempts.filter(|it| it.is_urgent && !it.is_alert && it.attempt == 1) {
                if !pages.insert(&page.text) && !may_repeat {
                    return fail("message paged twice", format!("{} on site {site}", page.text));
                }
            }
        }
        Ok(())
    }

    /// Runs `peer check` on every site of a fleet that has lost nothing, which must find nothing.
    pub fn check_after_audit(&mut self) -> Result<(), Failure> {
        if !self.losses.is_empty() && !self.shape.is_equal() || self.recoveries > 0 {
            return Ok(());
        }
        for site in 0..self.shape.sites() {
            for peer in self.peers_of(site) {
                self.network.admin(site, Command::Room(room(site), RoomCommand::Audit(domain(peer)))).unwrap();
            }
        }
        self.wait(120);
        let may_have_gap = (0..self.shape.sites()).any(|site| self.has_missed_deleted_message(site));
        for node in self.network.sites.iter().flat_map(warren_testkit::memory::MemorySite::nodes) {
            let mut peerings = node.peerings();
            if let Some(peering) = peerings.find(|it| it.archive.missing > 0 || it.archive.is_peer_incomplete) {
                return fail("false alarm", format!("{peering:?}"));
            }
            if let Some(peering) = node.peerings().find(|it| it.gap.is_some() && !may_have_gap) {
                return fail("false gap", format!("{peering:?}"));
            }
        }
        self.check_deliberate()
    }
}
