//! Enforces `FederationPeer.spec.limits`: how much all rooms of one peer may send in total, and how many local rooms
//! they may join.
//!
//! A peer that exceeds a limit is *muted*: its stanzas are dropped until half of its burst allowance is available
//! again. The federated rooms later detect the loss, and exchange their state again (a *resync*). If the mute ended as
//! soon as one stanza fitted the limit, single stanzas would get through. Each would reveal a loss and start another
//! resync.
//!
//! A resync sends the whole occupant list at once, and starts over if any of it is dropped. The burst allowance
//! therefore doubles each time that the peer is muted again, until the list fits. The mute gets longer accordingly,
//! which keeps the sustained rate at the limit.
//!
//! The missed messages of a resync are delayed instead of dropped (see [`super::backlog`]). They may use only a quarter
//! of the burst allowance, which leaves the rest to the live traffic of the peer's other rooms.
//!
//! File transfers have a second set of limiters with the same rates. Their excess is delayed too, and never causes a mute.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::gcra::{Gcra, Rate};
use warren_model::{Direction, PeerConfig, PeerLimits, PeeringStatus};
use warren_room::{Room, Site, is_peer_join};
use warren_xmpp::error::error_element;
use warren_xmpp::{Condition, El, ErrorType, Kind, MessageType, PresenceType, Stanza, StanzaWriter, error_reply, ns};

use super::Refused;
use super::backlog::{Backlog, is_catch_up};
use super::limits::BURST;
use crate::host::RoomHost;

/// The maximum burst allowance, expressed as time at the peer's rate limit. The allowance doubles up to this value when
/// a peer repeatedly exceeds its limits.
const MAX_BURST: Duration = Duration::from_mins(4);
/// A peer's increased burst allowance returns to normal this long after the peer was last muted for exceeding a limit.
const BURST_RESET: Duration = Duration::from_mins(10);

/// The rate limit for the private conversations that one peer starts or relays.
const CONVERSATION_RATE: Rate = Rate::per_minute(10).with_burst(Duration::from_hours(1));

const BYTES_LIMIT: &str = "peer.bytesPerSecond";
const STANZAS_LIMIT: &str = "peer.stanzasPerSecond";
pub(super) const FILES_LIMIT: &str = "peer.files";

/// The rate limiters of the peers that have limits.
#[derive(Debug, Default)]
pub(super) struct PeerRates(BTreeMap<Box<str>, Peer>);

#[derive(Debug, Default)]
struct Peer {
    stanzas: Gcra,
    bytes: Gcra,
    conversations: Gcra,
    muted: bool,
    /// When the peer was last muted for exceeding a limit, and the burst allowance that it was granted at that time.
    last_mute: Option<(Duration, Duration)>,
    backlog: Backlog,
    /// The limits that applied to the last stanza. The backlog is released at these rates.
    limits: PeerLimits,
}

impl Peer {
    /// The limit that delays the backlog longest, and when it permits the next stanza.
    fn backlog_ready_at(&self) -> (&'static str, Duration) {
        let ready_at = |limiter: Gcra, limit| backlog_rate(limit).map_or(Duration::ZERO, |rate| limiter.ready_at(rate));
        let bytes = ready_at(self.bytes, self.limits.bytes_per_second);
        let stanzas = ready_at(self.stanzas, self.limits.stanzas_per_second);
        if bytes > stanzas { (BYTES_LIMIT, bytes) } else { (STANZAS_LIMIT, stanzas) }
    }

    fn release(&mut self, now: Duration) -> Option<Stanza> {
        if self.backlog_ready_at().1 > now {
            return None;
        }
        let stanza = self.backlog.pop()?;
        self.charge(&stanza, now);
        Some(stanza)
    }

    fn charge(&mut self, stanza: &Stanza, now: Duration) {
        if let Some(rate) = backlog_rate(self.limits.bytes_per_second) {
            self.bytes.charge(stanza.content.bytes().len(), rate, now);
        }
        if let Some(rate) = backlog_rate(self.limits.stanzas_per_second) {
            self.stanzas.charge(1, rate, now);
        }
    }
}

fn backlog_rate(per_second: Option<u32>) -> Option<Rate> {
    per_second.map(|units| Rate::per_second(units.into()).with_burst(BURST / 4))
}

