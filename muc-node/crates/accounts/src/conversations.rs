//! Starts private conversations, and checks each stanza for one before it reaches the room
//! (docs/internals/design/0014-conversations.md).

mod members;
mod refusal;
mod remote;
mod resend;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_gateway::upload;
use warren_model::GUEST_PREFIX;
use warren_model::conversation::is_conversation;
use warren_model::gcra::{Keyed, Rate};
use warren_os::clock;
use warren_room::conversation::{bare_retraction, creation_request};
use warren_room::is_transient_message;
use warren_xmpp::{IqType, Kind, MessageType, PresenceType, Stanza, ns, result_reply};

use self::members::{Access, Intent, Target};
pub(super) use self::members::{forget_user, membership};
use self::refusal::Refusal;
pub(super) use self::remote::Inquiry;
use super::queues::Job;
use super::{Accounts, name_of};

/// The rate limit for one user's new conversations. An unknown recipient counts too, which slows a search for accounts.
const START_RATE: Rate = Rate::per_minute(1).with_burst(Duration::from_hours(1));
/// The rate limit for one user's stanzas. The burst covers a login with a full list of conversations.
const STANZA_RATE: Rate = Rate::per_second(100).with_burst(Duration::from_secs(30));

#[derive(Default)]
pub(super) struct Limiters {
    starts: Mutex<Keyed<BareJid>>,
    stanzas: Mutex<Keyed<BareJid>>,
}

/// Counts one event, unless the user is at the limit.
fn admit(limiters: &Mutex<Keyed<BareJid>>, user: &BareJid, rate: Rate) -> bool {
    let now = clock::boot();
    let mut limiters = limiters.lock().unwrap_or_else(PoisonError::into_inner);
    let fits = limiters.get(user).fits_at(1, rate) <= now;
    if fits {
        limiters.update(user, now, |limiter| limiter.charge(1, rate, now));
    }
    fits
}

/// Whether the stanza is a leave or a response. A room accepts those only from its occupants, and never replies to
/// anybody else.
fn needs_no_check(stanza: &Stanza) -> bool {
    let type_ = &stanza.head.type_;
    *type_ == PresenceType::Unavailable || type_.is_error() || type_.is_iq_response()
}

/// Whether the stanza is a typing notification or the like, whose loss the sender need not learn of.
fn is_ephemeral(stanza: &Stanza) -> bool {
    stanza.head.kind() == Kind::Message
        && !stanza.content.has("body", ns::CLIENT)
        && is_transient_message(&stanza.content)
}

impl Accounts {
    /// Whether `account` may start private conversations.
    pub fn may_start_conversations(&self, account: &BareJid) -> bool {
        self.current_settings().is_ok_and(|settings| !settings.clients.conversations_disabled)
            && !name_of(account).starts_with(GUEST_PREFIX)
    }

    /// Handles a stanza of one of this node's sessions, for an account, a conversation or an upload. Does not block.
    pub fn request(&self, stanza: Stanza) {
        let (Some(from), Some(to)) = (&stanza.head.from, &stanza.head.to) else { return };
        if upload::request(&stanza).is_some() {
            return self.queue_slot_request(&from.to_bare(), stanza);
        }
        let is_start = stanza.head.type_ == IqType::Set && stanza.content.has("conversation", ns::WARREN_CONVERSATIONS);
        if to.domain() == from.domain() && stanza.head.kind() == Kind::Iq && !is_start {
            return self.receive(stanza);
        }
        let user = from.to_bare();
        let is_admitted = admit(&self.0.conversation_limiters.stanzas, &user, STANZA_RATE);
        if is_admitted && self.0.queues.has_room() {
            self.enqueue(&user, Job::Conversation(stanza));
        } else if needs_no_check(&stanza) {
            self.0.host.forward(stanza);
        } else {
            self.finish(&stanza, Refusal::Busy.reply_to(&stanza.head));
        }
    }

    pub(super) async fn handle_conversation_stanza(&self, mut stanza: Stanza) {
        if needs_no_check(&stanza) {
            return self.0.host.forward(stanza);
        }
        match self.prepare(&mut stanza).await {
            Ok(Next::Forward) => self.0.host.forward(stanza),
            Ok(Next::Reply(reply)) => self.finish(&stanza, reply),
            Err(refusal) => self.finish(&stanza, refusal.reply_to(&stanza.head)),
        }
    }

