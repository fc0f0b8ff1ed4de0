//! Shows users with which sites a room is shared, because those sites learn their addresses.
//!
//! Clients do not display unknown fields of the room information, so the room appends the statement to its description.
//! Dino displays no description either, so each client also gets the statement once as a message.
//!
//! That message follows the client's first archive query. Converse.js fetches only the messages that are newer than the
//! last one that it has received, so a message in the response to its join would hide the whole archive.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use warren_federation::Record;
use warren_model::{Affiliation, RecordRow};

use super::form_fields::is_public;
use super::{Sharing, SharingSender};
use crate::federation::FederationState;
use crate::notice::{self, NoticeKind};
use crate::state::RoomView;

/// Separates the statement from the owner's description. Converse.js would drop a line break.
const SEPARATOR: &str = " — ";
const PREFIX: &str = "This room is shared with ";
const SUFFIX: &str = ". Each site that takes part, directly or through another, receives your messages and learns \
                      your address (JID).";
/// New sites are announced once none has been added for this long, because their FederationPeers arrive one by one.
const QUIET_PERIOD: Duration = Duration::from_secs(5);
const MAX_ANNOUNCEMENT_DELAY: Duration = Duration::from_mins(1);
/// The pause between an archive page and the statement. Dino processes a page only when it is idle, and its open view
/// ignores messages that are older than all those shown. A statement that overtook the page would therefore hide it.
const PAUSE_AFTER_ARCHIVE: Duration = Duration::from_secs(2);
/// The maximum number of clients that wait for the statement. Further ones receive it without the pause.
const MAX_WAITING_CLIENTS: usize = 256;
/// The maximum number of clients that are remembered as informed. The oldest one is forgotten, and informed again.
const MAX_INFORMED_CLIENTS: usize = 1000;

/// The sites that may take part in the room, and the clients that know about them.
#[derive(Debug, Default)]
pub(in crate::federation) struct Disclosure {
    sites: BTreeSet<Box<str>>,
    informed: Informed,
    growth: Option<Growth>,
    /// The clients that have read the archive, each with the monotonic time at which its statement is due, in order.
    waiting: VecDeque<(Duration, Jid)>,
}

/// Additions of sites that have not been announced yet. The times are monotonic.
#[derive(Debug)]
struct Growth {
    /// The sites before the first addition.
    known: BTreeSet<Box<str>>,
    first_at: Duration,
    last_at: Duration,
}

/// The clients that have received the statement. They are stored, because a client that received it at every join would
/// show an unread message each time that it reconnects.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Informed {
    /// The sites that these clients know about.
    sites: BTreeSet<Box<str>>,
    /// Hashes of the full JIDs, oldest first. The record thus holds no addresses.
    clients: VecDeque<u32>,
}

impl Record for Informed {
    const KIND: &str = "informed";
}

fn client_hash(client: &Jid) -> u32 {
    let digest = Sha256::digest(client.as_str());
    u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]])
}

impl Informed {
    fn contains(&self, client: &Jid, sites: &BTreeSet<Box<str>>) -> bool {
        sites.is_subset(&self.sites) && self.clients.contains(&client_hash(client))
    }

    /// Records that `client` knows about `sites`. Returns false if it already did.
    fn insert(&mut self, client: &Jid, sites: &BTreeSet<Box<str>>) -> bool {
        if !sites.is_subset(&self.sites) {
            *self = Self { sites: sites.clone(), clients: VecDeque::new() };
        }
        let hash = client_hash(client);
        if self.clients.contains(&hash) {
            return false;
        }
        if self.clients.len() == MAX_INFORMED_CLIENTS {
            self.clients.pop_front();
        }
        self.clients.push_back(hash);
        true
    }
}

impl Disclosure {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        let informed = Informed::restore_one(rows);
        Self { informed: informed.unwrap_or_default(), ..Self::default() }
    }

    fn statement(&self) -> Option<String> {
        statement(self.sites.iter().map(AsRef::as_ref))
    }

    /// When the next statement is due.
    pub(in crate::federation) fn deadline(&self) -> Option<Duration> {
        self.waiting.front().map(|(due, _)| *due).into_iter().chain(self.growth_deadline()).min()
    }

    /// When the added sites must be announced.
    fn growth_deadline(&self) -> Option<Duration> {
        self.growth.as_ref().map(|growth| (growth.last_at + QUIET_PERIOD).min(growth.first_at + MAX_ANNOUNCEMENT_DELAY))
    }
}

fn statement<'a>(sites: impl Iterator<Item = &'a str>) -> Option<String> {
    notice::site_list(sites).map(|sites| format!("{PREFIX}{sites}{SUFFIX}"))
}

