//! The XMPP client of a direct user. It uses stream management (XEP-0198), resends what was not acknowledged, and
//! catches up from the archive (XEP-0313) after each join.

use std::collections::{BTreeSet, VecDeque};

use warren_xmpp::{Condition, Decoder, Event, IqType, Kind, Limits, Nonza, PresenceType, Stanza, StanzaError, ns};

use super::screen::Screen;
use crate::history::direct::{DirectHistory, DirectMessage, DirectToken, parse_direct_token};
use crate::names::{Domain, Micros, SEC, direct_domain, room};
use crate::plan::DirectUserPlan;
use crate::stanza::{is_groupchat, stanza_id, status_codes};
use crate::world::actions::NICKS;

/// The client gives up a connection on which it has waited this long for any input.
const SILENCE_TIMEOUT: Micros = 8 * SEC;
/// The client repeats a join or an archive query after this time.
const REQUEST_TIMEOUT: Micros = 10 * SEC;
/// A small page makes most catch-ups take several queries.
const PAGE_SIZE: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Membership {
    Out,
    /// The client sent its join at this time.
    Joining(Micros),
    /// The client sent its latest archive query at this time.
    CatchingUp(Micros),
    In,
}

/// A bound resource, which outlives its connection if the client resumes it.
struct Session {
    jid: String,
    resumption_id: Option<String>,
    /// The number of stanzas received. `None` until stream management is enabled.
    received: Option<u32>,
    acknowledged: u32,
    unacknowledged: VecDeque<(Option<DirectToken>, String)>,
    membership: Membership,
    /// The stanza ids of the live messages so far.
    live: BTreeSet<Box<str>>,
}

struct Stream {
    decoder: Decoder,
    /// Whether the session is attached to this stream.
    is_established: bool,
    /// When the client sent the first request that no input has followed.
    waiting_since: Option<Micros>,
}

pub(super) struct DirectClient {
    user: usize,
    plan: DirectUserPlan,
    nick: String,
    pub stays_listed: bool,
    stream: Option<Stream>,
    session: Option<Session>,
    /// The messages that the current session has yet to send.
    outbox: VecDeque<DirectToken>,
    /// The messages that are addressed to a room that does not exist.
    misaddressed: BTreeSet<DirectToken>,
    screen: Screen,
    queries: u64,
    last_input: Micros,
    absent_since: Option<Micros>,
    output: Vec<String>,
}

impl DirectClient {
    pub(super) fn new(user: usize, plan: DirectUserPlan) -> Self {
        Self {
            user,
            nick: plan.name.to_owned(),
            stays_listed: plan.web.is_some(),
            plan,
            stream: None,
            session: None,
            outbox: VecDeque::new(),
            misaddressed: BTreeSet::new(),
            screen: Screen::default(),
            queries: 0,
            last_input: 0,
            absent_since: None,
            output: Vec::new(),
        }
    }

    pub(super) fn stream_header(&self) -> String {
        let domain = direct_domain(self.plan.site);
        format!("<stream:stream xmlns='{}' xmlns:stream='{}' to='{domain}' version='1.0'>", ns::CLIENT, ns::STREAMS)
    }

    pub(super) fn take_output(&mut self) -> String {
        std::mem::take(&mut self.output).concat()
    }

    /// Starts an authenticated stream.
    pub(super) fn handle_connected(&mut self, now: Micros) {
        let decoder = Decoder::new(ns::CLIENT, Limits::default());
        self.stream = Some(Stream { decoder, is_established: false, waiting_since: Some(now) });
        self.output = vec![self.stream_header()];
        if let Some(Session { resumption_id: Some(id), received: Some(h), .. }) = &self.session {
            self.output.push(format!("<resume xmlns='{}' previd='{id}' h='{h}'/>", ns::STREAM_MANAGEMENT));
        } else {
            self.bind();
        }
    }

    pub(super) fn handle_disconnected(&mut self) {
        self.stream = None;
        self.output.clear();
        self.absent_since.get_or_insert(self.last_input);
    }

    pub(super) fn is_unresponsive(&self, now: Micros) -> bool {
        self.stream.as_ref().and_then(|stream| stream.waiting_since).is_some_and(|since| now > since + SILENCE_TIMEOUT)
    }

