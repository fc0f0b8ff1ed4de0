//! What a user says in a room is sent to all who are there: 45 KB to 150 clients are 7 MB, and everybody's messages take the same
//! way. So what one user has sent to others is spread over time: his next stanzas wait, in order, and nobody else's do.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::Now;
use warren_room::MAX_PRESENCE;
use warren_xmpp::{Content, IqType, Kind, MessageType, PresenceType, Stanza, escape_attr};

use crate::Node;
use crate::ingress::room_of;
use crate::rates::answer;

/// The limit: bytes of a user's stanzas, times all who get them.
const LIMIT: &str = "sentBytesPerSecond";
/// What the limit gives in so long may go at once.
const AHEAD: Duration = Duration::from_secs(1);
/// Bytes that one message may become.
pub const LARGEST_MESSAGE: usize = 32 << 20;
/// Bytes of all stanzas that wait. Each user may send [`crate::rates::BURST`] of his own at once.
const WAITING: usize = 32 << 20;
/// What becomes less is not worth an entry: `messagesPerSecond` bounds it.
const SMALL: usize = 64 << 10;
/// While more output waits, nothing goes on that has waited: a server may take less than the limit allows.
const BUSY: usize = LARGEST_MESSAGE / 2;

/// Who has sent much lately.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    /// When it is as if a user had sent nothing.
    sent: HashMap<Box<str>, Duration>,
    /// So many users are looked through for those who can be forgotten.
    look_at: usize,
    /// What users have to say next.
    waiting: BTreeMap<Box<str>, VecDeque<Stanza>>,
    /// Of all that wait.
    bytes: usize,
}

/// Bytes of what is sent on of a message, besides addresses.
fn len(stanza: &Stanza) -> usize {
    let attributes = [&stanza.head.id, &stanza.head.lang].into_iter().flatten();
    stanza.content.bytes().len() + attributes.map(|value| escape_attr(value).len()).sum::<usize>()
}

fn weight(stanza: &Stanza) -> usize {
    let addresses = [&stanza.head.from, &stanza.head.to].into_iter().flatten();
    256 + len(stanza) + addresses.map(|jid| jid.as_str().len()).sum::<usize>()
}

/// Whoever sent it, whatever client he used.
fn user(stanza: &Stanza) -> &str {
    bare(stanza.head.from.as_ref())
}

/// The address of the room that it is for.
fn room(stanza: &Stanza) -> &str {
    bare(stanza.head.to.as_ref())
}

fn bare(jid: Option<&Jid>) -> &str {
    jid.and_then(|jid| jid.as_str().split('/').next()).unwrap_or_default()
}

impl Pace {
    /// Bytes of stanzas that wait.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// When the next one may go.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.waiting.keys().map(|user| self.due(user)).min()
    }

    /// When that user's next stanza may go.
    fn due(&self, user: &str) -> Duration {
        self.sent.get(user).map_or(Duration::ZERO, |until| until.saturating_sub(AHEAD))
    }

    /// Whether that user's next stanza has to wait.
    fn waits(&self, user: &str, now: Duration) -> bool {
        self.due(user) > now || self.waiting.contains_key(user)
    }

    /// A leave is never refused. It waits behind what the same client has said in that room, and only once. Gives it back if it
    /// need not wait.
    fn leave(&mut self, leave: Stanza) -> Option<Stanza> {
        let same = |other: &&Stanza| other.head.from == leave.head.from && room(other) == room(&leave);
        let before = self.waiting.get(user(&leave)).and_then(|stanzas| stanzas.iter().rev().find(same));
        let Some(before) = before else { return Some(leave) };
        if before.head.type_ != PresenceType::Unavailable {
            self.push(Stanza { content: Content::empty(), ..leave });
        }
        None
    }

    fn push(&mut self, stanza: Stanza) {
        self.bytes += weight(&stanza);
        self.waiting.entry(user(&stanza).into()).or_default().push_back(stanza);
    }

    /// The next stanza whose turn it is; any that waits, if `all`.
    fn pop(&mut self, all: bool, now: Duration) -> Option<Stanza> {
        let user = self.waiting.keys().find(|user| all || self.due(user) <= now)?.clone();
        let stanzas = self.waiting.get_mut(&user)?;
        let stanza = stanzas.pop_front()?;
        if stanzas.is_empty() {
            self.waiting.remove(&user);
        }
        self.bytes -= weight(&stanza);
        Some(stanza)
    }

    /// A stanza of that user becomes so many bytes.
    fn count(&mut self, user: &str, bytes: usize, rate: u32, now: Duration) {
        let time = Duration::from_micros((bytes as u64).saturating_mul(1_000_000) / u64::from(rate.max(1)));
        if let Some(until) = self.sent.get_mut(user) {
            *until = now.max(*until) + time;
        } else if bytes >= SMALL {
            if self.sent.len() >= self.look_at {
                self.sent.retain(|_, until| *until > now);
                self.look_at = (2 * self.sent.len()).max(1000);
            }
            self.sent.insert(user.into(), now + time);
        }
    }
}

