//! Compares Warren with the built-in MUC services of Prosody and ejabberd, and prints the results as a table. Warren
//! must support every tested feature that they support.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use minidom::Element;
use warren_testkit::node::Node;
use warren_testkit::peers::user::has_status;
use warren_testkit::peers::{Site, User, World, body_of, error_of};

/// How long to wait for an expected stanza.
const STANZA_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause that lets the service process a stanza whose response is not awaited.
const SETTLE_TIME: Duration = Duration::from_millis(500);
const MUC_USER: &str = "http://jabber.org/protocol/muc#user";

/// A room with three accounts of the same server.
struct RoomFixture {
    room: String,
    /// Creates and owns the room.
    anna: User,
    ben: User,
    carl: User,
    /// The message bodies sent so far, which the archive should contain.
    sent: Vec<String>,
}

/// Sends an IQ and returns its result. An error response becomes an `Err`.
async fn send_iq(user: &mut User, to: &str, kind: &str, payload: &str) -> Result<Element> {
    let id = user.fresh_id();
    user.send(&format!("<iq type='{kind}' to='{to}' id='{id}'>{payload}</iq>")).await?;
    let response =
        user.expect("IQ response", STANZA_TIMEOUT, |s| s.name() == "iq" && s.attr("id") == Some(&id)).await?;
    match error_of(&response) {
        None => Ok(response),
        Some(error) => bail!("{}", error.condition),
    }
}

/// Waits for a message whose body is `text`.
async fn expect_body(user: &mut User, text: &str) -> Result<Element> {
    user.expect(text, STANZA_TIMEOUT, |stanza| body_of(stanza).as_deref() == Some(text)).await
}

fn contains(stanza: &Element, text: &str) -> bool {
    String::from(stanza).contains(text)
}

impl RoomFixture {
    async fn new(world: &World, site: Site, service: &str) -> Result<Self> {
        let user = async |name: &str| {
            let mut user = world.user(site, &format!("{name}-{}", service.replace('.', "-"))).await?;
            user.send_initial_presence(STANZA_TIMEOUT).await?;
            anyhow::Ok(user)
        };
        let (anna, ben, carl) = (user("anna").await?, user("ben").await?, user("carl").await?);
        Ok(Self { room: format!("tea@{service}"), anna, ben, carl, sent: Vec::new() })
    }

    /// Sends a message from Ben with the extra children `payload`, and returns the copy that Anna receives.
    async fn send_message(&mut self, text: &str, payload: &str) -> Result<Element> {
        let (room, id) = (&self.room, self.ben.fresh_id());
        self.ben
            .send(&format!("<message type='groupchat' to='{room}' id='{id}'><body>{text}</body>{payload}</message>"))
            .await?;
        let reflection = expect_body(&mut self.ben, text).await?;
        ensure!(reflection.attr("id") == Some(&id), "the reflection has a different id");
        self.sent.push(text.to_owned());
        expect_body(&mut self.anna, text).await
    }

    async fn create_and_name_room(&mut self) -> Result<()> {
        let self_presence = self.anna.join(&self.room, "Anna", STANZA_TIMEOUT).await?;
        ensure!(has_status(&self_presence, "201"), "the self-presence lacks status 201");
        let owner = "http://jabber.org/protocol/muc#owner";
        send_iq(&mut self.anna, &self.room, "get", &format!("<query xmlns='{owner}'/>")).await?;
        let fields = [
            ("FORM_TYPE", "http://jabber.org/protocol/muc#roomconfig"),
            ("muc#roomconfig_roomname", "Tea party"),
            ("muc#roomconfig_persistentroom", "1"),
        ];
        let fields = fields.map(|(var, value)| format!("<field var='{var}'><value>{value}</value></field>")).concat();
        let form = format!("<query xmlns='{owner}'><x xmlns='jabber:x:data' type='submit'>{fields}</x></query>");
        send_iq(&mut self.anna, &self.room, "set", &form).await?;
        let info = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        ensure!(
            contains(&send_iq(&mut self.ben, &self.room, "get", info).await?, "Tea party"),
            "disco#info lacks the name"
        );
        Ok(())
    }

