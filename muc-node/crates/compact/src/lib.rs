//! The binary encoding of the compact link between Warren sites, without I/O, clocks or randomness.
//!
//! A [`Codec`] serves one connection in both directions. It splits each stanza into a *template*, which is the markup
//! with placeholders, and the *operands* that fill the placeholders. Templates, addresses and message ids are sent once
//! per connection and referenced afterwards. The receiver expands the template to XML and passes it to the parser of
//! ordinary streams, so the same limits and checks apply to both.
//!
//! `docs/internals/protocol-compact.md` specifies the format. [`flow`] paces a connection, and measures its bearer.

#![forbid(unsafe_code)]

mod binary;
mod codec;
mod control;
mod deflate;
mod error;
mod expand;
mod fallback;
pub mod flow;
mod frame;
mod markup;
mod operand;
mod parse;
mod tables;
mod template;

pub use codec::{Codec, Event};
pub use control::{Budget, Control, Hello, HelloOptions, LinkState};
pub use error::{DecodeError, EncodeError};

/// The protocol name for TLS application-layer protocol negotiation (RFC 7301).
pub const ALPN: &[u8] = b"warren-compact/1";
/// The version of the format. It covers the frames, the placeholders, the table sizes and the dictionaries.
pub const VERSION: u32 = 1;
/// The maximum size of a stanza as XML. A frame that expands to more closes the connection.
pub const MAX_XML_BYTES: usize = 512 * 1024;
