//! The commands that change rooms or stored data.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use serde::Serialize;
use warren_admin::{Erased, Outcome, Reply, Request, Service, SiteErasure};

use crate::address::shown;
use crate::args::{DestroyArgs, EraseArgs, Output};
use crate::call::{Call, INCOMPLETE, variant};
use crate::console::Console;

/// The JSON output of `erase`.
#[derive(Serialize)]
struct Erasure {
    rooms: Vec<Erased>,
    outcome: Outcome,
}

/// Sends a request whose result is one [`Outcome`], and prints that.
pub async fn apply(
    request: Request,
    output: Output,
    service: &dyn Service,
    console: &mut Console,
) -> anyhow::Result<()> {
    let outcome = Call::start(service, request).one(console, variant!(Outcome)).await?;
    if output.is_json() { console.json(&outcome) } else { console.line(outcome.message) }
}

pub async fn destroy(args: &DestroyArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    if !args.yes {
        let room = shown(&args.room);
        console.confirm(&format!("Destroying {room} removes its occupants and permanently deletes its archive."))?;
    }
    apply(Request::Destroy { room: args.room.clone(), reason: args.reason.clone() }, args.output, service, console)
        .await
}

/// Erases a user's data. Without `--yes`, it only reports what it would erase, so it needs no confirmation prompt.
pub async fn erase(args: &EraseArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let mut call = Call::start(service, Request::Erase { user: args.jid.clone(), dry_run: !args.yes });
    let (mut rooms, mut outcome) = (Vec::new(), None);
    while let Some(reply) = call.next(console).await? {
        match reply {
            Reply::Erased(room) => {
                if !args.output.is_json()
                    && let Some(report) = room_report(&room)
                {
                    console.line(report)?;
                }
                rooms.push(room);
            }
            Reply::Outcome(result) => outcome = Some(result),
            _ => {}
        }
    }
    let outcome = outcome.context(INCOMPLETE)?;
    if args.output.is_json() {
        return console.json(&Erasure { rooms, outcome });
    }

    let sites = site_report(&rooms);
    for line in &sites {
        console.line(line)?;
    }
    for line in format!("{} This does not cover:", outcome.message).lines() {
        console.line(line)?;
    }
    if !sites.is_empty() {
        console
            .line("- sites that have not confirmed, the sites behind them, and sites that no longer share a room")?;
        console.line("- the member lists and bans of other sites")?;
    }
    let unasked = rooms.iter().filter(|room| room.sites.is_empty());
    let peers: BTreeSet<_> = unasked.flat_map(|room| &room.peers).map(|peer| peer.as_str()).collect();
    if !peers.is_empty() {
        let peers = Vec::from_iter(peers).join(", ");
        console.line(format_args!("- the copies at other sites: contact the operators of {peers}"))?;
    }
    console.line("- mentions and quotations in other users' messages, and the copies in their clients")?;
    console.line("- backups, and free pages of the database: run VACUUM on it")?;
    match (args.yes, args.offline) {
        (true, _) => Ok(()),
        (false, true) => console.line("Nothing was changed. To erase, stop the node and add --yes"),
        (false, false) => console.line("Nothing was changed. To erase, add --yes"),
    }
}

/// One line for each state. A site has confirmed only if it has done so for all its rooms.
fn site_report(rooms: &[Erased]) -> Vec<String> {
    let mut sites = BTreeMap::new();
    for (site, &state) in rooms.iter().flat_map(|room| &room.sites) {
        let worst = sites.entry(site.as_str()).or_insert(state);
        *worst = state.min(*worst);
    }
    let lines = [
        (SiteErasure::Failed, "Refused, incomplete or unable to confirm", ". Contact their operators."),
        (SiteErasure::Planned, "Would be asked to erase, with the sites behind them", ""),
        (
            SiteErasure::Pending,
            "Not confirmed yet",
            ". The node keeps asking. To check, repeat the command without --yes.",
        ),
        (SiteErasure::Confirmed, "Confirmed by", ""),
    ];
    let line = |(listed, label, advice): (SiteErasure, &str, &str)| {
        let names: Vec<_> = sites.iter().filter(|(_, state)| **state == listed).map(|(site, _)| *site).collect();
        (!names.is_empty()).then(|| format!("{label}: {}{advice}", names.join(", ")))
    };
    lines.into_iter().filter_map(line).collect()
}

fn room_report(erased: &Erased) -> Option<String> {
    let Erased { room, messages, other_entries, notes, .. } = erased;
    let counts =
        (*messages > 0 || *other_entries > 0).then(|| format!("{messages} messages, {other_entries} other entries"));
    let parts: Vec<_> = counts.iter().chain(notes).map(String::as_str).collect();
    (!parts.is_empty()).then(|| format!("{room}: {}", parts.join("; ")))
}

