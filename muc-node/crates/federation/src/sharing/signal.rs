//! The control stanzas between a source and its copy, and their XML form.

use bytes::Bytes;
use jid::BareJid;
use warren_model::Affiliation;
use warren_xmpp::{ChildRef, Content, El, PresenceType, StanzaWriter, ns};

use super::terms::{MAX_PART_BYTES, read_address};
use crate::Version;

/// The maximum length of an invitation's reason, and of another site's explanation for a refusal.
pub const MAX_REASON_CHARS: usize = 300;

/// The maximum stored length of a session or of an offer's id.
pub const MAX_ID_CHARS: usize = 64;

/// The number of destroyed or lost rooms that a header names, newest first.
pub const MAX_REPLACED_SESSIONS: usize = 16;

/// The stanza's id names the offer or withdrawal that the signal carries or answers.
#[derive(Clone, Debug, PartialEq)]
pub enum Signal {
    /// The sender's site has started.
    Subscribe,
    Check,
    Offer(Box<Part>),
    Restrict(Box<Part>),
    /// The sender asks its hub to host it.
    Move(Box<Part>),
    Withdraw(Box<Header>, Withdrawal),
    /// The copy has this version.
    Accepted {
        /// The sender has applied the offer. A declared room at a copy's address only acknowledges it.
        is_applied: bool,
    },
    Newer(Objection),
    /// A recovering source asks for the copy's state.
    Describe(Box<Header>),
    State(Box<Part>),
    /// The source has no record of the copy.
    Unknown(Box<Header>),
    Undelivered {
        invitee: BareJid,
        reason: String,
    },
    /// A relay passes on a removal or a ban that its copy knows, and that the source has lost in a restore.
    Forgotten(BareJid, Affiliation),
    Noted(BareJid),
}

impl Signal {
    pub(crate) fn parse(child: &ChildRef<'_>) -> Option<Self> {
        let flag = |name| child.attr(name).is_some();
        let withdraw = |withdrawal| Self::Withdraw(Box::new(Header::read(child)), withdrawal);
        Some(match child.name {
            "subscribe" => Self::Subscribe,
            "check" => Self::Check,
            "offer" => Self::Offer(Part::read(child)?.into()),
            "restrict" => Self::Restrict(Part::read(child)?.into()),
            "withdraw" if flag("members-only") => withdraw(Withdrawal::NoMember),
            "withdraw" if flag("destroyed") => withdraw(Withdrawal::Destroyed),
            "withdraw" => withdraw(Withdrawal::Unshared),
            "move" => Self::Move(Part::read(child)?.into()),
            "detach" => withdraw(Withdrawal::Detach),
            "accepted" => Self::Accepted { is_applied: flag("applied") },
            "newer" => Self::Newer(Objection::read(child)),
            "describe" => Self::Describe(Header::read(child).into()),
            "state" => Self::State(Part::read(child)?.into()),
            "unknown" => Self::Unknown(Header::read(child).into()),
            "undelivered" if flag("lost") => {
                Self::Forgotten(read_address(child, "jid")?, Affiliation::parse(&child.attr("lost")?)?)
            }
            "undelivered" => Self::Undelivered {
                invitee: read_address(child, "jid")?,
                reason: truncate(&child.text(), MAX_REASON_CHARS),
            },
            "noted" => Self::Noted(read_address(child, "jid")?),
            _ => return None,
        })
    }
}

pub fn element(name: &str) -> El {
    El::ns(name, ns::WARREN_FMUC)
}

pub fn accepted() -> El {
    element("accepted")
}

/// The id of an offer or withdrawal.
pub fn id_of(version: Version) -> String {
    format!("v{version}")
}

/// The inverse of [`id_of`].
pub fn version_of(id: &str) -> Option<Version> {
    id.strip_prefix('v')?.parse().ok()
}

/// The attributes that offers and withdrawals have in common.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Header {
    /// The instance of the sending room.
    pub session: Option<String>,
    /// The instance of the original room, if the sender is a copy of it or has recovered it.
    pub origin: Option<String>,
    /// The instance of the receiving room, if the sender was created at its request.
    pub moved: Option<String>,
    /// The sessions of the earlier rooms at the sender's address that were destroyed on purpose.
    pub replaces: Vec<String>,
    /// In a copy's state: see [`Source::lost`](super::Source::lost).
    pub lost: Vec<String>,
    /// The sender may have issued the versions between these two before a restore, and no longer know them.
    pub unseen: Option<(Version, Version)>,
    /// Like `unseen`, but the copy must not object.
    pub overrides: Option<(Version, Version)>,
    /// If the sender relays a user's room: the version that it has from its own source.
    pub relayed: Option<Version>,
    /// The sender's site is recovering, and the sender has not received the copy's state yet.
    pub is_recovering: bool,
}

