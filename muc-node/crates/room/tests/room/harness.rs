//! The fixture of all room tests: one room with a clock and an in-memory store. [`Sites`] connects several.

mod effects;
mod sites;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use warren_model::{
    Epoch, Generation, Lane, LogKind, LogRow, Now, PeerConfig, PeerRooms, Query, QueryResult, RoomConfig, RoomInstance,
    RoomWrite, Row, Secret, Seq, Shard, UnixMs, Vouch, WriteId,
};
use warren_room::command::{self, EraseStep, Response, RoomCommand};
use warren_room::ids::Keys;
use warren_room::{Effect, HISTORY_WINDOW, Input, NewRoom, ReadId, Room, Site};
use warren_store::{Incarnation, Model, Work};
use warren_xmpp::Stanza;

pub use self::effects::Effects;
pub use self::sites::{Link, Sites, federated};

/// The time at which a test starts.
pub const NOW: Now = Now { mono: Duration::from_secs(1000), wall: UnixMs(1_700_000_000_000) };
const SECRET: Secret = Secret([7; 32]);

/// Runs a room as a node would: commits the room's writes to an in-memory store, answers its reads and reports its
/// pages. The room checks its invariants after every input. Each method that passes an input to the room returns the
/// resulting effects.
pub struct RoomHarness {
    pub room: Room,
    /// The time of the next input. Setting it runs no timers; [`RoomHarness::advance`] does.
    pub now: Now,
    /// Whether each page is reported as delivered at once. Otherwise, it gets no report.
    pub reports_pages: bool,
    /// The log rows that the reads have returned.
    pub rows_read: usize,
    /// They outlast a restart.
    faults: warren_room::FaultInjection,
    site: Arc<Site>,
    keys: Keys,
    pub store: Model,
    lane: Lane,
    epoch: Epoch,
    write_count: u64,
    pending_reads: VecDeque<(ReadId, Query)>,
    /// The positions of the log rows that reads no longer return.
    hidden_rows: BTreeSet<Seq>,
}

impl RoomHarness {
    /// Creates a room at the time [`NOW`], as if a FederatedRoom resource declared it.
    pub fn new(jid: &str, config: RoomConfig, site: Site) -> Self {
        Self::create(declared(jid, config), site, NOW)
    }

    pub fn create(new_room: NewRoom, site: Site, now: Now) -> Self {
        Self::create_by(new_room, None, site, now)
    }

    /// `stanza` is the join or the offer that causes the creation, if any does.
    pub fn create_by(mut new_room: NewRoom, stanza: Option<&str>, site: Site, now: Now) -> Self {
        allow_jid_exposure(Arc::make_mut(&mut new_room.config), &site);
        let (site, mut store, mut effects) = (Arc::new(site), Model::default(), Vec::new());
        let ownership = store.take_over(Incarnation(1), now.wall);
        let keys = Keys::new(&new_room.secret, &new_room.jid);
        let mut room = match stanza.map(|xml| Arc::new(Stanza::parse(xml.as_bytes()).unwrap())) {
            Some(stanza) => Room::create_by_join(new_room, stanza, ownership.epoch, site.clone(), now, &mut effects),
            None => Room::create(new_room, ownership.epoch, site.clone(), now, &mut effects),
        };
        room.enable_invariant_checks();
        let mut harness = Self {
            room,
            now,
            reports_pages: true,
            rows_read: 0,
            faults: warren_room::FaultInjection::default(),
            site,
            keys,
            store,
            lane: ownership.lane,
            epoch: ownership.epoch,
            write_count: 0,
            pending_reads: VecDeque::new(),
            hidden_rows: BTreeSet::new(),
        };
        harness.execute(&effects);
        harness
    }

    /// Passes an input to the room, and leaves the store reads that it requests unanswered.
    pub fn deliver(&mut self, input: Input) -> Effects {
        if let Input::Site(site) = &input {
            self.site = site.clone();
        }
        let mut effects = Vec::new();
        self.room.handle(input, self.now, &mut effects);
        self.execute(&effects);
        self.report_pages(effects.into())
    }

    /// Passes an input to the room, and answers all store reads that the room requests.
    pub fn handle(&mut self, input: Input) -> Effects {
        self.deliver(input).followed_by(self.complete_reads())
    }

