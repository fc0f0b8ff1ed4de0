//! Checks the rooms' subjects and the timestamps of their messages.

use super::users::MAX_PEER_CLOCK_SKEW_MS;
use super::{Findings, site_name};
use crate::ceilings::Excuse;
use crate::history::{Entry, EntryKind, History, MessageKind};
use crate::stanza::parse_token;
use crate::world::START_UNIX_MS;

pub(super) fn check(history: &History, findings: &mut Findings) {
    for site in history.tree.sites() {
        check_client_subjects(history, site, findings);
        check_timestamps(history, site, findings);
        if let Some(upstream) = history.tree.upstream(site) {
            check_convergence(history, [upstream, site], findings);
            if history.is_replica(site) {
                check_replica_times(history, [upstream, site], findings);
            }
        }
    }
}

/// Checks that two peers end with the same subject.
fn check_convergence(history: &History, sites: [usize; 2], findings: &mut Findings) {
    let subjects = sites.map(|site| last_subject(history, site));
    let [upstream, downstream] = &subjects;
    // Of two subject changes, the one with the later timestamp wins. The sites therefore converge only if their clocks
    // agree and neither has lost log entries in a database failover.
    let has_loss = history.sites.iter().any(|site| site.tail_lost);
    let has_skew = history.sites.iter().any(|site| site.clock_skew != (0, 0));
    // A site rejects stanzas that the other site relays on behalf of the first site's own users. If such a user set the
    // subject on the other site, the two subjects may therefore differ.
    let known = subjects.iter().flatten().filter_map(|text| history.sent.get(parse_token(text)?));
    let shared = known.into_iter().all(|message| {
        sites.iter().all(|site| history.tree.relays(history.sessions[message.session].domain, message.site, *site))
    });
    if upstream == downstream || !shared {
        return;
    }
    if has_skew {
        findings.excuses.record(Excuse::SubjectWithWrongClock);
    } else if has_loss {
        findings.excuses.record(Excuse::SubjectAfterLoss);
    } else {
        findings.add(
            "subjects diverged",
            format!("{upstream:?} in {}, {downstream:?} in {}", site_name(sites[0]), site_name(sites[1])),
        );
    }
}

/// A recovered subject must not replace a newer one.
fn last_subject(history: &History, site: usize) -> Option<String> {
    let subjects = history.sites[site].log.iter().filter_map(|entry| match &entry.kind {
        EntryKind::Subject(token) => Some((entry, format!("m{token}"))),
        EntryKind::ForgedSubject(text) => Some((entry, text.clone())),
        _ => None,
    });
    let last = subjects.reduce(|current, next| {
        let is_outdated = history.recovered.contains(&(site, next.0.seq)) && next.0.sent_at <= current.0.sent_at;
        if is_outdated { current } else { next }
    });
    last.map(|(_, text)| text)
}

/// Checks that every joined client displays the last subject in the room log.
fn check_client_subjects(history: &History, site: usize, findings: &mut Findings) {
    if history.sites[site].tail_lost {
        return;
    }
    let subject = last_subject(history, site);
    for session in history.sessions.iter().filter(|session| session.site == site && session.alive && session.joined) {
        if session.subject == subject {
            continue;
        }
        if session.may_be_outdated() {
            findings.outdated_views += 1;
        } else {
            let text = format!("{} sees {:?}, {} has {subject:?}", session.jid, session.subject, site_name(site));
            findings.add("client has wrong subject", text);
        }
    }
}

/// Checks the timestamp of each message that was sent to this site's room. It must lie between the message's arrival
/// and the end of the run, allowing for the site's clock skew.
fn check_timestamps(history: &History, site: usize, findings: &mut Findings) {
    let state = &history.sites[site];
    for entry in state.log.iter().filter(|entry| !entry.remote && !entry.returned) {
        let (EntryKind::Message(token) | EntryKind::Subject(token)) = entry.kind else { continue };
        let Some(message) = history.sent.get(token).filter(|message| !matches!(message.kind, MessageKind::Private(_)))
        else {
            continue;
        };
        let Some(first) = message.arrivals.first() else { continue };
        let earliest = (START_UNIX_MS + first.at / 1000).saturating_add_signed(state.clock_skew.0);
        let latest = (START_UNIX_MS + history.end / 1000).saturating_add_signed(state.clock_skew.1);
        // A replica dates an entry from when it began to wait for the primary.
        let is_misdated = if history.is_replica(site) { entry.sent_at > latest } else { entry.sent_at != entry.at };
        if entry.sent_at < earliest || entry.at > latest || is_misdated {
            let text = format!("m{token}, row {} of {}: {}", entry.seq, site_name(site), entry.at);
            findings.add("implausible timestamp", format!("{text}, expected between {earliest} and {latest}"));
        }
    }
}

/// Checks that a message which a replica has logged without its primary has the same time in both rooms.
fn check_replica_times(history: &History, [primary, replica]: [usize; 2], findings: &mut Findings) {
    let is_unreflected =
        |entry: &&Entry| matches!(entry.kind, EntryKind::Message(_)) && !entry.remote && !entry.returned;
    for entry in history.sites[replica].log.iter().filter(is_unreflected) {
        let Some(copy) = history.sites[primary].log.iter().find(|copy| copy.id == entry.id) else { continue };
        // The primary replaces a time that is too far in its future.
        let was_clamped = entry.sent_at > copy.sent_at + MAX_PEER_CLOCK_SKEW_MS;
        if copy.sent_at != entry.sent_at && !was_clamped {
            let text = format!("row {} of {} has {}", entry.seq, site_name(replica), entry.sent_at);
            findings.add("timestamp differs from primary", format!("{text}, the primary has {}", copy.sent_at));
        }
    }
}
