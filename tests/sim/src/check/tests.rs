//! Tests the checker on constructed histories: a valid one, and variations that violate each invariant.

use std::collections::BTreeSet;

use warren_model::OutagePolicy;

use super::check;
use crate::history::{
    AdminCommand, AdminRequest, Arrival, Entry, EntryKind, FinalSession, History, MessageKind, Occupant,
    PrivateReceipt, Receipt, SentMessage,
};
use crate::names::Domain;
use crate::world::START_UNIX_MS;

const ALICE: &str = "alice@wonderland.lit/r0";
const HAMLET: &str = "hamlet@denmark.lit/r1";

fn entry(seq: u64, id: &str, kind: EntryKind, jid: &str, remote: bool) -> Entry {
    let nick = jid.split('@').next().unwrap_or_default().to_owned();
    Entry {
        seq,
        epoch: 1,
        id: id.into(),
        kind,
        jid: jid.into(),
        nick,
        at: START_UNIX_MS,
        sent_at: START_UNIX_MS,
        written_at: None,
        is_resent: false,
        remote,
        via: None,
        returned: false,
    }
}

fn session(jid: &str, domain: Domain, site: usize, nick: &str) -> FinalSession {
    FinalSession {
        jid: jid.into(),
        domain,
        site,
        alive: true,
        joined: true,
        may_leave: false,
        nick: nick.into(),
        view: BTreeSet::from(["alice".to_owned(), "hamlet".to_owned()]),
        subject: None,
        undetectable_losses: BTreeSet::new(),
        reordered: false,
        undisturbed: true,
    }
}

fn receipt(session: usize, token: usize, id: &str) -> Receipt {
    Receipt { session, token, id: id.into(), nick: "alice".into(), stamp: None, in_join_history: false, at: 0 }
}

/// Returns a valid history. Alice sends the messages m0 and m1 to the room on site 0. Both she and Hamlet, who is on
/// site 1, receive them.
fn valid_history() -> History {
    let mut history = History::default();
    let arrivals = |order| vec![Arrival { order, at: order, node: 0, settled: true }];
    let message = |order| SentMessage {
        session: 0,
        site: 0,
        arrivals: arrivals(order),
        reflected: true,
        ..SentMessage::default()
    };
    history.sent = vec![message(1), message(2)];
    history.sessions =
        vec![session(ALICE, Domain::users(0), 0, "alice"), session(HAMLET, Domain::users(1), 1, "hamlet")];
    history.sites[0].log = vec![
        entry(1, "a", EntryKind::Join, ALICE, false),
        entry(2, "b", EntryKind::Join, HAMLET, true),
        entry(3, "c", EntryKind::Message(0), ALICE, false),
        entry(4, "d", EntryKind::Message(1), ALICE, false),
    ];
    history.sites[1].log = vec![
        entry(1, "v", EntryKind::Join, HAMLET, false),
        entry(2, "w", EntryKind::Join, ALICE, true),
        entry(3, "c", EntryKind::Message(0), ALICE, true),
        entry(4, "d", EntryKind::Message(1), ALICE, true),
    ];
    history.receipts = vec![receipt(0, 0, "c"), receipt(0, 1, "d"), receipt(1, 0, "c"), receipt(1, 1, "d")];
    for (site, state) in history.sites.iter_mut().enumerate().take(2) {
        let occupant =
            |jid: &str, nick: &str, local| Occupant { jid: jid.into(), nick: nick.into(), local, moderator: local };
        state.roster = BTreeSet::from([occupant(ALICE, "alice", site == 0), occupant(HAMLET, "hamlet", site == 1)]);
    }
    history
}

/// Applies `change` to the valid history, and returns the names of the violated rules.
fn violated_rules(change: impl FnOnce(&mut History)) -> BTreeSet<&'static str> {
    let mut history = valid_history();
    change(&mut history);
    check(&history).violations.into_iter().map(|violation| violation.rule).collect()
}

