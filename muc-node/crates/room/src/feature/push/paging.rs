//! Decides whom one attempt for an alert pages (`docs/notifications.md`).

use jid::BareJid;
use warren_alerts::{Alert, Attempt, Kind, Person, Set};
use warren_model::conversation::is_conversation;
use warren_model::people::Lookup;

use super::audience::{Readers, accepts_author};

/// The attempt that follows the first by five minutes.
const ESCALATING_ATTEMPT: u64 = 3;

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
    set: &'a Set,
    readers: Readers<'a>,
    is_unacknowledged: bool,
    pages_room: bool,
}

impl<'a> Paging<'a> {
    pub(super) fn new(attempt: Attempt, set: &'a Set, readers: Readers<'a>) -> Option<Self> {
        let alert = set.get(attempt.id)?;
        let named = &alert.details.named;
        let is_for_all = matches!(alert.details.kind, Kind::Message { is_for_all: true, .. });
        let is_narrowed = !is_for_all && named.iter().any(|person| may_be_paged(&person.jid, readers));
        let is_unacknowledged = set.acknowledgements(alert).next().is_none();
        let is_unanswered =
            is_unacknowledged || named.iter().all(|person| set.acknowledgement(alert, person.id).is_none());
        let pages_room = match attempt.number {
            _ if !is_narrowed => is_unacknowledged,
            // A bystander's earlier reaction does not prevent the escalation, because nobody had been asked to take over.
            ESCALATING_ATTEMPT => is_unanswered,
            number => number > ESCALATING_ATTEMPT && is_unacknowledged,
        };
        Some(Self { attempt, alert, set, readers, is_unacknowledged, pages_room })
    }

    pub(super) fn is_message(&self) -> bool {
        self.alert.details.kind != Kind::Alert
    }

    pub(super) fn call_for(&self, user: &Person) -> Option<Call> {
        let details = &self.alert.details;
        let call = if details.named.iter().any(|named| named.id == user.id) {
            Call::NamedPage
        } else if self.pages_room {
            Call::Page
        } else if self.attempt.number == 1 {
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

/// False if this site knows that the account is disabled or gone, or may not read the room.
fn may_be_paged(user: &BareJid, readers: Readers<'_>) -> bool {
    let site = readers.view.info.site();
    site.people.person(user) != Lookup::Missing && (!site.is_account(user) || readers.is_reached_by_mention(user))
}