impl Node {
    /// A stanza for a room goes there, or waits until its sender's earlier ones are on their way.
    pub(super) fn in_turn(&mut self, stanza: Stanza, now: Now) {
        let head = &stanza.head;
        // What rooms of peers say counts for them.
        if head.type_.is_error()
            || head.type_ == IqType::Result
            || head.from.as_ref().is_none_or(|from| self.site.peers.contains_key(from.domain().as_str()))
        {
            return self.route(stanza, now);
        }
        let Some(to) = room_of(&stanza) else { return };
        // Questions are answered to one.
        if head.type_ == IqType::Get {
            return self.go_on(stanza, to, 0, now);
        }
        if head.type_ == PresenceType::Unavailable {
            if let Some(leave) = self.pace.leave(stanza) {
                let bytes = self.becomes(&leave, &to);
                self.go_on(leave, to, bytes, now);
            }
            return;
        }
        let bytes = self.becomes(&stanza, &to);
        let refused = if head.kind() == Kind::Message && bytes > LARGEST_MESSAGE {
            "this is too long for so many people"
        } else if !self.pace.waits(user(&stanza), now.mono) {
            return self.go_on(stanza, to, bytes, now);
        } else if self.pace.bytes() < WAITING {
            return self.pace.push(stanza);
        } else {
            "too much waits to be sent: try again in a minute"
        };
        self.rates.count(LIMIT);
        self.send_answer(answer(&stanza, refused));
    }

    /// Whether too much waits for the one server behind us. Of many servers a slow one keeps nobody back.
    fn is_busy(&self) -> bool {
        self.egress.queued_bytes() >= BUSY && !self.speaks_to_all()
    }

    /// When one that waits may go on.
    pub(super) fn next_turn(&self) -> Option<Duration> {
        self.pace.deadline().filter(|_| !self.is_busy())
    }

    /// Those that have waited long enough go on; all of them, if `all`.
    pub(super) fn let_pass(&mut self, all: bool, now: Now) {
        while (all || !self.is_busy())
            && let Some(stanza) = self.pace.pop(all, now.mono)
        {
            let Some(to) = room_of(&stanza) else { continue };
            let bytes = self.becomes(&stanza, &to);
            self.go_on(stanza, to, bytes, now);
        }
    }

    /// `room`: the one that it is for.
    fn go_on(&mut self, stanza: Stanza, room: BareJid, bytes: usize, now: Now) {
        let (stanza, before) = (Arc::new(stanza), self.host.sent_bytes());
        self.route_to(room, stanza.clone(), now);
        // All that people are sent is known only when it is done. What a join shows to its sender has a limit of its own.
        let sent = if stanza.head.kind() == Kind::Presence { 0 } else { self.host.sent_bytes().wrapping_sub(before) };
        self.pace.count(user(&stanza), bytes.max(sent), self.site.limits.sent_bytes_per_second, now.mono);
    }

    /// Bytes that a room sends because of a stanza.
    fn becomes(&self, stanza: &Stanza, room: &BareJid) -> usize {
        let head = &stanza.head;
        let for_all = head.kind() == Kind::Presence || head.type_ == MessageType::Groupchat;
        let most = if head.kind() == Kind::Presence { MAX_PRESENCE } else { usize::MAX };
        if for_all { len(stanza).min(most).saturating_mul(self.sessions_in(room)) } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1000);
    const RATE: u32 = 8 << 20;
    const MIB: usize = 1 << 20;

