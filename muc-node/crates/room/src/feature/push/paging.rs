//! Decides whom one attempt for an alert pages (`docs/notifications.md`).

use warren_alerts::{Alert, Attempt, Kind, Person, Set};
use warren_model::conversation::is_conversation;

use super::audience::{Readers, accepts_author};
use super::reach::{can_be_paged, may_be_paged};
use crate::feature::webhook::has_webhook_address;

/// The attempt that follows the first by five minutes.
pub(super) const ESCALATING_ATTEMPT: u64 = 3;

/// Who is on call.
#[derive(Debug, Default)]
pub(super) struct Duty {
    /// `None` also if the person cannot be paged.
    pub person: Option<Person>,
    /// The version of the hand-over, or zero.
    pub version: u64,
}

/// Whether a webhook has sent the alert or the urgent message, and has addressed nobody.
pub(super) fn is_for_on_call(alert: &Alert) -> bool {
    let details = &alert.details;
    details.named.is_empty()
        && has_webhook_address(&details.author.jid)
        && !matches!(details.kind, Kind::Message { is_for_all: true, .. })
}

/// What a reader gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Call {
    Ordinary,
    Page,
    /// The alert addresses the reader by `@name`.
    NamedPage,
}

/// One attempt for one alert.
pub(super) struct Paging<'a> {
    pub attempt: Attempt,
    pub alert: &'a Alert,
    /// The people who are paged before the room.
    pub named: &'a [Person],
    /// See [`warren_model::notification::PagedAttempt::round`].
    pub round: u64,
    set: &'a Set,
    readers: Readers<'a>,
    is_unacknowledged: bool,
    pages_room: bool,
}

impl<'a> Paging<'a> {
    pub(super) fn new(attempt: Attempt, set: &'a Set, duty: &'a Duty, readers: Readers<'a>) -> Option<Self> {
        let alert = set.get(attempt.id)?;
        let details = &alert.details;
        let named = if is_for_on_call(alert) { duty.person.as_slice() } else { &details.named[..] };
        let is_for_all = matches!(details.kind, Kind::Message { is_for_all: true, .. })
            || named.iter().any(|person| person.jid == *readers.view.info.jid());
        // A colleague who is named in a chat may be reading it, and needs no device.
        let is_reachable = if has_webhook_address(&details.author.jid) { can_be_paged } else { may_be_paged };
        let is_narrowed = !is_for_all && named.iter().any(|person| is_reachable(&person.jid, readers));
        let round = set.withdrawals(alert).wrapping_add(duty.version);
        let is_unacknowledged = set.acknowledgements(alert).next().is_none();
        let is_unanswered =
            is_unacknowledged || named.iter().all(|person| set.acknowledgement(alert, person.id).is_none());
        let pages_room = match attempt.number {
            _ if !is_narrowed => is_unacknowledged,
            // A bystander's earlier reaction does not prevent the escalation, because nobody had been asked to take over.
            ESCALATING_ATTEMPT => is_unanswered,
            number => number > ESCALATING_ATTEMPT && is_unacknowledged,
        };
        Some(Self { attempt, alert, named, round, set, readers, is_unacknowledged, pages_room })
    }

    pub(super) fn is_message(&self) -> bool {
        self.alert.details.kind != Kind::Alert
    }

    pub(super) fn call_for(&self, user: &Person) -> Option<Call> {
        let details = &self.alert.details;
        let call = if self.named.iter().any(|named| named.id == user.id) {
            Call::NamedPage
        } else if self.pages_room {
            Call::Page
        } else if self.attempt.number == 1 && !details.named.is_empty() {
            Call::Ordinary
        } else {
            return None;
        };
        let info = self.readers.view.info;
        // A block does not reach into a shared room's pages.
        let applies_blocks = call == Call::Ordinary || is_conversation(info.jid());
        let is_excused = user.id == details.author.id
            || !self.is_unacknowledged && self.set.acknowledgement(self.alert, user.id).is_some()
            || applies_blocks && !accepts_author(info, &user.jid, &details.author.jid, &details.nick);
        (!is_excused).then_some(call)
    }
}
