//! Messages with files in a chain of three sites. The links drop the transfers, so a test decides when a file arrives.

use jid::BareJid;
use warren_model::files::{Blob, FileChange, FileId, FileQuery, FileRow, FileSignature, FileState, Manifest, Variant};
use warren_model::{FilesConfig, OutagePolicy, Query, QueryResult, Row, Secret, Seq};
use warren_room::search::SearchText;
use warren_room::store_tools::digest;
use warren_room::{Input, Site};
use warren_xmpp::{Content, Stanza, ns};

use crate::harness::{Effects, NOW, RoomHarness, Sites, peer};
use crate::three_sites::{ALL, HUB, SHIP, SHORE, address, site_config, three_sites, user};

const BASES: [&str; 3] = ["https://ship.lit", "https://chat.hub.example:8443", "http://s.lit"];

fn uploader() -> BareJid {
    "user@s0.lit".parse().unwrap()
}

fn id(number: u8) -> FileId {
    FileId::new(&Secret::default(), [number; 16], &uploader())
}

fn url(at: usize) -> String {
    let signature = FileSignature::for_room(&Secret::default(), id(0), &address(at), None, NOW.wall);
    format!("{}/files/{}/{signature}/Sea%20chart%20K%C3%B6ln.png", BASES[at], id(0))
}

fn body(at: usize) -> String {
    format!("<body>{}</body>", url(at))
}

fn marker(at: usize) -> String {
    format!("<file xmlns='{}' id='{}' url='{}'/>", ns::WARREN_FILES, id(0), url(at))
}

/// A caption with offsets before, around and after the link.
fn captioned(at: usize) -> String {
    let end = 4 + url(at).len();
    let reference = |rest: String| format!("<reference xmlns='{}' {rest}/>", ns::REFERENCE);
    [
        format!("<body>é&amp;🚢 {}. Bob</body>", url(at)),
        reference("begin='0' end='3'".to_owned()),
        reference(format!("begin='{}' end='{}'", end + 2, end + 5)),
        reference("anchor='xmpp:other' begin='50' end='60'".to_owned()),
        format!("<fallback xmlns='{}'><body end='{end}' start='4'/><subject end='9'/></fallback>", ns::FALLBACK),
    ]
    .concat()
}

fn config_of(at: usize) -> Site {
    Site { files: Some(FilesConfig::new(BASES[at])), ..site_config(at) }
}

impl Sites {
    fn with_upload(replica: Option<OutagePolicy>) -> Self {
        let mut chain = three_sites(replica, config_of, NOW.wall);
        let manifest = Manifest { original: Blob::of(b"data"), ..Manifest::default() };
        chain.rooms[SHIP].store.upload(id(0), &uploader(), manifest, &[(Variant::Original, b"data")]);
        chain
    }

    fn configure(&mut self, at: usize, site: Site) {
        self.set_site(at, site);
        self.wait(20);
    }

    fn post(&mut self, children: &str) {
        self.to_users.fill(Vec::new());
        self.act(SHIP, |room| room.send_message(&user(SHIP), children));
    }

    fn file(&self, at: usize) -> Option<FileRow> {
        let QueryResult::Files(mut files) = self.rooms[at].store.run_query(&Query::File(FileQuery::Get(id(0)))) else {
            panic!("not a list of files")
        };
        files.pop().filter(|file| file.seq.is_some())
    }

    /// Checks the site's output since the last check.
    #[track_caller]
    fn expect(&mut self, at: usize, parts: &[&str]) -> String {
        let shown = std::mem::take(&mut self.to_users[at]).concat();
        assert!(parts.iter().all(|part| shown.contains(part)), "site {at}: expected {parts:#?} in {shown}");
        shown
    }

    #[track_caller]
    fn expect_everywhere(&mut self, content: fn(usize) -> String) {
        for at in ALL {
            let shown = self.expect(at, &[&content(at), &marker(at)]);
            assert!(!shown.contains("file-not-kept"), "{shown}");
            assert_eq!(self.file(at).unwrap().source, at.checked_sub(1).map(address));
        }
    }
}

