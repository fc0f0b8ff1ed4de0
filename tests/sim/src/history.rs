//! The record of a simulation run: its externally observable events and the final room logs. The simulator (`world`)
//! writes this plain data, and the checker (`check`) reads it.

pub mod direct;
pub mod fleet;
pub mod shared;

use std::collections::{BTreeMap, BTreeSet};

use warren_model::{OutagePolicy, PeerTimers};

use crate::names::{Domain, MAX_SITES, Micros};
use crate::tree::Tree;
use direct::{DirectHistory, DirectToken};
use fleet::{FinalRecovery, FleetHistory};
use shared::SharedRoom;

/// The serial number of a message that a client sent. The message has `m<token>` as its id and its text.
pub type Token = usize;

/// The kind of message that a client sends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum MessageKind {
    /// A message to all occupants.
    #[default]
    Groupchat,
    /// A subject change.
    Subject,
    /// A private message to the occupant with this nick.
    Private(String),
}

/// A message that a client sent, and the observations about its outcome.
#[derive(Clone, Debug, Default)]
pub struct SentMessage {
    /// The kind of message.
    pub kind: MessageKind,
    /// The client session that sent the message, as an index into [`History::sessions`].
    pub session: usize,
    /// The last position in each site's room log when the message was sent.
    pub heads: [u64; MAX_SITES],
    /// The site whose room it was sent to.
    pub site: usize,
    /// When it was sent.
    pub at: Micros,
    /// The copies that reached a node, in order of arrival.
    pub arrivals: Vec<Arrival>,
    /// The room sent the message back to its sender, which shows that the message was stored.
    pub reflected: bool,
    /// Number of error replies that the site sent for this message.
    pub refusals: usize,
    /// When the site last refused the message.
    pub refused_at: Option<Micros>,
    /// Number of those refusals that the site may have forgotten, because a database failover rolled the store back to
    /// an earlier time.
    pub refusals_lost: usize,
    /// The room is a replica, which forwards messages to the primary room on the other site. It told the sender that
    /// forwarding timed out, so the primary may or may not have logged the message.
    pub unconfirmed: bool,
    /// A server or the site bounced the message.
    pub bounced: bool,
}

/// The arrival of one copy of a message at a node.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The sequence number among all arrivals of the run.
    pub order: u64,
    /// The time of arrival.
    pub at: Micros,
    /// The index of the node within its site.
    pub node: usize,
    /// The sender is a user of the site's own XMPP server, and no node process or connection failed soon after the
    /// arrival. The site must therefore have logged or refused the message.
    pub settled: bool,
}

/// The state of a client's session at the end of the run.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
#[derive(Clone, Debug)]
pub struct FinalSession {
    /// The full JID.
    pub jid: String,
    /// The domain of the user's account.
    pub domain: Domain,
    /// The site whose room the client joins.
    pub site: usize,
    /// The session still exists on its server.
    pub alive: bool,
    /// The client considers itself joined.
    pub joined: bool,
    /// The client left or disconnected at least once, so the room may have logged a leave for it.
    pub may_leave: bool,
    /// The client's nick.
    pub nick: String,
    /// The nicks in the client's occupant list.
    pub view: BTreeSet<String>,
    /// The subject that the client displays.
    pub subject: Option<String>,
    /// Stanzas for this client that were lost between XMPP servers without Warren noticing. Warren confirms delivery by
    /// pinging the client's domain, and the pings before and after each loss succeeded
    /// (docs/reference/known-limitations.md). `None` stands for any stanza other than a user's groupchat message, such
    /// as a presence.
    pub undetectable_losses: BTreeSet<Option<Token>>,
    /// Newer stanzas from the room overtook older ones on the way to this client. Prosody causes this when it connects,
    /// and so does a room that moves away from a node whose stream is stalled. A leave may therefore have arrived before
    /// the corresponding join.
    pub reordered: bool,
    /// No fault affected delivery from the room to this client's domain, so the client must receive every message once
    /// and in order.
    pub undisturbed: bool,
}

impl FinalSession {
    /// Whether a fault that Warren cannot detect may have left the client with an outdated occupant list or subject.
    pub fn may_be_outdated(&self) -> bool {
        self.reordered || !self.undetectable_losses.is_empty()
    }
}