#[track_caller]
fn assert_violates(rule: &str, change: impl FnOnce(&mut History)) {
    let rules = violated_rules(change);
    assert!(rules.contains(rule), "{rule:?} is not among {rules:?}");
}

#[test]
fn valid_history_has_no_violations() {
    assert_eq!(violated_rules(|_| {}), BTreeSet::new());
}

#[test]
fn unanswered_message_may_or_may_not_be_logged() {
    // Message m1 was neither returned to its sender nor refused, because the node that received it crashed.
    let unknown = |history: &mut History| {
        history.sent[1].reflected = false;
        history.sent[1].arrivals[0].settled = false;
        history.receipts.retain(|receipt| receipt.token != 1);
    };
    assert_eq!(
        violated_rules(|history| {
            unknown(history);
            history.sites[0].log.pop();
            history.sites[1].log.pop();
        }),
        BTreeSet::new()
    );
    let logged = violated_rules(|history| {
        unknown(history);
        history.receipts.extend([receipt(0, 1, "d"), receipt(1, 1, "d")]);
    });
    assert_eq!(logged, BTreeSet::new());
}

#[test]
fn detects_lost_duplicated_and_reordered_messages() {
    assert_violates("reflected message lost", |h| drop(h.sites[0].log.pop()));
    assert_violates("message neither logged nor refused", |h| {
        h.sent[1].reflected = false;
        h.sites[0].log.pop();
    });
    assert_violates("message logged twice", |h| {
        h.sites[0].log.push(entry(5, "e", EntryKind::Message(1), ALICE, false));
    });
    assert_violates("message both refused and logged", |h| h.sent[1].refusals = 1);
    assert_violates("message logged without arriving", |h| h.sent[1].arrivals.clear());
    assert_violates("message without a sender", |h| {
        h.sites[0].log.push(entry(5, "e", EntryKind::Unknown, ALICE, false));
    });
    assert_violates("sender's messages reordered", |h| h.sent[0].arrivals[0].order = 9);
    assert_violates("gap in the log", |h| h.sites[0].log[3].seq = 9);
    assert_violates("epoch decreased", |h| h.sites[0].log[2].epoch = 2);
}

#[test]
fn a_replica_may_log_what_it_refused_only_if_its_store_lost_the_refusal() {
    for (refusals_lost, is_wrong) in [(0, true), (1, false)] {
        let rules = violated_rules(|h| {
            h.replica = Some(OutagePolicy::Refuse);
            h.sites[1].tail_lost = true;
            h.sites[1].log[3].remote = false;
            h.sent[1] = SentMessage { site: 1, session: 1, refusals: 1, refusals_lost, ..h.sent[1].clone() };
        });
        assert_eq!(rules.contains("message both refused and logged"), is_wrong, "{rules:?}");
    }
}

#[test]
fn detects_reused_ids() {
    assert_violates("duplicate id in a log", |h| h.sites[0].log[3].id = "c".into());
    assert_violates("id shared by two messages", |h| h.receipts[1].id = "c".into());
    assert_violates("id shared by two messages", |h| {
        // A database failover lost a log entry, and the entry's stanza id was then given to another message.
        h.sites[0].tail_lost = true;
        h.sites[0].lost_tail = vec![entry(4, "d", EntryKind::Message(0), ALICE, false)];
    });
}

#[test]
fn loss_excuses_no_message_that_another_site_still_has() {
    assert_violates("message not regained", |h| {
        h.has_administrators = true;
        h.sites[1].tail_lost = true;
        h.sites[1].lost_tail = h.sites[1].log.pop().into_iter().collect();
    });
}

