//! The rows of the account tables. Rows that hold credentials or private data do not implement `Debug`.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_model::{RoomId, Secret, UnixMs};

use crate::sql::tables::{Column, Table, tables, type_of};
use crate::sql::{Columns, Corrupt, Field, Value};

/// The state that all accounts share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The last value of the change counter.
    pub version: u64,
    /// The value of the counter when an account was last deleted.
    pub last_deletion: u64,
    /// A random key that all nodes share. `None` until a node has stored one.
    pub site_key: Option<Secret>,
}

/// How an account was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountKind {
    /// By an administrator's command.
    Local,
    /// By the Secret that `spec.clients.accountsSecretRef` names.
    Declared,
    /// By a login through the OpenID Connect provider.
    Oidc,
    /// By a guest's visit to the web client.
    Guest,
}

/// One account.
#[derive(Clone, PartialEq, Eq)]
pub struct AccountRow {
    /// The localpart of the account's JID.
    pub name: String,
    /// How the account was created.
    pub kind: AccountKind,
    /// Whether an administrator has disabled the account.
    pub disabled: bool,
    /// The groups of which the account is a member.
    pub groups: BTreeSet<String>,
    /// The SCRAM salt of all the account's credentials. SCRAM sends it before the server knows which one is in use.
    pub salt: Vec<u8>,
    /// The SCRAM iteration count of all the account's credentials.
    pub iterations: u64,
    /// The name that the identity provider reported, or that the user chose.
    pub display_name: Option<String>,
    /// The issuer of an OIDC account. No two accounts have the same issuer and subject.
    pub issuer: Option<String>,
    /// The subject of an OIDC account.
    pub subject: Option<String>,
    /// The only room that an invited guest may use.
    pub room: Option<BareJid>,
    /// The id of the guest link that created the account.
    pub link: Option<u64>,
    /// When the account was created.
    pub created_at: UnixMs,
    /// The time from which the account can no longer log in.
    pub valid_until: Option<UnixMs>,
    /// When a node must next ask the identity provider about the account.
    pub refresh_at: Option<UnixMs>,
    /// The OIDC refresh token, encrypted by the caller.
    pub refresh_token: Option<Vec<u8>>,
    /// The value of the change counter at the account's last change. The store sets it.
    pub version: u64,
}

impl AccountRow {
    /// An enabled account without groups or expiry.
    pub fn new(name: String, kind: AccountKind, (salt, iterations): (Vec<u8>, u64), created_at: UnixMs) -> Self {
        Self {
            name,
            kind,
            disabled: false,
            groups: BTreeSet::new(),
            salt,
            iterations,
            display_name: None,
            issuer: None,
            subject: None,
            room: None,
            link: None,
            created_at,
            valid_until: None,
            refresh_at: None,
            refresh_token: None,
            version: 0,
        }
    }
}

/// The purpose of a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialKind {
    /// A password that a person chose.
    Password,
    /// A generated password for a native client.
    AppPassword,
    /// The token of a browser session.
    Session,
}

/// The hashes of one password or token.
#[derive(Clone, PartialEq, Eq)]
pub struct CredentialRow {
    /// An id from [`super::Transaction::next_id`].
    pub id: u64,
    /// The name of the account.
    pub account: String,
    /// The purpose.
    pub kind: CredentialKind,
    /// The name that the user gave to an app password, or the kind of browser that holds a session.
    pub label: String,
    /// The SHA-256 hash of a session token, by which the session is found.
    pub token_hash: Option<Vec<u8>>,
    /// The SCRAM stored keys and server keys.
    pub scram_keys: Vec<u8>,
    /// When the credential was created. For a session, when it was last renewed, which starts its lifetime anew.
    pub created_at: UnixMs,
    /// The time from which the credential is invalid.
    pub expires_at: Option<UnixMs>,
    /// Approximately when a client last logged in with an app password. For a session, when the user last
    /// authenticated, if that was not at `created_at`.
    pub last_used_at: Option<UnixMs>,
}

