//! Moves the local member's messages out of a conversation whose address the other sites have already used.
//!
//! A site that has lost its store starts each conversation at its first generation again. The copy then ends without
//! having delivered anything. It hands its messages to the member's account, one at a time, which sends them anew.

use std::time::Duration;

use data_encoding::BASE64;
use jid::{BareJid, Jid};
use warren_federation::ReadId;
use warren_model::{Query, QueryResult, Seq};
use warren_xmpp::{Content, El, Head, IqType, MessageType, Stanza, StanzaWriter, ns};

use super::gate::ACCOUNT_TIMEOUT;
use super::{Conversation, ENDED, Verdict};
use crate::feature::retract;
use crate::notice::{self, FixedWording, NoticeKind};
use crate::payload::Payload;
use crate::reader::Reader;
use crate::state::DecodedRow;

const MOVED: FixedWording = FixedWording {
    fact: "conversation-moved",
    body: "This conversation had already ended on another site, so it continues as a new one. Your messages \
           from here were sent there.",
};

/// The message that the copy of a conversation asks the account at `request.to` to send. `service` is the domain of
/// this site's rooms.
pub fn message_to_resend(request: &Stanza, service: &str) -> Option<Stanza> {
    let element = request.content.find("resend", ns::WARREN_CONVERSATIONS)?;
    let room = request.head.from.as_ref()?;
    let from = Jid::new(&element.attr("from")?).ok()?;
    // Only the room itself sends from its bare JID.
    let is_from_copy = room.is_bare() && room.domain().as_str() == service && super::is_conversation(room);
    if !is_from_copy || from.to_bare() != request.head.to.as_ref()?.to_bare() {
        return None;
    }
    let to = Some(BareJid::new(&element.attr("to")?).ok()?.into());
    let head = Head { from: Some(from), to, id: element.attr("id").map(Box::from), ..Head::new(MessageType::Chat) };
    Some(Stanza::new(head, Content::parse(&BASE64.decode(element.text().as_bytes()).ok()?).ok()?))
}

/// The work on the next message. It starts again after its deadline.
#[derive(Debug)]
pub(super) struct Attempt {
    read: ReadId,
    /// The message's position, and the id of the request to the account.
    request: Option<(Seq, String)>,
    pub deadline: Duration,
}

impl Conversation<'_> {
    pub(super) fn continue_resending(&mut self) {
        let Some(conversation) = &mut self.room.federation.conversation else { return };
        conversation.resending.take_if(|attempt| attempt.deadline <= self.now.mono);
        if conversation.resending.is_some() || !conversation.state.must_resend() {
            return;
        }
        let after = conversation.state.resent_through;
        let before = self.room.log.head().next();
        let query = Query::Messages { room: self.room.info.id(), after, before, backwards: false, max: 1 };
        let read = self.room.outbox.query_store(Reader::Conversation, query);
        conversation.resending = Some(Attempt { read, request: None, deadline: self.now.mono + ACCOUNT_TIMEOUT });
    }

    pub(crate) fn on_resend_read(&mut self, read: ReadId, answer: &mut QueryResult) {
        let attempt = self.room.federation.conversation.as_ref().and_then(|it| it.resending.as_ref());
        let QueryResult::Log(rows) = answer else { return };
        if attempt.is_none_or(|attempt| attempt.read != read) {
            return;
        }
        let Some(row) = rows.pop() else { return self.finish_resending(MOVED) };
        let seq = row.seq;
        let (Some(account), Some(recipient)) = (self.member(true).cloned(), self.member(false)) else {
            return self.finish_resending(ENDED);
        };
        let Some(element) = DecodedRow::decode(row).and_then(|logged| self.resend_element(&logged, recipient)) else {
            return self.mark_resent(seq);
        };
        let id = format!("resend-{}", seq.0);
        let request = StanzaWriter::new(IqType::Set).from(self.room.info.jid().as_str()).id(Some(&*id));
        self.room.outbox.send(&account, request.el(element).finish().to(&account));
        if let Some(attempt) = self.room.federation.conversation.as_mut().and_then(|it| it.resending.as_mut()) {
            attempt.request = Some((seq, id));
        }
    }

    /// Returns `None` for a notice, and for a message that only refers to another one of this room.
    fn resend_element(&self, logged: &DecodedRow, recipient: &BareJid) -> Option<El> {
        let Payload::Message(message) = &logged.payload else { return None };
        let author = logged.row.jid.as_ref().filter(|_| logged.row.ingress.is_none() && message.retracted.is_none())?;
        let mut content = Content::parse(&message.content).ok()?;
        if !content.has("body", ns::CLIENT) || retract::target(&content).is_some() {
            return None;
        }
        // The new room recognises a repeated attempt by this id.
        if !content.has("origin-id", ns::SID) {
            content = content.with(El::ns("origin-id", ns::SID).attr("id", self.room.info.id_of(&logged.row)));
        }
        let element = El::ns("resend", ns::WARREN_CONVERSATIONS).attr("from", author.as_str());
        Some(
            element
                .attr("to", recipient.as_str())
                .attr_opt("id", message.id.as_deref())
                .text(&BASE64.encode(content.bytes())),
        )
    }

    /// Handles an IQ response from the local member's account.
    pub(super) fn handle_resend_response(&mut self, id: Option<&str>, verdict: Verdict) {
        let attempt = self.room.federation.conversation.as_ref().and_then(|it| it.resending.as_ref());
        match attempt.and_then(|attempt| attempt.request.as_ref()).filter(|(_, awaited)| Some(&**awaited) == id) {
            Some((seq, _)) if verdict == Verdict::Accepted => self.mark_resent(*seq),
            Some(_) => self.finish_resending(ENDED),
            None => {}
        }
    }

    fn mark_resent(&mut self, seq: Seq) {
        if let Some(conversation) = &mut self.room.federation.conversation {
            conversation.state.resent_through = seq;
            conversation.resending = None;
        }
    }

    fn finish_resending(&mut self, text: FixedWording) {
        if let Some(conversation) = &mut self.room.federation.conversation {
            conversation.state.has_resent = true;
            conversation.resending = None;
        }
        let room = self.room.info.jid().clone();
        notice::post(self.room, NoticeKind::Unheard, &room, text);
    }
}
