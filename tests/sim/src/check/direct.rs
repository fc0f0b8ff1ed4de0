//! Checks the promises to the users who connect directly to a site's nodes.

use std::collections::{BTreeMap, BTreeSet};

use super::federation::may_overtake;
use super::visits::bare;
use super::{Findings, site_name};
use crate::history::direct::{DirectToken, DirectUser};
use crate::history::{Entry, EntryKind, History};
use crate::names::{Micros, SEC};

/// A node counts the grace period from the moment at which it loses the connection, and the client from its last input.
/// The latency between the two makes them differ.
const GRACE_MARGIN: Micros = SEC;

pub(super) fn check(history: &History, findings: &mut Findings) {
    check_messages(history, findings);
    for (index, user) in history.direct.users.iter().enumerate() {
        check_sender_order(history, index, findings);
        check_screen(history, user, findings);
        check_presence(history, user, findings);
    }
}

fn direct_entries(log: &[Entry]) -> impl Iterator<Item = (DirectToken, &Entry)> {
    log.iter().filter_map(|entry| match entry.kind {
        EntryKind::Direct(token) => Some((token, entry)),
        _ => None,
    })
}

/// Checks that every message is acknowledged in the end, and that it is then stored or refused. A stored message is in
/// every site's log, and only once if it has an `origin-id`.
fn check_messages(history: &History, findings: &mut Findings) {
    let mut ids: BTreeMap<(usize, DirectToken), Vec<&str>> = BTreeMap::new();
    for (site, state) in history.sites.iter().enumerate() {
        for (token, entry) in direct_entries(&state.log) {
            ids.entry((site, token)).or_default().push(&entry.id);
        }
    }
    for (token, message) in history.direct.messages.iter().enumerate() {
        let user = &history.direct.users[message.user];
        let stored = ids.remove(&(user.site, token)).unwrap_or_default();
        let details = || format!("d{token} of {}: {message:?}, stored {} times", user.account, stored.len());
        if stored.is_empty() && !message.refused {
            let rule = if message.acknowledged { "acknowledged message lost" } else { "message never handled" };
            findings.add(rule, details());
        }
        // The client does not resend a message after an error, so a single copy cannot have both outcomes.
        let max_stored = if message.has_origin_id { 1 } else { message.copies };
        if stored.len() > max_stored {
            findings.add("direct message logged twice", details());
        } else if stored.len() + usize::from(message.refused) > message.copies {
            findings.add("direct message both refused and logged", details());
        }
        for other in history.tree.others(user.site) {
            let mut copies = ids.remove(&(other, token)).unwrap_or_default();
            // A message without an `origin-id` can be stored twice, and the second entry can overtake the first.
            if may_overtake(history, false, user.site, other) {
                copies.sort_by_key(|id| stored.iter().position(|stored| stored == id));
            }
            // `convergence` checks a route that has lost commits.
            let has_lost_commits = history.tree.route(user.site, other).iter().any(|hop| history.sites[*hop].tail_lost);
            if copies != stored && !has_lost_commits {
                findings.add("direct message not replicated once", format!("{}, in {}", details(), site_name(other)));
            }
        }
    }
}

/// Checks the order of the messages that a user sent only once. A resent message can follow a later one, because its
/// first copy may have been refused.
fn check_sender_order(history: &History, user: usize, findings: &mut Findings) {
    let site = history.direct.users[user].site;
    let is_sent_once = |token: &DirectToken| {
        history.direct.messages.get(*token).is_some_and(|message| message.user == user && message.copies == 1)
    };
    let tokens: Vec<_> =
        direct_entries(&history.sites[site].log).map(|(token, _)| token).filter(is_sent_once).collect();
    for pair in tokens.windows(2).filter(|pair| pair[0] > pair[1]) {
        findings.add("sender's messages reordered", format!("d{} before d{} in {}", pair[0], pair[1], site_name(site)));
    }
}

/// Checks that a user's screen shows exactly the users' messages in the room log, in the order of the log. The room does
/// not send those that it got only for its archive.
fn check_screen(history: &History, user: &DirectUser, findings: &mut Findings) {
    let log = &history.sites[user.site].log;
    let is_from_user = |entry: &&Entry| {
        matches!(entry.kind, EntryKind::Message(_) | EntryKind::Direct(_))
            && !history.archive_only.contains(&(user.site, entry.id.clone()))
    };
    let expected: Vec<&str> = log.iter().filter(is_from_user).map(|entry| &*entry.id).collect();
    let others: BTreeSet<&str> = log.iter().filter(|entry| !is_from_user(entry)).map(|entry| &*entry.id).collect();
    let shown: Vec<&str> = user.screen.iter().map(|id| &**id).filter(|id| !others.contains(id)).collect();
    if shown != expected {
        let same = shown.iter().zip(&expected).take_while(|(shown, expected)| shown == expected).count();
        let row = |id: Option<&&str>| log.iter().find(|entry| Some(&&*entry.id) == id).map(|entry| entry.seq);
        let (found, missed) = (row(shown.get(same)), row(expected.get(same)));
        findings.add("screen differs from log", format!("{} shows row {found:?} in place of {missed:?}", user.account));
    }
    for id in &user.repeated {
        findings.add("message delivered twice", format!("{} received {id} again", user.account));
    }
}

/// Checks that a user who always returned within the grace period was never seen to leave, and that only the user's
/// current session is in the room at the end.
fn check_presence(history: &History, user: &DirectUser, findings: &mut Findings) {
    let grace = history.direct.reconnect_grace;
    let long_absence = user.absences.iter().find(|absence| absence.end + GRACE_MARGIN >= absence.start + grace);
    if let Some(at) = user.seen_to_leave.iter().find(|at| long_absence.is_none_or(|absence| **at < absence.start)) {
        findings.add("seen to leave within the grace period", format!("{} at {at} us", user.account));
    }
    let roster = history.sites[user.site].roster.iter();
    let sessions: Vec<_> = roster.map(|occupant| &*occupant.jid).filter(|jid| bare(jid) == user.account).collect();
    if user.session.as_deref().is_none_or(|session| sessions != [session]) {
        let details = format!("{} has the session {:?}, but the room lists {sessions:?}", user.account, user.session);
        findings.add("wrong sessions of a direct user", details);
    }
}
