//! This site's list of people, and the clients' searches in the lists of all sites (`urn:warren:people:0`).

pub(super) mod namesakes;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::GUEST_PREFIX;
use warren_model::notification::Notification;
use warren_model::people::{List, Lookup, Names, People, clean_name};
use warren_room::search::fold_name;
use warren_store::accounts::{AccountKind, AccountRow};
use warren_xmpp::{Condition, El, ErrorType, IqType, Stanza, error_reply, ns, result_reply};

use self::namesakes::Namesakes;
use super::{Accounts, BANNED, Error, Result, name_of};

const MAX_RESULTS: usize = 50;
const MAX_SEARCH_BYTES: usize = 256;

pub(super) enum Request {
    Sites,
    Search(String),
    /// Even without the list, a user must learn that an invitation's address is mistyped.
    Address(BareJid),
    /// Each address with the nick under which the client shows an account that has no display name.
    Batch(Vec<(BareJid, String)>),
}

/// Parses a request. Only the sessions of an account can address one to it.
pub(super) fn request(iq: &Stanza) -> Option<Request> {
    let payload =
        iq.content.find("people", ns::WARREN_PEOPLE).or_else(|| iq.content.find("sites", ns::WARREN_PEOPLE))?;
    let sender = Jid::from(iq.head.from.as_ref()?.to_bare());
    if iq.head.type_ != IqType::Get || iq.head.to != Some(sender) {
        return None;
    }
    if payload.name == "sites" {
        return Some(Request::Sites);
    }
    let children = payload.children();
    if !children.is_empty() {
        let addresses = children.iter().filter_map(|person| {
            Some((BareJid::new(&person.attr("jid")?).ok()?, person.attr("nick").unwrap_or_default().into_owned()))
        });
        return Some(Request::Batch(addresses.take(MAX_RESULTS + 1).collect()));
    }
    let text = payload.attr("search").unwrap_or_default();
    Some(match BareJid::new(&text) {
        Ok(address) if address.node().is_some() => Request::Address(address),
        _ => Request::Search(text.trim().to_owned()),
    })
}

/// Applies changes of the accounts to this site's list.
pub(super) fn apply(mut names: Names, deleted: &[String], rows: &[AccountRow], unlisted: &BTreeSet<String>) -> Names {
    for user in deleted {
        names.remove(user);
    }
    for row in rows {
        if row.disabled || row.kind == AccountKind::Guest || unlisted.contains(&row.name) {
            names.remove(&row.name);
        } else {
            names.insert(&row.name, &display_name(row));
        }
    }
    names
}

fn display_name(row: &AccountRow) -> String {
    row.display_name.as_deref().map_or_default(clean_name)
}

fn is_guest(account: &BareJid) -> bool {
    account.as_str().starts_with(GUEST_PREFIX)
}

impl Accounts {
    /// Whether `account` may search the accounts.
    pub fn may_list_people(&self, account: &BareJid) -> bool {
        self.current_settings().is_ok_and(|settings| settings.clients.list_accounts) && !is_guest(account)
    }

    /// The names and the people of all sites.
    pub async fn people(&self) -> Arc<People> {
        self.0.host.people().await
    }

    /// Adds the user name to the author of a notification, if another account has that name.
    pub(super) async fn tell_author_apart(&self, notification: Arc<Notification>) -> Result<Arc<Notification>> {
        let Some(sender) = notification.sender.as_ref().filter(|_| !notification.is_anonymous) else {
            return Ok(notification);
        };
        let people = self.people().await;
        let domain = sender.domain().as_str();
        let site = format!(" · {}", clean_name(people.site_name(domain)));
        let nick = notification.author.strip_suffix(&site).unwrap_or(&notification.author);
        let user = name_of(sender);
        let accounts = self.clone();
        let namesakes = self.0.push_reader.run(move |_| accounts.0.namesakes.get(&people)).await?;
        if nick == user || !namesakes.is_shared(nick, &user, domain) {
            return Ok(notification);
        }
        let author = format!("{} · {user}", notification.author);
        Ok(Arc::new(Notification { author, ..Notification::clone(&notification) }))
    }

    /// Returns an erased account to the list, because its user has logged in again.
    pub(super) async fn relist(&self, account: &BareJid) {
        let user = name_of(account);
        let is_absent = self.0.progress.borrow().people.as_ref().is_some_and(|names| names.get(&user).is_none());
        if is_absent && !is_guest(account) {
            // A failure has been logged, and the next login retries.
            drop(self.write(move |tx| Ok(tx.relist(&user)?)).await);
        }
    }

