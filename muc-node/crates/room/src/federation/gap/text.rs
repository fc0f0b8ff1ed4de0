//! The wording of the notices about gaps.

use jid::BareJid;
use warren_model::UnixMs;

use super::{Gap, GapCause, GapDirection};
use crate::notice;

impl Gap {
    /// The notice for a gap in the peering with `peer`. `preferred` is this room's first upstream candidate.
    pub(super) fn notice(
        self,
        direction: GapDirection,
        peer: &BareJid,
        preferred: Option<&BareJid>,
        now: UnixMs,
    ) -> String {
        let site = peer.domain();
        let count = self.count();
        let period = self.sent_in(now);
        let possibly_missing = format!("{count}{period} may be missing here");
        match (direction, self.cause) {
            (GapDirection::Outbound, _) => {
                format!("{count}{period} will not reach {site}: retention at this site deleted the backlog.")
            }
            (_, GapCause::Retention | GapCause::ArchiveAge | GapCause::ArchiveSize | GapCause::Backlog) => {
                format!("{count} from {site}{period} will not arrive here: retention at that site deleted the backlog.")
            }
            (_, GapCause::Relayed) => format!("{count}{period} will not arrive here, because {site} never got them."),
            (_, GapCause::Pending) => format!(
                "{possibly_missing}, because {site} lacks them. They will arrive when {} is reachable again.",
                preferred.unwrap_or(peer).domain()
            ),
            (_, GapCause::Unsupplied) => format!("{possibly_missing}, because {site} cannot supply them."),
            (_, GapCause::Inherited) => format!("{possibly_missing}, because {site} may lack them."),
            (_, GapCause::Rebuilt) => format!(
                "{possibly_missing}, because {site} has lost its data for this room. Messages written here may not have \
                 reached the other sites."
            ),
            (_, GapCause::Restored) => format!(
                "This site was restored from an earlier state. Messages that were written here after that state may \
                 be missing, although people at {site} have seen them."
            ),
        }
    }

    /// The notice for the authors of messages that will not reach `rooms`, which are not peers of this room.
    pub(super) fn notice_for_authors<'a>(self, rooms: impl Iterator<Item = &'a BareJid>, now: UnixMs) -> String {
        let sites = notice::site_list(rooms.map(|room| room.domain().as_str())).unwrap_or_default();
        let count = self.count();
        let period = self.sent_in(now);
        if self.cause.is_certain() {
            format!("{count}{period} will not reach {sites}: retention at another site deleted the backlog.")
        } else {
            format!("Some messages{period} may not have reached {sites}, and will not be sent again.")
        }
    }

    fn count(self) -> String {
        if self.messages == 0 { "Some messages".to_owned() } else { notice::count_messages(self.messages) }
    }

    fn sent_in(self, now: UnixMs) -> String {
        self.period.map(|(first, last)| format!(", sent {},", notice::period(first, last, now))).unwrap_or_default()
    }
}
