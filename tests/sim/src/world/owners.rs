//! The creation of a room for all sites, and the actions of remote owners.
//!
//! A remote owner bans only addresses without a user. A copy drops a banned user's messages before its source does, so
//! the sites' logs would otherwise differ.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_model::{Affiliation, RecordRow};
use warren_room::stored_config;
use warren_xmpp::{Stanza, ns};

use super::World;
use super::queue::Event;
use crate::coverage::Situation;
use crate::names::{MS, bare};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::swarm::{Creation, RoomPlan};

const BANNED_DOMAIN: &str = "spam.example";
/// Only forged requests ban this address.
const VICTIM: &str = "victim@forged.example";

pub(super) struct OwnerState {
    rng: Rng,
    /// The hub has had the room for all sites.
    is_hosted: bool,
    /// The remote owner's bans that the copy has stored.
    bans: BTreeSet<BareJid>,
}

impl OwnerState {
    pub(super) fn new(plan: &Plan, room: &RoomPlan) -> Self {
        let rng = Rng::for_name(plan.seed, &format!("owners of {}", room.name()));
        Self { rng, is_hosted: false, bans: BTreeSet::new() }
    }
}

fn admin_query(user: &str, affiliation: &str) -> String {
    format!("<query xmlns='{}'><item jid='{user}' affiliation='{affiliation}'/></query>", ns::MUC_ADMIN)
}

impl World {
    /// Takes the next step towards a room for all sites. Returns true once the hub has had it.
    pub(super) fn create_for_all_sites(&mut self, room: usize, plan: &RoomPlan, creation: Creation) -> bool {
        let is_for_all_sites = |site| {
            let config = self.shared_rows(room, site).and_then(|rows| stored_config(&rows.room.config));
            config.is_some_and(|config| config.owners.all_sites)
        };
        let is_submitted = is_for_all_sites(plan.members[creation.by].site);
        let is_hosted = self.shared[room].owners.is_hosted || is_for_all_sites(plan.source);
        self.shared[room].owners.is_hosted = is_hosted;
        if !is_hosted && !is_submitted && self.now >= creation.at {
            let flags = ["all-sites", "bookmark"]
                .map(|name| format!("<field var='{{{}}}{name}'><value>1</value></field>", ns::WARREN_FMUC));
            let owners = [0, 1].map(|member| format!("<value>{}</value>", plan.account(member)));
            let fields =
                format!("{}<field var='muc#roomconfig_roomowners'>{}</field>", flags.concat(), owners.concat());
            let form =
                format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'>{fields}</x></query>", ns::MUC_OWNER);
            self.join_shared_room(room, creation.by);
            self.send_request(room, creation.by, "iq", "set", &form);
        }
        is_hosted
    }

    /// The member who makes the next change. A request that a link delays beyond a loss would undo the agreed access.
    pub(super) fn acting_owner(&mut self, room: usize) -> usize {
        match self.history.shared[room].plan.remote_owner {
            Some(owner) if self.plan.store_losses().is_empty() && self.shared[room].owners.rng.percent(50) => owner,
            _ => 0,
        }
    }

    pub(super) fn act_as_remote_owner(&mut self, room: usize, plan: &RoomPlan) {
        let Some(owner) = plan.remote_owner else { return };
        let account = plan.account(owner);
        let home = plan.members[owner].site;
        let stored = self.remote_bans(room, home);
        self.shared[room].owners.bans.extend(stored);
        if !self.faults_enabled || self.shared_rows(room, plan.source).is_none_or(|it| !self.lists(room, owner, &it)) {
            return;
        }
        if self.listed_as(room, plan.source, &account) != Affiliation::Owner {
            return self.send_as_owner(room, "iq", "set", &admin_query(account.as_str(), "owner"));
        }
        match self.shared[room].owners.rng.below(100) {
            0..8 => {
                let query = admin_query(&format!("u{}@{BANNED_DOMAIN}", self.now), "outcast");
                self.send_request(room, owner, "iq", "set", &query);
            }
            8..12 => self.forge_request(plan, &account, home),
            _ => {}
        }
    }

    /// A copy that does not lead to the owner's site `home` claims to act for the owner.
    fn forge_request(&mut self, plan: &RoomPlan, owner: &BareJid, home: usize) {
        let route = self.plan.tree.route(plan.source, home);
        let sites = plan.sites(&self.plan.tree);
        for site in self.plan.tree.peers(plan.source).into_iter().filter(|it| sites.contains(it) && !route.contains(it))
        {
            let xml = format!(
                "<iq type='set' id='forged' from='{}' to='{}'><on-behalf xmlns='{}' of='{owner}'>{}</on-behalf></iq>",
                plan.address(site),
                plan.address(plan.source),
                ns::WARREN_FMUC,
                admin_query(VICTIM, "outcast")
            );
            match Stanza::parse(xml.as_bytes()) {
                Ok(stanza) => self.schedule_in(MS, Event::LateStanza(plan.source, Box::new(stanza))),
                Err(error) => self.history.errors.push(format!("{xml}: {error}")),
            }
        }
    }

    fn listed_as(&self, room: usize, site: usize, user: &BareJid) -> Affiliation {
        let mut rows = self.shared_rows(room, site).into_iter().flat_map(|rows| rows.affiliations);
        rows.find(|row| row.jid == *user).map_or_default(|row| row.value)
    }

    fn remote_bans(&self, room: usize, site: usize) -> BTreeSet<BareJid> {
        let rows = self.shared_rows(room, site).into_iter().flat_map(|rows| rows.affiliations);
        rows.map(|row| row.jid).filter(|user| user.domain().as_str() == BANNED_DOMAIN).collect()
    }

    pub(super) fn check_final_owners(&mut self) {
        for (room, plan) in self.plan.shared_rooms().to_vec().iter().enumerate() {
            let Some(owner) = plan.remote_owner else { continue };
            let name = plan.name();
            if self.listed_as(room, plan.source, &bare(VICTIM)) != Affiliation::None {
                self.history.errors.push(format!("a site has acted for another site's owner in {name}"));
            }
            for site in plan.permanent_sites(&self.plan.tree) {
                let mut records = self.shared_rows(room, site).into_iter().flat_map(|rows| rows.records);
                if plan.creation.is_some() && !records.any(|record| *record.key == *RecordRow::BOOKMARK) {
                    self.history.errors.push(format!("the room for all sites is not listed on site {site}"));
                }
                // A store takes the bans with it that it has not passed on.
                let missing = &self.shared[room].owners.bans - &self.remote_bans(room, site);
                if self.plan.store_losses().is_empty() && !missing.is_empty() {
                    self.history
                        .errors
                        .push(format!("a remote owner's bans are missing in {name} on site {site}: {missing:?}"));
                }
            }
            let sites = [plan.source, plan.members[owner].site];
            let [at_source, at_home] = sites.map(|site| self.listed_as(room, site, &plan.account(owner)));
            // Outside a fleet, a lost source may leave its copies detached.
            if at_source != at_home && (self.plan.fleet().is_some() || self.plan.store_losses().is_empty()) {
                self.history
                    .errors
                    .push(format!("the remote owner of {name} is {at_source:?}, but {at_home:?} at home"));
            }
            if !self.remote_bans(room, plan.source).is_empty() {
                self.coverage.record(Situation::RemoteBan);
            }
            if plan.creation.is_some() {
                self.coverage.record(Situation::RoomForAllSites);
            }
        }
    }
}
