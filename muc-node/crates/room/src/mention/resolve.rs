//! Maps a reference, a nick or a user name to an account.
//!
//! In an anonymous room, the result never depends on whether an address or a user name exists. In an open room, it never
//! depends on a ban.

use std::collections::BTreeSet;

use jid::{BareJid, Jid, ResourceRef};
use warren_federation::peers_for_user;
use warren_model::groups::GUEST_PREFIX;
use warren_model::people::Lookup;
use warren_model::{Affiliation, Vouch};

use super::Source;
use super::text::{Form, match_name, tokens};
use crate::feature::webhook;
use crate::payload::Mention;
use crate::search::is_word_by_itself;
use crate::state::RoomView;

/// The authors of this many recent messages can be mentioned by nick after they have left.
const RECENT_MESSAGES: usize = 50;
/// Limits a user name in a script without spaces.
const MAX_USER_NAME_TOKENS: usize = 8;
/// Limits the addresses and recent authors that are tried for one message.
const MAX_LOOKUPS: usize = 8192;
/// Limits the passes over all display names for one message.
const MAX_NAME_SEARCHES: usize = 8;

/// Orders the meanings of one name, from the least to the most likely.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Account,
    AccountOnAuthorsSite,
    RecentAuthor,
    Participant,
    Nick,
    ParticipantOnAuthorsSite,
}

