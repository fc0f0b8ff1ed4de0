//! Uploads (XEP-0363) and downloads.

mod access;
mod bad_input;
mod pictures;
mod progress;

use std::time::Duration;

use anyhow::Result;
use tokio::time::{sleep, timeout};
use warren_testkit::direct::files::{self, Response, noise};
use warren_testkit::direct::{DOMAIN, DirectClient, DirectConfig, DirectNode};
use warren_testkit::peers::Port;

use crate::accounts::{run, store_of};
use crate::common::TIMEOUT;

const DISCO_INFO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
const DISCO_ITEMS: &str = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
const UPLOAD_SERVICE: &str = "upload.wonderland.lit";

struct Site {
    node: DirectNode,
    alice: DirectClient,
    port: Port,
}

impl Site {
    /// `entries` are fields of `spec.files`.
    async fn start(entries: &str) -> Result<Self> {
        let port = Port::reserve()?;
        let node = DirectConfig::default().clients("guests: Open").uploads(&port, entries).start().await?;
        Ok(Self { alice: node.login("alice").await?, node, port })
    }

    /// Returns the response to the upload, and the file's URL.
    async fn put(&mut self, media_type: &str, content: &[u8]) -> Result<(Response, String)> {
        let slot = self.alice.request_slot("file", content.len()).await?;
        Ok((files::request("PUT", &slot.put, &[("Content-Type", media_type)], content).await?, slot.get))
    }

    fn rows(&self, table: &str) -> u32 {
        let store = rusqlite::Connection::open(self.node.store()).unwrap();
        store.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get(0)).unwrap()
    }

    fn is_empty(&self) -> bool {
        ["file", "file_variant", "file_chunk"].iter().all(|table| self.rows(table) == 0)
    }

    async fn wait_until(&self, condition: impl Fn(&Self) -> bool) -> Result<()> {
        let poll = async {
            while !condition(self) {
                sleep(Duration::from_millis(20)).await;
            }
        };
        Ok(timeout(TIMEOUT, poll).await?)
    }
}

async fn query(client: &mut DirectClient, to: &str, payload: &str) -> Result<String> {
    Ok(String::from(&client.iq("get", Some(to), payload).await?))
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "expected {parts:?} in {text}");
}

#[track_caller]
fn assert_refused(response: &Response, status: u16, cause: &str) {
    assert_eq!(response.status, status, "{}", response.text());
    assert_contains(&response.text(), &[cause]);
}

#[tokio::test]
async fn service_is_offered_to_accounts_and_by_default_not_to_guests() -> Result<()> {
    let mut site = Site::start("maxFileBytes: 1Mi").await?;
    assert_contains(&query(&mut site.alice, DOMAIN, DISCO_ITEMS).await?, &[UPLOAD_SERVICE]);
    for address in [DOMAIN, UPLOAD_SERVICE] {
        assert_contains(&query(&mut site.alice, address, DISCO_INFO).await?, &["urn:xmpp:http:upload:0", ">1048576<"]);
        let request = "<request xmlns='urn:xmpp:http:upload:0' filename='a' size='1'/>";
        assert_contains(&query(&mut site.alice, address, request).await?, &["<slot"]);
    }
    let mut guest = site.node.connector()?.guest().await?;
    for payload in [DISCO_INFO, DISCO_ITEMS] {
        assert!(!query(&mut guest, DOMAIN, payload).await?.contains("upload"));
    }
    assert_contains(&guest.request_slot("a", 1).await.unwrap_err().to_string(), &["forbidden", "guests"]);
    Ok(())
}

#[tokio::test]
async fn ban_of_the_user_or_the_domain_ends_uploads_and_unposted_files() -> Result<()> {
    let mut site = Site::start("").await?;
    let store = store_of(&site.node);
    for banned in ["alice@wonderland.lit", DOMAIN] {
        let unposted = site.alice.upload("a.txt", b"tea").await?;
        let slot = site.alice.request_slot("b.txt", 3).await?;
        run(&store, &format!("ban {banned} --all-rooms")).await?;
        assert_contains(&site.alice.request_slot("c", 1).await.unwrap_err().to_string(), &["forbidden", "banned"]);
        assert_refused(&files::request("PUT", &slot.put, &[], b"tea").await?, 403, "banned");
        assert_eq!(files::get(&unposted).await?.status, 404);
        let search = "<people xmlns='urn:warren:people:0' search='hatter@wonderland.lit'/>";
        assert_contains(&query(&mut site.alice, "alice@wonderland.lit", search).await?, &["forbidden", "banned"]);
        run(&store, &format!("unban {banned} --all-rooms")).await?;
        assert_eq!(files::get(&unposted).await?.body, b"tea");
    }
    Ok(())
}

