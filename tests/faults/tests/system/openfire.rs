//! Tests federation (XEP-0289) with a real Openfire. In that protocol, one room (the downstream) joins a room on
//! another server (the upstream), and Warren is tested in both roles. The tests cover joins, messages, kicks, bans and
//! restarts of both sides.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use minidom::Element;
use tokio::time::sleep;
use warren_faults::run_within;
use warren_testkit::node::{Node, program};
use warren_testkit::peers::{Child, Openfire, Site, User, World, body_of, error_of, user::has_status};

/// Warren's upstream room, which [`OPENFIRE_DOWNSTREAM`] joins.
const WARREN_UPSTREAM: &str = "rabbithole@rooms.wonderland.lit";
const OPENFIRE_DOWNSTREAM: &str = "orchard@conference.verona.lit";
/// Warren's downstream room, which joins [`OPENFIRE_UPSTREAM`].
const WARREN_DOWNSTREAM: &str = "garden@rooms.wonderland.lit";
const OPENFIRE_UPSTREAM: &str = "balcony@conference.verona.lit";
/// A room whose JID encodes a remote room, here Openfire's existing room `piazza`. Warren creates it on demand when a
/// user joins, and federates it with that remote room.
const ON_DEMAND_ROOM: &str = "piazza%conference.verona.lit@rooms.wonderland.lit";
/// An on-demand room that tries to federate with `nowhere`, a room that does not exist on Openfire.
const MISSING_ROOM: &str = "nowhere%conference.verona.lit@rooms.wonderland.lit";

/// Timeout for a stanza to pass through two servers on a busy machine.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
const TEST_TIMEOUT: Duration = Duration::from_mins(10);

const MANIFESTS: &str = "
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

/// How Warren connects to Openfire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    /// Component mode. The servers authenticate each other with dialback, without TLS.
    Component,
    /// S2S mode. Both sides authenticate with certificates.
    S2s,
}

struct Fixture {
    openfire: Openfire,
    node: Node,
    world: World,
}

impl Fixture {
    async fn start(transport: Transport) -> Result<Self> {
        let world = match transport {
            Transport::Component => World::builder().tls(false),
            Transport::S2s => World::builder().s2s_mode_at(Site::Wonderland),
        };
        let world = world.start().await?;
        let users = world.s2s(Site::Wonderland);
        let rooms = world.node_s2s(Site::Wonderland).unwrap_or(users);
        let openfire = Openfire::config(world.dir().join("openfire"), "verona.lit")
            .account("romeo", "secret")
            .account("juliet", "secret")
            .room("orchard", Some(WARREN_UPSTREAM))
            .room("balcony", None)
            .room("piazza", None)
            .dns_override("wonderland.lit", users.port())
            .dns_override("rooms.wonderland.lit", rooms.port());
        let openfire = match world.ca() {
            Some(ca) => openfire.tls(ca)?,
            None => openfire,
        };
        let openfire = openfire.start().await?;
        for domain in ["verona.lit", "conference.verona.lit"] {
            world.dns(Site::Wonderland).srv("xmpp-server", domain, openfire.s2s().port()).await?;
        }
        let node = Node::config(&world, Site::Wonderland)?.with("verona.yaml", MANIFESTS.to_owned()).start().await?;
        Ok(Self { openfire, node, world })
    }

    async fn login(&self, name: &str) -> Result<User> {
        let password = if name == "admin" { "admin" } else { "secret" };
        let mut user = User::login(self.openfire.c2s(), &format!("{name}@verona.lit"), password, STEP_TIMEOUT).await?;
        user.send_initial_presence(STEP_TIMEOUT).await?;
        Ok(user)
    }

    async fn login_and_join(&self, name: &str, room: &str, nick: &str) -> Result<User> {
        let mut user = self.login(name).await?;
        user.join(room, nick, STEP_TIMEOUT).await?;
        Ok(user)
    }
}

async fn send_groupchat(user: &User, room: &str, text: &str) -> Result<()> {
    user.send(&format!("<message type='groupchat' to='{room}' id='{text}'><body>{text}</body></message>")).await
}

async fn expect_message(user: &mut User, from: &str, text: &str) -> Result<Element> {
    let predicate = |stanza: &Element| body_of(stanza).as_deref() == Some(text) && stanza.attr("from") == Some(from);
    user.expect(&format!("{text} from {from}"), STEP_TIMEOUT, predicate).await
}

