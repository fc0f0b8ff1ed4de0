//! A crowd of direct users who chat while nodes fail. Like a real client, each user reconnects to any node that
//! responds, rejoins its room and fetches the messages that it missed from the archive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use minidom::Element;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};
use xmpp_parsers::ns;

use super::{Connector, DirectClient};
use crate::peers::user::has_status;
use crate::peers::xml::{body_of, error_of};

/// How long the crowd waits for its users. It is generous because of busy machines.
const TIMEOUT: Duration = Duration::from_mins(1);
/// A user gives up on a node that has not logged it in within this time.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// A user reconnects if it has not joined and caught up within this time. The response to an archive query is lost if
/// the room's owner fails at that moment.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The users and rooms of a [`Crowd`].
#[derive(Clone, Debug)]
pub struct CrowdConfig {
    /// One connector for each node, or a single one for a load balancer. The users start evenly spread.
    pub connectors: Vec<Connector>,
    /// The accounts' names, which are also their nicknames.
    pub accounts: Vec<String>,
    /// The password of every account.
    pub password: String,
    /// The rooms, over which the users are evenly spread. They must be empty, and must retain all messages of the test.
    pub rooms: Vec<String>,
    /// The number of messages that all users together send in a second.
    pub messages_per_second: u32,
}

/// What one user has seen.
#[derive(Debug, Default)]
struct Screen {
    /// The stanza id and the body of each message, in the order of display.
    messages: Vec<(String, String)>,
    /// The occupants that the user has seen leave.
    leaves: Vec<String>,
    /// The messages of the current connection that the room has not reflected yet.
    unconfirmed: BTreeSet<String>,
    /// The user is in its room, and has caught up.
    is_online: bool,
    /// The time from each lost connection until the user had caught up.
    outages: Vec<Duration>,
    /// Why the last connection ended.
    last_error: String,
}

type SharedScreen = Arc<Mutex<Screen>>;

fn lock(screen: &SharedScreen) -> MutexGuard<'_, Screen> {
    screen.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The running users. They disconnect when this value is dropped.
#[derive(Debug)]
pub struct Crowd {
    config: Arc<CrowdConfig>,
    screens: Vec<SharedScreen>,
    chatting: watch::Sender<bool>,
    _users: JoinSet<()>,
}

impl Crowd {
    /// Joins all users to their rooms, and then lets them chat until [`Crowd::finish`].
    pub async fn start(config: CrowdConfig) -> Result<Self> {
        let (config, chatting, mut users) = (Arc::new(config), watch::Sender::new(false), JoinSet::new());
        let screens: Vec<SharedScreen> = config.accounts.iter().map(|_| Arc::default()).collect();
        for (index, screen) in screens.iter().enumerate() {
            let user =
                User { config: config.clone(), index, screen: screen.clone(), chatting: chatting.subscribe(), sent: 0 };
            users.spawn(user.run());
        }
        let crowd = Self { config, screens, chatting, _users: users };
        crowd.wait_until_online().await?;
        crowd.chatting.send_replace(true);
        Ok(crowd)
    }

    /// Waits until every user is in its room, and has then received a further message if the crowd is chatting.
    pub async fn wait_until_online(&self) -> Result<()> {
        self.wait_for("is offline", |_, screen| screen.is_online).await?;
        if *self.chatting.borrow() {
            let before: Vec<_> = self.screens.iter().map(|screen| lock(screen).messages.len()).collect();
            self.wait_for("receives nothing", |index, screen| {
                screen.is_online && screen.messages.len() > before[index]
            })
            .await?;
        }
        Ok(())
    }

    /// Removes and returns the time that each reconnect has taken, from the loss of the connection until the user had
    /// caught up.
    pub fn take_reconnect_times(&self) -> Vec<Duration> {
        self.screens.iter().flat_map(|screen| std::mem::take(&mut lock(screen).outages)).collect()
    }