    pub fn stanza(&mut self, xml: &str) -> Effects {
        self.handle(incoming(xml))
    }

    pub fn join(&mut self, from: &str, nick: &str) -> Effects {
        let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
        self.stanza(&format!("<presence from='{from}' to='{}/{nick}'>{x}</presence>", self.room.jid()))
    }

    pub fn leave(&mut self, from: &str, nick: &str) -> Effects {
        self.stanza(&format!("<presence type='unavailable' from='{from}' to='{}/{nick}'/>", self.room.jid()))
    }

    /// Sends a groupchat message with the given children.
    pub fn send_message(&mut self, from: &str, children: &str) -> Effects {
        let room = self.room.jid();
        self.stanza(&format!("<message type='groupchat' id='1' from='{from}' to='{room}'>{children}</message>"))
    }

    /// Sends an IQ to the room's bare JID.
    pub fn send_iq(&mut self, from: &str, type_: &str, payload: &str) -> Effects {
        self.stanza(&format!("<iq type='{type_}' id='1' from='{from}' to='{}'>{payload}</iq>", self.room.jid()))
    }

    /// Applies `config` as a newer generation of the room's FederatedRoom resource.
    pub fn declare(&mut self, mut config: RoomConfig) -> Effects {
        allow_jid_exposure(&mut config, &self.site);
        self.handle(Input::Config { uid: "u".into(), generation: Generation(2), config: Arc::new(config) })
    }

    /// Executes one step of an erasure, and leaves the room's other store reads unanswered.
    pub fn erase(&mut self, step: EraseStep) -> Response {
        self.run_erase_step(step).0
    }

    /// Executes all steps of an erasure.
    pub fn erase_user(&mut self, user: &str) -> Effects {
        let mut step = EraseStep::first(user.parse().unwrap());
        let mut all = Effects::default();
        loop {
            let (response, effects) = self.run_erase_step(step);
            all = all.followed_by(effects).followed_by(self.complete_reads());
            let Response::Erasing(next) = response else { return all };
            step = *next;
        }
    }

    fn run_erase_step(&mut self, mut step: EraseStep) -> (Response, Effects) {
        if let Some(QueryResult::Log(page)) = step.query().map(|query| self.run_query(&query)) {
            step.set_page(page);
        }
        self.command(&RoomCommand::Erase(Box::new(step))).unwrap()
    }

    /// Executes an administrator's command, and leaves its reads pending.
    pub fn command(&mut self, command: &RoomCommand) -> Result<(Response, Effects), command::Error> {
        let mut effects = Vec::new();
        let response = self.room.execute(command, self.now, &mut effects);
        self.execute(&effects);
        Ok((response?, self.report_pages(effects.into())))
    }

    /// Advances the monotonic clock and the wall clock, and runs each timer when it is due.
    pub fn advance(&mut self, time: Duration) -> Effects {
        let (end, mut effects) = (self.now.mono + time, Effects::default());
        while let Some(due) = self.room.next_deadline().filter(|due| *due <= end) {
            self.skip_to(due);
            effects = effects.followed_by(self.handle(Input::Tick));
        }
        self.skip_to(end);
        effects
    }

    /// Advances both clocks until the monotonic one shows at least `mono`, without running timers.
    pub fn skip_to(&mut self, mono: Duration) {
        let skipped = mono.saturating_sub(self.now.mono);
        self.now = Now { mono: self.now.mono + skipped, wall: self.now.wall.plus(skipped) };
    }

    pub fn pending_read_count(&self) -> usize {
        self.pending_reads.len()
    }

    /// Answers the oldest pending read. Returns `None` if there is none.
    pub fn complete_next_read(&mut self) -> Option<Effects> {
        self.take_next_answer().map(|answer| self.deliver(answer))
    }

    /// Runs the oldest pending read, but leaves it to the caller to deliver the answer.
    pub fn take_next_answer(&mut self) -> Option<Input> {
        let (read, mut query) = self.pending_reads.pop_front()?;
        // Hidden rows must not count against the size of a page.
        let mut page = None;
        if let Query::Messages { max, backwards, .. } = &mut query {
            page = Some((*max, *backwards));
            *max += self.hidden_rows.len();
        }
        let mut answer = self.run_query(&query);
        if let QueryResult::Log(rows) = &mut answer {
            rows.retain(|row| !self.hidden_rows.contains(&row.seq));
            match page {
                Some((max, true)) => drop(rows.drain(..rows.len().saturating_sub(max))),
                Some((max, false)) => rows.truncate(max),
                None => {}
            }
            self.rows_read += rows.len();
        }
        Some(Input::Answer { read, answer })
    }

