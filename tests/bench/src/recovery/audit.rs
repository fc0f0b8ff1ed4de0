//! Compares what each site has stored, and what the ships' users have received, with what was written.

use std::time::Duration;

use anyhow::Result;
use tokio::time::{Instant, sleep};
use warren_testkit::site::Site;

use super::chat::{Chat, file_content};
use super::fleet::{ACCOUNT, Fleet, ROOMS};
use crate::fleet::user::stored_numbers;
use crate::{Bound, Limit};

const DELIVERY_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_secs(3);
const MAX_PRINTED_FAULTS: usize = 10;

/// Waits for the last deliveries, and prints the faults that remain.
pub async fn bounds(fleet: &Fleet, chat: &Chat) -> Result<[Bound; 2]> {
    let deadline = Instant::now() + DELIVERY_TIMEOUT;
    let mut faults = 0;
    let mut broken_rooms = 0;
    for site in &fleet.sites {
        faults += count_faults(deadline, async || missing_files(fleet, chat, site).await).await?;
    }
    // The hub's rooms come last, so that a late duplicate in them has had time to arrive.
    for (room, sites) in chat.rooms.iter().enumerate().rev() {
        let mut count = 0;
        for &site in sites.keys() {
            count += count_faults(deadline, async || Ok(message_faults(fleet, chat, room, site).await)).await?;
        }
        if room < ROOMS.len() {
            faults += count;
        } else {
            broken_rooms += u32::from(count > 0);
        }
    }
    fleet.announce("all sites are checked");
    let public = chat.messages.iter().filter(|message| message.room < ROOMS.len()).count();
    let files = chat.messages.iter().filter(|message| message.file_url.is_some()).count();
    Ok([
        Bound {
            label: "messages and files that a site lacks or has twice",
            ratio: faults.into(),
            limit: Limit::AtMost(0.0),
            figures: format!("of {public} messages and {files} files, on {} sites", fleet.sites.len()),
        },
        Bound {
            label: "conversations and users' rooms with such a fault",
            ratio: broken_rooms.into(),
            limit: Limit::AtMost(0.0),
            figures: format!("of {}, with {} messages", chat.rooms.len() - ROOMS.len(), chat.messages.len() - public),
        },
    ])
}

async fn count_faults(deadline: Instant, check: impl AsyncFn() -> Result<Vec<String>>) -> Result<u32> {
    loop {
        let faults = check().await?;
        if faults.is_empty() || Instant::now() >= deadline {
            for fault in faults.iter().take(MAX_PRINTED_FAULTS) {
                println!("{fault}");
            }
            if faults.len() > MAX_PRINTED_FAULTS {
                println!("and {} more there", faults.len() - MAX_PRINTED_FAULTS);
            }
            return Ok(faults.len().try_into()?);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn message_faults(fleet: &Fleet, chat: &Chat, room: usize, index: usize) -> Vec<String> {
    let site = &fleet.sites[index];
    let stored = match stored_numbers(site, &chat.rooms[room][&index]).await {
        Ok(numbers) => numbers,
        Err(error) => return vec![format!("{}: {error:#}", site.name())],
    };
    let mut faults = Vec::new();
    for (number, message) in chat.messages.iter().enumerate() {
        let copies = stored.iter().filter(|other| **other == number).count();
        if copies != usize::from(message.room == room) {
            faults.push(format!("{} has {copies} copies of {}", site.name(), chat.describe(fleet, number)));
        } else if message.room == room && fleet.ships().contains(&index) {
            let times = chat.times_received(index, number);
            if times != 1 {
                faults.push(format!("the user of {} got {} {times} times", site.name(), chat.describe(fleet, number)));
            }
        }
    }
    faults
}

/// Describes each file that the site does not serve with its original content.
pub async fn missing_files(fleet: &Fleet, chat: &Chat, site: &Site) -> Result<Vec<String>> {
    let browser = site.web_login(ACCOUNT).await?;
    let mut faults = Vec::new();
    for (number, message) in chat.messages.iter().enumerate() {
        let Some(url) = &message.file_url else { continue };
        // A browser's request does not make the site fetch the file.
        let response = browser.request("GET", url).await?;
        if response.body != file_content(number) {
            let message = chat.describe(fleet, number);
            faults.push(format!("{} lacks the file of {message} (status {})", site.name(), response.status));
        }
    }
    Ok(faults)
}
