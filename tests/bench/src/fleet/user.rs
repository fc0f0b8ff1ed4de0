//! A user who records the numbered messages that arrive. It scans its stream without parsing, because a thousand of
//! them share the machine with the nodes.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use warren_testkit::direct::DirectClient;

/// The user answers no pings, so it sends whitespace to stay connected.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(30);

pub struct User {
    output: mpsc::UnboundedSender<String>,
    received: watch::Receiver<Vec<usize>>,
}

/// The number of a message that [`User::say`] has sent.
pub fn message_number(text: &str) -> Option<usize> {
    text.strip_prefix("Report ")?.split_once(':')?.0.parse().ok()
}

impl User {
    pub fn new(client: DirectClient) -> Self {
        let (reader, mut writer) = tokio::io::split(client.into_socket());
        let (recorder, received) = watch::channel(Vec::new());
        tokio::spawn(async move {
            let mut tags = BufReader::new(reader).split(b'<');
            while let Ok(Some(tag)) = tags.next_segment().await {
                let body = tag.strip_prefix(b"body>").and_then(|text| str::from_utf8(text).ok());
                if let Some(number) = body.and_then(message_number) {
                    recorder.send_modify(|numbers| numbers.push(number));
                }
            }
        });
        let (output, mut queue) = mpsc::unbounded_channel::<String>();
        tokio::spawn(async move {
            while let Some(xml) = timeout(KEEPALIVE_INTERVAL, queue.recv()).await.unwrap_or_else(|_| Some(" ".into())) {
                writer.write_all(xml.as_bytes()).await?;
            }
            std::io::Result::Ok(())
        });
        Self { output, received }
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
        let body = format!("<body>Report {number}: on course, wind rising from the west</body>");
        self.send(format!("<message type='groupchat' to='{room}' id='m{number}'>{body}</message>"))
    }

    fn send(&self, xml: String) -> Result<()> {
        self.output.send(xml).context("a user's connection has ended")
    }
}
