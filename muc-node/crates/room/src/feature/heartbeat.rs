//! Makes silence an alert (`docs/internals/design/0036-heartbeats.md`). A room whose webhooks expect a heartbeat
//! exchanges pulses with its equal sites, and logs what its [`Watch`] concludes.

mod wire;

use std::time::Duration;

use jid::Jid;
use warren_alerts::{Batch, Notification, Review, Source, Status, Watch};
use warren_model::{Now, Query, RecordRow, Row};
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{Condition, ErrorType, Kind, Stanza, StanzaError};

use super::{alert, webhook};
use crate::command::Post;
use crate::reader::Reader;
use crate::room::Room;
use crate::state::RoomInfo;

const RECORD_KEY: &str = "heartbeats";
/// With this many unconfirmed rounds, the store is stalled, and the room judges nothing.
const STALLED_ROUNDS: u32 = 2;
/// Bounds the writes and the pulses that wait for a stalled store.
const MAX_UNCONFIRMED_ROUNDS: u32 = 20;
/// Names the author of the hidden entries that end the alerts of a room without heartbeats.
const FORMER_WEBHOOK: &str = "heartbeat";

#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    /// `None` unless a webhook expects a heartbeat.
    watch: Option<Watch>,
    next_round: Duration,
    /// The rounds whose write the store has yet to confirm.
    unconfirmed: u32,
}

impl Heartbeats {
    pub(super) fn restore(records: &[RecordRow], now: Now) -> Self {
        let record = records.iter().find(|record| *record.key == *RECORD_KEY);
        // The other sites return what a damaged record has held.
        let stored = record.map(|record| ciborium::from_reader::<Watch, _>(&record.body[..]).unwrap_or_default());
        Self { watch: stored.map(|watch| watch.start(now)), next_round: now.mono, unconfirmed: 0 }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.watch.as_ref().map(|_| self.next_round)
    }

    pub(crate) fn on_confirmation(&mut self) {
        self.unconfirmed = self.unconfirmed.saturating_sub(1);
    }

    fn is_stalled(&self) -> bool {
        self.unconfirmed >= STALLED_ROUNDS
    }
}

/// The names of this site's webhooks whose heartbeat is overdue, or has never arrived.
pub(crate) fn missing(room: &Room) -> Vec<String> {
    let Some(watch) = &room.features.heartbeats.watch else { return Vec::new() };
    watch.missing(&room.info.config().clients.webhooks, room.outbox.now().mono).map(str::to_owned).collect()
}

/// Notes the heartbeat in a post, and returns the post without it. Returns `None` if the post has none.
pub(super) fn take_from(room: &mut Room, post: &Post) -> Option<Post> {
    let expected = &room.info.webhook(&post.webhook)?.heartbeat.as_ref()?.alert;
    let notification = post.notification.as_ref()?;
    if notification.alerts.iter().all(|report| report.name != *expected) {
        return None;
    }
    let (beats, alerts): (Vec<_>, Vec<_>) =
        notification.alerts.iter().cloned().partition(|report| report.name == *expected);
    // Alertmanager resolves the alert when Prometheus has stopped sending it.
    if beats.iter().any(|report| report.status != Status::Resolved) {
        room.features.heartbeats.watch.as_mut()?.beat(&post.webhook, room.outbox.now().mono);
        save(room);
    }
    Some(Post {
        webhook: post.webhook.clone(),
        domain: post.domain.clone(),
        id: post.id.clone(),
        text: if alerts.is_empty() { String::new() } else { post.text.clone() },
        urgent: post.urgent,
        notification: Some(Notification { alerts, ..*notification }),
    })
}

/// A site with another protocol number cannot send pulses, and the status already warns of it.
fn is_watched(info: &RoomInfo, domain: &str) -> bool {
    info.config().has_equal_sites()
        && info.site().peers.get(domain).is_some_and(|peer| peer.is_equal)
        && info.site().other_protocol(domain).is_none()
}

/// Sees each stanza first. Returns true if it is a pulse, or the error for one.
pub(crate) fn intercept(room: &mut Room, stanza: &Stanza, from: &Jid) -> bool {
    let domain = from.domain().as_str();
    if from.node() != room.info.jid().node() || !room.info.site().peers.get(domain).is_some_and(|peer| peer.is_equal) {
        return false;
    }
    let head = &stanza.head;
    let is_pulse = from.is_bare() && head.kind() == Kind::Presence && head.id.as_deref() == Some(wire::STANZA_ID);
    let info = &room.info;
    let now = room.outbox.now().mono;
    let watch = room.features.heartbeats.watch.as_mut().filter(|_| is_watched(info, domain));
    if head.type_.is_error() {
        let is_absent = || StanzaError::read(&stanza.content).is_some_and(|it| it.condition == Condition::ItemNotFound);
        if let Some(watch) = watch
            && is_pulse
            && is_absent()
        {
            watch.note_absence(domain);
        }
    } else if is_pulse {
        let Some((watch, pulses)) = watch.zip(wire::read(&stanza.content, info.config().namespace())) else {
            // The same response as without a room, because the sender may be another tenant's room.
            room.outbox.refuse(head, ErrorType::Cancel, Condition::ItemNotFound, "there is no such room");
            return true;
        };
        watch.note_contact(now);
        let webhooks = &info.config().clients.webhooks;
        for (site, pulse) in &pulses {
            if **site == *info.site().domain {
                watch.hear_echo(pulse, webhooks, now);
            } else if is_watched(info, site) {
                watch.hear(site, pulse, webhooks);
            }
        }
    } else if let Some(watch) = watch {
        watch.note_contact(now);
        // This stanza may start a sync, which must not bring the other site an alert that has just ended.
        log_ends(room);
    }
    is_pulse
}

