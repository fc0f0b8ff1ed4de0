//! The XMPP wire format, without I/O, clocks or randomness: a stream decoder ([`codec`]), the stanza type ([`stanza`])
//! and serialisation ([`writer`]).
//!
//! A stanza consists of its parsed attributes (the head) and its children in a canonical serialisation. The decoder
//! produces those canonical bytes while it parses, so relaying a stanza only copies byte ranges.

#![forbid(unsafe_code)]

mod ack;
pub mod addresses;
pub mod adhoc;
pub mod amendment;
pub mod broadcast;
mod canon;
pub mod codec;
pub mod direct;
mod envelope;
pub mod error;
mod escape;
pub mod form;
mod fragment;
pub mod limits;
mod names;
pub mod ns;
mod reader;
pub mod rsm;
pub mod stanza;
mod stanza_type;
mod tag;
mod tokens;
pub mod typed;
mod walk;
pub mod writer;
mod xml;

pub use ack::{AckHandle, UnhandledStanzas};
pub use codec::{Decoder, Event, Nonza, StreamFault, StreamHeader};
pub use error::{Condition, ErrorType, StanzaError, StreamCondition, StreamError, error_reply, result_reply};
pub use limits::{HardLimits, Limits, Refusal};
pub use stanza::{ChildRef, Content, Head, Kind, ParseError, Stanza};
pub use stanza_type::{IqType, MessageType, PresenceType, StanzaType};
pub use walk::elements;
pub use writer::{El, StanzaWriter, Template, escape_attr, escape_into};
pub use xml::is_ncname;
