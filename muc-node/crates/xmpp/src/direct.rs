//! The interface between a node (crate `node`) and the *gateway*, which serves the clients that connect to that node
//! directly (crate `gateway`). The types are defined here so that neither crate depends on the other.
//!
//! The gateway assigns each session a resource that ends in a [`SessionAddress`]. Any node can therefore find a
//! session from its full JID alone (docs/internals/design/0011-direct-clients.md).

use bytes::Bytes;
use jid::{BareJid, FullJid};
use warren_model::Incarnation;

use crate::{AckHandle, ChildRef, IqType, PresenceType, Stanza, Template, ns};

/// The digits of a [`SessionAddress`]: Crockford's base 32 in lower case, because some clients fold the case of a JID.
const DIGITS: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
/// The number of digits in a [`SessionAddress`], which holds a gateway id and a connection id.
const ADDRESS_DIGITS: usize = 22;
const GATEWAY_ID_BITS: u32 = 46;
/// The maximum length of the part of a resource that the client chooses. It is sent with every stanza to the client.
const MAX_LABEL_BYTES: usize = 32;

/// Identifies the gateway of one run of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GatewayId(u64);

impl GatewayId {
    /// The gateway of the node run `node`.
    pub fn of(node: Incarnation) -> Self {
        // Users see this id, and the low half of an incarnation is secret, because it is part of the node's ping ids.
        // The random high half masks it.
        let folded = (node.0 ^ (node.0 >> 64)) & ((1 << GATEWAY_ID_BITS) - 1);
        Self(u64::try_from(folded).unwrap_or_default())
    }
}

/// Identifies a client session on one node. It is never reused during a run of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

impl ConnectionId {
    /// The id of the session in `slot` of the worker that is attached to `port`. Only the low 24 bits of `slot` are
    /// used. `generation` distinguishes the sessions that use the same slot one after the other.
    pub fn new(port: u8, slot: u32, generation: u32) -> Self {
        Self((u64::from(port) << 56) | (u64::from(slot & 0xff_ffff) << 32) | u64::from(generation))
    }

    /// The port of the worker that serves the session.
    pub fn port(self) -> u8 {
        self.0.to_be_bytes()[0]
    }

    /// The session's index in its worker.
    pub fn slot(self) -> u32 {
        (self.0 >> 32) as u32 & 0xff_ffff
    }

    /// The value that distinguishes this session from earlier ones in the same slot.
    pub fn generation(self) -> u32 {
        u32::try_from(self.0 & u64::from(u32::MAX)).unwrap_or_default()
    }
}

/// Locates a session in the site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionAddress {
    /// The gateway that serves the session.
    pub gateway: GatewayId,
    /// The session at that gateway.
    pub connection: ConnectionId,
}

impl SessionAddress {
    /// Reads the address from the end of a full JID, escaped or not. Returns `None` if no gateway assigned the resource.
    pub fn parse(jid: &[u8]) -> Option<Self> {
        let (rest, digits) = jid.split_last_chunk::<ADDRESS_DIGITS>()?;
        if !matches!(rest.last(), Some(b'.' | b'/')) || !rest.contains(&b'/') {
            return None;
        }
        let bits = digits.iter().try_fold(0_u128, |bits, digit| {
            Some((bits << 5) | DIGITS.iter().position(|known| known == digit)? as u128)
        })?;
        let connection = ConnectionId(u64::try_from(bits & u128::from(u64::MAX)).ok()?);
        Some(Self { gateway: GatewayId(u64::try_from(bits >> 64).ok()?), connection })
    }
}

