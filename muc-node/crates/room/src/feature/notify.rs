//! Notifies absent users of messages that mention them (XEP-0452) or are urgent or, if they choose, of all messages. The
//! user's own server stores the notifications and pushes them to devices. `docs/internals/design/0007-notifications.md`
//! explains the format.

pub(super) mod late;

use std::collections::BTreeSet;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::peers_for_user;
use warren_model::conversation::is_conversation;
use warren_model::gcra::{Gcra, Keyed, Rate};
use warren_model::{Affiliation, AffiliationRow, Notify, Now};
use warren_xmpp::{Content, El, MessageType, StanzaWriter, Template, ns};

use super::pending_joins::PendingJoins;
use super::{activity, archive, members, outsiders, urgent};
use crate::federation::{FederationState, Topology};
use crate::io::Effect;
use crate::payload::{Mention, Message, Payload};
use crate::render::DELAY_THRESHOLD;
use crate::state::{Affiliations, DecodedRow, Occupants, Outbox, RoomInfo, RoomView};
use crate::{attachment, body};

pub(crate) use late::send_late_mentions;

/// The rate limit for notifications from one room to one user.
pub(super) const USER_RATE: Rate = Rate::per_minute(60);
/// The rate limit for messages that notify all of a room's people separately. Further ones are combined.
pub(super) const EVERYONE_RATE: Rate = Rate::per_minute(20);
/// The same limit for urgent messages that arrive late.
const LATE_URGENT_RATE: Rate = Rate::per_minute(1);
/// If a message is larger than this, its notification has only the text and omits the forwarded original.
const MAX_FORWARDED_BYTES: usize = 16 << 10;

/// The maximum length of the last-used nick that the room remembers for a member, in order to detect mentions. The nick
/// is stored in the affiliation list, so this limits the growth of that list.
const MAX_LAST_NICK_BYTES: usize = 128;
/// A message older than this notifies only the users whom it mentions, together with other such messages.
const MAX_MESSAGE_AGE: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct Notifier {
    ordinary: Allowance,
    /// Separate, so that other messages cannot use it up.
    urgent: Allowance,
    late_urgent_limiter: Gcra,
    late: late::LateMentions,
}

impl Notifier {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.late.deadline()
    }

    /// Notifies absent users of a message that has been logged and broadcast.
    pub(super) fn notify_absent_users(
        &mut self,
        logged: &DecodedRow,
        content: &Content,
        view: RoomView<'_>,
        federation: &FederationState,
        pending_joins: &PendingJoins,
        outbox: &mut Outbox,
    ) {
        let Payload::Message(message) = &logged.payload else { return };
        let mentioned: BTreeSet<_> =
            message.mentions.iter().flatten().filter_map(|it| user_to_notify(view, logged, it)).collect();
        let subscribers = view.affiliations.mentions().subscribers();
        let is_urgent = urgent::is_page(logged, content);
        let is_for_everyone = is_urgent || message.mentions.iter().flatten().any(|it| it.all && !it.repeated);
        if (mentioned.is_empty() && subscribers.is_empty() && !is_for_everyone) || may_be_duplicate(logged, view.now) {
            return;
        }
        let linked = attachment::with_local_links(view.info, view.now.wall, &message.content, &message.files);
        let Some(body) = &body::visible(linked.as_ref().unwrap_or(content)) else { return };

        let is_absent_reader = |user: &&BareJid| {
            is_absent_reader(view, federation, pending_joins, user)
                && logged.row.jid.as_ref().is_none_or(|author| accepts_author(view.info, user, author))
        };
        let mut mentioned: Vec<BareJid> = mentioned.into_iter().filter(is_absent_reader).cloned().collect();
        let now = view.now.mono;
        let allowance = if is_urgent { &mut self.urgent } else { &mut self.ordinary };
        let must_wait = if view.now.wall.since(logged.written_at()) > MAX_MESSAGE_AGE {
            !(is_urgent && admit(&mut self.late_urgent_limiter, LATE_URGENT_RATE, now))
        } else {
            is_for_everyone && !admit(&mut allowance.everyone_limiter, EVERYONE_RATE, now)
        };
        if must_wait {
            if is_for_everyone {
                mentioned.retain(|user| !view.affiliations.get(user).is_some_and(|row| is_in_everyone(view.info, row)));
                self.late.add_for_everyone(logged, now);
            }
            return self.late.add(mentioned, logged, now);
        }
        let is_other = |user: &&BareJid| mentioned.binary_search(user).is_err() && is_absent_reader(user);
        let mut others: BTreeSet<&BareJid> = BTreeSet::new();
        if is_for_everyone {
            others.extend(everyone(view).filter(is_other));
        }
        if !content.has_ns(ns::CORRECT) {
            others.extend(subscribers.iter().filter(is_other));
        }
        let others = others.into_iter().cloned().collect();
        for (users, is_mention) in [(mentioned, true), (others, is_for_everyone)] {
            if !users.is_empty() {
                let text = format!("{}{}: {body}", logged.row.nick, if is_urgent { " (urgent)" } else { "" });
                let notification = render_notification(view, logged, message, &text, is_mention);
                allowance.send(&users, &notification, view.info, outbox);
            }
        }
    }
}

