//! The I/O for the data of accounts: loading it, answering IQs, and storing and delivering offline messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, FullJid, Jid};
use sha2::{Digest, Sha256};
use warren_gateway::account::{self, AccountData, Change, Collection, Needs, OfflineMessage, SingleItem};
use warren_gateway::{Login, Reachability};
use warren_model::{Affiliation, ClientSettings, GUEST_PREFIX};
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{AccountRow, AccountStore, BookmarkedRoom, InboxRow, ItemRow, Snapshot, Transaction};
use warren_xmpp::{Condition, ErrorType, Kind, Stanza, error_reply, result_reply};

use super::blocklists::{self, blocks};
use super::conversations::Inquiry;
use super::credentials::is_valid;
use super::online::Loaded;
use super::pool::Pool;
use super::queues::{Job, WRITE_COST};
use super::{
    Accounts, Error, Result, address, check_active, existing, guests, inbox, memberships, name_of, people, phones, push,
};

const MAX_GUEST_DATA_BYTES: usize = 64 << 10;
/// An anonymous guest's data is held in memory.
const MAX_ANONYMOUS_DATA_BYTES: usize = 8 << 10;
const MAX_MESSAGE_BYTES: usize = 48 << 10;
/// Anybody in a room can cause a waiting message, so a store that fills up refuses the larger ones.
const ALWAYS_STORED_BYTES: usize = 2 << 10;

/// The calls from the client listeners. None of them blocks.
impl Accounts {
    /// Registers a session that has bound its resource.
    pub fn session_bound(&self, session: &FullJid, login: &Login) {
        let mut online = self.online();
        let is_unchecked = online.add_login(&login.account, login.credential, Duration::ZERO);
        online.set_connected(&session.to_bare());
        if is_unchecked {
            if self.0.queues.has_room() {
                self.enqueue(&login.account, Job::Reload);
            } else {
                online.disconnect(&login.account, "the service is overloaded: try again", &*self.0.host);
            }
        }
    }

    /// Records what the gateway reports about an account's sessions, and delivers stored messages once one is available.
    pub fn set_reachability(&self, account: &BareJid, reachability: Reachability) {
        self.online().set_reachability(account, reachability);
        self.schedule_messages(account);
    }

    /// Sends a session the last published items of the nodes to which it has just subscribed.
    pub fn send_last_published(&self, session: &FullJid, nodes: &[&str]) {
        self.online().send_last_published(session, nodes, &*self.0.host);
    }

    /// Adds the hash of the sender's avatar to a presence.
    pub fn stamp_presence(&self, presence: &mut Stanza) {
        self.online().stamp_presence(presence);
    }

    /// Handles an IQ request for an account's bare JID, or a message that no session has received.
    pub fn receive(&self, stanza: Stanza) {
        let (Some(from), Some(account)) = (&stanza.head.from, stanza.head.to.as_ref().map(Jid::to_bare)) else {
            return;
        };
        // A room has only one inquiry outstanding, and the rooms limit invitations, so those need no rate limit.
        if stanza.head.kind() == Kind::Iq
            && Inquiry::parse(&stanza).is_none()
            && self.message_to_resend(&stanza).is_none()
            && self.inviting_room(&stanza).is_none()
        {
            let needs = Needs::of(&stanza);
            let is_search = people::request(&stanza).is_some();
            if needs == Needs::Nothing && !is_search {
                return self.respond(&stanza, account::handle(&AccountData::default(), &stanza, 0).reply);
            }
            let requester = if is_from_session(&stanza) { from.to_bare().into() } else { from.clone() };
            let cost =
                if needs == Needs::Write || is_search { WRITE_COST } else { 1 } + (stanza.content.bytes().len() >> 10);
            if !self.0.queues.admit(&requester, cost) {
                return self
                    .refuse(&stanza, &Error::Throttled("too many requests for account data: slow down".to_owned()));
            }
            if needs == Needs::Write
                && name_of(&account).starts_with(GUEST_PREFIX)
                && self.online().transient_data(&account).is_none()
                && let Err(error) = self.take_space(stanza.content.bytes().len())
            {
                return self.refuse(&stanza, &error);
            }
        }
        if !self.0.queues.has_room() {
            return self.refuse(&stanza, &Error::overloaded());
        }
        let job = match (stanza.head.kind(), SingleItem::of(&stanza)) {
            (Kind::Iq, Some(SingleItem::Position(chat))) if self.online().transient_data(&account).is_none() => {
                Job::Position(chat, stanza)
            }
            (Kind::Iq, _) => Job::Request(stanza),
            _ => Job::Message(stanza),
        };
        self.enqueue(&account, job);
    }
}

