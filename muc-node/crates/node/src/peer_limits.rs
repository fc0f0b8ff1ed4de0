//! `FederationPeer.spec.limits`: how much all rooms of one peer may send together, and how many of ours they may join.
//!
//! What is not heard of a peering is missed, and comes by a resync. Whoever has sent too much is not heard at all until half
//! of what may come at once is free again: heard now and then, every stanza would begin a resync.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_model::{Direction, Now, PeerConfig, PeeringStatus, Routed};
use warren_room::{Room, rejection};
use warren_shard::{In, Out};
use warren_xmpp::error::error_element;
use warren_xmpp::{Condition, El, ErrorType, Kind, MessageType, PresenceType, Stanza, StanzaWriter, ns};

use crate::Node;
use crate::rates::{BURST, TELL, TOLD};

/// What the peers have sent lately that have limits.
#[derive(Debug, Default)]
pub(crate) struct PeerRates(BTreeMap<Box<str>, Peer>);

#[derive(Debug, Default)]
struct Peer {
    /// When stanzas, and bytes, are as if nothing had ever been sent.
    full: [Duration; 2],
    /// It has sent too much.
    unheard: bool,
    /// When it is as if no author of a private message had ever been told.
    told: Duration,
}

impl PeerRates {
    /// Counts a stanza, or says which limit it breaks and what is to be answered.
    pub(crate) fn take(
        &mut self,
        stanza: &Stanza,
        config: &PeerConfig,
        now: Duration,
    ) -> Result<(), (&'static str, Option<Bytes>)> {
        let bytes = u32::try_from(stanza.content.bytes().len()).unwrap_or(u32::MAX);
        let rates = [(config.limits.stanzas_per_second, 1), (config.limits.bytes_per_second, bytes)];
        if rates.iter().all(|(most, _)| most.is_none()) {
            return Ok(());
        }
        let peer = self.0.entry(config.domain.clone()).or_default();
        let [stanzas, bytes] = peer.full.map(|full| full.saturating_sub(now));
        let (limit, ahead) =
            if stanzas >= bytes { ("peer.stanzasPerSecond", stanzas) } else { ("peer.bytesPerSecond", bytes) };
        // Requests between occupants are no part of what rooms say to each other: they do not silence a peer.
        if stanza.head.kind() == Kind::Iq && ahead > BURST / 2 {
            return Err((limit, None));
        }
        if ahead > if peer.unheard { BURST / 2 } else { BURST } {
            if !peer.unheard {
                let silence = ahead.saturating_sub(BURST / 2);
                tracing::warn!(peer = %config.domain, limit, ?silence, "a peer sends too much: it is not heard for a while");
            }
            peer.unheard = true;
            if peer.told > now + TELL * (TOLD - 1) {
                return Err((limit, None));
            }
            let answer = answer(stanza);
            if answer.is_some() {
                peer.told = peer.told.max(now) + TELL;
            }
            return Err((limit, answer));
        }
        peer.unheard = false;
        for (full, (most, count)) in peer.full.iter_mut().zip(rates) {
            if let Some(most) = most {
                *full = (*full).max(now) + Duration::from_nanos(1_000_000_000 / u64::from(most.max(1))) * count;
            }
        }
        Ok(())
    }
}

/// Nothing repeats a private message: its author is told, by way of the peer.
fn answer(stanza: &Stanza) -> Option<Bytes> {
    let head = &stanza.head;
    if head.kind() != Kind::Message || head.type_ == MessageType::Groupchat || head.type_.is_error() {
        return None;
    }
    let author = stanza.content.find("fmuc", ns::FMUC)?.attr("from")?.into_owned();
    let text = "too much comes from your site: try again later";
    let answer = StanzaWriter::new(MessageType::Error)
        .from(head.to.as_ref()?.as_str())
        .id(head.id.as_deref())
        .el(El::ns("fmuc", ns::FMUC).attr("from", author))
        .el(error_element(None, ErrorType::Wait, Condition::ResourceConstraint, Some(text)));
    Some(answer.finish().to(head.from.as_ref()?))
}