    /// Unlike the model, this begins a filtered page at the next selected entry, as a database may.
    fn run_query(&self, query: &Query) -> QueryResult {
        let Query::FilteredPage { room, after, max, filter } = query else { return self.store.run_query(query) };
        let is_selected = |row: &LogRow| filter.selects(row, warren_room::erasure::tags_of);
        let rest = (0..).scan(*after, |after, _| {
            let page = self.store.page(*room, *after, *max);
            *after = page.last()?.seq;
            Some(page)
        });
        QueryResult::Log(rest.flatten().skip_while(|row| !is_selected(row)).take(*max).collect())
    }

    /// Answers all pending reads, including those that the answers cause.
    pub fn complete_reads(&mut self) -> Effects {
        std::iter::from_fn(|| self.complete_next_read()).collect()
    }

    /// Loads a second copy of the room from the store. The harness does not execute the writes and reads that the copy
    /// requests.
    pub fn load(&self) -> (Room, Effects) {
        let rows = self.store.load_room(self.room.jid(), HISTORY_WINDOW).expect("the room is stored");
        let mut effects = Vec::new();
        (Room::load(rows, self.epoch, self.site.clone(), self.now, &mut effects), effects.into())
    }

    /// Simulates a crash: drops the pending store reads, and reloads the room from the store as a node does when it
    /// takes over. The reads that the reloaded room requests stay pending.
    pub fn restart(&mut self) {
        self.pending_reads.clear();
        let ownership = self.store.take_over(Incarnation(self.epoch.0.into()), self.now.wall);
        (self.lane, self.epoch) = (ownership.lane, ownership.epoch);
        let (room, effects) = self.load();
        self.room = room;
        self.room.enable_invariant_checks();
        self.room.inject_faults(self.faults);
        self.execute(&effects);
    }

    /// Makes a comparison treat a short log like a long one.
    pub fn use_small_archive_blocks(&mut self) {
        self.faults.small_archive_blocks = true;
        self.room.inject_faults(self.faults);
    }

    /// Writes rows to the store in one transaction. The room is not informed.
    pub fn commit(&mut self, rows: Vec<Row>) {
        self.write_count += 1;
        let write = RoomWrite {
            write_id: WriteId(self.write_count),
            room: self.room.id(),
            shard: Shard::of(self.room.jid()),
            epoch: self.epoch,
            fresh: false,
            routed: None,
            rows,
        };
        self.store.commit(self.lane, &[Work::Room(write)]).expect("the store must accept the room's write");
    }

    /// Deletes the oldest rows of the room log up to `position`, as the retention policy does.
    pub fn trim_log(&mut self, position: Seq) {
        let (room, shard, epoch) = (self.room.id(), Shard::of(self.room.jid()), self.epoch);
        let deleted = self.log().into_iter().filter(|row| row.seq <= position && row.kind == LogKind::Message);
        let deleted: Vec<_> = deleted.collect();
        let written = deleted.iter().map(|row| row.sent_at).max().unwrap_or_default();
        let logged = deleted.iter().filter(|row| !row.nick.is_empty()).map(|row| row.at).max().unwrap_or_default();
        let newest = warren_model::query::DeletedTimes { written, logged };
        self.store
            .commit(self.lane, &[Work::Trim { room, shard, epoch, log: position, keys: Seq(0), newest }])
            .unwrap();
    }

    /// Lets all joins and leaves expire.
    pub fn expire_visits(&mut self) {
        let (room, shard, epoch) = (self.room.id(), Shard::of(self.room.jid()), self.epoch);
        let log = self.log();
        let runs = log.chunk_by(|a, b| a.kind.is_visit() == b.kind.is_visit()).filter(|run| run[0].kind.is_visit());
        let runs = runs.map(|run| warren_store::VisitRun {
            first: run[0].first_position(),
            stored_from: run[0].seq,
            last: run[run.len() - 1].seq,
        });
        self.store.commit(self.lane, &[Work::ExpireVisits { room, shard, epoch, runs: runs.collect() }]).unwrap();
    }

