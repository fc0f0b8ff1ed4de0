//! Checks authorship, nicks, forged stanzas, kicks, bans and private messages.

use std::collections::{BTreeMap, BTreeSet};

use super::visits::{Visit, Visits, bare};
use super::{Findings, site_name};
use crate::history::{AdminCommand, AdminRequest, Entry, EntryKind, History, MessageKind};
use crate::names::{Domain, homoglyph, is_malicious_peer_user};

/// How far a peer's clock may be ahead (docs/reference/limits.md).
pub(super) const MAX_PEER_CLOCK_SKEW_MS: u64 = 120_000;

pub(super) fn check(history: &History, findings: &mut Findings) {
    let visits: Vec<_> = history.tree.sites().map(|site| Visits::from_log(&history.sites[site].log)).collect();
    for (site, visits) in visits.iter().enumerate() {
        check_roster(history, site, visits, findings);
        check_authors(history, site, visits, findings);
        check_confusable_nicks(site, visits, findings);
        check_forged_stanzas(history, site, visits, findings);
        check_removals(history, site, findings);
        check_bans(history, site, visits, findings);
    }
    check_private_messages(history, &visits, findings);
}

/// Checks that the occupants in the room's memory match those that the joins and leaves in its log imply.
fn check_roster(history: &History, site: usize, visits: &Visits<'_>, findings: &mut Findings) {
    let state = &history.sites[site];
    let logged: BTreeSet<_> = visits.open().map(|visit| (visit.jid, visit.nick, !visit.remote)).collect();
    let present: BTreeSet<_> = state.roster.iter().map(|p| (&*p.jid, &*p.nick, p.local)).collect();
    if logged != present && state.quiescent.is_ok() {
        let text = format!("{} has {present:?} in memory, but its log implies {logged:?}", site_name(site));
        findings.add("occupants differ from log", text);
    }
}

/// Whether `entry` is a message that the primary room sent back under a nick that the author had changed to, while the
/// record of that change is among the entries that the database lost.
fn has_nick_from_lost_tail(lost_tail: &[Entry], entry: &Entry) -> bool {
    let is_change = |lost: &Entry| matches!(&lost.kind, EntryKind::Nick(new) if *new == entry.nick);
    entry.returned && lost_tail.iter().any(|lost| bare(&lost.jid) == bare(&entry.jid) && is_change(lost))
}

/// Whether `alias` is `nick (domain)` or `nick (domain) 2` and so on, with the room domain of `site`.
fn is_alias_of(alias: &str, nick: &str, site: usize) -> bool {
    let Some(rest) = alias.strip_prefix(&format!("{nick} ({})", Domain::rooms(site).name())) else { return false };
    rest.is_empty() || rest.strip_prefix(' ').is_some_and(|number| number.parse::<u64>().is_ok())
}

/// Whether an entry that `recovering_site` has recovered has the nick under which some site had logged it live, possibly
/// with a suffix. A site's own message loses the suffix that marked its author as remote
/// (docs/internals/protocol-recovery.md).
fn has_original_nick(history: &History, recovering_site: usize, entry: &Entry) -> bool {
    let has_same_nick = |live: &Entry| {
        entry.nick.starts_with(&live.nick)
            || entry.returned && live.remote && is_alias_of(&live.nick, &entry.nick, recovering_site)
    };
    history.sites.iter().enumerate().any(|(site, state)| {
        let live = state.log.iter().filter(|it| !history.recovered.contains(&(site, it.seq)));
        live.chain(&state.lost_tail).any(|it| it.id == entry.id && has_same_nick(it))
    })
}