async fn expect_presence(user: &mut User, occupant: &str, unavailable: bool) -> Result<Element> {
    let kind = unavailable.then_some("unavailable");
    let predicate = |stanza: &Element| {
        stanza.name() == "presence" && stanza.attr("from") == Some(occupant) && stanza.attr("type") == kind
    };
    user.expect(&format!("presence of {occupant} (unavailable: {unavailable})"), STEP_TIMEOUT, predicate).await
}

/// Checks that messages pass between Alice on Warren and Romeo on Openfire, in both directions.
async fn exchange(alice: &mut User, warren_room: &str, romeo: &mut User, openfire_room: &str, tag: &str) -> Result<()> {
    send_groupchat(alice, warren_room, &format!("{tag}-a")).await?;
    expect_message(romeo, &format!("{openfire_room}/Alice"), &format!("{tag}-a")).await?;
    send_groupchat(romeo, openfire_room, &format!("{tag}-r")).await?;
    expect_message(alice, &format!("{warren_room}/Romeo"), &format!("{tag}-r")).await.map(drop)
}

/// Kicks or bans an occupant. `item` holds the attributes of the `muc#admin` item.
async fn remove_occupant(moderator: &mut User, room: &str, item: &str) -> Result<()> {
    let id = moderator.fresh_id();
    moderator
        .send(&format!(
            "<iq type='set' to='{room}' id='{id}'><query xmlns='http://jabber.org/protocol/muc#admin'>\
         <item {item}><reason>enough</reason></item></query></iq>"
        ))
        .await?;
    let response =
        moderator.expect("response to the removal", STEP_TIMEOUT, |stanza| stanza.attr("id") == Some(&id)).await?;
    ensure!(response.attr("type") == Some("result"), "{}", String::from(&response));
    Ok(())
}

async fn expect_removal(user: &mut User, occupant: &str, status: &str) -> Result<()> {
    let predicate = |stanza: &Element| stanza.attr("from") == Some(occupant) && has_status(stanza, status);
    user.expect(&format!("{occupant} removed with {status}"), STEP_TIMEOUT, predicate).await?;
    // Openfire announces a kick twice, so an occupant who rejoins in between would be removed again.
    sleep(Duration::from_secs(2)).await;
    // Discard earlier presences, which could be mistaken for the rejoin.
    user.inbox().take();
    Ok(())
}

/// Checks that private messages work in only one direction. An occupant on Openfire can send one to an occupant on
/// Warren, because Openfire addresses it directly to the recipient. Warren rejects the other direction, because
/// Openfire would show the message to the whole room.
async fn check_private_messages(
    alice: &mut User,
    warren_room: &str,
    romeo: &mut User,
    openfire_room: &str,
) -> Result<()> {
    romeo.send(&format!("<message type='chat' to='{openfire_room}/Alice'><body>psst</body></message>")).await?;
    expect_message(alice, &format!("{openfire_room}/Romeo"), "psst").await?;
    alice.send(&format!("<message type='chat' to='{warren_room}/Romeo' id='pm'><body>psst</body></message>")).await?;
    let refused = alice.expect("an error response", STEP_TIMEOUT, |stanza| stanza.attr("id") == Some("pm")).await?;
    ensure!(error_of(&refused).is_some_and(|e| e.condition == "feature-not-implemented"), "{}", String::from(&refused));
    Ok(())
}

/// Checks that Warren shows a nickname change and a subject change by Openfire's only occupant.
async fn check_nick_and_subject_changes(
    alice: &mut User,
    warren_room: &str,
    romeo: &mut User,
    openfire_room: &str,
) -> Result<()> {
    romeo.send(&format!("<presence to='{openfire_room}/Montague'/>")).await?;
    expect_presence(alice, &format!("{warren_room}/Montague"), false).await?;
    send_groupchat(romeo, openfire_room, "renamed").await?;
    expect_message(alice, &format!("{warren_room}/Montague"), "renamed").await?;
    romeo.send(&format!("<presence to='{openfire_room}/Romeo'/>")).await?;
    expect_presence(alice, &format!("{warren_room}/Romeo"), false).await?;
    romeo.send(&format!("<message type='groupchat' to='{openfire_room}'><subject>Stars</subject></message>")).await?;
    expect_subject(alice, &format!("{warren_room}/Romeo"), "Stars").await
}

async fn expect_subject(user: &mut User, from: &str, text: &str) -> Result<()> {
    let has_subject =
        |stanza: &Element| stanza.children().any(|child| child.name() == "subject" && child.text() == text);
    let predicate = |stanza: &Element| has_subject(stanza) && stanza.attr("from") == Some(from);
    user.expect(&format!("subject {text} from {from}"), STEP_TIMEOUT, predicate).await.map(drop)
}

