//! Checks that the clients and all sites agree on who is in the room. No occupant may remain after its client has gone
//! (a "ghost"), and no connected client may be removed without cause.

use std::collections::BTreeSet;

use super::{Findings, site_name};
use crate::history::{Entry, EntryKind, History, Occupant};
use crate::names::{Domain, full, is_malicious_peer_user};

pub(super) fn check(history: &History, findings: &mut Findings) {
    for site in history.tree.sites() {
        if let Err(reason) = &history.sites[site].quiescent {
            findings.add("site not quiescent", format!("{}: {reason}", site_name(site)));
        }
        check_no_spurious_leaves(history, site, findings);
        check_local_occupants(history, site, findings);
        check_remote_occupants(history, site, findings);
        check_client_views(history, site, findings);
    }
}

/// Checks that the room logs no leave for a client that never left or disconnected. An outage cannot justify such a
/// leave, because the grace period for an unreachable domain (`domainGrace`) is longer than a simulation run.
fn check_no_spurious_leaves(history: &History, site: usize, findings: &mut Findings) {
    let log = &history.sites[site].log;
    for (at, entry) in log.iter().enumerate().filter(|(_, entry)| !entry.remote && entry.kind == EntryKind::Leave) {
        let must_stay = history.sessions.iter().any(|session| session.jid == entry.jid && !session.may_leave);
        if must_stay && !is_nick_merge(entry, &log[at + 1..]) {
            findings.add("spurious leave", format!("{} in row {} of {}", entry.jid, entry.seq, site_name(site)));
        }
    }
}

/// Whether a leave belongs to a change to the nick of another client of the same account. The room logs such a change as
/// the leaves of all renamed clients, directly followed by their joins.
fn is_nick_merge(leave: &Entry, later: &[Entry]) -> bool {
    let is_part = |entry: &&Entry| {
        matches!(entry.kind, EntryKind::Leave | EntryKind::Join)
            && entry.jid.split('/').next() == leave.jid.split('/').next()
    };
    let mut parts = later.iter().take_while(is_part);
    parts.any(|entry| entry.kind == EntryKind::Join && entry.jid == leave.jid && entry.nick != leave.nick)
}

/// Checks that the occupants who joined on `site` are exactly the connected clients that consider themselves joined
/// there.
fn check_local_occupants(history: &History, site: usize, findings: &mut Findings) {
    let roster: BTreeSet<&str> = local_occupants(history, site).map(|present| &*present.jid).collect();
    for session in history.sessions.iter().filter(|session| session.site == site) {
        let (present, live) = (roster.contains(&*session.jid), session.alive && session.joined);
        if live && !present {
            findings.add("missing local occupant", format!("{} in {}", session.jid, site_name(site)));
        } else if present && !live {
            findings.add(
                "ghost local occupant",
                format!("{} in {} (alive: {})", session.jid, site_name(site), session.alive),
            );
        }
    }
}

fn local_occupants(history: &History, site: usize) -> impl Iterator<Item = &Occupant> {
    history.sites[site].roster.iter().filter(|occupant| occupant.local)
}

/// Checks that the remote occupants on `site` are exactly the occupants who joined on the other sites. They are matched
/// by JID, because an occupant's nick can differ between the sites.
fn check_remote_occupants(history: &History, site: usize, findings: &mut Findings) {
    let roster = history.sites[site].roster.iter();
    let remote = roster.filter(|occupant| !occupant.local && !is_malicious_peer_user(&occupant.jid));
    let shown: BTreeSet<&str> = remote.map(|occupant| &*occupant.jid).collect();
    let mut ghosts = shown.clone();
    for other in history.tree.others(site) {
        let is_relayed = |occupant: &&Occupant| {
            Domain::of(&full(&occupant.jid)).is_none_or(|domain| history.tree.relays(domain, other, site))
        };
        for occupant in local_occupants(history, other).filter(is_relayed) {
            ghosts.remove(&*occupant.jid);
            // When several sessions share a nick, their site announces only one of them to its peer.
            let mut sessions = local_occupants(history, other).filter(|session| session.nick == occupant.nick);
            // Summarised presence lists those who write. All but the direct users do so at the end of the run.
            let is_direct = Domain::of(&full(&occupant.jid)).is_none();
            let may_be_unlisted = is_direct && history.tree.summarises(other, site);
            if !may_be_unlisted && !sessions.any(|session| shown.contains(&*session.jid)) {
                findings
                    .add("missing remote occupant", format!("{} is not shown in {}", occupant.jid, site_name(site)));
            }
        }
    }
    for jid in ghosts {
        findings.add("ghost remote occupant", format!("{jid} is shown in {}", site_name(site)));
    }
}

/// Checks that the occupant list that each client has built from presences matches the room's occupants.
fn check_client_views(history: &History, site: usize, findings: &mut Findings) {
    // After a database failover, clients may have seen joins and leaves that the store has lost. The room cannot
    // correct those.
    if history.sites[site].tail_lost {
        return;
    }
    let nicks: BTreeSet<String> = history.sites[site].roster.iter().map(|occupant| occupant.nick.clone()).collect();
    for session in history.sessions.iter().filter(|session| session.site == site && session.alive && session.joined) {
        if session.view == nicks {
            continue;
        }
        if session.may_be_outdated() {
            findings.outdated_views += 1;
        } else {
            let text = format!("{} sees {:?}, but {} has {nicks:?}", session.jid, session.view, site_name(site));
            findings.add("client has wrong occupant list", text);
        }
    }
}