    /// Stops the chat and checks the screens. No user may have seen a leave. Each message that was sent on a connection
    /// that is still open must be confirmed. Each screen must equal the room's archive, which must have no duplicates.
    /// Returns the number of messages in all rooms.
    pub async fn finish(self) -> Result<usize> {
        self.chatting.send_replace(false);
        self.wait_for("has unconfirmed messages", |_, screen| screen.is_online && screen.unconfirmed.is_empty())
            .await?;
        let mut reader = self.config.connectors[0].login(&self.config.accounts[0], &self.config.password).await?;
        let mut archives = BTreeMap::new();
        for room in &self.config.rooms {
            let archive = read_archive(&mut reader, room, None, &mut Vec::new()).await?;
            let bodies: BTreeSet<_> = archive.iter().map(|(_, body)| body).collect();
            ensure!(!archive.is_empty() && bodies.len() == archive.len(), "{room} is empty or has a message twice");
            archives.insert(room, archive);
        }
        let archive = |index: usize| &archives[self.config.room_of(index)];
        let has_last =
            |index, screen: &Screen| screen.messages.iter().any(|shown| Some(shown) == archive(index).last());
        self.wait_for("lacks the last message", has_last).await?;
        for (index, (name, screen)) in self.config.accounts.iter().zip(&self.screens).enumerate() {
            let (screen, archive) = (lock(screen), archive(index));
            ensure!(screen.leaves.is_empty(), "{name} has seen these leaves: {:?}", screen.leaves);
            let length = screen.messages.len().max(archive.len());
            if let Some(at) = (0..length).find(|at| screen.messages.get(*at) != archive.get(*at)) {
                let (shown, stored) = (screen.messages.get(at), archive.get(at));
                bail!("message {at} on the screen of {name} is {shown:?}, but the archive has {stored:?}");
            }
        }
        Ok(archives.values().map(Vec::len).sum())
    }