    /// Returns the reply to `iq`.
    pub(super) async fn list_people(&self, account: &BareJid, iq: &Stanza, request: Request) -> Result<Option<Bytes>> {
        let forbid = |reason| Ok(error_reply(&iq.head, None, ErrorType::Auth, Condition::Forbidden, Some(reason)));
        if self.is_banned(account).await? {
            return forbid(BANNED);
        }
        let people = self.people().await;
        let accounts = self.clone();
        let lists = people.clone();
        let namesakes = self.0.readers.run(move |_| accounts.0.namesakes.get(&lists)).await?;
        let reader = Reader { people, namesakes, account: account.clone(), may_list: self.may_list_people(account) };
        let payload = match request {
            Request::Sites => reader.sites(),
            Request::Address(address) if !is_guest(account) && address.domain() == account.domain() => {
                // The list may lack an account that another node has just created.
                let user = name_of(&address);
                let row = self.read(move |db| Ok(db.account(&user)?)).await?.filter(|row| !row.disabled);
                results(row.map(|row| reader.person(&row.name, address.domain().as_str(), &display_name(&row), "")))
            }
            Request::Address(address) if !is_guest(account) => {
                let is_unknown = reader.people.person(&address) == Lookup::Unknown;
                results(reader.look_up(&address, "")).attr_opt("unknown", is_unknown.then_some("true"))
            }
            Request::Batch(addresses) if reader.may_list => {
                if addresses.len() > MAX_RESULTS {
                    return Err(Error::Invalid(format!("look up at most {MAX_RESULTS} people at a time")));
                }
                results(addresses.iter().filter_map(|(address, nick)| reader.look_up(address, nick)))
            }
            Request::Search(text) if reader.may_list => {
                if text.len() > MAX_SEARCH_BYTES {
                    return Err(Error::Invalid(format!("search for at most {MAX_SEARCH_BYTES} bytes")));
                }
                // A large fleet takes milliseconds, which is too long for the thread of the accounts.
                self.0.readers.run(move |_| reader.search(&text)).await?
            }
            _ => return forbid("you may not list the people of this service: enter an address instead"),
        };
        Ok(result_reply(&iq.head, Some(payload)))
    }
}

fn results(people: impl IntoIterator<Item = El>) -> El {
    El::ns("people", ns::WARREN_PEOPLE).children(people)
}

/// How well a person matches a search, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    UserName,
    StartOfWord,
    Substring,
}

fn match_name(name: &str, folded_search: &str) -> Option<Match> {
    let name = fold_name(name);
    let starts_word = |at: usize| at == 0 || name[..at].ends_with(' ');
    name.match_indices(folded_search)
        .map(|(at, _)| if starts_word(at) { Match::StartOfWord } else { Match::Substring })
        .min()
}

/// The lists as one account may see them.
struct Reader {
    people: Arc<People>,
    namesakes: Arc<Namesakes>,
    account: BareJid,
    may_list: bool,
}

impl Reader {
    fn is_own(&self, list: &List) -> bool {
        *list.header.users == *self.account.domain().as_str()
    }

    fn sites(&self) -> El {
        let visible = self.people.sites.iter().filter(|(_, list)| self.is_own(list) || !is_guest(&self.account));
        El::ns("sites", ns::WARREN_PEOPLE).children(visible.map(|(rooms, list)| {
            let site = El::new("site").attr("rooms", rooms).attr("users", &list.header.users);
            site.attr_opt("name", list.header.name.as_ref()).attr_opt("self", self.is_own(list).then_some("true"))
        }))
    }

    fn person(&self, user: &str, domain: &str, name: &str, nick: &str) -> El {
        let shown = if name.is_empty() { nick } else { name };
        let is_namesake = self.may_list && !shown.is_empty() && self.namesakes.is_shared(shown, user, domain);
        El::new("person")
            .attr("jid", format!("{user}@{domain}"))
            .attr_opt("name", (self.may_list && !name.is_empty()).then_some(name))
            .attr_opt("namesake", is_namesake.then_some(shown))
            .attr_opt("site", (domain != self.account.domain().as_str()).then(|| self.people.site_name(domain)))
    }

    fn look_up(&self, address: &BareJid, nick: &str) -> Option<El> {
        let Lookup::Found(name) = self.people.person(address) else { return None };
        Some(self.person(&name_of(address), address.domain().as_str(), name, nick))
    }

    fn search(&self, text: &str) -> El {
        let exact = text.to_lowercase();
        let folded = fold_name(text);
        let mut found = Vec::new();
        for list in self.people.sites.values() {
            for (user, name) in list.names.people() {
                let quality = if user == exact {
                    Some(Match::UserName)
                } else if folded.is_empty() {
                    (user.contains(text) || name.contains(text)).then_some(Match::Substring)
                } else {
                    [user, name].into_iter().filter_map(|name| match_name(name, &folded)).min()
                };
                found.extend(quality.map(|quality| (quality, !self.is_own(list), user, &*list.header.users, name)));
            }
        }
        found.sort_unstable();
        let people =
            found.iter().take(MAX_RESULTS).map(|&(_, _, user, domain, name)| self.person(user, domain, name, ""));
        results(people).attr_opt("more", (found.len() > MAX_RESULTS).then_some("true"))
    }
}
