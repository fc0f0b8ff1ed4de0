//! Remembers for which alerts the room's own webhooks have paged. An alert that is forgotten pages again.

use std::collections::{BTreeMap, BTreeSet};

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_model::{RecordRow, Row, UnixMs};
use warren_xmpp::Content;

use super::{is_firing, resolved_ids};
use crate::command::{Alert, AlertState, Post};
use crate::feature::push::PAGING_PERIOD;
use crate::feature::urgent::is_guest_of_any_site;
use crate::feature::{acknowledgement, webhook};
use crate::payload::Payload;
use crate::state::{DecodedRow, Outbox, RoomInfo};

/// The start of the records' keys. It must never change.
const KEY_PREFIX: &str = "incident ";
/// Each webhook has its own limits, so that none can evict the incidents of another.
const MAX_INCIDENTS_PER_WEBHOOK: usize = 128;
const MAX_ALERTS_PER_WEBHOOK: usize = 2 * Post::MAX_ALERTS;

/// An urgent post.
#[derive(Debug, Serialize, Deserialize)]
struct Incident {
    author: BareJid,
    /// The `id` attribute of the post.
    post_id: Box<str>,
    /// `None` until the post is logged, which may never happen in a replica.
    stanza_id: Option<Box<str>>,
    opened_at: UnixMs,
    /// The keys of the alerts for which the post has paged, and that have not resolved.
    firing: BTreeSet<Option<u64>>,
    is_acknowledged: bool,
}

impl Incident {
    /// Whether the alerts need no new page, because a user has acknowledged them or their pages are still repeating.
    fn is_handled(&self, now: UnixMs) -> bool {
        self.is_acknowledged || self.stanza_id.is_some() && now.since(self.opened_at) < PAGING_PERIOD
    }

    fn save(&self, key: &str, outbox: &mut Outbox) {
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(self, &mut body);
        outbox.persist(Row::Record(RecordRow { key: key.into(), body }));
    }
}

fn record_key(info: &RoomInfo, author: &BareJid, post_id: &str) -> Box<str> {
    format!("{KEY_PREFIX}{}", info.keys().message_digest(author, post_id.as_bytes()).0).into()
}

/// The incidents by the keys of their records.
#[derive(Debug, Default)]
pub(in crate::feature) struct Incidents(BTreeMap<Box<str>, Incident>);

impl Incidents {
    pub(in crate::feature) fn restore(rows: &[RecordRow]) -> Self {
        let rows = rows.iter().filter(|row| row.key.starts_with(KEY_PREFIX));
        Self(rows.filter_map(|row| Some((row.key.clone(), ciborium::from_reader(&row.body[..]).ok()?))).collect())
    }

    /// Applies the resolved alerts of `post`. Returns the ids of the webhook's posts that have no firing alert left.
    /// Their incidents remain until the resolution is logged, so the next post repeats one that was lost.
    pub(in crate::feature) fn resolve(&mut self, author: &BareJid, post: &Post, outbox: &mut Outbox) -> Vec<Box<str>> {
        let resolved = post.alerts.iter().filter(|alert| alert.state == AlertState::Resolved);
        let resolved: BTreeSet<_> = resolved.filter_map(|alert| alert.key).collect();
        let mut ended = Vec::new();
        for (key, incident) in self.0.iter_mut().filter(|(_, incident)| incident.author == *author) {
            let count = incident.firing.len();
            incident.firing.retain(|alert| alert.is_none_or(|alert| !resolved.contains(&alert)));
            if incident.firing.len() < count {
                incident.save(key, outbox);
            }
            if incident.firing.is_empty() {
                ended.push(incident.post_id.clone());
            }
        }
        ended
    }

    /// The alerts of `post` that are due to page.
    pub(in crate::feature) fn due(&self, author: &BareJid, post: &Post, now: UnixMs) -> Vec<Alert> {
        let handled = self.0.values().filter(|incident| incident.author == *author && incident.is_handled(now));
        let handled: BTreeSet<_> = handled.flat_map(|incident| incident.firing.iter().flatten()).collect();
        let urgent = post.alerts.iter().filter(|alert| alert.state == AlertState::Urgent);
        urgent.filter(|alert| alert.key.is_none_or(|key| !handled.contains(&key))).copied().collect()
    }

    /// Records that the post with this id pages for `alerts`.
    pub(in crate::feature) fn open(
        &mut self,
        author: &BareJid,
        post_id: &str,
        alerts: &[Alert],
        info: &RoomInfo,
        outbox: &mut Outbox,
    ) {
        if alerts.iter().all(|alert| alert.key.is_none()) {
            return;
        }
        let incident = Incident {
            author: author.clone(),
            post_id: post_id.into(),
            stanza_id: None,
            opened_at: outbox.now().wall,
            firing: alerts.iter().map(|alert| alert.key).collect(),
            is_acknowledged: false,
        };
        self.make_space(&incident, info, outbox);
        let key = record_key(info, author, post_id);
        incident.save(&key, outbox);
        self.0.insert(key, incident);
    }

    /// Deletes the incidents of former webhooks, and the oldest ones of the webhook that has caused `new`.
    fn make_space(&mut self, new: &Incident, info: &RoomInfo, outbox: &mut Outbox) {
        let mut oldest_first: Vec<_> = self.0.iter().collect();
        oldest_first.sort_by_key(|(_, incident)| incident.opened_at);
        let mut incidents = 1;
        let mut alerts = new.firing.len();
        let mut evicted = Vec::new();
        for (key, incident) in oldest_first.into_iter().rev() {
            let is_kept = if incident.author == new.author {
                incidents += 1;
                alerts += incident.firing.len();
                incidents <= MAX_INCIDENTS_PER_WEBHOOK && alerts <= MAX_ALERTS_PER_WEBHOOK
            } else {
                webhook::of_author(info, &incident.author).is_some()
            };
            if !is_kept {
                evicted.push(key.clone());
            }
        }
        for key in evicted {
            self.delete(key, outbox);
        }
    }

    fn delete(&mut self, key: Box<str>, outbox: &mut Outbox) {
        if self.0.remove(&key).is_some() {
            outbox.persist(Row::RecordGone(key));
        }
    }

    /// Handles a logged message from any site.
    pub(in crate::feature) fn on_message(
        &mut self,
        logged: &DecodedRow,
        content: &Content,
        info: &RoomInfo,
        outbox: &mut Outbox,
    ) {
        if self.0.is_empty() {
            return;
        }
        let Some(author) = logged.row.jid.as_ref().map(Jid::to_bare) else { return };
        for post_id in resolved_ids(content) {
            self.delete(record_key(info, &author, &post_id), outbox);
        }
        if is_firing(content)
            && let Payload::Message(message) = &logged.payload
            && let Some(key) = message.id.as_deref().map(|id| record_key(info, &author, id))
            && let Some(incident) = self.0.get_mut(&key)
        {
            incident.stanza_id = Some(info.id_of(&logged.row));
            incident.save(&key, outbox);
        } else if let Some(id) = acknowledgement::target(content)
            && !is_guest_of_any_site(&author)
            && let Some((key, incident)) = self.0.iter_mut().find(|(_, it)| it.stanza_id.as_ref() == Some(&id))
            && !incident.is_acknowledged
        {
            incident.is_acknowledged = true;
            incident.save(key, outbox);
        }
    }
}
