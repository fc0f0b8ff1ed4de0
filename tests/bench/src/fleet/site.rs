//! The sites of the fleet, which have default limits and timers, and list no people.

use anyhow::{Context, Result};
use warren_testkit::direct::DirectClient;
use warren_testkit::site::{SERVICE_FILE, SHAREABLE, Site};

use super::user::User;
use super::wait_until;

pub const USERS: [&str; 10] = ["amara", "bjorn", "chen", "dmitri", "elena", "farid", "grace", "hiro", "ines", "jonas"];
/// An account that is in no room.
pub const VISITOR: &str = "visitor";

/// Prepares a site that declares `rooms` and has no peers.
pub async fn prepare(name: &str, rooms: &[&str]) -> Site {
    let domain: &str = format!("{name}.fleet.example").leak();
    let mut site = Site::empty(domain).await.for_benchmark();
    site.flags.push("--http=off".to_owned());
    let service = format!(
        "apiVersion: warren.chat/v1alpha1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: rooms.{domain}
  homeDomains: [{domain}]
  transport: {{s2s: {{}}}}
  clients: {{domain: {domain}, requireTls: false, accountsSecretRef: {{name: accounts, key: all}}}}
"
    );
    site.write(SERVICE_FILE, &service);
    site.declare_accounts(&[&USERS[..], &[VISITOR]].concat());
    for room in rooms {
        site.declare_room(room, SHAREABLE);
    }
    site
}

pub async fn start(name: &str, rooms: &[&str]) -> Site {
    let mut site = prepare(name, rooms).await;
    site.start().await;
    site
}

/// Logs all users in and sends their joins, as soon as the site has the rooms.
pub async fn join_users(site: &Site, rooms: &[&str]) -> Result<Vec<User>> {
    wait_for_people(site, rooms, 0).await?;
    let mut users = Vec::new();
    for account in USERS {
        let user = User::new(site.login(account).await?);
        for room in rooms {
            user.join(&site.room(room), &format!("{account} {}", site.name()))?;
        }
        users.push(user);
    }
    Ok(users)
}

/// Waits until each room exists and reports at least `count` people.
pub async fn wait_for_people(site: &Site, rooms: &[&str], count: usize) -> Result<()> {
    let mut client = site.login(VISITOR).await?;
    for room in rooms.iter().map(|room| site.room(room)) {
        let is_full = async || Ok(count_people(&mut client, &room).await? >= Some(count));
        wait_until(&format!("{room} has {count} people"), is_full).await.with_context(|| site.node().report())?;
    }
    Ok(())
}

async fn count_people(client: &mut DirectClient, room: &str) -> Result<Option<usize>> {
    let result = client.iq("get", Some(room), "<query xmlns='http://jabber.org/protocol/disco#info'/>").await?;
    let form = result.children().find_map(|query| query.get_child("x", "jabber:x:data"));
    let field = form.and_then(|form| form.children().find(|field| field.attr("var") == Some("muc#roominfo_occupants")));
    Ok(field.and_then(|field| field.children().next()?.text().parse().ok()))
}