/// The receipt of a groupchat message by a client.
#[derive(Clone, Debug)]
pub struct Receipt {
    /// The receiving session.
    pub session: usize,
    /// The message.
    pub token: Token,
    /// The stanza id that the room assigned.
    pub id: Box<str>,
    /// The sender's nick, as shown to the client.
    pub nick: String,
    /// The delay stamp in Unix milliseconds, if the message had one.
    pub stamp: Option<u64>,
    /// The message arrived in the history that the room sends after a join or a rejoin.
    pub in_join_history: bool,
    /// The time of receipt.
    pub at: Micros,
}

/// The receipt of a private message by a client.
#[derive(Clone, Debug)]
pub struct PrivateReceipt {
    /// The receiving session.
    pub session: usize,
    /// The message.
    pub token: Token,
    /// The sender's nick, as shown to the client.
    pub nick: String,
    /// The last position in each site's room log at the time of receipt.
    pub heads: [u64; MAX_SITES],
}

/// A room owner's command to ban, unban or kick another user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminCommand {
    /// Bans the user with this bare JID.
    Ban(String),
    /// Lifts the ban of the user with this bare JID.
    Unban(String),
    /// Kicks the occupant with this nick.
    Kick(String),
}

/// A request that a room owner sent, and its response.
#[derive(Clone, Debug)]
pub struct AdminRequest {
    /// The site whose room received the request.
    pub site: usize,
    /// The command.
    pub command: AdminCommand,
    /// The last position in the log when the request was sent.
    pub head_at_request: u64,
    /// The last position in the log when the success response arrived. Without a response, the request may or may not
    /// have taken effect.
    pub head_at_response: Option<u64>,
    /// When the success response arrived, or 0.
    pub responded_at: Micros,
}

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// The message with this token.
    Message(Token),
    /// The direct user's message with this token.
    Direct(DirectToken),
    /// The subject change with this token.
    Subject(Token),
    /// A notice of the room itself.
    Notice(Notice),
    /// A message of unknown origin: no simulated client sent it, and neither did the malicious peer.
    Unknown,
    /// A message from the malicious peer.
    ForgedMessage,
    /// A subject change from the malicious peer.
    ForgedSubject(String),
    /// An occupant joined.
    Join,
    /// An occupant left.
    Leave,
    /// An occupant was kicked or banned.
    Removed,
    /// An occupant changed to this nick.
    Nick(String),
    /// Any other entry.
    Other,
}

/// A notice that a room has logged about another site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The notice's type, such as `unreachable`.
    pub type_: String,
    /// The room that the notice concerns.
    pub peer: String,
    /// The number of late messages that the notice reports.
    pub late: usize,
}

/// An entry of a room log.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The position in the log.
    pub seq: u64,
    /// The ownership epoch in which the entry was written. It increases whenever a new process takes over the room.
    pub epoch: u32,
    /// The stanza id that clients see.
    pub id: Box<str>,
    /// The content.
    pub kind: EntryKind,
    /// The real JID of the author or affected occupant.
    pub jid: String,
    /// The nick of the author or affected occupant.
    pub nick: String,
    /// The archive timestamp, in Unix milliseconds.
    pub at: u64,
    /// The timestamp shown to clients, in Unix milliseconds.
    pub sent_at: u64,
    /// That time on this site's clock, if the room has corrected it.
    pub written_at: Option<u64>,
    /// The message arrived with a delay element.
    pub is_resent: bool,
    /// The entry originated in another site's room.
    pub remote: bool,
    /// The site from which the entry arrived, if it has a Warren room.
    pub via: Option<usize>,
    /// The message was sent to this room, which is a replica. The room forwarded it to the primary room, and logged it
    /// when the primary sent it back.
    pub returned: bool,
}

/// An occupant at the end of the run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Occupant {
    /// The real JID.
    pub jid: String,
    /// The nick in this site's room.
    pub nick: String,
    /// The occupant joined on this site.
    pub local: bool,
    /// The occupant has the moderator role.
    pub moderator: bool,
}

