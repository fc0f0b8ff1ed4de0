//! Generates the frames that nodes exchange, from a sequence of random numbers.

use jid::{BareJid, Jid};
use warren_control::{Applied, Change, ObjectReport, PeeringReport, Refusal, RoomDeletion, UndeclaredOwners};
use warren_egress::Latency;
use warren_model::{
    Body, Direction, Epoch, Generation, Incarnation, Object, ObjectKind, ObjectName, PeeringStatus, RoomConfig, RoomId,
    Seq, Shard,
};
use warren_node::{Entry, Frame, GatewayFrame, Outcome, Record, RowMark};
use warren_xmpp::direct::ConnectionId;
use warren_xmpp::{Content, El, Head, Kind, Stanza, StanzaType, StanzaWriter};

/// Consumes one number per decision. When the numbers run out, every decision takes its first option.
pub struct Generator<'a>(std::slice::Iter<'a, u32>);

impl<'a> Generator<'a> {
    pub fn new(choices: &'a [u32]) -> Self {
        Self(choices.iter())
    }

    fn u32(&mut self) -> u32 {
        self.0.next().copied().unwrap_or_default()
    }

    fn u64(&mut self) -> u64 {
        u64::from(self.u32()) << 32 | u64::from(self.u32())
    }

    fn below(&mut self, n: u32) -> u32 {
        self.u32() % n
    }

    fn bool(&mut self) -> bool {
        self.below(2) == 1
    }