    /// Queues a new message.
    pub(super) fn compose(&mut self, is_misaddressed: bool, history: &mut DirectHistory) {
        let token = history.messages.len();
        let has_origin_id = self.plan.uses_origin_id;
        history.messages.push(DirectMessage { user: self.user, has_origin_id, ..DirectMessage::default() });
        self.misaddressed.extend(is_misaddressed.then_some(token));
        self.outbox.push_back(token);
    }

    /// Repeats an overdue request, sends the queued messages, and asks for an acknowledgement.
    pub(super) fn poll(&mut self, now: Micros, history: &mut DirectHistory) {
        match self.membership() {
            None => return,
            Some(Membership::Out) => self.join(now),
            Some(Membership::Joining(since)) if now > since + REQUEST_TIMEOUT => self.join(now),
            Some(Membership::CatchingUp(since)) if now > since + REQUEST_TIMEOUT => self.query_archive(now),
            Some(_) => {}
        }
        self.send_messages(history);
        self.request_ack(now);
    }

    pub(super) fn receive(&mut self, bytes: &[u8], now: Micros, history: &mut DirectHistory) -> Result<(), String> {
        let Some(stream) = &mut self.stream else { return Ok(()) };
        stream.decoder.feed(bytes);
        stream.waiting_since = (!stream.is_established).then_some(now);
        self.last_input = now;
        while let Some(stream) = &mut self.stream {
            match stream.decoder.next().map_err(|fault| format!("malformed XML: {fault:?}"))? {
                None => break,
                Some(Event::Stanza(stanza)) if self.has_declined(&stanza) => {
                    return Err(format!("a presence that it has not requested, from {:?}", stanza.head.from));
                }
                Some(Event::Stanza(stanza)) => self.handle_stanza(&stanza, now, history),
                Some(Event::Nonza(nonza)) => self.handle_nonza(&nonza, now, history)?,
                Some(Event::Refused { reason, .. }) => return Err(format!("an invalid stanza: {reason}")),
                Some(Event::Open(_) | Event::Close) => {}
            }
        }
        Ok(())
    }

    pub(super) fn record_final_state(&self, now: Micros, history: &mut DirectHistory) {
        let user = &mut history.users[self.user];
        let is_in_room = self.membership() == Some(Membership::In);
        user.session = self.session.as_ref().filter(|_| is_in_room).map(|session| session.jid.clone());
        user.screen = self.screen.ids().to_vec();
        user.absences.extend(self.absent_since.map(|since| since..now));
    }

    /// Whether the stanza is another occupant's presence, although the client gets presence on request.
    fn has_declined(&self, stanza: &Stanza) -> bool {
        self.plan.web.is_some()
            && stanza.head.kind() == Kind::Presence
            && real_account(stanza).is_some_and(|account| account.split('@').next() != Some(self.plan.name))
    }

    /// The session's state in the room. `None` unless the session can send.
    fn membership(&self) -> Option<Membership> {
        let is_established = self.stream.as_ref()?.is_established;
        is_established.then_some(self.session.as_ref()?.membership)
    }

    fn set_membership(&mut self, membership: Membership) {
        if let Some(session) = &mut self.session {
            session.membership = membership;
        }
    }

    fn establish(&mut self) {
        if let Some(stream) = &mut self.stream {
            stream.is_established = true;
        }
    }

    fn end_absence(&mut self, now: Micros, history: &mut DirectHistory) {
        history.users[self.user].absences.extend(self.absent_since.take().map(|since| since..now));
    }

    /// Abandons the previous session, and queues its unacknowledged messages again.
    fn bind(&mut self) {
        let unacknowledged = self.session.take().map_or_default(|session| session.unacknowledged);
        for token in unacknowledged.into_iter().rev().filter_map(|(token, _)| token) {
            self.outbox.push_front(token);
        }
        self.output.push("<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>".to_owned());
    }

    fn send(&mut self, token: Option<DirectToken>, stanza: String) {
        let Some(session) = &mut self.session else { return };
        self.output.push(stanza.clone());
        session.unacknowledged.push_back((token, stanza));
    }

    fn request_ack(&mut self, now: Micros) {
        let Some(stream) = &mut self.stream else { return };
        stream.waiting_since.get_or_insert(now);
        self.output.push(format!("<r xmlns='{}'/>", ns::STREAM_MANAGEMENT));
    }