    async fn invite_and_decline(&mut self) -> Result<()> {
        let (ben, anna) = (self.ben.bare(), self.anna.bare());
        let message = |element: &str, to: &str, reason: &str| {
            format!(
                "<message to='{}'><x xmlns='{MUC_USER}'>\
                 <{element} to='{to}'><reason>{reason}</reason></{element}></x></message>",
                self.room
            )
        };
        self.anna.send(&message("invite", &ben, "there is cake")).await?;
        self.ben
            .expect("an invitation", STANZA_TIMEOUT, |s| s.name() == "message" && contains(s, "there is cake"))
            .await?;
        self.ben.send(&message("decline", &anna, "no time")).await?;
        self.anna
            .expect("the decline", STANZA_TIMEOUT, |s| s.name() == "message" && contains(s, "no time"))
            .await
            .map(drop)
    }

    async fn exchange_message(&mut self) -> Result<()> {
        self.ben.join(&self.room, "Ben", STANZA_TIMEOUT).await?;
        let received = self.send_message("Good morning", "").await?;
        ensure!(contains(&received, "urn:xmpp:sid:0"), "the message has no stanza-id");
        Ok(())
    }

    async fn correct_reply_and_react(&mut self) -> Result<()> {
        for (n, payload) in [
            "<replace xmlns='urn:xmpp:message-correct:0' id='a'/>",
            "<reply xmlns='urn:xmpp:reply:0' id='a'/>",
            "<reactions xmlns='urn:xmpp:reactions:0' id='a'><reaction>☕</reaction></reactions>",
        ]
        .into_iter()
        .enumerate()
        {
            let received = self.send_message(&format!("with more {n}"), payload).await?;
            ensure!(received.children().any(|child| payload.contains(&child.ns())), "{payload} was stripped");
        }
        Ok(())
    }

    async fn send_typing_notification(&mut self) -> Result<()> {
        let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
        self.ben.send(&format!("<message type='groupchat' to='{}'>{typing}</message>", self.room)).await?;
        self.anna.expect("typing", STANZA_TIMEOUT, |stanza| contains(stanza, "composing")).await.map(drop)
    }

    async fn send_private_message(&mut self) -> Result<()> {
        let (to, marker) = (format!("{}/Anna", self.room), format!("<x xmlns='{MUC_USER}'/>"));
        self.ben.send(&format!("<message type='chat' to='{to}'><body>Psst</body>{marker}</message>")).await?;
        let received = expect_body(&mut self.anna, "Psst").await?;
        ensure!(received.attr("from") == Some(&format!("{}/Ben", self.room)), "the sender is not Ben's occupant JID");
        Ok(())
    }

    async fn receive_subject_on_join(&mut self) -> Result<()> {
        self.anna
            .send(&format!("<message type='groupchat' to='{}'><subject>Cake at six</subject></message>", self.room))
            .await?;
        self.ben.expect("the subject", STANZA_TIMEOUT, |stanza| contains(stanza, "Cake at six")).await?;
        self.carl.join(&self.room, "Carl", STANZA_TIMEOUT).await?;
        self.carl.expect("the subject", STANZA_TIMEOUT, |stanza| contains(stanza, "Cake at six")).await.map(drop)
    }

    /// Queries one page of the archive. Returns its message bodies and the id of its first message.
    async fn archive_page(&mut self, set: &str) -> Result<(Vec<String>, String)> {
        let id = self.anna.fresh_id();
        let query = format!(
            "<query xmlns='urn:xmpp:mam:2' queryid='{id}'><set xmlns='http://jabber.org/protocol/rsm'>{set}</set></query>"
        );
        let fin = String::from(&send_iq(&mut self.anna, &self.room.clone(), "set", &query).await?);
        let texts = self.anna.inbox().take().into_iter().filter_map(|arrival| {
            let result = arrival.stanza.get_child("result", "urn:xmpp:mam:2").cloned()?;
            body_of(result.get_child("forwarded", "urn:xmpp:forward:0")?.get_child("message", "jabber:client")?)
        });
        let first = fin.split_once("<first").and_then(|(_, rest)| rest.split_once('>')?.1.split_once('<'));
        Ok((texts.collect(), first.map_or_default(|(id, _)| id.to_owned())))
    }

