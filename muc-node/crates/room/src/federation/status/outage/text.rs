//! The wording of the notices about outages.
//!
//! Clients sort a late message in by the time at which it was written, and do not mark it. A reader would conclude that
//! the users here saw the message and ignored it. Each closing notice therefore names the period of the late messages.

use jid::BareJid;
use warren_federation::outage::{Announcement, Fault, LateMessages, Opening};
use warren_model::{OutagePolicy, UnixMs};

use super::Change;
use super::digest::News;
use crate::notice::{self, Fact, NoticeKind, Wording};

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
    /// The remote site is a hub with a standby, which does not carry this room.
    pub lacks_standby: bool,
    pub now: UnixMs,
}

impl Context<'_> {
    pub(super) fn describe(&self, announcement: Announcement) -> (NoticeKind, Wording) {
        let site = self.remote.domain().as_str();
        let headline = |type_, sentence: String| Wording::new(&sentence, Fact::new(type_).site(site));
        match announcement {
            Announcement::Down(Fault::Unreachable, since) => {
                (NoticeKind::Unreachable, self.add_consequence(self.outage(since)))
            }
            Announcement::Down(Fault::Refused, _) => {
                let text = headline("refused", format!("{site} refuses to share this room: ask an administrator."));
                (NoticeKind::Refused, self.add_consequence(text))
            }
            Announcement::Delayed => {
                (NoticeKind::Unstable, headline("delayed", format!("Messages from {site} are arriving late.")))
            }
            Announcement::Unstable => {
                let text = headline("unstable", format!("The connection to {site} is unstable."));
                let text = text.and("Messages may arrive late.", Fact::new("may-be-late"));
                (NoticeKind::Unstable, if self.is_lossy { add_possible_loss(text) } else { text })
            }
            Announcement::Ended(opening, late) => {
                let text = match opening {
                    None => headline("late", format!("The connection to {site} was briefly interrupted or slow.")),
                    Some(Opening::Delayed) => headline("stable", format!("Messages from {site} are on time again.")),
                    Some(Opening::Unreachable) => headline("restored", format!("{site} is reachable again.")),
                    Some(Opening::Refused) => headline("restored", format!("{site} now shares this room.")),
                    Some(Opening::Unstable) => headline("stable", format!("The connection to {site} is stable again.")),
                };
                let kind = if opening.is_some() { NoticeKind::Restored } else { NoticeKind::Late };
                (kind, self.add_outgoing(add_late_messages(text, late, self.now)))
            }
        }
    }

    /// The notice for an episode that cannot end normally, because this room no longer federates with the remote room.
    pub(super) fn describe_closure(&self, late: Option<LateMessages>) -> (NoticeKind, Wording) {
        let site = self.via.unwrap_or(self.remote).domain().as_str();
        let text = Wording::new(&format!("This room no longer connects to {site}."), Fact::new("closed").site(site));
        (NoticeKind::Closed, add_late_messages(text, late, self.now))
    }

    fn outage(&self, since: UnixMs) -> Wording {
        let site = self.remote.domain().as_str();
        let unreachable = Fact::new("unreachable").site(site);
        match (self.via, self.maintenance_until) {
            (Some(via), _) => {
                let via = via.domain().as_str();
                Wording::new(&format!("{site} is unreachable, as reported by {via}."), unreachable)
                    .with(Fact::new("reported").site(via))
            }
            (None, Some(until)) => Wording::new(
                &format!("{site} is down for maintenance until {}.", notice::time(until, self.now)),
                Fact::new("maintenance").site(site).end(until),
            ),
            (None, None) => {
                let sentence = format!("{site} has been unreachable since {}.", notice::time(since, self.now));
                Wording::new(&sentence, unreachable).with(Fact::new("since").start(since))
            }
        }
    }

    fn add_consequence(&self, text: Wording) -> Wording {
        if self.replica == Some(OutagePolicy::Refuse) {
            text.and("Meanwhile, this room accepts no messages.", Fact::new("read-only"))
        } else if self.is_lossy {
            add_possible_loss(text)
        } else if self.lacks_standby {
            let sentence = "The standby hub does not carry this chat, so messages to and from other sites wait.";
            text.and(sentence, Fact::new("no-standby"))
        } else {
            add_waiting(text)
        }
    }

    /// Adds the delivery state of this site's own messages.
    fn add_outgoing(&self, text: Wording) -> Wording {
        if self.is_lossy {
            return text.and("Some messages may have been lost.", Fact::new("may-be-lost"));
        }
        if self.via.is_some() {
            // Only the remote room's own peer knows which messages it lacked.
            return text.and("Any messages written here had to wait.", Fact::new("may-have-waited"));
        }
        let Some(LateMessages { count, first, last }) = self.outgoing else { return text };
        let sentence = format!("{} written here had to wait.", notice::count_messages(count));
        let text = text.and(&sentence, Fact::new("sent-late").messages(count).start(first).end(last));
        if self.is_sending { text.and("Sending is still in progress.", Fact::new("sending")) } else { text }
    }
}

/// The notice that combines the news about many sites, the worst first.
pub(super) fn digest(news: &News, now: UnixMs) -> Wording {
    let parts = [
        (Change::Unreachable, "Now unreachable", "unreachable"),
        (Change::Unstable, "Unstable or slow", "unstable"),
        (Change::Closed, "No longer connected", "closed"),
        (Change::Restored, "Reachable again", "restored"),
        (Change::Late, "Briefly interrupted or slow", "late"),
    ];
    let mut text = Wording::default();
    for (change, label, type_) in parts {
        let sites = news.sites.iter().filter(|(_, latest)| **latest == change);
        let sites: Vec<_> = sites.map(|(site, _)| &**site).collect();
        let Some(list) = notice::site_list(sites.iter().copied()) else { continue };
        text = text.and(&format!("{label}: {list}."), Fact::new(type_).sites(&sites));
        if change == Change::Unreachable {
            text = add_waiting(text);
        }
    }
    add_late_messages(text, news.late, now)
}

fn add_waiting(text: Wording) -> Wording {
    text.and("Messages to and from there wait.", Fact::new("waiting"))
}

fn add_possible_loss(text: Wording) -> Wording {
    text.and("Messages written meanwhile may be lost.", Fact::new("may-be-lost"))
}

fn add_late_messages(text: Wording, late: Option<LateMessages>, now: UnixMs) -> Wording {
    let Some(LateMessages { count, first, last }) = late else { return text };
    let messages = notice::count_messages(count);
    let sentence =
        format!("{messages} written {} arrived late, and may appear above.", notice::period(first, last, now));
    text.and(&sentence, Fact::new("received-late").messages(count).start(first).end(last))
}