impl PeerRates {
    /// If the stanza must be passed to [`Self::delay`], returns the name of the limit that it waits for.
    pub(super) fn delaying_limit(
        &mut self,
        stanza: &Stanza,
        config: &PeerConfig,
        now: Duration,
    ) -> Option<&'static str> {
        let peer = self.0.get_mut(&config.domain).filter(|_| stanza.head.kind() != Kind::Iq)?;
        peer.limits = config.limits;
        let (limit, ready_at) = peer.backlog_ready_at();
        // A muted peer has lost stanzas, so its resync must not complete.
        let waits = peer.backlog.precedes(stanza) || ready_at > now && !peer.muted && is_catch_up(stanza);
        (waits && !peer.backlog.is_full()).then_some(limit)
    }

    /// Returns the stanza if the limits permit it now. Otherwise queues it for [`Self::release`], unless the queue is full.
    pub(super) fn pace(
        &mut self,
        stanza: Stanza,
        config: &PeerConfig,
        now: Duration,
    ) -> Result<Option<Stanza>, Refused> {
        let peer = self.0.entry(config.domain.clone()).or_default();
        peer.limits = config.limits;
        if peer.backlog.is_empty() && peer.backlog_ready_at().1 <= now {
            peer.charge(&stanza, now);
            return Ok(Some(stanza));
        }
        if peer.backlog.is_full() {
            return Err(Refused(None));
        }
        peer.backlog.push(stanza);
        Ok(None)
    }

    /// Counts a new conversation, unless the peer is at the limit.
    pub(super) fn admit_conversation(&mut self, config: &PeerConfig, now: Duration) -> bool {
        let limiter = &mut self.0.entry(config.domain.clone()).or_default().conversations;
        let fits = limiter.fits_at(1, CONVERSATION_RATE) <= now;
        if fits {
            limiter.charge(1, CONVERSATION_RATE, now);
        }
        fits
    }

    /// Queues a stanza for [`Self::release`].
    pub(super) fn delay(&mut self, stanza: Stanza, config: &PeerConfig) {
        self.0.entry(config.domain.clone()).or_default().backlog.push(stanza);
    }

    /// The next delayed stanza that its peer's limits permit.
    pub(super) fn release(&mut self, now: Duration) -> Option<Stanza> {
        self.0.values_mut().find_map(|peer| peer.release(now))
    }

    /// When [`Self::release`] should be called next.
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.0.values().filter(|peer| !peer.backlog.is_empty()).map(|peer| peer.backlog_ready_at().1).min()
    }

    pub(super) fn delayed_bytes(&self) -> usize {
        self.0.values().map(|peer| peer.backlog.bytes()).sum()
    }

    /// Counts a stanza against the peer's limits. If it exceeds one, returns that limit's name and the error for the
    /// sender.
    pub(super) fn admit(
        &mut self,
        stanza: &Stanza,
        config: &PeerConfig,
        now: Duration,
    ) -> Result<(), (&'static str, Option<Bytes>)> {
        let PeerLimits { stanzas_per_second, bytes_per_second, .. } = config.limits;
        if stanzas_per_second.is_none() && bytes_per_second.is_none() {
            return Ok(());
        }
        let Peer { stanzas, bytes, muted, last_mute, .. } = self.0.entry(config.domain.clone()).or_default();
        let granted = last_mute.filter(|(at, _)| now < *at + BURST_RESET).map(|(_, burst)| burst);
        // A peer that uses up its burst allowance is muted: all its stanzas are dropped for a while. IQs may use only
        // half of the allowance, so IQs alone never cause a mute.
        let is_iq = stanza.head.kind() == Kind::Iq;
        let burst = if is_iq || *muted { BURST / 2 } else { granted.unwrap_or(BURST) };
        let rate = |per_second: Option<u32>| per_second.map(|units| Rate::per_second(units.into()).with_burst(burst));
        let limiters = [
            (BYTES_LIMIT, bytes, rate(bytes_per_second), stanza.content.bytes().len()),
            (STANZAS_LIMIT, stanzas, rate(stanzas_per_second), 1),
        ];
        let ready = limiters.iter().filter_map(|(name, limiter, rate, _)| Some((*name, limiter.ready_at((*rate)?))));
        if let Some((limit, ready_at)) = ready.max_by_key(|(_, at)| *at).filter(|(_, at)| *at > now) {
            if !is_iq && !std::mem::replace(muted, true) {
                let duration = (ready_at + burst).saturating_sub(now + BURST / 2);
                *last_mute = Some((now, granted.map_or(BURST, |burst| MAX_BURST.min(burst * 2))));
                tracing::warn!(peer = %config.domain, limit, ?duration, "muting a peer that exceeds its rate limit");
            }
            return Err((limit, refusal(stanza)));
        }
        *muted = false;
        for (_, limiter, rate, units) in limiters {
            if let Some(rate) = rate {
                limiter.charge(units, rate, now);
            }
        }
        Ok(())
    }
}

