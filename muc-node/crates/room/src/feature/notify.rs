//! Notifies absent users of messages that mention them (XEP-0452) or, if they choose, of all messages. The user's own
//! server stores the notifications and pushes them to devices. `docs/design/0007-notifications.md` explains the format.

mod late;

use std::collections::BTreeSet;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::conversation::is_conversation;
use warren_model::gcra::{Gcra, Keyed, Rate};
use warren_model::{Affiliation, AffiliationRow, Notify, Now};
use warren_xmpp::{Content, El, MessageType, StanzaWriter, Template, ns};

use super::pending_joins::PendingJoins;
use super::{activity, archive};
use crate::attachment;
use crate::federation::{FederationState, Topology};
use crate::io::Effect;
use crate::payload::{Message, Payload};
use crate::render::DELAY_THRESHOLD;
use crate::state::{Affiliations, DecodedRow, Occupants, Outbox, RoomInfo, RoomView, mention_key};

pub(crate) use late::send_late_mentions;

/// The maximum number of mentioned users that one message notifies.
const MAX_MENTIONED: usize = 100;
/// The rate limit for notifications from one room to one user.
const USER_RATE: Rate = Rate::per_minute(60);
/// Only this many characters of a message are searched for nicks and included in a notification.
const MAX_TEXT_CHARS: usize = 4096;
/// If a message is larger than this, its notification has only the text and omits the forwarded original.
const MAX_FORWARDED_BYTES: usize = 16 << 10;

/// The maximum length of the last-used nick that the room remembers for a member, in order to detect mentions. The nick
/// is stored in the affiliation list, so this limits the growth of that list.
const MAX_LAST_NICK_BYTES: usize = 128;
/// A message older than this notifies only the users whom it mentions, together with other such messages.
const MAX_MESSAGE_AGE: Duration = Duration::from_mins(10);

/// Sends notifications within the rate limits for each user and for the room.
#[derive(Debug, Default)]
pub(super) struct Notifier {
    user_limiters: Keyed<BareJid>,
    room_limiter: Gcra,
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
        if view.affiliations.is_empty() && view.affiliations.mentions().subscribers().is_empty() {
            return;
        }
        let age = view.now.wall.since(logged.written_at());
        // Federated sites may resend old messages after an outage. The room detects duplicates by their stanza id, and
        // drops them before this point. A message without a stanza id may be an undetected duplicate, so it gets an age
        // limit to avoid repeated notifications.
        if age > DELAY_THRESHOLD && logged.row.id.is_none() {
            return;
        }
        let linked = attachment::with_local_links(view.info.site(), &message.content, &message.files);
        let Some(body) = &new_text(linked.as_ref().unwrap_or(content)) else { return };

        let mentioned = find_mentioned_users(view, federation, content, body);
        let subscribers = view.affiliations.mentions().subscribers();
        if mentioned.is_empty() && subscribers.is_empty() {
            return;
        }
        let is_absent_reader = |user: &&BareJid| {
            is_absent_reader(view, federation, pending_joins, user)
                && logged.row.jid.as_ref().is_none_or(|author| !super::blocking::blocks(view.info, user, author))
        };
        let mentioned: Vec<BareJid> = mentioned.iter().filter(is_absent_reader).take(MAX_MENTIONED).cloned().collect();
        if age > MAX_MESSAGE_AGE {
            return self.late.add(mentioned, logged, view.now.mono);
        }
        let others: Vec<BareJid> =
            subscribers.iter().filter(|user| !mentioned.contains(user)).filter(is_absent_reader).cloned().collect();
        for (users, is_mention) in [(mentioned, true), (others, false)] {
            if !users.is_empty() {
                let text = format!("{}: {body}", logged.row.nick);
                let notification = render_notification(view, logged, message, &text, is_mention);
                self.send(&users, &notification, view.info, outbox);
            }
        }
    }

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

/// Whether a user is absent, and could read the room's messages in the archive.
fn is_absent_reader(view: RoomView<'_>, federation: &FederationState, joins: &PendingJoins, user: &BareJid) -> bool {
    !is_present(view.occupants, joins, user)
        && user.node().is_some()
        && activity::may_read_while_absent(view, user)
        && !Topology::new(view.info, federation, view.occupants).is_banned_remotely(user, view.now)
}

/// Records the nick that a member used before leaving, so that later mentions of that nick notify the member.
pub(super) fn record_last_nick(affiliations: &mut Affiliations, outbox: &mut Outbox, account: &BareJid, nick: &str) {
    let Some(row) = affiliations.get(account).filter(|row| row.value >= Affiliation::Member) else { return };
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

/// The users that the message mentions, by a reference (XEP-0372) or by nick. Omits users who do not accept
/// notifications.
fn find_mentioned_users(
    view: RoomView<'_>,
    federation: &FederationState,
    content: &Content,
    text: &str,
) -> BTreeSet<BareJid> {
    let referred = referenced_jids(content).filter_map(|jid| resolve_mention(view, federation, &jid));
    let named = view.affiliations.mentions().accounts_named_in(text, view.occupants).into_iter().cloned();
    referred
        .chain(named)
        .filter(|user| view.affiliations.get(user).is_some_and(|row| accepts_notifications(view.info, row)))
        .collect()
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

/// The first [`MAX_TEXT_CHARS`] of a message's body. `None` if it has no text, or modifies an earlier message.
pub(super) fn new_text(content: &Content) -> Option<String> {
    if content.has_ns(ns::CORRECT) || content.has_ns(ns::REACTIONS) || super::retract::target(content).is_some() {
        return None;
    }
    let mut body = content.find("body", ns::CLIENT).map(|body| body.text()).filter(|body| !body.is_empty())?;
    if let Some((end, _)) = body.char_indices().nth(MAX_TEXT_CHARS) {
        body.truncate(end);
    }
    Some(body)
}

/// The addresses in the XMPP URIs (RFC 5122) of a message's mentions (XEP-0372).
pub(super) fn referenced_jids(content: &Content) -> impl Iterator<Item = Jid> {
    let references = content.iter().filter(|child| {
        child.is("reference", ns::REFERENCE) && child.attr("type").is_some_and(|type_| type_ == "mention")
    });
    references.take(MAX_MENTIONED).filter_map(|child| {
        let uri = child.attr("uri")?;
        Jid::new(&percent_decode(uri.strip_prefix("xmpp:")?.split('?').next()?)?).ok()
    })
}

/// The user that a mention refers to. `jid` is either the user's JID, or an occupant JID in this room or a peer room.
fn resolve_mention(view: RoomView<'_>, federation: &FederationState, jid: &Jid) -> Option<BareJid> {
    let user = jid.to_bare();
    if user != *view.info.jid() && !federation.is_peer(&user) {
        return Some(user);
    }
    view.affiliations.mentions().account_of(&mention_key(jid.resource()?.as_str()), view.occupants).cloned()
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
        text = text
            .el(El::ns("mentions", ns::MENTIONS).child(archive::render_forwarded(view, &id, logged, message, false)));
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
