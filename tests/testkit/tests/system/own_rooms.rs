//! What people do in rooms of Warren, and in those that Prosody and ejabberd have themselves: nothing may be missing in ours.
//! The table is printed.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use minidom::Element;
use warren_testkit::node::Node;
use warren_testkit::peers::user::has_status;
use warren_testkit::peers::{Site, User, World, body_of, error_of};

/// How long somebody waits for an answer.
const SOON: Duration = Duration::from_secs(5);
/// How long is waited for what should not come.
const SHORT: Duration = Duration::from_millis(500);
const MUC_USER: &str = "http://jabber.org/protocol/muc#user";

/// A room with three accounts of the same server.
struct Party {
    room: String,
    /// She makes the room.
    anna: User,
    ben: User,
    carl: User,
    /// What was said, as the archive should have it.
    said: Vec<String>,
}

/// Asks a question and returns the answer, if it is no error.
async fn ask(user: &mut User, to: &str, kind: &str, question: &str) -> Result<Element> {
    let id = user.fresh_id();
    user.send(&format!("<iq type='{kind}' to='{to}' id='{id}'>{question}</iq>")).await?;
    let answer = user.expect("an answer", SOON, |s| s.name() == "iq" && s.attr("id") == Some(&id)).await?;
    match error_of(&answer) {
        None => Ok(answer),
        Some(error) => bail!("{}", error.condition),
    }
}

/// Reads a message with this text.
async fn reads(user: &mut User, text: &str) -> Result<Element> {
    user.expect(text, SOON, |stanza| body_of(stanza).as_deref() == Some(text)).await
}

fn contains(stanza: &Element, text: &str) -> bool {
    String::from(stanza).contains(text)
}

impl Party {
    async fn new(world: &World, site: Site, service: &str) -> Result<Self> {
        let user = async |name: &str| {
            let mut user = world.user(site, &format!("{name}-{}", service.replace('.', "-"))).await?;
            user.available(SOON).await?;
            anyhow::Ok(user)
        };
        let (anna, ben, carl) = (user("anna").await?, user("ben").await?, user("carl").await?);
        Ok(Self { room: format!("tea@{service}"), anna, ben, carl, said: Vec::new() })
    }

    /// Ben says something, and Anna reads it; returns what she gets.
    async fn says(&mut self, text: &str, more: &str) -> Result<Element> {
        let (room, id) = (&self.room, self.ben.fresh_id());
        self.ben
            .send(&format!("<message type='groupchat' to='{room}' id='{id}'><body>{text}</body>{more}</message>"))
            .await?;
        let own = reads(&mut self.ben, text).await?;
        ensure!(own.attr("id") == Some(&id), "his own message comes back with another id");
        self.said.push(text.to_owned());
        reads(&mut self.anna, text).await
    }

    async fn made_and_named(&mut self) -> Result<()> {
        let own = self.anna.join(&self.room, "Anna", SOON).await?;
        ensure!(has_status(&own, "201"), "it is not said to be new");
        let owner = "http://jabber.org/protocol/muc#owner";
        ask(&mut self.anna, &self.room, "get", &format!("<query xmlns='{owner}'/>")).await?;
        let fields = [
            ("FORM_TYPE", "http://jabber.org/protocol/muc#roomconfig"),
            ("muc#roomconfig_roomname", "Tea party"),
            ("muc#roomconfig_persistentroom", "1"),
        ];
        let fields = fields.map(|(var, value)| format!("<field var='{var}'><value>{value}</value></field>")).concat();
        let form = format!("<query xmlns='{owner}'><x xmlns='jabber:x:data' type='submit'>{fields}</x></query>");
        ask(&mut self.anna, &self.room, "set", &form).await?;
        let info = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        ensure!(contains(&ask(&mut self.ben, &self.room, "get", info).await?, "Tea party"), "its name is not shown");
        Ok(())
    }

    async fn invited_and_declined(&mut self) -> Result<()> {
        let (ben, anna) = (self.ben.bare(), self.anna.bare());
        let message = |what: &str, to: &str, why: &str| {
            format!(
                "<message to='{}'><x xmlns='{MUC_USER}'><{what} to='{to}'><reason>{why}</reason></{what}></x></message>",
                self.room
            )
        };
        self.anna.send(&message("invite", &ben, "there is cake")).await?;
        self.ben.expect("an invitation", SOON, |s| s.name() == "message" && contains(s, "there is cake")).await?;
        self.ben.send(&message("decline", &anna, "no time")).await?;
        self.anna.expect("his answer", SOON, |s| s.name() == "message" && contains(s, "no time")).await.map(drop)
    }

    async fn talked(&mut self) -> Result<()> {
        self.ben.join(&self.room, "Ben", SOON).await?;
        let heard = self.says("Good morning", "").await?;
        ensure!(contains(&heard, "urn:xmpp:sid:0"), "no id by which the archive knows it");
        Ok(())
    }

