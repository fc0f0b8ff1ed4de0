//! Notifies a sender that another site does not show their messages.
//!
//! The refusing room sends `<unheard/>` to the Warren peer that relayed the message. Each room passes it on towards the
//! sender's own room, which sends the notice.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::{Outcome, Unheard, wire};

use super::SequenceSender;
use crate::notice::{self, Fact, NoticeKind, Wording};

/// The minimum time between two equal reports about one user.
const REPORT_INTERVAL: Duration = Duration::from_mins(5);
/// The maximum number of reports within [`REPORT_INTERVAL`]. Further ones are dropped.
const MAX_RECENT_REPORTS: usize = 256;

fn wording(report: &Unheard) -> Wording {
    let site = report.by.domain();
    let text = match report.outcome {
        Outcome::Held => format!(
            "Users at {site} do not see your messages, because that site does not accept users of {} from here. \
             It shows them if its administrator allows that within a week.",
            report.user.domain()
        ),
        Outcome::Dropped => format!("Users at {site} do not see your messages, because that site refuses them."),
        Outcome::Published => format!("Users at {site} now see your messages, including those that were held."),
    };
    Wording::new(&text, Fact::new(report.outcome.as_str()).site(site.as_str()))
}

/// The reports that this room has recently sent or shown, each with the time until which it is not repeated.
#[derive(Debug, Default)]
pub(in crate::federation) struct RecentReports(BTreeMap<Unheard, Duration>);

impl RecentReports {
    /// Records a report. Returns false if it must be suppressed.
    fn admit(&mut self, report: &Unheard, now: Duration) -> bool {
        self.0.retain(|_, until| *until > now);
        let is_new = self.0.len() < MAX_RECENT_REPORTS && !self.0.contains_key(report);
        if is_new {
            self.0.insert(report.clone(), now + REPORT_INTERVAL);
        }
        is_new
    }
}

impl SequenceSender<'_> {
    /// Notifies `peer` of what this room has done with a message of `user`.
    pub(super) fn report_unheard(&mut self, peer: &BareJid, user: &Jid, outcome: Outcome) {
        self.send_unheard(peer, &Unheard { user: user.clone(), by: self.room.info.jid().clone(), outcome });
    }

    fn send_unheard(&mut self, peer: &BareJid, report: &Unheard) {
        // The peer shows one notice, however many sites refuse the user.
        let key = Unheard { by: peer.clone(), ..report.clone() };
        if self.room.federation.is_warren(peer) && self.room.federation.unheard.admit(&key, self.now.mono) {
            self.room.send_control(peer, wire::control_element().child(report.to_element()));
        }
    }

    /// Handles a peer's `<unheard/>`: notifies the user, or passes the report on towards the user's site.
    pub(in crate::federation) fn handle_unheard(&mut self, peer: &BareJid, report: &Unheard) {
        if !self.room.federation.is_peer(peer) {
            return;
        }
        // A downstream peer may name only itself, or a room whose messages it may relay. An upstream peer may name any
        // room, because two sites behind a hub usually lack each other in `vouch` at the same time.
        let is_credible = self.room.federation.has_uplink_to(peer) || self.policy().may_relay_ids_of(peer, &report.by);
        let by = if is_credible { &report.by } else { peer };
        let report = Unheard { by: by.clone(), ..report.clone() };
        if let Some(occupant) = self.room.occupants.by_jid(&report.user) {
            // Limit the notices for each peer, because a peer can invent rooms.
            if self.room.federation.unheard.admit(&Unheard { by: peer.clone(), ..report.clone() }, self.now.mono) {
                let info = self.room.info;
                for session in &occupant.sessions {
                    let wording = wording(&report);
                    notice::send(info, self.room.outbox, &session.jid, NoticeKind::Unheard, &report.by, wording);
                }
            }
        } else if let Some((home, _)) = self.topology().route_via_other_peer(peer, &report.user) {
            self.send_unheard(&home, &report);
        }
    }
}