#[test]
fn detects_divergence_between_sites() {
    assert_violates("message not replicated", |h| drop(h.sites[1].log.pop()));
    assert_violates("message replicated twice", |h| {
        h.sites[1].log.push(entry(5, "d", EntryKind::Message(1), ALICE, true));
    });
    assert_violates("replicated message missing at origin", |h| drop(h.sites[0].log.pop()));
    assert_violates("replicated content differs", |h| h.sites[1].log[3].kind = EntryKind::Message(0));
    assert_violates("replica order differs", |h| {
        h.replica = Some(OutagePolicy::Refuse);
        let log = &mut h.sites[1].log;
        (log[2].seq, log[3].seq) = (4, 3);
    });
    assert_violates("replication out of order", |h| {
        h.sites[1].log[2].id = "d".into();
        h.sites[1].log[2].kind = EntryKind::Message(1);
        h.sites[1].log[3].id = "c".into();
        h.sites[1].log[3].kind = EntryKind::Message(0);
    });
    // A message may be missing from a site that lost its newest log entries in a database failover.
    let after_failover = violated_rules(|h| {
        h.sites[1].tail_lost = true;
        h.sites[1].lost_tail = h.sites[1].log.pop().into_iter().collect();
    });
    assert!(!after_failover.contains("message not replicated"), "{after_failover:?}");
}

#[test]
fn detects_incorrect_delivery_to_clients() {
    assert_violates("delivered message not logged", |h| h.receipts[1].id = "x".into());
    assert_violates("delivery out of order", |h| h.receipts.swap(0, 1));
    assert_violates("delivery out of order", |h| h.receipts.push(receipt(0, 1, "d")));
    assert_violates("message not delivered", |h| drop(h.receipts.pop()));
    let repeated = violated_rules(|h| {
        h.sessions[0].undisturbed = false;
        h.receipts.push(receipt(0, 0, "c"));
    });
    assert_eq!(repeated, BTreeSet::new(), "a duplicate with the same id is allowed on a disturbed path");
}

#[test]
fn detects_wrong_authors_nicks_and_timestamps() {
    assert_violates("wrong author", |h| h.sites[0].log[3].jid = HAMLET.into());
    assert_violates("wrong nick", |h| h.sites[0].log[3].nick = "hamlet".into());
    assert_violates("wrong nick", |h| h.sites[1].log[3].nick = "hamlet".into());
    assert_violates("timestamp differs from origin", |h| h.sites[1].log[3].sent_at += 1);
    assert_violates("timestamp differs from primary", |h| {
        h.replica = Some(OutagePolicy::Continue);
        h.sites[1].log[3].remote = false;
        h.sites[1].log[3].sent_at += 1;
    });
    assert_violates("implausible timestamp", |h| h.sites[0].log[3].at += 1);
    assert_violates("delivered message differs from log", |h| h.receipts[3].nick = "hamlet".into());
    assert_violates("delivered message differs from log", |h| h.receipts[3].stamp = Some(0));
    assert_violates("occupants differ from log", |h| drop(h.sites[1].log.remove(0)));
    let renamed = violated_rules(|h| {
        for site in 0..2 {
            let log = &mut h.sites[site].log;
            log.insert(3, entry(4, "n", EntryKind::Nick("rose".into()), ALICE, site == 1));
            (log[4].seq, log[4].nick) = (5, "rose".into());
            h.sites[site].roster = std::mem::take(&mut h.sites[site].roster)
                .into_iter()
                .map(|p| if p.jid == ALICE { Occupant { nick: "rose".into(), ..p } } else { p })
                .collect();
            h.sessions[site].view = BTreeSet::from(["rose".to_owned(), "hamlet".to_owned()]);
        }
        h.receipts[1].nick = "rose".into();
        h.receipts[3].nick = "rose".into();
    });
    assert_eq!(renamed, BTreeSet::new());
}

/// Adds a successful request to ban Hamlet on site 0, where Hamlet is only a remote occupant who joined on site 1.
fn add_ban(history: &mut History) {
    let command = AdminCommand::Ban("hamlet@denmark.lit".into());
    history.admin_requests.push(AdminRequest {
        site: 0,
        command,
        head_at_request: 1,
        head_at_response: Some(2),
        responded_at: 2,
    });
    history.sites[0].banned.insert("hamlet@denmark.lit".into());
}

