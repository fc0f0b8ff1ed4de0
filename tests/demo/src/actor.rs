//! A scripted user who chats in the demo's room. The stanzas that the user receives are printed in the demo's
//! transcript.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result, anyhow};
use minidom::Element;
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};
use warren_testkit::{
    node::room,
    peers::{Site, User, World, body_of, error_of, notice_type},
};

use crate::transcript::Transcript;

/// The timeout for a join, or for the room to echo the user's own message. The user's own site answers both, so an
/// outage between the sites does not delay them. The value allows for a busy machine.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Identifies a chat message. The key is the same at every site.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageKey {
    /// The sender's nickname.
    pub nick: String,
    /// The `id` attribute that the sender's client chose.
    pub id: String,
}

/// Everything that a user's client has received so far.
#[derive(Clone, Debug, Default)]
pub struct Screen {
    /// How often each groupchat message was received, including the user's own messages as echoed by the room.
    pub shown: BTreeMap<MessageKey, usize>,
    /// The type and the text of each notice of the room, in order of arrival.
    pub notices: Vec<(String, String)>,
    /// The nicknames of the other occupants.
    pub present: BTreeSet<String>,
    /// The error condition of each of the user's messages that bounced, by stanza id.
    pub refused: BTreeMap<String, String>,
    /// Whether the connection to the XMPP server has closed.
    pub disconnected: bool,
}

impl Screen {
    /// The number of duplicate deliveries.
    pub fn repeats(&self) -> usize {
        self.shown.values().map(|times| times - 1).sum()
    }
}

/// A scripted occupant of the room. A background task owns the connection.
#[derive(Debug)]
pub struct Actor {
    /// The nickname, which is also the account name.
    pub nick: &'static str,
    lines: &'static [&'static str],
    next: usize,
    sent: usize,
    outbox: mpsc::UnboundedSender<(String, String)>,
    screen: watch::Receiver<Screen>,
}

impl Actor {
    /// Creates an account, logs in and joins the room at `site`.
    ///
    /// # Errors
    /// Fails if a step fails or times out.
    pub async fn join(
        world: &World,
        site: Site,
        nick: &'static str,
        lines: &'static [&'static str],
        transcript: Transcript,
    ) -> Result<Self> {
        let mut user = world.user(site, nick).await?;
        user.join(room(site), nick, RESPONSE_TIMEOUT).await?;
        let (outbox, outgoing) = mpsc::unbounded_channel();
        let (screen_tx, screen) = watch::channel(Screen::default());
        tokio::spawn(ClientTask { user, site, nick, transcript, screen_tx }.run(outgoing));
        Ok(Self { nick, lines, next: 0, sent: 0, outbox, screen })
    }

    /// Sends the next line of the script without waiting, and returns the message's key.
    pub fn send_next(&mut self) -> MessageKey {
        let line = self.lines[self.next % self.lines.len()];
        self.next += 1;
        self.sent += 1;
        let id = format!("{}-{}", self.nick, self.sent);
        self.outbox.send((id.clone(), line.to_owned())).ok(); // a closed connection is reported through `Screen::disconnected`
        MessageKey { nick: self.nick.to_owned(), id }
    }

    /// Rewinds the script by one line, to resend a message that was refused.
    pub fn rewind(&mut self) {
        self.next = self.next.saturating_sub(1);
    }

    /// The number of messages sent so far.
    pub fn sent(&self) -> usize {
        self.sent
    }

    /// Returns a snapshot of everything that the user has received so far.
    pub fn screen(&self) -> Screen {
        self.screen.borrow().clone()
    }

    /// Waits until what the user has received satisfies `predicate`. `what` describes the awaited event in the error.
    ///
    /// # Errors
    /// Fails on timeout, or if the connection closes.
    pub async fn wait_for(&self, what: &str, deadline: Duration, predicate: impl Fn(&Screen) -> bool) -> Result<()> {
        let mut screen = self.screen.clone();
        let seen = timeout(deadline, screen.wait_for(|screen| screen.disconnected || predicate(screen))).await;
        let seen = seen.map_err(|_| anyhow!("{} did not receive {what} within {deadline:?}", self.nick))?;
        let disconnected = seen.context("the client task has exited")?.disconnected;
        if disconnected { Err(anyhow!("{} has lost the connection to the server", self.nick)) } else { Ok(()) }
    }

    /// Waits until the user has received `message`.
    ///
    /// # Errors
    /// See [`Actor::wait_for`].
    pub async fn wait_for_message(&self, message: &MessageKey, deadline: Duration) -> Result<()> {
        self.wait_for(&message.id, deadline, |screen| screen.shown.contains_key(message)).await
    }

    /// Waits until the user has received a notice of this type, and returns the text of the first one.
    ///
    /// # Errors
    /// See [`Actor::wait_for`].
    pub async fn wait_for_notice(&self, type_: &str, deadline: Duration) -> Result<String> {
        let find = |screen: &Screen| screen.notices.iter().find(|(other, _)| other == type_).cloned();
        self.wait_for(&format!("the notice {type_:?}"), deadline, |screen| find(screen).is_some()).await?;
        Ok(find(&self.screen()).map_or_default(|(_, text)| text))
    }

    /// Sends the next line of the script, and waits until the room has echoed it to the sender.
    ///
    /// # Errors
    /// See [`Actor::wait_for`].
    pub async fn send_and_confirm(&mut self) -> Result<MessageKey> {
        let message = self.send_next();
        self.wait_for_message(&message, RESPONSE_TIMEOUT).await?;
        Ok(message)
    }
}