/// Sends notifications within the rate limits for each user and for the room.
#[derive(Debug, Default)]
struct Allowance {
    user_limiters: Keyed<BareJid>,
    room_limiter: Gcra,
    everyone_limiter: Gcra,
}

impl Allowance {
    fn send(&mut self, users: &[BareJid], notification: &Template, info: &RoomInfo, outbox: &mut Outbox) {
        for user in users {
            if self.charge(user, info, outbox.now()) {
                let to = Jid::from(user.clone());
                outbox.send(&to, notification.to(&to));
            } else {
                outbox.push(Effect::LimitExceeded("notificationsPerMinute"));
            }
        }
    }

    /// Counts a notification against the user's and the room's rate limits. Returns false, and counts nothing, if it
    /// would exceed either.
    fn charge(&mut self, user: &BareJid, info: &RoomInfo, now: Now) -> bool {
        let (now, room_rate) = (now.mono, Rate::per_minute(info.site().limits.notifications_per_minute.into()));
        let Self { user_limiters, room_limiter, .. } = self;
        let fits = user_limiters.get(user).fits_at(1, USER_RATE).max(room_limiter.fits_at(1, room_rate)) <= now;
        if fits {
            user_limiters.update(user, now, |limiter| limiter.charge(1, USER_RATE, now));
            room_limiter.charge(1, room_rate, now);
        }
        fits
    }
}

/// Counts one event, unless it would exceed the rate.
pub(super) fn admit(limiter: &mut Gcra, rate: Rate, now: Duration) -> bool {
    let fits = limiter.fits_at(1, rate) <= now;
    if fits {
        limiter.charge(1, rate, now);
    }
    fits
}

/// A peer may resend old messages after an outage. The room drops those that it recognises by their stanza id, but
/// cannot recognise one without an id.
pub(super) fn may_be_duplicate(logged: &DecodedRow, now: Now) -> bool {
    logged.row.id.is_none() && now.wall.since(logged.written_at()) > DELAY_THRESHOLD
}

/// The users whom an urgent message or `@all` notifies while they are absent.
fn everyone(view: RoomView<'_>) -> impl Iterator<Item = &BareJid> {
    view.affiliations.iter().filter(move |row| is_in_everyone(view.info, row)).map(|row| &row.jid)
}

/// Direct users get push notifications instead, because a stored copy for each would overload the accounts. A member who
/// has never joined here may belong to another site.
fn is_in_everyone(info: &RoomInfo, row: &AffiliationRow) -> bool {
    info.site().direct_domain.as_deref() != Some(row.jid.domain().as_str())
        && accepts_notifications(info, row)
        && (row.nick.is_some() || row.last_nick.is_some() || peers_for_user(info.policy(), &row.jid).next().is_none())
}

/// Whether a user is absent, and could read the room's messages in the archive.
fn is_absent_reader(view: RoomView<'_>, federation: &FederationState, joins: &PendingJoins, user: &BareJid) -> bool {
    !is_present(view.occupants, joins, user)
        && user.node().is_some()
        && activity::may_read_while_absent(view, user)
        && !Topology::new(view.info, federation, view.occupants).is_banned_remotely(user, view.now)
}

fn accepts_author(info: &RoomInfo, user: &BareJid, author: &Jid) -> bool {
    *user != author.to_bare() && !super::blocking::blocks(info, user, author)
}

