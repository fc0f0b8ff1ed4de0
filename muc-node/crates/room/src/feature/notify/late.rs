//! Combines the mentions that arrive long after they were written, so that a backlog does not flood a user's phone.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{Seq, UnixMs};
use warren_xmpp::{Content, El, MessageType, StanzaWriter, Template};

use super::{
    accepts_any_mention, accepts_author, accepts_notifications, everyone, is_absent_reader, render_notification,
};
use crate::payload::Payload;
use crate::room::{Parts, Room};
use crate::state::{DecodedRow, RoomView};
use crate::{attachment, body, notice};

/// How long the first late mention waits for others.
pub(crate) const GATHER_PERIOD: Duration = Duration::from_secs(10);
/// The shortest interval between two rounds of notifications. A backlog can take hours on a slow link.
pub(crate) const MIN_INTERVAL: Duration = Duration::from_mins(5);

/// The late mentions of one user.
#[derive(Clone, Copy, Debug)]
struct Mentions {
    count: u64,
    first: UnixMs,
    last: UnixMs,
    newest: Seq,
}

impl Mentions {
    fn of(logged: &DecodedRow) -> Self {
        Self { count: 1, first: logged.written_at(), last: logged.written_at(), newest: logged.row.seq }
    }

    fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
        self.newest = self.newest.max(other.newest);
    }
}

/// The late mentions that await their notification. Only accounts and users in the affiliation list have an entry.
#[derive(Debug, Default)]
pub(super) struct LateMentions {
    users: BTreeMap<BareJid, Mentions>,
    /// The urgent messages and those with `@all`, and the author of the newest one.
    everyone: Option<(Mentions, Jid)>,
    due: Option<Duration>,
    not_before: Duration,
}

impl LateMentions {
    pub(super) fn add(&mut self, users: Vec<BareJid>, logged: &DecodedRow, now: Duration) {
        for user in users {
            self.merge(user, Mentions::of(logged));
            self.schedule(now);
        }
    }

    pub(super) fn add_for_everyone(&mut self, logged: &DecodedRow, now: Duration) {
        let Some(author) = &logged.row.jid else { return };
        let mut mentions = Mentions::of(logged);
        if let Some((earlier, _)) = &self.everyone {
            mentions.merge(*earlier);
        }
        self.everyone = Some((mentions, author.clone()));
        self.schedule(now);
    }

    fn merge(&mut self, user: BareJid, mentions: Mentions) {
        self.users.entry(user).and_modify(|known| known.merge(mentions)).or_insert(mentions);
    }

    fn schedule(&mut self, now: Duration) {
        self.due.get_or_insert(self.not_before.max(now + GATHER_PERIOD));
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.due
    }
}

/// Sends the notifications of late mentions, if they are due.
pub(crate) fn send_late_mentions(room: &mut Room) {
    let Parts { view, federation, features, outbox } = room.split();
    let late = &mut features.notifier.late;
    if late.due.take_if(|due| *due <= view.now.mono).is_none() {
        return;
    }
    late.not_before = view.now.mono + MIN_INTERVAL;
    if let Some((mentions, author)) = late.everyone.take() {
        for user in everyone(view).filter(|user| accepts_author(view.info, user, &author)) {
            late.merge(user.clone(), mentions);
        }
    }
    for (user, mentions) in std::mem::take(&mut late.users) {
        let is_listed = view.affiliations.get(&user).is_some_and(|row| accepts_notifications(view.info, row));
        if (is_listed || accepts_any_mention(view, &user))
            && is_absent_reader(view, federation, &features.pending_joins, &user)
        {
            features.notifier.ordinary.send(&[user], &render(view, &mentions), view.info, outbox);
        }
    }
}

fn render(view: RoomView<'_>, mentions: &Mentions) -> Template {
    let summary = format!(
        "You were mentioned in {} that arrived late, written {}.",
        notice::count_messages(mentions.count),
        notice::period(mentions.first, mentions.last, view.now.wall)
    );
    // The text comes from the join history, which drops a message that has been retracted or erased meanwhile.
    if let Some(logged) = view.log.history().iter().find(|logged| logged.row.seq == mentions.newest)
        && let Payload::Message(message) = &logged.payload
        && let Some(body) =
            Content::parse(&attachment::for_clients(view, message)).ok().as_ref().and_then(body::visible)
    {
        return render_notification(view, logged, message, &format!("{summary} {}: {body}", logged.row.nick), true);
    }
    let stanza = StanzaWriter::new(MessageType::Unspecified).from(view.info.jid().as_str());
    stanza.el(El::new("body").text(&summary)).finish()
}