#[cfg(test)]
mod tests {
    use jid::BareJid;
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::Fixture;

    fn outcome(message: &str) -> Value {
        json!({"outcome": {"changed": true, "message": message}})
    }

    fn jid(text: &str) -> BareJid {
        text.parse().unwrap()
    }

    #[tokio::test]
    async fn each_change_sends_its_arguments_and_prints_the_outcome() {
        let (room, user, reason) = (|| Some(jid("r@b.lit")), || jid("a@b.lit"), || Some("spam".to_owned()));
        for (command, request) in [
            (
                "kick a@b.lit --room r@b.lit --reason spam",
                Request::Kick { room: room(), user: user(), reason: reason() },
            ),
            ("ban a@b.lit --all-rooms --reason spam", Request::Ban { room: None, user: user(), reason: reason() }),
            ("unban a@b.lit --room r@b.lit", Request::Unban { room: room(), user: user() }),
            ("announce Hello --all-rooms", Request::Announce { room: None, text: "Hello".to_owned() }),
            ("destroy r@b.lit --yes --reason spam", Request::Destroy { room: jid("r@b.lit"), reason: reason() }),
        ] {
            let run = Fixture::replying([outcome("Done.\nForged.")]).run(command).await;
            assert_eq!((run.output.as_str(), run.requests), ("Done.\\nForged.\n", vec![request]));
            let run = Fixture::replying([outcome("Done.")]).run(&format!("{command} -o json")).await;
            assert_eq!(run.json()["changed"], true);
        }
    }

    #[tokio::test]
    async fn a_call_without_a_result_fails() {
        for command in ["ban a@b.lit --all-rooms", "erase a@b.lit --yes", "status"] {
            assert_eq!(Fixture::replying([]).run(command).await.failure(), INCOMPLETE, "{command}");
        }
    }

    #[tokio::test]
    async fn destroy_needs_a_confirmation_from_a_terminal() {
        let fixture = || Fixture::replying([outcome("Destroyed.")]);
        let piped = fixture().run("destroy r@b.lit").await;
        assert!(piped.failure().ends_with("Add --yes to confirm") && piped.requests.is_empty(), "{piped:?}");
        for (typed, confirmed) in [("y\n", true), ("YES\n", true), ("\n", false), ("", false), ("no\n", false)] {
            let run = fixture().on_terminal(typed).run("destroy r@b.lit").await;
            assert_eq!((run.succeeded(), !run.requests.is_empty()), (confirmed, confirmed), "{run:?}");
            assert!(run.error.contains("Destroying r@b.lit"), "{run:?}");
        }
    }

    fn erasure() -> Fixture {
        let room = |name: &str, messages: u64| {
            json!({"erased": {"room": name, "messages": messages, "otherEntries": 0, "notes": ["stays banned"],
                "peers": ["r@peer.lit"]}})
        };
        Fixture::replying([room("r@b.lit", 2), room("s@b.lit", 0), outcome("2 entries of a@b.lit would be erased.")])
    }

    #[tokio::test]
    async fn erase_without_yes_is_a_dry_run() {
        let run = erasure().run("erase a@b.lit").await;
        assert_eq!(run.requests, [Request::Erase { user: jid("a@b.lit"), dry_run: true }]);
        assert_eq!(
            run.output,
            "r@b.lit: 2 messages, 0 other entries; stays banned\n\
             s@b.lit: stays banned\n\
             2 entries of a@b.lit would be erased. This does not cover:\n\
             - the copies at other sites: contact the operators of r@peer.lit\n\
             - mentions and quotations in other users' messages, and the copies in their clients\n\
             - backups, and free pages of the database: run VACUUM on it\n\
             Nothing was changed. To erase, add --yes\n"
        );
        assert_eq!(erasure().run("erase a@b.lit -o json").await.json()["rooms"][0]["messages"], 2);
    }

    #[tokio::test]
    async fn site_has_confirmed_only_if_all_its_rooms_have() {
        let room = |state: &str| {
            json!({"erased": {"room": "r@b.lit", "messages": 0, "otherEntries": 0, "notes": [], "peers": [],
                "sites": {"hub.lit": "confirmed", "ship.lit": state}}})
        };
        let run = Fixture::replying([room("pending"), room("confirmed"), outcome("Done.")]).run("erase a@b.lit").await;
        assert!(run.output.starts_with("Not confirmed yet: ship.lit."), "{run:?}");
        assert!(run.output.contains("\nConfirmed by: hub.lit\n"), "{run:?}");
    }

    #[tokio::test]
    async fn a_closed_pipe_neither_cancels_an_erasure_nor_hides_its_failure() {
        let run = erasure().then_failing("the store is full").with_closed_output().run("erase a@b.lit --yes").await;
        assert_eq!(run.failure(), "the store is full");
    }
}