impl Node {
    /// A stanza for a room of ours.
    pub(super) fn give_room(&mut self, room: BareJid, stanza: Arc<Stanza>, routed: Option<Routed>, now: Now) {
        let Some(answer) = self.is_one_too_many(&room, &stanza) else {
            return self.host(In::Stanza { room, stanza, routed }, now);
        };
        self.rates.count("peer.maxRooms");
        let out = match routed {
            Some(routed) => Out::Answered(routed, answer),
            None => Out::Reply(answer),
        };
        self.host_says(out, now);
    }

    /// The answer to a join, if rooms of that peer have joined as many of this node's rooms as they may.
    fn is_one_too_many(&self, room: &BareJid, stanza: &Stanza) -> Option<Bytes> {
        let from = stanza.head.from.as_ref()?;
        let most = self.site.peers.get(from.domain().as_str())?.limits.max_rooms?;
        let peer = from.to_bare();
        let joins = stanza.head.type_ == PresenceType::Available
            && stanza.content.has("x", ns::MUC)
            && stanza.content.has("fmuc", ns::FMUC);
        let in_use = |of: &Room, counts: &dyn Fn(&BareJid, Direction) -> bool| {
            of.peerings().any(|(peer, direction, status)| status != PeeringStatus::Idle && counts(peer, direction))
        };
        if !joins || self.room(room).is_some_and(|room| in_use(room, &|other, _| *other == peer)) {
            return None;
        }
        let joined = |other: &BareJid, direction| direction == Direction::Downlink && other.domain() == peer.domain();
        let joined = self.rooms().filter(|room| in_use(room, &joined)).count();
        let text = "rooms of your site have joined as many rooms here as they may";
        (joined >= usize::try_from(most).unwrap_or(usize::MAX)).then(|| rejection(room, &peer, text))
    }
}

#[cfg(test)]
mod tests {
    use warren_model::{FlavourHint, PeerLimits, PeerRooms, Vouch};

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

    /// So many of these are heard at once.
    fn heard(rates: &mut PeerRates, peer: &PeerConfig, now: Duration) -> usize {
        (0..1000).filter(|_| rates.take(&message("groupchat"), peer, now).is_ok()).count()
    }

    #[test]
    fn a_peer_that_sends_too_much_is_not_heard_until_half_is_free_again() {
        let peer = peer(PeerLimits { stanzas_per_second: Some(10), ..PeerLimits::default() });
        let mut rates = PeerRates::default();
        assert_eq!(heard(&mut rates, &peer, NOW), 151);
        assert_eq!(heard(&mut rates, &peer, NOW + 7 * SECOND), 0);
        assert_eq!(heard(&mut rates, &peer, NOW + 8 * SECOND), 80);
    }

    #[test]
    fn bytes_count_as_well_and_no_limit_is_none() {
        let bytes = u32::try_from(message("groupchat").content.bytes().len()).unwrap();
        let limited = peer(PeerLimits { bytes_per_second: Some(bytes), ..PeerLimits::default() });
        assert!((15..=16).contains(&heard(&mut PeerRates::default(), &limited, NOW)));
        assert_eq!(heard(&mut PeerRates::default(), &peer(PeerLimits::default()), NOW), 1000);
    }

    #[test]
    fn authors_of_private_messages_are_told() {
        let peer = peer(PeerLimits { stanzas_per_second: Some(1), ..PeerLimits::default() });
        let mut rates = PeerRates::default();
        heard(&mut rates, &peer, NOW);
        let answers = |rates: &mut PeerRates, type_: &str| {
            let refused = (0..100).filter_map(|_| rates.take(&message(type_), &peer, NOW).err());
            refused.filter_map(|(_, answer)| answer).collect::<Vec<_>>()
        };
        assert_eq!(answers(&mut rates, "groupchat").len(), 0);
        let told = answers(&mut rates, "chat");
        assert_eq!(told.len(), 5);
        let text = String::from_utf8_lossy(&told[0]);
        assert!(
            text.contains("to='elsinore@talk.denmark.lit/Hamlet'") && text.contains("hamlet@denmark.lit/x"),
            "{text}"
        );
    }
}