impl Accounts {
    /// Starts following an account for a client that has just authenticated, and has `bind_timeout` to bind a session.
    pub(super) async fn watch(&self, account: &BareJid, credential: u64, bind_timeout: Duration) -> Result<()> {
        // Register first. A revocation is then seen either by this read or by the next poll.
        self.online().add_login(account, credential, clock::boot() + bind_timeout);
        self.reload(account, &self.0.readers).await?;
        if self.online().has_login(account, credential) { Ok(()) } else { Err(Error::NotAuthorized) }
    }

    /// Brings the sessions of an account up to date with the store.
    pub(super) async fn reload(&self, account: &BareJid, connections: &Pool<AccountStore>) -> Result<()> {
        let settings = self.current_settings()?;
        if self.online().transient_data(account).is_some() {
            if let Err(error) = guests::check_open(&settings.clients) {
                self.online().disconnect(account, &error.to_string(), &*self.0.host);
            }
            return Ok(());
        }
        let key = account.clone();
        let loaded = connections.run(move |store| store.read(|db| load(db, &key, &settings))).await??;
        self.online().update(account, &loaded, &*self.0.host);
        self.schedule_messages(account);
        Ok(())
    }

    pub(super) async fn answer(&self, account: &BareJid, iq: &Stanza) -> Result<()> {
        if let Some(request) = people::request(iq) {
            self.respond(iq, self.list_people(account, iq, request).await?);
            return Ok(());
        }
        if let Some(inquiry) = Inquiry::parse(iq) {
            let verdict = self.answer_inquiry(inquiry).await?;
            self.respond(iq, result_reply(&iq.head, Some(verdict.to_element())));
            return Ok(());
        }
        if let Some(message) = self.message_to_resend(iq) {
            let verdict = self.resend(message).await?;
            self.respond(iq, result_reply(&iq.head, Some(verdict.to_element())));
            return Ok(());
        }
        if let Some(room) = self.inviting_room(iq) {
            self.record_invitation(account, room).await?;
            self.respond(iq, result_reply(&iq.head, None));
            return Ok(());
        }
        let transient = self.online().transient_data(account).cloned();
        if let Some(mut data) = transient {
            let outcome = account::handle(&data, iq, MAX_ANONYMOUS_DATA_BYTES);
            if changes_blocklist(&outcome.changes) {
                let text = "an anonymous guest has no blocklist: log in with an account";
                self.respond(iq, error_reply(&iq.head, None, ErrorType::Cancel, Condition::NotAllowed, Some(text)));
                return Ok(());
            }
            outcome.changes.into_iter().for_each(|change| data.apply(change));
            self.online().set_transient_data(account, data, &*self.0.host);
            self.respond(iq, outcome.reply);
            return Ok(());
        }
        if let Some(SingleItem::Bookmark(room)) = SingleItem::of(iq) {
            self.respond(iq, self.write_bookmark(account, room, iq).await?);
            return Ok(());
        }
        let (settings, name, needs) = (self.current_settings()?, name_of(account), Needs::of(iq));
        let limit = max_data_bytes(&name, &settings);
        let owner = account.clone();
        let requester = iq.head.from.clone();
        let data = self.read(move |db| {
            if requester.map_or(Ok(false), |from| blocks(db, &owner, &from))? {
                return Err(Error::NotFound("this user does not answer your requests".to_owned()));
            }
            if needs == Needs::Positions {
                return Ok(data_of(db.items_in(&name_of(&owner), Collection::Displayed.name())?));
            }
            match db.account(&name_of(&owner))? {
                Some(row) => load_data(db, &row, &settings, needs != Needs::Items),
                None => Ok(AccountData::default()),
            }
        });
        let account::Outcome { reply, changes } = account::handle(&data.await?, iq, limit);
        if changes.is_empty() {
            self.respond(iq, reply);
            return Ok(());
        }
        let is_blocklist = changes_blocklist(&changes);
        let is_block = is_blocklist && changes.iter().any(|change| change.payload.is_some());
        let version = self.write(move |tx| {
            existing(tx, &name)?;
            store_changes(tx, &name, changes)?;
            if is_block {
                blocklists::check_guest_limit(tx, &name)?;
            }
            Ok(tx.next_id())
        });
        let version = version.await?;
        // The client may send its presence as soon as it has the reply, and that needs the new avatar's hash. If this
        // fails, the next poll repeats it.
        drop(self.reload(account, &self.0.readers).await);
        if is_blocklist {
            self.respond_when_applied(version, iq, reply);
        } else {
            self.respond(iq, reply);
        }
        Ok(())
    }