#[test]
fn detects_ban_violations() {
    assert_eq!(violated_rules(add_ban), BTreeSet::new());
    assert_violates("stored ban contradicts requests", |h| {
        add_ban(h);
        h.sites[0].banned.clear();
    });
    assert_violates("stored ban contradicts requests", |h| {
        add_ban(h);
        let command = AdminCommand::Unban("hamlet@denmark.lit".into());
        h.admin_requests.push(AdminRequest {
            site: 0,
            command,
            head_at_request: 3,
            head_at_response: Some(3),
            responded_at: 3,
        });
    });
    assert_violates("banned user present", |h| {
        add_ban(h);
        h.sites[0].log.push(entry(5, "e", EntryKind::Join, "hamlet@denmark.lit/r2", false));
    });
    assert_violates("removal without a request", |h| {
        h.sites[0].log.push(entry(5, "e", EntryKind::Removed, ALICE, false));
    });
}

/// Adds m2, a private message from Alice to Hamlet.
fn add_private_message(history: &mut History) {
    let kind = MessageKind::Private("hamlet".into());
    history.sent.push(SentMessage { kind, session: 0, site: 0, heads: [4; _], ..SentMessage::default() });
    history.private_receipts.push(PrivateReceipt { session: 1, token: 2, nick: "alice".into(), heads: [4; _] });
}

#[test]
fn detects_private_message_violations() {
    assert_eq!(violated_rules(add_private_message), BTreeSet::new());
    let assert_private_violates = |rule, change: fn(&mut History)| {
        assert_violates(rule, |h| {
            add_private_message(h);
            change(h);
        });
    };
    assert_private_violates("private message misdelivered", |h| h.private_receipts[0].session = 0);
    assert_private_violates("private message delivered twice", |h| {
        h.private_receipts.push(h.private_receipts[0].clone());
    });
    assert_private_violates("wrong nick", |h| h.private_receipts[0].nick = "hamlet".into());
    assert_private_violates("private message logged", |h| {
        h.sites[0].log.push(entry(5, "e", EntryKind::Message(2), ALICE, false));
    });
}

#[test]
fn outdated_view_is_counted_instead_of_reported_after_reordering() {
    let mut history = valid_history();
    history.sessions[0].view.remove("hamlet");
    assert_eq!(check(&history).violations.len(), 1);
    history.sessions[1].reordered = true;
    assert_eq!(check(&history).violations.len(), 1, "reordering on another client's path excuses nothing");
    history.sessions[0].reordered = true;
    let findings = check(&history);
    assert_eq!((findings.violations.len(), findings.outdated_views), (0, 1));
}

#[test]
fn returned_message_may_use_a_nick_whose_change_the_database_lost() {
    let has_wrong_nick = |returned, lost_nick: &str| {
        let rules = violated_rules(|history| {
            let site = &mut history.sites[0];
            (site.log[3].nick, site.log[3].returned) = ("rose".into(), returned);
            site.lost_tail = vec![entry(4, "n", EntryKind::Nick(lost_nick.into()), ALICE, false)];
        });
        rules.contains("wrong nick")
    };
    assert!(!has_wrong_nick(true, "rose"));
    assert!(has_wrong_nick(false, "rose"));
    assert!(has_wrong_nick(true, "lily"));
}

#[test]
fn relayed_message_may_use_the_nick_of_its_lost_entry() {
    let has_wrong_nick = |site: usize, lost_id: &str, lost_nick: &str| {
        let rules = violated_rules(|history| {
            history.sites[1].log[3].nick = "rose".into();
            history.sites[1].log.retain(|entry| entry.seq != 2);
            let lost = entry(4, lost_id, EntryKind::Message(1), ALICE, false);
            history.sites[site].lost_tail = vec![Entry { nick: lost_nick.into(), ..lost }];
        });
        rules.contains("wrong nick")
    };
    for site in 0..2 {
        assert!(!has_wrong_nick(site, "d", "rose"));
        assert!(has_wrong_nick(site, "d", "lily"));
        assert!(has_wrong_nick(site, "c", "rose"));
    }
}