    fn join(&mut self, now: Micros) {
        self.set_membership(Membership::Joining(now));
        let to = format!("{}/{}", room(self.plan.site), self.nick);
        let option = |name: &str| format!("<{name} xmlns='{}'/>", ns::WARREN_MEMBERS);
        let mut options = "<history maxstanzas='0'/>".to_owned();
        options.extend(self.plan.web.map(|_| option("presence-on-request")));
        options.extend(self.stays_listed.then(|| option("stay-listed")));
        self.send(None, format!("<presence to='{to}'><x xmlns='{}'>{options}</x></presence>", ns::MUC));
    }

    fn query_archive(&mut self, now: Micros) {
        self.set_membership(Membership::CatchingUp(now));
        self.queries += 1;
        let (to, id) = (room(self.plan.site), self.queries);
        let after = self.screen.ids().last().map_or_default(|id| format!("<after>{id}</after>"));
        let set = format!("<set xmlns='{}'><max>{PAGE_SIZE}</max>{after}</set>", ns::RSM);
        let query = format!("<query xmlns='{}' queryid='q{id}'>{set}</query>", ns::MAM);
        self.send(None, format!("<iq type='set' to='{to}' id='q{id}'>{query}</iq>"));
    }

    fn send_messages(&mut self, history: &mut DirectHistory) {
        let is_joined = matches!(self.membership(), Some(Membership::CatchingUp(_) | Membership::In));
        if !is_joined && !self.plan.sends_behind_join {
            return;
        }
        while let Some(token) = self.outbox.pop_front() {
            let message = &mut history.messages[token];
            if message.refused {
                continue;
            }
            message.copies += 1;
            history.counts.resent += u64::from(message.copies > 1);
            let to = if self.misaddressed.contains(&token) {
                format!("nowhere@{}", Domain::rooms(self.plan.site).name())
            } else {
                room(self.plan.site).to_string()
            };
            let origin_id = message.has_origin_id.then(|| format!("<origin-id xmlns='{}' id='d{token}'/>", ns::SID));
            // These nicks change hands, and can belong to a different user on each site.
            let mention = self.plan.web.map_or_default(|_| format!(" @{}", NICKS[token % NICKS.len()]));
            let content = format!("<body>d{token}{mention}</body>{}", origin_id.unwrap_or_default());
            self.send(Some(token), format!("<message type='groupchat' to='{to}' id='d{token}'>{content}</message>"));
        }
    }

    fn handle_nonza(&mut self, nonza: &Nonza, now: Micros, history: &mut DirectHistory) -> Result<(), String> {
        let element = nonza.element();
        if element.ns != ns::STREAM_MANAGEMENT {
            return Ok(());
        }
        let Some(session) = &mut self.session else { return Err(format!("<{}/> without a session", element.name)) };
        if let Some(h) = element.attr("h").and_then(|h| h.parse::<u32>().ok()) {
            let count = h.wrapping_sub(std::mem::replace(&mut session.acknowledged, h)) as usize;
            if count > session.unacknowledged.len() {
                return Err(format!("the count {h} does not match the stanzas sent"));
            }
            for token in session.unacknowledged.drain(..count).filter_map(|(token, _)| token) {
                history.messages[token].acknowledged = true;
                history.counts.acknowledged += 1;
            }
        }
        match element.name {
            "r" => {
                let h = session.received.unwrap_or_default();
                self.output.push(format!("<a xmlns='{}' h='{h}'/>", ns::STREAM_MANAGEMENT));
            }
            "enabled" => {
                session.resumption_id = element.attr("id").map(String::from);
                session.received = Some(0);
                self.establish();
                self.send(None, "<presence/>".to_owned());
                self.poll(now, history);
            }
            "resumed" => {
                history.counts.resumed += 1;
                for (token, stanza) in &session.unacknowledged {
                    // The node has not received this copy, so it does not count as another one.
                    history.counts.resent += u64::from(token.is_some());
                    self.output.push(stanza.clone());
                }
                if matches!(session.membership, Membership::CatchingUp(_) | Membership::In) {
                    self.end_absence(now, history);
                }
                self.establish();
                self.poll(now, history);
            }
            "failed" => self.bind(),
            _ => {}
        }
        Ok(())
    }

