//! The checks for a conversation with a user of another site. Each site knows only its own user's membership.

use jid::BareJid;
use warren_gateway::account::{Collection, Membership};
use warren_model::conversation::{is_conversation, next_site};
use warren_model::{ClientSettings, GUEST_PREFIX, UnixMs};
use warren_room::conversation::{Arrival, CopyState, Verdict, addresses};
use warren_store::StoreError;
use warren_store::accounts::{AccountKind, AccountRow, ItemRow, Snapshot};
use warren_xmpp::Stanza;

use super::Refusal;
use super::members::{Access, Intent, Request, item, mark_used, membership};
use crate::blocklists::blocks;
use crate::{Accounts, Error, name_of};

/// This site's copy of a conversation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LocalCopy {
    Absent,
    /// Another site has started it, and no account of this site has been its member.
    Unclaimed,
    Claimed,
    /// It has ended, or the address belongs to another kind of room.
    Ended,
}

/// Whether `account` belongs to the person who had its name when a lost conversation began.
fn is_same_person(account: &AccountRow, since: UnixMs) -> bool {
    matches!(account.kind, AccountKind::Declared | AccountKind::Oidc) || account.created_at <= since
}

fn local_copy(db: &mut Snapshot<'_>, room: &BareJid, account: &AccountRow) -> Result<LocalCopy, StoreError> {
    let Some(stored) = db.room(room)? else {
        return Ok(if db.is_declared(room)? { LocalCopy::Ended } else { LocalCopy::Absent });
    };
    Ok(match db.room_record(stored.id, &CopyState::record_key(room))?.as_deref().and_then(CopyState::decode) {
        None | Some(CopyState { has_ended: true, .. }) => LocalCopy::Ended,
        Some(state) if state.returns_since().is_some_and(|since| !is_same_person(account, since)) => LocalCopy::Ended,
        Some(CopyState { is_claimed: true, .. }) => LocalCopy::Claimed,
        Some(_) => LocalCopy::Unclaimed,
    })
}

/// The display name is the bare JID, which distinguishes the user from a local one with the same name.
fn new_membership(with: &BareJid) -> Membership {
    Membership { with: Some(with.clone()), name: with.to_string(), ..Membership::default() }
}

fn has_route(user: &BareJid, ClientSettings { service, peers, .. }: &ClientSettings) -> bool {
    next_site(user, &service.domain, &service.home_domains, peers).is_some()
}

impl Request {
    /// Checks a request to write to `with`, in `room` or else in their current conversation.
    pub(super) fn check_remote(
        &self,
        db: &mut Snapshot<'_>,
        with: &BareJid,
        room: Option<&BareJid>,
    ) -> Result<Access, Refusal> {
        let sender = self.sender(db)?;
        if with.node().is_none() || with.as_str().starts_with(GUEST_PREFIX) {
            return Err(Refusal::NoRecipient);
        }
        if !has_route(with, &self.settings) {
            return Err(Refusal::NoRoute(with.domain().to_string()));
        }
        let room = match room {
            Some(room) => room.clone(),
            None => self.locate_remote(db, &sender, with)?,
        };
        let copy = local_copy(db, &room, &sender)?;
        if copy == LocalCopy::Ended {
            return Err(Refusal::EndedElsewhere);
        }
        let stored = membership(db, &self.user, &room)?;
        let is_new = stored.is_none();
        if (is_new || self.intent != Intent::Start) && blocks(db, &self.user, with)? {
            return Err(Refusal::Blocking);
        }
        let mut own = stored.clone().unwrap_or_else(|| new_membership(with));
        if self.intent != Intent::Signal {
            mark_used(&mut own);
        }
        let writes = if stored.as_ref() == Some(&own) { Vec::new() } else { vec![item(&sender, &room, &own)] };
        Ok(Access { room, own, is_new, is_room_stored: copy != LocalCopy::Absent, writes })
    }