/// Whether a stanza belongs to a file transfer or a recovery between two rooms, and carries nothing else.
pub(super) fn is_file_transfer(stanza: &Stanza) -> bool {
    stanza.head.type_ == PresenceType::Available
        && stanza.head.from.as_ref().is_some_and(|from| from.resource().is_none())
        && stanza.content.iter().count() == 1
        && stanza.content.find("fmuc", ns::FMUC).is_some_and(|fmuc| {
            let children = fmuc.children();
            children.iter().map(|child| child.ns == ns::WARREN_FILES || child.is("archive", ns::WARREN_FMUC)).eq([true])
        })
}

/// Builds the error for a stanza that exceeds a peer's rate limit. Only private messages and IQ requests to an occupant
/// get an error, which the peer relays to the author. For other stanzas, the federated rooms detect the loss and
/// resynchronise.
fn refusal(stanza: &Stanza) -> Option<Bytes> {
    let head = &stanza.head;
    let text = Some("your site exceeds its rate limit: try again later");
    if head.type_.is_iq_request() && head.to.as_ref()?.resource().is_some() {
        return error_reply(head, None, ErrorType::Wait, Condition::ResourceConstraint, text);
    }
    if head.kind() != Kind::Message || head.type_ == MessageType::Groupchat || head.type_.is_error() {
        return None;
    }
    let author = stanza.content.find("fmuc", ns::FMUC)?.attr("from")?.into_owned();
    let error = StanzaWriter::new(MessageType::Error)
        .from(head.to.as_ref()?.as_str())
        .id(head.id.as_deref())
        .el(El::ns("fmuc", ns::FMUC).attr("from", author))
        .el(error_element(None, ErrorType::Wait, Condition::ResourceConstraint, text));
    Some(error.finish().to(head.from.as_ref()?))
}

/// Returns the joining room if `stanza` is a peer's join and that peer has reached `maxRooms`. Only the rooms on this node
/// count towards the limit.
pub(super) fn check_room_limit(room: &BareJid, stanza: &Stanza, site: &Site, host: &RoomHost) -> Option<BareJid> {
    let from = stanza.head.from.as_ref()?;
    let max_rooms = site.peers.get(from.domain().as_str())?.limits.max_rooms?;
    let peer = from.to_bare();
    let in_use = |candidate: &Room, counts: &dyn Fn(&BareJid, Direction) -> bool| {
        candidate.peerings().any(|(peer, direction, status)| status != PeeringStatus::Idle && counts(peer, direction))
    };
    if !is_peer_join(stanza)
        || is_conversation(room)
        || host.room(room).is_some_and(|room| in_use(room, &|other, _| *other == peer))
    {
        return None;
    }
    let joined = |other: &BareJid, direction| direction == Direction::Downlink && other.domain() == peer.domain();
    let joined = host.rooms().filter(|room| !is_conversation(room.jid()) && in_use(room, &joined)).count();
    (joined >= usize::try_from(max_rooms).unwrap_or(usize::MAX)).then_some(peer)
}

#[cfg(test)]
mod tests {
    use warren_model::{FlavourHint, PeerRooms, Vouch};

    use super::*;

    const NOW: Duration = Duration::from_secs(1000);
    const SECOND: Duration = Duration::from_secs(1);

    fn peer(limits: PeerLimits) -> PeerConfig {
        PeerConfig {
            domain: "talk.denmark.lit".into(),
            vouch: Vouch::Any,
            rooms: PeerRooms::All,
            flavour: FlavourHint::Warren,
            limits,
            ..PeerConfig::default()
        }
    }

