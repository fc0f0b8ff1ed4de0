//! Questions whose whole answer no server would pass on.

use std::fmt::Write as _;

use anyhow::{Context, Result, ensure};
use warren_faults::{
    Calm, RawStream, SOON,
    calm::{declared, run},
};

const SERVICE: &str = "rooms.wonderland.lit";
const LAIR: &str = "lair@rooms.wonderland.lit";

/// With the longest titles there may be, they are more than fits into 512 KiB, which is where Prosody ends the link.
const ROOMS: usize = 400;

/// The same of bans.
const BANS: usize = 900;

#[test]
fn long_lists_are_answered_in_pages() {
    run(async {
        let title = format!("  title: \"{}\"\n", "'".repeat(256));
        let rooms = (0..ROOMS).map(|n| declared(&format!("many{n}"), &title)).collect::<String>();
        let owner = "  affiliations: {entries: [{jid: mallory@wonderland.lit, affiliation: Owner}]}\n";
        let calm = Calm::start(|config| config.with("many.yaml", rooms + &declared("lair", owner))).await?;
        let mut mallory = calm.stranger("mallory").await?;
        ban(&mut mallory).await?;
        calm.bears(async {
            let rooms = "<query xmlns='http://jabber.org/protocol/disco#items'>SET</query>";
            let seen = walk(&mut mallory, SERVICE, rooms).await?;
            ensure!(seen >= ROOMS, "{seen} rooms are shown and not {ROOMS}");
            let bans = "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='outcast'/>SET</query>";
            let seen = walk(&mut mallory, LAIR, bans).await?;
            ensure!(seen == BANS, "{seen} bans are shown and not {BANS}");
            Ok(())
        })
        .await
    });
}

/// Bans many, each with the longest reason there may be.
async fn ban(owner: &mut RawStream) -> Result<()> {
    let reason = "r".repeat(1_024);
    for part in 0..BANS / 100 {
        let mut items = String::new();
        for n in part * 100..(part + 1) * 100 {
            let _ = write!(items, "<item affiliation='outcast' jid='u{n}@x.lit'><reason>{reason}</reason></item>");
        }
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{items}</query>");
        owner.send(&format!("<iq type='set' to='{LAIR}' id='ban{part}'>{query}</iq>")).await?;
        let answer = owner.until(&format!("ban{part}'"), SOON).await?;
        ensure!(!answer.contains("type='error'"), "{answer}");
    }
    Ok(())
}

/// Asks for a list as one who knows nothing of pages, and then for what follows, to the end. Returns how many items came.
async fn walk(user: &mut RawStream, to: &str, query: &str) -> Result<usize> {
    let (mut seen, mut set) = (0, String::new());
    loop {
        let query = query.replace("SET", &set);
        user.send(&format!("<iq type='get' to='{to}' id='list{seen}'>{query}</iq>")).await?;
        let page = user.until("</iq>", SOON).await?;
        let items = page.matches("<item ").count();
        if items == 0 {
            return Ok(seen);
        }
        seen += items;
        let last = page.split_once("<last>").and_then(|(_, rest)| rest.split_once("</last>"));
        let (last, _) = last.with_context(|| format!("no last item in a page of {items}"))?;
        set = format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{last}</after></set>");
    }
}
