//! Uploads, posts and inspects files on in-memory sites.

use std::time::Duration;

use data_encoding::BASE64;
use jid::Jid;
use warren_model::files::{Blob, FileId, FileQuery, FileRow, FileState, Manifest, Variant};
use warren_model::{FilesConfig, OutagePolicy, PeerConfig, Query, QueryResult, Secret, ServiceConfig, Vouch};
use warren_node::admin::{Command, RoomCommand};
use warren_store::Reader;
use warren_testkit::memory::MemorySite;
use warren_testkit::rng::Rng;
use warren_xmpp::{Stanza, ns};

use crate::federation::world::{Tree, World, room, user};

pub const HUB: usize = 0;
pub const PAIR: Tree = &[&[], &[HUB]];
pub const STAR: Tree = &[&[], &[HUB], &[HUB]];
pub const MINUTE: Duration = Duration::from_mins(1);
pub const BASE_URL: &str = "https://chat.lit";

pub struct File {
    pub id: FileId,
    /// Ends with the original.
    pub variants: Vec<Vec<u8>>,
}

impl File {
    pub fn upload(site: &mut MemorySite, uploader: &str, seed: u64, sizes: &[usize]) -> Self {
        let mut rng = Rng::new(seed);
        let mut noise = |size| (0..size).map(|_| rng.below(256).to_le_bytes()[0]).collect();
        let uploader = uploader.parse::<Jid>().unwrap().into_bare();
        let id = FileId::new(&Secret::default(), u128::from(seed).to_le_bytes(), &uploader);
        let file = Self { id, variants: sizes.iter().map(|size| noise(*size)).collect() };
        site.store().upload(id, &uploader, file.manifest(), &file.parts());
        file
    }

    fn parts(&self) -> Vec<(Variant, &[u8])> {
        let variants = Variant::ALL.into_iter().skip(3 - self.variants.len());
        variants.zip(self.variants.iter().map(Vec::as_slice)).collect()
    }

    fn manifest(&self) -> Manifest {
        let mut blobs = self.variants.iter().rev().map(|data| Blob::of(data));
        Manifest {
            name: "<it's> & more.jpg".into(),
            media_type: "image/jpeg".into(),
            dimensions: Some((4, 3)),
            original: blobs.next().unwrap(),
            reduced: blobs.next(),
            preview: blobs.next(),
        }
    }

    pub fn url(&self) -> String {
        format!("{BASE_URL}/files/{}/a.jpg", self.id)
    }

    pub fn row(&self, site: &mut MemorySite) -> Option<FileRow> {
        let result = site.store().read(&Query::File(FileQuery::Get(self.id))).unwrap();
        let QueryResult::Files(mut files) = result else { panic!("{result:?}") };
        files.pop()
    }

    pub fn received(&self, site: &mut MemorySite) -> u64 {
        self.row(site).map_or(0, |row| row.received(Variant::Original))
    }

    #[track_caller]
    pub fn assert_stored(&self, site: &mut MemorySite) {
        let row = self.row(site).unwrap();
        assert_eq!((row.state, row.manifest), (FileState::Complete, Some(self.manifest())), "{}", site.domain());
        for (variant, content) in self.parts() {
            for (offset, expected) in (0..).step_by(100_000).zip(content.chunks(100_000)) {
                let query = FileQuery::Read { room: None, id: self.id, variant, offset, max: expected.len() };
                let result = site.store().read(&Query::File(query)).unwrap();
                assert!(matches!(result, QueryResult::FileData { data, .. } if data == expected), "{variant:?}");
            }
        }
    }
}

/// The file data in a stanza.
pub fn piece(stanza: &Stanza) -> Option<Vec<u8>> {
    let children = stanza.content.find("fmuc", ns::FMUC)?.children();
    Some(BASE64.decode(children.find("data", ns::WARREN_FILES)?.text().as_bytes()).unwrap())
}

/// Connected sites that store files, each with one occupant.
pub fn fleet(tree: Tree, replicas: Option<OutagePolicy>) -> World {
    let mut world = World::new(1, tree, replicas);
    for site in 0..tree.len() {
        world.configure(site, |_, _| {});
        world.join(site, 0);
    }
    world.advance(MINUTE);
    world
}

impl World {
    /// Turns files on, and calls `change` for each of the site's peers.
    pub fn configure(&mut self, site: usize, change: impl Fn(&mut ServiceConfig, &mut PeerConfig)) {
        let files = Some(FilesConfig::new(BASE_URL));
        let mut service = ServiceConfig { files, ..self.service(site) };
        let mut peers = Vec::new();
        for other in (0..self.sites.len()).filter(|other| *other != site) {
            let mut peer = PeerConfig { vouch: Vouch::Any, ..self.peer(other) };
            change(&mut service, &mut peer);
            peers.push(peer);
        }
        self.apply(site, service, peers, Vec::new());
    }

    pub fn post(&mut self, site: usize, sizes: &[usize]) -> File {
        self.post_many(site, 1, sizes).remove(0)
    }

    /// Posts `count` files in one message.
    pub fn post_many(&mut self, site: usize, count: usize, sizes: &[usize]) -> Vec<File> {
        let author = user(site, 0);
        let upload = |_| {
            let seed = self.rng.below(u64::MAX);
            File::upload(&mut self.sites[site], &author, seed, sizes)
        };
        let files: Vec<_> = (0..count).map(upload).collect();
        let urls: Vec<_> = files.iter().map(File::url).collect();
        self.write(site, &format!("<body>{}</body>", urls.join(" ")));
        files
    }

    pub fn write(&mut self, site: usize, content: &str) {
        let addresses = format!("from='{}' to='{}'", user(site, 0), room(site));
        self.inject(site, &format!("<message type='groupchat' {addresses}>{content}</message>"));
    }

    pub fn fetch(&mut self, site: usize, file: &File) {
        self.admin(site, Command::Room(room(site), RoomCommand::FetchFile(file.id))).unwrap();
    }

    pub fn states(&mut self, file: &File) -> Vec<Option<FileState>> {
        self.sites.iter_mut().map(|site| Some(file.row(site)?.state)).collect()
    }

    pub fn data_sent_to(&self, site: usize) -> Vec<u8> {
        self.carried_to[site].iter().filter_map(piece).collect::<Vec<_>>().concat()
    }

    /// Runs until `site` has stored more of the original.
    pub fn await_progress(&mut self, site: usize, file: &File) {
        let before = file.received(&mut self.sites[site]);
        let deadline = self.now + 5 * MINUTE;
        while file.received(&mut self.sites[site]) == before {
            assert!(self.now < deadline, "{:?}", file.row(&mut self.sites[site]));
            self.advance(Duration::from_millis(10));
        }
    }

    pub fn has_loaded_room(&self) -> bool {
        self.sites.iter().enumerate().any(|(n, site)| site.nodes().any(|node| node.room(&room(n)).is_some()))
    }
}
