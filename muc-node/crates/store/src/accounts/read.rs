//! The queries on the account tables.

use jid::BareJid;
use warren_model::{Affiliation, UnixMs};

use super::{
    AccountKind, AccountLinkRow, AccountRow, Connection, CredentialRow, GuestLinkRow, InboxRow, ItemRow, Meta,
};
use crate::StoreError;
use crate::sql::tables::{Table, names};
use crate::sql::{Columns, Corrupt, Field, Statement, Value};

type Result<T> = std::result::Result<T, StoreError>;

/// Read access to the accounts within one transaction.
pub struct Snapshot<'a> {
    connection: &'a mut dyn Connection,
}

impl<'a> Snapshot<'a> {
    pub(super) fn new(connection: &'a mut dyn Connection) -> Self {
        Self { connection }
    }

    pub(super) fn connection(&mut self) -> &mut dyn Connection {
        self.connection
    }

    pub(super) fn query<T>(
        &mut self,
        statement: Statement<'_>,
        read: impl Fn(&mut Columns) -> std::result::Result<T, Corrupt>,
    ) -> Result<Vec<T>> {
        self.connection.run(statement)?.into_iter().map(|mut columns| Ok(read(&mut columns)?)).collect()
    }

    pub(super) fn select<T: Table, const N: usize>(
        &mut self,
        condition: &str,
        params: [Value<'_>; N],
    ) -> Result<Vec<T>> {
        let sql = format!("SELECT {} FROM {} WHERE {condition}", names(T::COLUMNS), T::NAME);
        self.query(Statement::new(sql, params), T::read)
    }

    pub(super) fn count(&mut self, statement: Statement<'_>) -> Result<u64> {
        Ok(self.query(statement, Columns::get)?.pop().unwrap_or_default())
    }

    /// Reads the change counter and the site key.
    pub fn meta(&mut self) -> Result<Meta> {
        let statement = Statement::new("SELECT version, last_deletion, site_key FROM account_meta WHERE one", []);
        let read = |c: &mut Columns| Ok(Meta { version: c.get()?, last_deletion: c.get()?, site_key: c.get()? });
        self.query(statement, read)?.pop().ok_or_else(|| StoreError::Corrupt("account_meta is empty".to_owned()))
    }

    /// Finds an account by its name.
    pub fn account(&mut self, name: &str) -> Result<Option<AccountRow>> {
        Ok(self.select("name = ?1", [name.into()])?.pop())
    }

    /// Finds an OIDC account by its issuer and subject.
    pub fn account_of_subject(&mut self, issuer: &str, subject: &str) -> Result<Option<AccountRow>> {
        Ok(self.select("issuer = ?1 AND subject = ?2", [issuer.into(), subject.into()])?.pop())
    }

    /// Lists up to `max` accounts whose names sort after `after`.
    pub fn accounts(&mut self, after: &str, max: usize) -> Result<Vec<AccountRow>> {
        self.select("name > ?1 ORDER BY name LIMIT ?2", [after.into(), max.into()])
    }

    /// Lists the names of all accounts.
    pub fn account_names(&mut self) -> Result<Vec<String>> {
        self.query(Statement::new("SELECT name FROM account", []), Columns::get)
    }

    /// Lists all accounts of one kind.
    pub fn accounts_of_kind(&mut self, kind: AccountKind) -> Result<Vec<AccountRow>> {
        self.select("kind = ?1", [kind.value()])
    }

    /// Counts the guests that did not come through a link.
    pub fn count_uninvited_guests(&mut self) -> Result<u64> {
        let sql = "SELECT count(*) FROM account WHERE kind = ?1 AND link IS NULL";
        self.count(Statement::new(sql, [AccountKind::Guest.value()]))
    }

    /// Lists the guests that a link has admitted.
    pub fn guests_of_link(&mut self, link: u64) -> Result<Vec<AccountRow>> {
        self.select("kind = ?1 AND link = ?2", [AccountKind::Guest.value(), link.value()])
    }

    /// Lists up to `max` guests that have expired.
    pub fn expired_guests(&mut self, now: UnixMs, max: usize) -> Result<Vec<AccountRow>> {
        self.select("kind = ?1 AND valid_until <= ?2 LIMIT ?3", [AccountKind::Guest.value(), now.value(), max.into()])
    }

    /// Lists up to `max` accounts that changed after the counter had the value `version`, in the order of their changes.
    pub fn changed_since(&mut self, version: u64, max: usize) -> Result<Vec<AccountRow>> {
        self.select("version > ?1 ORDER BY version LIMIT ?2", [version.into(), max.into()])
    }

    /// Lists up to `max` accounts whose refresh is due, the most overdue first.
    pub fn due_refreshes(&mut self, now: UnixMs, max: usize) -> Result<Vec<AccountRow>> {
        self.select("refresh_at <= ?1 ORDER BY refresh_at LIMIT ?2", [now.value(), max.into()])
    }

    /// The time since which the identity provider has been rejecting an account's refresh token.
    pub fn rejected_since(&mut self, account: &str) -> Result<Option<UnixMs>> {
        let statement = Statement::new("SELECT since FROM account_rejection WHERE account = ?1", [account.into()]);
        Ok(self.query(statement, Columns::get)?.pop())
    }

    /// Counts the accounts that have a refresh token.
    pub fn count_refreshed(&mut self) -> Result<u64> {
        self.count(Statement::new("SELECT count(*) FROM account WHERE refresh_at IS NOT NULL", []))
    }

    /// Counts the accounts that have a refresh token which the identity provider rejects.
    pub fn count_rejected(&mut self) -> Result<u64> {
        let sql = "SELECT count(*) FROM account_rejection JOIN account ON account.name = account_rejection.account \
                   WHERE refresh_at IS NOT NULL";
        self.count(Statement::new(sql, []))
    }

    /// Lists an account's credentials, oldest first. The list may include expired ones.
    pub fn credentials(&mut self, account: &str) -> Result<Vec<CredentialRow>> {
        self.select("account = ?1 ORDER BY id", [account.into()])
    }

    /// Finds a browser session by the hash of its token.
    pub fn session(&mut self, token_hash: &[u8]) -> Result<Option<CredentialRow>> {
        Ok(self.select("token_hash = ?1", [Value::Bytes(token_hash.into())])?.pop())
    }

    /// Lists an account's items, without those of the collection `except`.
    pub fn items(&mut self, account: &str, except: Option<&str>) -> Result<Vec<ItemRow>> {
        self.select("account = ?1 AND collection <> ?2", [account.into(), except.unwrap_or_default().into()])
    }

    /// Lists an account's collections, each with its number of items and the total bytes of their ids and payloads.
    pub fn collection_sizes(&mut self, account: &str) -> Result<Vec<(String, u64, u64)>> {
        let sql = "SELECT collection, count(*), CAST(sum(octet_length(id) + length(payload)) AS int8) \
                   FROM account_item WHERE account = ?1 GROUP BY collection";
        self.query(Statement::new(sql, [account.into()]), |c| Ok((c.get()?, c.get()?, c.get()?)))
    }

    /// Finds one item.
    pub fn item(&mut self, account: &str, collection: &str, id: &str) -> Result<Option<ItemRow>> {
        Ok(self
            .select("account = ?1 AND collection = ?2 AND id = ?3", [account, collection, id].map(Into::into))?
            .pop())
    }

    /// Lists an account's items in `collection`.
    pub fn items_in(&mut self, account: &str, collection: &str) -> Result<Vec<ItemRow>> {
        self.select("account = ?1 AND collection = ?2", [account.into(), collection.into()])
    }

    /// Like [`Self::items_in`], for all accounts. It scans the table.
    pub fn all_items_in(&mut self, collection: &str) -> Result<Vec<ItemRow>> {
        self.select("collection = ?1", [collection.into()])
    }

    /// Lists an account's items in `collection` whose payload has the first line `head`.
    pub fn items_headed(&mut self, account: &str, collection: &str, head: &str) -> Result<Vec<ItemRow>> {
        let [low, high] = payloads_headed(head);
        let condition = "account = ?1 AND collection = ?2 AND payload >= ?3 AND payload < ?4";
        self.select(condition, [account.into(), collection.into(), low, high])
    }

    /// Like [`Self::items_headed`], for all accounts. It scans the table.
    pub fn all_items_headed(&mut self, collection: &str, head: &str) -> Result<Vec<ItemRow>> {
        let [low, high] = payloads_headed(head);
        self.select("collection = ?1 AND payload >= ?2 AND payload < ?3", [collection.into(), low, high])
    }

    /// Lists the messages that wait for an account, oldest first. The list may include expired ones.
    pub fn inbox(&mut self, account: &str) -> Result<Vec<InboxRow>> {
        self.select("account = ?1 ORDER BY id", [account.into()])
    }

    /// Lists up to `max` waiting messages of all accounts, starting after the given account and topic.
    pub fn inbox_page(&mut self, account: &str, topic: &[u8], max: usize) -> Result<Vec<InboxRow>> {
        let condition = "(account, topic) > (?1, ?2) ORDER BY account, topic LIMIT ?3";
        self.select(condition, [account.into(), Value::Bytes(topic.into()), max.into()])
    }

    /// Lists the topics of an account's waiting invitations, or of its other waiting messages, oldest first.
    pub fn inbox_topics(&mut self, account: &str, invitation: bool) -> Result<Vec<Vec<u8>>> {
        let sql = "SELECT topic FROM account_inbox WHERE account = ?1 AND invitation = ?2 ORDER BY id";
        self.query(Statement::new(sql, [account.into(), invitation.value()]), Columns::get)
    }

    /// Counts the messages that wait for an account.
    pub fn count_inbox(&mut self, account: &str) -> Result<u64> {
        self.count(Statement::new("SELECT count(*) FROM account_inbox WHERE account = ?1", [account.into()]))
    }

    /// Finds a sign-up or reset link by the hash of its token. It may have ended or expired.
    pub fn account_link(&mut self, token_hash: &[u8]) -> Result<Option<AccountLinkRow>> {
        Ok(self.select("token_hash = ?1", [Value::Bytes(token_hash.into())])?.pop())
    }

    /// Lists the sign-up and reset links that have neither ended nor expired, oldest first.
    pub fn account_links(&mut self, now: UnixMs) -> Result<Vec<AccountLinkRow>> {
        self.select("NOT ended AND expires_at > ?1 ORDER BY id", [now.value()])
    }

    /// Finds a guest link by the hash of its token.
    pub fn guest_link(&mut self, token_hash: &[u8]) -> Result<Option<GuestLinkRow>> {
        Ok(self.select("token_hash = ?1", [Value::Bytes(token_hash.into())])?.pop())
    }

    /// Lists the guest links that have not expired, oldest first.
    pub fn guest_links(&mut self, now: UnixMs) -> Result<Vec<GuestLinkRow>> {
        self.select("expires_at > ?1 ORDER BY id", [now.value()])
    }

    /// Lists the rooms in which an admin or a command has given `user` an affiliation or a ban. Entries that come from
    /// a FederatedRoom are omitted, because they are outdated until the room is next loaded.
    pub fn undeclared_affiliations(&mut self, user: &BareJid) -> Result<Vec<(BareJid, Affiliation)>> {
        let sql = concat!(
            "SELECT ",
            of_room!(address, "affiliation.room"),
            ", value FROM affiliation WHERE jid = ?1 AND NOT managed"
        );
        let read = |c: &mut Columns| {
            let room = c.get::<Option<String>>()?.and_then(|room| BareJid::new(&room).ok());
            Ok(room.zip(Some(c.get()?)))
        };
        Ok(self.query(Statement::new(sql, [user.value()]), read)?.into_iter().flatten().collect())
    }
}

/// The half-open range of the payloads whose first line is `head`.
fn payloads_headed(head: &str) -> [Value<'static>; 2] {
    [b'\n', b'\n' + 1].map(|end| Value::Bytes([head.as_bytes(), &[end]].concat().into()))
}
