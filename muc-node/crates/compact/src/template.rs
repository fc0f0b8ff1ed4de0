//! Encodes a stanza as a template and operands, by choosing the shortest placeholder for each value.
//!
//! The size of a frame reveals whether a value was found in a table or a register. Values in a user's payload are
//! therefore compared only with values that the user already knows or cannot guess: the stanza's own id, message ids,
//! the scopes of alerts, the route's clock and entity capabilities. Addresses are looked up only where the room wrote them.

use data_encoding::{HEXLOWER, HEXUPPER};
use jid::Jid;
use warren_model::UnixMs;
use warren_xmpp::escape_attr;

use crate::binary::{self, ID_BLOCK_BYTES, Id};
use crate::deflate::{Deflater, Dictionary};
use crate::markup::{PHRASES, Part, Split, Value};
use crate::operand::Writer;
use crate::tables::{
    ID_WINDOW, Ids, Key, MAX_ENTRY_BYTES, MAX_TIME_MS, Register, Route, Scope, Sender, Tables, bare_address,
};

/// A shorter value is sent as text, even if it happens to be valid hex or Base64. Otherwise ordinary words would cause
/// new templates.
const MIN_BINARY_CHARS: usize = 16;
/// The maximum length of an enumerated value that stays in the template.
const MAX_KEYWORD_BYTES: usize = 16;

/// A stanza and its validated addresses.
pub struct Input<'a> {
    pub from: &'a Jid,
    pub to: &'a Jid,
    pub split: Split<'a>,
    /// Whether new message ids are added to the id table.
    pub numbered: bool,
}

/// Encodes the body of a stanza frame. Returns `None`, and leaves the tables unchanged, if an address is too long for a
/// table.
pub fn encode(input: &Input<'_>, sent: &mut Tables, received_ids: &Ids, deflater: &mut Deflater) -> Option<Vec<u8>> {
    let mut operands = Writer::new(deflater);
    let scope = write_sender(input, sent, &mut operands)?;
    let mut builder = Builder { input, tables: sent, received_ids, scope, template: Vec::new(), operands, id: None };
    for value in &input.split.values {
        builder.markup(value.markup);
        builder.value(value);
    }
    builder.markup(input.split.tail);
    Some(builder.finish())
}

fn localpart(jid: &Jid) -> &[u8] {
    jid.node().map_or(&[], |node| node.as_str().as_bytes())
}

/// Writes the reference to the stanza's sender, and defines the sender and its route if they are new.
fn write_sender(input: &Input<'_>, tables: &mut Tables, out: &mut Writer<'_>) -> Option<Scope> {
    let nick = escape_attr(input.from.resource().map_or("", |resource| resource.as_str()));
    let (room, peer, nick) = (localpart(input.from), localpart(input.to), nick.as_bytes());
    if [room, peer, nick].iter().any(|part| part.len() > MAX_ENTRY_BYTES) {
        return None;
    }
    let addresses = (bare_address(room, input.from.domain().as_str()), bare_address(peer, input.to.domain().as_str()));
    let route = tables.routes.slot(&addresses);
    let sender = route.and_then(|route| tables.senders.slot(&(route, Key::from(nick))));
    out.reference(sender);
    let sender = sender.unwrap_or_else(|| {
        out.reference(route);
        let route = route.unwrap_or_else(|| {
            out.string(room, Dictionary::Text);
            out.string(peer, Dictionary::Text);
            tables.routes.insert(addresses, Route::default())
        });
        out.string(nick, Dictionary::Text);
        tables.senders.insert((route, nick.into()), Sender::default())
    });
    tables.scope(sender).ok()
}

/// Builds the template and the operands of one stanza.
struct Builder<'a> {
    input: &'a Input<'a>,
    tables: &'a mut Tables,
    received_ids: &'a Ids,
    scope: Scope,
    template: Vec<u8>,
    operands: Writer<'a>,
    /// The stanza's `id`, if it has been stored in [`Register::StanzaId`].
    id: Option<&'a str>,
}

impl<'a> Builder<'a> {
    fn finish(mut self) -> Vec<u8> {
        let operands = self.operands.take();
        let slot = self.tables.templates.slot(self.template.as_slice());
        self.operands.reference(slot);
        if slot.is_none() {
            let mut template = String::from_utf8_lossy(&self.template).into_owned();
            for (placeholder, phrase) in PHRASES {
                template = template.replace(phrase, placeholder);
            }
            self.operands.string(template.as_bytes(), Dictionary::Markup);
            self.tables.templates.insert(self.template.into(), ());
        }
        self.operands.fixed(&operands);
        self.operands.take()
    }