    async fn wait_for(&self, failure: &str, condition: impl Fn(usize, &Screen) -> bool) -> Result<()> {
        let until = Instant::now() + TIMEOUT;
        for (index, (name, screen)) in self.config.accounts.iter().zip(&self.screens).enumerate() {
            while !condition(index, &lock(screen)) {
                ensure!(Instant::now() < until, "{name} {failure}; its last error: {}", lock(screen).last_error);
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

impl CrowdConfig {
    fn room_of(&self, user: usize) -> &String {
        &self.rooms[user % self.rooms.len()]
    }
}

/// One user of the crowd.
struct User {
    config: Arc<CrowdConfig>,
    index: usize,
    screen: SharedScreen,
    chatting: watch::Receiver<bool>,
    sent: u64,
}

impl User {
    async fn run(mut self) {
        let mut lost_at = None;
        // The users of one room start on different nodes.
        for attempt in self.index / self.config.rooms.len()..usize::MAX {
            let connector = self.config.connectors[attempt % self.config.connectors.len()].clone();
            let Err(error) = self.connect_and_chat(&connector, &mut lost_at).await;
            let was_online = {
                let mut screen = lock(&self.screen);
                screen.last_error = format!("{error:#}");
                screen.unconfirmed.clear();
                std::mem::take(&mut screen.is_online)
            };
            if was_online {
                lost_at = Some(Instant::now());
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn connect_and_chat(
        &mut self,
        connector: &Connector,
        lost_at: &mut Option<Instant>,
    ) -> Result<std::convert::Infallible> {
        let config = self.config.clone();
        let (name, room) = (&config.accounts[self.index], config.room_of(self.index));
        let mut client = timeout(LOGIN_TIMEOUT, connector.login(name, &config.password)).await??;
        timeout(CATCH_UP_TIMEOUT, self.join_and_catch_up(&mut client, name, room))
            .await
            .context("cannot catch up")??;
        {
            let mut screen = lock(&self.screen);
            screen.is_online = true;
            screen.outages.extend(lost_at.take().map(|at| at.elapsed()));
        }
        let users = u32::try_from(config.accounts.len())?;
        let period = Duration::from_secs(1) * users / config.messages_per_second;
        let mut ticks = interval_at(Instant::now() + period * u32::try_from(self.index)? / users, period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut is_in_join_response = false;
        loop {
            tokio::select! {
                stanza = client.recv(Duration::from_hours(1)) => {
                    let stanza = stanza?.context("the connection has ended")?;
                    // A room's next owner may repeat the response to a join, with a history that overlaps the screen.
                    is_in_join_response = (is_in_join_response || has_status(&stanza, "110")) && !is_subject(&stanza);
                    self.display(&stanza, is_in_join_response);
                }
                _ = ticks.tick() => if *self.chatting.borrow() {
                    self.sent += 1;
                    let body = format!("{name} {}", self.sent);
                    lock(&self.screen).unconfirmed.insert(body.clone());
                    client.send_groupchat(room, &body).await?;
                },
            }
        }
    }

    async fn join_and_catch_up(&self, client: &mut DirectClient, name: &str, room: &str) -> Result<()> {
        let x = format!("<x xmlns='{}'><history maxstanzas='0'/></x>", ns::MUC);
        client.send(&format!("<presence to='{room}/{name}'>{x}</presence>")).await?;
        loop {
            let stanza = client.recv(CATCH_UP_TIMEOUT).await?.context("the connection has ended")?;
            ensure!(error_of(&stanza).is_none(), "cannot join: {}", String::from(&stanza));
            if is_subject(&stanza) {
                break;
            }
        }
        let (last, mut live) = (lock(&self.screen).messages.last().map(|(id, _)| id.clone()), Vec::new());
        let missed = read_archive(client, room, last, &mut live).await?;
        lock(&self.screen).messages.extend(missed);
        // The archive overlaps with the messages that have arrived since the join.
        for stanza in &live {
            self.display(stanza, true);
        }
        Ok(())
    }

    /// Adds a stanza to the screen. With `may_overlap`, a message that is already there is skipped.
    fn display(&self, stanza: &Element, may_overlap: bool) {
        let mut screen = lock(&self.screen);
        let from = stanza.attr("from").unwrap_or_default();
        if stanza.name() == "presence" && stanza.attr("type") == Some("unavailable") && from.contains('/') {
            screen.leaves.push(from.to_owned());
        }
        let id = stanza.get_child("stanza-id", ns::SID).and_then(|id| id.attr("id"));
        let (Some(id), Some(body)) = (id, body_of(stanza)) else { return };
        screen.unconfirmed.remove(&body);
        if !may_overlap || screen.messages.iter().rev().all(|(shown, _)| shown != id) {
            screen.messages.push((id.to_owned(), body));
        }
    }
}

/// Whether the stanza is the room's subject, which ends the response to a join.
fn is_subject(stanza: &Element) -> bool {
    stanza.has_child("subject", ns::JABBER_CLIENT)
}

/// Returns the id and the body of each archived message after the id `after`. Other stanzas are appended to `live`.
pub async fn read_archive(
    client: &mut DirectClient,
    room: &str,
    mut after: Option<String>,
    live: &mut Vec<Element>,
) -> Result<Vec<(String, String)>> {
    let mut messages = Vec::new();
    loop {
        let position = after.as_ref().map_or_default(|id| format!("<after>{id}</after>"));
        let query =
            format!("<query xmlns='{}'><set xmlns='{}'><max>250</max>{position}</set></query>", ns::MAM, ns::RSM);
        client.send(&format!("<iq type='set' id='archive' to='{room}'>{query}</iq>")).await?;
        let response = loop {
            let stanza = client.recv(TIMEOUT).await?.context("the connection has ended")?;
            if stanza.name() == "iq" {
                break stanza;
            }
            let Some(result) = stanza.get_child("result", ns::MAM) else {
                live.push(stanza);
                continue;
            };
            after = result.attr("id").map(str::to_owned);
            let message =
                result.get_child("forwarded", ns::FORWARD).and_then(|it| it.get_child("message", ns::JABBER_CLIENT));
            messages.extend(after.clone().zip(message.and_then(body_of)));
        };
        let fin = response.get_child("fin", ns::MAM).with_context(|| String::from(&response))?;
        if fin.attr("complete") == Some("true") {
            return Ok(messages);
        }
    }
}
