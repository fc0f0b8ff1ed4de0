//! A room's request to notify direct users by push (`docs/internals/design/0026-push.md`).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;

use crate::UnixMs;

/// The longest [`Notification::text`].
pub const MAX_TEXT_CHARS: usize = 500;
const PAUSE_PER_ALERT: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// How long a sender's next page in a room waits, if its recent ones there have covered this many alerts or messages.
pub fn pause_after(alerts: u64) -> Duration {
    PAUSE_PER_ALERT.saturating_mul(alerts.try_into().unwrap_or(u32::MAX)).min(MAX_PAUSE)
}

/// The content of a notification, which is the same for all recipients.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Notification {
    /// The room or the private conversation.
    pub room: BareJid,
    /// The room's title, or else its localpart. Empty for a private conversation.
    pub room_name: String,
    /// The stanza id of the message to open. `None` for a private message in a room, which is not logged. A page
    /// may have none, or one of a message that retention has deleted.
    pub id: Option<Box<str>>,
    /// The author's nick, followed by the site's name if the author is on another site.
    pub author: String,
    /// The author's account, by which pages are limited and namesakes are told apart.
    pub sender: Option<BareJid>,
    /// Whether the room conceals the author's account from the recipients.
    pub is_anonymous: bool,
    /// The start of the current text, as the room shows it. For an alert, `NAME: SUMMARY`.
    pub text: String,
    /// Whether the message is for one person.
    pub is_private: bool,
    /// Whether the notification is a page. An urgent message for other people causes an ordinary one.
    pub is_urgent: bool,
    /// Whether the page is for a monitoring system's alert, rather than for an urgent message.
    pub is_alert: bool,
    /// Whether the page addresses its recipients by `@name`.
    pub names_recipient: bool,
    /// Starts at 1, and rises with each repeat of an urgent notification.
    pub attempt: u8,
    /// The number of combined messages or alerts. The other fields describe one of them.
    pub count: u64,
    /// Set for every page, also for an urgent message, and for the end of one.
    pub alert: Option<PagedAlert>,
}

/// The alerts of a page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PagedAlert {
    /// What the page's button acknowledges: at most 8 scopes, separated by spaces. They cover no later alert.
    pub scope: String,
    /// ntfy's sequence id: 16 hexadecimal digits, which are equal on all sites. Two pages that should both ring differ
    /// in this, or in [`Notification::attempt`].
    pub sequence: String,
    /// The name of the alerting rule. Empty for an urgent message.
    pub name: String,
    /// See [`Notification::is_clearing`].
    pub has_ended: bool,
    /// What the room logs once a device has the page.
    pub attempts: Vec<PagedAttempt>,
    /// What happens to a phone that the recipients also have on the room's equal sites.
    pub shared_phone: Turn,
}

/// The alerts of a page that are at the same point of their schedule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PagedAttempt {
    /// Scopes, separated by spaces.
    pub scope: String,
    /// Starts at 1.
    pub number: u64,
    /// Changes when the pages start again, after a withdrawal or a hand-over.
    pub round: u64,
}

/// Whether it is this site's turn to ring a phone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Turn {
    /// It rings.
    #[default]
    Now,
    /// Another site goes first. The page stays due, and the room requests it again after this time.
    After(Duration),
    /// It has rung for all of these alerts.
    Taken,
}

impl Notification {
    /// The last notification of a browser whose login has expired. It covers no message, and `room` is the account.
    pub fn expired_login(account: BareJid) -> Self {
        Self {
            room: account,
            room_name: String::new(),
            id: None,
            author: String::new(),
            sender: None,
            is_anonymous: false,
            text: String::new(),
            is_private: false,
            is_urgent: false,
            is_alert: false,
            names_recipient: false,
            attempt: 1,
            count: 0,
            alert: None,
        }
    }

    /// See [`Self::is_clearing`].
    pub fn clearing(room: BareJid, alert: PagedAlert, attempt: u8) -> Self {
        Self { attempt, count: 1, alert: Some(alert), ..Self::expired_login(room) }
    }

    /// Whether this only removes the pages with its [`PagedAlert::sequence`] from ntfy, because their alerts have ended.
    /// It is not urgent, has no id and no text, and its `attempt` is the highest that was paged.
    pub fn is_clearing(&self) -> bool {
        self.alert.as_ref().is_some_and(|alert| alert.has_ended)
    }

    /// See [`Self::expired_login`].
    pub fn is_expired_login(&self) -> bool {
        self.count == 0
    }
}

/// Why a message concerns a user, from the weakest to the strongest reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The user has chosen all messages of the room. See [`crate::Group::FollowersOf`].
    Follower,
    /// Like [`Self::Everyone`], but the room knows only that it adds itself to the user's room list.
    Bookmarked,
    /// The message is urgent or has `@all`, and the user is one of the room's people.
    Everyone,
    /// The message mentions the user, replies to the user, or is private.
    Personal,
}

/// A notification and the accounts that may read it now. The accounts apply the users' choices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushRequest {
    /// The content.
    pub notification: Arc<Notification>,
    /// Each account occurs once. It may no longer exist.
    pub recipients: Vec<(BareJid, Reason)>,
    /// The recipients who are occupants, and may therefore be reading.
    pub present: BTreeSet<BareJid>,
    /// Set exactly for pages, whose recipients each occur in one [`PageReport`]. It rises with each new page for a user
    /// in a room, and is equal or lower in a retry.
    pub due: Option<UnixMs>,
}

/// The outcome of a page for some of its recipients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageReport {
    /// The request's [`PushRequest::due`].
    pub due: UnixMs,
    /// The recipients with this outcome.
    pub users: Vec<BareJid>,
    /// The time after which the room requests the page again. `None` if the push service of each device has taken it,
    /// or if there is nothing to deliver.
    pub retry_after: Option<Duration>,
}

/// A page that the push service of one device of each user has taken. It precedes their [`PageReport`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageReached {
    /// The request's [`PushRequest::notification`].
    pub page: Arc<Notification>,
    /// The request's [`PushRequest::due`].
    pub due: UnixMs,
    /// The recipients.
    pub users: Vec<BareJid>,
    /// Whether the devices are ntfy topics, rather than browsers.
    pub is_ntfy: bool,
}
