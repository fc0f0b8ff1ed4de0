//! Uploads that are too large, incomplete or hostile.

use anyhow::Result;
use data_encoding::BASE64;
use sha2::{Digest, Sha256};
use tokio::io::AsyncWriteExt;
use warren_testkit::direct::files::{self, Response, noise};

use super::{Site, UPLOAD_SERVICE, assert_contains, assert_refused, query};

#[tokio::test]
async fn slot_beyond_a_limit_is_refused_with_that_limit() -> Result<()> {
    let mut site = Site::start("maxFileBytes: 1Mi, userQuotaBytes: 2Mi, siteQuotaBytes: 3Mi").await?;
    for size in [(1 << 20) + 1, usize::MAX] {
        let error = site.alice.request_slot("a", size).await.unwrap_err().to_string();
        assert_contains(&error, &["file-too-large", ">1048576<", "limit of 1.0 MiB"]);
    }
    for attributes in ["", "filename='a' size='-1'", "filename='a' size='0'", "filename='..' size='1'"] {
        let request = format!("<request xmlns='urn:xmpp:http:upload:0' {attributes}/>");
        assert_contains(&query(&mut site.alice, UPLOAD_SERVICE, &request).await?, &["bad-request"]);
    }
    assert!(site.is_empty());

    site.alice.request_slot("a", 1 << 20).await?;
    site.alice.request_slot("b", 1 << 20).await?;
    let error = site.alice.request_slot("c", 1).await.unwrap_err().to_string();
    assert_contains(&error, &["resource-constraint", "your quota of 2.0 MiB"]);
    let mut hatter = site.node.login("hatter").await?;
    hatter.request_slot("d", 1 << 20).await?;
    assert_contains(&hatter.request_slot("e", 1).await.unwrap_err().to_string(), &["quota of 3.0 MiB"]);
    Ok(())
}

#[tokio::test]
async fn slot_accepts_one_upload_from_its_holder() -> Result<()> {
    let mut site = Site::start("").await?;
    let slot = site.alice.request_slot("a.txt", 3).await?;
    let other = site.alice.request_slot("a.txt", 3).await?;
    for url in [slot.get.clone(), slot.put.replace("a.txt", "a.exe"), other.put.replace(&other.get, &slot.get)] {
        assert_refused(&files::request("PUT", &url, &[], b"jam").await?, 403, "not an upload address");
    }
    assert_eq!(files::request("PUT", &slot.put, &[], b"tea").await?.status, 201);
    assert_refused(&files::request("PUT", &slot.put, &[], b"jam").await?, 403, "already used");
    assert_eq!(files::get(&slot.get).await?.body, b"tea");
    Ok(())
}

#[tokio::test]
async fn upload_with_a_wrong_length_or_digest_leaves_nothing() -> Result<()> {
    let mut site = Site::start("").await?;
    for length in ["2", "4", "1000000000000"] {
        let slot = site.alice.request_slot("a", 3).await?;
        let socket = files::send_head(site.port.addr(), "PUT", &slot.put, &[("Content-Length", length)]).await?;
        assert_refused(&Response::read(socket).await?, 400, "size of 3 bytes");
    }
    for chunks in ["2\r\nte\r\n0\r\n\r\n", "3\r\ntea\r\n1\r\ns\r\n"] {
        let slot = site.alice.request_slot("a", 3).await?;
        let mut socket =
            files::send_head(site.port.addr(), "PUT", &slot.put, &[("Transfer-Encoding", "chunked")]).await?;
        socket.write_all(chunks.as_bytes()).await?;
        assert_refused(&Response::read(socket).await?, 400, "size of 3 bytes");
    }
    let digest = format!("md5=:AA==:, sha-256=:{}:", BASE64.encode(&Sha256::digest(b"tea")));
    let headers = [("Content-Digest", digest.as_str())];
    let slot = site.alice.request_slot("a", 3).await?;
    assert_refused(&files::request("PUT", &slot.put, &headers, b"jam").await?, 400, "SHA-256");
    assert!(site.is_empty());

    let slot = site.alice.request_slot("a", 3).await?;
    assert_eq!(files::request("PUT", &slot.put, &headers, b"tea").await?.status, 201);
    Ok(())
}

