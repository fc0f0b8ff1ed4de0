//! The requests and replies that concern the accounts of direct users.

use std::collections::BTreeSet;
use std::fmt;

use jid::BareJid;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Access;

/// A request about accounts. A `user` is an account's name or its whole address. Unless a variant says otherwise, it
/// yields one `Outcome`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum AccountRequest {
    /// Lists the accounts in the order of their names, one `Account` each.
    List,
    /// Like [`Self::List`], for one page of the accounts other than guests.
    Search {
        /// A part of the account's name or display name, or of one of its groups.
        text: String,
        /// The name after which the page starts.
        after: String,
        /// The size of the page.
        max: usize,
    },
    /// Yields one `Account`.
    Get {
        /// The account.
        user: String,
    },
    /// Creates a sign-up link. Yields its URL as `Secret`, and then one `Outcome`.
    Invite {
        /// The new account. Only an administrator's link may leave the choice to its holder.
        user: Option<String>,
        /// The account's groups.
        groups: BTreeSet<String>,
        /// Whether the account also joins the administrators' group.
        admin: bool,
        /// The time after which the link expires.
        lifetime_seconds: u64,
    },
    /// Creates a link that replaces the password of a local account. Yields the same as [`Self::Invite`].
    Reset {
        /// The account.
        user: String,
        /// The time after which the link expires.
        lifetime_seconds: u64,
    },
    /// Lists the usable sign-up and reset links, one `AccountLink` each.
    Links,
    /// Ends a sign-up or reset link.
    RevokeLink {
        /// The link's id.
        id: u64,
    },
    /// Creates a local account.
    Add {
        /// The account.
        user: String,
        /// The password's SCRAM keys, in the format of the accounts Secret. The password itself is never sent.
        password_hash: Secret,
        /// The account's groups.
        groups: BTreeSet<String>,
    },
    /// Replaces the password of a local account, and ends its sessions.
    SetPassword {
        /// The account.
        user: String,
        /// As in [`Self::Add`].
        password_hash: Secret,
    },
    /// Replaces the groups of a local account.
    SetGroups {
        /// The account.
        user: String,
        /// The new groups.
        groups: BTreeSet<String>,
    },
    /// Ends an account's sessions, and refuses its logins.
    Disable {
        /// The account.
        user: String,
    },
    /// Lets a disabled account log in again.
    Enable {
        /// The account.
        user: String,
    },
    /// Lets the next company login with an OIDC account's name take the account over, and revokes its credentials.
    Unlink {
        /// The account.
        user: String,
    },
    /// Deletes an account with its credentials, data and memberships, and reserves its name.
    Delete {
        /// The account.
        user: String,
    },
    /// Lets a new account have the name of a deleted one.
    Release {
        /// The deleted account.
        user: String,
        /// Whether to proceed although rooms have its messages, or another site may still list it as a member.
        force: bool,
    },
    /// Lists an account's app passwords, one `AppPassword` each.
    AppPasswords {
        /// The account.
        user: String,
    },
    /// Creates an app password for an OIDC account. Yields the password as `Secret`, and then one `Outcome`.
    CreateAppPassword {
        /// The account.
        user: String,
        /// A name for the device or the client.
        label: String,
    },
    /// Deletes an app password, and disconnects the clients that use it.
    RevokeAppPassword {
        /// The account.
        user: String,
        /// The app password's id.
        id: u64,
    },
    /// Lists the guest links that have not expired, one `GuestLink` each.
    GuestLinks,
    /// Creates a guest link. Yields its URL as `Secret`, and then one `Outcome`.
    CreateGuestLink {
        /// The only room that the guests may use.
        room: BareJid,
        /// The time after which the link and its guests expire.
        lifetime_seconds: u64,
        /// The number of guests that the link admits.
        max_uses: u64,
    },
    /// Deletes a guest link, and disconnects its guests.
    RevokeGuestLink {
        /// The link's id.
        id: u64,
    },
    /// Lists the declared and the created webhooks, one `Webhook` each.
    Webhooks,
    /// Creates a webhook. Yields its URL as `Secret`, and then one `Outcome`.
    CreateWebhook {
        /// The room to which it posts.
        room: BareJid,
        /// The last part of its URL.
        name: String,
        /// The name under which its messages appear.
        nick: String,
        /// The posts that are urgent.
        #[serde(flatten)]
        urgency: Urgency,
    },
    /// Deletes a created webhook.
    RevokeWebhook {
        /// Its room.
        room: BareJid,
        /// Its name.
        name: String,
    },
}