    fn one_of<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.u32() as usize % of.len()].clone()
    }

    fn option<T>(&mut self, make: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.bool().then(|| make(self))
    }

    fn vec<T>(&mut self, mut make: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.below(4)).map(|_| make(self)).collect()
    }

    fn text(&mut self) -> String {
        let n = self.u32();
        self.one_of(&["", "x", "it's <b> & \"c\"", "\u{1F600}\r\n\t", "ähm", "groupchat"]).repeat(n as usize % 3 + 1)
    }

    fn domain(&mut self) -> Box<str> {
        self.one_of(&["talk.denmark.lit", "b", "xn--4ca.lit", "127.0.0.1", ""]).into()
    }

    fn jid(&mut self) -> Jid {
        let n = self.u32();
        let jids = [
            format!("u{n}@talk.denmark.lit/r{n}"),
            "gascon.lit".to_owned(),
            format!("a@b.lit/it's <{n}> & ü"),
            "ähm@räksmörgås.lit".to_owned(),
            format!("{}@x.lit/{}", "a".repeat(1000), "ß".repeat(500)),
        ];
        Jid::new(&self.one_of(&jids)).unwrap()
    }

    fn bare(&mut self) -> BareJid {
        self.jid().to_bare()
    }

    fn incarnation(&mut self) -> Incarnation {
        Incarnation(u128::from(self.u64()) << 64 | u128::from(self.u64()))
    }

    fn shard(&mut self) -> Shard {
        Shard(self.below(4096))
    }

    fn epoch(&mut self) -> Epoch {
        Epoch(self.u32())
    }

    fn kind(&mut self) -> Kind {
        self.one_of(&[Kind::Message, Kind::Presence, Kind::Iq])
    }

    fn content(&mut self) -> Content {
        let texts = self.vec(Self::text);
        texts
            .iter()
            .map(|text| {
                // Text as an untrusted sender could supply it.
                let text: String = text.chars().filter(|c| *c != '\r').collect();
                El::ns("x", "urn:x").attr("a", &text).child(El::new("b").text(&text)).text(&text)
            })
            .chain(texts.first().map(|_| El::new("body").text("hi")))
            .collect()
    }

    fn stanza(&mut self) -> Stanza {
        let kind = self.kind();
        let head = Head {
            from: self.option(Self::jid),
            to: self.option(Self::jid),
            resource_modified: self.u64().is_multiple_of(2),
            id: self.option(Self::text).map(Into::into),
            type_: StanzaType::parse(kind, self.option(Self::text).as_deref()),
            lang: self.option(Self::text).map(Into::into),
        };
        Stanza::new(head, self.content())
    }

    fn name(&mut self) -> ObjectName {
        let n = self.u32();
        ObjectName {
            kind: self.one_of(&[ObjectKind::MucService, ObjectKind::FederationPeer, ObjectKind::FederatedRoom]),
            namespace: "chat".to_owned(),
            name: format!("n{n}"),
        }
    }

    fn change(&mut self) -> Change {
        let uid = format!("u{}", self.u32());
        if self.bool() {
            return Change::Remove { name: self.name(), uid, deletion: RoomDeletion::AsDeclared };
        }
        let config = RoomConfig { title: self.text(), password: self.option(Self::text), ..RoomConfig::default() };
        let object = Box::new(Object {
            name: self.name(),
            uid,
            generation: Generation(i64::from(self.u32())),
            digest: self.text(),
            body: Body::Room { jid: self.bare(), config, destroy_on_delete: self.bool() },
        });
        if self.bool() { Change::Replace { predecessor: self.text(), object } } else { Change::Apply(object) }
    }

    fn outcome(&mut self) -> Outcome {
        match self.below(3) {
            0 => Outcome::Done(self.one_of(&[Applied::New, Applied::Changed, Applied::Unchanged])),
            1 => Outcome::Refused(Refusal {
                reason: self.text(),
                message: self.text(),
                field: self.text(),
                holder: self.option(|d| (d.name(), d.text())),
            }),
            _ => Outcome::Failed(self.text()),
        }
    }

    fn report(&mut self) -> ObjectReport {
        use PeeringStatus as V;
        ObjectReport {
            name: self.name(),
            uid: self.text(),
            generation: Generation(i64::from(self.u32())),
            digest: self.text(),
            peerings: self.vec(|d| PeeringReport {
                peer: d.bare(),
                direction: d.one_of(&[Direction::Uplink, Direction::Downlink]),
                state: d.one_of(&[V::Idle, V::Connecting, V::Joined, V::Degraded, V::Unreachable, V::Rejected]),
                reason: d.text(),
            }),
            occupied: self.bool(),
            connected: self.bool(),
            connection_error: self.text(),
            exceeds_permission: false,
            undeclared_owners: self
                .bool()
                .then(|| UndeclaredOwners { count: self.u32(), listed: self.vec(Self::text) }),
            paging: self.option(|d| warren_model::PagingStatus {
                pageable: d.option(Self::u32),
                on_call: d.option(Self::text),
                missing_heartbeats: d.vec(Self::text),
            }),
            shard: self.shard(),
        }
    }

    fn gateway_frame(&mut self) -> GatewayFrame {
        if self.bool() {
            GatewayFrame::Output { number: self.u64(), records: self.vec(Self::record) }
        } else {
            GatewayFrame::Ack { number: self.u64(), claims: self.vec(Self::u64) }
        }
    }

    fn record(&mut self) -> Record {
        let row =
            self.option(|d| RowMark { room: RoomId(d.u64()), seq: Seq(d.u64()), epoch: d.epoch(), replayed: d.bool() });
        let copy =
            |d: &mut Self| (StanzaWriter::from_head(&d.stanza().head).finish(), d.vec(|d| ConnectionId(d.u64())));
        match self.below(5) {
            0 => Record::Multicast { copies: self.vec(copy).into(), row },
            1 => Record::Unicast { stanzas: self.stanza().to_bytes(), row },
            2 => Record::ToAccount { query: self.u64(), account: self.bare(), stanza: self.stanza().to_bytes() },
            3 => Record::Locate { query: self.u64(), account: self.bare(), room: self.bare() },
            _ => Record::Verify { room: self.bare(), session: self.bare().into() },
        }
    }

    pub fn frame(&mut self) -> Frame {
        match self.below(14) {
            0 => {
                Frame::Stanza { n: self.u64(), shard: self.shard(), epoch: self.epoch(), stanza: self.stanza().into() }
            }
            1 if self.u64().is_multiple_of(4) => Frame::Deferred(vec![self.u64()]),
            1 => Frame::Handled(self.vec(Self::u64), self.option(Self::content).map(|content| content.bytes().clone())),
            2 => Frame::Shards(self.vec(|d| Entry {
                shard: d.shard(),
                owner: d.option(Self::incarnation),
                epoch: d.epoch(),
            })),
            3 => Frame::Pong(Box::new(self.stanza())),
            4 => Frame::StreamLost { remote: self.domain(), clean: self.bool() },
            5 => Frame::Changed(self.change()),
            6 => Frame::Call { call: self.u64(), change: self.change() },
            7 => Frame::CallResult { call: self.u64(), outcome: self.outcome() },
            8 => Frame::RequestReports { call: self.u64(), objects: self.vec(Self::name) },
            9 => Frame::Reports { call: self.u64(), reports: self.vec(Self::report) },
            10 => Frame::Sizes(self.vec(|d| (d.bare(), d.u32() as usize)).into_iter().collect()),
            11 => Frame::Latencies(self.vec(|d| (d.domain(), if d.bool() { Latency::High } else { Latency::Low }))),
            12 => Frame::Gateway(self.gateway_frame()),
            _ => Frame::ConnectionRefused(self.incarnation()),
        }
    }
}