#[test]
fn each_site_rewrites_links_and_offsets_on_output_only() {
    let oob = |at| format!("{}<x xmlns='{}'><url>{}</url></x>", body(at), ns::OOB, url(at));
    let only_oob = |at| format!("<body>Look</body><x xmlns='{}'><url>{}</url></x>", ns::OOB, url(at));
    let sfs = |at| format!("<file-sharing xmlns='urn:xmpp:sfs:0'><url-data target='{}'/></file-sharing>", url(at));
    let forms: [fn(usize) -> String; 5] = [body, oob, only_oob, sfs, captioned];
    for form in forms {
        let mut chain = Sites::with_upload(None);
        chain.post(&form(SHIP));
        chain.expect_everywhere(form);
        assert!(chain.rooms[SHORE].log_contains(&form(SHIP)) && !chain.rooms[SHORE].log_contains(BASES[SHORE]));
        let digests = ALL.map(|at| digest(None, &Content::parse(form(at).as_bytes()).unwrap()));
        assert_eq!(digests, [digests[0]; 3]);
    }
}

#[test]
fn range_of_a_mention_follows_the_rewritten_link() {
    let mut chain = Sites::with_upload(None);
    chain.post(&format!("<body>{} @user2</body>", url(SHIP)));
    for at in ALL {
        chain.expect(at, &[&format!("begin='{}' end='{}'", url(at).len() + 1, url(at).len() + 7)]);
    }
}

#[test]
fn notification_history_archive_and_replay_link_to_the_local_copy() {
    let mut chain = Sites::with_upload(None);
    let mut config = chain.rooms[SHORE].room.config().clone();
    config.affiliations.insert("bob@s2.lit".parse().unwrap(), warren_model::Affiliation::Member);
    chain.act(SHORE, |room| room.declare(config));
    chain.post(&format!("{}<reference xmlns='{}' type='mention' uri='xmpp:bob@s2.lit'/>", body(SHIP), ns::REFERENCE));
    let shown = chain.expect(SHORE, &[&format!("<body>user0: {}</body>", url(SHORE)), ns::MENTIONS]);
    assert!(!shown.contains(BASES[SHIP]), "{shown}");

    chain.rooms[SHORE].restart();
    let paths: [fn(&mut RoomHarness) -> Effects; 3] = [
        |room| room.join("bob@s2.lit/r", "Bob"),
        |room| room.send_iq(&user(SHORE), "set", &format!("<query xmlns='{}'/>", ns::MAM)),
        |room| room.handle(Input::Replay { remote: "s2.lit".into(), after: Seq(0) }),
    ];
    for path in paths {
        let output = format!("{:?}", path(&mut chain.rooms[SHORE]));
        assert!(output.contains(&url(SHORE)) && !output.contains(BASES[SHIP]), "{output}");
    }
}

#[test]
fn link_without_a_signature_gets_one_and_keeps_its_offsets() {
    let mut chain = Sites::with_upload(None);
    let unsigned = format!("{}/files/{}/Sea%20chart%20K%C3%B6ln.png", BASES[SHIP], id(0));
    chain.post(&format!("<body>{unsigned} @user2</body>"));
    for at in ALL {
        let range = format!("begin='{}' end='{}'", url(at).len() + 1, url(at).len() + 7);
        chain.expect(at, &[&format!("<body>{} @user2</body>", url(at)), &marker(at), &range]);
    }
}

#[test]
fn search_finds_the_name_and_the_caption_but_not_the_rest_of_the_link() {
    let mut chain = Sites::with_upload(None);
    chain.post(&captioned(SHIP));
    let finds = |text| chain.rooms[SHORE].log().iter().any(|row| SearchText::parse(text).unwrap().matches(row));
    assert_eq!(["chart", "koln.png", "bob", "files", "ship"].map(finds), [true, true, true, false, false]);
}