/// Records the nick that a member used before leaving, so that later mentions of that nick notify the member.
pub(super) fn record_last_nick(affiliations: &mut Affiliations, outbox: &mut Outbox, account: &BareJid, nick: &str) {
    let Some(row) =
        affiliations.get(account).filter(|row| row.value >= Affiliation::Member || members::is_only_listed(row))
    else {
        return;
    };
    let last_nick = (nick.len() <= MAX_LAST_NICK_BYTES).then(|| Box::from(nick));
    if row.last_nick == last_nick {
        return;
    }
    let row = AffiliationRow { last_nick, ..row.clone() };
    // Another member may have used this nick before. Clear the nick from that member's entry. Otherwise, after the room
    // is reloaded from the store, mentions of the nick could notify the wrong member.
    let earlier = affiliations.mentions().last_user_of(nick).filter(|earlier| *earlier != account);
    if let Some(earlier) = earlier.and_then(|earlier| affiliations.get(earlier)) {
        affiliations.update(AffiliationRow { last_nick: None, ..earlier.clone() }, outbox);
    }
    affiliations.update(row, outbox);
}

/// Whether the account has a client in the room, or one whose join is pending.
pub(super) fn is_present(occupants: &Occupants, pending_joins: &PendingJoins, account: &BareJid) -> bool {
    occupants.of_account(account).next().is_some() || pending_joins.clients_of(account).next().is_some()
}

/// The mentioned user, if this room is responsible for the notification and the user accepts it.
fn user_to_notify<'a>(view: RoomView<'_>, logged: &DecodedRow, mention: &'a Mention) -> Option<&'a BareJid> {
    let user = mention.user.as_ref().filter(|_| !mention.repeated)?;
    if logged.row.jid.as_ref().is_some_and(|author| !urgent::is_guest_of_any_site(author))
        && accepts_any_mention(view, user)
    {
        return Some(user);
    }
    let row = view.affiliations.get(user)?;
    // Every site has the same mentions, and an offered room also has the same members on every site.
    let is_copy = view.info.shares().source().is_some();
    let is_notified_elsewhere = row.nick.is_none()
        && row.last_nick.is_none()
        && peers_for_user(view.info.policy(), &row.jid).any(|peer| !mention.by_address || is_copy || peer.offers_rooms);
    (!is_notified_elsewhere && accepts_notifications(view.info, row)).then_some(user)
}

/// Whether a mention notifies the user even without an entry in the affiliation list.
fn accepts_any_mention(view: RoomView<'_>, user: &BareJid) -> bool {
    outsiders::are_reachable(view.info, user)
        && view.affiliations.get(user).is_none_or(|row| row.notify != Notify::Nothing)
}

/// Whether the user of this affiliation entry receives notifications while absent. In a user-created room, the user
/// must also have registered a nick or have been an occupant. The room's creator can add any address to the list, so an
/// entry alone is not consent.
pub(super) fn accepts_notifications(info: &RoomInfo, row: &AffiliationRow) -> bool {
    // A conversation bookmarks itself instead. Its members' addresses may also have passed to new accounts.
    !is_conversation(info.jid())
        && row.notify != Notify::Nothing
        && (info.is_declared() || row.nick.is_some() || row.last_nick.is_some())
}

/// Renders the notification of a message. If the message mentions the recipient, the notification also includes the
/// original message, unless that is too large.
fn render_notification(
    view: RoomView<'_>,
    logged: &DecodedRow,
    message: &Message,
    body: &str,
    is_mention: bool,
) -> Template {
    let id = view.info.id_of(&logged.row);
    let mut text = StanzaWriter::new(MessageType::Unspecified)
        .from(view.info.jid().as_str())
        .id(Some(&id))
        .lang(message.lang.as_deref())
        .el(El::new("body").text(body));
    if is_mention && message.content.len() <= MAX_FORWARDED_BYTES {
        text = text.el(El::ns("mentions", ns::MENTIONS).child(archive::render_forwarded(
            view,
            &id,
            logged,
            message,
            &[],
            false,
        )));
    }
    text.finish()
}

/// Decodes the percent-encoding of a URI (RFC 3986 2.1). Returns `None` if it is invalid.
pub(crate) fn percent_decode(path: &str) -> Option<String> {
    let mut parts = path.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let code = part.get(..2).filter(|code| code.bytes().all(|byte| byte.is_ascii_hexdigit()))?;
        bytes.push(u8::from_str_radix(code, 16).ok()?);
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percent_decode_accepts_only_valid_escapes() {
        assert_eq!(percent_decode("r@rooms/March%20Hare%C3%A9").as_deref(), Some("r@rooms/March Hareé"));
        for wrong in ["%", "%2", "%zz", "%+1", "%ff", "%é"] {
            assert_eq!(percent_decode(wrong), None, "{wrong}");
        }
    }
}