fn with_openfire(transport: Transport, test: impl AsyncFnOnce(&mut Fixture) -> Result<()>) {
    run_within(TEST_TIMEOUT, async {
        let mut fixture = Fixture::start(transport).await?;
        let outcome = test(&mut fixture).await;
        outcome.with_context(|| format!("{}\n{}", fixture.node.report(), fixture.openfire.child().report()))
    });
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn federates_with_openfire_as_upstream() {
    with_openfire(Transport::Component, run_with_openfire_upstream);
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn federates_with_openfire_as_upstream_over_tls() {
    with_openfire(Transport::S2s, run_with_openfire_upstream);
}

async fn run_with_openfire_upstream(fixture: &mut Fixture) -> Result<()> {
    let (romeo_on_warren, alice_on_openfire) =
        (format!("{WARREN_DOWNSTREAM}/Romeo"), format!("{OPENFIRE_UPSTREAM}/Alice"));
    let mut romeo = fixture.login_and_join("romeo", OPENFIRE_UPSTREAM, "Romeo").await?;
    send_groupchat(&romeo, OPENFIRE_UPSTREAM, "before").await?;
    let mut alice = fixture.world.user(Site::Wonderland, "alice").await?;
    alice.join(WARREN_DOWNSTREAM, "Alice", STEP_TIMEOUT).await?;
    expect_presence(&mut alice, &romeo_on_warren, false).await?;
    expect_message(&mut alice, &romeo_on_warren, "before").await?;
    expect_presence(&mut romeo, &alice_on_openfire, false).await?;
    exchange(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM, "one").await?;

    check_private_messages(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM).await?;
    check_nick_and_subject_changes(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM).await?;

    // Alice, the only occupant on Warren's side, changes her nickname. Openfire must not conclude that Warren's room
    // has left the federation.
    alice.send(&format!("<presence to='{WARREN_DOWNSTREAM}/Alicia'/>")).await?;
    expect_presence(&mut romeo, &format!("{OPENFIRE_UPSTREAM}/Alicia"), false).await?;
    alice.send(&format!("<presence to='{WARREN_DOWNSTREAM}/Alice'/>")).await?;
    expect_presence(&mut romeo, &alice_on_openfire, false).await?;
    sleep(Duration::from_secs(2)).await;
    exchange(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM, "two").await?;

    // The owner of Openfire's room kicks and then bans Alice. Warren remembers the ban until an administrator lifts
    // it. She can then rejoin and chat, because Openfire does not apply its bans to users of other sites.
    let mut admin = fixture.login_and_join("admin", OPENFIRE_UPSTREAM, "Mod").await?;
    for (item, tag) in
        [("nick='Alice' role='none'", "kick"), ("jid='alice@wonderland.lit' affiliation='outcast'", "ban")]
    {
        remove_occupant(&mut admin, OPENFIRE_UPSTREAM, item).await?;
        let status = if tag == "ban" { "301" } else { "307" };
        expect_removal(&mut alice, &format!("{WARREN_DOWNSTREAM}/Alice"), status).await?;
        if tag == "ban" {
            ensure!(alice.join(WARREN_DOWNSTREAM, "Alice", STEP_TIMEOUT).await.is_err(), "the ban was forgotten");
            let store = format!("sqlite:{}", fixture.node.store().display());
            let unban = ["unban", "alice@wonderland.lit", "--room", WARREN_DOWNSTREAM, "--store", &store];
            let mut unban = Child::start(program("muc-node", unban)?)?;
            ensure!(unban.wait(STEP_TIMEOUT).await?.success(), "{}", unban.report());
        }
        alice.join(WARREN_DOWNSTREAM, "Alice", STEP_TIMEOUT).await?;
        expect_presence(&mut alice, &romeo_on_warren, false).await?;
        exchange(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM, tag).await?;
    }

    fixture.node.kill9().await?;
    fixture.node.start_again().await?;
    send_groupchat(&alice, WARREN_DOWNSTREAM, "four").await?;
    expect_message(&mut romeo, &alice_on_openfire, "four").await?;
    exchange(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM, "five").await?;

    fixture.openfire.stop().await?;
    send_groupchat(&alice, WARREN_DOWNSTREAM, "missed").await?;
    expect_message(&mut alice, &format!("{WARREN_DOWNSTREAM}/Alice"), "missed").await?;
    fixture.openfire.start_again().await?;
    let mut romeo = fixture.login_and_join("romeo", OPENFIRE_UPSTREAM, "Romeo").await?;
    expect_message(&mut romeo, &alice_on_openfire, "missed").await?;
    exchange(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM, "six").await
}

/// Openfire is slow just after a restart, so Warren may repeat its join before the first one is answered. Openfire then
/// answers every join, and confirms the leave before each repetition with `<left/>`.
#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn message_survives_late_responses_to_repeated_joins() {
    with_openfire(Transport::S2s, async |fixture: &mut Fixture| {
        let alice_on_openfire = format!("{OPENFIRE_UPSTREAM}/Alice");
        let mut romeo = fixture.login_and_join("romeo", OPENFIRE_UPSTREAM, "Romeo").await?;
        let mut alice = fixture.world.user(Site::Wonderland, "alice").await?;
        alice.join(WARREN_DOWNSTREAM, "Alice", STEP_TIMEOUT).await?;
        exchange(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM, "one").await?;
        // The outcome depends on a race, so the test has several rounds.
        for round in 0..8 {
            let missed = format!("missed-{round}");
            romeo.inbox().take();
            alice.send(&format!("<presence type='unavailable' to='{WARREN_DOWNSTREAM}/Alice'/>")).await?;
            expect_presence(&mut romeo, &alice_on_openfire, true).await?;
            sleep(Duration::from_secs(1)).await;
            alice.inbox().take();

            fixture.openfire.child().signal("STOP")?;
            alice.join(WARREN_DOWNSTREAM, "Alice", STEP_TIMEOUT).await?;
            send_groupchat(&alice, WARREN_DOWNSTREAM, &missed).await?;
            // The peer's `timers.retry` is 1 s, so the node sends three joins in this time.
            sleep(Duration::from_millis(3500)).await;
            fixture.openfire.child().signal("CONT")?;
            expect_message(&mut romeo, &alice_on_openfire, &missed).await?;
            sleep(Duration::from_secs(1)).await;
            exchange(&mut alice, WARREN_DOWNSTREAM, &mut romeo, OPENFIRE_UPSTREAM, &round.to_string()).await?;
            let is_repetition = |stanza: &Element| body_of(stanza).as_ref() == Some(&missed);
            romeo.inbox().expect_none("second copy of the message", Duration::ZERO, is_repetition).await?;
        }
        Ok(())
    });
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn federates_with_openfire_as_downstream() {
    with_openfire(Transport::Component, run_with_openfire_downstream);
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn federates_with_openfire_as_downstream_over_tls() {
    with_openfire(Transport::S2s, run_with_openfire_downstream);
}

async fn run_with_openfire_downstream(fixture: &mut Fixture) -> Result<()> {
    let (romeo_on_warren, alice_on_openfire) =
        (format!("{WARREN_UPSTREAM}/Romeo"), format!("{OPENFIRE_DOWNSTREAM}/Alice"));
    let mut alice = fixture.world.user(Site::Wonderland, "alice").await?;
    alice.join(WARREN_UPSTREAM, "Alice", STEP_TIMEOUT).await?;
    let mut romeo = fixture.login_and_join("romeo", OPENFIRE_DOWNSTREAM, "Romeo").await?;
    expect_presence(&mut romeo, &alice_on_openfire, false).await?;
    expect_presence(&mut alice, &romeo_on_warren, false).await?;
    exchange(&mut alice, WARREN_UPSTREAM, &mut romeo, OPENFIRE_DOWNSTREAM, "one").await?;
    check_private_messages(&mut alice, WARREN_UPSTREAM, &mut romeo, OPENFIRE_DOWNSTREAM).await?;
    check_nick_and_subject_changes(&mut alice, WARREN_UPSTREAM, &mut romeo, OPENFIRE_DOWNSTREAM).await?;
    alice.send(&format!("<message type='groupchat' to='{WARREN_UPSTREAM}'><subject>Tea</subject></message>")).await?;
    expect_subject(&mut romeo, &alice_on_openfire, "Tea").await?;

    // A second user joins and leaves on Openfire.
    let mut juliet = fixture.login_and_join("juliet", OPENFIRE_DOWNSTREAM, "Juliet").await?;
    expect_presence(&mut alice, &format!("{WARREN_UPSTREAM}/Juliet"), false).await?;
    exchange(&mut alice, WARREN_UPSTREAM, &mut romeo, OPENFIRE_DOWNSTREAM, "two").await?;
    juliet.send(&format!("<presence type='unavailable' to='{OPENFIRE_DOWNSTREAM}/Juliet'/>")).await?;
    expect_presence(&mut alice, &format!("{WARREN_UPSTREAM}/Juliet"), true).await?;

    fixture.node.kill9().await?;
    fixture.node.start_again().await?;
    exchange(&mut alice, WARREN_UPSTREAM, &mut romeo, OPENFIRE_DOWNSTREAM, "three").await?;

    // Openfire restarts, and only Romeo rejoins there. Warren must remove Juliet from its occupant list.
    juliet.join(OPENFIRE_DOWNSTREAM, "Juliet", STEP_TIMEOUT).await?;
    expect_presence(&mut alice, &format!("{WARREN_UPSTREAM}/Juliet"), false).await?;
    fixture.openfire.stop().await?;
    send_groupchat(&alice, WARREN_UPSTREAM, "missed").await?;
    fixture.openfire.start_again().await?;
    let mut romeo = fixture.login_and_join("romeo", OPENFIRE_DOWNSTREAM, "Romeo").await?;
    expect_presence(&mut romeo, &alice_on_openfire, false).await?;
    expect_presence(&mut alice, &format!("{WARREN_UPSTREAM}/Juliet"), true).await?;
    exchange(&mut alice, WARREN_UPSTREAM, &mut romeo, OPENFIRE_DOWNSTREAM, "four").await?;

    // Alice, who owns Warren's room, kicks Romeo. He rejoins, and she then bans him.
    remove_occupant(&mut alice, WARREN_UPSTREAM, "nick='Romeo' role='none'").await?;
    expect_removal(&mut alice, &romeo_on_warren, "307").await?;
    expect_presence(&mut romeo, &format!("{OPENFIRE_DOWNSTREAM}/Romeo"), true).await?;
    romeo.join(OPENFIRE_DOWNSTREAM, "Romeo", STEP_TIMEOUT).await?;
    expect_presence(&mut alice, &romeo_on_warren, false).await?;
    exchange(&mut alice, WARREN_UPSTREAM, &mut romeo, OPENFIRE_DOWNSTREAM, "five").await?;
    remove_occupant(&mut alice, WARREN_UPSTREAM, "jid='romeo@verona.lit' affiliation='outcast'").await?;
    expect_removal(&mut alice, &romeo_on_warren, "301").await?;
    expect_presence(&mut romeo, &format!("{OPENFIRE_DOWNSTREAM}/Romeo"), true).await?;

    // The banned Romeo rejoins on Openfire, but Warren must not show him. Juliet, who joins after him, is admitted.
    romeo.join(OPENFIRE_DOWNSTREAM, "Romeo", STEP_TIMEOUT).await?;
    send_groupchat(&romeo, OPENFIRE_DOWNSTREAM, "banned").await?;
    let juliet = fixture.login_and_join("juliet", OPENFIRE_DOWNSTREAM, "Juliet").await?;
    expect_presence(&mut alice, &format!("{WARREN_UPSTREAM}/Juliet"), false).await?;
    send_groupchat(&juliet, OPENFIRE_DOWNSTREAM, "allowed").await?;
    expect_message(&mut alice, &format!("{WARREN_UPSTREAM}/Juliet"), "allowed").await?;
    let from_romeo = |stanza: &Element| stanza.attr("from") == Some(&*romeo_on_warren);
    alice.inbox().expect_none("stanza from the banned user", Duration::ZERO, from_romeo).await
}

#[test]
#[ignore = "needs a release of Openfire: make openfire"]
fn on_demand_rooms_join_openfire() {
    with_openfire(Transport::Component, async |fixture: &mut Fixture| {
        let mut romeo = fixture.login_and_join("romeo", "piazza@conference.verona.lit", "Romeo").await?;
        let mut alice = fixture.world.user(Site::Wonderland, "alice").await?;
        alice.join(ON_DEMAND_ROOM, "Alice", STEP_TIMEOUT).await?;
        expect_presence(&mut alice, &format!("{ON_DEMAND_ROOM}/Romeo"), false).await?;
        exchange(&mut alice, ON_DEMAND_ROOM, &mut romeo, "piazza@conference.verona.lit", "one").await?;

        alice.join(MISSING_ROOM, "Alice", STEP_TIMEOUT).await?;
        // Openfire does not respond to a join for a room that does not exist. Warren waits for twice its `ackTimeout`,
        // and then removes Alice.
        let is_removal = |stanza: &Element| {
            stanza.attr("from") == Some(&format!("{MISSING_ROOM}/Alice")) && stanza.attr("type") == Some("unavailable")
        };
        let removal = alice.expect("removal from the room", 2 * STEP_TIMEOUT, is_removal).await?;
        ensure!(String::from(&removal).contains("did not respond"), "{}", String::from(&removal));
        Ok(())
    });
}