#[tokio::test]
async fn guest_upload_is_still_served_after_uploads_are_turned_off() -> Result<()> {
    let mut site = Site::start("guestUploads: true").await?;
    let url = site.node.connector()?.guest().await?.upload("a.txt", b"tea").await?;
    site.node.stop().await?;
    site.node.start_again().await?;
    let mut alice = site.node.login("alice").await?;
    site.node.reconfigure(|config| config.service.clear())?;
    let withdrawn = async {
        while query(&mut alice, DOMAIN, DISCO_INFO).await.unwrap().contains("upload") {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, withdrawn).await?;
    assert_contains(&alice.request_slot("a", 1).await.unwrap_err().to_string(), &["accepts no files"]);
    assert_eq!(files::get(&url).await?.body, b"tea");
    Ok(())
}

#[tokio::test]
async fn file_is_served_whole_and_in_ranges() -> Result<()> {
    let mut site = Site::start("").await?;
    let content = noise(600_000, 1);
    let url = site.alice.upload("noise.bin", &content).await?;
    assert!(files::get(&url).await?.body == content);
    let head = files::request("HEAD", &url, &[], &[]).await?;
    assert_eq!((head.status, head.header("content-length"), head.body.len()), (200, "600000", 0));

    let part = async |range: &str, etag: &str| {
        files::request("GET", &url, &[("Range", &format!("bytes={range}")), ("If-Range", etag)], &[]).await
    };
    let etag = head.header("etag");
    for (range, first, last) in [
        ("0-0", 0, 0),
        ("262100-530000", 262_100, 530_000),
        ("599990-", 599_990, 599_999),
        ("-5", 599_995, 599_999),
        ("7-18446744073709551615", 7, 599_999),
        ("-700000", 0, 599_999),
    ] {
        let response = part(range, etag).await?;
        assert_eq!(
            (response.status, response.header("content-range")),
            (206, &*format!("bytes {first}-{last}/600000"))
        );
        assert!(response.body == content[first..=last], "{range}");
    }
    for range in ["600000-", "9-1", "-0"] {
        let response = part(range, etag).await?;
        assert_eq!((response.status, response.header("content-range")), (416, "bytes */600000"));
    }
    for (range, etag) in [("0-1,5-6", etag), ("0-1", "\"other\"")] {
        let response = part(range, etag).await?;
        assert_eq!((response.status, response.body.len()), (200, content.len()), "{range}");
    }
    Ok(())
}

#[tokio::test]
async fn attachment_keeps_a_safe_type() -> Result<()> {
    let mut site = Site::start("").await?;
    for media_type in ["audio/x-m4a", "audio/aac", "audio/wav", "image/heic", "video/3gpp", "application/vnd.ms-excel"]
    {
        let (_, url) = site.put(media_type, b"tea").await?;
        let response = files::get(&url).await?;
        assert_eq!(response.header("content-type"), media_type);
        assert!(response.header("content-disposition").starts_with("attachment;"));
    }
    Ok(())
}

#[tokio::test]
async fn long_name_is_shortened_and_keeps_its_extension() -> Result<()> {
    let mut site = Site::start("").await?;
    for letter in ["я", "語", "ab"] {
        let url = site.alice.upload(&format!("{}.tar.gz", letter.repeat(146)), b"tea").await?;
        let status = files::get(&format!("{url}?status")).await?.json()?;
        let name = status["name"].as_str().unwrap();
        assert!((240..=255).contains(&name.len()) && name.starts_with(letter) && name.ends_with(".tar.gz"), "{name}");
    }
    Ok(())
}

#[tokio::test]
async fn web_client_on_another_origin_may_upload() -> Result<()> {
    let mut site = Site::start("").await?;
    let slot = site.alice.request_slot("a.txt", 3).await?;
    let origin = [("Origin", "https://client.example")];
    let preflight = files::request("OPTIONS", &slot.put, &origin, &[]).await?;
    assert_eq!((preflight.status, preflight.header("access-control-allow-origin")), (204, "*"));
    assert_contains(preflight.header("access-control-allow-methods"), &["PUT"]);
    let response = files::request("PUT", &slot.put, &origin, b"tea").await?;
    assert_eq!((response.status, response.header("access-control-allow-origin")), (201, "*"));
    Ok(())
}
