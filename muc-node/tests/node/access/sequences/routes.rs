//! The routes by which a person could learn a room's title, a message or a file.

use std::time::Duration;

use anyhow::Result;
use warren_testkit::direct::DirectClient;
use warren_testkit::direct::files::unsigned_path;
use warren_testkit::site::Site;
use warren_xmpp::ns;

/// Part of the title, the description, each message and the file.
pub const SECRET: &str = "classified";
/// The routes that must work for a member.
pub const MEMBER_ROUTES: [&str; 6] = ["list", "details", "archive", "search", "join", "file"];

/// Whether anything that has arrived since the last call, up to the response to this request, contains the secret.
async fn reveals(client: &mut DirectClient, type_: &str, to: &str, payload: &str) -> Result<bool> {
    let response = client.iq(type_, Some(to), payload).await?;
    let mut received = client.collect(Duration::ZERO).await?;
    received.push(response);
    Ok(received.iter().any(|stanza| String::from(stanza).contains(SECRET)))
}

/// Returns the routes that give the account `name` something of the room. `file` is a URL on any site.
pub async fn open_routes(site: &Site, name: &str, room: &str, file: &str) -> Result<Vec<&'static str>> {
    let service = format!("rooms.{}", site.domain);
    let query = |namespace: &str| format!("<query xmlns='{namespace}'/>");
    let words = "<x xmlns='jabber:x:data' type='submit'><field var='withtext'><value>message</value></field></x>";
    let requests = [
        ("list", "get", &*service, query("http://jabber.org/protocol/disco#items")),
        ("details", "get", room, query("http://jabber.org/protocol/disco#info")),
        ("vCard", "get", room, "<vCard xmlns='vcard-temp'/>".to_owned()),
        ("registration", "get", room, query("jabber:iq:register")),
        ("settings", "get", room, query("http://jabber.org/protocol/muc#owner")),
        ("archive", "set", room, query(ns::MAM)),
        ("search", "set", room, format!("<query xmlns='{}'>{words}</query>", ns::MAM)),
    ];
    let mut routes = Vec::new();
    let mut client = site.login(name).await?;
    for (route, type_, to, payload) in requests {
        if reveals(&mut client, type_, to, &payload).await? {
            routes.push(route);
        }
    }
    let nick = format!("{name}-{}", site.name());
    client.send(&format!("<presence to='{room}/{nick}'><x xmlns='{}'/></presence>", ns::MUC)).await?;
    if reveals(&mut client, "get", room, "<ping xmlns='urn:xmpp:ping'/>").await? {
        routes.push("join");
    }
    client.close().await?;

    if site.web_login(name).await?.request("GET", file).await?.text().contains(SECRET) {
        routes.push("file");
    }
    if site.request("GET", &unsigned_path(file), &[("Accept", "text/html")], &[]).await?.text().contains(SECRET) {
        routes.push("file without a login");
    }
    Ok(routes)
}
