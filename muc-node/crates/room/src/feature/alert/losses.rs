//! Tells the room's people when its list of alerts has become incomplete.

use std::time::Duration;

use warren_alerts::Loss;
use warren_model::gcra::{Gcra, Rate};

use crate::feature::notify::admit;
use crate::io::Effect;
use crate::notice::{self, NoticeKind};
use crate::room::Room;

/// A full set can lose an alert with every message.
const FULL_NOTICE_RATE: Rate = Rate::new(1, Duration::from_hours(1));

const UNHEARD: &str =
    "Some open alerts or urgent messages have left the list, because nobody has reported them for 30 days.";
const FULL: &str =
    "The list of alerts is full, and lacks some alerts or acknowledgements. Resolve or close some alerts.";
const DAMAGED: &str =
    "Some of this room's stored alerts are damaged, and are missing from the list. Check your monitoring system.";

#[derive(Debug, Default)]
pub(super) struct Losses {
    /// The room has skipped a record that it could not decode, and has yet to say so.
    pub has_damaged_record: bool,
    full_notices: Gcra,
}

pub(super) fn announce(room: &mut Room) {
    if std::mem::take(&mut room.features.alerts.losses.has_damaged_record) {
        notice::post(room, NoticeKind::AlertsLost, None, DAMAGED);
    }
    for loss in room.features.alerts.set.take_losses() {
        room.outbox.push(Effect::LimitExceeded("openAlerts"));
        let now = room.outbox.now().mono;
        if loss == Loss::Unheard {
            notice::post(room, NoticeKind::AlertsLost, None, UNHEARD);
        } else if admit(&mut room.features.alerts.losses.full_notices, FULL_NOTICE_RATE, now) {
            notice::post(room, NoticeKind::AlertsLost, None, FULL);
        }
    }
}