/// Checks that each message is logged with its sender's JID, the sender's nick in that room, and its original
/// timestamp.
fn check_authors(history: &History, site: usize, visits: &Visits<'_>, findings: &mut Findings) {
    for entry in &history.sites[site].log {
        let (EntryKind::Message(token) | EntryKind::Subject(token)) = entry.kind else { continue };
        let Some(message) = history.sent.get(token) else { continue };
        let author = &history.sessions[message.session].jid;
        let location = || format!("m{token}, row {} of {}", entry.seq, site_name(site));
        if matches!(message.kind, MessageKind::Private(_)) {
            findings.add("private message logged", location());
        }
        // If several sessions of a user share a nick, the other site knows only the first session's JID. For an entry
        // that came from another site, only the bare JID must therefore match.
        if bare(&entry.jid) != bare(author) || (!entry.remote && !entry.returned && entry.jid != *author) {
            findings
                .add("wrong author", format!("{} was sent by {author}, but is logged from {}", location(), entry.jid));
        }
        let nick = visits.nick_at(&entry.jid, entry.seq);
        // `origin` is the same message's entry in the log of the site from which it arrived. It is ignored if
        // that site's room is a replica, which logs a message only after it has forwarded it.
        let peer =
            entry.via.filter(|_| entry.remote).or_else(|| history.tree.route(site, message.site).first().copied());
        let peer = peer.filter(|peer| !history.is_replica(*peer));
        let origin = peer.and_then(|peer| history.sites[peer].log.iter().find(|other| other.id == entry.id));
        let nick_matches = match (nick, origin) {
            _ if history.recovered.contains(&(site, entry.seq)) => has_original_nick(history, site, entry),
            (Some(nick), _) => entry.nick == nick || has_nick_from_lost_tail(&history.sites[site].lost_tail, entry),
            // The author has left this room. The logged nick must be the author's nick on the originating site,
            // possibly with a suffix. Either site may also have relayed an entry that its database then lost, and a
            // peer returns such an entry with the nick that it had.
            (None, Some(origin)) => {
                let lost = peer.into_iter().chain([site]).flat_map(|site| &history.sites[site].lost_tail);
                lost.chain([origin]).any(|relayed| relayed.id == entry.id && entry.nick.starts_with(&relayed.nick))
            }
            // A replica room forwards its own users' messages to the primary room, and logs them only when they come
            // back. The author may have left by then.
            (None, None) => entry.remote || history.is_replica(site),
        };
        // A peer returns a message that this site has lost under the nick that the author had on that peer.
        let has_nick =
            |site: usize| history.sites[site].log.iter().any(|it| it.id == entry.id && it.nick == entry.nick);
        let is_recovered = |lost: &Entry| {
            entry.returned
                && lost.id == entry.id
                && (entry.nick.starts_with(&lost.nick) || entry.via.is_some_and(has_nick))
        };
        if !nick_matches && !history.sites[site].lost_tail.iter().any(is_recovered) {
            findings.add(
                "wrong nick",
                format!("{} is logged under {:?}, but its author's nick is {nick:?}", location(), entry.nick),
            );
        }
        // A site that receives a message with a future timestamp replaces that timestamp with its current time.
        let was_clamped = |sent_at: u64| sent_at > entry.sent_at && entry.sent_at <= entry.at;
        if origin.is_some_and(|origin| origin.sent_at != entry.sent_at && !was_clamped(origin.sent_at)) {
            findings.add(
                "timestamp differs from origin",
                format!("{} has timestamp {}, which differs from its origin", location(), entry.sent_at),
            );
        }
    }
}

/// Checks that two users who are present at the same time never have nicks that look alike.
fn check_confusable_nicks(site: usize, visits: &Visits<'_>, findings: &mut Findings) {
    let skeleton = |nick: &str| nick.to_lowercase().chars().map(|c| homoglyph(c).unwrap_or(c)).collect::<String>();
    let mut by_skeleton: BTreeMap<String, Vec<&Visit<'_>>> = BTreeMap::new();
    for visit in visits.iter() {
        let alike = by_skeleton.entry(skeleton(visit.nick)).or_default();
        let overlaps = |other: &&&Visit<'_>| other.from < visit.until && visit.from < other.until;
        if let Some(other) = alike.iter().filter(overlaps).find(|other| bare(other.jid) != bare(visit.jid)) {
            let text = format!("{} and {} have the nicks {} and {}", visit.jid, other.jid, visit.nick, other.nick);
            findings.add("confusable nicks", format!("{text} in {}", site_name(site)));
        }
        alike.push(visit);
    }
}

