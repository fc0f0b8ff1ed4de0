//! One person's web client: the same requests, in the same order and at the same intervals as `web-client/src/state`.
//!
//! It searches the text of stanzas instead of parsing them, to leave the CPU time to the node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use data_encoding::BASE64;
use futures::{SinkExt, StreamExt};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout, timeout_at};
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};
use warren_testkit::direct::{DOMAIN, SERVICE};
use warren_xmpp::ns::{self, WARREN_MEMBERS, WARREN_PEOPLE};

use super::ledger::Ledger;
use super::socket::WebSocket;
use super::{Office, Visit, site};

const TICK: Duration = Duration::from_secs(2);
const SITES_INTERVAL: Duration = Duration::from_secs(15);
const MEMBERS_INTERVAL: Duration = Duration::from_mins(1);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(36);
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const CAPS: &str = "http://jabber.org/protocol/caps";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";
const DISPLAYED: &str = "urn:xmpp:mds:displayed:0";
const PREFERENCES: &str = "urn:warren:web-client:0";
/// The `queryid` of the archive queries for missed messages.
const MISSED: &str = "missed";
const CAPS_HASH: &str = "z0bBWmnu7JzIoUUXzFHLc6AWH3A=";

/// What a person does.
pub enum Action {
    /// Writes to the room with this index.
    Write(u32),
    /// Scrolls the open room, which changes its read position.
    Scroll,
    /// Closes the connection, and opens another one.
    Reconnect,
}

/// Connects until all rooms are ready, and then chats. Ends with the connection, unless the node or the person has asked
/// for a new one, or the visit is [`Visit::Resilient`].
pub async fn run(office: Arc<Office>, person: u32, mut keyboard: UnboundedReceiver<Action>) {
    let mut is_return = office.visit == Visit::Return;
    let mut ledger = (office.visit == Visit::Resilient).then(Ledger::default);
    let mut permit = Some(office.arrivals.acquire().await);
    let mut previous_socket = None;
    loop {
        let received = Arc::new(AtomicUsize::new(0));
        let mut backoff = Duration::from_millis(250);
        let mut browser = loop {
            match Box::pin(Browser::start(&office, person, is_return, ledger.as_mut(), received.clone())).await {
                Ok(browser) => break browser,
                Err(error) => *office.tally().retries.entry(format!("{:.200}", error.to_string())).or_default() += 1,
            }
            sleep(backoff * (50 + person % 50) / 100).await;
            backoff = (backoff * 2).min(Duration::from_secs(3));
        };
        drop(permit.take());
        drop(previous_socket.take());
        office.tally().ready_bytes.push(received.load(Ordering::Relaxed).try_into().unwrap_or(u32::MAX));
        office.tally().chatting += 1;
        let result = browser.chat(&mut keyboard).await;
        office.tally().chatting -= 1;
        match result {
            Err(error) if office.visit == Visit::Resilient && !error.to_string().ends_with(": reconnect") => {
                *office.tally().faults.lost_connections.entry(format!("{:.200}", error.to_string())).or_default() += 1;
                is_return = true;
            }
            Err(error) if !error.to_string().ends_with(": reconnect") => {
                office.tally().lost = Some(format!("{error:#}"));
                return;
            }
            // A person who closed the only connection would really leave the rooms.
            Ok(()) if office.visit == Visit::Resilient => {
                previous_socket = Some(browser.socket);
                is_return = true;
            }
            _ => is_return = true,
        }
    }
}

struct Browser<'a> {
    office: &'a Office,
    person: u32,
    is_return: bool,
    ledger: Option<&'a mut Ledger>,
    /// The connection has fetched the messages that the earlier ones missed.
    has_caught_up: bool,
    socket: WebSocket,
    rooms: Vec<String>,
    /// The room on the screen.
    open_room: String,
    /// The unanswered requests by id, and the unanswered joins by room.
    pending: BTreeMap<String, String>,
    /// The keys of `pending` at the last poll of the sites.
    earlier_pending: BTreeSet<String>,
    /// The keys of `pending` that count as unanswered.
    overdue: BTreeSet<String>,
    next_id: u32,
    authors: BTreeSet<String>,
    unpublished_position: Option<String>,
    /// When the list of people was last read, when it is read next, and how many were present.
    members_read_at: Instant,
    members_due: Instant,
    present: u32,
}