    pub(super) fn finish(&self, stanza: &Stanza, reply: Option<Bytes>) {
        if let Some(reply) = reply
            && !is_ephemeral(stanza)
        {
            self.0.host.send_to_session(reply);
        }
        stanza.ack.acknowledge();
    }

    /// Authorises a stanza, has the room created if necessary, and addresses the stanza to it.
    async fn prepare(&self, stanza: &mut Stanza) -> Result<Next, Refusal> {
        let session = stanza.head.from.clone().ok_or(Refusal::NotAMember)?;
        let (target, intent) = classify(stanza, &session)?;
        let access = match self.authorize(&session, target.clone(), intent).await {
            Err(refusal) if refusal.is_read_only() && intent == Intent::Write && matches!(target, Target::Room(_)) => {
                stanza.content = bare_retraction(&stanza.content).ok_or(refusal)?;
                self.authorize(&session, target, Intent::Read).await?
            }
            result => result?,
        };
        if !access.is_room_stored {
            let with = access.own.with.as_ref().ok_or(Refusal::Ended)?;
            self.0.host.forward(creation_request(&session, &access.room, with));
        }
        if intent == Intent::Start {
            let result = access.own.to_element().attr("room", access.room.as_str());
            return Ok(Next::Reply(result_reply(&stanza.head, Some(result))));
        }
        if stanza.head.kind() == Kind::Message {
            stanza.head.type_ = MessageType::Groupchat.into();
            stanza.head.to = Some(access.room.into());
        } else if stanza.head.type_ == PresenceType::Available {
            self.stamp_presence(stanza);
        }
        Ok(Next::Forward)
    }

    /// Checks the user's access, and stores the memberships if they are new or outdated.
    async fn authorize(&self, session: &Jid, target: Target, intent: Intent) -> Result<Access, Refusal> {
        let settings = self.current_settings()?;
        let user = session.to_bare();
        let request = members::Request { session: session.clone(), user: user.clone(), target, intent, settings };
        let first = request.clone();
        let checked = self.0.readers.run(move |store| store.read(|db| first.check(db))).await?;
        let is_new = checked.as_ref().is_ok_and(|access| access.is_new);
        if (is_new || matches!(checked, Err(Refusal::NoSuchUser)))
            && !admit(&self.0.conversation_limiters.starts, &user, START_RATE)
        {
            return Err(Refusal::TooManyStarts);
        }
        let access = checked?;
        if access.writes.is_empty() {
            return Ok(access);
        }
        // The check is repeated under the lock, because the other user may have started the conversation meanwhile.
        self.write(move |tx| {
            let checked = request.check(tx);
            if let Ok(access) = &checked {
                access.writes.iter().try_for_each(|item| tx.put_item(item))?;
            }
            Ok(checked)
        })
        .await?
    }
}

/// What to do with an authorised stanza.
enum Next {
    Forward,
    Reply(Option<Bytes>),
}

fn classify(stanza: &Stanza, session: &Jid) -> Result<(Target, Intent), Refusal> {
    let to = stanza.head.to.as_ref().ok_or(Refusal::NoRecipient)?;
    let target = if to.domain() != session.domain() && is_conversation(to) {
        Target::Room(to.to_bare())
    } else {
        Target::User(to.to_bare())
    };
    let has_body = stanza.content.has("body", ns::CLIENT);
    let intent = match (stanza.head.kind(), &target) {
        (Kind::Iq, Target::User(_)) => {
            let request = stanza.content.find("conversation", ns::WARREN_CONVERSATIONS);
            let with = request.and_then(|request| BareJid::new(&request.attr("with")?).ok());
            return Ok((Target::User(with.ok_or(Refusal::NoRecipient)?), Intent::Start));
        }
        (Kind::Iq | Kind::Presence, _) => Intent::Read,
        (Kind::Message, Target::Room(_)) if stanza.head.type_ == MessageType::Groupchat => {
            if is_transient_message(&stanza.content) { Intent::Signal } else { Intent::Write }
        }
        (Kind::Message, _) if has_body && !is_transient_message(&stanza.content) => Intent::Write,
        (Kind::Message, _) => return Err(Refusal::Unsupported),
    };
    Ok((target, intent))
}
