//! The session handshake: each side sends a hello that identifies it, and validates the other side's hello.

use bytes::Bytes;
use warren_model::Incarnation;
use warren_model::cluster::NODE_PROTOCOL;

use super::proto::{self, frame::What};

/// The identity that this node presents in its hello.
#[derive(Clone, Debug)]
pub(super) struct Identity {
    pub me: Incarnation,
    pub node: String,
    pub site: String,
}

/// The reason for rejecting a session.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum HandshakeError {
    #[error("the first frame is not a hello")]
    NoHello,
    #[error("an incarnation must be 16 bytes long")]
    InvalidIncarnation,
    #[error("the node has protocol {remote}, but this node has protocol {NODE_PROTOCOL}")]
    Protocol { remote: u32 },
    #[error("the node belongs to site \"{remote}\", but this node belongs to \"{local}\"")]
    Site { remote: String, local: String },
    #[error("the hello is addressed to {to}, but this node is {me}")]
    WrongRecipient { me: Incarnation, to: Incarnation },
    #[error("expected node {expected}, but {peer} responded")]
    UnexpectedPeer { peer: Incarnation, expected: Incarnation },
    #[error("only the lower incarnation may dial, but {peer} is not lower than {me}")]
    WrongDirection { peer: Incarnation, me: Incarnation },
    #[error("node {0} is not a known member of the cluster")]
    UnknownPeer(Incarnation),
}

/// Encodes the id of a node's process for the wire, as 16 big-endian bytes.
pub(super) fn to_bytes(incarnation: Incarnation) -> Bytes {
    Bytes::copy_from_slice(&incarnation.0.to_be_bytes())
}

fn parse_incarnation(bytes: &[u8]) -> Result<Incarnation, HandshakeError> {
    bytes
        .try_into()
        .map(|bytes| Incarnation(u128::from_be_bytes(bytes)))
        .map_err(|_| HandshakeError::InvalidIncarnation)
}

impl Identity {
    /// Builds this node's hello for the peer `to`.
    pub fn hello(&self, to: Incarnation) -> proto::Frame {
        proto::Frame {
            what: Some(What::Hello(proto::Hello {
                protocol: NODE_PROTOCOL,
                incarnation: to_bytes(self.me),
                node: self.node.clone(),
                site: self.site.clone(),
                to: to_bytes(to),
            })),
        }
    }

    /// Validates the first frame of a session. Returns the id of the sender's process, and its hello.
    pub fn check_hello(&self, first: Option<proto::Frame>) -> Result<(Incarnation, proto::Hello), HandshakeError> {
        let Some(proto::Frame { what: Some(What::Hello(hello)) }) = first else { return Err(HandshakeError::NoHello) };
        // Check the number first, because another protocol may encode the remaining fields differently.
        if hello.protocol != NODE_PROTOCOL {
            return Err(HandshakeError::Protocol { remote: hello.protocol });
        }
        let (peer, to) = (parse_incarnation(&hello.incarnation)?, parse_incarnation(&hello.to)?);
        if hello.site != self.site {
            return Err(HandshakeError::Site { remote: hello.site, local: self.site.clone() });
        }
        if to != self.me {
            return Err(HandshakeError::WrongRecipient { me: self.me, to });
        }
        Ok((peer, hello))
    }

    /// Validates the hello of a node that dialled this one.
    pub fn check_client_hello(
        &self,
        first: Option<proto::Frame>,
    ) -> Result<(Incarnation, proto::Hello), HandshakeError> {
        let (peer, hello) = self.check_hello(first)?;
        if peer >= self.me {
            return Err(HandshakeError::WrongDirection { peer, me: self.me });
        }
        Ok((peer, hello))
    }

    /// Validates the hello of the node that this one dialled.
    pub fn check_server_hello(
        &self,
        first: Option<proto::Frame>,
        expected: Incarnation,
    ) -> Result<proto::Hello, HandshakeError> {
        let (peer, hello) = self.check_hello(first)?;
        if peer != expected {
            return Err(HandshakeError::UnexpectedPeer { peer, expected });
        }
        Ok(hello)
    }
}