#[tokio::test]
async fn interrupted_upload_is_never_served_and_frees_its_quota() -> Result<()> {
    let mut site = Site::start("userQuotaBytes: 1Mi").await?;
    let slot = site.alice.request_slot("a", 1 << 20).await?;
    let mut socket = files::send_head(site.port.addr(), "PUT", &slot.put, &[("Content-Length", "1048576")]).await?;
    socket.write_all(&noise(600_000, 1)).await?;
    site.wait_until(|site| site.rows("file_chunk") > 0).await?;
    assert_refused(&files::get(&slot.get).await?, 503, "still being uploaded");
    drop(socket);
    site.wait_until(Site::is_empty).await?;
    assert_refused(&files::get(&slot.get).await?, 404, "no such file");
    site.alice.request_slot("a", 1 << 20).await?;
    Ok(())
}

#[tokio::test]
async fn stalled_upload_is_evicted_when_the_node_has_too_many() -> Result<()> {
    let mut site = Site::start("").await?;
    let oldest = site.alice.request_slot("a", 1 << 20).await?;
    let mut socket = files::send_head(site.port.addr(), "PUT", &oldest.put, &[("Content-Length", "1048576")]).await?;
    socket.write_all(&noise(256 << 10, 1)).await?;
    site.wait_until(|site| site.rows("file_chunk") > 0).await?;

    let mut stalled = Vec::new();
    for name in ["alice", "hatter", "hare"] {
        let mut user = site.node.login(name).await?;
        for _ in 0..43 {
            let slot = user.request_slot("b", 1).await?;
            stalled.push(files::send_head(site.port.addr(), "PUT", &slot.put, &[("Content-Length", "1")]).await?);
        }
    }
    assert_refused(&Response::read(socket).await?, 503, "too many uploads");
    assert_eq!(site.rows("file_chunk"), 0);
    assert_eq!(site.put("text/plain", b"tea").await?.0.status, 201);
    Ok(())
}

#[tokio::test]
async fn file_name_stays_text() -> Result<()> {
    let mut site = Site::start("").await?;
    let url = site.alice.upload("../&lt;b>\"é?&#13;&#10;x: y&#x202e;.txt", b"tea").await?;
    let encoded = ".._%3Cb%3E%22%C3%A9%3F__x%3A%20y_.txt";
    assert!(url.ends_with(&format!("/{encoded}")), "{url}");
    let response = files::get(&url.replace(encoded, "renamed.exe")).await?;
    let expected = format!("attachment; filename=\"..__b______x_ y_.txt\"; filename*=UTF-8''{encoded}");
    assert_eq!(response.header("content-disposition"), expected);
    let page = files::get(&format!("{url}?progress")).await?.text();
    assert!(page.contains("&#60;b&#62;") && !page.contains("<b>"), "{page}");
    Ok(())
}

#[tokio::test]
async fn active_content_is_an_attachment_without_its_type() -> Result<()> {
    let mut site = Site::start("").await?;
    for media_type in [
        "text/html",
        "image/svg+xml",
        "text/javascript",
        "text/css",
        "application/vnd.wap.xhtml+xml",
        "text/plain, text/html",
    ] {
        let (_, url) = site.put(media_type, b"<svg xmlns='http://www.w3.org/2000/svg' onload='alert(1)'/>").await?;
        let response = files::get(&url).await?;
        assert_eq!(response.header("content-type"), "application/octet-stream", "{media_type}");
        assert_eq!(response.header("x-content-type-options"), "nosniff");
        assert!(response.header("content-disposition").starts_with("attachment;"));
        assert!(response.header("content-security-policy").starts_with("sandbox; default-src 'none';"));
    }
    Ok(())
}

#[tokio::test]
async fn upload_without_a_type_has_that_of_its_slot() -> Result<()> {
    let mut site = Site::start("").await?;
    for (requested, served) in [("video/mp4", "video/mp4"), ("text/html", "application/octet-stream")] {
        let slot = site.alice.request_slot_with(&format!("filename='a' size='4' content-type='{requested}'")).await?;
        assert_eq!(files::request("PUT", &slot.put, &[], b"film").await?.status, 201);
        assert_eq!(files::get(&slot.get).await?.header("content-type"), served);
    }
    Ok(())
}
