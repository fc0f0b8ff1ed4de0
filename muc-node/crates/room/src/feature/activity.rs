//! How much is said here (XEP-0502), for people who look for a room: an estimate from the times of the newest messages. Only rooms that
//! anybody finds and may enter tell it.

use std::collections::VecDeque;
use std::sync::LazyLock;
use std::time::Duration;

use jid::BareJid;
use memchr::memmem::Finder;
use warren_model::{Affiliation, AffiliationRow, UnixMs};
use warren_xmpp::ns;

use crate::form::{Field, FieldExt, FieldType, field};
use crate::history::size;
use crate::log::Logged;
use crate::payload::Payload;
use crate::room::Room;

/// Messages whose times are kept.
const KEPT: usize = 250;
/// What was said in so long counts.
const DAY: Duration = Duration::from_hours(24);
/// What is said at once is spread over so long.
const HOUR: Duration = Duration::from_hours(1);

static BODY: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new("<body"));
static CORRECTION: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(ns::CORRECT));

/// When the newest messages were sent.
#[derive(Debug, Default)]
pub(crate) struct Activity(VecDeque<UnixMs>);

impl Activity {
    /// Counts what people read as a message of its own; false: it is none.
    pub(crate) fn note(&mut self, logged: &Logged) -> bool {
        let Payload::Message(message) = &logged.payload else { return false };
        let says = |what: &Finder<'_>| what.find(&message.content).is_some();
        if size(logged) == 0 || !says(&BODY) || says(&CORRECTION) {
            return false;
        }
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back(logged.row.sent_at);
        true
    }

    /// Messages in an hour.
    fn rate(&self, now: UnixMs) -> f64 {
        let ages = self.0.iter().map(|sent| now.since(*sent)).filter(|age| *age < DAY);
        let (count, oldest) = ages.fold((0_u32, HOUR), |(count, oldest), age| (count + 1, oldest.max(age)));
        // What was said before the oldest one that is kept is not known.
        let time = if count as usize == KEPT { oldest } else { DAY };
        f64::from(count) / time.div_duration_f64(HOUR)
    }
}

impl Room {
    /// People with a place in this room who may read it and are not in it, if they are `wanted`.
    pub fn people_away(&self, wanted: impl Fn(&BareJid) -> bool) -> Vec<BareJid> {
        let has_place = |row: &&AffiliationRow| row.value >= Affiliation::Member || row.nick.is_some();
        let places = self.affiliations.values().filter(has_place).filter(|row| self.is_told(row));
        let people = places.map(|row| &row.jid).filter(|user| wanted(user) && self.may_know(user));
        people.filter(|user| !self.is_present(user)).cloned().collect()
    }

    /// Whether somebody who is not here may know what happens here.
    pub fn may_know(&self, user: &BareJid) -> bool {
        self.may_read(&user.clone().into()).is_ok()
    }

    /// The field of the room's description; none where strangers are not to know.
    pub(super) fn activity_field(&self) -> Option<Field> {
        let config = &self.config;
        let temporary = config.owners.made.as_ref().is_some_and(|made| made.temporary);
        let open = !config.members_only && config.password.is_none() && !config.owners.hidden && !temporary;
        let rate = format!("{:.2}", self.activity.rate(self.now.wall));
        open.then(|| field(ns::MESSAGE_ACTIVITY, FieldType::TextSingle, [rate]).label("Messages per hour"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(ages: impl Iterator<Item = u64>) -> f64 {
        let now = UnixMs(1 << 40);
        let mut activity = Activity::default();
        for age in ages {
            activity.0.push_back(UnixMs(now.0 - age * 60_000));
        }
        activity.rate(now)
    }

    #[test]
    fn busy_rooms_are_told_from_quiet_ones() {
        let close = |rate: f64, expected: f64| assert!((rate - expected).abs() < 0.01, "{rate}, not {expected}");
        close(said(std::iter::empty()), 0.0);
        close(said((0..24).map(|n| n * 60)), 1.0);
        // Three days of silence.
        close(said((0..KEPT as u64).map(|n| 4320 + n)), 0.0);
        // One each minute, of which the newest are known.
        close(said((1..=KEPT as u64).rev()), 60.0);
        // A flood counts as what an hour has had at least.
        close(said((0..KEPT).map(|_| 0)), 250.0);
    }
}
