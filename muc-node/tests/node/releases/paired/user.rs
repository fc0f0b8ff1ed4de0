//! The requests with which a direct user reads what a site has stored for them.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use minidom::Element;
use serde_json::{Value, json};
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::files::unsigned_path;

use super::super::network::descendant;

async fn request(client: &mut DirectClient, type_: &str, to: Option<&str>, payload: &str) -> Result<Element> {
    let response = client.iq(type_, to, payload).await?;
    ensure!(response.attr("type") == Some("result"), "{payload}: {}", String::from(&response));
    Ok(response)
}

/// The items of one of the account's PEP nodes.
async fn items(client: &mut DirectClient, node: &str) -> Result<Vec<Element>> {
    let payload = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{node}'/></pubsub>");
    let response = request(client, "get", None, &payload).await?;
    Ok(descendant(&response, "items").into_iter().flat_map(Element::children).cloned().collect())
}

/// The addresses of the bookmarked rooms, sorted.
/// Omits the bookmarks that only stand for a membership, because no earlier release has stored or shown them.
pub async fn bookmarks(client: &mut DirectClient) -> Result<Vec<String>> {
    let items = items(client, "urn:xmpp:bookmarks:1").await?;
    let chosen = items.iter().filter(|item| descendant(item, "member").is_none());
    let mut rooms: Vec<_> = chosen.filter_map(|item| item.attr("id")).map(str::to_owned).collect();
    rooms.sort();
    Ok(rooms)
}

/// The id of the last read message, by room.
pub async fn read_positions(client: &mut DirectClient) -> Result<Value> {
    let items = items(client, "urn:xmpp:mds:displayed:0").await?;
    let position =
        |item: &Element| Some((item.attr("id")?.to_owned(), descendant(item, "stanza-id")?.attr("id")?.to_owned()));
    Ok(items.iter().filter_map(position).collect())
}

pub async fn unread_count(client: &mut DirectClient, room: &str, after: &str) -> Result<u64> {
    let payload = format!("<unread xmlns='urn:warren:unread:0' after='{after}'/>");
    let response = request(client, "get", Some(room), &payload).await?;
    Ok(descendant(&response, "unread").and_then(|unread| unread.attr("count")).context("no count")?.parse()?)
}

pub async fn blocklist(client: &mut DirectClient) -> Result<Vec<String>> {
    let response = request(client, "get", None, "<blocklist xmlns='urn:xmpp:blocking'/>").await?;
    let items = descendant(&response, "blocklist").into_iter().flat_map(Element::children);
    Ok(items.filter_map(|item| item.attr("jid")).map(str::to_owned).collect())
}

/// The id and the body of each archived message, with the link to a file reduced to its path without a signature.
pub async fn archive(client: &mut DirectClient, room: &str) -> Result<Vec<Value>> {
    let mut messages = Vec::new();
    let mut after = String::new();
    loop {
        let payload =
            format!("<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'>{after}</set></query>");
        let response = request(client, "set", Some(room), &payload).await?;
        for result in client.collect(Duration::ZERO).await?.iter().filter_map(|stanza| descendant(stanza, "result")) {
            let body = descendant(result, "body").map(Element::text);
            let body = body.map(|body| if body.contains("/files/") { unsigned_path(&body) } else { body });
            messages.push(json!([result.attr("id"), body]));
        }
        if descendant(&response, "fin").context("no <fin/>")?.attr("complete") == Some("true") {
            return Ok(messages);
        }
        after = format!("<after>{}</after>", descendant(&response, "last").context("no <last/>")?.text());
    }
}
