//! What happened, as far as anybody outside could see it, and what the logs say at the end. Plain data:
//! the world writes it, the checker reads it.

use std::collections::BTreeSet;

use warren_model::WhenCut;

use crate::names::{Domain, Micros, SITES};

/// Number of a message that somebody sent; also its id and its body.
pub type Token = usize;

/// To whom something is said.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Speech {
    /// A message to everybody.
    #[default]
    Message,
    /// The new subject.
    Subject,
    /// A private message to the occupant of that nick.
    Private(String),
}

/// One message as its sender knows it.
#[derive(Clone, Debug, Default)]
pub struct Said {
    /// To whom.
    pub speech: Speech,
    /// The session that sent it.
    pub session: usize,
    /// Ends of both logs at that time.
    pub heads: [u64; SITES],
    /// To which room.
    pub site: usize,
    /// When.
    pub at: Micros,
    /// Copies that reached the node, in order.
    pub arrivals: Vec<Arrival>,
    /// Its sender received its own copy.
    pub reflected: bool,
    /// So often the site itself refused it, as seen on its link.
    pub refused: usize,
    /// When it was last refused.
    pub refused_at: Option<Micros>,
    /// So many of its refusals were in commits that the store has lost.
    pub refusals_lost: usize,
    /// The site could not say what became of it.
    pub unconfirmed: bool,
    /// A server on the way said that it did not get through.
    pub bounced: bool,
}

/// A message reached a node.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// Over all arrivals of the run.
    pub order: u64,
    /// When.
    pub at: Micros,
    /// At which node of the site.
    pub node: usize,
    /// Nothing happened to process and link for long after this, so that its fate must be known.
    pub settled: bool,
}

/// A client's session.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
#[derive(Clone, Debug)]
pub struct SessionEnd {
    /// Full address.
    pub jid: String,
    /// Where the account is.
    pub domain: Domain,
    /// Which room.
    pub site: usize,
    /// Its server still knows it.
    pub alive: bool,
    /// It believes to be in the room.
    pub inside: bool,
    /// It asked to leave at some time, or died.
    pub may_leave: bool,
    /// Its nick.
    pub nick: String,
    /// The occupants that it sees.
    pub view: BTreeSet<String>,
    /// The subject that it sees.
    pub subject: Option<String>,
    /// Something for it was lost between foreign servers with every ping answered (docs/limits.md): of
    /// these messages, and perhaps of presences.
    pub excused: BTreeSet<Option<Token>>,
    /// A server on its path has overtaken its own queue, as Prosody does when it connects: a leave may have come
    /// before a join.
    pub reordered: bool,
    /// Nothing ever happened to its path, so that order and uniqueness are exact.
    pub undisturbed: bool,
}

/// A client received a message.
#[derive(Clone, Debug)]
pub struct Receipt {
    /// Who.
    pub session: usize,
    /// Which message.
    pub token: Token,
    /// The room's id of it.
    pub id: Box<str>,
    /// The nick that it is shown under.
    pub nick: String,
    /// When it was said, if that is shown: milliseconds.
    pub stamp: Option<u64>,
    /// As history or in a repeated join sequence.
    pub history: bool,
    /// When.
    pub at: Micros,
}

/// A client received a private message.
#[derive(Clone, Debug)]
pub struct Whisper {
    /// Who.
    pub session: usize,
    /// Which message.
    pub token: Token,
    /// The nick that it is shown under.
    pub nick: String,
    /// Ends of both logs at that time.
    pub heads: [u64; SITES],
}

/// What an owner asks of a room about somebody else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Demand {
    /// Ban that user.
    Ban(String),
    /// Lift the ban of that user.
    Unban(String),
    /// Remove the occupant of that nick.
    Kick(String),
}

/// One such request.
#[derive(Clone, Debug)]
pub struct Order {
    /// The room.
    pub site: usize,
    /// What is asked for.
    pub demand: Demand,
    /// End of the log when it was sent.
    pub sent: u64,
    /// End of the log when the room's consent arrived; without one it happened or not.
    pub done: Option<u64>,
    /// When that was.
    pub answered: Micros,
}

/// What a row of the log is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// This message.
    Message(Token),
    /// This subject.
    Subject(Token),
    /// A message that nobody sent.
    Unknown,
    /// What a peer made up.
    Lie,
    /// A subject that a peer made up.
    FalseSubject(String),
    /// Somebody came.
    Join,
    /// Somebody went.
    Leave,
    /// Somebody was kicked or banned.
    Removed,
    /// Somebody has this nick from now on.
    Nick(String),
    /// Anything else.
    Other,
}

/// A row of a log.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Position.
    pub seq: u64,
    /// Ownership.
    pub epoch: u32,
    /// The id on the wire.
    pub id: Box<str>,
    /// What it is about.
    pub what: What,
    /// Whom it is about.
    pub jid: String,
    /// Nick of whom it is about.
    pub nick: String,
    /// Time of the archive, in milliseconds.
    pub at: u64,
    /// When it happened, as people are shown it.
    pub sent_at: u64,
    /// It came from the other room.
    pub foreign: bool,
    /// It was said here, and came back from the other room.
    pub returned: bool,
}

/// An occupant at the end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Present {
    /// Real address.
    pub jid: String,
    /// Nick here.
    pub nick: String,
    /// Joined here.
    pub local: bool,
    /// May kick others.
    pub moderator: bool,
}

/// Everything about one site.
#[derive(Clone, Debug)]
pub struct SiteEnd {
    /// The log.
    pub log: Vec<Entry>,
    /// Rows that the store lost, with what was decided on them.
    pub tail: Vec<Entry>,
    /// The store lost rows.
    pub tail_lost: bool,
    /// Who is there.
    pub roster: BTreeSet<Present>,
    /// Who is banned, according to the store.
    pub banned: BTreeSet<String>,
    /// What the clocks of its nodes were off at most, in milliseconds, either way.
    pub clocks: (i64, i64),
    /// The room is loaded and nothing is under way.
    pub quiet: Result<(), String>,
}

impl Default for SiteEnd {
    fn default() -> Self {
        Self {
            log: Vec::new(),
            tail: Vec::new(),
            tail_lost: false,
            roster: BTreeSet::new(),
            banned: BTreeSet::new(),
            clocks: (0, 0),
            quiet: Ok(()),
        }
    }
}

impl History {
    /// Whether what is said there has its place in the other site's log first.
    pub fn is_replica(&self, site: usize) -> bool {
        site == 1 && self.replica.is_some()
    }
}

/// A whole run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The second site is a replica of the first, and does this without it.
    pub replica: Option<WhenCut>,
    /// By token.
    pub said: Vec<Said>,
    /// Sessions.
    pub sessions: Vec<SessionEnd>,
    /// In order of time.
    pub receipts: Vec<Receipt>,
    /// Messages that reached a client, by session, while it believed that it was not in the room.
    pub unheard: BTreeSet<(usize, Token)>,
    /// Private messages that arrived.
    pub whispers: Vec<Whisper>,
    /// Messages that a server has sent again, although another one had perhaps got them (XEP-0198).
    pub resent: BTreeSet<Token>,
    /// By number.
    pub orders: Vec<Order>,
    /// Sites.
    pub sites: [SiteEnd; SITES],
    /// When it ended.
    pub end: Micros,
    /// What went wrong while it ran, and so needs no rule to find.
    pub broken: Vec<String>,
}