    fn handle_stanza(&mut self, stanza: &Stanza, now: Micros, history: &mut DirectHistory) {
        if let Some(Session { received: Some(received), .. }) = &mut self.session {
            *received += 1;
        }
        match stanza.head.kind() {
            Kind::Iq => self.handle_iq(stanza, now),
            Kind::Presence => self.handle_presence(stanza, now, history),
            Kind::Message => self.handle_message(stanza, history),
        }
    }

    fn is_current_query(&self, id: Option<&str>) -> bool {
        matches!(self.membership(), Some(Membership::CatchingUp(_))) && id == Some(&format!("q{}", self.queries))
    }

    fn handle_iq(&mut self, iq: &Stanza, now: Micros) {
        if let Some(bind) = iq.content.iter().find(|child| child.name == "bind") {
            self.session = Some(Session {
                jid: bind.children().iter().next().map_or_default(|jid| jid.text()),
                resumption_id: None,
                received: None,
                acknowledged: 0,
                unacknowledged: VecDeque::new(),
                membership: Membership::Out,
                live: BTreeSet::new(),
            });
            self.output.push(format!("<enable xmlns='{}' resume='{}'/>", ns::STREAM_MANAGEMENT, self.plan.resumes));
        } else if iq.head.type_ == IqType::Result && self.is_current_query(iq.head.id.as_deref()) {
            if iq.content.find("fin", ns::MAM).is_some_and(|fin| fin.attr("complete").as_deref() == Some("true")) {
                self.screen.end_catch_up();
                self.set_membership(Membership::In);
            } else {
                self.query_archive(now);
            }
        }
    }

    fn handle_presence(&mut self, presence: &Stanza, now: Micros, history: &mut DirectHistory) {
        let (codes, _) = status_codes(&presence.content);
        let is_joining = matches!(self.membership(), Some(Membership::Joining(_)));
        let type_ = &presence.head.type_;
        if *type_ == PresenceType::Available && codes.contains(&110) && is_joining {
            self.end_absence(now, history);
            self.screen.begin_catch_up();
            self.query_archive(now);
            self.send_messages(history);
            self.request_ack(now);
        } else if *type_ == PresenceType::Unavailable {
            if codes.contains(&110) {
                self.set_membership(Membership::Out);
            }
            let account = real_account(presence).filter(|_| !codes.contains(&307));
            let mut neighbours = history.users.iter_mut().filter(|user| user.site == self.plan.site);
            if let Some(user) = neighbours.find(|user| Some(&user.account) == account.as_ref()) {
                user.seen_to_leave.push(now);
            }
        } else if type_.is_error() && is_joining {
            self.set_membership(Membership::Out);
            if StanzaError::read(&presence.content).is_some_and(|error| error.condition == Condition::Conflict) {
                self.nick.push('_');
            }
        }
    }

    fn handle_message(&mut self, message: &Stanza, history: &mut DirectHistory) {
        let token = message.head.id.as_deref().and_then(parse_direct_token);
        if let Some(token) = token.filter(|_| message.head.type_.is_error()) {
            history.messages[token].refused = true;
            history.counts.refused += 1;
        } else if let Some(result) = message.content.find("result", ns::MAM) {
            if let Some(id) = result.attr("id").filter(|_| self.is_current_query(result.attr("queryid").as_deref())) {
                history.counts.caught_up += u64::from(self.screen.append(id.into()));
            }
        } else if is_groupchat(message)
            && message.content.has("body", ns::CLIENT)
            && let Some(id) = stanza_id(message, &room(self.plan.site))
            && let Some(session) = &mut self.session
            && matches!(session.membership, Membership::CatchingUp(_) | Membership::In)
        {
            // The room reflects the stored message again when its sender repeats it.
            let is_own = token.is_some_and(|token| history.messages[token].user == self.user);
            if !session.live.insert(id.clone()) && !is_own {
                history.users[self.user].repeated.push(id.clone());
            }
            self.screen.show_live(id);
        }
    }
}

/// The bare JID of the user whom a presence is about.
fn real_account(presence: &Stanza) -> Option<String> {
    let children = presence.content.find("x", ns::MUC_USER)?.children();
    Some(children.find("item", ns::MUC_USER)?.attr("jid")?.split('/').next()?.to_owned())
}