    /// Responds once the rooms know of the change with this `version`. The account's other jobs go on.
    fn respond_when_applied(&self, version: u64, request: &Stanza, response: Option<Bytes>) {
        let accounts = self.clone();
        let mut waiting = Stanza::new(request.head.clone(), request.content.clone());
        waiting.ack = request.ack.share();
        tokio::spawn(async move {
            // The change is stored, so a later poll applies it even after a timeout.
            drop(accounts.await_rooms(version).await);
            accounts.respond(&waiting, response);
        });
    }

    /// Stores a message until its recipient connects. A message for an account that does not exist is dropped without
    /// an error, which would reveal that.
    pub(super) async fn store_message(&self, stanza: &Stanza) -> Result<()> {
        let now = self.0.host.read_clock().now.wall;
        let Some(message) = OfflineMessage::new(stanza, now) else { return Ok(()) };
        if message.stanza.len() > MAX_MESSAGE_BYTES {
            return Err(Error::Invalid(format!("a message for an offline user may have {MAX_MESSAGE_BYTES} bytes")));
        }
        let max = self.current_settings()?.clients.limits.max_offline_messages as usize;
        let (account, topic) = (name_of(&message.account), Sha256::digest(&message.topic).to_vec());
        if message.stanza.len() > ALWAYS_STORED_BYTES || account.starts_with(GUEST_PREFIX) {
            self.take_space(message.stanza.len())?;
        }
        let room = inbox::source_room(stanza);
        self.write(move |tx| {
            if tx.account(&account)?.is_none_or(|row| row.disabled) {
                return Ok(());
            }
            let room_id = match room.map(|room| tx.room(&room)).transpose()? {
                // The room has ended since it sent the message.
                Some(None) => return Ok(()),
                stored => stored.flatten().map(|room| room.id),
            };
            let mut others = tx.inbox_topics(&account, message.is_invitation)?;
            others.retain(|other| *other != topic);
            let excess = (others.len() + 1).saturating_sub(max);
            // A notification repeats a message that the room still has, so the oldest one can make way.
            if excess > 0 && (message.is_invitation || max == 0) {
                return Err(Error::Throttled(format!(
                    "the user is offline, and already has {max} such messages waiting"
                )));
            }
            others[..excess].iter().try_for_each(|oldest| tx.delete_message(&account, oldest))?;
            let (id, expires_at) = (tx.next_id(), now.plus(inbox::MESSAGE_LIFETIME));
            let (invitation, stanza) = (message.is_invitation, message.stanza.into());
            Ok(tx.put_message(&InboxRow { account, topic, id, invitation, expires_at, stanza, room_id })?)
        })
        .await
    }

    fn schedule_messages(&self, account: &BareJid) {
        if self.online().awaits_messages(account) && self.0.queues.has_room() {
            self.enqueue(account, Job::DeliverMessages);
        }
    }

    /// Takes the waiting messages out of the store, so that only one node delivers them.
    pub(super) async fn deliver_messages(&self, account: &BareJid) -> Result<()> {
        let name = name_of(account);
        let now = self.0.host.read_clock().expiry_time;
        let recipient = account.clone();
        let settings = self.current_settings()?;
        let messages = self.write(move |tx| {
            let mut current = Vec::new();
            for message in tx.take_inbox(&name, now)? {
                if inbox::is_deliverable(tx, &message, &recipient, &settings)? {
                    current.push(message);
                }
            }
            Ok(current)
        });
        let messages = messages.await?;
        if self.online().is_available(account) {
            for message in messages {
                self.0.host.send_to_session(message.stanza.into());
            }
            return Ok(());
        }
        // The session ended meanwhile.
        self.write(move |tx| Ok(messages.iter().try_for_each(|message| tx.put_message(message))?)).await
    }

    pub(super) fn refuse(&self, stanza: &Stanza, error: &Error) {
        if stanza.head.kind() == Kind::Message {
            tracing::info!(to = stanza.head.to.as_ref().map(Jid::as_str), %error, "cannot store an offline message");
        }
        let (type_, condition) = match error {
            Error::Throttled(_) => (ErrorType::Wait, Condition::ResourceConstraint),
            Error::Unavailable(_) => (ErrorType::Wait, Condition::InternalServerError),
            Error::Invalid(_) => (ErrorType::Modify, Condition::NotAcceptable),
            _ => (ErrorType::Cancel, Condition::ServiceUnavailable),
        };
        self.respond(stanza, error_reply(&stanza.head, None, type_, condition, Some(&error.to_string())));
    }

