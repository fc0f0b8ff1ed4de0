//! The accounts of direct users: logins, groups, guest links and the data that clients keep on an account.
//!
//! [`Accounts`] is the handle that the client listeners, the web routes and the administration API use. The store is
//! the only shared state. Each node polls it for changed accounts (`sync`), and then updates the groups of its rooms
//! (`directory`) and the sessions that are connected to it (`online`). Read positions take a cheaper path (`positions`).
//!
//! SQL and password hashing run on worker threads (`pool`), and everything else on the `accounts` thread or in the
//! caller's task. The event loop only receives the groups.

mod account_links;
mod admins;
mod bans;
mod blocklists;
mod conversations;
mod creators;
mod credentials;
mod data;
mod deletion;
mod destroyed_rooms;
mod directory;
mod files;
mod guests;
mod inbox;
mod invitations;
mod known_networks;
mod links;
mod login;
mod manage;
mod memberships;
mod names;
mod oidc;
mod online;
mod people;
mod phones;
mod pool;
mod positions;
mod push;
mod queues;
mod scram;
mod self_service;
mod single_bookmark;
mod sync;
#[cfg(test)]
mod tests;
mod throttle;
mod unknown_groups;
mod webhooks;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use futures::future::BoxFuture;
use jid::{BareJid, DomainPart, NodePart};
use tokio::runtime;
use tokio::sync::{Notify, OnceCell, oneshot, watch};
use tokio::time::timeout;
use warren_admin::ErrorKind;
pub use warren_crds::password::MIN_PASSWORD_CHARS;
pub use warren_gateway::account::Avatar;
use warren_model::clock_guard::Reading;
use warren_model::notification::{PageReached, PageReport};
use warren_model::people::{Names, People};
use warren_model::phone::Phones;
use warren_model::push::Push;
use warren_model::{Blocklists, ClientSettings, ClientsConfig, GUEST_PREFIX, Groups, Guests, Secret, UnixMs};
use warren_os::entropy;
pub use warren_store::accounts::{AccountKind, AccountLinkRow, LinkPurpose};
use warren_store::accounts::{AccountRow, AccountStore, Snapshot, Transaction};
use warren_store::files::FileStore;
use warren_store::{BulkSpace, StoreError};
use warren_xmpp::Stanza;

pub use self::account_links::{LinkTerms, end_declared_link, new_link_url};
pub use self::admins::is_admin;
pub use self::bans::BANNED;
pub use self::credentials::AppPassword;
pub use self::data::MAX_BOOKMARKS_BY_USERS;
pub use self::deletion::ReservedName;
pub use self::files::{encode_file_name, safe_file_name};
pub use self::guests::GuestLink;
pub use self::inbox::erase_waiting_copies;
pub use self::login::Exchange;
pub use self::manage::{count_data, erase_data};
pub use self::names::{WARNING_LABEL, derive_nick, suggest_username};
pub use self::oidc::{DueRefresh, OidcLogin, Refresh, RetryBounds, TokenFate};
use self::online::Online;
pub use self::phones::{CheckedPhones, PhoneNews};
use self::pool::Pool;
pub use self::push::{PAGE_RETRY_DELAY, Receipt, is_secret_item};
pub use self::self_service::BrowserSession;
use self::throttle::Throttle;
pub use self::unknown_groups::{UnknownGroup, UnknownGroups};
pub use self::webhooks::{ListedWebhook, new_webhook_token};

const READER_COUNT: usize = 2;
/// More threads would let a flood of logins take the CPU away from the rooms.
const HASHER_COUNT: usize = 2;
/// The longest name of a new account.
const MAX_NAME_BYTES: usize = 64;
/// How long a call waits for this node to apply a change to the configuration or the accounts.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
/// The time allowed at shutdown for storing the queued offline messages, and again for the throttle's exemptions.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a call failed. The text is fit to show to the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request is malformed, or exceeds a limit.
    #[error("{0}")]
    Invalid(String),
    /// The account, credential or link does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The name belongs to another account.
    #[error("{0}")]
    Conflict(String),
    /// The account does not exist, or the password is wrong.
    #[error("the user name or the password is wrong")]
    NotAuthorized,
    /// An administrator has disabled the account, or its kind of login.
    #[error("{0}")]
    Disabled(String),
    /// The account or the link is no longer valid.
    #[error("{0}")]
    Expired(String),
    /// A rate limit was exceeded.
    #[error("{0}")]
    Throttled(String),
    /// The store failed or the node is overloaded. A change may still have taken effect.
    #[error("{0}")]
    Unavailable(String),
}