    fn message(type_: &str) -> Stanza {
        let fmuc = "<fmuc xmlns='http://isode.com/protocol/fmuc' from='hamlet@denmark.lit/x'/>";
        let text = format!(
            "<message type='{type_}' from='elsinore@talk.denmark.lit/Hamlet' to='r@rooms/Alice' id='m'><body>words</body>{fmuc}</message>"
        );
        Stanza::parse(text.as_bytes()).unwrap()
    }

    /// Sends 1,000 messages at once, and returns how many are admitted.
    fn count_admitted(rates: &mut PeerRates, peer: &PeerConfig, now: Duration) -> usize {
        (0..1000).filter(|_| rates.admit(&message("groupchat"), peer, now).is_ok()).count()
    }

    #[test]
    fn each_peer_has_its_own_limit_on_new_conversations() {
        let mut rates = PeerRates::default();
        let config = peer(PeerLimits::default());
        assert_eq!((0..1000).filter(|_| rates.admit_conversation(&config, NOW)).count(), 600);
        assert!(rates.admit_conversation(&PeerConfig { domain: "other.lit".into(), ..config.clone() }, NOW));
        assert!(rates.admit_conversation(&config, NOW + 6 * SECOND));
    }

    #[test]
    fn peer_is_muted_until_half_of_its_burst_is_available() {
        let peer = peer(PeerLimits { stanzas_per_second: Some(10), ..PeerLimits::default() });
        let mut rates = PeerRates::default();
        assert_eq!(count_admitted(&mut rates, &peer, NOW), 151);
        assert_eq!(count_admitted(&mut rates, &peer, NOW + 7 * SECOND), 0);
        assert_eq!(count_admitted(&mut rates, &peer, NOW + 8 * SECOND), 80);
    }

    #[test]
    fn a_resync_longer_than_the_burst_gets_through_at_the_sustained_rate() {
        let peer = peer(PeerLimits { stanzas_per_second: Some(1), ..PeerLimits::default() });
        let mut rates = PeerRates::default();
        let attempts: Vec<_> = (0..120).map(|n| count_admitted(&mut rates, &peer, NOW + n * 10 * SECOND)).collect();
        let longest = attempts.iter().max().copied();
        assert!(longest.is_some_and(|longest| (230..=241).contains(&longest)), "{attempts:?}");
        assert!(attempts.iter().sum::<usize>() <= 1200 + 241, "{attempts:?}");
        assert_eq!(
            count_admitted(&mut rates, &peer, NOW + 1200 * SECOND + BURST_RESET),
            16,
            "the burst is back to normal"
        );
    }

    #[test]
    fn byte_limit_applies_and_unset_limits_admit_everything() {
        let bytes = u32::try_from(message("groupchat").content.bytes().len()).unwrap();
        let limited = peer(PeerLimits { bytes_per_second: Some(bytes), ..PeerLimits::default() });
        assert!((15..=16).contains(&count_admitted(&mut PeerRates::default(), &limited, NOW)));
        assert_eq!(count_admitted(&mut PeerRates::default(), &peer(PeerLimits::default()), NOW), 1000);
    }

    #[test]
    fn every_refused_private_message_and_request_gets_an_error() {
        let peer = peer(PeerLimits { stanzas_per_second: Some(1), ..PeerLimits::default() });
        let mut rates = PeerRates::default();
        count_admitted(&mut rates, &peer, NOW);
        let answers = |rates: &mut PeerRates, type_: &str| {
            let refused = (0..100).filter_map(|_| rates.admit(&message(type_), &peer, NOW).err());
            refused.filter_map(|(_, answer)| answer).collect::<Vec<_>>()
        };
        assert_eq!(answers(&mut rates, "groupchat").len(), 0);
        let request = b"<iq type='get' from='elsinore@talk.denmark.lit/Hamlet' to='r@rooms/Alice' id='q'><a/></iq>";
        assert!(rates.admit(&Stanza::parse(request).unwrap(), &peer, NOW).is_err_and(|(_, error)| error.is_some()));
        let errors = answers(&mut rates, "chat");
        assert_eq!(errors.len(), 100);
        let text = String::from_utf8_lossy(&errors[0]);
        assert!(
            text.contains("to='elsinore@talk.denmark.lit/Hamlet'") && text.contains("hamlet@denmark.lit/x"),
            "{text}"
        );
    }
}