    async fn reacted(&mut self) -> Result<()> {
        for (n, what) in [
            "<replace xmlns='urn:xmpp:message-correct:0' id='a'/>",
            "<reply xmlns='urn:xmpp:reply:0' id='a'/>",
            "<reactions xmlns='urn:xmpp:reactions:0' id='a'><reaction>☕</reaction></reactions>",
        ]
        .into_iter()
        .enumerate()
        {
            let heard = self.says(&format!("with more {n}"), what).await?;
            ensure!(heard.children().any(|child| what.contains(&child.ns())), "{what} is gone");
        }
        Ok(())
    }

    async fn typed(&mut self) -> Result<()> {
        let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
        self.ben.send(&format!("<message type='groupchat' to='{}'>{typing}</message>", self.room)).await?;
        self.anna.expect("typing", SOON, |stanza| contains(stanza, "composing")).await.map(drop)
    }

    async fn whispered(&mut self) -> Result<()> {
        let (to, own) = (format!("{}/Anna", self.room), format!("<x xmlns='{MUC_USER}'/>"));
        self.ben.send(&format!("<message type='chat' to='{to}'><body>Psst</body>{own}</message>")).await?;
        let heard = reads(&mut self.anna, "Psst").await?;
        ensure!(heard.attr("from") == Some(&format!("{}/Ben", self.room)), "it is not from his nick");
        Ok(())
    }

    async fn has_subject_for_newcomers(&mut self) -> Result<()> {
        self.anna
            .send(&format!("<message type='groupchat' to='{}'><subject>Cake at six</subject></message>", self.room))
            .await?;
        self.ben.expect("the subject", SOON, |stanza| contains(stanza, "Cake at six")).await?;
        self.carl.join(&self.room, "Carl", SOON).await?;
        self.carl.expect("the subject", SOON, |stanza| contains(stanza, "Cake at six")).await.map(drop)
    }

    /// Texts of a page of the archive, and the id of its first message.
    async fn page(&mut self, set: &str) -> Result<(Vec<String>, String)> {
        let id = self.anna.fresh_id();
        let query = format!(
            "<query xmlns='urn:xmpp:mam:2' queryid='{id}'><set xmlns='http://jabber.org/protocol/rsm'>{set}</set></query>"
        );
        let fin = String::from(&ask(&mut self.anna, &self.room.clone(), "set", &query).await?);
        let texts = self.anna.inbox().take().into_iter().filter_map(|arrival| {
            let result = arrival.stanza.get_child("result", "urn:xmpp:mam:2").cloned()?;
            body_of(result.get_child("forwarded", "urn:xmpp:forward:0")?.get_child("message", "jabber:client")?)
        });
        let first = fin.split_once("<first").and_then(|(_, rest)| rest.split_once('>')?.1.split_once('<'));
        Ok((texts.collect(), first.map(|(id, _)| id.to_owned()).unwrap_or_default()))
    }

    /// From the newest message to the oldest, two at a time.
    async fn scrolled_back(&mut self) -> Result<()> {
        self.anna.inbox().take();
        let (mut texts, mut before) = (Vec::new(), String::new());
        for _ in 0..20 {
            let (page, first) = self.page(&format!("<max>2</max><before>{before}</before>")).await?;
            if first.is_empty() {
                break;
            }
            texts.splice(0..0, page);
            before = first;
        }
        ensure!(texts == self.said, "{texts:?} and not {:?}", self.said);
        Ok(())
    }

    /// Whether a text is gone from the archive.
    async fn gone(&mut self, text: &str) -> Result<()> {
        tokio::time::sleep(SHORT).await;
        self.anna.inbox().take();
        let (texts, _) = self.page("<max>50</max><before/>").await?;
        ensure!(!texts.iter().any(|kept| kept == text), "the archive still has it");
        Ok(())
    }

    fn archived(heard: &Element) -> Result<String> {
        let id = heard.get_child("stanza-id", "urn:xmpp:sid:0").and_then(|child| child.attr("id"));
        id.map(str::to_owned).context("it has no id")
    }

    async fn taken_back(&mut self) -> Result<()> {
        let id = Self::archived(&self.says("Oops", "").await?)?;
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
        self.ben.send(&format!("<message type='groupchat' to='{}'>{retract}</message>", self.room)).await?;
        self.gone("Oops").await
    }

    async fn taken_down(&mut self) -> Result<()> {
        let id = Self::archived(&self.says("Buy my pills", "").await?)?;
        // Servers know one or the other version of XEP-0425.
        let (now, before) = (
            format!(
                "<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'><retract xmlns='urn:xmpp:message-retract:1'/></moderate>"
            ),
            format!(
                "<apply-to xmlns='urn:xmpp:fasten:0' id='{id}'><moderate xmlns='urn:xmpp:message-moderate:0'>\
                 <retract xmlns='urn:xmpp:message-retract:0'/></moderate></apply-to>"
            ),
        );
        let room = self.room.clone();
        if ask(&mut self.anna, &room, "set", &now).await.is_err() {
            ask(&mut self.anna, &room, "set", &before).await?;
        }
        self.gone("Buy my pills").await
    }