    fn message(from: &str, id: usize) -> Stanza {
        let text = format!("<message type='groupchat' from='{from}' to='r@rooms' id='{id}'><body>x</body></message>");
        Stanza::parse(text.as_bytes()).unwrap()
    }

    /// Ids of those that go on until then, in order, if each becomes so many bytes.
    fn gone(pace: &mut Pace, bytes: usize, all: bool, until: Duration) -> Vec<String> {
        let mut gone = Vec::new();
        while let Some(now) = pace.deadline().filter(|at| all || *at <= until).map(|at| at.clamp(NOW, until)) {
            let next = pace.pop(all, now).unwrap();
            pace.count(user(&next), bytes, RATE, now);
            gone.push(next.head.id.unwrap().to_string());
        }
        gone
    }

    #[test]
    fn who_says_much_to_many_waits_in_order_and_nobody_else_does() {
        let mut pace = Pace::default();
        // A second's worth, and the one that reaches it.
        for _ in 0..3 {
            assert!(!pace.waits("mallory@x.lit", NOW));
            pace.count("mallory@x.lit", 4 * MIB, RATE, NOW);
        }
        assert!(pace.waits("mallory@x.lit", NOW) && !pace.waits("alice@x.lit", NOW));
        (3..11).for_each(|n| pace.push(message(&format!("mallory@x.lit/{n}"), n)));
        let soon = gone(&mut pace, 4 * MIB, false, NOW + Duration::from_secs(2));
        assert_eq!(soon, ["3", "4", "5", "6"], "half a second each");
        let later = NOW + Duration::from_secs(3);
        assert!(pace.waits("mallory@x.lit", later), "behind the others");
        assert_eq!(gone(&mut pace, 0, true, later), ["7", "8", "9", "10"], "the node ends");
        assert_eq!((pace.bytes(), pace.deadline()), (0, None));
    }

    #[test]
    fn leaves_wait_behind_what_their_client_has_said_and_fill_no_memory() {
        let mut pace = Pace::default();
        pace.push(message("mallory@x.lit/1", 1));
        let status = "x".repeat(250 << 10);
        let leave = |from: &str, to: &str| {
            let text =
                format!("<presence type='unavailable' from='{from}' to='{to}/m'><status>{status}</status></presence>");
            Stanza::parse(text.as_bytes()).unwrap()
        };
        assert!(pace.leave(leave("mallory@x.lit/2", "r@rooms")).is_some(), "another client");
        assert!(pace.leave(leave("mallory@x.lit/1", "s@rooms")).is_some(), "another room");
        for _ in 0..100 {
            assert!(pace.leave(leave("mallory@x.lit/1", "r@rooms")).is_none());
        }
        assert!(pace.bytes() < 1000, "{}", pace.bytes());
        let kinds: Vec<_> = std::iter::from_fn(|| pace.pop(true, NOW)).map(|stanza| stanza.head.kind()).collect();
        assert_eq!(kinds, [Kind::Message, Kind::Presence]);
    }

    #[test]
    fn ids_and_languages_count_as_they_are_written() {
        let quotes = "&apos;".repeat(8000);
        let text = format!(
            "<message from='a@x.lit/r' to='r@rooms' id='{quotes}' xml:lang='{quotes}'><body>x</body></message>"
        );
        let stanza = Stanza::parse(text.as_bytes()).unwrap();
        assert!((96_000..97_000).contains(&len(&stanza)), "{}", len(&stanza));
    }

    #[test]
    fn those_who_are_silent_are_forgotten() {
        let mut pace = Pace::default();
        for n in 0..5000 {
            pace.count(&format!("u{n}@x.lit"), MIB, RATE, NOW + Duration::from_millis(n));
        }
        assert!(pace.sent.len() <= 1000, "{}", pace.sent.len());
        pace.count("alice@x.lit", SMALL - 1, RATE, NOW);
        assert!(!pace.sent.contains_key("alice@x.lit"), "small talk is not counted");
    }
}
