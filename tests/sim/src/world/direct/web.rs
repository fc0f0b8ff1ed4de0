//! The rules for the users of the web client: all sites agree on whom they have mentioned, and on whether they are in the
//! room's list of people.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_model::{LoadLimits, LogRow, RoomRows, Seq};
use warren_room::erasure::listing_removal;
use warren_room::payload::Payload;
use warren_xmpp::ns;

use crate::names::{bare, room};
use crate::world::World;
use crate::world::finish::rows_after;

impl World {
    pub(super) fn unlist_if_due(&mut self, user: usize) {
        let plan = self.plan.direct_users[user];
        if !self.direct.clients[user].stays_listed
            || plan.web.and_then(|web| web.unlists_at).is_none_or(|at| self.now < at)
        {
            return;
        }
        let room = room(plan.site);
        let Some(pid) = self.room_owner(plan.site, &room) else { return };
        self.direct.clients[user].stays_listed = false;
        let addresses = format!("from='{}/tab' to='{room}/{}'", self.history.direct.users[user].account, plan.name);
        let leave =
            format!("<presence type='unavailable' {addresses}><unlist xmlns='{}'/></presence>", ns::WARREN_MEMBERS);
        self.send_as_account(pid, leave.as_bytes());
    }

    pub(in crate::world) fn check_final_web_users(&mut self) {
        for (plan, user) in self.plan.direct_users.iter().zip(&self.history.direct.users) {
            let Some(web) = plan.web else { continue };
            let account = bare(&user.account);
            let Some(home) = self.main_room_rows(plan.site) else { continue };
            let belongs = home.affiliations.iter().any(|row| row.jid == account);
            let mentions = self.mentions_by(&account, plan.site, &home);
            for site in self.plan.tree.others(plan.site) {
                // As for messages, the replication guarantees do not apply to a route that has lost commits.
                if self.plan.tree.route(plan.site, site).iter().any(|hop| self.history.sites[*hop].tail_lost) {
                    continue;
                }
                let Some(rows) = self.main_room_rows(site) else { continue };
                let is_listed = listing_removal(&rows.records, &account).is_some();
                if is_listed && !belongs {
                    self.history.errors.push(format!("site {site} still lists {account}"));
                } else if !is_listed && web.unlists_at.is_none() && !self.plan.tree.summarises(plan.site, site) {
                    self.history.errors.push(format!("site {site} does not list {account}"));
                }
                let found = self.mentions_by(&account, site, &rows);
                let archived = self.archived_ids(site, &rows);
                if let Some((id, named)) = mentions.difference(&found).find(|(id, _)| !archived.contains(id)) {
                    self.history.errors.push(format!("site {site} lacks the mention of {named} in {id}"));
                }
            }
        }
    }

    fn main_room_rows(&self, site: usize) -> Option<RoomRows> {
        self.sites[site].store.durable().load_room(&room(site), LoadLimits { messages: 0, bytes: 0, keys: 0 })
    }

    /// The client ids of the recovered messages that were archived without being shown. They have no stored mentions.
    fn archived_ids(&self, site: usize, rows: &RoomRows) -> BTreeSet<Box<str>> {
        let rows = rows_after(self.sites[site].store.durable(), rows.room.id, Seq(0));
        let id = |row: LogRow| match Payload::decode(&row.payload)? {
            Payload::Message(message) if message.recovered && !message.late => message.id,
            _ => None,
        };
        rows.into_iter().filter_map(id).collect()
    }

    /// The id of each message of `author`, with each account that it mentions.
    fn mentions_by(&self, author: &BareJid, site: usize, rows: &RoomRows) -> BTreeSet<(Box<str>, BareJid)> {
        let mut found = BTreeSet::new();
        for row in rows_after(self.sites[site].store.durable(), rows.room.id, Seq(0)) {
            if row.jid.is_some_and(|jid| jid.to_bare() == *author)
                && let Some(Payload::Message(message)) = Payload::decode(&row.payload)
            {
                let mentions = message.mentions.into_iter().flatten();
                found.extend(mentions.filter_map(|mention| message.id.clone().zip(mention.user)));
            }
        }
        found
    }
}