/// Checks that the simulated malicious peer site did no harm. Each of its logged messages must come from a user whom it
/// is allowed to represent, must not use another occupant's nick, and must not have a future timestamp. Its users must
/// never become moderators.
fn check_forged_stanzas(history: &History, site: usize, visits: &Visits<'_>, findings: &mut Findings) {
    for occupant in history.sites[site].roster.iter().filter(|p| p.moderator && is_malicious_peer_user(&p.jid)) {
        findings.add("peer granted moderator role", format!("{} is a moderator of {}", occupant.jid, site_name(site)));
    }
    let is_forged = |entry: &&Entry| matches!(entry.kind, EntryKind::ForgedMessage | EntryKind::ForgedSubject(_));
    for entry in history.sites[site].log.iter().filter(is_forged) {
        let location = format!("row {} of {}", entry.seq, site_name(site));
        let covers_entry = |visit: &&Visit<'_>| visit.from <= entry.seq && entry.seq < visit.until;
        let holder =
            visits.iter().filter(covers_entry).find(|visit| visit.nick == entry.nick && visit.jid != entry.jid);
        // Like any old message, a recovered one keeps a nick that another user has taken since.
        let is_recovered = history.recovered.contains(&(site, entry.seq));
        let has_wrong_nick = if is_recovered { !has_original_nick(history, site, entry) } else { holder.is_some() };
        if !is_malicious_peer_user(&entry.jid) || has_wrong_nick {
            let text =
                format!("{location} is from {} as {:?}; other holder of that nick: {holder:?}", entry.jid, entry.nick);
            findings.add("peer impersonated a user", text);
        }
        if entry.sent_at > entry.at + MAX_PEER_CLOCK_SKEW_MS {
            findings.add(
                "future timestamp accepted",
                format!("{location} has timestamp {}, but was logged at {}", entry.sent_at, entry.at),
            );
        }
    }
}

/// Checks that an occupant who joined on `site` is kicked or banned only at the request of a room owner on any site.
fn check_removals(history: &History, site: usize, findings: &mut Findings) {
    let removed = |entry: &&Entry| entry.kind == EntryKind::Removed;
    let is_requested = |site: usize, entry: &Entry| {
        history.admin_requests.iter().any(|request| {
            let is_target = match &request.command {
                AdminCommand::Ban(user) => user == bare(&entry.jid),
                AdminCommand::Kick(nick) => *nick == entry.nick,
                AdminCommand::Unban(_) => false,
            };
            request.site == site && is_target && request.head_at_request < entry.seq
        })
    };
    for entry in history.sites[site].log.iter().filter(removed).filter(|entry| !entry.remote) {
        // A relay passes a kick on without logging it, and may learn of its result only from a sync.
        let is_removed_by = |other: usize| {
            let mut removals = history.sites[other].log.iter().filter(removed);
            removals.any(|it| it.remote && it.jid == entry.jid && is_requested(other, it))
        };
        let requested = is_requested(site, entry) || history.tree.sites().any(is_removed_by);
        let peers = history.tree.peers(site).into_iter().map(|peer| &history.sites[peer]);
        let elsewhere = peers.flat_map(|peer| peer.log.iter().chain(&peer.lost_tail)).filter(removed);
        if !requested && !elsewhere.into_iter().any(|other| other.remote && other.jid == entry.jid) {
            findings
                .add("removal without a request", format!("{}, row {} of {}", entry.jid, entry.seq, site_name(site)));
        }
    }
}

