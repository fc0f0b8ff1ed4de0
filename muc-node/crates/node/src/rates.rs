//! How much one user, and one foreign domain as a whole, may send in a time: all clients, all rooms.
//!
//! Leaves always pass, and errors that answer no request: nothing of that may be lost. For what rooms of peers send see `peer_limits`.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use warren_model::ServiceLimits;
use warren_room::Site;
use warren_xmpp::{Condition, ErrorType, Head, IqType, Kind, MessageType, PresenceType, Stanza, error_reply, ns};

use crate::peer_limits::PeerRates;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);
/// What a limit gives in so long may come at once.
pub(crate) const BURST: Duration = Duration::from_secs(15);
/// A user is told of one refusal in so long, and of [`TOLD`] in a row: a flood gets silence.
pub(crate) const TELL: Duration = Duration::from_secs(1);
pub(crate) const TOLD: u32 = 5;
/// Senders that are remembered. Whoever makes us forget them all has sent more than forgetting gives back.
const SENDERS: usize = 100_000;

/// The limit of what somebody answers to other occupants. It has nothing to do with the others: who is asked much may still talk.
const ANSWERS: &str = "sentBytesPerSecond";

/// One limit.
struct Rate {
    /// Its field in [`ServiceLimits`].
    name: &'static str,
    /// In "too many … at once".
    what: &'static str,
    most: fn(&ServiceLimits) -> u32,
    per: Duration,
    /// What a stanza counts.
    count: fn(&Stanza) -> usize,
}

const RATES: [Rate; 8] = [
    Rate {
        name: "stanzasPerSecond",
        what: "stanzas",
        most: |limits| limits.stanzas_per_second,
        per: SECOND,
        count: |_| 1,
    },
    Rate {
        name: "bytesPerSecond",
        what: "bytes",
        most: |limits| limits.bytes_per_second,
        per: SECOND,
        count: |stanza| stanza.content.bytes().len(),
    },
    Rate {
        name: "messagesPerSecond",
        what: "messages",
        most: |limits| limits.messages_per_second,
        per: SECOND,
        count: |stanza| usize::from(stanza.head.kind() == Kind::Message),
    },
    Rate {
        name: "presencesPerMinute",
        what: "joins, changes of presence and registrations",
        most: |limits| limits.presences_per_minute,
        per: MINUTE,
        count: |stanza| {
            let registers = || stanza.head.type_ == IqType::Set && stanza.content.has("query", ns::REGISTER);
            usize::from(match stanza.head.kind() {
                Kind::Presence => stanza.head.type_ == PresenceType::Available,
                Kind::Iq => registers(),
                Kind::Message => false,
            })
        },
    },
    Rate {
        name: "subjectsPerMinute",
        what: "changes of subjects",
        most: |limits| limits.subjects_per_minute,
        per: MINUTE,
        count: |stanza| {
            let content = &stanza.content;
            let alone = content.has("subject", ns::CLIENT) && !content.has("body", ns::CLIENT);
            usize::from(alone && stanza.head.type_ == MessageType::Groupchat)
        },
    },
    Rate {
        name: "invitationsPerMinute",
        what: "invitations",
        most: |limits| limits.invitations_per_minute,
        per: MINUTE,
        count: |stanza| {
            let x = stanza.content.find("x", ns::MUC_USER).filter(|_| stanza.head.kind() == Kind::Message);
            x.map_or(0, |x| x.children().iter().filter(|child| child.is("invite", ns::MUC_USER)).count())
        },
    },
    Rate {
        name: "archiveQueriesPerMinute",
        what: "queries of archives",
        most: |limits| limits.archive_queries_per_minute,
        per: MINUTE,
        count: |stanza| usize::from(stanza.head.kind() == Kind::Iq && stanza.content.has_ns(ns::MAM)),
    },
    Rate {
        name: ANSWERS,
        what: "bytes in answers",
        most: |limits| limits.sent_bytes_per_second,
        per: SECOND,
        count: |stanza| 256 + stanza.content.bytes().len(),
    },
];

