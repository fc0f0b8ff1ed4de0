//! Openfire (4.6 and later) as a node: where it deviates from XEP-0289, and what keeps it in step all the same. What people notice of
//! it is in docs/federation.md.

use std::collections::BTreeSet;

use jid::{BareJid, Jid, ResourcePart};
use warren_model::{Direction, FlavourHint, PeeringState};
use warren_xmpp::{El, IqType, PresenceType, Stanza, StanzaWriter, ns};

use super::joining::at_peer;
use super::pace::Later;
use super::peering::Peering;
use super::wire::{self, Fmuc, Shown};
use crate::payload::Leave;
use crate::room::Room;

/// Id of our question who is there.
pub(super) const WHO: &str = "warren-who";

impl Room {
    /// Whether that node is an Openfire, as far as is known.
    pub(super) fn is_openfire(&self, peer: &BareJid) -> bool {
        self.hint(peer) == FlavourHint::Openfire || self.peerings.get(peer).is_some_and(Peering::is_openfire)
    }

    /// A stanza of a peer may show that it is an Openfire.
    pub(super) fn recognise(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) {
        let openfire = match self.hint(peer) {
            FlavourHint::Openfire => true,
            FlavourHint::Auto => !fmuc.is_ours() && is_from_openfire(peer, stanza, fmuc),
            FlavourHint::Warren | FlavourHint::Xep => false,
        };
        let known = self.peerings.get_mut(peer).filter(|peering| openfire && !peering.is_warren());
        if known.is_some_and(Peering::turns_out_as_openfire) {
            self.save_peering(peer);
        }
    }

    /// Whom a presence is about, and the nick there. Openfire says who was removed or has another role in the item only; such a
    /// presence comes from the moderator or from the room.
    pub(super) fn subject_of(
        &self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) -> Option<(Jid, ResourcePart)> {
        let sender = fmuc.from.clone().filter(|user| user.to_bare() != *peer);
        let named = Shown::read(&stanza.content).jid.filter(|user| user.to_bare() != *peer && !user.is_bare());
        let user = named.or_else(|| sender.clone())?;
        let known = || {
            let near = self.occupants.vouched(peer, &user).or_else(|| self.occupants.by_jid(&user));
            near.or_else(|| self.brought_by_other(peer, &user))
        };
        let nick = match from.resource().filter(|_| sender.as_ref() == Some(&user)) {
            Some(nick) => nick.to_owned(),
            None => ResourcePart::new(known()?.nick_there()).ok()?.into_owned(),
        };
        Some((user, nick))
    }

    /// A join of somebody at an Openfire that has joined us looks the same whether it knows us or has been restarted and waits
    /// for our answer. The answer completes its join, and shows nothing new to one that has everything.
    pub(super) fn answer_again(&mut self, peer: &BareJid) {
        let has_joined = |peering: &Peering| peering.is_openfire() && peering.direction() == Direction::Downlink;
        if !self.is_linked(peer) || !self.peerings.get(peer).is_some_and(has_joined) {
            return;
        }
        if self.put_off_if_busy(peer, || Later::Answer) {
            return;
        }
        self.at_length(peer, |room| {
            room.show_all(peer);
            room.send_subject(peer);
            room.ask_who(peer);
        });
    }

    /// An Openfire that we have joined may have been restarted without our noticing. Then it takes whoever comes here next for the first
    /// one and answers as to a join, which ends with a subject: it is told of all the others. To one that knows them that is nothing new.
    pub(super) fn may_have_forgotten(&mut self, peer: &BareJid) {
        let (linked, now) = (self.is_linked(peer), self.now.mono);
        let peering = self.peerings.get_mut(peer).filter(|peering| linked && peering.is_openfire());
        if peering
            .is_some_and(|peering| peering.direction() == Direction::Uplink && peering.once_a_minute("forgotten", now))
        {
            self.at_length(peer, |room| room.show_all(peer));
        }
    }

    /// Which of two rooms joins the other is for Openfire to say: it refuses us, or does not answer at all.
    pub(super) fn joins_all_the_same(&self, peer: &BareJid, stanza: &Stanza) -> bool {
        let idle = !matches!(self.state_of(peer), Some(PeeringState::Syncing | PeeringState::Up));
        // What it says of its users to a room that has joined it goes to the room's own address.
        idle && self.is_openfire(peer) && stanza.head.to.as_ref().is_some_and(|to| !to.is_bare())
    }