/// One piece of an account's data, such as a bookmark.
#[derive(Clone, PartialEq, Eq)]
pub struct ItemRow {
    /// The name of the account.
    pub account: String,
    /// The kind of data.
    pub collection: String,
    /// The key within the collection.
    pub id: String,
    /// The data.
    pub payload: Vec<u8>,
}

/// A message that waits for its recipient to connect.
#[derive(Clone, PartialEq, Eq)]
pub struct InboxRow {
    /// The name of the recipient's account.
    pub account: String,
    /// A hash of what the message is about. A new message replaces a waiting one with the same topic.
    pub topic: Vec<u8>,
    /// An id from [`super::Transaction::next_id`], which orders the messages.
    pub id: u64,
    /// Whether the message is an invitation. Invitations have their own quota.
    pub invitation: bool,
    /// The time after which the message is not delivered.
    pub expires_at: UnixMs,
    /// The serialised stanza.
    pub stanza: Vec<u8>,
    /// The id of the room that sent the message.
    pub room_id: Option<RoomId>,
}

/// An invitation link for guests.
#[derive(Clone, PartialEq, Eq)]
pub struct GuestLinkRow {
    /// An id from [`super::Transaction::next_id`].
    pub id: u64,
    /// The SHA-256 hash of the link's token.
    pub token_hash: Vec<u8>,
    /// The room that the guests may use.
    pub room: BareJid,
    /// When the link was created.
    pub created_at: UnixMs,
    /// When the link and its guests expire.
    pub expires_at: UnixMs,
    /// The number of guests that the link admits.
    pub max_uses: u64,
    /// The number of guests that the link has admitted.
    pub uses: u64,
    /// The id of the room. `None` until the link is bound to a stored room.
    pub room_id: Option<RoomId>,
    /// Whether the link was created for a declared room that was not stored yet.
    pub declared: bool,
}

/// What the holder of an [`AccountLinkRow`] may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkPurpose {
    /// Create an account.
    SignUp,
    /// Create an account, while the site has no administrator.
    FirstAdmin,
    /// Replace an account's password.
    Reset,
}

/// A sign-up or reset link.
#[derive(Clone, PartialEq, Eq)]
pub struct AccountLinkRow {
    /// An id from [`super::Transaction::next_id`].
    pub id: u64,
    /// The SHA-256 hash of the link's token.
    pub token_hash: Vec<u8>,
    /// What the holder may do.
    pub purpose: LinkPurpose,
    /// The name of the account. `None` if the holder chooses it.
    pub account: Option<String>,
    /// The groups of the new account.
    pub groups: BTreeSet<String>,
    /// The account that created the link in a browser.
    pub created_by: Option<String>,
    /// The time from which the link is invalid.
    pub expires_at: UnixMs,
    /// Whether the link was used or revoked. Its row stays, so that a declared link is not stored again.
    pub ended: bool,
}

/// A set of names is stored as a JSON array.
impl Field for BTreeSet<String> {
    const TYPE: &str = "text";

    fn value(&self) -> Value<'_> {
        Value::Text(self.iter().map(String::as_str).collect::<serde_json::Value>().to_string().into())
    }

    fn read(value: Value<'_>) -> Result<Self, String> {
        serde_json::from_str(&<String as Field>::read(value)?).map_err(|error| error.to_string())
    }
}

tables! {
    account: AccountRow {
        name, kind, disabled, groups as group_names, salt, iterations, display_name, issuer, subject, room, link,
        created_at, valid_until, refresh_at, refresh_token, version
    }
    account_credential: CredentialRow {
        id, account, kind, label, token_hash, scram_keys, created_at, expires_at, last_used_at
    }
    account_link: AccountLinkRow {
        id, token_hash, purpose, account, groups as group_names, created_by, expires_at, ended
    }
    account_item: ItemRow { account, collection, id, payload }
    account_inbox: InboxRow { account, topic, id, invitation, expires_at, stanza, room_id }
    guest_link: GuestLinkRow { id, token_hash, room, created_at, expires_at, max_uses, uses, room_id, declared }
}