    fn markup(&mut self, markup: &str) {
        self.template.extend_from_slice(markup.as_bytes());
    }

    fn placeholder(&mut self, letters: &[u8]) {
        self.template.push(b'&');
        self.template.extend_from_slice(letters);
    }

    fn value(&mut self, value: &Value<'a>) {
        let text = value.text;
        match (value.part, value.element, value.attribute) {
            _ if text.is_empty() => {}
            (Part::Head, _, Some("from")) => self.stanza_address(Register::Room, text),
            (Part::Head, _, Some("to")) => self.stanza_address(Register::Peer, text),
            (Part::Head, _, Some("id")) => self.stanza_id(text),
            (Part::Head, _, Some("xml:lang")) => self.remembered(Register::Language, text, Self::text),
            (Part::Head, _, Some("type"))
            | (Part::Payload, "c", Some("hash"))
            | (Part::Payload, "error", Some("type"))
            | (Part::Payload, "alert", Some("page"))
            | (
                Part::Room,
                _,
                Some("type" | "affiliation" | "role" | "code" | "mode" | "always" | "all" | "standing"),
            ) if text.len() <= MAX_KEYWORD_BYTES => {
                self.markup(text);
            }
            (Part::Payload, "header", _) if matches!(text, "Urgency" | "high") => self.markup(text),
            // Many people respond to one alert.
            (Part::Payload, "c", Some("node" | "ver"))
            | (Part::Payload, "acknowledged" | "withdrawn" | "closed", Some("scope")) => {
                self.word(b'c', text);
            }
            (Part::Payload, "alert" | "acknowledged" | "withdrawn" | "closed", Some("v" | "start" | "end")) => {
                self.milliseconds(text);
            }
            (Part::Payload, "body" | "subject" | "status", None) => self.text(text),
            (Part::Payload, ..) if self.id == Some(text) => self.placeholder(&[b'G', Register::StanzaId as u8]),
            (Part::Room, ..) => self.room_value(value),
            _ => self.literal(text),
        }
    }

    fn room_value(&mut self, value: &Value<'_>) {
        let text = value.text;
        match (value.element, value.attribute) {
            ("presence-session", Some("id")) => {
                self.literal(text);
                self.store(Register::Sequence, text);
            }
            ("presence-session" | "resumed", Some("session")) => {
                self.remembered(Register::Session, text, Self::literal);
            }
            // All pieces of all files share one template, whatever their content resembles.
            ("data", None) if self.binary(b'b', text) => {}
            ("data", Some("n")) if self.binary(b'h', text) => {}
            (_, Some("t" | "stamp" | "until")) => self.time(text),
            _ if self.load_any(&[Register::Room, Register::Peer, Register::Session, Register::User], text) => {}
            ("fmuc", Some("from")) => self.remembered(Register::User, text, Self::user),
            (_, Some("by")) | ("delay", Some("from")) => self.word(b'a', text),
            _ => self.literal(text),
        }
    }

    /// Writes a placeholder for the first of `registers` that holds `text`. Returns whether there is one.
    fn load_any(&mut self, registers: &[Register], text: &str) -> bool {
        let found = registers.iter().find(|register| self.tables.load(self.scope, **register) == text.as_bytes());
        if let Some(register) = found {
            self.placeholder(&[b'G', *register as u8]);
        }
        found.is_some()
    }

    /// Stores the attribute value that was just written, unless it is too long. Returns whether it was stored.
    fn store(&mut self, register: Register, text: &str) -> bool {
        let stored = self.tables.store(self.scope, register, text.as_bytes());
        if stored {
            self.placeholder(&[b'S', register as u8]);
        }
        stored
    }

    /// Loads `text` from `register` if it is there. Otherwise writes it with `write` and stores it.
    fn remembered(&mut self, register: Register, text: &str, write: fn(&mut Self, &str)) {
        if !self.load_any(&[register], text) {
            write(self, text);
            self.store(register, text);
        }
    }

    /// Writes the stanza's `from` or `to`, whose bare address is in the register `bare`.
    fn stanza_address(&mut self, bare: Register, text: &str) {
        self.placeholder(&[b'G', bare as u8]);
        if let Some((_, resource)) = text.split_once('/') {
            self.markup("/");
            self.nick_or_text(resource);
        }
    }

    fn nick_or_text(&mut self, text: &str) {
        if !self.load_any(&[Register::Nick], text) {
            self.text(text);
        }
    }

