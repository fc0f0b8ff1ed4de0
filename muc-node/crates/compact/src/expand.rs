//! Expands a stanza frame to XML, by replacing the placeholders of its template.
//!
//! The result is untrusted. [`crate::parse`] validates it like the input of an ordinary stream.

use data_encoding::{HEXLOWER, HEXUPPER};
use warren_model::UnixMs;

use crate::MAX_XML_BYTES;
use crate::binary::{self, ID_BLOCK_BYTES, ID_BYTES, Id, UUID_BYTES};
use crate::deflate::Dictionary;
use crate::error::DecodeError;
use crate::markup::PHRASES;
use crate::operand::Reader;
use crate::tables::{
    Ids, Key, MAX_ENTRY_BYTES, MAX_TEMPLATE_BYTES, MAX_TIME_MS, Register, Route, Scope, Sender, Tables, UNKNOWN_ENTRY,
    bare_address,
};

const UNKNOWN_PLACEHOLDER: DecodeError = DecodeError::Malformed("unknown placeholder");

/// A received stanza frame.
#[derive(Clone, Copy)]
pub struct Input<'a> {
    pub frame: &'a [u8],
    /// Whether new message ids are added to the id table.
    pub numbered: bool,
    pub from_domain: &'a str,
    pub to_domain: &'a str,
}

/// Expands a frame and updates the tables of the receiving direction.
pub fn expand(input: Input<'_>, received: &mut Tables, sent_ids: &Ids) -> Result<Vec<u8>, DecodeError> {
    let mut operands = Reader::new(input.frame);
    let template = read_template(&mut operands, received)?;
    let scope = read_sender(input, &mut operands, received)?;
    let mut expander =
        Expander { tables: received, sent_ids, scope, numbered: input.numbered, operands, xml: Vec::new() };
    let mut rest = &*template;
    // No entity or character reference in a stanza starts with a capital letter.
    while let Some(at) = rest.windows(2).position(|pair| pair[0] == b'&' && pair[1].is_ascii_uppercase()) {
        expander.xml.extend_from_slice(&rest[..at]);
        let letter = rest[at + 1];
        rest = &rest[at + 2..];
        if b"GSWX".contains(&letter) {
            expander.placeholder_with_argument(letter, *rest.split_off_first().ok_or(UNKNOWN_PLACEHOLDER)?)?;
        } else {
            expander.placeholder(letter)?;
        }
        expander.check_size()?;
    }
    expander.xml.extend_from_slice(rest);
    expander.check_size()?;
    if !expander.operands.is_empty() {
        return Err(DecodeError::Malformed("a frame has more operands than its template"));
    }
    Ok(expander.xml)
}

fn read_template(operands: &mut Reader<'_>, tables: &mut Tables) -> Result<Key, DecodeError> {
    if let Some(slot) = operands.reference()? {
        return tables.templates.key(slot).cloned();
    }
    let template = Key::from(operands.string(Dictionary::Markup, MAX_TEMPLATE_BYTES)?);
    tables.templates.insert(template.clone(), ());
    Ok(template)
}

fn read_sender(input: Input<'_>, operands: &mut Reader<'_>, tables: &mut Tables) -> Result<Scope, DecodeError> {
    if let Some(sender) = operands.reference()? {
        return tables.scope(sender);
    }
    let route = if let Some(route) = operands.reference()? {
        route
    } else {
        let room = bare_address(&read_entry(operands)?, input.from_domain);
        let peer = bare_address(&read_entry(operands)?, input.to_domain);
        tables.routes.insert((room, peer), Route::default())
    };
    let sender = tables.senders.insert((route, read_entry(operands)?), Sender::default());
    tables.scope(sender)
}

fn read_entry(operands: &mut Reader<'_>) -> Result<Key, DecodeError> {
    operands.string(Dictionary::Text, MAX_ENTRY_BYTES).map(Key::from)
}

/// The state of one expansion.
struct Expander<'a> {
    tables: &'a mut Tables,
    sent_ids: &'a Ids,
    scope: Scope,
    numbered: bool,
    operands: Reader<'a>,
    xml: Vec<u8>,
}