impl<'a> Browser<'a> {
    async fn start(
        office: &'a Office,
        person: u32,
        is_return: bool,
        ledger: Option<&'a mut Ledger>,
        received: Arc<AtomicUsize>,
    ) -> Result<Self> {
        let rooms: Vec<_> =
            site::rooms_of(person, office.people).iter().map(|room| format!("{room}@{SERVICE}")).collect();
        let mut browser = Self {
            office,
            person,
            is_return,
            ledger,
            has_caught_up: false,
            socket: timeout(LOGIN_TIMEOUT, office.connector.connect(person, received))
                .await
                .context("no connection in time")??,
            open_room: rooms[person as usize % rooms.len()].clone(),
            rooms,
            pending: BTreeMap::new(),
            earlier_pending: BTreeSet::new(),
            overdue: BTreeSet::new(),
            next_id: 0,
            authors: BTreeSet::new(),
            unpublished_position: None,
            members_read_at: Instant::now(),
            members_due: Instant::now(),
            present: 0,
        };
        timeout(LOGIN_TIMEOUT, browser.log_in()).await.context("no login in time")??;
        browser.enter_rooms().await?;
        browser.catch_up().await?;
        browser.show_open_room().await?;
        Ok(browser)
    }

    async fn log_in(&mut self) -> Result<()> {
        let open = format!("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='{DOMAIN}' version='1.0'/>");
        let secret = format!("\0{}\0{}", site::user_name(self.person), site::session_token(self.person));
        let auth = format!(
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{}</auth>",
            BASE64.encode(secret.as_bytes())
        );
        for (request, response) in [(&open, "<mechanisms"), (&auth, "<success"), (&open, "<bind")] {
            self.send(request).await?;
            while !self.read().await?.contains(response) {}
        }
        self.request("set", "", "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>web</resource></bind>")
            .await?;
        self.await_responses().await
    }

    async fn enter_rooms(&mut self) -> Result<()> {
        for node in [BOOKMARKS, DISPLAYED] {
            self.request("get", "", &format!("<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>")).await?;
        }
        if !self.is_return {
            self.request(
                "get",
                "",
                &format!("<query xmlns='jabber:iq:private'><preferences xmlns='{PREFERENCES}'/></query>"),
            )
            .await?;
        }
        self.await_responses().await?;
        let caps = format!("<c xmlns='{CAPS}' hash='sha-1' node='{PREFERENCES}' ver='{CAPS_HASH}'/>");
        self.send(&format!("<presence xmlns='jabber:client'>{caps}</presence>")).await?;
        if !self.is_return {
            self.count_unread().await?;
        }
        for room in self.rooms.clone() {
            let join = format!(
                "<presence xmlns='jabber:client' to='{room}/{}' id='{room}'><x xmlns='{}'><history maxstanzas='0'/>\
                 <presence-on-request xmlns='{WARREN_MEMBERS}'/><typing-on-watch xmlns='{WARREN_MEMBERS}'/>\
                 <stay-listed xmlns='{WARREN_MEMBERS}'/></x></presence>",
                site::display_name(self.person),
                ns::MUC
            );
            self.send(&join).await?;
            self.pending.insert(room, join);
        }
        self.await_responses().await?;
        self.count_unread().await
    }

    async fn count_unread(&mut self) -> Result<()> {
        let request = format!("<unread xmlns='{}' nick='{}'/>", ns::WARREN_UNREAD, site::display_name(self.person));
        for room in self.rooms.clone() {
            self.request("get", &room, &request).await?;
        }
        self.await_responses().await
    }