/// Asks the other sites to wait for a restart.
pub(crate) fn announce_stop(room: &mut Room) {
    if room.features.heartbeats.watch.as_mut().is_some_and(Watch::stop) {
        send_pulse(room);
    }
}

/// Called after each input, before any page.
pub(crate) fn settle(room: &mut Room) {
    let now = room.outbox.now();
    let state = &mut room.features.heartbeats;
    if !room.info.config().expects_heartbeat() {
        if state.watch.take().is_some() {
            room.outbox.persist(Row::RecordGone(RECORD_KEY.into()));
        }
    } else if state.watch.is_none() || state.next_round <= now.mono {
        run_round(room);
    }
    log_ends(room);
}

fn run_round(room: &mut Room) {
    let now = room.outbox.now();
    let state = &mut room.features.heartbeats;
    let has_paused = state.is_stalled() || now.mono > state.next_round + Watch::ROUND;
    state.next_round = now.mono + Watch::ROUND;
    let watch = state.watch.get_or_insert_with(|| Watch::default().start(now));
    if has_paused {
        watch.resume(now.mono);
    }
    watch.begin_round(|domain| is_watched(&room.info, domain));
    if state.unconfirmed >= MAX_UNCONFIRMED_ROUNDS {
        return;
    }
    state.unconfirmed += 1;
    for domain in watch.failing().map(str::to_owned).collect::<Vec<_>>() {
        room.federation().joins().on_missing_pulses(&domain);
    }
    send_pulse(room);
    // The node runs this query after the commit, so its result confirms the round.
    room.outbox.query_store(Reader::Heartbeats, Query::Page { room: room.info.id(), after: room.log.head(), max: 1 });
    log(room, |review, watch| watch.map_or_default(|watch| review.firings(watch)));
}

/// The pulse waits for the commit of the record, so it stops when the store does.
fn send_pulse(room: &mut Room) {
    let Some(watch) = &mut room.features.heartbeats.watch else { return };
    let stanza = wire::write(&room.info, watch, room.outbox.now().mono);
    save(room);
    for peer in room.info.policy().equal_rooms() {
        room.outbox.send_to_peer_as(&peer, PeerClass::Control, stanza.to(&Jid::from(peer.clone())));
    }
}

fn save(room: &mut Room) {
    let Some(watch) = &room.features.heartbeats.watch else { return };
    let mut body = Vec::new();
    // Serialising plain data into a `Vec` cannot fail.
    let _ = ciborium::into_writer(watch, &mut body);
    room.outbox.persist(Row::Record(RecordRow { key: RECORD_KEY.into(), body }));
}

fn log_ends(room: &mut Room) {
    if Review::has_alerts(room.features.alerts.set()) && !room.features.heartbeats.is_stalled() {
        #[expect(clippy::redundant_closure_for_method_calls, reason = "the method is not generic over the lifetime")]
        log(room, |review, watch| review.ends(watch));
    }
}

fn log(room: &mut Room, conclude: impl FnOnce(Review<'_>, Option<&Watch>) -> Vec<Batch>) {
    let Some(source) = source(&room.info).filter(|_| !webhook::refuses_messages(room)) else { return };
    let site = room.info.site();
    let site_name = |domain: &str| match site.equal_site_names.get(domain) {
        Some(name) => name.to_string(),
        None => site.people.site_name(domain).to_owned(),
    };
    let review = Review {
        set: room.features.alerts.set(),
        domain: &site.domain,
        webhooks: &room.info.config().clients.webhooks,
        source: &source,
        site_name: &site_name,
        now: room.outbox.now(),
    };
    for batch in conclude(review, room.features.heartbeats.watch.as_ref()) {
        webhook::log_batch(room, batch);
    }
}

/// The first webhook that expects a heartbeat. A site without direct users has no address for it.
fn source(info: &RoomInfo) -> Option<Source> {
    let first = info.config().clients.webhooks.iter().find(|(_, webhook)| webhook.heartbeat.is_some());
    let (name, nick) = first.map_or((FORMER_WEBHOOK, FORMER_WEBHOOK), |(name, webhook)| (&**name, &*webhook.nick));
    let author = webhook::address(name, info.site().direct_domain.as_deref()?).ok()?.into_bare();
    Some(Source { name: name.to_owned(), author: alert::person(info, &author), nick: nick.to_owned() })
}
