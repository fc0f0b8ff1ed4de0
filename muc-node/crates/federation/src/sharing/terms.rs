//! The content of an offer, and its XML form. Default values are omitted, because offers cross slow links.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{
    Affiliation, Anonymity, BookmarkFor, History, PrivateMessages, Role, RoomConfig, UrgentPolicy, UrgentSenders,
};
use warren_xmpp::{ChildRef, Content, El, ns};

use super::delegation::Delegation;
use super::signal::{MAX_REASON_CHARS, Part, truncate};
use super::snapshot::Notes;

/// The memory limit of a room's affiliation list. It fits 10,000 members with reserved nicks in any script.
pub const MAX_AFFILIATION_BYTES: usize = 4 << 20;

/// The size at which an offer continues in another stanza. Every server accepts 10,000 bytes (RFC 6120 13.12).
pub(super) const MAX_PART_BYTES: usize = 8000;
const MAX_TITLE_CHARS: usize = 256;
const MAX_DESCRIPTION_CHARS: usize = 1024;
const MAX_LANGUAGE_CHARS: usize = 35;
const MAX_HISTORY_MESSAGES: u32 = 500;
/// The maximum number of a room's invitations that wait for one site.
pub const MAX_INVITATIONS: usize = 256;

const PRIVATE_MESSAGES: [(PrivateMessages, &str); 3] = [
    (PrivateMessages::Participants, "participants"),
    (PrivateMessages::Moderators, "moderators"),
    (PrivateMessages::Nobody, "none"),
];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// Rises with each invitation that a room sends to one copy.
    pub serial: u64,
    pub from: BareJid,
    pub to: BareJid,
    pub reason: String,
}

impl Invitation {
    pub fn to_element(&self) -> El {
        let invite = El::new("invite").attr("n", self.serial.to_string());
        invite.attr("from", self.from.as_str()).attr("to", self.to.as_str()).text(&self.reason)
    }

    fn read(element: &ChildRef<'_>) -> Option<Self> {
        Some(Self {
            serial: element.attr("n")?.parse().ok()?,
            from: read_address(element, "from")?,
            to: read_address(element, "to")?,
            reason: truncate(&element.text(), MAX_REASON_CHARS),
        })
    }
}

pub fn read_address(element: &ChildRef<'_>, name: &str) -> Option<BareJid> {
    BareJid::new(&element.attr(name)?).ok()
}

/// An entry without its rank.
pub fn entry_element(user: &BareJid, affiliation: Affiliation) -> El {
    El::new(if affiliation == Affiliation::Outcast { "outcast" } else { "member" }).attr("jid", user.as_str())
}

pub fn settings_element(config: &RoomConfig, is_members_only: bool) -> El {
    let flag = |is_set: bool| is_set.then_some("true");
    let text = |text: &str, max_chars| (!text.is_empty()).then(|| truncate(text, max_chars));
    let history = config.history.max_messages;
    let private_messages = PRIVATE_MESSAGES.iter().find(|(value, _)| *value == config.owners.private_messages);
    let [shown_roles, member_list] = [config.broadcast_roles(), config.owners.member_list.as_ref()]
        .map(|roles| Some(roles?.iter().map(|role| role.as_str()).collect::<Vec<_>>().join(" ")));
    let urgent = config.urgent_policy();
    // A snapshot holds its settings in a default configuration, which counts as declared.
    let bookmark = config.bookmark().or(config.owners.bookmark);
    El::new("settings")
        .attr_opt("title", text(&config.title, MAX_TITLE_CHARS))
        .attr_opt("lang", text(&config.owners.language, MAX_LANGUAGE_CHARS))
        .attr_opt("members-only", flag(is_members_only))
        .attr_opt("moderated", flag(config.moderated))
        .attr_opt("hidden", flag(config.owners.hidden))
        .attr_opt("non-anonymous", flag(config.anonymity == Anonymity::NonAnonymous))
        .attr_opt("open-subject", flag(config.participants_may_set_subject))
        .attr_opt("no-archive", flag(config.archive_disabled))
        .attr_opt("no-notices", flag(!config.announces_outages()))
        .attr_opt("occupants", config.max_occupants.map(|max| max.to_string()))
        .attr_opt("history", (history != History::default().max_messages).then(|| history.to_string()))
        .attr_opt("history-seconds", config.history.max_age.map(|age| age.as_secs().to_string()))
        .attr_opt("private-messages", private_messages.map(|(_, name)| name))
        .attr_opt("urgent", (urgent.senders != UrgentSenders::default()).then_some(urgent.senders.as_str()))
        .attr_opt("urgent-prefix", flag(urgent.prefix))
        .attr_opt("all-sites", flag(config.owners.all_sites))
        .attr_opt("bookmark", bookmark.map(BookmarkFor::as_str))
        .attr_opt("shown-roles", shown_roles)
        .attr_opt("member-list", member_list)
        .text(&truncate(&config.description, MAX_DESCRIPTION_CHARS))
}

