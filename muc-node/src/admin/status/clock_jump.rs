//! Reports that deletion by age is paused.

use std::time::Duration;

use warren_model::clock_guard::Pause;

use super::problems::{Finding, Reason};

const REMEDY: &str = "If the clock is wrong, correct it. If it is right, run `confirm-clock TIME` with the current time, \
                      such as 2027-01-15T08:00Z.";

pub(super) fn diagnose(pause: Pause) -> Finding {
    let (direction, cause) = if pause.is_ahead {
        ("ahead of", "has jumped, or the site was switched off")
    } else {
        ("behind", "was set back")
    };
    let end = match pause.length() {
        Some(length) => format!("It resumes by itself when the site has run for {} with this clock", rounded(length)),
        None => "It does not resume by itself".to_owned(),
    };
    let message = format!(
        "Deletion by age is paused since {}. The node's clock is {} {direction} the expected time: it {cause}. {end}.",
        pause.since,
        rounded(pause.jump)
    );
    Finding::warning(Reason::ClockJumped, "clock", message, REMEDY)
}

/// Rounds coarsely, so that the message does not change between two readings of the clock.
fn rounded(duration: Duration) -> String {
    let minutes = duration.as_secs().saturating_add(30) / 60;
    match minutes {
        0..120 => format!("{minutes} minutes"),
        120..2880 => format!("{} hours", (minutes + 30) / 60),
        _ => format!("{} days", (minutes + 720) / 1440),
    }
}
