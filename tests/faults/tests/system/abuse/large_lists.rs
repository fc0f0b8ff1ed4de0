//! Queries whose complete response would exceed the server's stanza size limit.

use std::fmt::Write as _;

use anyhow::{Context, Result, ensure};
use warren_faults::{Bystanders, RawStream, STEP_TIMEOUT, bystanders::room_manifest, run};

const SERVICE: &str = "rooms.wonderland.lit";
const ATTACK_ROOM: &str = "lair@rooms.wonderland.lit";

/// With titles of the maximum length, a list of this many rooms exceeds 512 KiB, the size at which Prosody closes the
/// component connection.
const ROOMS: usize = 400;

/// With reasons of the maximum length, a list of this many bans also exceeds 512 KiB.
const BANS: usize = 900;

#[test]
fn long_lists_are_paginated() {
    run(async {
        let title = format!("  title: \"{}\"\n", "'".repeat(256));
        let rooms = (0..ROOMS).map(|n| room_manifest(&format!("many{n}"), &title)).collect::<String>();
        let owner = "  affiliations: {entries: [{jid: mallory@wonderland.lit, affiliation: Owner}]}\n";
        let bystanders =
            Bystanders::start(|config| config.with("many.yaml", rooms + &room_manifest("lair", owner))).await?;
        let mut mallory = bystanders.login_attacker("mallory").await?;
        fill_ban_list(&mut mallory).await?;
        bystanders
            .check_unaffected_by(async {
                let rooms = "<query xmlns='http://jabber.org/protocol/disco#items'>SET</query>";
                let listed = count_items(&mut mallory, SERVICE, rooms).await?;
                ensure!(listed >= ROOMS, "{listed} rooms were listed instead of {ROOMS}");
                let bans =
                    "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='outcast'/>SET</query>";
                let listed = count_items(&mut mallory, ATTACK_ROOM, bans).await?;
                ensure!(listed == BANS, "{listed} bans were listed instead of {BANS}");
                Ok(())
            })
            .await
    });
}

/// Bans [`BANS`] users, each with a reason of the maximum length.
async fn fill_ban_list(owner: &mut RawStream) -> Result<()> {
    let reason = "r".repeat(1_024);
    for batch in 0..BANS / 100 {
        let mut items = String::new();
        for n in batch * 100..(batch + 1) * 100 {
            let _ = write!(items, "<item affiliation='outcast' jid='u{n}@x.lit'><reason>{reason}</reason></item>");
        }
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{items}</query>");
        owner.send(&format!("<iq type='set' to='{ATTACK_ROOM}' id='ban{batch}'>{query}</iq>")).await?;
        let response = owner.read_until(&format!("ban{batch}'"), STEP_TIMEOUT).await?;
        ensure!(!response.contains("type='error'"), "{response}");
    }
    Ok(())
}

/// Requests a list without paging parameters, and then follows its pages (XEP-0059) to the end. Returns the number of
/// items.
async fn count_items(user: &mut RawStream, to: &str, query: &str) -> Result<usize> {
    let (mut total, mut set) = (0, String::new());
    loop {
        let query = query.replace("SET", &set);
        user.send(&format!("<iq type='get' to='{to}' id='list{total}'>{query}</iq>")).await?;
        let page = user.read_until("</iq>", STEP_TIMEOUT).await?;
        let items = page.matches("<item ").count();
        if items == 0 {
            return Ok(total);
        }
        total += items;
        let last = page.split_once("<last>").and_then(|(_, rest)| rest.split_once("</last>"));
        let (last, _) = last.with_context(|| format!("no last item in a page of {items}"))?;
        set = format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{last}</after></set>");
    }
}
