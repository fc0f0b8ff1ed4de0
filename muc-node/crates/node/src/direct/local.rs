//! This node's gateway as the core sees it: turns the gateway's events into stanzas for rooms, and records into
//! deliveries for the gateway.

use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_egress::recipient_of;
use warren_xmpp::direct::{ConnectionId, Delivery, SessionAddress, opens_room};
use warren_xmpp::{AckHandle, Condition, ErrorType, Stanza, error_reply, escape_attr};

use super::dedup::SeenRows;
use super::frame::Record;
use super::sessions::{Sessions, leave};

/// What the caller of [`LocalGateway::apply`] still has to do.
#[derive(Debug)]
#[must_use]
pub(super) enum Applied {
    Done,
    /// A session has satisfied this query.
    Claimed(u64),
    /// The session that these stanzas address is not connected.
    Undeliverable(Bytes),
}

/// The sessions on this node, and the output that waits for the gateway or for the rooms.
#[derive(Debug, Default)]
pub(super) struct LocalGateway {
    sessions: Sessions,
    seen: SeenRows,
    deliveries: Vec<Delivery>,
    /// The stanzas that this node sends to rooms on behalf of sessions.
    to_rooms: Vec<Stanza>,
}

impl LocalGateway {
    pub(super) fn sessions(&mut self) -> &mut Sessions {
        &mut self.sessions
    }

    /// Sets the sender of a session's stanza. Returns the stanza if it may go to the rooms of `service`, and otherwise
    /// refuses it. The error names the limit that the stanza exceeded, if any.
    pub(super) fn accept(
        &mut self,
        connection: ConnectionId,
        mut stanza: Stanza,
        service: &str,
        max_rooms: usize,
    ) -> Result<Stanza, Option<&'static str>> {
        stanza.head.from = Some(self.sessions.jid(connection).ok_or(None)?.clone().into());
        let (kind, condition, text, limit) = if stanza.head.to.as_ref().is_none_or(|to| to.domain().as_str() != service)
        {
            if opens_room(&stanza) {
                // The service looks for this site's copy of the room.
                return Ok(stanza);
            }
            let text = format!("this account can reach only the rooms at {service}");
            (ErrorType::Cancel, Condition::NotAllowed, text, None)
        } else if self.sessions.track_presence(connection, &stanza.head, max_rooms, &mut self.to_rooms) {
            return Ok(stanza);
        } else {
            let text = format!("this client is already in {max_rooms} rooms: leave one of them first");
            (ErrorType::Wait, Condition::ResourceConstraint, text, Some("clients.maxRoomsPerSession"))
        };
        let error = error_reply(&stanza.head, None, kind, condition, Some(&text));
        match error {
            Some(error) => self.deliveries.push(Delivery::Refusal { connection, error, ack: stanza.ack }),
            None => stanza.ack.acknowledge(),
        }
        Err(limit)
    }

    /// Passes on the error for a session's message. If the session has ended, the message stays unacknowledged, so that
    /// its client sends it again.
    pub(super) fn refuse(&mut self, error: Bytes, ack: AckHandle) {
        if let Some(connection) = self.find_recipient(&error) {
            self.deliveries.push(Delivery::Refusal { connection, error, ack });
        }
    }

    /// Passes a session's unavailable presence without a recipient to all its rooms (RFC 6121 section 4.6.3).
    pub(super) fn leave_rooms(&mut self, connection: ConnectionId, presence: &Stanza) {
        self.sessions.leave_rooms(connection, &presence.content, &mut self.to_rooms);
    }

    pub(super) fn close(&mut self, connection: ConnectionId, reconnecting: bool, now: Duration) {
        if reconnecting {
            self.sessions.linger(connection, now, &mut self.to_rooms);
        } else {
            self.sessions.close(connection, &mut self.to_rooms);
        }
    }

    /// Whether the record's room may have changed its owner since its last entry for this node's sessions.
    pub(super) fn is_from_new_owner(&self, record: &Record) -> bool {
        match record {
            Record::Multicast { row: Some(row), .. } => self.seen.epoch(row.room).is_none_or(|last| last < row.epoch),
            // The response to the first join has no earlier entry.
            Record::Unicast { row: Some(row), .. } => self.seen.epoch(row.room).is_some_and(|last| last < row.epoch),
            _ => false,
        }
    }

    /// Handles a record from this node or another one.
    pub(super) fn apply(&mut self, record: Record, now: Duration) -> Applied {
        match record {
            Record::Multicast { copies, row } => {
                let message =
                    copies.iter().map(|(template, _)| &*template.bytes).find(|it| !it.starts_with(b"<presence"));
                if row.is_none_or(|row| self.seen.admit(row, message, now)) {
                    let delivery = |(template, recipients)| Delivery::Multicast { template, recipients };
                    self.deliveries.extend(copies.into_iter().map(delivery));
                }
            }
            Record::Unicast { stanzas, row } => {
                if row.is_none_or(|row| self.seen.admit_response(row, &stanzas, now)) {
                    let Some(connection) = self.find_recipient(&stanzas) else {
                        return Applied::Undeliverable(stanzas);
                    };
                    self.sessions.track_responses(connection, &stanzas);
                    self.deliveries.push(Delivery::Unicast { connection, stanzas });
                }
            }
            Record::ToAccount { query, account, stanza } => {
                let before = self.deliveries.len();
                let delivery = |connection| Delivery::Unicast { connection, stanzas: stanza.clone() };
                self.deliveries.extend(self.sessions.available(&account).map(delivery));
                if self.deliveries.len() > before {
                    return Applied::Claimed(query);
                }
            }
            Record::Locate { query, account, room } => {
                if self.sessions.is_account_in_room(&account, &room) {
                    return Applied::Claimed(query);
                }
            }
            Record::Verify { room, session } => {
                let address = SessionAddress::parse(session.as_str().as_bytes());
                if !address.is_some_and(|address| self.sessions.will_leave(address.connection, &room)) {
                    self.to_rooms.push(leave(session, room, false));
                }
            }
        }
        Applied::Done
    }

    /// The connected session that the stanzas address. The whole JID must match, because any user can make a room send
    /// an invitation to one account with the resource of another.
    fn find_recipient(&self, stanzas: &[u8]) -> Option<ConnectionId> {
        let to = recipient_of(stanzas);
        let connection = SessionAddress::parse(to)?.connection;
        (escape_attr(self.sessions.jid(connection)?.as_str()).as_bytes() == to).then_some(connection)
    }

    /// Passes a stanza that no session handles to the account store.
    pub(super) fn deliver_offline(&mut self, account: BareJid, stanza: Bytes) {
        self.deliveries.push(Delivery::Offline { account, stanza });
    }

    /// Makes all clients reconnect, because output for them was lost.
    pub(super) fn resync(&mut self) {
        self.deliveries.push(Delivery::Resync);
    }

    pub(super) fn send_to_room(&mut self, stanza: Stanza) {
        self.to_rooms.push(stanza);
    }

    pub(super) fn expire(&mut self, grace: Duration, now: Duration) {
        self.sessions.expire(grace, now, &mut self.to_rooms);
        self.seen.expire(now);
    }

    pub(super) fn has_deliveries(&self) -> bool {
        !self.deliveries.is_empty()
    }

    pub(super) fn take_deliveries(&mut self) -> Vec<Delivery> {
        std::mem::take(&mut self.deliveries)
    }

    pub(super) fn take_stanzas_for_rooms(&mut self) -> Vec<Stanza> {
        std::mem::take(&mut self.to_rooms)
    }
}