    /// Reads each room's archive from the last message that arrived, and repeats the own messages that it lacks.
    async fn catch_up(&mut self) -> Result<()> {
        if self.is_return
            && let Some(newest) = self.ledger.as_ref().map(|ledger| ledger.newest.clone())
        {
            for room in self.rooms.clone() {
                let after = newest.get(&room).map_or_default(|id| format!("<after>{id}</after>"));
                let page = format!("<set xmlns='{}'><max>50</max>{after}</set>", ns::RSM);
                self.request("set", &room, &format!("<query xmlns='{}' queryid='{MISSED}'>{page}</query>", ns::MAM))
                    .await?;
            }
            self.await_responses().await?;
            let unconfirmed: Vec<_> =
                self.ledger.iter().flat_map(|ledger| ledger.unconfirmed.values().cloned()).collect();
            for message in unconfirmed {
                self.send(&message).await?;
            }
        }
        self.has_caught_up = true;
        Ok(())
    }

    async fn show_open_room(&mut self) -> Result<()> {
        let room = self.open_room.clone();
        self.request("get", &room, &format!("<query xmlns='{}'/>", ns::DISCO_INFO)).await?;
        let page = format!("<set xmlns='{}'><max>50</max><before/></set>", ns::RSM);
        self.request("set", &room, &format!("<query xmlns='{}'>{page}</query>", ns::MAM)).await?;
        self.request("get", "", &format!("<sites xmlns='{WARREN_PEOPLE}'/>")).await?;
        self.read_sites().await?;
        self.read_members().await?;
        self.await_responses().await
    }

    async fn read_sites(&mut self) -> Result<()> {
        self.request("get", &self.open_room.clone(), &format!("<sites xmlns='{}'/>", ns::WARREN_SITES)).await
    }

    async fn read_members(&mut self) -> Result<()> {
        self.members_read_at = Instant::now();
        self.members_due = self.members_read_at + MEMBERS_INTERVAL.max(self.members_interval());
        let nicks: String = self.authors.iter().flat_map(|nick| ["<nick>", nick, "</nick>"]).collect();
        let request =
            format!("<members xmlns='{WARREN_MEMBERS}' watch='true' max='{}'>{nicks}</members>", self.authors.len());
        self.request("get", &self.open_room.clone(), &request).await
    }

    fn members_interval(&self) -> Duration {
        Duration::from_millis(300) + Duration::from_millis(10) * self.present
    }

    /// Returns when the person reconnects.
    async fn chat(&mut self, keyboard: &mut UnboundedReceiver<Action>) -> Result<()> {
        let mut ticks = interval_at(Instant::now() + TICK * (self.person % 100) / 100, TICK);
        let mut site_polls = interval_at(Instant::now() + SITES_INTERVAL, SITES_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            tokio::select! {
                stanza = self.read() => self.handle(&stanza?).await?,
                Some(action) = keyboard.recv() => match action {
                    Action::Write(room) => self.write_to(room).await?,
                    Action::Scroll => self.unpublished_position = Some(format!("{:020}", self.office.epoch.elapsed().as_micros())),
                    Action::Reconnect => return Ok(()),
                },
                _ = site_polls.tick() => {
                    self.count_unanswered();
                    self.read_sites().await?;
                }
                _ = ticks.tick() => self.tick().await?,
            }
        }
    }

    /// Counts the requests that have been pending for at least [`SITES_INTERVAL`], until their responses arrive.
    fn count_unanswered(&mut self) {
        for (id, request) in self.earlier_pending.iter().filter_map(|id| self.pending.get_key_value(id)) {
            if self.overdue.insert(id.clone()) {
                *self.office.tally().faults.unanswered.entry(namespace_of(request)).or_default() += 1;
            }
        }
        self.earlier_pending = self.pending.keys().cloned().collect();
    }

    async fn tick(&mut self) -> Result<()> {
        if self.members_due <= Instant::now() {
            self.read_members().await?;
        }
        let Some(id) = self.unpublished_position.take() else { return Ok(()) };
        let room = &self.open_room;
        let publish = format!(
            "<pubsub xmlns='{PUBSUB}'><publish node='{DISPLAYED}'><item id='{room}'><displayed xmlns='{DISPLAYED}'>\
             <stanza-id xmlns='{}' by='{room}' id='{id}'/></displayed></item></publish></pubsub>",
            ns::SID
        );
        self.request("set", "", &publish).await
    }

