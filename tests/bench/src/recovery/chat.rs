//! The users of the hub and the ships, and the record of what they have written.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep, sleep_until};
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::files::noise;
use warren_testkit::site::Site;

use super::fleet::{ACCOUNT, Fleet, HUB, ROOMS, SLOW_SHIP};
use crate::fleet::user::User;
use crate::fleet::wait_until;

const FILE_BYTES: usize = 4000;
const USER_ROOM: &str = "plans";

/// The addresses of a room, by the index of each site that must hold all its messages.
pub type Room = BTreeMap<usize, String>;

pub struct Message {
    /// An index of [`Fleet::sites`].
    pub author: usize,
    /// An index of [`Chat::rooms`].
    pub room: usize,
    pub file_url: Option<String>,
}

pub fn file_content(number: usize) -> Vec<u8> {
    noise(FILE_BYTES, number as u64)
}

pub struct Chat {
    /// The hub's [`ROOMS`], and then a conversation and a user's room for each two ships.
    pub rooms: Vec<Room>,
    /// The text of a message starts with its index.
    pub messages: Vec<Message>,
    users: BTreeMap<usize, User>,
    interval: Duration,
    next_at: Instant,
    turn: usize,
}

impl Chat {
    /// Returns when each user is in all its rooms.
    pub async fn start(fleet: &Fleet) -> Result<Self> {
        let addresses = |room| fleet.sites.iter().map(|site| site.room(room)).enumerate().collect();
        let mut chat = Self {
            rooms: ROOMS.map(addresses).into(),
            messages: Vec::new(),
            users: BTreeMap::new(),
            interval: Duration::from_secs(1),
            next_at: Instant::now(),
            turn: 0,
        };
        let ships: Vec<_> = fleet.ships().collect();
        // Ships of both profiles own rooms.
        let pairs =
            ships.as_chunks::<2>().0.iter().enumerate().map(|(index, pair)| (pair[index % 2], pair[1 - index % 2]));
        let private = try_join_all(pairs.map(|(owner, guest)| start_private_rooms(fleet, owner, guest))).await?;
        chat.rooms.extend(private.into_iter().flatten());
        for site in fleet.ships().chain([HUB]) {
            chat.connect(fleet, site).await?;
        }
        fleet.announce(&format!("the users of {} ships have joined their rooms", ships.len()));
        Ok(chat)
    }

    pub async fn connect(&mut self, fleet: &Fleet, index: usize) -> Result<()> {
        let site = &fleet.sites[index];
        let mut client = site.login(ACCOUNT).await?;
        for room in ROOMS {
            wait_for_room(site, &site.room(room)).await?;
        }
        for room in self.rooms.iter().filter_map(|room| room.get(&index)) {
            client.join(room, site.name()).await?;
        }
        self.users.insert(index, User::new(client));
        Ok(())
    }

    /// Also begins a new round.
    pub fn disconnect(&mut self, site: usize) {
        self.users.remove(&site);
        self.turn = 0;
    }

    pub fn set_interval(&mut self, interval: Duration) {
        self.interval = interval;
        self.next_at = Instant::now();
    }

    /// Lets the users take turns in the hub's rooms. Those on `Slow` links come last in each round.
    pub async fn talk_for(&mut self, time: Duration) -> Result<()> {
        let mut authors: Vec<_> = self.users.keys().copied().collect();
        authors.sort_by_key(|site| site % 2 == SLOW_SHIP % 2);
        let end = Instant::now() + time;
        while self.next_at < end {
            sleep_until(self.next_at).await;
            let round = self.turn / self.users.len();
            let position = self.turn % self.users.len();
            self.say(authors[position], (round + position) % ROOMS.len())?;
            self.turn += 1;
            self.next_at += self.interval;
        }
        sleep_until(end).await;
        Ok(())
    }

    pub fn talk_on_every_site(&mut self) -> Result<()> {
        for author in self.users.keys().copied().collect::<Vec<_>>() {
            self.say(author, author % ROOMS.len())?;
        }
        Ok(())
    }

    /// Lets both members write in each conversation and user's room.
    pub fn talk_privately(&mut self) -> Result<()> {
        for room in ROOMS.len()..self.rooms.len() {
            for author in self.rooms[room].clone().into_keys() {
                self.say(author, room)?;
            }
        }
        Ok(())
    }

    /// Returns the number of the message.
    pub fn say(&mut self, author: usize, room: usize) -> Result<usize> {
        let number = self.messages.len();
        self.users[&author].say(&self.rooms[room][&author], number)?;
        self.messages.push(Message { author, room, file_url: None });
        Ok(number)
    }

    pub async fn post_files(&mut self, fleet: &Fleet, authors: &[usize]) -> Result<()> {
        for &author in authors {
            let number = self.messages.len();
            let room = number % ROOMS.len();
            let mut client = fleet.sites[author].login(ACCOUNT).await?;
            let url = fleet.sites[author].upload(&mut client, &format!("{number}.bin"), &file_content(number)).await?;
            client.close().await?;
            self.users[&author].post_file(&self.rooms[room][&author], number, &url)?;
            self.messages.push(Message { author, room, file_url: Some(url) });
        }
        Ok(())
    }

    pub fn times_received(&self, site: usize, number: usize) -> usize {
        self.users[&site].received().iter().filter(|received| **received == number).count()
    }

    pub fn has_received(&self, site: usize, number: usize) -> bool {
        self.users[&site].received().contains(&number)
    }

    pub fn describe(&self, fleet: &Fleet, number: usize) -> String {
        let Message { author, room, .. } = self.messages[number];
        format!("message {number} by {} in {}", fleet.sites[author].name(), self.rooms[room][&author])
    }
}

/// A join would create the room if it came before the copy.
async fn wait_for_room(site: &Site, room: &str) -> Result<()> {
    wait_until(&format!("{room} exists"), async || {
        let exists = site.run("rooms").await.out.contains(room);
        if !exists {
            sleep(Duration::from_secs(2)).await;
        }
        Ok(exists)
    })
    .await
}

async fn start_private_rooms(fleet: &Fleet, owner: usize, guest: usize) -> Result<[Room; 2]> {
    let here = &fleet.sites[owner];
    let there = &fleet.sites[guest];
    for site in [here, there] {
        wait_for_room(site, &site.room(ROOMS[0])).await?;
    }
    let invitee = format!("{ACCOUNT}@{}", there.domain);
    let mut client = here.login(ACCOUNT).await?;
    client.send(&format!("<message type='chat' to='{invitee}'><body>Hello</body></message>")).await?;
    let conversation = conversation_with(&mut client, &invitee).await?;
    let room = here.room(USER_ROOM);
    client.join(&room, here.name()).await?;
    client.send(&format!("<message to='{invitee}'><x xmlns='jabber:x:conference' jid='{room}'/></message>")).await?;
    let rooms = [
        Room::from([(owner, here.room(&conversation)), (guest, there.room(&conversation))]),
        Room::from([(guest, there.room(&room.replace('@', "%"))), (owner, room)]),
    ];
    for room in &rooms {
        wait_for_room(there, &room[&guest]).await?;
    }
    client.close().await?;
    Ok(rooms)
}

/// Returns the conversation's localpart, which is the same on all sites.
async fn conversation_with(client: &mut DirectClient, user: &str) -> Result<String> {
    let request = format!("<conversation xmlns='urn:warren:conversations:0' with='{user}'/>");
    let response = client.iq("set", None, &request).await?;
    let address = response.children().find_map(|child| child.attr("room")?.split_once('@'));
    Ok(address.with_context(|| format!("no conversation: {}", String::from(&response)))?.0.to_owned())
}
