//! Federation with a real Openfire, whichever side joins: people meet, talk, are kicked, and both servers are restarted.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use minidom::Element;
use tokio::time::sleep;
use warren_faults::run_within;
use warren_testkit::node::Node;
use warren_testkit::peers::{Openfire, Site, User, World, body_of, error_of, user::has_status};

const OURS: &str = "rabbithole@rooms.wonderland.lit";
const THEIRS: &str = "orchard@conference.verona.lit";
/// The same the other way round.
const GARDEN: &str = "garden@rooms.wonderland.lit";
const BALCONY: &str = "balcony@conference.verona.lit";
/// A room that is declared nowhere here, and one that is nowhere.
const PIAZZA: &str = "piazza%conference.verona.lit@rooms.wonderland.lit";
const NOWHERE: &str = "nowhere%conference.verona.lit@rooms.wonderland.lit";

/// A stanza over two servers, on a busy machine.
const SOON: Duration = Duration::from_secs(20);
const LIMIT: Duration = Duration::from_mins(10);

const DECLARED: &str = "
apiVersion: warren.chat/v1alpha1
kind: FederationPeer
metadata: {name: verona}
spec:
  domain: conference.verona.lit
  vouch: {domains: [verona.lit]}
  rooms: {localparts: [rabbithole]}
  theirRooms: {localparts: [piazza, nowhere]}
  timers: {retry: 1s}
---
apiVersion: warren.chat/v1alpha1
kind: FederatedRoom
metadata: {name: garden}
spec:
  serviceRef: {name: rooms}
  federation:
    jidExposure: Real
    uplink:
      mode: PrimaryPrimary
      candidates:
      - {peer: verona, room: balcony}
";

/// How the two sites reach each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// Our rooms are a component of a server. Servers ask back who the other one is (dialback), and have no TLS.
    Component,
    /// Our rooms are a server of their own. Certificates prove who somebody is.
    Streams,
}

struct Verona {
    openfire: Openfire,
    node: Node,
    world: World,
}

impl Verona {
    async fn start(way: Way) -> Result<Self> {
        let world = match way {
            Way::Component => World::builder().tls(false),
            Way::Streams => World::builder().standalone_at(Site::Wonderland),
        };
        let world = world.start().await?;
        let users = world.s2s(Site::Wonderland);
        let rooms = world.rooms(Site::Wonderland).unwrap_or(users);
        let openfire = Openfire::config(world.dir().join("openfire"), "verona.lit")
            .account("romeo", "secret")
            .account("juliet", "secret")
            .room("orchard", Some(OURS))
            .room("balcony", None)
            .room("piazza", None)
            .reaches("wonderland.lit", users.port())
            .reaches("rooms.wonderland.lit", rooms.port());
        let openfire = match world.ca() {
            Some(ca) => openfire.tls(ca)?,
            None => openfire,
        };
        let openfire = openfire.start().await?;
        for domain in ["verona.lit", "conference.verona.lit"] {
            world.dns(Site::Wonderland).srv("xmpp-server", domain, openfire.s2s().port()).await?;
        }
        let node = Node::config(&world, Site::Wonderland)?.with("verona.yaml", DECLARED.to_owned()).start().await?;
        Ok(Self { openfire, node, world })
    }

    async fn login(&self, name: &str) -> Result<User> {
        let password = if name == "admin" { "admin" } else { "secret" };
        let mut user = User::login(self.openfire.c2s(), &format!("{name}@verona.lit"), password, SOON).await?;
        user.available(SOON).await?;
        Ok(user)
    }

    async fn enters(&self, name: &str, room: &str, nick: &str) -> Result<User> {
        let mut user = self.login(name).await?;
        user.join(room, nick, SOON).await?;
        Ok(user)
    }
}

async fn says(user: &User, room: &str, text: &str) -> Result<()> {
    user.send(&format!("<message type='groupchat' to='{room}' id='{text}'><body>{text}</body></message>")).await
}

async fn hears(user: &mut User, from: &str, text: &str) -> Result<Element> {
    let wanted = |stanza: &Element| body_of(stanza).as_deref() == Some(text) && stanza.attr("from") == Some(from);
    user.expect(&format!("{text} of {from}"), SOON, wanted).await
}