/// The background task of an [`Actor`], which sends its messages and updates its screen.
struct ClientTask {
    user: User,
    site: Site,
    nick: &'static str,
    transcript: Transcript,
    screen_tx: watch::Sender<Screen>,
}

impl ClientTask {
    async fn run(mut self, mut outgoing: mpsc::UnboundedReceiver<(String, String)>) {
        loop {
            tokio::select! {
                message = outgoing.recv() => {
                    let Some((id, body)) = message else { return };
                    let to = room(self.site);
                    let text = format!("<message type='groupchat' to='{to}' id='{id}'><body>{body}</body></message>");
                    if self.user.send(&text).await.is_err() {
                        break;
                    }
                }
                stanza = self.user.recv(Duration::from_hours(1)) => match stanza {
                    Ok(Some(stanza)) => self.handle_stanza(&stanza),
                    Ok(None) => break,
                    Err(_) => {} // the receive timed out; keep waiting
                },
            }
        }
        self.screen_tx.send_modify(|screen| screen.disconnected = true);
    }

    fn handle_stanza(&self, stanza: &Element) {
        let from = stanza.attr("from").unwrap_or_default();
        let (from, nick) = from.split_once('/').unwrap_or((from, ""));
        if from != room(self.site) {
            return;
        }
        if let (Some(type_), Some(text)) = (notice_type(stanza), body_of(stanza)) {
            self.transcript.notice(self.site, &text);
            return self.screen_tx.send_modify(|screen| screen.notices.push((type_.to_owned(), text)));
        }
        let id = stanza.attr("id").unwrap_or_default().to_owned();
        let line = match (stanza.name(), error_of(stanza), body_of(stanza)) {
            ("message", Some(error), _) => {
                let line = format!("   (not delivered: {})", error.condition);
                self.screen_tx.send_modify(|screen| drop(screen.refused.insert(id, error.condition)));
                line
            }
            ("message", None, Some(body)) => {
                let key = MessageKey { nick: nick.to_owned(), id };
                let mut duplicate = false;
                self.screen_tx.send_modify(|screen| {
                    let times = screen.shown.entry(key).or_default();
                    *times += 1;
                    duplicate = *times > 1;
                });
                let delayed = stanza.children().any(|child| child.is("delay", "urn:xmpp:delay"));
                format!(
                    "{}{nick}: {body}{}",
                    if duplicate { "(duplicate) " } else { "" },
                    if delayed { " *" } else { "" }
                )
            }
            ("presence", None, _) if nick != self.nick => {
                let left = stanza.attr("type") == Some("unavailable");
                let mut changed = true;
                self.screen_tx.send_modify(|screen| {
                    changed = if left { screen.present.remove(nick) } else { screen.present.insert(nick.to_owned()) };
                });
                if !changed {
                    return;
                }
                let verb = if left { "has left" } else { "is in the room" };
                format!("   ({nick} {verb})")
            }
            _ => return,
        };
        self.transcript.screen(self.site, &line);
    }
}
