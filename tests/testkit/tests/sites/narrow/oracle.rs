//! Ends all faults, and lets each administrator do what `status` advises. Every site must then have each message,
//! removal and file that any site has kept, and the links must be silent. No site may leak a message, show or page one
//! twice, or raise an alarm without a loss.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_model::files::FileState;
use warren_model::recovery::SourceProgress;
use warren_node::Node;
use warren_testkit::memory::to_xml;

use super::fleet::{FIRST_GREETING, Fleet, SECRETS};
use super::plan::{Shape, Step};

/// Includes the delay of the audit after a sync.
const ROUND_SECONDS: u64 = 360;
/// Outlasts the shortest interval between two audits.
const MAX_ROUNDS: usize = 14;
/// The administrator first leaves it to the audit to report what a site has not supplied during its absence.
const PATIENT_ROUNDS: usize = 12;

#[derive(Debug)]
pub struct Failure {
    pub kind: &'static str,
    #[expect(dead_code, reason = "it is only printed")]
    pub details: String,
}

/// A way in which a run falls short without failing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// Each site that had a message has lost it.
    LostEverywhere,
    /// A site lacks a message that its source reports as withheld, and that no administrator may release.
    Withheld,
    /// A rebuilt site lacks messages from before a withdrawal, because its rebuilt source knows only the latest admission.
    EarlierAdmission,
    /// A site lacks a message from around a withdrawal or a destruction, which the oracle cannot place exactly.
    Unshared,
    /// A site has not fetched a message that its retention would delete at once.
    Expired,
    /// Retention has deleted a file on its route, or keeps a message or a removal from each site that may supply it.
    TrimmedOnRoute,
}

impl Excuse {
    /// The share of the seeds that may use the excuse.
    pub fn ceiling_percent(self) -> u64 {
        match self {
            Self::LostEverywhere | Self::Unshared => 15,
            Self::Withheld | Self::Expired => 5,
            Self::TrimmedOnRoute => 2,
            Self::EarlierAdmission => 1,
        }
    }
}

/// The numbers of the messages that some site has, and of those whose removal or file it has.
#[derive(Default)]
struct Kept {
    messages: BTreeSet<usize>,
    removals: BTreeSet<usize>,
    files: BTreeSet<usize>,
}

pub fn fail<T>(kind: &'static str, details: String) -> Result<T, Failure> {
    Err(Failure { kind, details })
}

pub fn judge(fleet: &mut Fleet) -> Result<Vec<Excuse>, Failure> {
    let sites = 0..fleet.shape.sites();
    if fleet.shape.is_equal() {
        fleet.finish_rollout()?;
    }
    // A message that is in flight may be the last copy.
    fleet.advance(Duration::from_millis(400));
    let kept = kept(fleet, sites.clone());
    let mut excuses = BTreeSet::new();
    let is_lost = |number: &usize| !kept.messages.contains(number) && !fleet.deliberate.may_be_gone(*number);
    for (number, message) in fleet.written.iter().filter(|(number, _)| is_lost(number)) {
        if !message.losses.contains(&message.site) {
            return fail("message not stored", format!("m{number}"));
        }
        excuses.insert(Excuse::LostEverywhere);
    }
    sites.clone().for_each(|site| fleet.perform(Step::Heal(site)));
    sites.clone().for_each(|site| fleet.perform(Step::StartPush(site)));
    let mut result = Ok(());
    for round in 0..MAX_ROUNDS {
        fleet.wait(ROUND_SECONDS - 60);
        fleet.check_deliberate()?;
        fleet.trim();
        fleet.network.clear_traffic();
        fleet.wait(60);
        let advised: Vec<_> = sites.clone().filter(|site| is_recovery_advised(fleet, *site)).collect();
        check_secrets(fleet)?;
        fleet.check_deliberate()?;
        if fleet.shape.is_equal() {
            fleet.check_no_alarm()?;
        }
        if (fleet.losses.is_empty() || fleet.shape.is_equal())
            && fleet.recoveries == 0
            && !advised.iter().all(|site| fleet.has_missed_deleted_message(*site) || doubts_fetched_entry(fleet, *site))
        {
            return fail("false alarm", format!("a recovery is advised on {advised:?}"));
        }
        result = sites.clone().try_for_each(|site| check_site(fleet, site, &kept, &mut excuses));
        if result.is_ok() && !advised.is_empty() {
            result = fail("recovery still advised", format!("{advised:?}"));
        }
        result = result.and_then(|()| check_silence(fleet));
        if result.is_ok() {
            break;
        }
        let is_due = |site: &usize| advised.contains(site) || round == PATIENT_ROUNDS && was_cut_short(fleet, *site);
        for site in sites.clone().filter(is_due).filter(|_| !fleet.shape.is_equal()).collect::<Vec<_>>() {
            // A release needs no trust, which would also return the messages of a destroyed room.
            let only_releases = fleet.losses.is_empty() && doubts_fetched_entry(fleet, site);
            fleet.recover(site, !only_releases);
        }
    }
    result?;
    fleet.check_after_audit()?;
    sites.clone().try_for_each(|site| check_shown(fleet, site, &kept))?;
    check_repairs(fleet)?;
    fleet.check_alerts()?;
    fleet.check_on_call()?;
    Ok(excuses.into_iter().collect())
}

