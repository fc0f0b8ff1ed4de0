//! Adds files to some messages. No site may ever serve wrong data, and each must in the end have the files of its
//! messages: a large original only if a user on that site or behind it has asked.

use warren_model::files::{Blob, FileId, FileQuery, FileRow, FileState, Manifest, Variant};
use warren_model::{FilesConfig, LinkProfile, PeerFiles, Query, QueryResult, Secret};
use warren_node::Input;
use warren_node::admin::{Command, RoomCommand};
use warren_xmpp::{El, Kind, Stanza, ns};

use super::World;
use super::queue::Event;
use crate::ceilings::Excuse;
use crate::history::{EntryKind, Token};
use crate::names::{Domain, MS, Micros, SEC, room};
use crate::plan::Plan;
use crate::rng::Rng;

const MAX_FILES: usize = 8;
const POLL_INTERVAL: Micros = 7 * SEC;
/// Keeps the ids of these calls apart from those of other commands.
const FIRST_CALL: u64 = 1 << 41;

struct File {
    id: FileId,
    token: Token,
    origin: usize,
    variants: Vec<(Variant, Vec<u8>)>,
    is_large: bool,
    /// The site on which a user asks for a large original.
    wanted_by: usize,
}

pub(super) struct Files {
    rng: Rng,
    posted: Vec<File>,
    next_call: u64,
}

impl Files {
    pub(super) fn new(plan: &Plan) -> Self {
        Self { rng: Rng::new(plan.seed ^ 0xf_11e5), posted: Vec::new(), next_call: FIRST_CALL }
    }
}

impl World {
    pub(super) fn files_config(&self, site: usize) -> Option<FilesConfig> {
        self.plan.files.then(|| FilesConfig::new(format!("https://{}", Domain::users(site).name())))
    }

    pub(super) fn peer_files(&self) -> PeerFiles {
        PeerFiles { auto_fetch_bytes: self.plan.files.then(|| self.auto_fetch_bytes()), ..PeerFiles::default() }
    }

    /// The slowest link of each profile carries all files before the run ends.
    pub(super) fn auto_fetch_bytes(&self) -> u64 {
        match self.plan.compact.map(|compact| compact.profile) {
            None | Some(LinkProfile::Normal) => 60_000,
            Some(LinkProfile::Slow) => 5000,
            Some(LinkProfile::Hf) => 800,
        }
    }

    /// Sometimes uploads a file, and links to it in a client's message.
    pub(super) fn attach_file(&mut self, client: usize, token: Token, stanza: Stanza) -> Stanza {
        let origin = self.clients[client].site;
        let Some(config) = self.files_config(origin) else { return stanza };
        let limit = self.auto_fetch_bytes();
        let Files { rng, posted, .. } = &mut self.files;
        if !self.faults_enabled || self.now < self.plan.faults_start || posted.len() >= MAX_FILES || !rng.percent(15) {
            return stanza;
        }
        let mut variants = Vec::new();
        for (variant, max_bytes) in Variant::ALL.into_iter().zip([limit / 8, limit / 3, limit * 3 / 2]) {
            if variant == Variant::Original || rng.percent(50) {
                let data: Vec<_> = (0..rng.range(1, max_bytes)).map(|_| rng.bits().to_le_bytes()[0]).collect();
                variants.push((variant, data));
            }
        }
        let parts: Vec<_> = variants.iter().map(|(variant, data)| (*variant, &data[..])).collect();
        let [preview, reduced, original] = Variant::ALL
            .map(|wanted| parts.iter().find(|(variant, _)| *variant == wanted).map(|(_, data)| Blob::of(data)));
        let original = original.unwrap_or_default();
        let uploader = self.clients[client].jid.to_bare();
        let id = FileId::new(&Secret::default(), u128::from(rng.bits()).to_le_bytes(), &uploader);
        let manifest = Manifest { name: "f".into(), preview, reduced, original, ..Manifest::default() };
        self.sites[origin].store.upload(id, &uploader, manifest, &parts);
        let wanted_by = rng.index(self.sites.len());
        posted.push(File { id, token, origin, variants, is_large: original.size > limit, wanted_by });
        let url = El::new("url").text(&format!("{}/files/{id}/f", config.base_url));
        Stanza::new(stanza.head, stanza.content.with(El::ns("x", ns::OOB).child(url)))
    }