    async fn has_picture(&mut self) -> Result<()> {
        let (picture, room) = ("<PHOTO><TYPE>image/png</TYPE><BINVAL>YWJj</BINVAL></PHOTO>", self.room.clone());
        ask(&mut self.anna, &room, "set", &format!("<vCard xmlns='vcard-temp'>{picture}</vCard>")).await?;
        let seen = ask(&mut self.ben, &room, "get", "<vCard xmlns='vcard-temp'/>").await?;
        ensure!(contains(&seen, "YWJj"), "others do not see it");
        Ok(())
    }

    async fn told_while_away(&mut self) -> Result<()> {
        let nick = "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#register\
                    </value></field><field var='muc#register_roomnick'><value>Carla</value></field></x>";
        let room = self.room.clone();
        ask(&mut self.carl, &room, "set", &format!("<query xmlns='jabber:iq:register'>{nick}</query>")).await?;
        self.carl.send(&format!("<presence type='unavailable' to='{room}/Carl'/>")).await?;
        tokio::time::sleep(SHORT).await;
        self.carl.inbox().take();
        self.says("Carla, where are you?", "").await?;
        self.carl.expect("a message", SOON, |stanza| contains(stanza, "where are you?")).await.map(drop)
    }

    async fn kicked_and_banned(&mut self) -> Result<()> {
        let room = self.room.clone();
        let change = |item: String| format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
        let kick = "<item nick='Ben' role='none'><reason>Crumbs</reason></item>".to_owned();
        ask(&mut self.anna, &room, "set", &change(kick)).await?;
        let told = self.ben.expect("the kick", SOON, |s| has_status(s, "307")).await?;
        ensure!(contains(&told, "Crumbs"), "he is not told why");
        self.ben.join(&room, "Ben", SOON).await.context("after a kick")?;
        let ban = format!("<item jid='{}' affiliation='outcast'/>", self.ben.bare());
        ask(&mut self.anna, &room, "set", &change(ban)).await?;
        self.ben.expect("the ban", SOON, |s| has_status(s, "301")).await?;
        ensure!(self.ben.join(&room, "Ben", SOON).await.is_err(), "he may come back");
        Ok(())
    }

    async fn renamed(&mut self) -> Result<()> {
        self.anna.send(&format!("<presence to='{}/🦊 Anna'/>", self.room)).await?;
        let answer = |s: &Element| s.name() == "presence" && (has_status(s, "303") || error_of(s).is_some());
        let answer = self.anna.expect("an answer", SOON, answer).await?;
        ensure!(error_of(&answer).is_none(), "{}", String::from(&answer));
        Ok(())
    }

    /// Everything, in order: one line for each thing that people do.
    async fn tries(&mut self) -> Vec<(&'static str, Result<()>)> {
        vec![
            ("make a room, and give it a name", self.made_and_named().await),
            ("invite somebody, who declines with a reason", self.invited_and_declined().await),
            ("talk", self.talked().await),
            ("correct, reply, react", self.reacted().await),
            ("see who types", self.typed().await),
            ("send a private message", self.whispered().await),
            ("see the subject when one comes in", self.has_subject_for_newcomers().await),
            ("scroll back to the first message; typing is not kept", self.scrolled_back().await),
            ("take back what one has said", self.taken_back().await),
            ("take down what others have said", self.taken_down().await),
            ("give the room a picture", self.has_picture().await),
            ("be told when one is mentioned and not in the room", self.told_while_away().await),
            ("kick with a reason, and ban", self.kicked_and_banned().await),
            ("be called 🦊 Anna from now on", self.renamed().await),
        ]
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_of_warren_do_all_that_the_servers_own_rooms_do() {
    compared().await.unwrap();
}

async fn compared() -> Result<()> {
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
        columns.push(Party::new(&world, site, service).await?.tries().await);
    }
    let mut table = format!("{:56}", "what people do");
    for (name, ..) in services {
        let _ = write!(table, "{name:18}");
    }
    let (mut reasons, mut worse) = (String::new(), Vec::new());
    for line in 0..columns[0].len() {
        let (what, _) = columns[0][line];
        let _ = write!(table, "\n{what:56}");
        for (column, (name, ..)) in columns.iter().zip(services) {
            let answer = if let Err(why) = &column[line].1 {
                let _ = write!(reasons, "\n{name}: {what}: {why:#}");
                "no"
            } else {
                "yes"
            };
            let _ = write!(table, "{answer:18}");
        }
        for pair in columns.chunks(2) {
            if pair[0][line].1.is_err() && pair[1][line].1.is_ok() {
                worse.push(what);
            }
        }
    }
    warren_testkit::figure!("{table}\n{reasons}");
    for node in &mut nodes {
        node.stop().await?;
    }
    world.stop().await?;
    ensure!(worse.is_empty(), "only the servers' own rooms do this: {worse:?}");
    Ok(())
}