    /// Pages backwards through the archive, two messages at a time.
    async fn page_archive_backwards(&mut self) -> Result<()> {
        self.anna.inbox().take();
        let (mut texts, mut before) = (Vec::new(), String::new());
        for _ in 0..20 {
            let (page, first) = self.archive_page(&format!("<max>2</max><before>{before}</before>")).await?;
            if first.is_empty() {
                break;
            }
            texts.splice(0..0, page);
            before = first;
        }
        ensure!(texts == self.sent, "the archive has {texts:?}, expected {:?}", self.sent);
        Ok(())
    }

    /// Checks that the archive no longer contains `text`.
    async fn expect_not_archived(&mut self, text: &str) -> Result<()> {
        tokio::time::sleep(SETTLE_TIME).await;
        self.anna.inbox().take();
        let (texts, _) = self.archive_page("<max>50</max><before/>").await?;
        ensure!(!texts.iter().any(|archived| archived == text), "the archive still has the message");
        Ok(())
    }

    fn stanza_id(message: &Element) -> Result<String> {
        let id = message.get_child("stanza-id", "urn:xmpp:sid:0").and_then(|child| child.attr("id"));
        id.map(str::to_owned).context("the message has no stanza-id")
    }

    async fn retract_message(&mut self) -> Result<()> {
        let id = Self::stanza_id(&self.send_message("Oops", "").await?)?;
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
        self.ben.send(&format!("<message type='groupchat' to='{}'>{retract}</message>", self.room)).await?;
        self.expect_not_archived("Oops").await
    }

    async fn moderate_message(&mut self) -> Result<()> {
        let id = Self::stanza_id(&self.send_message("Buy my pills", "").await?)?;
        // A server may support only one of the two versions of XEP-0425.
        let (current, legacy) = (
            format!(
                "<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'><retract xmlns='urn:xmpp:message-retract:1'/></moderate>"
            ),
            format!(
                "<apply-to xmlns='urn:xmpp:fasten:0' id='{id}'><moderate xmlns='urn:xmpp:message-moderate:0'>\
                 <retract xmlns='urn:xmpp:message-retract:0'/></moderate></apply-to>"
            ),
        );
        let room = self.room.clone();
        if send_iq(&mut self.anna, &room, "set", &current).await.is_err() {
            send_iq(&mut self.anna, &room, "set", &legacy).await?;
        }
        self.expect_not_archived("Buy my pills").await
    }

    async fn set_avatar(&mut self) -> Result<()> {
        let (picture, room) = ("<PHOTO><TYPE>image/png</TYPE><BINVAL>YWJj</BINVAL></PHOTO>", self.room.clone());
        send_iq(&mut self.anna, &room, "set", &format!("<vCard xmlns='vcard-temp'>{picture}</vCard>")).await?;
        let vcard = send_iq(&mut self.ben, &room, "get", "<vCard xmlns='vcard-temp'/>").await?;
        ensure!(contains(&vcard, "YWJj"), "another user cannot fetch the avatar");
        Ok(())
    }

    async fn notify_absent_user(&mut self) -> Result<()> {
        let nick = "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#register\
                    </value></field><field var='muc#register_roomnick'><value>Carla</value></field></x>";
        let room = self.room.clone();
        send_iq(&mut self.carl, &room, "set", &format!("<query xmlns='jabber:iq:register'>{nick}</query>")).await?;
        self.carl.send(&format!("<presence type='unavailable' to='{room}/Carl'/>")).await?;
        tokio::time::sleep(SETTLE_TIME).await;
        self.carl.inbox().take();
        self.send_message("Carla, where are you?", "").await?;
        self.carl.expect("a message", STANZA_TIMEOUT, |stanza| contains(stanza, "where are you?")).await.map(drop)
    }

    async fn kick_and_ban(&mut self) -> Result<()> {
        let room = self.room.clone();
        let change = |item: String| format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
        let kick = "<item nick='Ben' role='none'><reason>Crumbs</reason></item>".to_owned();
        send_iq(&mut self.anna, &room, "set", &change(kick)).await?;
        let kick_presence = self.ben.expect("the kick", STANZA_TIMEOUT, |s| has_status(s, "307")).await?;
        ensure!(contains(&kick_presence, "Crumbs"), "the kick has no reason");
        self.ben.join(&room, "Ben", STANZA_TIMEOUT).await.context("after a kick")?;
        let ban = format!("<item jid='{}' affiliation='outcast'/>", self.ben.bare());
        send_iq(&mut self.anna, &room, "set", &change(ban)).await?;
        self.ben.expect("the ban", STANZA_TIMEOUT, |s| has_status(s, "301")).await?;
        ensure!(self.ben.join(&room, "Ben", STANZA_TIMEOUT).await.is_err(), "a banned user can rejoin");
        Ok(())
    }