    /// Without the compact link, a transfer is too short for the other faults to interrupt it often.
    pub(super) fn loses_transfer_stanza(&mut self, stanza: &Stanza) -> bool {
        if !self.plan.files
            || !self.faults_enabled
            || self.plan.compact.is_some()
            || stanza.head.kind() != Kind::Presence
        {
            return false;
        }
        let children = stanza.content.find("fmuc", ns::FMUC).map_or_default(|fmuc| fmuc.children());
        children.iter().any(|child| child.ns == ns::WARREN_FILES) && self.files.rng.percent(15)
    }

    pub(super) fn read_file(&self, site: usize, id: FileId, variant: Variant) -> Option<(FileRow, Vec<u8>)> {
        let query = Query::File(FileQuery::Read { room: None, id, variant, offset: 0, max: usize::MAX });
        match self.sites[site].store.durable().run_query(&query) {
            QueryResult::FileData { file, data } => Some((*file?, data)),
            _ => None,
        }
    }

    /// Checks the stored data, and lets users ask for large files.
    pub(super) fn poll_files(&mut self) {
        for site in self.plan.tree.sites() {
            let owner = self.owner(site).map(|process| process.pid);
            for file in &self.files.posted {
                for (variant, expected) in &file.variants {
                    let Some((row, data)) = self.read_file(site, file.id, *variant) else { continue };
                    if !expected.starts_with(&data) || row.is_complete(*variant) && data.len() < expected.len() {
                        self.history.errors.push(format!("site {site} has wrong data for file {}", file.id));
                    }
                    if let Some(pid) = owner
                        && (site, row.state, *variant) == (file.wanted_by, FileState::OnRequest, Variant::Original)
                    {
                        self.files.next_call += 1;
                        let command = Box::new(Command::Room(room(site), RoomCommand::FetchFile(file.id)));
                        let input = Input::Admin { call: self.files.next_call, command };
                        self.queue.push(self.now + MS, Event::Input(pid, Box::new(input)));
                    }
                }
            }
        }
        self.schedule_in(POLL_INTERVAL, Event::Files);
    }

    /// Whether a loss of data explains why `site` lacks the file.
    fn is_lost_for(&self, site: usize, file: &File) -> bool {
        let tree = &self.plan.tree;
        let is_complete = |site| {
            self.read_file(site, file.id, Variant::Original).is_some_and(|(row, _)| row.state == FileState::Complete)
        };
        let mut route = tree.route(file.origin, site).into_iter().chain([file.origin]);
        route.any(|hop| hop != site && self.history.sites[hop].tail_lost)
            && (file.is_large || !self.history.has_administrators || !is_complete(file.origin))
    }

    pub(super) fn check_final_files(&mut self) {
        for file in &self.files.posted {
            for site in self.plan.tree.others(file.origin) {
                if self.history.sites[site].log.iter().all(|it| it.kind != EntryKind::Message(file.token)) {
                    continue;
                }
                let row = self.read_file(site, file.id, Variant::Original).map(|(row, _)| row);
                let may_be_asked = self.plan.tree.route(file.origin, file.wanted_by).contains(&site);
                let is_correct = row.as_ref().is_some_and(|row| {
                    let mut missing = file.variants.iter().map(|(it, _)| *it).filter(|it| !row.is_complete(*it));
                    match (row.state, missing.next()) {
                        (FileState::Complete, None) => !file.is_large || may_be_asked,
                        (FileState::OnRequest, Some(Variant::Original)) => file.is_large && site != file.wanted_by,
                        _ => false,
                    }
                });
                if is_correct {
                    self.file_copies += 1;
                } else if self.is_lost_for(site, file) {
                    self.history.excuses.record(Excuse::FileLost);
                } else {
                    let File { id, token, origin, .. } = file;
                    let state = row.map(|row| (row.state, Variant::ALL.map(|variant| row.received(variant))));
                    self.history
                        .errors
                        .push(format!("file {id} of m{token} from site {origin} ends as {state:?} on site {site}"));
                }
            }
        }
    }
}