impl Error {
    fn overloaded() -> Self {
        Self::Unavailable("the service is overloaded: try again".to_owned())
    }
}

/// The details go only to the log, because the caller may be unauthenticated.
impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        tracing::warn!(%error, "cannot access the accounts");
        let text = if error.is_full() {
            "the service's store is full: its administrator must free up space"
        } else {
            "the service cannot reach its database: try again later"
        };
        Self::Unavailable(text.to_owned())
    }
}

impl From<Error> for warren_admin::Error {
    fn from(error: Error) -> Self {
        let kind = match error {
            Error::NotFound(_) => ErrorKind::NotFound,
            Error::Unavailable(_) | Error::Throttled(_) => ErrorKind::Unavailable,
            _ => ErrorKind::Invalid,
        };
        Self::new(kind, error.to_string())
    }
}

type Result<T, E = Error> = std::result::Result<T, E>;

/// An account, without its credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The localpart of `jid`.
    pub name: String,
    /// The account's address.
    pub jid: BareJid,
    /// How the account was created.
    pub kind: AccountKind,
    /// The name that the identity provider reported, or that the user chose.
    pub display_name: Option<String>,
    /// The groups of which the account is a member.
    pub groups: BTreeSet<String>,
    /// The only room that an invited guest may use.
    pub room: Option<BareJid>,
    /// When the account was created.
    pub created_at: UnixMs,
    /// The id of the password that [`Accounts::password_login`] has checked. It is `None` in all other results.
    password_id: Option<u64>,
}

impl Account {
    fn new(row: &AccountRow, config: &ClientsConfig) -> Result<Self> {
        Ok(Self {
            name: row.name.clone(),
            jid: address(&row.name, config)?,
            kind: row.kind,
            display_name: row.display_name.clone(),
            groups: row.groups.clone(),
            room: row.room.clone(),
            created_at: row.created_at,
            password_id: None,
        })
    }
}

/// A generated password or token, in characters that are safe in URLs and cookies. Only its hashes are stored.
#[derive(Clone, PartialEq, Eq)]
pub struct Token(String);