fn kept(fleet: &mut Fleet, sites: impl Iterator<Item = usize>) -> Kept {
    let mut kept = Kept::default();
    for site in sites {
        kept.removals.extend(fleet.removals(site));
        for (number, message) in fleet.stored(site) {
            kept.messages.insert(number);
            kept.removals.extend(message.retracted.map(|_| number));
            kept.files.extend(has_file(fleet, site, number).then_some(number));
        }
    }
    kept
}

pub fn has_file(fleet: &mut Fleet, site: usize, number: usize) -> bool {
    let file = fleet.written.get(&number).and_then(|message| message.file.as_ref());
    file.and_then(|file| file.row(&mut fleet.network.sites[site])).is_some_and(|row| row.state == FileState::Complete)
}

fn node(fleet: &Fleet, site: usize) -> &Node {
    fleet.network.sites[site].nodes().next().unwrap()
}

/// The problems `RecoveryNeeded`, `RecoveryIncomplete` and `HistoryWithheld`, and what a paired site reports after a rebuild.
fn is_recovery_advised(fleet: &Fleet, site: usize) -> bool {
    reports_own_loss(fleet, site) || fleet.withheld_from(site).into_iter().any(|other| fleet.outsider != Some(other))
}

/// Whether the site only withholds what its audit has fetched, from sites that it has withdrawn the room from.
fn doubts_fetched_entry(fleet: &mut Fleet, site: usize) -> bool {
    !reports_own_loss(fleet, site)
        && fleet.deliberate.has_interrupted()
        && fleet.messages(site).iter().any(|(_, message)| message.recovered)
}

fn reports_own_loss(fleet: &Fleet, site: usize) -> bool {
    let node = node(fleet, site);
    // No remedy is left for a file that a trusted source lacks.
    let has_remedy =
        |it: &SourceProgress| it.untrusted > 0 || it.failed_rooms > 0 || it.lost_files > 0 && !it.is_trusted;
    let record = node.recovery().filter(|record| record.ended.is_some() && !record.is_accepted);
    let is_incomplete = record.is_some_and(|record| record.sources.values().any(has_remedy));
    matches!(fleet.shape, Shape::Star | Shape::Standby) && fleet.rebuilt.contains(&site)
        || node.has_detected_loss()
        || node.lacks_messages()
        || is_incomplete
}

/// The problem `RecoveryIncomplete` for a site that had not finished when the recovery ended.
fn was_cut_short(fleet: &Fleet, site: usize) -> bool {
    let record = node(fleet, site).recovery().filter(|record| record.ended.is_some());
    record.is_some_and(|record| record.sources.values().any(|source| !source.state.is_final()))
}

fn check_secrets(fleet: &mut Fleet) -> Result<(), Failure> {
    let Some(site) = fleet.outsider else { return Ok(()) };
    match fleet.stored(site).into_iter().find(|(number, _)| SECRETS.contains(number)) {
        Some((number, _)) => fail("message leaked", format!("m{number} on site {site}")),
        None => Ok(()),
    }
}