#[test]
fn another_users_paste_and_forged_element_attach_nothing() {
    let mut chain = Sites::with_upload(None);
    chain.act(SHIP, |room| room.join("eve@s0.lit/r", "Eve"));
    chain.act(SHIP, |room| room.send_message("eve@s0.lit/r", &(body(SHIP) + &marker(SHIP))));
    for at in ALL {
        assert!(!chain.expect(at, &[&body(SHIP)]).contains(ns::WARREN_FILES));
        assert_eq!(chain.file(at), None);
    }
}

#[test]
fn repeat_and_correction_keep_the_file_and_a_retraction_ends_it() {
    let mut chain = Sites::with_upload(None);
    let original = format!("{}<origin-id xmlns='{}' id='o'/>", body(SHIP), ns::SID);
    chain.post(&original);
    let positions = ALL.map(|at| chain.file(at).unwrap().seq);
    chain.post(&original);
    chain.expect(SHIP, &[&marker(SHIP)]);
    assert_eq!(chain.shown(HUB), "");
    chain.post(&format!("{}<replace xmlns='{}' id='1'/>", captioned(SHIP), ns::CORRECT));
    chain.expect_everywhere(captioned);
    assert_eq!(ALL.map(|at| chain.file(at).unwrap().seq), positions);

    let correction = chain.rooms[HUB].logged_ids().pop().unwrap();
    chain.post(&format!("<retract xmlns='{}' id='{correction}'/>", ns::RETRACT));
    assert_eq!(ALL.map(|at| chain.file(at)), [None, None, None]);
    chain.post(&body(SHIP));
    chain.expect(SHIP, &["has expired or was deleted"]);
}

#[test]
fn message_with_too_many_files_or_links_is_refused() {
    let files: Vec<_> = (0..17).map(|number| format!("{}/files/{}/a", BASES[SHIP], id(number))).collect();
    for links in [files, vec![format!("{}/files/{}/a", BASES[SHIP], id(0)); 65]] {
        let mut chain = Sites::with_upload(None);
        chain.post(&format!("<body>{}</body>", links.join(" ")));
        chain.expect(SHIP, &["cannot keep your file"]);
        assert!(!chain.shown(HUB).contains("/files/"));
        assert_eq!(chain.file(HUB), None);
    }
}

#[test]
fn links_in_namespaces_and_bad_offsets_leave_the_stanza_well_formed() {
    let mut chain = Sites::with_upload(None);
    let prefixed = format!("<x xmlns='urn:x' xmlns:a='{}' xmlns:b='{}' a:k='1' b:k='2'/>", url(SHIP), url(SHORE));
    let reference = format!("<reference xmlns='{}' begin='-1' end='{}'/>", ns::REFERENCE, usize::MAX);
    chain.post(&[body(SHIP), prefixed, reference.clone()].concat());
    Stanza::parse(chain.expect(HUB, &[&body(HUB), &reference]).as_bytes()).unwrap();
}

#[test]
fn replicas_take_a_reflected_file_from_the_authors_side() {
    let mut chain = Sites::with_upload(Some(OutagePolicy::Refuse));
    chain.post(&body(SHIP));
    chain.expect_everywhere(body);

    let mut chain = Sites::with_upload(Some(OutagePolicy::Refuse));
    chain.configure(SHORE, Site { files: None, ..config_of(SHORE) });
    chain.post(&captioned(SHIP));
    for (at, copy) in [(SHIP, SHIP), (HUB, HUB), (SHORE, HUB)] {
        chain.expect(at, &[&captioned(copy)]);
    }
    assert_eq!(ALL.map(|at| chain.file(at).map(|file| file.source)), [Some(None), Some(Some(address(SHIP))), None]);
}

