//! Files on a compact link with a limited rate.

use std::time::Duration;

use warren_model::{Bearer, FastSettings, FilesConfig, PeerConfig, PeerTimers, ServiceConfig};
use warren_node::{Input, LinkReport};
use warren_testkit::memory::Links;

use super::fleet::{BASE_URL, File, MINUTE, piece};
use crate::federation::link::{DOWNSTREAM, HOMES, Sites, UPSTREAM, slow_peer};

const FILE_BYTES: usize = 200_000;

/// Two sites in the middle of a transfer from the downstream one.
fn transferring() -> (Sites, File) {
    transferring_with(&slow_peer())
}

fn transferring_with(peer: &PeerConfig) -> (Sites, File) {
    let links = Links::Compact { bits_per_second: 1200, round_trip: Duration::from_secs(1) };
    let mut sites = Sites::new(peer, links, &["tea".to_owned()]);
    for site in [UPSTREAM, DOWNSTREAM] {
        let service = ServiceConfig { files: Some(FilesConfig::new(BASE_URL)), ..sites.service(site) };
        sites.apply(site, service, Vec::new(), Vec::new());
        sites.join(site, "tea", 0);
    }
    sites.run(MINUTE);
    let file = File::upload(&mut sites.sites[DOWNSTREAM], &format!("u0@{}", HOMES[DOWNSTREAM]), 1, &[FILE_BYTES]);
    sites.send(DOWNSTREAM, "tea", &file.url());
    sites.run(MINUTE);
    assert!((1..FILE_BYTES / 2).contains(&data_bytes(&sites)));
    (sites, file)
}

fn data_bytes(sites: &Sites) -> usize {
    sites.sent[DOWNSTREAM].iter().filter_map(piece).map(|data| data.len()).sum()
}

#[test]
fn chat_passes_a_file_and_the_delayed_data_is_not_requested_again() {
    let (mut sites, file) = transferring();
    for _ in 0..150 {
        sites.send(DOWNSTREAM, "tea", &"backlog ".repeat(100));
    }
    sites.run_until(Duration::from_secs(3), |sites| sites.received[UPSTREAM].len() > 1);
    sites.run(8 * MINUTE);
    assert!(sites.count_sent(UPSTREAM, "lane='bulk'") > 0, "the backlog must outlast the timeout");
    file.assert_stored(&mut sites.sites[UPSTREAM]);
    assert_eq!(data_bytes(&sites), FILE_BYTES);
}

#[test]
fn closed_connection_costs_only_the_data_in_transit() {
    let (mut sites, file) = transferring();
    for _ in 0..10 {
        sites.close_connection(UPSTREAM, DOWNSTREAM);
        let before = data_bytes(&sites);
        sites.run(Duration::from_secs(15));
        assert!(data_bytes(&sites) > before, "the transfer must resume without a timeout");
    }
    sites.run(3 * MINUTE);
    file.assert_stored(&mut sites.sites[UPSTREAM]);
    assert!(data_bytes(&sites) < FILE_BYTES + 10 * 1500, "{}", data_bytes(&sites));
}

/// Two sites with the profile `Auto`, in the middle of a transfer that no user has requested.
fn transferring_automatically() -> (Sites, File) {
    let auto = FastSettings { timers: PeerTimers::default(), ..FastSettings::default() };
    transferring_with(&PeerConfig { auto: Some(auto), ..slow_peer() })
}

fn measure(sites: &mut Sites, is_slow: bool, quick_file_bytes: usize) {
    let bearer =
        Bearer { is_slow, bits_per_second: 1200, is_lower_bound: false, quick_file_bytes: quick_file_bytes as u64 };
    let report = LinkReport { compact: true, bearer: Some(bearer), ..LinkReport::default() };
    let domain = sites.sites[DOWNSTREAM].domain().to_owned();
    sites.report(UPSTREAM, || Input::LinkReport(domain.as_str().into(), report));
}

#[test]
fn changing_measurements_stop_and_resume_a_file_without_repeating_data() {
    let (mut sites, file) = transferring_automatically();
    measure(&mut sites, true, 100);
    sites.run(2 * MINUTE);
    let stopped_at = data_bytes(&sites);
    sites.run(MINUTE);
    assert!(data_bytes(&sites) == stopped_at && stopped_at < FILE_BYTES);
    for (is_slow, quick_file_bytes) in [(true, FILE_BYTES), (true, 100), (false, FILE_BYTES), (true, FILE_BYTES)] {
        measure(&mut sites, is_slow, quick_file_bytes);
        sites.run(Duration::from_secs(5));
    }
    sites.run(5 * MINUTE);
    file.assert_stored(&mut sites.sites[UPSTREAM]);
    assert_eq!(data_bytes(&sites), FILE_BYTES);
}

#[test]
fn transfer_that_has_begun_outlasts_a_moderate_fall() {
    let (mut sites, file) = transferring_automatically();
    measure(&mut sites, true, FILE_BYTES / 4);
    sites.run(5 * MINUTE);
    file.assert_stored(&mut sites.sites[UPSTREAM]);
}

#[test]
fn pieces_stay_short_when_a_fast_link_becomes_slow() {
    let (mut sites, file) = transferring();
    let slow = sites.links;
    sites.links = Links::Compact { bits_per_second: 20_000, round_trip: Duration::ZERO };
    sites.run_until(MINUTE, |sites| data_bytes(sites) > FILE_BYTES / 2);
    sites.links = slow;
    for count in 2..6 {
        sites.send(DOWNSTREAM, "tea", "chat");
        sites.run_until(Duration::from_secs(3), |sites| sites.received[UPSTREAM].len() == count);
    }
    assert!(data_bytes(&sites) < FILE_BYTES);
    sites.run(3 * MINUTE);
    file.assert_stored(&mut sites.sites[UPSTREAM]);
}