#[test]
fn detects_accepted_forgeries() {
    let with_forgery = |change: fn(&mut Entry)| {
        move |h: &mut History| {
            let log = &mut h.sites[0].log;
            log.push(entry(5, "l1", EntryKind::Join, "dum@tweedle.lit/l", true));
            log.push(entry(6, "l2", EntryKind::ForgedMessage, "dum@tweedle.lit/l", true));
            change(&mut log[5]);
            let (jid, nick) = ("dum@tweedle.lit/l".into(), "dum".into());
            h.sites[0].roster.insert(Occupant { jid, nick, local: false, moderator: false });
            h.sessions[0].view.insert("dum".into());
        }
    };
    assert_eq!(violated_rules(with_forgery(|_| {})), BTreeSet::new());
    assert_violates("peer impersonated a user", with_forgery(|forged| forged.jid = ALICE.into()));
    assert_violates("peer impersonated a user", with_forgery(|forged| forged.nick = "alice".into()));
    assert_violates("future timestamp accepted", with_forgery(|forged| forged.sent_at = u64::MAX));
    assert_violates("peer granted moderator role", |h| {
        let (jid, nick) = ("dum@tweedle.lit/l".into(), "dum".into());
        h.sites[0].roster.insert(Occupant { jid, nick, local: false, moderator: true });
    });
    assert_violates("id shared by two messages", with_forgery(|forged| forged.id = "c".into()));
}

#[test]
fn detects_subject_mismatches() {
    assert_violates("client has wrong subject", |h| h.sessions[0].subject = Some("m1".into()));
    assert_violates("subjects diverged", |h| h.sites[0].log[3].kind = EntryKind::Subject(1));
}

#[test]
fn loss_between_successful_pings_is_excused_and_counted() {
    let mut history = valid_history();
    history.receipts.pop();
    history.sessions[1].undetectable_losses.insert(Some(1));
    let findings = check(&history);
    assert_eq!((findings.violations.len(), findings.excused), (0, 1));
}

#[test]
fn leave_is_not_spurious_if_the_client_joins_at_once_under_another_nick() {
    let has_spurious_leave = |nick: &str| {
        let mut history = valid_history();
        let join = Entry { nick: nick.into(), ..entry(6, "f", EntryKind::Join, ALICE, false) };
        history.sites[0].log.extend([entry(5, "e", EntryKind::Leave, ALICE, false), join]);
        format!("{:?}", check(&history).violations).contains("spurious leave")
    };
    assert!(has_spurious_leave("alice") && !has_spurious_leave("thistle"));
}

#[test]
fn detects_occupant_mismatches() {
    assert_violates("missing local occupant", |h| h.sites[0].roster.retain(|present| !present.local));
    assert_violates("ghost local occupant", |h| h.sessions[0].alive = false);
    assert_violates("ghost remote occupant", |h| {
        h.sessions[0].alive = false;
        h.sites[0].roster.retain(|present| !present.local);
    });
    assert_violates("missing remote occupant", |h| h.sites[1].roster.retain(|present| present.local));
    assert_violates("client has wrong occupant list", |h| drop(h.sessions[0].view.pop_first()));
    assert_violates("spurious leave", |h| h.sites[0].log.push(entry(5, "e", EntryKind::Leave, ALICE, false)));
    assert_violates("site not quiescent", |h| h.sites[0].quiescent = Err("writes are not committed".into()));
    assert_violates("error during the run", |h| h.errors.push("the run exceeded the event limit".into()));
}
