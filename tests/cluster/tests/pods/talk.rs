//! Keeps two users chatting during a disruption, and checks what they observe.

use std::{
    collections::BTreeSet,
    pin::pin,
    time::{Duration, SystemTime},
};

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use warren_cluster::eventually;
use warren_testkit::{
    figure,
    peers::{Arrival, User, body_of, notice_type},
};

use super::world::{ROOM, World, XMPP_TIMEOUT};

/// A PostgreSQL pod, a MucService with two replicas, and a room.
pub const SITE: &str = include_str!("site.yaml");

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// Sleeps. Use it as the `change` of [`Conversation::during`] to chat without a disruption.
pub async fn pause(seconds: u64) -> Result<()> {
    sleep(Duration::from_secs(seconds)).await;
    Ok(())
}

/// Two users in one room.
pub struct Conversation {
    alice: User,
    bob: User,
    room: String,
    /// How many of Alice's messages may be lost silently, which means that she receives neither the room's reflection
    /// nor an error. Such losses occur because an XMPP server does not resend data after the receiving host fails.
    pub max_lost: usize,
    /// Whether the room must tell both users which period to send again. The messages of that period are not lost silently.
    pub expects_resend_notice: bool,
    /// How many may get an error. The default is three seconds' worth. Messages are refused while the rooms move between
    /// pods, because the new pod can connect to the XMPP server only after the old pod has closed its component
    /// connection.
    pub max_refused: usize,
    /// The bodies of all messages that the room has reflected to Alice.
    pub reflected: Vec<String>,
}

impl Conversation {
    /// Applies `site.yaml`, waits until it is ready, and joins Alice and Bob to its room.
    pub async fn begin(chat: &World) -> Result<Self> {
        chat.apply(SITE).await?;
        chat.kubectl(&["wait", "froom/lobby", "--for=condition=Ready", "--timeout=55s"]).await?;
        chat.kubectl(&["rollout", "status", "deployment/chat", "--timeout=55s"]).await?;
        Self::join((chat, ROOM), (chat, ROOM)).await
    }

    /// Logs in Alice and Bob and joins each to a room. Each argument gives the user's [`World`], which provides the
    /// XMPP server, and the room's address. The two rooms are either the same or federated with each other.
    pub async fn join((alice_world, room): (&World, &str), (bob_world, bob_room): (&World, &str)) -> Result<Self> {
        let (mut alice, mut bob) = (alice_world.login("alice").await?, bob_world.login("bob").await?);
        alice.join(room, "Alice", XMPP_TIMEOUT).await?;
        bob.join(bob_room, "Bob", XMPP_TIMEOUT).await?;
        Ok(Self {
            alice,
            bob,
            room: room.to_owned(),
            max_lost: 0,
            expects_resend_notice: false,
            max_refused: 30,
            reflected: Vec::new(),
        })
    }

    pub async fn end(self) -> Result<()> {
        self.alice.close().await?;
        self.bob.close().await
    }