/// Builds the resource for a new session. `label` is the resource that the client asked for, and may be empty. A
/// client that reconnects often asks for its previous resource, so an address at the end of `label` is replaced.
pub fn resource(label: &str, gateway: GatewayId, connection: ConnectionId) -> String {
    let has_address = SessionAddress::parse(format!("/{label}").as_bytes()).is_some();
    let label = if has_address { &label[..label.len().saturating_sub(ADDRESS_DIGITS + 1)] } else { label };
    // Other characters could make the resource invalid when the address is appended, for example right-to-left text.
    let kept = label.chars().filter(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    let mut resource: String = kept.take(MAX_LABEL_BYTES).collect();
    if !resource.is_empty() {
        resource.push('.');
    }
    let bits = (u128::from(gateway.0) << 64) | u128::from(connection.0);
    resource.extend((0..ADDRESS_DIGITS).rev().map(|digit| char::from(DIGITS[((bits >> (5 * digit)) & 31) as usize])));
    resource
}

/// An event that the gateway reports to its node.
#[derive(Debug)]
pub enum Event {
    /// A client has authenticated and bound a resource.
    Opened {
        /// The new session.
        connection: ConnectionId,
        /// Its address. The resource comes from [`resource`].
        jid: FullJid,
    },
    /// A session has sent presence without a recipient. Only available sessions receive messages for their bare JID.
    Available {
        /// The session.
        connection: ConnectionId,
        /// Whether the presence was available or unavailable.
        available: bool,
    },
    /// A session has sent a stanza to an address outside the users' domain. The node sets its `from`.
    Stanza {
        /// The session.
        connection: ConnectionId,
        /// The stanza.
        stanza: Stanza,
    },
    /// A stanza on behalf of an account, which needs no session: the response to a stanza in a [`Delivery::Offline`], or
    /// a message or IQ for a private conversation.
    Reply(Stanza),
    /// A session has ended. The node removes it from its rooms.
    Closed {
        /// The session.
        connection: ConnectionId,
        /// Whether the client is expected to reconnect. The session then stays in its rooms for the reconnect grace.
        reconnecting: bool,
    },
    /// The node is shutting down, and the sender has stopped reading from its clients. It waits until their stanzas are
    /// handled, so the node must no longer delay them.
    Stopping,
}

impl Event {
    /// The approximate size in memory, in bytes.
    pub fn memory_size(&self) -> usize {
        match self {
            Self::Stanza { stanza, .. } | Self::Reply(stanza) => stanza.memory_size(),
            Self::Opened { .. } | Self::Available { .. } | Self::Closed { .. } | Self::Stopping => size_of::<Self>(),
        }
    }
}

/// An item of a node's ordered output to its gateway.
#[derive(Clone, Debug)]
pub enum Delivery {
    /// One stanza for several sessions, some of which may have ended.
    Multicast {
        /// The stanza without its `to` attribute.
        template: Template,
        /// The sessions.
        recipients: Vec<ConnectionId>,
    },
    /// Stanzas for one session.
    Unicast {
        /// The session.
        connection: ConnectionId,
        /// One or more complete stanzas. See [`split_stanzas`].
        stanzas: Bytes,
    },
    /// The error for a session's message. The gateway acknowledges the message after it has queued the error, so that
    /// the client cannot receive the acknowledgement alone.
    Refusal {
        /// The session.
        connection: ConnectionId,
        /// One complete stanza.
        error: Bytes,
        /// The handle of the refused message.
        ack: AckHandle,
    },
    /// A stanza for a bare JID that no session handles: an IQ request, or a message for an account that has no
    /// available session on any node. Only one node of the site delivers it.
    Offline {
        /// The recipient. The account may not exist.
        account: BareJid,
        /// One complete stanza.
        stanza: Bytes,
    },
    /// Output from another node was lost. The gateway must end all sessions, so that their clients reconnect and catch
    /// up from the archive.
    Resync,
    /// This node is cut off from its site. The gateway must end all sessions, so that their clients move to another node.
    CutOff,
}

impl Delivery {
    /// The approximate size in memory, in bytes.
    pub fn memory_size(&self) -> usize {
        let payload = match self {
            Self::Multicast { template, recipients } => template.len() + size_of_val(recipients.as_slice()),
            Self::Unicast { stanzas: bytes, .. } | Self::Offline { stanza: bytes, .. } => bytes.len(),
            Self::Refusal { error, .. } => error.len(),
            Self::Resync | Self::CutOff => 0,
        };
        size_of::<Self>() + payload
    }
}

/// Whether a stanza that this crate has serialised is the error for a message.
pub fn is_message_error(stanza: &[u8]) -> bool {
    let start_tag = ChildRef { name: "", ns: ns::CLIENT, bytes: stanza };
    stanza.starts_with(b"<message") && start_tag.attr("type").is_some_and(|type_| type_ == "error")
}

/// Splits a sequence of stanzas that this crate has serialised. In that serialisation, `<` and `>` are always markup.
pub fn split_stanzas(mut stanzas: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (mut depth, mut end) = (0_usize, 0);
        loop {
            let open = end + memchr::memchr(b'<', &stanzas[end..])?;
            end = open + memchr::memchr(b'>', &stanzas[open..])? + 1;
            if stanzas[open + 1] == b'/' {
                depth = depth.saturating_sub(1);
            } else if stanzas[end - 2] != b'/' {
                depth += 1;
            }
            if depth == 0 {
                return stanzas.split_off(..end);
            }
        }
    })
}

/// Whether a stanza is one with which clients open a room: a join, or the query for the room's information.
pub fn opens_room(stanza: &Stanza) -> bool {
    let Stanza { head, content, .. } = stanza;
    let is_join = head.type_ == PresenceType::Available && content.has("x", ns::MUC);
    let is_query = head.type_ == IqType::Get && content.has("query", ns::DISCO_INFO);
    (is_join || is_query) && head.to.as_ref().is_some_and(|to| to.node().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address() -> SessionAddress {
        let gateway = GatewayId::of(Incarnation(u128::MAX / 7));
        SessionAddress { gateway, connection: ConnectionId::new(255, 0xab_cdef, u32::MAX) }
    }

    fn assigned(label: &str) -> String {
        resource(label, address().gateway, address().connection)
    }

    #[test]
    fn assigned_resources_are_valid_and_contain_the_address() {
        for label in ["", "gajim.AB12", "שלום", "it's <me>", &"x".repeat(2000)] {
            let jid = FullJid::new(&format!("alice@wonderland.lit/{}", assigned(label))).unwrap();
            assert_eq!(SessionAddress::parse(jid.as_str().as_bytes()), Some(address()), "{jid}");
        }
        let connection = address().connection;
        assert_eq!((connection.port(), connection.slot(), connection.generation()), (255, 0xab_cdef, u32::MAX));
    }

    #[test]
    fn resource_does_not_grow_when_a_client_asks_for_its_previous_one() {
        for label in ["", "dino"] {
            assert_eq!(assigned(&assigned(label)), assigned(label));
        }
    }

    #[test]
    fn other_jids_have_no_address() {
        for jid in ["alice@wonderland.lit/phone", "alice@x.0123456789abcdefghjkmn", "a@x/ABCDEFGHIJKLMNOPQRSTUV", ""] {
            assert_eq!(SessionAddress::parse(jid.as_bytes()), None, "{jid}");
        }
    }

    #[test]
    fn stanzas_are_split_at_their_end_tags() {
        let stanzas = ["<presence to='a/b'/>", "<message><x><message/></x><body>a/&gt;</body></message>", "<iq></iq>"];
        let joined = stanzas.concat();
        assert_eq!(split_stanzas(joined.as_bytes()).collect::<Vec<_>>(), stanzas.map(str::as_bytes));
    }
}