impl Header {
    fn read(element: &ChildRef<'_>) -> Self {
        let id = |name| Some(truncate(&element.attr(name)?, MAX_ID_CHARS));
        let [unseen, overrides] = ["unseen", "overrides"].map(|name| {
            let range = element.attr(name)?;
            let (after, before) = range.split_once(' ')?;
            Some((after.parse().ok()?, before.parse().ok()?))
        });
        let [replaces, lost] = ["replaces", "lost"].map(|name| {
            let list = element.attr(name).unwrap_or_default();
            list.split_whitespace().take(MAX_REPLACED_SESSIONS).map(|it| truncate(it, MAX_ID_CHARS)).collect()
        });
        Self {
            session: id("session"),
            origin: id("origin"),
            moved: id("moved"),
            replaces,
            lost,
            unseen,
            overrides,
            relayed: read_relayed(element),
            is_recovering: element.attr("recovering").is_some(),
        }
    }

    pub fn add_to(&self, element: El) -> El {
        element
            .attr_opt("session", self.session.as_deref())
            .attr_opt("origin", self.origin.as_deref())
            .attr_opt("moved", self.moved.as_deref())
            .attr_opt("replaces", (!self.replaces.is_empty()).then(|| self.replaces.join(" ")))
            .attr_opt("lost", (!self.lost.is_empty()).then(|| self.lost.join(" ")))
            .attr_opt("recovering", self.is_recovering.then_some("true"))
            .attr_opt("overrides", self.overrides.map(|(after, before)| format!("{after} {before}")))
            .attr_opt("unseen", self.unseen.map(|(after, before)| format!("{after} {before}")))
            .attr_opt("relayed", self.relayed.map(id_of))
    }

    /// Whether a stanza with this header and the version `offered` may lack a change that the version `stored` has.
    pub fn may_predate(&self, offered: Version, stored: Version) -> bool {
        offered < stored || self.unseen.is_some_and(|(after, before)| after < stored && stored < before)
    }
}

fn read_relayed(element: &ChildRef<'_>) -> Option<Version> {
    version_of(&element.attr("relayed")?)
}

/// One stanza of an offer.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent attribute of the element")]
pub struct Part {
    pub header: Header,
    pub(super) index: usize,
    pub is_last: bool,
    /// The sender is a detached copy.
    pub is_detached: bool,
    /// The sender has no peering with the copy, which may have missed its end.
    pub needs_join: bool,
    /// The sender has forgotten members, so their absence is no decision.
    pub is_incomplete: bool,
    pub items: Content,
}

impl Part {
    fn read(child: &ChildRef<'_>) -> Option<Self> {
        let flag = |name| child.attr(name).is_some();
        Some(Self {
            header: Header::read(child),
            index: child.attr("part").map_or(Ok(0), |index| index.parse()).ok()?,
            is_last: !flag("more"),
            is_detached: flag("detached"),
            needs_join: flag("join"),
            is_incomplete: flag("incomplete"),
            items: child.children(),
        })
    }
}

/// Why a source ends its offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Withdrawal {
    Unshared,
    /// The room is members-only, and no user of the site is a member.
    NoMember,
    Destroyed,
    /// The source can no longer serve the copy, but nobody has decided to end it.
    Detach,
}

impl Withdrawal {
    pub fn to_element(self) -> El {
        match self {
            Self::Unshared => element("withdraw"),
            Self::NoMember => element("withdraw").attr("members-only", "true"),
            Self::Destroyed => element("withdraw").attr("destroyed", "true"),
            Self::Detach => element("detach"),
        }
    }
}

/// A copy's response to an offer or withdrawal that may be older than the one that it has.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Objection {
    /// The copy's entries that differ from the offer's.
    pub entries: Vec<(BareJid, Affiliation)>,
    /// Further entries did not fit.
    pub is_partial: bool,
    pub is_members_only: bool,
    /// A withdrawal has deleted the copy, so none of the site's users is a member.
    pub is_deleted: bool,
    /// [`Header::relayed`] of the offer that the copy has.
    pub relayed: Option<Version>,
}

impl Objection {
    fn read(element: &ChildRef<'_>) -> Self {
        let entry = |item: ChildRef<'_>| Some((read_address(&item, "jid")?, Affiliation::parse(item.name)?));
        Self {
            entries: element.children().iter().filter_map(entry).collect(),
            is_partial: element.attr("more").is_some(),
            is_members_only: element.attr("members-only").is_some(),
            is_deleted: element.attr("deleted").is_some(),
            relayed: read_relayed(element),
        }
    }

    pub fn to_element(&self) -> El {
        let mut items = Vec::new();
        let mut is_partial = false;
        for (user, value) in &self.entries {
            is_partial = items.len() > MAX_PART_BYTES;
            if is_partial {
                break;
            }
            items.extend_from_slice(&El::new(value.as_str()).attr("jid", user.as_str()).to_bytes());
        }
        element("newer")
            .attr_opt("more", is_partial.then_some("true"))
            .attr_opt("members-only", self.is_members_only.then_some("true"))
            .attr_opt("deleted", self.is_deleted.then_some("true"))
            .attr_opt("relayed", self.relayed.map(id_of))
            .raw(&items)
    }
}

pub fn presence(room: &BareJid, peer: &BareJid, id: Option<&str>, fmuc: El) -> Bytes {
    StanzaWriter::new(PresenceType::Available).from(room.as_str()).id(id).el(fmuc).finish().to(peer)
}

pub fn truncate(text: &str, max_chars: usize) -> String {
    text.chars().take(max_chars).collect()
}