    /// Finishes a request. Every request must end here, or the client's stream cannot acknowledge it.
    pub(super) fn respond(&self, request: &Stanza, response: Option<Bytes>) {
        match response {
            Some(response) if is_from_session(request) => self.0.host.send_to_session(response),
            Some(response) => self.0.host.send_to_room(response),
            None => {}
        }
        request.ack.acknowledge();
    }
}

fn changes_blocklist(changes: &[Change]) -> bool {
    changes.iter().any(|change| change.collection == Collection::Blocked)
}

/// Whether a stanza for an account comes from the users' domain, and not from a room.
fn is_from_session(stanza: &Stanza) -> bool {
    stanza.head.from.as_ref().map(Jid::domain) == stanza.head.to.as_ref().map(Jid::domain)
}

fn load(db: &mut Snapshot<'_>, account: &BareJid, settings: &ClientSettings) -> Result<Loaded> {
    let (version, now) = (db.meta()?.version, clock::wall());
    let row = db.account(&name_of(account))?.ok_or_else(|| Error::NotFound("the account was deleted".to_owned()));
    let row = match row.and_then(|row| check_active(&row, &settings.clients, now).map(|()| row)) {
        Ok(row) => row,
        Err(error) => {
            return Ok(Loaded {
                version,
                credentials: Err(error),
                data: AccountData::default(),
                member_rooms: BTreeSet::new(),
                has_messages: false,
            });
        }
    };
    let valid = db.credentials(&row.name)?.into_iter().filter(|credential| is_valid(credential, now));
    let valid = valid.map(|credential| (credential.id, credential.expires_at.into_iter().chain(row.valid_until).min()));
    let credentials = Ok(valid.collect());
    Ok(Loaded {
        version,
        credentials,
        data: load_data(db, &row, settings, false)?,
        member_rooms: db.member_rooms(std::slice::from_ref(account))?.into_iter().map(|(_, room)| room).collect(),
        has_messages: db.count_inbox(&row.name)? > 0,
    })
}

pub(super) fn max_data_bytes(name: &str, settings: &ClientSettings) -> usize {
    let limit = settings.clients.limits.account_data_bytes as usize;
    if name.starts_with(GUEST_PREFIX) { limit.min(MAX_GUEST_DATA_BYTES) } else { limit }
}

pub(super) fn store_changes(tx: &mut Transaction<'_>, name: &str, changes: Vec<Change>) -> Result<()> {
    for Change { collection, id, payload } in changes {
        // The changes come from an earlier snapshot, and must not restore a membership that has ended since.
        if collection == Collection::Conversation && tx.item(name, collection.name(), &id)?.is_none() {
            continue;
        }
        let is_choices = collection == Collection::Private && id == push::CHOICES_ID;
        let collection = collection.name().to_owned();
        match payload {
            Some(payload) => tx.put_item(&ItemRow { account: name.to_owned(), collection, id, payload })?,
            None => tx.delete_item(name, &collection, &id)?,
        }
        if is_choices {
            phones::publish::follow_choices(tx, name)?;
        }
    }
    Ok(())
}

/// Lets the limits count the items that `data` lacks.
pub(super) fn load_sizes(db: &mut Snapshot<'_>, name: &str, data: &mut AccountData) -> Result<(), StoreError> {
    for (collection, items, bytes) in db.collection_sizes(name)? {
        if let (Some(collection), Ok(items), Ok(bytes)) =
            (Collection::from_name(&collection), items.try_into(), bytes.try_into())
        {
            data.set_stored_size(collection, items, bytes);
        }
    }
    Ok(())
}

fn data_of(items: Vec<ItemRow>) -> AccountData {
    let mut data = AccountData::default();
    for ItemRow { collection, id, payload, .. } in items {
        if let Some(collection) = Collection::from_name(&collection) {
            data.apply(Change { collection, id, payload: Some(payload) });
        }
    }
    data
}