impl Expander<'_> {
    fn check_size(&self) -> Result<(), DecodeError> {
        if self.xml.len() > MAX_XML_BYTES { Err(DecodeError::Expansion { limit: MAX_XML_BYTES }) } else { Ok(()) }
    }

    fn placeholder(&mut self, letter: u8) -> Result<(), DecodeError> {
        let text = match letter {
            b'T' => self.operands.string(Dictionary::Text, MAX_XML_BYTES)?.into_owned(),
            b'U' => binary::format_uuid(self.operands.fixed(UUID_BYTES)?, &HEXLOWER).into_bytes(),
            b'V' => binary::format_uuid(self.operands.fixed(UUID_BYTES)?, &HEXUPPER).into_bytes(),
            b'D' => self.time()?.to_string().into_bytes(),
            b'M' => self.time()?.0.to_string().into_bytes(),
            _ => match PHRASES.iter().find(|(placeholder, _)| placeholder.as_bytes() == [b'&', letter]) {
                Some((_, phrase)) => phrase.as_bytes().to_vec(),
                None => binary::format_id(&self.message_id(letter)?).into_bytes(),
            },
        };
        self.xml.extend(text);
        Ok(())
    }

    fn placeholder_with_argument(&mut self, letter: u8, argument: u8) -> Result<(), DecodeError> {
        let register = || Register::from_letter(argument).ok_or(UNKNOWN_PLACEHOLDER);
        match letter {
            b'G' => self.xml.extend_from_slice(self.tables.load(self.scope, register()?)),
            b'S' => {
                let start = self.xml.iter().rposition(|byte| *byte == b'\'').map_or(0, |quote| quote + 1);
                if !self.tables.store(self.scope, register()?, &self.xml[start..]) {
                    return Err(DecodeError::Malformed("a register is read-only, or its value is too long"));
                }
            }
            b'W' => {
                let words = self.tables.words(argument).ok_or(UNKNOWN_PLACEHOLDER)?;
                let slot = match self.operands.reference()? {
                    Some(slot) => slot,
                    None => words.insert(read_entry(&mut self.operands)?, ()),
                };
                self.xml.extend_from_slice(words.key(slot)?);
            }
            _ => {
                let encoding = binary::encoding(argument).ok_or(UNKNOWN_PLACEHOLDER)?;
                let bytes = self.operands.string(Dictionary::Text, MAX_XML_BYTES)?;
                self.xml.extend_from_slice(encoding.encode(&bytes).as_bytes());
            }
        }
        Ok(())
    }

    fn time(&mut self) -> Result<UnixMs, DecodeError> {
        let clock = self.tables.clock(self.scope);
        *clock = self.operands.delta(*clock)?;
        if *clock > MAX_TIME_MS { Err(DecodeError::Malformed("a time is out of range")) } else { Ok(UnixMs(*clock)) }
    }

    fn message_id(&mut self, letter: u8) -> Result<Id, DecodeError> {
        let mut id = [0; ID_BYTES];
        match letter {
            b'R' => {
                self.tables.id_cursor = self.operands.delta(self.tables.id_cursor)?;
                return self.sent_ids.key_by_number(self.tables.id_cursor).copied();
            }
            b'B' => {
                let distance = self.operands.varint()?.saturating_add(1);
                let number = self.tables.ids.count().checked_sub(distance).ok_or(UNKNOWN_ENTRY)?;
                return self.tables.ids.key_by_number(number).copied();
            }
            b'N' => {
                id = binary::parse_sequence_id(self.tables.load(self.scope, Register::Sequence))
                    .ok_or(DecodeError::Malformed("an abbreviated id precedes the route's first sequence id"))?;
                id[..ID_BLOCK_BYTES].copy_from_slice(self.operands.fixed(ID_BLOCK_BYTES)?);
            }
            b'I' => id.copy_from_slice(self.operands.fixed(ID_BYTES)?),
            _ => return Err(UNKNOWN_PLACEHOLDER),
        }
        if self.numbered {
            self.tables.ids.insert(id, ());
        }
        Ok(id)
    }
}