impl AccountRequest {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::List | Self::Search { .. } | Self::Get { .. } => "account list",
            Self::Invite { .. } => "account invite",
            Self::Reset { .. } => "account reset",
            Self::Links => "account links",
            Self::RevokeLink { .. } => "account revoke-link",
            Self::Add { .. } => "account add",
            Self::SetPassword { .. } => "account set-password",
            Self::SetGroups { .. } => "account set-groups",
            Self::Disable { .. } => "account disable",
            Self::Enable { .. } => "account enable",
            Self::Unlink { .. } => "account unlink",
            Self::Delete { .. } => "account delete",
            Self::Release { .. } => "account release",
            Self::AppPasswords { .. } => "app-password list",
            Self::CreateAppPassword { .. } => "app-password create",
            Self::RevokeAppPassword { .. } => "app-password revoke",
            Self::GuestLinks => "guest-link list",
            Self::CreateGuestLink { .. } => "guest-link create",
            Self::RevokeGuestLink { .. } => "guest-link revoke",
            Self::Webhooks => "webhook list",
            Self::CreateWebhook { .. } => "webhook create",
            Self::RevokeWebhook { .. } => "webhook revoke",
        }
    }

    pub(crate) fn access(&self) -> Access {
        match self {
            Self::List
            | Self::Search { .. }
            | Self::Get { .. }
            | Self::Links
            | Self::AppPasswords { .. }
            | Self::Webhooks
            | Self::GuestLinks => Access::ReadPersonalData,
            _ => Access::ManageAccounts,
        }
    }
}

/// Text that grants access. `Debug` redacts it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}

/// The account of a direct user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Account {
    /// The account's address.
    pub user: BareJid,
    /// `local`, `secret`, `oidc` or `guest`.
    pub source: String,
    /// `active`, `disabled` or `expired`.
    pub state: String,
    /// The name that the identity provider reported, or that a guest chose.
    pub display_name: Option<String>,
    /// The account's groups.
    pub groups: BTreeSet<String>,
    /// The only room that an invited guest may use.
    pub room: Option<BareJid>,
    /// When the account was created.
    pub created: Timestamp,
    /// Whether a new password or disabling has ended the account's ntfy topic, and its user has not reacted yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ntfy_ended: bool,
}

/// A sign-up or reset link, without its URL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AccountLink {
    /// The id by which it is revoked.
    pub id: u64,
    /// `sign-up`, `first-admin` or `reset`.
    pub purpose: String,
    /// The account's name, unless the holder chooses it.
    pub account: Option<String>,
    /// The groups of the new account.
    pub groups: BTreeSet<String>,
    /// The name of the administrator who created the link in a browser.
    pub created_by: Option<String>,
    /// When the link expires.
    pub expires: Timestamp,
}

/// An app password, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AppPassword {
    /// The id by which it is revoked.
    pub id: u64,
    /// The name of the device or the client.
    pub label: String,
    /// When it was created.
    pub created: Timestamp,
    /// When a client last logged in with it, to within an hour.
    pub last_used: Option<Timestamp>,
}

/// A guest link, without its URL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GuestLink {
    /// The id by which it is revoked.
    pub id: u64,
    /// The only room that its guests may use.
    pub room: BareJid,
    /// When the link and its guests expire.
    pub expires: Timestamp,
    /// The number of guests that it has admitted.
    pub uses: u64,
    /// The number of guests that it admits.
    pub max_uses: u64,
}

/// The posts of a webhook that are urgent, as in a FederatedRoom.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Urgency {
    /// Every post is urgent.
    pub urgent: bool,
    /// An Alertmanager notification is urgent if a firing alert has one of these severities.
    pub urgent_severities: BTreeSet<String>,
}

/// A webhook, without its token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Webhook {
    /// The room to which it posts.
    pub room: BareJid,
    /// The last part of its URL.
    pub name: String,
    /// The name under which its messages appear.
    pub nick: String,
    /// The posts that are urgent.
    #[serde(flatten)]
    pub urgency: Urgency,
    /// `None` if a FederatedRoom declares the webhook.
    pub created: Option<Timestamp>,
}