pub(super) fn apply_settings(settings: &ChildRef<'_>, config: &mut RoomConfig) {
    let flag = |name| settings.attr(name).is_some();
    let number = |name| settings.attr(name)?.parse::<u32>().ok();
    let roles = |name| settings.attr(name).map(|roles| roles.split(' ').filter_map(Role::parse).collect());
    let private_messages = settings.attr("private-messages");
    let private_messages = PRIVATE_MESSAGES.iter().find(|(_, name)| private_messages.as_deref() == Some(*name));
    config.title = truncate(&settings.attr("title").unwrap_or_default(), MAX_TITLE_CHARS);
    config.description = truncate(&settings.text(), MAX_DESCRIPTION_CHARS);
    config.members_only = flag("members-only");
    config.moderated = flag("moderated");
    config.anonymity = if flag("non-anonymous") { Anonymity::NonAnonymous } else { Anonymity::SemiAnonymous };
    config.participants_may_set_subject = flag("open-subject");
    config.archive_disabled = flag("no-archive");
    config.max_occupants = number("occupants");
    config.history = History {
        max_messages: number("history").unwrap_or(History::default().max_messages).min(MAX_HISTORY_MESSAGES),
        max_age: number("history-seconds").map(|seconds| Duration::from_secs(seconds.into())),
    };
    config.owners.language = truncate(&settings.attr("lang").unwrap_or_default(), MAX_LANGUAGE_CHARS);
    config.owners.hidden = flag("hidden");
    config.owners.outage_notices_disabled = flag("no-notices");
    config.owners.private_messages = private_messages.map_or_default(|(value, _)| *value);
    config.owners.urgent = UrgentPolicy {
        senders: settings.attr("urgent").as_deref().map_or_default(UrgentSenders::from_name),
        prefix: flag("urgent-prefix"),
    };
    config.owners.all_sites = flag("all-sites");
    config.owners.bookmark = settings.attr("bookmark").as_deref().and_then(BookmarkFor::parse);
    config.owners.shown_roles = roles("shown-roles");
    config.owners.member_list = roles("member-list");
}

/// Distributes the items of an offer over copies of the empty element `offer`.
pub fn split(offer: impl Fn() -> El, items: impl Iterator<Item = El>) -> Vec<El> {
    let mut parts: Vec<Vec<u8>> = Vec::new();
    for item in items.map(|item| item.to_bytes()) {
        match parts.last_mut() {
            Some(part) if part.len() + item.len() <= MAX_PART_BYTES => part.extend_from_slice(&item),
            _ => parts.push(item.to_vec()),
        }
    }
    let element = |(index, part): (usize, &Vec<u8>)| {
        let offer = offer().attr_opt("part", (index > 0).then(|| index.to_string()));
        offer.attr_opt("more", (index + 1 < parts.len()).then_some("true")).raw(part)
    };
    parts.iter().enumerate().map(element).collect()
}

/// A received offer, which may still lack parts.
#[derive(Debug, Default)]
pub struct Assembly {
    id: Box<str>,
    parts: usize,
    bytes: usize,
    first_part: Content,
    pub entries: BTreeMap<BareJid, Affiliation>,
    pub invitations: Vec<Invitation>,
    pub notes: Notes,
    pub delegation: Option<Delegation>,
}

impl Assembly {
    /// Adds a part to `previous`, or starts anew. Returns `None` if an earlier part was lost.
    pub fn extend(previous: Option<Self>, id: &str, part: &Part) -> Result<Option<Self>, &'static str> {
        const MALFORMED: &str = "the offer is malformed";
        let items = &part.items;
        let mut assembly = match (part.index, previous) {
            (0, _) if !items.has("settings", ns::WARREN_FMUC) => return Err(MALFORMED),
            (0, _) => Self { id: id.into(), first_part: items.clone(), ..Self::default() },
            (index, Some(previous)) if *previous.id == *id && index == previous.parts => previous,
            _ => return Ok(None),
        };
        assembly.parts += 1;
        for item in items.iter() {
            assembly.notes.read(&item);
            match item.name {
                "local" => assembly.bytes += entry_bytes(&read_address(&item, "jid").ok_or(MALFORMED)?, None, None),
                "member" | "outcast" => {
                    let user = read_address(&item, "jid").ok_or(MALFORMED)?;
                    assembly.bytes += entry_bytes(&user, None, None);
                    assembly.entries.insert(user, Affiliation::parse(item.name).ok_or(MALFORMED)?);
                }
                "delegation" | "site" | "service-ban" => {
                    assembly.delegation.get_or_insert_default().read_item(&item).ok_or(MALFORMED)?;
                }
                "invite" => assembly.invitations.push(Invitation::read(&item).ok_or(MALFORMED)?),
                _ => {}
            }
        }
        if assembly.bytes > MAX_AFFILIATION_BYTES || assembly.invitations.len() > MAX_INVITATIONS {
            return Err("the room has too many members, bans or invitations");
        }
        Ok(Some(assembly))
    }

    pub fn is_members_only(&self) -> bool {
        self.first_part.find("settings", ns::WARREN_FMUC).is_some_and(|it| it.attr("members-only").is_some())
    }

    /// Whether a user has created the room for all sites.
    pub fn is_for_all_sites(&self) -> bool {
        self.first_part.find("settings", ns::WARREN_FMUC).is_some_and(|it| it.attr("all-sites").is_some())
    }

    pub fn apply_settings(&self, config: &mut RoomConfig) {
        if let Some(settings) = self.first_part.find("settings", ns::WARREN_FMUC) {
            apply_settings(&settings, config);
        }
    }
}

/// The estimated memory use of an entry in bytes. A nick counts four times, because the indexes hold copies of it.
pub fn entry_bytes(user: &BareJid, reason: Option<&str>, nick: Option<&str>) -> usize {
    64 + user.as_str().len() + reason.map_or(0, str::len) + 4 * nick.map_or(0, str::len)
}
