//! A user who records the numbered messages that arrive. It scans its stream without parsing, because a thousand of
//! them share the machine with the nodes.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use warren_testkit::direct::DirectClient;
use warren_testkit::node::log;
use warren_testkit::site::Site;

/// The user answers no pings, so it sends whitespace to stay connected.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);

pub struct User {
    output: mpsc::UnboundedSender<String>,
    received: watch::Receiver<Vec<usize>>,
    status: watch::Sender<StatusRequests>,
}

/// Requests the delivery status of the user's own messages in one room.
#[derive(Default)]
struct StatusRequests {
    room: Option<String>,
    /// The `id` attribute of the user's last message, and whether the current stanza has it.
    last_id: String,
    is_own: bool,
    /// The messages in the current notification, or `None` once it has turned out to be incomplete.
    items: Option<u32>,
    stored_everywhere: u32,
}

impl StatusRequests {
    /// Returns the request that a tag calls for.
    fn scan(&mut self, tag: &[u8]) -> Option<String> {
        let room = self.room.as_ref()?;
        let tag = str::from_utf8(tag).ok()?;
        match tag.split([' ', '>']).next()? {
            "message" => self.is_own = tag.contains(&format!(" id='{}'", self.last_id)),
            "stanza-id" if self.is_own => {
                let (id, _) = tag.split_once(" id='")?.1.split_once('\'')?;
                let request = format!("<delivery xmlns='urn:warren:delivery:0'><item id='{id}'/></delivery>");
                return Some(format!("<iq type='get' id='status' to='{room}'>{request}</iq>"));
            }
            "delivery" => self.items = (!tag.contains("partial")).then_some(0),
            "item" => self.items = self.items.map(|items| items + 1),
            "site" if !tag.contains("state='stored'") => self.items = None,
            "/delivery" => self.stored_everywhere += self.items.take().unwrap_or(0),
            _ => {}
        }
        None
    }
}

/// The number of a message that [`User::say`] has sent.
fn message_number(text: &str) -> Option<usize> {
    text.strip_prefix("Report ")?.split_once(':')?.0.parse().ok()
}

/// The sorted numbers of the messages that a site has stored in a room.
pub async fn stored_numbers(site: &Site, room: &str) -> Result<Vec<usize>> {
    let entries = log(room, &site.store).await?;
    let mut numbers: Vec<_> = entries.iter().filter_map(|entry| message_number(entry.body.as_ref()?)).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

impl User {
    pub fn new(client: DirectClient) -> Self {
        let (reader, mut writer) = tokio::io::split(client.into_socket());
        let (recorder, received) = watch::channel(Vec::new());
        let (output, mut queue) = mpsc::unbounded_channel::<String>();
        let status = watch::Sender::new(StatusRequests::default());
        let scanner = status.clone();
        let requests = output.downgrade();
        tokio::spawn(async move {
            let mut tags = BufReader::new(reader).split(b'<');
            while let Ok(Some(tag)) = tags.next_segment().await {
                scanner.send_modify(|status| {
                    if let Some((request, output)) = status.scan(&tag).zip(requests.upgrade()) {
                        output.send(request).ok();
                    }
                });
                let body = tag.strip_prefix(b"body>").and_then(|text| str::from_utf8(text).ok());
                if let Some(number) = body.and_then(message_number) {
                    recorder.send_modify(|numbers| numbers.push(number));
                }
            }
        });
        tokio::spawn(async move {
            while let Some(xml) = timeout(KEEPALIVE_INTERVAL, queue.recv()).await.unwrap_or_else(|_| Some(" ".into())) {
                writer.write_all(xml.as_bytes()).await?;
            }
            std::io::Result::Ok(())
        });
        Self { output, received, status }
    }

    pub fn request_status_in(&self, room: String) {
        self.status.send_modify(|status| status.room = Some(room));
    }

    /// The number of the user's messages that all sites are known to have stored.
    pub fn stored_everywhere(&self) -> u32 {
        self.status.borrow().stored_everywhere
    }

    /// The numbers of the received messages, in the order of their arrival.
    pub fn received(&self) -> watch::Ref<'_, Vec<usize>> {
        self.received.borrow()
    }

    pub fn join(&self, room: &str, nick: &str) -> Result<()> {
        let x = "<x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x>";
        self.send(format!("<presence to='{room}/{nick}'>{x}</presence>"))
    }

    pub fn say(&self, room: &str, number: usize) -> Result<()> {
        self.status.send_modify(|status| status.last_id = format!("m{number}"));
        let body = format!("<body>Report {number}: on course, wind rising from the west</body>");
        self.send(format!("<message type='groupchat' to='{room}' id='m{number}'>{body}</message>"))
    }

    pub fn post_file(&self, room: &str, number: usize, url: &str) -> Result<()> {
        let content = format!("<body>Report {number}: {url}</body><x xmlns='jabber:x:oob'><url>{url}</url></x>");
        self.send(format!("<message type='groupchat' to='{room}' id='m{number}'>{content}</message>"))
    }

    fn send(&self, xml: String) -> Result<()> {
        self.output.send(xml).context("a user's connection has ended")
    }
}