pub(super) fn load_data(
    db: &mut Snapshot<'_>,
    row: &AccountRow,
    settings: &ClientSettings,
    with_avatar: bool,
) -> Result<AccountData> {
    let mut data = data_of(db.items(&row.name, (!with_avatar).then(|| Collection::AvatarData.name()))?);
    for (room, title) in declared_bookmarks(db, row, settings)? {
        data.declare_bookmark(room, &title);
    }
    for (room, title) in memberships::rooms(db, row, settings)? {
        data.declare_membership(room, &title);
    }
    Ok(data)
}

/// The maximum number of rooms that other users can add to an account's bookmarks. Each costs a join at every login.
pub const MAX_BOOKMARKS_BY_USERS: usize = 30;

/// The rooms beyond that limit. An account that lacks some of the earlier rooms may still get them.
pub(super) fn omitted_bookmarks(rooms: &[BookmarkedRoom]) -> impl Iterator<Item = &BareJid> {
    rooms.iter().filter(|room| room.is_by_user).skip(MAX_BOOKMARKS_BY_USERS).map(|room| &room.jid)
}

/// The rooms that bookmark themselves for an account, with their titles. Guests get only declared ones.
pub(super) fn declared_bookmarks(
    db: &mut Snapshot<'_>,
    row: &AccountRow,
    settings: &ClientSettings,
) -> Result<Vec<(BareJid, String)>> {
    let declared = manifest_bookmarks(db, row, settings)?;
    let mut bookmarks: Vec<_> = declared.into_iter().map(|(room, title)| (room, title.to_owned())).collect();
    let rooms = db.bookmarked_rooms()?;
    if rooms.is_empty() || row.room.is_some() || row.name.starts_with(GUEST_PREFIX) {
        return Ok(bookmarks);
    }
    let user = address(&row.name, &settings.clients)?;
    let mut affiliations = BTreeMap::new();
    // The user's entry overrides the domain's.
    for entry in [BareJid::from_parts(None, user.domain()), user] {
        affiliations.extend(db.bookmarked_affiliations(&entry)?.into_iter().filter(|(_, it)| *it != Affiliation::None));
    }
    let rooms = rooms.into_iter().filter(|room| match affiliations.get(room.jid.as_str()) {
        Some(value) => *value >= Affiliation::Member,
        None => room.audience == warren_model::BookmarkFor::Everybody,
    });
    let (by_users, by_hub): (Vec<_>, Vec<_>) = rooms.partition(|room| room.is_by_user);
    let rooms = by_hub.into_iter().chain(by_users.into_iter().take(MAX_BOOKMARKS_BY_USERS));
    bookmarks.extend(rooms.map(|room| (room.jid, room.title)));
    Ok(bookmarks)
}

/// The bookmarks from FederatedRooms. An invited guest has only the room of its invitation. Other guests are members of
/// no room, so they get the bookmarked rooms that are open to everybody.
fn manifest_bookmarks<'a>(
    db: &mut Snapshot<'_>,
    row: &AccountRow,
    settings: &'a ClientSettings,
) -> Result<Vec<(BareJid, &'a str)>> {
    if let Some(room) = &row.room {
        return Ok(vec![(room.clone(), settings.rooms.get(room).map_or("", |room| &*room.title))]);
    }
    if row.name.starts_with(GUEST_PREFIX) {
        let rooms = settings.rooms.iter().filter(|(_, room)| room.clients.bookmark);
        return Ok(rooms.filter(|(_, room)| room.open).map(|(jid, room)| (jid.clone(), &*room.title)).collect());
    }
    if settings.rooms.is_empty() {
        return Ok(Vec::new());
    }
    let user = address(&row.name, &settings.clients)?;
    let domain = BareJid::from_parts(None, user.domain());
    let undeclared: BTreeMap<_, _> = db.undeclared_affiliations(&user)?.into_iter().collect();
    let mut candidates = settings.rooms.bookmark_candidates(&row.groups, [&user, &domain]);
    candidates.extend(undeclared.keys());
    let rooms = candidates.into_iter().filter_map(|jid| settings.rooms.get_key_value(jid));
    let rooms = rooms.filter(|(_, room)| room.clients.bookmark).filter(|(jid, room)| {
        let own =
            undeclared.get(*jid).filter(|value| **value != Affiliation::None).or_else(|| room.affiliations.get(&user));
        match own.or_else(|| room.affiliations.get(&domain)) {
            Some(Affiliation::Outcast) => false,
            Some(Affiliation::None) | None => {
                room.is_for_everybody || room.clients.groups.keys().any(|group| row.groups.contains(&**group))
            }
            Some(_) => true,
        }
    });
    Ok(rooms.map(|(jid, room)| (jid.clone(), &*room.title)).collect())
}
