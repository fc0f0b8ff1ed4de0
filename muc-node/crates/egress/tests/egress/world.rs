//! The test harness: an `Egress` with a simulated clock, and helpers that release room output.

use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_egress::{Consumed, Egress, Event, FaultInjection, Settings};
use warren_model::{Batch, Now, RoomId, Seq, UnixMs};
use warren_xmpp::broadcast::{Broadcast, GroupChange, Member, Output, PathState, ReplayMark, SessionId};
use warren_xmpp::{MessageType, Stanza, StanzaWriter};

pub const SERVICE_DOMAIN: &str = "rooms.lit";

pub struct World {
    pub egress: Egress,
    pub now: Now,
    /// The id and remote domain of each ping written.
    pub pings: Vec<(String, String)>,
}

pub fn settings() -> Settings {
    Settings { check_invariants: true, ..Settings::default() }
}

pub fn settings_with_faults(faults: FaultInjection) -> Settings {
    Settings { faults, ..settings() }
}

pub fn room(n: u64) -> BareJid {
    BareJid::new(&format!("room{n}@{SERVICE_DOMAIN}")).unwrap()
}

pub fn member(session: u32, domain: &str, join_seq: u64) -> Member {
    Member {
        session: SessionId(session),
        jid: Jid::new(&format!("u{session}@{domain}/r")).unwrap(),
        sees_real_jids: false,
        moderator: false,
        annotated: false,
        receives_presence: true,
        join_seq: Seq(join_seq),
    }
}

/// A broadcast from room `n` for the log entry at position `seq`. Its stanza id is `n/seq`, or `n/-` if it is not
/// logged.
pub fn broadcast(n: u64, seq: Option<u64>) -> Broadcast {
    let id = seq.map_or_else(|| format!("{n}/-"), |seq| format!("{n}/{seq}"));
    let plain = StanzaWriter::new(MessageType::Unspecified).from(room(n).as_str()).id(Some(&id)).finish();
    Broadcast { seq: seq.map(Seq), only: None, except: SmallVec::new(), variants: plain.into(), annotated: None }
}

impl World {
    pub fn new(settings: Settings) -> Self {
        let now = Now { mono: Duration::from_secs(1000), wall: UnixMs(0) };
        Self { egress: Egress::new(SERVICE_DOMAIN, settings), now, pings: Vec::new() }
    }

    /// A connected `Egress` in which room 1 has one occupant at each of the domains, and each domain has responded to
    /// its first ping.
    pub fn open(settings: Settings, domains: &[&str]) -> Self {
        let mut world = Self::new(settings);
        world.egress.link_up(world.now);
        for (n, domain) in (1_u32..).zip(domains) {
            world.put(1, member(n, domain, u64::from(n)));
            world.broadcast(1, None);
            assert!(world.write().contains(&format!("ping {domain}")));
            world.answer_ping(domain);
            world.write();
        }
        world
    }

    pub fn wait(&mut self, ms: u64) {
        let end = self.now.mono + Duration::from_millis(ms);
        while let Some(at) = self.egress.next_deadline().filter(|at| *at <= end) {
            self.now.mono = self.now.mono.max(at);
            self.egress.tick(self.now);
            assert!(
                self.egress.next_deadline().is_none_or(|next| next > self.now.mono),
                "a tick must advance the deadline"
            );
        }
        self.now.mono = end;
        self.egress.tick(self.now);
    }

    pub fn release(&mut self, n: u64, batch: Option<u64>, out: Output) {
        self.egress.release(RoomId(n), &room(n), batch.map(Batch), out, self.now);
    }

    pub fn put(&mut self, n: u64, member: Member) {
        let remote = member.jid.domain().as_str().into();
        let change = Output::Group { remote, version: member.join_seq, change: GroupChange::Put(member) };
        self.release(n, None, change);
    }

    /// Reports `member` as the only occupant at its domain, as room `n` does after it was loaded from the store.
    pub fn reset_group(&mut self, n: u64, member: Member) {
        let remote = member.jid.domain().as_str().into();
        self.release(
            n,
            None,
            Output::Group { remote, version: member.join_seq, change: GroupChange::Reset(vec![member]) },
        );
    }

    pub fn remove(&mut self, n: u64, session: u32, domain: &str) {
        let change = GroupChange::Remove(SessionId(session));
        self.release(n, None, Output::Group { remote: domain.into(), version: Seq(0), change });
    }

    /// Passes a broadcast from room `n` to egress. If it is logged, `seq` is both its log position and its commit
    /// batch.
    pub fn broadcast(&mut self, n: u64, seq: Option<u64>) {
        self.release(n, seq, Output::Broadcast(broadcast(n, seq).into()));
    }

    pub fn send(&mut self, n: u64, to: &str, text: &str, seq: Option<u64>) {
        let bytes = Bytes::copy_from_slice(format!("<message to='{to}' id='{text}'/>").as_bytes());
        self.release(n, seq, Output::Send { to: Jid::new(to).unwrap(), bytes, seq: seq.map(Seq) });
    }

    pub fn mark(&mut self, n: u64, remote: &str, mark: ReplayMark) {
        self.release(n, None, Output::Replay { remote: remote.into(), mark });
    }