/// Checks that each ban is stored if the room answered the request with success. From that response until the next ban
/// or unban request for the same user, the user must not be in the room.
fn check_bans(history: &History, site: usize, visits: &Visits<'_>, findings: &mut Findings) {
    let state = &history.sites[site];
    // A database failover can lose bans, so they are not checked after one.
    if state.tail_lost {
        return;
    }
    let mut requests: BTreeMap<&str, Vec<&AdminRequest>> = BTreeMap::new();
    for request in history.admin_requests.iter().filter(|request| request.site == site) {
        if let AdminCommand::Ban(user) | AdminCommand::Unban(user) = &request.command {
            requests.entry(user).or_default().push(request);
        }
    }
    for (user, requests) in requests {
        let is_ban = |request: &AdminRequest| matches!(request.command, AdminCommand::Ban(_));
        // Two requests that arrive at different nodes can take effect in the opposite order. The request that was
        // answered last therefore determines the final state.
        let answered = requests.iter().enumerate().filter(|(_, request)| request.head_at_response.is_some());
        let decided = answered.max_by_key(|(_, request)| request.responded_at).map(|(n, _)| n);
        let mut possible =
            requests[decided.unwrap_or(0)..].iter().map(|request| is_ban(request)).collect::<BTreeSet<_>>();
        // A request without a response may also have taken effect last, if it was delayed and its response was lost.
        possible.extend(
            requests.iter().filter(|request| request.head_at_response.is_none()).map(|request| is_ban(request)),
        );
        if decided.is_none() {
            possible.insert(false);
        }
        let banned = state.banned.contains(user);
        if !possible.contains(&banned) {
            let (verb, name) = (if banned { "is still" } else { "is not" }, site_name(site));
            findings.add("stored ban contradicts requests", format!("{user} {verb} banned from {name}"));
        }
        for (n, request) in requests.iter().enumerate().filter(|(_, request)| is_ban(request)) {
            let Some(from) = request.head_at_response else { continue };
            // Skip this ban if an earlier unban may have taken effect after it. That can happen when the two requests
            // arrive at different nodes.
            let is_late = |earlier: &&AdminRequest| {
                earlier.head_at_response.is_none() || earlier.responded_at > request.responded_at
            };
            if requests[..n].iter().any(|earlier| !is_ban(earlier) && is_late(earlier)) {
                continue;
            }
            let until = requests.get(n + 1).map_or(u64::MAX - 1, |next| next.head_at_request);
            if let Some(visit) = visits.between(user, from, until).find(|visit| !visit.remote) {
                let text = format!("{} joined in row {} of {}", visit.jid, visit.from, site_name(site));
                findings.add("banned user present", format!("{text}; banned before row {from}"));
            }
        }
    }
}

/// Checks that a private message reaches only its recipient, under its sender's nick, and at most once.
fn check_private_messages(history: &History, visits: &[Visits<'_>], findings: &mut Findings) {
    let mut seen = BTreeSet::new();
    for receipt in &history.private_receipts {
        let (recipient, token) = (&history.sessions[receipt.session], receipt.token);
        let message = history.sent.get(token);
        let Some((message, MessageKind::Private(nick))) = message.map(|message| (message, &message.kind)) else {
            findings
                .add("message without a sender", format!("{} received m{token} as a private message", recipient.jid));
            continue;
        };
        // A server can resend a stanza to a site, and private messages are not deduplicated because they are not
        // logged.
        let must_be_unique = recipient.undisturbed && !history.resent.contains(&token);
        if !seen.insert((receipt.session, token)) && must_be_unique {
            findings.add("private message delivered twice", format!("{} received m{token} again", recipient.jid));
        }
        let had_nick = |site: usize, user: &str, nick: &str| {
            history.sites[site].tail_lost
                || visits[site]
                    .between(bare(user), message.heads[site], receipt.heads[site])
                    .any(|visit| visit.nick == nick)
        };
        if !had_nick(message.site, &recipient.jid, nick) {
            findings.add(
                "private message misdelivered",
                format!("{} received m{token}, which is for {nick}", recipient.jid),
            );
        }
        let author = &history.sessions[message.session].jid;
        if !had_nick(recipient.site, author, &receipt.nick) {
            findings
                .add("wrong nick", format!("private message m{token} from {author} is shown under {}", receipt.nick));
        }
    }
}