pub(super) struct Resolver<'a> {
    view: RoomView<'a>,
    source: Source<'a>,
    lookups: usize,
    name_searches: usize,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(view: RoomView<'a>, source: Source<'a>) -> Self {
        Self { view, source, lookups: 0, name_searches: 0 }
    }

    /// Resolves a user's JID, or an occupant JID in this room or in a room of another site.
    pub(super) fn reference(&self, jid: &Jid) -> Option<Mention> {
        let info = self.view.info;
        let user = jid.to_bare();
        if let Some(nick) = jid.resource().map(ResourceRef::as_str)
            && (user == *info.jid() || self.source.peer.is_some() && !info.site().is_home_user(jid))
        {
            let is_whole = |(len, _): &(usize, BareJid)| *len == nick.len();
            let user = self.nick_at(nick).filter(is_whole).map(|(_, user)| user).or_else(|| self.occupant(nick));
            let user = user.or_else(|| self.recent_author_at(nick).filter(is_whole).map(|(_, user)| user))?;
            return Some(Mention { user: Some(user), ..Mention::default() });
        }
        let is_accepted = !info.is_non_anonymous()
            || self.takes_part(&user)
            || match self.look_up(&user) {
                Lookup::Missing if info.site().is_home_user(&user) => false,
                // Another site's list may predate the account.
                Lookup::Found(_) | Lookup::Missing => self.is_open_to(&user) && self.is_on_a_site_of_the_room(&user),
                Lookup::Unknown => self.is_open_to(&user),
            };
        Some(Mention { user: is_accepted.then_some(user), by_address: true, ..Mention::default() })
    }

    /// Resolves the longest name at the start of `text`, and returns its length.
    pub(super) fn name_at(&mut self, text: &str, form: Form) -> Option<(usize, Mention)> {
        let nick = self.nick_at(text);
        if form == Form::Plain || self.lookups >= MAX_LOOKUPS {
            return nick.map(|(len, user)| (len, Mention { user: Some(user), ..Mention::default() }));
        }
        self.lookups += RECENT_MESSAGES;
        let mut meanings = Vec::new();
        if self.view.info.is_non_anonymous() {
            meanings = [self.user_names_at(text), self.display_names_at(text)].concat();
        }
        meanings.extend(nick.map(|(len, user)| (len, Rank::Nick, user)));
        meanings.extend(self.recent_author_at(text).map(|(len, user)| (len, Rank::RecentAuthor, user)));
        meanings.sort();
        meanings.dedup();
        let (len, rank, user) = meanings.pop()?;
        let is_unique = meanings.last().is_none_or(|other| (other.0, other.1) != (len, rank));
        let by_address = !matches!(rank, Rank::Nick | Rank::RecentAuthor);
        Some((len, Mention { user: is_unique.then_some(user), by_address, ..Mention::default() }))
    }

    fn nick_at(&self, text: &str) -> Option<(usize, BareJid)> {
        let members = self.view.affiliations.mentions();
        let absent = members.names().longest(text).and_then(|(len, key)| Some((len, members.account_of(key)?.clone())));
        let present = self.view.occupants.names().longest(text);
        let present = present.and_then(|(len, nick)| Some((len, self.occupant(nick)?)));
        // Of two equal elements, `max_by_key` returns the last.
        let (len, user) = absent.into_iter().chain(present).max_by_key(|(len, _)| *len)?;
        let Some(peer) = self.source.peer else { return Some((len, user)) };
        // If a nick is in use on both sites, each site shows the other's user under an alias.
        let alias = |room: &BareJid| format!("{} ({})", &text[..len], room.domain());
        if let Some(len) = match_name(text, &alias(self.view.info.jid())) {
            return Some((len, user));
        }
        let namesake = self.view.occupants.names().longest(&alias(peer)).filter(|(found, _)| *found > len);
        Some((len, namesake.and_then(|(_, nick)| self.occupant(nick)).unwrap_or(user)))
    }

    fn occupant(&self, nick: &str) -> Option<BareJid> {
        let occupant = self.view.occupants.get(nick)?;
        (!self.view.info.conceals(occupant)).then(|| occupant.bare())
    }

    fn recent_author_at(&self, text: &str) -> Option<(usize, BareJid)> {
        let recent = self.view.log.history().iter().rev().take(RECENT_MESSAGES).rev();
        let authors = recent.filter_map(|logged| Some((match_name(text, &logged.row.nick)?, logged.row.jid.as_ref()?)));
        let (len, author) = authors.max_by_key(|(len, _)| *len)?;
        let author = author.to_bare();
        self.is_open_to(&author).then_some((len, author))
    }

    /// The author of the recent message with this stanza id. A webhook has no account to mention.
    pub(super) fn recent_author_of(&self, id: &str) -> Option<BareJid> {
        let mut recent = self.view.log.history().iter().rev().take(RECENT_MESSAGES);
        let row = &recent.find(|logged| *self.view.info.id_of(&logged.row) == *id)?.row;
        let author = row.jid.as_ref().filter(|jid| !webhook::is_webhook(self.view.occupants, jid))?.to_bare();
        (!row.nick.is_empty() && self.is_open_to(&author)).then_some(author)
    }

    fn user_names_at(&mut self, text: &str) -> Vec<(usize, Rank, BareJid)> {
        let mut meanings = Vec::new();
        let domains = self.user_domains();
        let is_part = |token: &&str| token.starts_with(|c: char| c.is_alphanumeric() || is_word_by_itself(c));
        let mut len = 0;
        for token in tokens(text).take(MAX_USER_NAME_TOKENS).take_while(is_part) {
            len += token.len();
            let name = &text[..len];
            let addresses = if name.contains('@') {
                vec![name.to_owned()]
            } else {
                domains.iter().map(|domain| format!("{name}@{domain}")).collect()
            };
            self.lookups += addresses.len();
            for user in addresses.iter().filter_map(|address| BareJid::new(address).ok()) {
                let Some(rank) = self.rank(&user) else { continue };
                // `@Sam Berg` means the `sam` who has that name.
                let full_name =
                    if let Lookup::Found(name) = self.look_up(&user) { match_name(text, name) } else { None };
                meanings.push((len.max(full_name.unwrap_or(0)), rank, user));
            }
        }
        meanings
    }

    /// The listed people whose whole display name starts `text`, whatever their user names are.
    fn display_names_at(&mut self, text: &str) -> Vec<(usize, Rank, BareJid)> {
        self.name_searches += 1;
        if self.name_searches > MAX_NAME_SEARCHES {
            return Vec::new();
        }
        // Nearly all names differ in their first letter, which is cheap to compare.
        let initial = |text: &str| text.bytes().next().filter(u8::is_ascii).map(|byte| byte.to_ascii_lowercase());
        let may_match = |name: &str| initial(name).zip(initial(text)).is_none_or(|(a, b)| a == b);
        let mut meanings = Vec::new();
        for list in self.view.info.site().people.sites.values() {
            for (user, name) in list.names.people().filter(|(_, name)| may_match(name)) {
                if let Some(len) = match_name(text, name)
                    && let Ok(user) = BareJid::new(&format!("{user}@{}", list.header.users))
                    && matches!(self.look_up(&user), Lookup::Found(_))
                    && let Some(rank) = self.rank(&user)
                {
                    meanings.push((len, rank, user));
                }
            }
        }
        meanings
    }

    fn user_domains(&self) -> BTreeSet<&'a str> {
        let site = self.view.info.site();
        let vouched = site.peers.values().filter_map(|peer| match &peer.vouch {
            Vouch::Domains(domains) => Some(domains),
            Vouch::Any => None,
        });
        let configured = vouched.flatten().chain(&site.home_domains).map(|domain| &**domain);
        let listed = site.people.sites.values().map(|list| &*list.header.users);
        configured.chain(listed).chain(self.source.author.map(|author| author.domain().as_str())).collect()
    }

    fn rank(&self, user: &BareJid) -> Option<Rank> {
        let is_on_authors_site = self.source.author.is_some_and(|author| author.domain() == user.domain());
        if self.takes_part(user) {
            return Some(if is_on_authors_site { Rank::ParticipantOnAuthorsSite } else { Rank::Participant });
        }
        (matches!(self.look_up(user), Lookup::Found(_)) && self.is_open_to(user) && self.is_on_a_site_of_the_room(user))
            .then_some(if is_on_authors_site { Rank::AccountOnAuthorsSite } else { Rank::Account })
    }

    /// Guests and users of other servers must not find out which accounts exist.
    fn look_up(&self, user: &BareJid) -> Lookup<'a> {
        let people = &self.view.info.site().people;
        let may_know = self.source.author.is_some_and(|author| {
            !author.as_str().starts_with(GUEST_PREFIX) && !matches!(people.person(&author.to_bare()), Lookup::Unknown)
        });
        if may_know { people.person(user) } else { Lookup::Unknown }
    }

    fn takes_part(&self, user: &BareJid) -> bool {
        self.view.occupants.of_account(user).any(|occupant| !occupant.hidden)
            || self.view.affiliations.get(user).is_some_and(|row| row.value != Affiliation::Outcast)
                && self.is_open_to(user)
    }

    /// Every occupant sees the result, so a ban counts only when the room notifies the user.
    fn is_open_to(&self, user: &BareJid) -> bool {
        !self.view.info.config().members_only || self.view.affiliation(user) >= Affiliation::Member
    }

    fn is_on_a_site_of_the_room(&self, user: &BareJid) -> bool {
        self.view.info.site().is_home_user(user) || peers_for_user(self.view.info.policy(), user).next().is_some()
    }
}