    /// Reports that the node that previously ran room `n` left its log entries from position `from` onwards
    /// undelivered.
    pub fn undelivered(&mut self, n: u64, remote: &str, from: u64) {
        self.release(n, None, Output::Undelivered { remote: remote.into(), from: Seq(from) });
    }

    /// Resends log entries as room `n` would: the `Start` marker, the entries at the positions `rows`, and the `End`
    /// marker.
    pub fn replay(&mut self, n: u64, remote: &str, rows: impl IntoIterator<Item = u64>) {
        self.mark(n, remote, ReplayMark::Start);
        for seq in rows {
            let only = Broadcast { only: Some(remote.into()), ..broadcast(n, Some(seq)) };
            self.release(n, None, Output::Broadcast(only.into()));
        }
        self.mark(n, remote, ReplayMark::End);
    }

    /// Writes all pending output, and summarises each stanza as its recipient and id (`u1@x.lit/r 1/10`), or as `ping
    /// x.lit`.
    pub fn write(&mut self) -> Vec<String> {
        let mut out = Vec::new();
        while self.egress.ready() {
            let before = out.len();
            let n = self.egress.write(&mut out, 300, self.now);
            assert_eq!(n, out.len() - before);
        }
        assert!(self.egress.at_boundary());
        self.read(&out)
    }

    pub fn read(&mut self, out: &[u8]) -> Vec<String> {
        let attr = |s: &str, name: &str| {
            let value = s.split_once(&format!(" {name}='")).unwrap_or_else(|| panic!("no {name} in {s}")).1;
            value.split('\'').next().unwrap().to_owned()
        };
        let text = std::str::from_utf8(out).unwrap();
        let mut lines = Vec::new();
        for stanza in text.split_inclusive('>').filter(|s| !s.starts_with("<ping") && *s != "</iq>") {
            let (to, id) = (attr(stanza, "to"), attr(stanza, "id"));
            if stanza.starts_with("<iq") {
                assert_eq!(attr(stanza, "from"), SERVICE_DOMAIN);
                lines.push(format!("ping {to}"));
                self.pings.push((id, to));
            } else if id.starts_with("check") {
                lines.push(format!("{to} check"));
            } else {
                lines.push(format!("{to} {id}"));
            }
        }
        lines
    }

    /// Removes the newest recorded ping to the domain, and returns its id.
    pub fn take_last_ping(&mut self, domain: &str) -> String {
        let index = self.pings.iter().rposition(|(_, to)| to == domain).expect("a ping");
        self.pings.remove(index).0
    }

    pub fn stanza(&mut self, xml: &str) -> Consumed {
        self.egress.handle_stanza(&Stanza::parse(xml.as_bytes()).unwrap(), self.now)
    }

    pub fn answer_ping(&mut self, domain: &str) {
        let id = self.take_last_ping(domain);
        self.answer_ping_id(domain, &id);
    }

    pub fn answer_ping_id(&mut self, domain: &str, id: &str) {
        let xml = format!("<iq type='result' from='{domain}' to='{SERVICE_DOMAIN}' id='{id}'/>");
        assert_eq!(self.stanza(&xml), Consumed::Yes);
    }

    pub fn answer_ping_with_error(&mut self, domain: &str, condition: &str, by: Option<&str>) {
        let id = self.take_last_ping(domain);
        let xml =
            format!("<iq type='error' from='{domain}' to='{SERVICE_DOMAIN}' id='{id}'>{}</iq>", error(condition, by));
        assert_eq!(self.stanza(&xml), Consumed::Yes);
    }

    /// Delivers a message error from `from` to room 1.
    pub fn bounce(&mut self, from: &str, condition: &str, by: Option<&str>) {
        let to = room(1);
        let xml = format!("<message type='error' from='{from}' to='{to}' id='x'>{}</message>", error(condition, by));
        assert_eq!(self.stanza(&xml), Consumed::No);
    }

    pub fn events(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.egress.poll())
            .map(|event| match event {
                Event::Path { path, state } => format!("{} {state:?}", path.remote),
                Event::Replay { path, rooms } => {
                    let rooms: Vec<_> = rooms.iter().map(|(room, _, after)| format!("{room}>{after}")).collect();
                    format!("{} replay {}", path.remote, rooms.join(" "))
                }
                Event::Delivered { path, room } => format!("{} has all of {room}", path.remote),
                Event::PeerOutputDropped { path, last_write } => {
                    format!("{} dropped after {last_write:?}", path.remote)
                }
                Event::PeerInterrupted { path } => format!("{} interrupted", path.remote),
                Event::PeerRecovered { path } => format!("{} recovered", path.remote),
            })
            .collect()
    }

    pub fn state(&self, remote: &str) -> PathState {
        self.egress.state(remote)
    }

    /// The delivery watermarks that have advanced, each as its domain and last confirmed commit batch (`x.lit 10`).
    pub fn watermarks(&mut self, batch: u64) -> Vec<String> {
        let advanced = self.egress.watermarks(Batch(batch));
        advanced.iter().map(|(path, batch)| format!("{} {batch}", path.remote)).collect()
    }
}

fn error(condition: &str, by: Option<&str>) -> String {
    let by = by.map_or_default(|by| format!(" by='{by}'"));
    format!("<error type='cancel'{by}><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>")
}