async fn sees(user: &mut User, who: &str, gone: bool) -> Result<Element> {
    let kind = gone.then_some("unavailable");
    let wanted = |stanza: &Element| {
        stanza.name() == "presence" && stanza.attr("from") == Some(who) && stanza.attr("type") == kind
    };
    user.expect(&format!("{who}, gone: {gone}"), SOON, wanted).await
}

/// Both hear each other.
async fn talk(alice: &mut User, ours: &str, romeo: &mut User, theirs: &str, word: &str) -> Result<()> {
    says(alice, ours, &format!("{word}-a")).await?;
    hears(romeo, &format!("{theirs}/Alice"), &format!("{word}-a")).await?;
    says(romeo, theirs, &format!("{word}-r")).await?;
    hears(alice, &format!("{ours}/Romeo"), &format!("{word}-r")).await.map(drop)
}

/// `item`: whom, and what becomes of him.
async fn removes(by: &mut User, room: &str, item: &str) -> Result<()> {
    let id = by.fresh_id();
    by.send(&format!(
        "<iq type='set' to='{room}' id='{id}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
         <item {item}><reason>enough</reason></item></query></iq>"
    ))
    .await?;
    let answer = by.expect("answer to a removal", SOON, |stanza| stanza.attr("id") == Some(&id)).await?;
    ensure!(answer.attr("type") == Some("result"), "{}", String::from(&answer));
    Ok(())
}

async fn sees_removed(user: &mut User, who: &str, status: &str) -> Result<()> {
    let wanted = |stanza: &Element| stanza.attr("from") == Some(who) && has_status(stanza, status);
    user.expect(&format!("{who} removed with {status}"), SOON, wanted).await?;
    // Openfire tells of a kick twice: whoever comes back in between is removed again.
    sleep(Duration::from_secs(2)).await;
    // Earlier presences would be taken for his return.
    user.inbox().take();
    Ok(())
}

/// Private messages go one way: Openfire sends its own straight to the user, and would show ours to everybody.
async fn whisper(alice: &mut User, ours: &str, romeo: &mut User, theirs: &str) -> Result<()> {
    romeo.send(&format!("<message type='chat' to='{theirs}/Alice'><body>psst</body></message>")).await?;
    hears(alice, &format!("{theirs}/Romeo"), "psst").await?;
    alice.send(&format!("<message type='chat' to='{ours}/Romeo' id='pm'><body>psst</body></message>")).await?;
    let refused = alice.expect("a refusal", SOON, |stanza| stanza.attr("id") == Some("pm")).await?;
    ensure!(error_of(&refused).is_some_and(|e| e.condition == "feature-not-implemented"), "{}", String::from(&refused));
    Ok(())
}

/// The only one at Openfire has another nick for a while, and says what it is about.
async fn changes(alice: &mut User, ours: &str, romeo: &mut User, theirs: &str) -> Result<()> {
    romeo.send(&format!("<presence to='{theirs}/Montague'/>")).await?;
    sees(alice, &format!("{ours}/Montague"), false).await?;
    says(romeo, theirs, "renamed").await?;
    hears(alice, &format!("{ours}/Montague"), "renamed").await?;
    romeo.send(&format!("<presence to='{theirs}/Romeo'/>")).await?;
    sees(alice, &format!("{ours}/Romeo"), false).await?;
    romeo.send(&format!("<message type='groupchat' to='{theirs}'><subject>Stars</subject></message>")).await?;
    reads_subject(alice, &format!("{ours}/Romeo"), "Stars").await
}

async fn reads_subject(user: &mut User, from: &str, text: &str) -> Result<()> {
    let is = |stanza: &Element| stanza.children().any(|child| child.name() == "subject" && child.text() == text);
    let wanted = |stanza: &Element| is(stanza) && stanza.attr("from") == Some(from);
    user.expect(&format!("{text}, subject of {from}"), SOON, wanted).await.map(drop)
}