    /// Makes later store reads omit the existing room log rows whose positions match `is_deleted`. Unlike
    /// [`RoomHarness::trim_log`], this can remove rows from the middle of the log.
    pub fn hide_log_rows(&mut self, is_deleted: impl Fn(Seq) -> bool) {
        self.hidden_rows.extend(self.log().iter().map(|row| row.seq).filter(|seq| is_deleted(*seq)));
    }

    /// The stored room log.
    pub fn log(&self) -> Vec<LogRow> {
        let page = |after| self.store.page(self.room.id(), after, usize::MAX);
        std::iter::successors(Some(page(Seq(0))), |rows| Some(page(rows.last()?.seq))).flatten().collect()
    }

    /// The keys of the room's stored records.
    pub fn record_keys(&self) -> Vec<Box<str>> {
        let rows = self.store.load_room(self.room.jid(), HISTORY_WINDOW).expect("the room is stored");
        rows.records.into_iter().map(|record| record.key).collect()
    }

    /// Whether any row of the room log contains `text`.
    pub fn log_contains(&self, text: &str) -> bool {
        self.log().iter().any(|row| row.payload.windows(text.len()).any(|part| part == text.as_bytes()))
    }

    /// The ids of all messages and subjects in the room log, as occupants see them.
    pub fn logged_ids(&self) -> Vec<String> {
        let messages = self.log().into_iter().filter(|row| matches!(row.kind, LogKind::Message | LogKind::Subject));
        messages.map(|row| row.id.unwrap_or_else(|| self.keys.encode(row.epoch, row.seq)).into()).collect()
    }

    /// Reports the pages in `effects` as delivered, and appends the effects of the reports.
    fn report_pages(&mut self, effects: Effects) -> Effects {
        if !self.reports_pages {
            return effects;
        }
        let reports = effects.page_reports(None);
        effects.followed_by(reports.into_iter().map(|report| self.deliver(Input::Paged(report))).collect())
    }

    /// Commits the store writes in `effects`, and queues the store reads.
    fn execute(&mut self, effects: &[Effect]) {
        let mut rows = Vec::new();
        for effect in effects {
            match effect {
                Effect::Persist(row) | Effect::Lazy(row) => rows.push(row.clone()),
                Effect::Read { read, query } => self.pending_reads.push_back((*read, query.clone())),
                _ => {}
            }
        }
        if !rows.is_empty() {
            self.commit(rows);
        }
    }
}

/// The parameters for a room that a FederatedRoom resource declares, with fixed values instead of random ones.
pub fn declared(jid: &str, config: RoomConfig) -> NewRoom {
    NewRoom {
        predecessor: None,
        jid: jid.parse().unwrap(),
        instance: RoomInstance(7 << 100),
        secret: SECRET,
        uid: "u".into(),
        generation: Generation(1),
        config: Arc::new(config),
    }
}

/// Sets `jidExposure` in a declared room of a site with peers, as validation requires.
fn allow_jid_exposure(config: &mut RoomConfig, site: &Site) {
    if config.owners.user_created.is_none() && !site.peers.is_empty() {
        config.federation.get_or_insert_default();
    }
}

/// A site that serves `domain` and allows `peers`.
pub fn site(domain: &str, peers: impl IntoIterator<Item = PeerConfig>) -> Site {
    let peers = peers.into_iter().map(|peer| (peer.domain.clone(), peer)).collect();
    Site { domain: domain.into(), peers, ..Site::default() }
}

/// The configuration of a peer site. Its rooms may join any room that a FederatedRoom declares, and may relay stanzas
/// for the users of `user_domains`.
pub fn peer(domain: &str, user_domains: &[&str]) -> PeerConfig {
    let vouch = Vouch::Domains(user_domains.iter().map(|user_domain| Box::from(*user_domain)).collect());
    PeerConfig { domain: domain.into(), vouch, rooms: PeerRooms::All, ..PeerConfig::default() }
}

/// The input for an incoming stanza.
pub fn incoming(xml: &str) -> Input {
    Input::Stanza(Arc::new(Stanza::parse(xml.as_bytes()).expect(xml)))
}
