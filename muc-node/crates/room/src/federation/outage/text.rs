//! The wording of the notices about outages.
//!
//! Clients sort a late message in by the time at which it was written, and do not mark it. A reader would conclude that
//! the users here saw the message and ignored it. Each closing notice therefore names the period, and states that they
//! had not seen those messages.

use jid::BareJid;
use warren_model::{OutagePolicy, UnixMs};

use super::digest::{Change, News};
use super::tracker::{Announcement, Fault, LateMessages, Opening};
use crate::notice::{self, NoticeKind};

/// The facts about a remote room on which the wording depends.
pub(super) struct Context<'a> {
    pub remote: &'a BareJid,
    /// The peer that reported the outage, if the remote room is not a peer itself.
    pub via: Option<&'a BareJid>,
    /// The remote room is known to lack Warren's extensions, so messages can be lost.
    pub is_lossy: bool,
    /// Set if this room is a replica and the remote room is its primary.
    pub replica: Option<OutagePolicy>,
    /// The end of the maintenance that the remote site has announced.
    pub maintenance_until: Option<UnixMs>,
    /// The local messages that have waited for the remote room.
    pub outgoing: Option<LateMessages>,
    /// This room is still sending its backlog.
    pub is_sending: bool,
    pub now: UnixMs,
}

impl Context<'_> {
    pub(super) fn describe(&self, announcement: Announcement) -> (NoticeKind, String) {
        let site = self.remote.domain();
        match announcement {
            Announcement::Down(Fault::Unreachable, since) => {
                (NoticeKind::Unreachable, format!("{} {}", self.outage(since), self.consequence()))
            }
            Announcement::Down(Fault::Refused, _) => (
                NoticeKind::Refused,
                format!("{site} refuses to share this room: ask an administrator. {}", self.consequence()),
            ),
            Announcement::Delayed => (
                NoticeKind::Unstable,
                format!("Messages from {site} are arriving late. Another notice follows when that ends."),
            ),
            Announcement::Unstable => (
                NoticeKind::Unstable,
                format!(
                    "The connection to {site} is unstable. Until further notice, messages in both directions may {}.",
                    if self.is_lossy { "arrive late or be lost" } else { "arrive late" }
                ),
            ),
            Announcement::Ended(opening, late) => {
                let (kind, headline) = match opening {
                    None => (NoticeKind::Late, format!("The connection to {site} was briefly interrupted or slow.")),
                    Some(Opening::Delayed) => {
                        (NoticeKind::Restored, format!("Messages from {site} are on time again."))
                    }
                    Some(Opening::Unreachable) => (NoticeKind::Restored, format!("{site} is reachable again.")),
                    Some(Opening::Refused) => (NoticeKind::Restored, format!("{site} now shares this room.")),
                    Some(Opening::Unstable) => {
                        (NoticeKind::Restored, format!("The connection to {site} is stable again."))
                    }
                };
                (kind, format!("{headline}{}", self.summary(late)))
            }
        }
    }

    /// The notice for an episode that cannot end normally, because this room no longer federates with the remote room.
    pub(super) fn describe_closure(&self, late: Option<LateMessages>) -> (NoticeKind, String) {
        let (site, late) = (self.via.unwrap_or(self.remote).domain(), late.map(|late| late_messages(late, self.now)));
        (NoticeKind::Closed, format!("This room no longer connects to {site}.{}", late.unwrap_or_default()))
    }

    fn outage(&self, since: UnixMs) -> String {
        let site = self.remote.domain();
        match (self.via, self.maintenance_until) {
            (Some(via), _) => format!("{site} is unreachable, as reported by {}.", via.domain()),
            (None, Some(until)) => format!("{site} is down for maintenance until {}.", notice::time(until, self.now)),
            (None, None) => format!("{site} has been unreachable since {}.", notice::time(since, self.now)),
        }
    }

    fn consequence(&self) -> &'static str {
        if self.replica == Some(OutagePolicy::Refuse) {
            "Meanwhile, this room accepts no messages, and you do not see those written there."
        } else if self.is_lossy {
            "Users there do not see your messages, and you do not see theirs. Messages written meanwhile may be lost."
        } else {
            "Users there do not see your messages, and you do not see theirs, until the connection is restored."
        }
    }

    /// The sentences that follow the headline of a closing notice, each with a leading space.
    fn summary(&self, late: Option<LateMessages>) -> String {
        let late = late.map(|late| late_messages(late, self.now));
        if self.is_lossy {
            format!("{} Some messages may have been lost.", late.unwrap_or_default())
        } else if let Some(outgoing) = self.outgoing_messages() {
            late.unwrap_or_else(|| " No messages from there arrived late.".to_owned()) + &outgoing
        } else {
            late.unwrap_or_else(|| " No messages arrived late.".to_owned())
        }
    }

    fn outgoing_messages(&self) -> Option<String> {
        if self.via.is_some() {
            // Only the remote room's own peer knows which messages it lacked.
            return Some(" Any messages written here meanwhile had to wait.".to_owned());
        }
        let LateMessages { count, first, last } = self.outgoing?;
        Some(format!(
            " {} written here {} had to wait, so users there may not have seen {} at that time.{}",
            notice::count_messages(count),
            notice::period(first, last, self.now),
            if count == 1 { "it" } else { "them" },
            if self.is_sending { " Sending is still in progress." } else { "" }
        ))
    }
}

/// The notice that combines the news about many sites, the worst first.
pub(super) fn digest(news: &News, now: UnixMs) -> String {
    let parts = [
        (Change::Unreachable, "Now unreachable", " Messages to and from there wait until the connection is restored."),
        (Change::Unstable, "Unstable or slow", ""),
        (Change::Closed, "No longer connected", ""),
        (Change::Restored, "Reachable again", ""),
        (Change::Late, "Briefly interrupted or slow", ""),
    ];
    let sentence = |(change, label, consequence): (Change, &str, &str)| {
        let sites = news.sites.iter().filter(|(_, latest)| **latest == change).map(|(site, _)| &**site);
        Some(format!("{label}: {}.{consequence}", notice::site_list(sites)?))
    };
    let sentences: Vec<_> = parts.into_iter().filter_map(sentence).collect();
    sentences.join(" ") + &news.late.map(|late| late_messages(late, now)).unwrap_or_default()
}

fn late_messages(LateMessages { count, first, last }: LateMessages, now: UnixMs) -> String {
    let caution = if count == 1 {
        "It may appear above, but nobody here had seen it at that time."
    } else {
        "They may appear above, but nobody here had seen them at that time."
    };
    format!(" {} written {} arrived late. {caution}", notice::count_messages(count), notice::period(first, last, now))
}