impl Sharing<'_> {
    pub(crate) fn send_due_disclosures(&mut self) {
        self.announce_added_sites();
        let now = self.now.mono;
        while self.room.federation.disclosure.waiting.front().is_some_and(|(due, _)| *due <= now)
            && let Some((_, client)) = self.room.federation.disclosure.waiting.pop_front()
        {
            self.sender().disclose_to(&client);
        }
    }

    /// Sends the statement to all occupants if that is due. It names the added sites first.
    fn announce_added_sites(&mut self) {
        let disclosure = &mut self.room.federation.disclosure;
        if disclosure.growth_deadline().is_none_or(|due| due > self.now.mono) {
            return;
        }
        let Some(Growth { known, .. }) = disclosure.growth.take() else { return };
        let sites = disclosure.sites.difference(&known).chain(disclosure.sites.intersection(&known));
        if let Some(statement) = statement(sites.map(AsRef::as_ref)) {
            self.room.broadcast(None, notice::transient(&self.room.info, NoticeKind::Shared, None, &statement));
        }
    }
}

impl SharingSender<'_> {
    /// Determines the sites that may take part in the room. A site counts even if it is not connected, because it can
    /// connect at any time. With `announce`, the occupants are notified if a site was added.
    pub(in crate::federation) fn update_disclosure(&mut self, announce: bool) {
        let sites: BTreeSet<Box<str>> = self.room.info.policy().permitted_sites().map(Box::from).collect();
        let disclosure = &mut self.room.federation.disclosure;
        let has_grown = !sites.is_subset(&disclosure.sites);
        let known = std::mem::replace(&mut disclosure.sites, sites);
        if announce && has_grown && self.room.occupants.any_local() {
            let now = self.now.mono;
            disclosure.growth.get_or_insert(Growth { known, first_at: now, last_at: now }).last_at = now;
        }
    }

    /// Schedules the statement for a client that has just received a page of the archive.
    pub(crate) fn disclose_after_archive(&mut self, client: &Jid) {
        let disclosure = &mut self.room.federation.disclosure;
        if disclosure.sites.is_empty()
            || self.room.occupants.nick_of(client).is_none()
            || disclosure.informed.contains(client, &disclosure.sites)
            || disclosure.waiting.iter().any(|(_, waiting)| waiting == client)
        {
            return;
        }
        if disclosure.waiting.len() < MAX_WAITING_CLIENTS {
            disclosure.waiting.push_back((self.now.mono + PAUSE_AFTER_ARCHIVE, client.clone()));
        } else {
            self.disclose_to(client);
        }
    }

    /// Sends the statement to a client in the room, unless it has received it before.
    pub(crate) fn disclose_to(&mut self, client: &Jid) {
        let disclosure = &mut self.room.federation.disclosure;
        if !disclosure.sites.is_empty()
            && self.room.occupants.nick_of(client).is_some()
            && disclosure.informed.insert(client, &disclosure.sites)
            && let Some(statement) = disclosure.statement()
        {
            disclosure.informed.save(self.room.info.jid(), self.room.outbox);
            let stanza = notice::transient(self.room.info, NoticeKind::Shared, None, &statement);
            self.room.outbox.send(client, stanza.to(client));
        }
    }
}

/// The description_with_sites that `requester` sees in the room information. Only occupants and members of a room that is not
/// public learn with which sites it is shared.
pub(crate) fn description_with_sites(view: RoomView<'_>, federation: &FederationState, requester: &BareJid) -> String {
    let description_with_sites = &view.info.config().description;
    let is_insider = || {
        view.affiliation(requester) >= Affiliation::Member
            || view.occupants.local_clients_of(requester).next().is_some()
    };
    match federation.disclosure.statement().filter(|_| is_public(view.info) || is_insider()) {
        None => description_with_sites.clone(),
        Some(statement) if description_with_sites.is_empty() => statement,
        Some(statement) => format!("{description_with_sites}{SEPARATOR}{statement}"),
    }
}

/// Removes the statement from a submitted description. Clients fill their dialogs from the room information, so they
/// send the statement back.
pub(crate) fn without_statement(description: &str) -> &str {
    match description.trim_end().strip_suffix(SUFFIX).and_then(|rest| rest.rsplit_once(PREFIX)) {
        Some((own, _)) => own.strip_suffix(SEPARATOR).unwrap_or(own),
        None => description,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_is_informed_again_only_about_a_new_site_or_after_eviction() {
        let sites = |names: &[&str]| names.iter().copied().map(Box::from).collect();
        let client = |n: usize| Jid::new(&format!("alice@wonderland.lit/{n}")).unwrap();
        let mut informed = Informed::default();
        assert!(informed.insert(&client(0), &sites(&["a", "b"])));
        assert!(!informed.insert(&client(0), &sites(&["a"])));
        assert!(informed.insert(&client(0), &sites(&["c"])));
        assert!((1..=MAX_INFORMED_CLIENTS).all(|n| informed.insert(&client(n), &sites(&["c"]))));
        assert!(informed.insert(&client(0), &sites(&["c"])));
        assert_eq!(informed.clients.len(), MAX_INFORMED_CLIENTS);
    }

    #[test]
    fn resubmitted_description_loses_only_the_statement() {
        let statement = Disclosure { sites: ["a.lit".into()].into(), ..Disclosure::default() }.statement().unwrap();
        assert_eq!(without_statement(&format!("Tea — {statement}")), "Tea");
        assert_eq!(without_statement(&statement), "");
        assert_eq!(without_statement("This room is shared with friends."), "This room is shared with friends.");
    }
}