fn with_verona(way: Way, test: impl AsyncFnOnce(&mut Verona) -> Result<()>) {
    run_within(LIMIT, async {
        let mut verona = Verona::start(way).await?;
        let outcome = test(&mut verona).await;
        outcome.with_context(|| format!("{}\n{}", verona.node.report(), verona.openfire.child().report()))
    });
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn a_room_of_ours_joins_one_of_openfire() {
    with_verona(Way::Component, joins);
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn a_room_of_ours_joins_one_of_openfire_with_certificates() {
    with_verona(Way::Streams, joins);
}

async fn joins(verona: &mut Verona) -> Result<()> {
    let (romeo_there, alice_there) = (format!("{GARDEN}/Romeo"), format!("{BALCONY}/Alice"));
    let mut romeo = verona.enters("romeo", BALCONY, "Romeo").await?;
    says(&romeo, BALCONY, "before").await?;
    let mut alice = verona.world.user(Site::Wonderland, "alice").await?;
    alice.join(GARDEN, "Alice", SOON).await?;
    sees(&mut alice, &romeo_there, false).await?;
    hears(&mut alice, &romeo_there, "before").await?;
    sees(&mut romeo, &alice_there, false).await?;
    talk(&mut alice, GARDEN, &mut romeo, BALCONY, "one").await?;

    whisper(&mut alice, GARDEN, &mut romeo, BALCONY).await?;
    changes(&mut alice, GARDEN, &mut romeo, BALCONY).await?;

    // The only user of ours gets another nick: nobody seems to leave.
    alice.send(&format!("<presence to='{GARDEN}/Alicia'/>")).await?;
    sees(&mut romeo, &format!("{BALCONY}/Alicia"), false).await?;
    alice.send(&format!("<presence to='{GARDEN}/Alice'/>")).await?;
    sees(&mut romeo, &alice_there, false).await?;
    sleep(Duration::from_secs(2)).await;
    talk(&mut alice, GARDEN, &mut romeo, BALCONY, "two").await?;

    // Its owner kicks and bans ours, who may come back and is heard: its bans do not hold for users of other sites.
    let mut admin = verona.enters("admin", BALCONY, "Mod").await?;
    for (item, word) in
        [("nick='Alice' role='none'", "kick"), ("jid='alice@wonderland.lit' affiliation='outcast'", "ban")]
    {
        removes(&mut admin, BALCONY, item).await?;
        sees_removed(&mut alice, &format!("{GARDEN}/Alice"), "307").await?;
        alice.join(GARDEN, "Alice", SOON).await?;
        sees(&mut alice, &romeo_there, false).await?;
        talk(&mut alice, GARDEN, &mut romeo, BALCONY, word).await?;
    }

    verona.node.kill9().await?;
    verona.node.start_again().await?;
    says(&alice, GARDEN, "four").await?;
    hears(&mut romeo, &alice_there, "four").await?;
    talk(&mut alice, GARDEN, &mut romeo, BALCONY, "five").await?;

    verona.openfire.stop().await?;
    says(&alice, GARDEN, "missed").await?;
    hears(&mut alice, &format!("{GARDEN}/Alice"), "missed").await?;
    verona.openfire.start_again().await?;
    let mut romeo = verona.enters("romeo", BALCONY, "Romeo").await?;
    hears(&mut romeo, &alice_there, "missed").await?;
    talk(&mut alice, GARDEN, &mut romeo, BALCONY, "six").await
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn a_room_of_openfire_joins_one_of_ours() {
    with_verona(Way::Component, is_joined);
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn a_room_of_openfire_joins_one_of_ours_with_certificates() {
    with_verona(Way::Streams, is_joined);
}

async fn is_joined(verona: &mut Verona) -> Result<()> {
    let (romeo_here, alice_there) = (format!("{OURS}/Romeo"), format!("{THEIRS}/Alice"));
    let mut alice = verona.world.user(Site::Wonderland, "alice").await?;
    alice.join(OURS, "Alice", SOON).await?;
    let mut romeo = verona.enters("romeo", THEIRS, "Romeo").await?;
    sees(&mut romeo, &alice_there, false).await?;
    sees(&mut alice, &romeo_here, false).await?;
    talk(&mut alice, OURS, &mut romeo, THEIRS, "one").await?;
    whisper(&mut alice, OURS, &mut romeo, THEIRS).await?;
    changes(&mut alice, OURS, &mut romeo, THEIRS).await?;
    alice.send(&format!("<message type='groupchat' to='{OURS}'><subject>Tea</subject></message>")).await?;
    reads_subject(&mut romeo, &alice_there, "Tea").await?;

    // A second one there, who goes again.
    let mut juliet = verona.enters("juliet", THEIRS, "Juliet").await?;
    sees(&mut alice, &format!("{OURS}/Juliet"), false).await?;
    talk(&mut alice, OURS, &mut romeo, THEIRS, "two").await?;
    juliet.send(&format!("<presence type='unavailable' to='{THEIRS}/Juliet'/>")).await?;
    sees(&mut alice, &format!("{OURS}/Juliet"), true).await?;

    verona.node.kill9().await?;
    verona.node.start_again().await?;
    talk(&mut alice, OURS, &mut romeo, THEIRS, "three").await?;

    // It is restarted: who does not come back is gone here too.
    juliet.join(THEIRS, "Juliet", SOON).await?;
    sees(&mut alice, &format!("{OURS}/Juliet"), false).await?;
    verona.openfire.stop().await?;
    says(&alice, OURS, "missed").await?;
    verona.openfire.start_again().await?;
    let mut romeo = verona.enters("romeo", THEIRS, "Romeo").await?;
    sees(&mut romeo, &alice_there, false).await?;
    sees(&mut alice, &format!("{OURS}/Juliet"), true).await?;
    talk(&mut alice, OURS, &mut romeo, THEIRS, "four").await?;

    // Our owner kicks one of its users, who may come back, and bans him.
    removes(&mut alice, OURS, "nick='Romeo' role='none'").await?;
    sees_removed(&mut alice, &romeo_here, "307").await?;
    sees(&mut romeo, &format!("{THEIRS}/Romeo"), true).await?;
    romeo.join(THEIRS, "Romeo", SOON).await?;
    sees(&mut alice, &romeo_here, false).await?;
    talk(&mut alice, OURS, &mut romeo, THEIRS, "five").await?;
    removes(&mut alice, OURS, "jid='romeo@verona.lit' affiliation='outcast'").await?;
    sees_removed(&mut alice, &romeo_here, "301").await?;
    sees(&mut romeo, &format!("{THEIRS}/Romeo"), true).await?;

    // He comes again, and is there alone. Who comes after him is let in.
    romeo.join(THEIRS, "Romeo", SOON).await?;
    says(&romeo, THEIRS, "banned").await?;
    let juliet = verona.enters("juliet", THEIRS, "Juliet").await?;
    sees(&mut alice, &format!("{OURS}/Juliet"), false).await?;
    says(&juliet, THEIRS, "allowed").await?;
    hears(&mut alice, &format!("{OURS}/Juliet"), "allowed").await?;
    let of_romeo = |stanza: &Element| stanza.attr("from") == Some(&*romeo_here);
    alice.inbox().expect_none("word of the banned", Duration::ZERO, of_romeo).await
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn rooms_of_openfire_need_no_declaration() {
    with_verona(Way::Component, async |verona: &mut Verona| {
        let mut romeo = verona.enters("romeo", "piazza@conference.verona.lit", "Romeo").await?;
        let mut alice = verona.world.user(Site::Wonderland, "alice").await?;
        alice.join(PIAZZA, "Alice", SOON).await?;
        sees(&mut alice, &format!("{PIAZZA}/Romeo"), false).await?;
        talk(&mut alice, PIAZZA, &mut romeo, "piazza@conference.verona.lit", "one").await?;

        alice.join(NOWHERE, "Alice", SOON).await?;
        // Openfire says nothing about it: that takes `ackTimeout` twice.
        let is_out = |stanza: &Element| {
            stanza.attr("from") == Some(&format!("{NOWHERE}/Alice")) && stanza.attr("type") == Some("unavailable")
        };
        let gone = alice.expect("being sent out again", 2 * SOON, is_out).await?;
        ensure!(String::from(&gone).contains("does not answer"), "{}", String::from(&gone));
        Ok(())
    });
}
