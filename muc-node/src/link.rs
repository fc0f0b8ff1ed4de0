//! The way to the XMPP world: the component link to one server, or streams of our own to every server.

mod component;

use std::io;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;
use warren_model::{Now, ServiceConfig, Transport};
use warren_node::{Input, Node};
use warren_xmpp::Limits;

use crate::s2s::secrets::Secrets;
use crate::s2s::{S2sArgs, Streams};

use component::ComponentLink;

/// What the link has to say, in order.
#[derive(Debug)]
pub enum LinkEvent {
    /// For the node.
    Input(Input),
    /// A stanza was not taken; the name of the limit.
    Refused(&'static str),
}

/// How links are made.
#[derive(Clone, Debug)]
pub struct Links {
    /// Longest wait between attempts to connect.
    pub retry_max: Duration,
    /// Differs between nodes and starts.
    pub seed: u64,
    /// For services that are servers of their own.
    pub s2s: S2sArgs,
    /// Of dialback.
    pub secrets: Secrets,
}

/// The link. Both kinds are driven alike: [`Link::wait`] until there is something to do, [`Link::read`], [`Link::tick`], each
/// followed by [`Link::poll`] until it is empty, then [`Link::flush`].
pub enum Link {
    /// To the server whose component we are.
    Component(Box<ComponentLink>),
    /// To all servers.
    S2s(Box<Streams>),
}

/// Bytes that the system holds for a server that reads slowly. It would take megabytes, and nothing could pass them.
const UNSENT: u32 = 256 << 10;

/// What is written is sent at once, or waits here, where rooms take turns.
pub(crate) fn send_at_once(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    SockRef::from(socket).set_tcp_notsent_lowat(UNSENT)
}

/// What other servers may send.
pub(crate) fn limits(service: &ServiceConfig) -> Limits {
    let size = |limit| usize::try_from(limit).unwrap_or(usize::MAX);
    Limits {
        stanza_bytes: size(service.limits.max_stanza_bytes),
        depth: size(service.limits.max_stanza_depth),
        ..Limits::default()
    }
}

macro_rules! either {
    ($link:expr, $way:ident => $do:expr) => {
        match $link {
            Link::Component($way) => $do,
            Link::S2s($way) => $do,
        }
    };
}

impl Link {
    /// A link for a service; it connects as soon as [`Link::tick`] is called, and again whenever the connection is lost.
    pub fn new(service: &ServiceConfig, links: &Links, now: Now) -> Self {
        match &service.transport {
            Transport::Component(server) => {
                let mut link = ComponentLink::new(service, server, links.retry_max, links.seed);
                link.start(now);
                Self::Component(Box::new(link))
            }
            Transport::S2s(policy) => Self::S2s(Box::new(Streams::new(service, policy, links, now))),
        }
    }

    /// Ends the stream in order. What others still send comes; then the link stays off.
    pub fn end(&mut self) {
        either!(self, link => link.end());
    }

    /// Whether no server ends it when another node takes over.
    pub fn is_ours_alone(&self) -> bool {
        matches!(self, Self::S2s(_))
    }

    /// Whether there is no connection and none is tried.
    pub fn is_off(&self) -> bool {
        either!(self, link => link.is_off())
    }

    /// Whether stanzas flow.
    pub fn is_online(&self) -> bool {
        either!(self, link => link.is_online())
    }

    /// Streams of ours that a server has accepted.
    pub fn connects(&self) -> u64 {
        either!(self, link => link.connects())
    }

    /// Why the link is down, once for each failure. Some of it may be the server's words.
    pub fn trouble(&mut self) -> Option<String> {
        either!(self, link => link.trouble())
    }

    /// Whether everything that can be written was.
    pub fn is_flushed(&self, node: &Node) -> bool {
        match self {
            Self::Component(link) => !link.is_online() || !(node.ready() || link.has_output()),
            Self::S2s(streams) => streams.is_flushed(node),
        }
    }

    /// Whether what the node has to write would be taken at once, so that the loop need not wait. Streams say so themselves.
    pub fn takes_output(&self) -> bool {
        matches!(self, Self::Component(link) if link.takes_output())
    }

    /// Whether output waits for the one socket that all of it goes through. Of many servers a slow one must not keep us from
    /// reading the others.
    pub fn is_filled(&self, node: &Node) -> bool {
        matches!(self, Self::Component(link) if node.ready() || link.has_output())
    }

    /// When something was last written to that socket, while something waits to be.
    pub fn blocked_since(&self) -> Option<Duration> {
        match self {
            Self::Component(link) => link.blocked_since(),
            Self::S2s(_) => None,
        }
    }

    /// When [`Link::tick`] is due. A stream that is not read is not asked: it would take our pause for the server's.
    pub fn next_deadline(&self, reading: bool) -> Option<Duration> {
        match self {
            Self::Component(link) => link.next_deadline(reading),
            Self::S2s(streams) => streams.next_deadline(),
        }
    }

    /// Waits until there is something to do. May be dropped at any time.
    pub async fn wait(&mut self, reading: bool) {
        either!(self, link => link.wait(reading).await);
    }

    /// Does what is due. `acts`: without it no attempt is begun.
    pub fn tick(&mut self, node: &Node, now: Now, reading: bool, acts: bool) {
        match self {
            Self::Component(link) => link.tick(now, reading, acts),
            Self::S2s(streams) => streams.tick(node, now, acts),
        }
    }

    /// Reads once what is there, about so many bytes at most; `None` if there was nothing.
    pub fn read(&mut self, most: usize, now: Now) -> Option<usize> {
        match self {
            Self::Component(link) => link.read(most, now),
            Self::S2s(streams) => streams.read(most),
        }
    }

    /// The next thing that the link has to say. `boundary`: [`Node::at_boundary`].
    pub fn poll(&mut self, now: Now, boundary: bool) -> Option<LinkEvent> {
        match self {
            Self::Component(link) => link.poll(now, boundary),
            Self::S2s(streams) => streams.poll(),
        }
    }

    /// Writes what there is, as far as it is taken.
    pub fn flush(&mut self, node: &mut Node, now: Now) {
        either!(self, link => link.flush(node, now));
    }
}