    fn stanza_id(&mut self, text: &'a str) {
        // The pings that confirm delivery go from domain to domain, and their ids are a fixed prefix and a counter.
        let between_domains = [self.input.from, self.input.to].iter().all(|jid| jid.node().is_none());
        if between_domains && let Some((prefix, counter)) = text.rsplit_once('-').filter(|_| text.starts_with("ping")) {
            self.word(b'a', prefix);
            self.markup("-");
            return self.text(counter);
        }
        self.literal(text);
        self.id = self.store(Register::StanzaId, text).then_some(text);
    }

    /// Writes a user's real JID. Its domain is usually shared with other users, and its localpart may be the nickname.
    fn user(&mut self, text: &str) {
        let (bare, resource) = text.split_once('/').map_or((text, None), |(bare, resource)| (bare, Some(resource)));
        let Some((localpart, domain)) = bare.split_once('@') else { return self.text(text) };
        self.nick_or_text(localpart);
        self.markup("@");
        self.word(b'a', domain);
        if let Some(resource) = resource {
            self.markup("/");
            self.literal(resource);
        }
    }

    /// Writes a reference into the word table `table`, and defines the word if it is new.
    fn word(&mut self, table: u8, text: &str) {
        let Some(words) = self.tables.words(table).filter(|_| text.len() <= MAX_ENTRY_BYTES) else {
            return self.text(text);
        };
        let slot = words.slot(text.as_bytes());
        self.operands.reference(slot);
        if slot.is_none() {
            words.insert(text.as_bytes().into(), ());
            self.operands.string(text.as_bytes(), Dictionary::Text);
        }
        self.placeholder(&[b'W', table]);
    }

    fn time(&mut self, text: &str) {
        let time = text.parse::<UnixMs>().ok().filter(|time| time.to_string() == text);
        self.time_or_text(b'D', time.map(|time| time.0), text);
    }

    fn milliseconds(&mut self, text: &str) {
        let time = text.parse::<u64>().ok().filter(|time| time.to_string() == text);
        self.time_or_text(b'M', time, text);
    }

    fn time_or_text(&mut self, letter: u8, time: Option<u64>, text: &str) {
        let Some(time) = time.filter(|time| *time <= MAX_TIME_MS) else { return self.text(text) };
        self.placeholder(&[letter]);
        let base = std::mem::replace(self.tables.clock(self.scope), time);
        self.operands.delta(base, time);
    }

    /// Writes a value in binary if it has a known form, and as text otherwise.
    fn literal(&mut self, text: &str) {
        if text.len() < MIN_BINARY_CHARS {
            return self.text(text);
        }
        if let Some(id) = binary::parse_sequence_id(text.as_bytes()) {
            if !self.load_any(&[Register::Previous, Register::Sequence], text) {
                self.message_id(&id);
                self.markup(if text.ends_with('-') { "-" } else { "" });
            }
            return;
        }
        for (letter, hex) in [(b"U", &HEXLOWER), (b"V", &HEXUPPER)] {
            if let Some(uuid) = binary::parse_uuid(text, hex) {
                self.placeholder(letter);
                return self.operands.fixed(&uuid);
            }
        }
        if !binary::ENCODINGS.into_iter().any(|letter| self.binary(letter, text)) {
            self.text(text);
        }
    }

    /// Writes the bytes that `text` represents in the encoding `letter`. Returns false if it is not in that encoding.
    fn binary(&mut self, letter: u8, text: &str) -> bool {
        let bytes = binary::encoding(letter).and_then(|encoding| binary::parse(text.as_bytes(), &encoding));
        let Some(bytes) = bytes else { return false };
        self.placeholder(&[b'X', letter]);
        self.operands.string(&bytes, Dictionary::Text);
        true
    }

    fn message_id(&mut self, id: &Id) {
        let in_window = |ids: &Ids| ids.number(id).filter(|number| ids.count() - number <= ID_WINDOW);
        if let Some(number) = in_window(self.received_ids) {
            self.placeholder(b"R");
            return self.operands.delta(std::mem::replace(&mut self.tables.id_cursor, number), number);
        }
        if let Some(number) = in_window(&self.tables.ids) {
            self.placeholder(b"B");
            return self.operands.varint(self.tables.ids.count() - 1 - number);
        }
        let (block, room) = id.split_at(ID_BLOCK_BYTES);
        let newest = binary::parse_sequence_id(self.tables.load(self.scope, Register::Sequence));
        if newest.is_some_and(|newest| newest.ends_with(room)) {
            self.placeholder(b"N");
            self.operands.fixed(block);
        } else {
            self.placeholder(b"I");
            self.operands.fixed(id);
        }
        if self.input.numbered {
            self.tables.ids.insert(*id, ());
        }
    }

    fn text(&mut self, text: &str) {
        self.placeholder(b"T");
        self.operands.string(text.as_bytes(), Dictionary::Text);
    }
}