    async fn change_nick_to_emoji(&mut self) -> Result<()> {
        self.anna.send(&format!("<presence to='{}/🦊 Anna'/>", self.room)).await?;
        let response = |s: &Element| s.name() == "presence" && (has_status(s, "303") || error_of(s).is_some());
        let response = self.anna.expect("a response", STANZA_TIMEOUT, response).await?;
        ensure!(error_of(&response).is_none(), "{}", String::from(&response));
        Ok(())
    }

    /// Tries every feature in order, and returns one table row for each.
    async fn try_all_features(&mut self) -> Vec<(&'static str, Result<()>)> {
        vec![
            ("create and name a room", self.create_and_name_room().await),
            ("invite a user, who declines with a reason", self.invite_and_decline().await),
            ("send a message", self.exchange_message().await),
            ("correct, reply, react", self.correct_reply_and_react().await),
            ("typing notifications", self.send_typing_notification().await),
            ("send a private message", self.send_private_message().await),
            ("receive the subject on joining", self.receive_subject_on_join().await),
            ("page through the archive, which omits typing", self.page_archive_backwards().await),
            ("retract a message", self.retract_message().await),
            ("moderate a message", self.moderate_message().await),
            ("set a room avatar", self.set_avatar().await),
            ("notify an absent user of a mention", self.notify_absent_user().await),
            ("kick with a reason, and ban", self.kick_and_ban().await),
            ("change the nickname to 🦊 Anna", self.change_nick_to_emoji().await),
        ]
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn warren_supports_every_feature_of_the_builtin_muc_services() {
    compare_services().await.unwrap();
}

async fn compare_services() -> Result<()> {
    let world = World::builder()
        .prosody(|config| config.muc("conference.wonderland.lit"))
        .ejabberd(|config| {
            let options = "{host: conference.denmark.lit, default_room_options: {mam: true}}";
            config.module("mod_muc", options).module("mod_mam", "{}").module("mod_vcard", "{}")
        })
        .start()
        .await?;
    let mut nodes = [Node::start(&world, Site::Wonderland).await?, Node::start(&world, Site::Denmark).await?];
    let services = [
        ("Warren, Prosody", Site::Wonderland, Site::Wonderland.rooms()),
        ("Prosody", Site::Wonderland, "conference.wonderland.lit"),
        ("Warren, ejabberd", Site::Denmark, Site::Denmark.rooms()),
        ("ejabberd", Site::Denmark, "conference.denmark.lit"),
    ];
    let mut columns = Vec::new();
    for (_, site, service) in services {
        columns.push(RoomFixture::new(&world, site, service).await?.try_all_features().await);
    }
    let mut table = format!("{:56}", "feature");
    for (name, ..) in services {
        let _ = write!(table, "{name:18}");
    }
    let (mut reasons, mut missing) = (String::new(), Vec::new());
    for line in 0..columns[0].len() {
        let (feature, _) = columns[0][line];
        let _ = write!(table, "\n{feature:56}");
        for (column, (name, ..)) in columns.iter().zip(services) {
            let cell = if let Err(error) = &column[line].1 {
                let _ = write!(reasons, "\n{name}: {feature}: {error:#}");
                "no"
            } else {
                "yes"
            };
            let _ = write!(table, "{cell:18}");
        }
        for pair in columns.chunks(2) {
            if pair[0][line].1.is_err() && pair[1][line].1.is_ok() {
                missing.push(feature);
            }
        }
    }
    warren_testkit::figure!("{table}\n{reasons}");
    for node in &mut nodes {
        node.stop().await?;
    }
    world.stop().await?;
    ensure!(missing.is_empty(), "only the built-in services support these features: {missing:?}");
    Ok(())
}