    /// The newest generation if the user is or may become its member, and otherwise the next one.
    fn locate_remote(&self, db: &mut Snapshot<'_>, sender: &AccountRow, with: &BareJid) -> Result<BareJid, Refusal> {
        // This site lacks a generation that has ended on its way here.
        let mut later = db.items_headed(&name_of(&self.user), Collection::Conversation.name(), with.as_str())?;
        let mut current = None;
        for room in addresses([&self.user, with], &self.settings.service.domain) {
            later.retain(|item| item.id != room.as_str());
            let own = membership(db, &self.user, &room)?;
            current = match (local_copy(db, &room, sender)?, own) {
                (LocalCopy::Absent, None) if later.is_empty() => return Ok(current.unwrap_or(room)),
                (LocalCopy::Ended, _)
                | (LocalCopy::Claimed | LocalCopy::Absent, None)
                | (_, Some(Membership { with: None, .. })) => None,
                _ => Some(room),
            };
        }
        current.ok_or(Refusal::NoAddress)
    }
}

/// A room's request to check whether an account accepts stanzas from another site.
#[derive(Clone)]
pub(crate) struct Inquiry {
    room: BareJid,
    user: BareJid,
    arrival: Arrival,
}

struct Decision {
    verdict: Verdict,
    write: Option<ItemRow>,
}

impl From<Verdict> for Decision {
    fn from(verdict: Verdict) -> Self {
        Self { verdict, write: None }
    }
}

impl Inquiry {
    /// Only the room itself sends from its bare JID. It relays an occupant's request from the occupant's address.
    pub fn parse(iq: &Stanza) -> Option<Self> {
        let room = iq.head.from.as_ref().filter(|from| from.is_bare() && is_conversation(from))?;
        Some(Self { room: room.to_bare(), user: iq.head.to.as_ref()?.to_bare(), arrival: Arrival::parse(iq)? })
    }

    fn decide(&self, db: &mut Snapshot<'_>, is_switched_off: bool) -> Result<Decision, Error> {
        let Some(account) = db.account(&name_of(&self.user))?.filter(|row| row.kind != AccountKind::Guest) else {
            return Ok(if self.arrival.returns_since.is_some() { Verdict::Refused } else { Verdict::Gone }.into());
        };
        let stored = membership(db, &self.user, &self.room)?;
        let Some(from) = &self.arrival.from else {
            let nameless = stored.map(|old| Membership { with: None, name: String::new(), ..old });
            return Ok(Decision {
                write: nameless.map(|new| item(&account, &self.room, &new)),
                ..Verdict::Gone.into()
            });
        };
        let is_new = stored.is_none();
        if let Some(since) = self.arrival.returns_since {
            if !is_same_person(&account, since) {
                return Ok(Verdict::Gone.into());
            }
            let mut own = new_membership(from);
            mark_used(&mut own);
            let write = is_new.then(|| item(&account, &self.room, &own));
            return Ok(Decision { verdict: Verdict::Accepted, write });
        }
        if is_new && local_copy(db, &self.room, &account)? != LocalCopy::Unclaimed {
            return Ok(Verdict::Gone.into());
        }
        if is_switched_off || account.disabled || blocks(db, &self.user, from)? || db.is_banned_from_service(from)? {
            return Ok(Verdict::Refused.into());
        }
        if !self.arrival.is_stored {
            return Ok(if is_new { Verdict::Refused } else { Verdict::Accepted }.into());
        }
        let mut own = stored.clone().unwrap_or_else(|| new_membership(from));
        mark_used(&mut own);
        let write = (stored.as_ref() != Some(&own)).then(|| item(&account, &self.room, &own));
        Ok(Decision { verdict: Verdict::Accepted, write })
    }
}

impl Accounts {
    /// Stores the membership before it responds, so that a logged message always has a bookmark that leads to it.
    pub(crate) async fn answer_inquiry(&self, inquiry: Inquiry) -> Result<Verdict, Error> {
        let is_switched_off = self.current_settings()?.clients.conversations_disabled;
        let first = inquiry.clone();
        let decision = self.read(move |db| first.decide(db, is_switched_off)).await?;
        if decision.write.is_none() {
            return Ok(decision.verdict);
        }
        self.write(move |tx| {
            let decision = inquiry.decide(tx, is_switched_off)?;
            decision.write.iter().try_for_each(|item| tx.put_item(item))?;
            Ok(decision.verdict)
        })
        .await
    }
}