    async fn write_to(&mut self, room: u32) -> Result<()> {
        let head = format!("<message xmlns='jabber:client' type='groupchat' to='{}'", self.rooms[room as usize]);
        let now = self.office.epoch.elapsed().as_micros();
        let body = format!("<body>{now} Shall we move the review to Thursday afternoon?</body>");
        let message = format!("{head} id='m{now}'>{body}<origin-id xmlns='{}' id='m{now}'/></message>", ns::SID);
        if let Some(ledger) = &mut self.ledger {
            ledger.unconfirmed.insert(now, message.clone());
        }
        self.send(&format!("{head}><composing xmlns='{}'/></message>", ns::CHAT_STATES)).await?;
        self.send(&message).await?;
        self.send(&format!("{head}><active xmlns='{}'/></message>", ns::CHAT_STATES)).await
    }

    async fn await_responses(&mut self) -> Result<()> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        while let Some(request) = self.pending.values().next().cloned() {
            let stanza =
                timeout_at(deadline, self.read()).await.with_context(|| format!("no response to {request}"))??;
            self.handle(&stanza).await?;
        }
        Ok(())
    }

    async fn handle(&mut self, stanza: &str) -> Result<()> {
        let head = between(stanza, "<", '>');
        let id = attr(head, " id='");
        if let Some(request) = self.overdue.take(id).and_then(|id| self.pending.get(&id)) {
            let faults = &mut self.office.tally().faults;
            faults.unanswered.entry(namespace_of(request)).and_modify(|count| *count = count.saturating_sub(1));
            faults.late_responses += 1;
        }
        match attr(head, " type='") {
            "error" => self.handle_error(id, stanza).await?,
            "result" => {
                self.office.tally().stored_positions += u32::from(stanza.contains("<publish"));
                if self.pending.remove(id).is_some_and(|request| request.contains(BOOKMARKS)) {
                    ensure!(self.rooms.iter().all(|room| stanza.contains(room)), "a bookmark is missing");
                }
                if let Ok(present) = attr(stanza, " present='").parse() {
                    self.present = present;
                    if let Some(ledger) = &mut self.ledger {
                        ledger.count_present(present, &mut self.office.tally().faults);
                    }
                }
            }
            "get" => self.answer(id, stanza).await?,
            "headline" if stanza.contains("<changed") => {
                self.members_due = self.members_read_at + self.members_interval();
            }
            "groupchat" if stanza.contains("<subject") => drop(self.pending.remove(attr(head, " from='"))),
            "groupchat" if stanza.contains("<body>") => self.show_message(attr(head, " from='"), stanza).await?,
            "" if attr(stanza, " queryid='") == MISSED => {
                let id = attr(between(stanza, "<result", '>'), " id='");
                self.record_message(attr(head, " from='"), id, stanza, false)?;
            }
            _ => {}
        }
        Ok(())
    }

    async fn handle_error(&mut self, id: &str, stanza: &str) -> Result<()> {
        let error = stanza.split_once("<error").map_or(stanza, |(_, error)| error);
        match self.pending.remove(id) {
            // A person who has read nothing has no read positions.
            Some(request) if request.contains(DISPLAYED) && error.contains("item-not-found") => Ok(()),
            Some(request) if attr(error, " type='") == "wait" => {
                if self.ledger.is_some() {
                    self.office.tally().faults.temporary_errors += 1;
                } else {
                    *self.office.tally().retries.entry(between(error, "<text", '<').to_owned()).or_default() += 1;
                }
                sleep(TICK).await;
                self.send(&request).await?;
                self.pending.insert(id.to_owned(), request);
                Ok(())
            }
            _ => bail!("the node has refused a stanza:{error}"),
        }
    }

    /// Responds to a ping, or to the query for the client's capabilities.
    async fn answer(&mut self, id: &str, request: &str) -> Result<()> {
        let mut payload = String::new();
        if request.contains(ns::DISCO_INFO) {
            let subscriptions = [BOOKMARKS, DISPLAYED].map(|node| format!("{node}+notify"));
            let features =
                [CAPS, ns::CHAT_STATES, ns::DISCO_INFO, ns::MUC, &subscriptions[0], &subscriptions[1], ns::PING];
            payload = format!(
                "<query xmlns='{}' node='{}'><identity category='client' type='web' name='Warren'/>{}</query>",
                ns::DISCO_INFO,
                attr(request, " node='"),
                features.map(|feature| format!("<feature var='{feature}'/>")).concat()
            );
        }
        let to = to_attribute(attr(request, " from='"));
        self.send(&format!("<iq xmlns='jabber:client' type='result' id='{id}'{to}>{payload}</iq>")).await
    }

    /// A message that is not live comes from the archive.
    fn record_message(&mut self, room: &str, id: &str, stanza: &str, is_live: bool) -> Result<()> {
        let sent: u64 = between(stanza, "<body>", ' ').parse()?;
        let mut tally = self.office.tally();
        if let Some(ledger) = &mut self.ledger {
            if self.has_caught_up || !is_live {
                ledger.newest.insert(room.to_owned(), id.to_owned());
            }
            if !ledger.record(sent.into(), id, is_live, &mut tally.faults) {
                return Ok(());
            }
        }
        let delay = self.office.epoch.elapsed().saturating_sub(Duration::from_micros(sent));
        if room == self.rooms[site::COMMON_ROOM as usize] {
            tally.common_delays.push(delay);
        } else {
            tally.team_delays.push(delay);
        }
        Ok(())
    }

    async fn show_message(&mut self, from: &str, stanza: &str) -> Result<()> {
        let (room, nick) = from.split_once('/').with_context(|| format!("an unexpected notice: {stanza}"))?;
        let id = attr(between(stanza, "<stanza-id", '>'), " id='");
        self.record_message(room, id, stanza, true)?;
        if room != self.open_room {
            return Ok(());
        }
        self.unpublished_position = Some(id.to_owned());
        if self.authors.insert(nick.to_owned()) {
            self.request("get", room, &format!("<members xmlns='{WARREN_MEMBERS}'><nick>{nick}</nick></members>"))
                .await?;
            let author = attr(between(stanza, "<author", '>'), " jid='");
            self.request("get", "", &format!("<people xmlns='{WARREN_PEOPLE}'><person jid='{author}'/></people>"))
                .await?;
        }
        Ok(())
    }

    /// An empty `to` addresses the account.
    async fn request(&mut self, type_: &str, to: &str, payload: &str) -> Result<()> {
        self.next_id += 1;
        let id = format!("r{}", self.next_id);
        let request = format!("<iq xmlns='jabber:client' type='{type_}' id='{id}'{}>{payload}</iq>", to_attribute(to));
        self.send(&request).await?;
        self.pending.insert(id, request);
        Ok(())
    }

    async fn send(&mut self, xml: &str) -> Result<()> {
        Ok(self.socket.send(Message::text(xml)).await?)
    }

    /// Cancel-safe.
    async fn read(&mut self) -> Result<Utf8Bytes> {
        let text = self.socket.next().await.context("the node has closed the connection")??.into_text()?;
        ensure!(
            !text.starts_with("<stream:error") && !text.starts_with("<failure"),
            "{}",
            between(&text, "<text", '<')
        );
        Ok(text)
    }
}

/// The text after the first `start`, up to `end`. Empty if there is none.
fn between<'a>(text: &'a str, start: &str, end: char) -> &'a str {
    text.split_once(start).and_then(|(_, rest)| rest.split(end).next()).unwrap_or_default()
}

fn attr<'a>(text: &'a str, start: &str) -> &'a str {
    between(text, start, '\'')
}

fn namespace_of(request: &str) -> String {
    request.split_once('>').map_or("", |(_, payload)| attr(payload, " xmlns='")).to_owned()
}

fn to_attribute(to: &str) -> String {
    if to.is_empty() { String::new() } else { format!(" to='{to}'") }
}