    /// Runs `change` while Alice sends ten messages per second, and lets her continue for two seconds afterwards. The
    /// room reflects each message back to her. Returns the longest time between two such reflections.
    ///
    /// Checks that every message was reflected or refused (except for up to `max_lost`), that Bob received the
    /// reflected ones in order, and that no occupant left.
    pub async fn during(&mut self, label: &str, change: impl Future<Output = Result<()>>) -> Result<Duration> {
        let (begin, mut sent, mut end) = (Instant::now(), Vec::new(), None);
        let mut sent_at = Vec::new();
        let mut change = pin!(change);
        let mut tick = interval(Duration::from_millis(100));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while end.is_none_or(|end| Instant::now() < end) {
            tokio::select! {
                done = &mut change, if end.is_none() => {
                    done.with_context(|| label.to_owned())?;
                    end = Some(Instant::now() + Duration::from_secs(2));
                }
                _ = tick.tick() => {
                    let id = self.alice.fresh_id();
                    let room = &self.room;
                    let text = format!("<message to='{room}' type='groupchat' id='{id}'><body>{id}</body></message>");
                    sent_at.push(SystemTime::UNIX_EPOCH.elapsed()?.as_secs());
                    self.alice.send(&text).await?;
                    sent.push(id);
                }
            }
        }
        let (alice, bob, may_lose) = (&mut self.alice, &mut self.bob, self.max_lost);
        let (mut to_alice, mut to_bob): (Vec<Arrival>, Vec<Arrival>) = (Vec::new(), Vec::new());
        let expects_notice = self.expects_resend_notice;
        let sent_ids = |refused: bool, all: &[Arrival]| -> Vec<String> {
            let messages = all.iter().map(|arrival| &arrival.stanza).filter(|stanza| stanza.name() == "message");
            let ids = messages.filter(|stanza| (stanza.attr("type") == Some("error")) == refused);
            ids.filter_map(|stanza| stanza.attr("id"))
                .filter(|id| sent.iter().any(|s| s == id))
                .map(str::to_owned)
                .collect()
        };
        eventually("every message is reflected or refused", async || {
            to_alice.extend(alice.inbox().take());
            to_bob.extend(bob.inbox().take());
            let reflected: BTreeSet<String> = sent_ids(false, &to_alice).into_iter().collect();
            let refused = sent_ids(true, &to_alice);
            let unanswered =
                sent.iter().zip(&sent_at).filter(|(id, _)| !reflected.contains(*id) && !refused.contains(id));
            let mut lost_at: Vec<u64> = unanswered.map(|(_, time)| *time).collect();
            let has_recovered = lost_at.is_empty() || sent.last().is_some_and(|id| reflected.contains(id));
            if expects_notice {
                let periods = resend_periods(&to_alice);
                ensure!(!periods.is_empty() && periods == resend_periods(&to_bob), "{label}: a user got no notice");
                lost_at.retain(|time| !periods.iter().any(|period| period.contains(*time)));
            }
            ensure!(
                has_recovered && lost_at.len() <= may_lose,
                "{label}: of {} messages, those sent at {lost_at:?} got no reflection, error or notice",
                sent.len()
            );
            let received_by_bob: BTreeSet<String> = sent_ids(false, &to_bob).into_iter().collect();
            ensure!(
                received_by_bob == reflected,
                "{label}: Alice received {} messages, Bob received {}",
                reflected.len(),
                received_by_bob.len()
            );
            Ok(())
        })
        .await?;
        let (reflected, refused) = (sent_ids(false, &to_alice), sent_ids(true, &to_alice));
        for all in [reflected.clone(), sent_ids(false, &to_bob)] {
            let mut seen = BTreeSet::new();
            let first: Vec<_> = all.iter().filter(|id| seen.insert(id.as_str())).collect();
            let order: Vec<_> = sent.iter().filter(|id| seen.contains(id.as_str())).collect();
            ensure!(first == order, "{label}: messages were reordered: {first:?}");
        }
        let is_reflected =
            |arrival: &&Arrival| arrival.stanza.attr("id").is_some_and(|id| reflected.iter().any(|known| known == id));
        let reflected_at =
            to_alice.iter().filter(is_reflected).filter(|a| a.stanza.attr("type") != Some("error")).map(|a| a.at);
        let reflected_at: Vec<Instant> = std::iter::once(begin).chain(reflected_at).collect();
        let gap = reflected_at.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        let [unique, answered] =
            [&refused[..0], &refused[..]].map(|more| reflected.iter().chain(more).collect::<BTreeSet<_>>());
        figure!(
            "{label}: {:.0} s, {} sent, {} refused, {} unanswered, {} duplicated, longest gap {:.1} s",
            begin.elapsed().as_secs_f64(),
            sent.len(),
            refused.len(),
            sent.len() - answered.len(),
            reflected.len() - unique.len(),
            gap.as_secs_f64()
        );
        ensure!(refused.len() <= self.max_refused, "{label}: {} of {} were refused", refused.len(), sent.len());
        let left = |arrival: &&Arrival| arrival.stanza.name() == "presence" && arrival.stanza.attr("type").is_some();
        let left: Vec<String> = to_alice.iter().chain(&to_bob).filter(left).map(|a| String::from(&a.stanza)).collect();
        ensure!(left.is_empty(), "{label}: an occupant left: {left:?}");
        self.reflected.extend(reflected);
        Ok(gap)
    }
}

/// A period that a notice names, in seconds since midnight UTC.
#[derive(PartialEq)]
struct Period {
    start: u64,
    end: u64,
}

impl Period {
    /// Reads the two times of day in `text`, as its readers would.
    fn parse(text: &str) -> Option<Self> {
        let seconds =
            |time: &str| time.split(':').try_fold(0_u64, |sum, part| Some(sum * 60 + part.parse::<u64>().ok()?));
        let mut times = text.split(' ').filter(|word| word.contains(':')).map(seconds);
        Some(Self { start: times.next()??, end: times.next()?? })
    }

    /// Whether the whole second that begins at `unix_time` lies within the period, which may span midnight.
    fn contains(&self, unix_time: u64) -> bool {
        let since_start = |time: u64| (time + SECONDS_PER_DAY - self.start) % SECONDS_PER_DAY;
        since_start(unix_time) < since_start(self.end)
    }
}

/// The periods whose messages the room has asked a user to send again.
fn resend_periods(arrivals: &[Arrival]) -> Vec<Period> {
    let notices = arrivals.iter().filter(|arrival| notice_type(&arrival.stanza) == Some("resend"));
    notices.filter_map(|notice| Period::parse(&body_of(&notice.stanza)?)).collect()
}