/// The state of a site at the end of the run.
#[derive(Clone, Debug)]
pub struct FinalSite {
    /// The room log.
    pub log: Vec<Entry>,
    /// The newest log entries, which a database failover lost. Clients and the other site may already have seen them.
    pub lost_tail: Vec<Entry>,
    /// The database failed over to an earlier state, which loses its newest commits.
    pub tail_lost: bool,
    /// The occupants, according to the room in memory.
    pub roster: BTreeSet<Occupant>,
    /// The banned users, according to the store.
    pub banned: BTreeSet<String>,
    /// The lowest and highest offset of any node's wall clock during the run, in milliseconds.
    pub clock_skew: (i64, i64),
    /// `Ok` if the room is loaded and no work is pending, and otherwise the reason.
    pub quiescent: Result<(), String>,
}

impl Default for FinalSite {
    fn default() -> Self {
        Self {
            log: Vec::new(),
            lost_tail: Vec::new(),
            tail_lost: false,
            roster: BTreeSet::new(),
            banned: BTreeSet::new(),
            clock_skew: (0, 0),
            quiescent: Ok(()),
        }
    }
}

impl History {
    /// The site to which the author sent a logged message or subject.
    pub fn origin(&self, entry: &Entry) -> Option<usize> {
        match entry.kind {
            EntryKind::Message(token) | EntryKind::Subject(token) => Some(self.sent.get(token)?.site),
            EntryKind::Direct(token) => Some(self.direct.users.get(self.direct.messages.get(token)?.user)?.site),
            _ => None,
        }
    }

    /// Whether the room on `site` is a replica, which takes its message order from the room on the other site.
    pub fn is_replica(&self, site: usize) -> bool {
        site == 1 && self.replica.is_some()
    }
}

/// The record of a whole run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The sites and their peerings.
    pub tree: Tree,
    /// If set, the room on site 1 is a replica that follows the message order of the room on site 0. The policy decides
    /// whether the replica accepts messages while it cannot reach site 0.
    pub replica: Option<OutagePolicy>,
    /// Each site has had an administrator who follows its status after a loss.
    pub has_administrators: bool,
    /// The timers of sites 0 and 1 for each other. All other peerings have the default timers.
    pub peer_timers: PeerTimers,
    /// The pairs of a site and a peer for which it has `catchUp: LiveFirst`.
    pub live_first: BTreeSet<(usize, usize)>,
    /// The messages that their senders marked as urgent.
    pub urgent: BTreeSet<Token>,
    /// The urgent message to which each reaction refers.
    pub reactions: BTreeMap<Token, Token>,
    /// The messages that clients sent, indexed by token.
    pub sent: Vec<SentMessage>,
    /// The final state of every client session.
    pub sessions: Vec<FinalSession>,
    /// The groupchat messages that clients received, in chronological order.
    pub receipts: Vec<Receipt>,
    /// The messages that clients discarded because they did not consider themselves joined. Each is identified by the
    /// client's session index and the message's token.
    pub ignored: BTreeSet<(usize, Token)>,
    /// The messages that a site got only for its archive, because they preceded the join history of its first sync. Each
    /// is identified by the site and the message's id.
    pub archive_only: BTreeSet<(usize, Box<str>)>,
    /// The rows that a recovery has added, each as its site and its position. They are history instead of live chat.
    pub recovered: BTreeSet<(usize, u64)>,
    /// The private messages that clients received.
    pub private_receipts: Vec<PrivateReceipt>,
    /// Messages that a server resent (XEP-0198), and that may therefore have arrived twice.
    pub resent: BTreeSet<Token>,
    /// The room owners' kick and ban requests. The request at index `n` has the IQ id `order<n>`.
    pub admin_requests: Vec<AdminRequest>,
    /// The users who connect directly to a node. The other fields do not list them or their messages.
    pub direct: DirectHistory,
    /// The rooms that the sites share beside the main room. The other fields do not list their users or messages.
    pub shared: Vec<SharedRoom>,
    /// Set if the sites form a fleet.
    pub fleet: Option<FleetHistory>,
    /// The recoveries that administrators have requested.
    pub recoveries: Vec<FinalRecovery>,
    /// Sites 0 and 1 federate over the compact link.
    pub has_compact_link: bool,
    /// The final state of each site. Sites that are not in the tree keep the default.
    pub sites: [FinalSite; MAX_SITES],
    /// When the run ended.
    pub end: Micros,
    /// Errors that the simulator detected during the run. The checker reports each of them as a violation.
    pub errors: Vec<String>,
    /// The differences that the simulator excused during the run.
    pub excuses: crate::ceilings::Excuses,
}
