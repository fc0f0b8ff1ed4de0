//! The wording of the notices about gaps.

use jid::BareJid;
use warren_federation::{Gap, GapCause, GapDirection};
use warren_model::UnixMs;

use crate::notice::{self, Fact, Wording};

/// The notice for a gap in the peering with `peer`. `preferred` is this room's first upstream candidate.
pub(super) fn gap_notice(
    gap: Gap,
    direction: GapDirection,
    peer: &BareJid,
    preferred: Option<&BareJid>,
    now: UnixMs,
) -> Wording {
    let site = peer.domain().as_str();
    let count = count(gap);
    let period = sent_in(gap, now);
    let possibly_missing = |reason: &str, cause: Fact| {
        let sentence = format!("{count}{period} may be missing here, because {site} {reason}.");
        state(gap, &sentence, Fact::new("may-be-missing")).with(cause)
    };
    let lacking = Fact::new("lacking").site(site);
    match (direction, gap.cause) {
        (GapDirection::Outbound, _) => {
            let sentence =
                format!("{count}{period} will not reach {site}: retention at this site deleted the backlog.");
            state(gap, &sentence, Fact::new("undelivered").site(site)).with(Fact::new("expired"))
        }
        (_, GapCause::Retention | GapCause::ArchiveAge | GapCause::ArchiveSize | GapCause::Backlog) => {
            let sentence = format!(
                "{count} from {site}{period} will not arrive here: retention at that site deleted the backlog."
            );
            state(gap, &sentence, Fact::new("missing").site(site)).with(Fact::new("expired"))
        }
        (_, GapCause::Relayed) => {
            let sentence = format!("{count}{period} will not arrive here, because {site} never got them.");
            state(gap, &sentence, Fact::new("missing").site(site)).with(lacking)
        }
        (_, GapCause::Pending) => {
            let preferred = preferred.unwrap_or(peer).domain().as_str();
            let outlook = format!("They will arrive when {preferred} is reachable again.");
            possibly_missing("lacks them", lacking).and(&outlook, Fact::new("pending").site(preferred))
        }
        (_, GapCause::Unsupplied) => possibly_missing("cannot supply them", lacking),
        (_, GapCause::Inherited) => possibly_missing("may lack them", lacking),
        (_, GapCause::Rebuilt) => possibly_missing("has lost its data for this room", Fact::new("rebuilt").site(site))
            .and("Messages written here may not have reached the other sites.", Fact::new("may-be-lost")),
        (_, GapCause::Restored) => Wording::new(
            &format!(
                "This site was restored from an earlier state. Later messages may be missing here, although \
                 people at {site} have seen them."
            ),
            Fact::new("may-be-missing"),
        )
        .with(Fact::new("rolled-back").site(site)),
    }
}

/// The notice for the authors of messages that will not reach `rooms`, which are not peers of this room.
pub(super) fn notice_for_authors<'a>(gap: Gap, rooms: impl Iterator<Item = &'a BareJid>, now: UnixMs) -> Wording {
    let domains: Vec<_> = rooms.map(|room| room.domain().as_str()).collect();
    let sites = notice::site_list(domains.iter().copied()).unwrap_or_default();
    let count = count(gap);
    let period = sent_in(gap, now);
    if gap.cause.is_certain() {
        let sentence =
            format!("{count}{period} will not reach {sites}: retention at another site deleted the backlog.");
        state(gap, &sentence, Fact::new("undelivered").sites(&domains)).with(Fact::new("expired"))
    } else {
        let sentence = format!("Some messages{period} may not have reached {sites}, and will not be sent again.");
        state(Gap { messages: 0, ..gap }, &sentence, Fact::new("may-be-undelivered").sites(&domains))
    }
}

/// Adds the number and the period of the messages to `outcome`.
fn state(gap: Gap, sentence: &str, outcome: Fact) -> Wording {
    let period = gap.period.map(|(first, last)| Fact::new("written").start(first).end(last));
    Wording::new(sentence, outcome.messages(gap.messages)).with(period)
}

fn count(gap: Gap) -> String {
    if gap.messages == 0 { "Some messages".to_owned() } else { notice::count_messages(gap.messages) }
}

fn sent_in(gap: Gap, now: UnixMs) -> String {
    gap.period.map_or_default(|(first, last)| format!(", sent {},", notice::period(first, last, now)))
}