    /// Whom our join has named has left or changed nick since. An Openfire would show him for ever, so that we join anew.
    pub(super) fn joined_for_nobody(&self, peer: &BareJid) -> bool {
        let named = self.peerings.get(peer).is_some_and(|peering| peering.named().is_some());
        named && self.is_openfire(peer) && self.confirmed(peer).is_none()
    }

    /// Everybody whom the peer has not brought itself.
    pub(super) fn show_all(&mut self, peer: &BareJid) {
        let uplink = self.is_uplink(peer);
        let others = self.occupants.iter().filter(|occupant| occupant.peer() != Some(peer));
        let nicks: Vec<_> = others.map(|occupant| occupant.nick.clone()).collect();
        for nick in nicks {
            self.announce(peer, &nick, uplink);
        }
    }

    /// After a restart Openfire does not say who is no longer there.
    fn ask_who(&mut self, peer: &BareJid) {
        let head = self.head;
        let Some(peering) = self.peerings.get_mut(peer) else { return };
        peering.asks_who(head);
        let query = El::ns("query", ns::DISCO_ITEMS);
        let text = StanzaWriter::new(IqType::Get).from(self.jid.as_str()).id(Some(WHO)).el(query);
        let bytes = text.finish().to(&Jid::from(peer.clone()));
        self.send_to_peer(peer, bytes);
    }

    /// The answer: the nicks of all who are in that room. A hidden room names nobody.
    pub(super) fn told_who(&mut self, peer: &BareJid, stanza: &Stanza) {
        let now = self.now.mono;
        let Some(peering) = self.peerings.get_mut(peer) else { return };
        let Some(asked) = peering.take_occupants_asked_at() else { return };
        peering.heard(now);
        let Some(query) = stanza.content.find("query", ns::DISCO_ITEMS) else { return };
        let nick = |jid: &str| Some(Jid::new(jid).ok()?.resource()?.as_str().to_owned());
        let there: BTreeSet<String> = query.children().iter().filter_map(|item| nick(&item.attr("jid")?)).collect();
        let gone: Vec<_> = self
            .occupants
            .of_peer(peer)
            .filter(|occupant| occupant.first_join_seq <= asked && !there.contains(&**occupant.nick_there()))
            .map(|occupant| occupant.nick.clone())
            .collect();
        for nick in gone.iter().filter(|_| !there.is_empty()) {
            self.remove_occupant(nick, &Leave::default());
        }
    }

    /// Openfire answers no join of somebody whom it takes to be there. So everybody leaves first, also those who left while it
    /// could not be told, and those whom it has removed itself: these it forgets only if they come once more.
    pub(super) fn withdraw(&mut self, peer: &BareJid, everybody: bool) {
        let Some(peering) = self.peerings.get_mut(peer) else { return };
        let (gone, joined) = (peering.take_lingering(), peering.direction() == Direction::Uplink);
        let (openfire, warren) = (self.is_openfire(peer), self.is_warren(peer));
        let here = |user: &Jid| self.occupants.by_jid(user).or_else(|| self.brought_by_other(peer, user)).is_some();
        // A Warren node compares those who are here with those whom it has.
        let gone: Vec<_> = gone.into_iter().filter(|(user, _)| !warren || !here(user)).collect();
        for (user, nick) in gone {
            if openfire && joined {
                let x = El::ns("x", ns::MUC_USER)
                    .child(El::new("item").attr("affiliation", "none").attr("role", "participant"));
                let text = StanzaWriter::new(PresenceType::Available)
                    .from(self.occupant_jid(&nick))
                    .el(wire::about(&user))
                    .el(x);
                let bytes = text.finish().to(&at_peer(peer, &nick));
                self.send_to_peer(peer, bytes);
            }
            let bytes = self.leave_text(peer, &nick, &user, &Leave::default(), wire::about(&user));
            self.send_to_peer(peer, bytes);
        }
        if openfire && everybody {
            self.say_each_gone(peer);
        }
    }
}

/// No other node writes like this: the room's own address where a user's belongs, the ids that clients are shown, a refusal to
/// an occupant.
fn is_from_openfire(peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) -> bool {
    let of_room = |jid: Jid| !jid.is_bare() && jid.to_bare() == *peer;
    Shown::read(&stanza.content).jid.is_some_and(of_room)
        || fmuc.from.clone().is_some_and(of_room)
        || stanza.content.has("occupant-id", ns::OCCUPANT_ID)
        || fmuc.reject && stanza.head.to.as_ref().is_some_and(|to| !to.is_bare())
}