#[test]
fn replica_that_continues_in_an_outage_attaches_the_file() {
    let mut chain = Sites::with_upload(Some(OutagePolicy::Continue));
    chain.drops_ordered = true;
    chain.post(&body(SHIP));
    chain.wait(120);
    assert!(chain.file(SHIP).is_some() && chain.file(HUB).is_none());
    chain.drops_ordered = false;
    chain.wait(300);
    chain.expect_everywhere(body);
}

#[test]
fn early_copy_announces_its_file() {
    let mut chain = Sites::with_upload(None);
    chain.drops_ordered = true;
    for _ in 0..150 {
        chain.post("<body>routine</body>");
    }
    chain.post(&format!("{}<headers xmlns='{}'><header name='Urgency'>high</header></headers>", body(SHIP), ns::SHIM));
    chain.expect_everywhere(body);
}

#[test]
fn held_message_announces_its_file_only_when_it_is_published() {
    let mut chain = Sites::with_upload(None);
    let mut strict = config_of(SHORE);
    strict.peers.insert("rooms.s1.lit".into(), peer("rooms.s1.lit", &["s1.lit"]));
    chain.configure(SHORE, strict);
    chain.post(&body(SHIP));
    assert_eq!(chain.file(SHORE), None);
    chain.configure(SHORE, config_of(SHORE));
    chain.expect_everywhere(body);
}

#[test]
fn site_without_files_gets_links_until_it_stores_files() {
    let mut chain = Sites::with_upload(None);
    chain.configure(HUB, Site { files: None, ..config_of(HUB) });
    chain.post(&body(SHIP));
    for at in [HUB, SHORE] {
        chain.expect(at, &[&body(SHIP)]);
        assert_eq!(chain.file(at), None);
    }
    chain.configure(HUB, config_of(HUB));
    chain.post(&body(SHIP));
    chain.expect_everywhere(body);
}

#[test]
fn offer_that_changes_during_a_join_is_negotiated_again() {
    let mut chain = Sites::with_upload(None);
    chain.queue(SHIP, |room| room.handle(Input::Site(Site { files: None, ..config_of(SHIP) }.into())));
    chain.configure(SHIP, config_of(SHIP));
    chain.post(&body(SHIP));
    chain.expect_everywhere(body);
}

#[test]
fn delivery_status_says_why_a_site_lacks_the_file() {
    for (state, attribute) in [
        (Some(FileState::Waiting), " file='waiting'"),
        (Some(FileState::OnRequest), " file='on-request'"),
        (Some(FileState::Unavailable), " file='missing'"),
        (Some(FileState::Complete), ""),
        (None, " file='link'"),
    ] {
        let mut chain = Sites::with_upload(None);
        chain.configure(SHORE, Site { files: state.and(config_of(SHORE).files), ..config_of(SHORE) });
        chain.post(&body(SHIP));
        chain.rooms[SHORE].commit(state.map(|state| Row::File(id(0), FileChange::State(state))).into_iter().collect());
        let message = chain.rooms[HUB].logged_ids().pop().unwrap();
        let request = format!("<delivery xmlns='urn:warren:delivery:0'><item id='{message}'/></delivery>");
        chain.act(SHIP, |room| room.send_iq(&user(SHIP), "get", &request));
        chain.wait(15);
        let shown = chain.expect(SHIP, &[]);
        let hub = "<site domain='rooms.s1.lit' state='stored'";
        let last = format!(
            "{hub} file='waiting'/><site domain='rooms.s2.lit' state='stored'{attribute}/></delivery></message>"
        );
        assert!(shown.ends_with(&last) && !shown.contains(&format!("{hub}/>")), "{shown}");

        let command = format!(
            "<command xmlns='{}' node='urn:warren:delivery:0'><x xmlns='jabber:x:data' type='submit'/></command>",
            ns::COMMANDS
        );
        chain.act(SHIP, |room| room.send_iq(&user(SHIP), "set", &command));
        chain.wait(4);
        let note = format!("The file is not stored on {} of them.", 1 + usize::from(!attribute.is_empty()));
        chain.expect(SHIP, &[&note, "<field var='file'><value>waiting</value>"]);
    }
}