fn check_site(fleet: &mut Fleet, site: usize, kept: &Kept, excuses: &mut BTreeSet<Excuse>) -> Result<(), Failure> {
    let stored = fleet.stored(site);
    // The other sites talk to each other only while site 0 is away.
    let has_one_source = matches!(fleet.shape, Shape::Standby | Shape::Candidates) && site > 0;
    let suppliers: Vec<_> = fleet.peers_of(site).filter(|peer| !has_one_source || *peer == 0).collect();
    let supply = self::kept(fleet, suppliers.iter().copied());
    let is_outsider = fleet.outsider == Some(site);
    let is_withheld = is_outsider && fleet.peers_of(site).any(|source| fleet.withheld_from(source).contains(&site));
    let has_forgotten_withdrawal = is_outsider && fleet.losses.contains(&site) && fleet.losses.len() > 1;
    for number in kept.messages.iter().filter(|number| !is_outsider || !SECRETS.contains(number)) {
        let details = format!("m{number} on site {site}");
        let copies: Vec<_> = stored.iter().filter(|(other, _)| other == number).collect();
        let must_be_removed = kept.removals.contains(number);
        let may_be_removed = fleet.written.get(number).is_some_and(|message| message.is_removed);
        // A site fetches nothing that is older than what its own retention has deleted.
        let has_deleted_any = fleet.shape.is_equal() && fleet.deliberate.deleted_on(site).next().is_some();
        let is_expired =
            fleet.deliberate.was_trimmed(*number) || suppliers.iter().any(|peer| fleet.would_delete(*peer, *number));
        let is_out_of_reach = |supply: &BTreeSet<usize>| {
            is_expired && !supply.contains(number) || has_deleted_any && fleet.deliberate.was_trimmed(*number)
        };
        let [is_message_trimmed, is_removal_trimmed] = [&supply.messages, &supply.removals].map(is_out_of_reach);
        match copies[..] {
            // A removal can overtake its message.
            [] if must_be_removed => {}
            [] if fleet.deliberate.has_deleted(site, *number) => {}
            _ if fleet.deliberate.is_withheld(site, *number) => {}
            [] if fleet.deliberate.is_doubtful(*number) => {
                excuses.insert(Excuse::Unshared);
            }
            [] if fleet.would_delete(site, *number) => {
                excuses.insert(Excuse::Expired);
            }
            [] if is_message_trimmed => {
                excuses.insert(Excuse::TrimmedOnRoute);
            }
            [] if is_withheld => {
                excuses.insert(Excuse::Withheld);
            }
            [] if has_forgotten_withdrawal && (FIRST_GREETING..SECRETS[0]).contains(number) => {
                excuses.insert(Excuse::EarlierAdmission);
            }
            [] => return fail("message missing", details),
            [(_, message)] if message.retracted.is_some() => {
                if !may_be_removed {
                    return fail("message removed", details);
                }
            }
            // The removal, or the only copy of the file, may have been withheld or deleted on purpose.
            [_] if fleet.deliberate.is_doubtful(*number) && (must_be_removed || kept.files.contains(number)) => {}
            [_] if must_be_removed && is_removal_trimmed => {
                excuses.insert(Excuse::TrimmedOnRoute);
            }
            [_] if must_be_removed && is_withheld => {
                excuses.insert(Excuse::Withheld);
            }
            [_] if must_be_removed => return fail("removal missing", details),
            [_] if kept.files.contains(number) && !has_file(fleet, site, *number) => {
                if !fleet.deliberate.was_trimmed(*number) {
                    return fail("file missing", details);
                }
                excuses.insert(Excuse::TrimmedOnRoute);
            }
            [_] => {}
            _ => return fail("message doubled", details),
        }
    }
    Ok(())
}

/// Rooms keep measuring a clock that is wrong.
fn check_silence(fleet: &Fleet) -> Result<(), Failure> {
    let mut stanzas = fleet.network.carried_to.iter().flatten().filter(|stanza| !to_xml(stanza).contains("<clock "));
    match stanzas.find(|stanza| stanza.head.to.as_ref().is_some_and(|to| to.node().is_some())) {
        Some(stanza) => fail("link not silent", to_xml(stanza)),
        None => Ok(()),
    }
}

/// A user whose site has kept its data gets each message. Only a restart may repeat one.
fn check_shown(fleet: &mut Fleet, site: usize, kept: &Kept) -> Result<(), Failure> {
    if fleet.losses.contains(&site) {
        return Ok(());
    }
    let shown = fleet.shown(site);
    let stored = fleet.stored(site).into_iter().map(|(number, _)| number);
    let stored: BTreeSet<_> = stored.chain(fleet.deliberate.deleted_on(site)).collect();
    for number in stored.iter().filter(|it| **it < FIRST_GREETING && !kept.removals.contains(it)) {
        match shown.iter().filter(|other| *other == number).count() {
            0 if fleet.deliberate.is_doubtful(*number) || fleet.written[number].is_removed => {}
            0 => return fail("message not shown", format!("m{number} on site {site}")),
            2.. if !fleet.restarts.contains(&site) => {
                return fail("message shown twice", format!("m{number} on site {site}"));
            }
            _ => {}
        }
    }
    Ok(())
}

/// The audit must not hide a bug in the sequence.
fn check_repairs(fleet: &Fleet) -> Result<(), Failure> {
    let repaired = |site| node(fleet, site).peerings().map(|peering| peering.archive.repaired).sum::<u64>();
    match (0..fleet.shape.sites()).find(|site| repaired(*site) > 0) {
        Some(site) if fleet.losses.is_empty() && fleet.shape == Shape::Star && !fleet.deliberate.has_doubts() => {
            fail("needless repair", format!("site {site}"))
        }
        _ => Ok(()),
    }
}