/// One user or domain.
#[derive(Clone, Copy, Debug, Default)]
struct Sender {
    /// When each limit is as if nothing had ever been sent.
    full: [Duration; RATES.len()],
    /// When it is as if no refusal had ever been told.
    told: Duration,
}

impl Sender {
    /// The first limit that is reached, and for how long.
    fn reached(&self, counts: &[usize; RATES.len()], now: Duration) -> Option<(&'static Rate, Duration)> {
        RATES.iter().zip(&self.full).zip(counts).find_map(|((rate, full), count)| {
            let wait = full.saturating_sub(rate.per.max(BURST)).saturating_sub(now);
            (*count > 0 && !wait.is_zero()).then_some((rate, wait))
        })
    }

    /// `share`: so many users' worth is allowed.
    fn add(&mut self, counts: &[usize; RATES.len()], limits: &ServiceLimits, share: u32, now: Duration) {
        for ((rate, full), count) in RATES.iter().zip(&mut self.full).zip(counts).filter(|(_, count)| **count > 0) {
            let most = u64::from((rate.most)(limits).max(1)) * u64::from(share.max(1));
            let count = u32::try_from(*count).unwrap_or(u32::MAX);
            let nanos = u64::try_from(rate.per.as_nanos()).unwrap_or(u64::MAX) / most;
            *full = (*full).max(now) + Duration::from_nanos(nanos) * count;
        }
    }

    fn is_idle(&self, now: Duration) -> bool {
        self.told <= now && self.full.iter().all(|full| *full <= now)
    }
}

/// Those who have sent something lately.
#[derive(Debug, Default)]
struct Senders {
    all: HashMap<Box<str>, Sender>,
    /// So many are looked through for those who can be forgotten.
    look_at: usize,
}

impl Senders {
    fn get(&self, name: &str) -> Sender {
        self.all.get(name).copied().unwrap_or_default()
    }

    fn set(&mut self, name: &str, sender: Sender, now: Duration) {
        if let Some(known) = self.all.get_mut(name) {
            *known = sender;
            return;
        }
        if self.all.len() >= self.look_at {
            self.all.retain(|_, sender| !sender.is_idle(now));
            if self.all.len() >= SENDERS {
                self.all.clear();
            }
            self.look_at = (2 * self.all.len()).clamp(1000, SENDERS);
        }
        self.all.insert(name.into(), sender);
    }
}

/// What everybody has sent lately.
#[derive(Debug, Default)]
pub(crate) struct Rates {
    users: Senders,
    domains: Senders,
    peers: PeerRates,
    /// Refused stanzas, by limit.
    refused: BTreeMap<&'static str, u64>,
}

/// A stanza goes no further; perhaps its sender is told.
#[derive(Debug)]
pub(crate) struct Refused(pub(crate) Option<Bytes>);

impl Rates {
    /// How many stanzas broke each limit.
    pub(crate) fn refused(&self) -> &BTreeMap<&'static str, u64> {
        &self.refused
    }

    /// A stanza was refused by a limit of this name.
    pub(crate) fn count(&mut self, limit: &'static str) {
        *self.refused.entry(limit).or_default() += 1;
    }

    /// Counts a stanza, or refuses it.
    pub(crate) fn take(&mut self, stanza: &Stanza, site: &Site, now: Duration) -> Result<(), Refused> {
        let head = &stanza.head;
        let Some(from) = &head.from else { return Ok(()) };
        let domain = from.domain().as_str();
        if let Some(peer) = site.peers.get(domain).filter(|peer| !peer.suspended) {
            return self.peers.take(stanza, peer, now).map_err(|(limit, answer)| {
                self.count(limit);
                Refused(answer)
            });
        }
        if always_passes(head) {
            return Ok(());
        }
        let bare = from.as_str().split('/').next().unwrap_or_default();
        let answers = head.type_.is_iq_response();
        let counts =
            RATES.each_ref().map(|rate| if answers == (rate.name == ANSWERS) { (rate.count)(stanza) } else { 0 });
        let mut user = self.users.get(bare);
        let mut all = (!site.home_domains.contains(domain)).then(|| self.domains.get(domain));
        let reached = user.reached(&counts, now).map(|(rate, wait)| (rate, wait, bare));
        let reached = reached.or_else(|| all?.reached(&counts, now).map(|(rate, wait)| (rate, wait, domain)));
        if let Some((rate, wait, who)) = reached {
            self.count(rate.name);
            if user.told > now + TELL * (TOLD - 1) {
                return Err(Refused(None));
            }
            user.told = user.told.max(now) + TELL;
            self.users.set(bare, user, now);
            let text = format!("too many {} of {who}: try again in {} s", rate.what, wait.as_secs() + 1);
            return Err(Refused(answer(stanza, &text)));
        }
        user.add(&counts, &site.limits, 1, now);
        self.users.set(bare, user, now);
        if let Some(all) = &mut all {
            all.add(&counts, &site.limits, site.limits.users_per_domain, now);
            self.domains.set(domain, *all, now);
        }
        Ok(())
    }
}