impl Token {
    /// The secret text.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}

/// The parts of the node on which the accounts act. No method may block.
pub trait Host: Send + Sync {
    /// Sends a stanza to the session on this node that its `to` names, or to all of an account's sessions here.
    fn send_to_session(&self, stanza: Bytes);
    /// Sends the response to a stanza that came from a room.
    fn send_to_room(&self, stanza: Bytes);
    /// Passes a session's stanza on to the room of a conversation, which acknowledges it.
    fn forward(&self, stanza: Stanza);
    /// Queues a notification for a push service. A page comes with a receipt.
    fn push(&self, push: Push, receipt: Option<Receipt>);
    /// Tells a room that its page has reached some devices.
    fn report_page_reached(&self, reached: PageReached) -> BoxFuture<'_, ()>;
    /// Passes the outcome of a page to its room.
    fn report_page(&self, room: BareJid, report: PageReport) -> BoxFuture<'_, ()>;
    /// Counts a notification whose recipients could not be looked up.
    fn count_dropped_notification(&self);
    /// Reports how long the oldest unfinished request has been waiting.
    fn report_request_delay(&self, delay: Duration);
    /// The node's clocks, checked for jumps.
    fn read_clock(&self) -> Reading;
    /// Ends the sessions on this node that logged in to `account` with `credential`.
    fn disconnect(&self, account: &BareJid, credential: u64, reason: &str);
    /// Reports the rooms beyond [`MAX_BOOKMARKS_BY_USERS`], in place of the previous report.
    fn report_omitted_bookmarks(&self, rooms: Vec<BareJid>);
    /// Reports the accounts of [`Accounts::has_lost_topic`], in place of the previous report.
    fn report_lost_topics(&self, names: BTreeSet<String>);
    /// Reports the groups that rooms name and that no account has, in place of the previous report.
    fn report_unknown_groups(&self, groups: UnknownGroups);
    /// Reports whose shared phones are confirmed, in place of the previous report.
    fn report_phones(&self, phones: CheckedPhones);
    /// Passes the phones that have changed in the store to the node, or all of them if `is_complete`.
    fn exchange_phones(&self, phones: Phones, is_complete: bool) -> BoxFuture<'_, PhoneNews>;
    /// Passes the groups to this node's rooms.
    fn set_groups(&self, groups: Arc<Groups>) -> BoxFuture<'_, ()>;
    /// Passes this site's people to the node, or `None` if the site no longer has accounts.
    fn set_people(&self, names: Option<Names>) -> BoxFuture<'_, ()>;
    /// The people of this site and of the others.
    fn people(&self) -> BoxFuture<'_, Arc<People>>;
    /// Passes the blocklists to this node's rooms and sessions.
    fn set_blocklists(&self, lists: Arc<Blocklists>) -> BoxFuture<'_, ()>;
}

/// The database that holds the accounts.
pub trait Database {
    /// Returns a new connection, which is opened on first use.
    fn connect(&self) -> Result<AccountStore, StoreError>;
    /// Like [`Self::connect`], for the files.
    fn connect_files(&self) -> anyhow::Result<FileStore>;
    /// Whether other nodes may use the database.
    fn is_shared(&self) -> bool;
}

/// The handle to the accounts. Its asynchronous methods work on any runtime that has timers.
#[derive(Clone)]
pub struct Accounts(Arc<Shared>);

struct Shared {
    host: Arc<dyn Host>,
    settings: watch::Receiver<Option<Arc<ClientSettings>>>,
    /// Whether other nodes may use the store.
    is_clustered: bool,
    readers: Pool<AccountStore>,
    writer: Pool<AccountStore>,
    /// A separate queue, so that a flood of requests cannot delay a revocation.
    poller: Pool<AccountStore>,
    /// A separate queue, so that notifications cannot delay a login.
    push_reader: Pool<AccountStore>,
    /// A separate queue, so that read positions and other writes cannot delay each other.
    position_writer: Pool<AccountStore>,
    file_readers: Pool<FileStore>,
    file_writer: Pool<FileStore>,
    /// What is left for the writes that a store refuses first when it fills up.
    space: BulkSpace,
    hashers: Pool<()>,
    site_key: OnceCell<Secret>,
    throttle: Mutex<Throttle>,
    /// Signals that the throttle may have exemptions to store.
    logged_in: Notify,
    online: Mutex<Online>,
    queues: queues::Queues,
    positions: positions::Pending,
    push: push::State,
    conversation_limiters: conversations::Limiters,
    namesakes: people::namesakes::Cache,
    /// Starts the next poll at once.
    wake: Notify,
    progress: watch::Sender<sync::Progress>,
}

/// Owns the threads of the accounts. Dropping it stops them and closes their connections to the store.
pub struct Threads {
    accounts: Accounts,
    main: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.main.take() {
            drop(stop);
            // The panic hook has already reported a panic.
            drop(thread.join());
        }
        let Shared {
            readers, writer, poller, push_reader, position_writer, file_readers, file_writer, hashers, ..
        } = &*self.accounts.0;
        [readers, writer, poller, push_reader, position_writer].into_iter().for_each(Pool::stop);
        [file_readers, file_writer].into_iter().for_each(Pool::stop);
        hashers.stop();
    }
}