/// Leaves, message errors and presence errors are exempt from rate limits.
pub(crate) fn always_passes(head: &Head) -> bool {
    head.type_ == PresenceType::Unavailable || (head.type_.is_error() && !head.type_.is_iq_response())
}

/// The error for the sender; none that a client takes for the end of its stay in a room (XEP-0410 3.3).
pub(crate) fn answer(stanza: &Stanza, text: &str) -> Option<Bytes> {
    let condition = match stanza.head.kind() {
        Kind::Presence if !stanza.content.has("x", ns::MUC) => return None,
        Kind::Iq => Condition::RemoteServerTimeout,
        Kind::Message | Kind::Presence => Condition::PolicyViolation,
    };
    let by = stanza.head.to.as_ref().map(|to| to.to_bare().to_string());
    error_reply(&stanza.head, by.as_deref(), ErrorType::Wait, condition, Some(text))
}

#[cfg(test)]
mod tests {
    use warren_model::{FlavourHint, PeerConfig, PeerRooms, Vouch};

    use super::*;

    /// No limit gives so many at once.
    const LOTS: usize = 1000;

    fn site() -> Site {
        let mut site = Site { home_domains: ["wonderland.lit".into()].into(), ..Site::default() };
        site.limits.users_per_domain = 2;
        site
    }

    fn message(from: &str) -> Stanza {
        let text = format!("<message type='groupchat' from='{from}' to='r@rooms' id='m'><body>x</body></message>");
        Stanza::parse(text.as_bytes()).unwrap()
    }

    /// So many of these pass at once.
    fn passes(rates: &mut Rates, site: &Site, now: Duration, mut stanza: impl FnMut(usize) -> Stanza) -> usize {
        (0..LOTS).take_while(|n| rates.take(&stanza(*n), site, now).is_ok()).count()
    }

    #[test]
    fn a_burst_passes_then_what_the_rate_gives() {
        let (mut rates, site, now) = (Rates::default(), site(), Duration::from_secs(1000));
        let alice = |client: usize| message(&format!("alice@wonderland.lit/{client}"));
        // 20 a second, 15 s' worth, and the one that reaches the limit.
        assert_eq!(passes(&mut rates, &site, now, alice), 301);
        assert_eq!(passes(&mut rates, &site, now + SECOND, alice), 20);
        assert_eq!(passes(&mut rates, &site, now, |_| message("bob@wonderland.lit/a")), 301);
        assert_eq!(passes(&mut rates, &site, now + MINUTE, alice), 301);
        assert_eq!(rates.refused()["messagesPerSecond"], 4);
    }

    #[test]
    fn registrations_count_as_changes_of_presence() {
        let (mut rates, site, now) = (Rates::default(), site(), Duration::from_secs(1000));
        let text =
            "<iq type='set' from='a@wonderland.lit/a' to='r@rooms' id='i'><query xmlns='jabber:iq:register'/></iq>";
        let registers = Stanza::parse(text.as_bytes()).unwrap();
        (0..2000_u32).for_each(|n| {
            let _ = rates.take(&registers, &site, now + SECOND * n / 100);
        });
        assert!(rates.refused()["presencesPerMinute"] > 0);
    }

    #[test]
    fn a_foreign_domain_has_a_share_however_many_accounts_it_makes() {
        let (mut rates, site, now) = (Rates::default(), site(), Duration::from_secs(1000));
        assert_eq!(passes(&mut rates, &site, now, |n| message(&format!("u{n}@denmark.lit/a"))), 601);
        assert_eq!(passes(&mut rates, &site, now, |n| message(&format!("u{}@wonderland.lit/a", n % 1000))), LOTS);
    }

    #[test]
    fn a_flood_gets_a_few_errors_and_then_silence() {
        let (mut rates, site, now) = (Rates::default(), site(), Duration::from_secs(1000));
        let alice = message("alice@wonderland.lit/a");
        passes(&mut rates, &site, now, |_| alice.clone());
        let mut told = |at| (0..100).filter_map(|_| rates.take(&alice, &site, at).err()?.0).count();
        assert_eq!((told(now), told(now + SECOND / 100)), (4, 0));
    }

    #[test]
    fn leaves_errors_answers_and_peers_pass() {
        let (mut rates, mut site, now) = (Rates::default(), site(), Duration::from_secs(1000));
        passes(&mut rates, &site, now, |_| message("alice@denmark.lit/a"));
        for text in ["presence type='unavailable'", "message type='error'", "iq type='result'", "iq type='error'"] {
            let stanza =
                Stanza::parse(format!("<{text} from='alice@denmark.lit/a' to='r@rooms/n'/>").as_bytes()).unwrap();
            assert!(rates.take(&stanza, &site, now).is_ok(), "{text}");
        }
        let room = message("r@talk.denmark.lit/alice");
        let peer = PeerConfig {
            domain: "talk.denmark.lit".into(),
            vouch: Vouch::Any,
            rooms: PeerRooms::All,
            flavour: FlavourHint::Warren,
            ..PeerConfig::default()
        };
        site.peers.insert(peer.domain.clone(), peer);
        assert_eq!(passes(&mut rates, &site, now, |_| room.clone()), LOTS);
    }

    #[test]
    fn answers_without_end_are_dropped_and_nothing_else_is() {
        let (mut rates, site, now) = (Rates::default(), site(), Duration::from_secs(1000));
        let picture = format!("<vCard xmlns='vcard-temp'>{}</vCard>", "x".repeat(100_000));
        let large = format!("<iq type='result' from='a@wonderland.lit/a' to='r@rooms/n' id='i'>{picture}</iq>");
        let large = Stanza::parse(large.as_bytes()).unwrap();
        // 2 MiB a second, 15 s' worth.
        assert!((310..320).contains(&passes(&mut rates, &site, now, |_| large.clone())));
        assert!(rates.take(&large, &site, now).is_err_and(|Refused(told)| told.is_none()));
        assert!(rates.take(&message("a@wonderland.lit/a"), &site, now).is_ok());
    }

    /// A client takes other errors for the end of its stay (XEP-0410 3.3).
    #[test]
    fn nobody_leaves_a_room_for_an_error() {
        let of = |text: &str| {
            let stanza = Stanza::parse(text.as_bytes()).unwrap();
            answer(&stanza, "later").map(|bytes| String::from_utf8(bytes.to_vec()).unwrap())
        };
        assert_eq!(of("<presence from='a@b/c' to='r@rooms/n'><show>away</show></presence>"), None);
        let ping = of("<iq type='get' from='a@b/c' to='r@rooms/n' id='p'><ping xmlns='urn:xmpp:ping'/></iq>").unwrap();
        assert!(ping.contains("<remote-server-timeout ") && ping.contains("type='wait'"), "{ping}");
    }

    #[test]
    fn those_who_are_silent_are_forgotten() {
        let (mut rates, site) = (Rates::default(), site());
        for n in 0..5000 {
            let now = Duration::from_secs(1000) + SECOND * n / 1000;
            assert!(rates.take(&message(&format!("u{n}@wonderland.lit/a")), &site, now).is_ok());
        }
        assert!(rates.users.all.len() <= 2000, "{}", rates.users.all.len());
    }
}