impl Accounts {
    /// Starts the threads. They connect to the store, which must already be migrated, only while `settings` is set.
    /// `receive` runs on the `accounts` thread, and passes it the stanzas that rooms address to accounts.
    pub fn start<F: Future<Output = ()> + Send + 'static>(
        store: &impl Database,
        settings: watch::Receiver<Option<Arc<ClientSettings>>>,
        host: Arc<dyn Host>,
        receive: impl FnOnce(Self) -> F,
    ) -> anyhow::Result<(Self, Threads)> {
        let cannot_start = "cannot start the threads of the accounts";
        let connections = |name, count| {
            let stores = (0..count).map(|_| store.connect()).collect::<Result<Vec<_>, _>>()?;
            Pool::start(name, stores).context(cannot_start)
        };
        let file_connections = |name, count| {
            let stores = (0..count).map(|_| store.connect_files()).collect::<Result<Vec<_>, _>>()?;
            Pool::start(name, stores).context(cannot_start)
        };
        let runtime = runtime::Builder::new_current_thread().enable_time().build().context(cannot_start)?;
        let accounts = Self(Arc::new(Shared {
            host,
            settings,
            is_clustered: store.is_shared(),
            readers: connections("account-reader", READER_COUNT)?,
            writer: connections("account-writer", 1)?,
            poller: connections("account-poller", 1)?,
            push_reader: connections("push-reader", 1)?,
            position_writer: connections("position-writer", 1)?,
            file_readers: file_connections("file-reader", READER_COUNT)?,
            file_writer: file_connections("file-writer", 1)?,
            space: store.connect_files()?.space(),
            hashers: Pool::start("password-hasher", vec![(); HASHER_COUNT]).context(cannot_start)?,
            site_key: OnceCell::new(),
            throttle: Mutex::default(),
            logged_in: Notify::new(),
            online: Mutex::default(),
            queues: queues::Queues::new(runtime.handle().clone()),
            positions: positions::Pending::default(),
            push: push::State::new(runtime.handle().clone()),
            conversation_limiters: conversations::Limiters::default(),
            namesakes: people::namesakes::Cache::default(),
            wake: Notify::new(),
            progress: watch::Sender::default(),
        }));
        runtime.spawn(sync::follow_changes(accounts.clone()));
        runtime.spawn(sync::delete_expired(accounts.clone()));
        runtime.spawn(destroyed_rooms::delete_bookmarks(accounts.clone()));
        runtime.spawn(inbox::delete_outdated(accounts.clone()));
        runtime.spawn(known_networks::store_after_logins(accounts.clone()));
        runtime.spawn(receive(accounts.clone()));
        runtime.spawn(positions::serve(accounts.clone()));
        runtime.spawn(push::send_reports(accounts.clone()));
        runtime.spawn(queues::report_delay(accounts.clone()));
        let (stop, stopped) = oneshot::channel();
        let stopping = accounts.clone();
        let run = move || {
            runtime.block_on(async {
                drop(stopped.await);
                if timeout(STOP_TIMEOUT, stopping.flush()).await.is_err() {
                    tracing::warn!("stopping before all read positions and messages for offline users are stored");
                }
                drop(timeout(STOP_TIMEOUT, stopping.store_exemptions()).await);
            });
        };
        let thread = thread::Builder::new().name("accounts".to_owned()).spawn(run).context(cannot_start)?;
        Ok((accounts.clone(), Threads { accounts, main: Some((stop, thread)) }))
    }

    /// A random key that is the same on all nodes and across restarts.
    pub async fn site_key(&self) -> Result<[u8; 32]> {
        let load = async || {
            let candidate = Secret(random()?);
            self.write(move |tx| Ok(tx.site_key_or(candidate))).await
        };
        Ok(self.0.site_key.get_or_try_init(load).await?.0)
    }

    /// The address of the web client, if it is on.
    pub fn public_url(&self) -> Result<Option<String>> {
        Ok(self.current_settings()?.clients.public_url.clone())
    }

    fn current_settings(&self) -> Result<Arc<ClientSettings>> {
        self.0.settings.borrow().clone().ok_or_else(|| {
            Error::Invalid("the service has no accounts, because its MucService does not set spec.clients".to_owned())
        })
    }

    /// The configuration, after the accounts that it declares have been stored.
    async fn settings(&self) -> Result<Arc<ClientSettings>> {
        self.await_progress(|progress| self.current_settings().map_or(true, |now| progress.has_applied(&now))).await?;
        self.current_settings()
    }

    async fn await_progress(&self, is_reached: impl FnMut(&sync::Progress) -> bool) -> Result<()> {
        let mut progress = self.0.progress.subscribe();
        match timeout(SYNC_TIMEOUT, progress.wait_for(is_reached)).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(Error::Unavailable("the service cannot read its accounts: try again later".to_owned())),
        }
    }

    /// Waits until the rooms know of the change with this `version`, so that a join that follows is admitted. Other
    /// nodes do not confirm it, but normally poll twice in the time that they get.
    async fn await_rooms(&self, version: u64) -> Result<()> {
        self.await_progress(|progress| progress.version() >= version).await?;
        if self.0.is_clustered {
            tokio::time::sleep(2 * sync::POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn read<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Snapshot<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.0.readers.run(move |store| store.read(job)).await?
    }

    async fn write<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Transaction<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let value = self.0.writer.run(move |store| store.write(job)).await??;
        self.0.wake.notify_one();
        Ok(value)
    }

    /// Refuses a write of a guest, or on an outsider's behalf, if it would take the space that the store keeps for messages.
    fn take_space(&self, bytes: usize) -> Result<()> {
        if self.0.space.take(bytes as u64) {
            return Ok(());
        }
        Err(Error::Throttled("the service's store is too full: tell its administrator".to_owned()))
    }

    fn online(&self) -> MutexGuard<'_, Online> {
        self.0.online.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn throttle(&self) -> MutexGuard<'_, Throttle> {
        self.0.throttle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn random<const N: usize>() -> Result<[u8; N]> {
    entropy::bytes().map_err(|error| Error::Unavailable(error.to_string()))
}

fn address(name: &str, config: &ClientsConfig) -> Result<BareJid> {
    let jid = DomainPart::new(&config.domain).and_then(|domain| domain.with_node_str(name));
    jid.map_err(|error| Error::Invalid(format!("{name:?} is not a valid account name: {error}")))
}

fn name_of(account: &BareJid) -> String {
    account.node().map_or_default(|name| name.as_str().to_owned())
}

/// Normalises what a user typed as an account's name, which may also be its whole address.
fn parse_name(text: &str, config: &ClientsConfig) -> Result<String> {
    let localpart = text.rsplit_once('@').filter(|(_, domain)| domain.eq_ignore_ascii_case(&config.domain));
    let typed = localpart.map_or(text, |(localpart, _)| localpart);
    let name = NodePart::new(typed).map_err(|_| {
        let example = suggest_username(typed).unwrap_or_else(|| "ann.lee".to_owned());
        Error::Invalid(format!("{text:?} is not a username: use one word, such as {example}"))
    })?;
    Ok(name.as_str().to_owned())
}

/// Like [`parse_name`], but also refuses the names that a new account may not have.
fn parse_new_name(text: &str, config: &ClientsConfig) -> Result<String> {
    let name = parse_name(text, config)?;
    // Webhooks post under names with `#`, and `*` is a wildcard in a room's bans.
    if name.starts_with(GUEST_PREFIX) || name.contains(['#', '*']) || name.len() > MAX_NAME_BYTES {
        return Err(Error::Invalid(format!(
            "the account name {name:?} is not allowed: use at most {MAX_NAME_BYTES} bytes, without # or *, and do not \
             start with {GUEST_PREFIX}"
        )));
    }
    Ok(name)
}

fn existing(db: &mut Snapshot<'_>, name: &str) -> Result<AccountRow> {
    db.account(name)?.ok_or_else(|| Error::NotFound(format!("there is no account {name}")))
}

/// Checks that an account may log in, stay connected and belong to its groups.
fn check_active(row: &AccountRow, config: &ClientsConfig, now: UnixMs) -> Result<()> {
    let is_offered = match row.kind {
        AccountKind::Local | AccountKind::Declared => true,
        AccountKind::Oidc => config.oidc.as_ref().is_some_and(|oidc| row.issuer.as_ref() == Some(&oidc.issuer)),
        AccountKind::Guest => config.guests == Guests::Open || config.guests == Guests::Invited && row.room.is_some(),
    };
    if row.disabled {
        Err(Error::Disabled("the account is disabled: contact the service's administrator".to_owned()))
    } else if !is_offered {
        Err(Error::Disabled("the service no longer offers this kind of login".to_owned()))
    } else if row.valid_until.is_none_or(|until| now < until) {
        Ok(())
    } else if row.kind == AccountKind::Guest {
        Err(Error::Expired("the guest access has expired".to_owned()))
    } else if phones::is_stand_in(row) {
        Err(Error::Expired("the person gets pages here, and has logged in only on an equal site".to_owned()))
    } else {
        Err(Error::Expired("the identity provider no longer confirms the account: log in with a browser".to_owned()))
    }
}
