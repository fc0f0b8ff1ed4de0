//! Tests the scenario parser, and checks with stub harnesses that the runner fails a scenario on any mismatch.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use minidom::Element;

use super::*;

mod matching;
mod peer_faults;

const ROOM: &str = "rabbithole@rooms.wonderland.lit";

fn parse(text: &str) -> Result<Scenario, String> {
    Scenario::parse(Path::new("t.story"), text).map_err(|e| e.to_string())
}

fn el(xml: &str) -> Element {
    format!("<s xmlns='jabber:client'>{xml}</s>").parse::<Element>().unwrap().children().next().unwrap().clone()
}

/// A stub room that broadcasts each message with a stanza-id to its occupants, in join order. `tweak` modifies its
/// output.
struct StubRoom {
    occupants: Vec<(String, String)>,
    observed: Vec<Observation>,
    ids: u32,
    tweak: fn(Vec<Observation>) -> Vec<Observation>,
}

fn unchanged(observed: Vec<Observation>) -> Vec<Observation> {
    observed
}

impl StubRoom {
    fn new(tweak: fn(Vec<Observation>) -> Vec<Observation>) -> Self {
        Self { occupants: Vec::new(), observed: Vec::new(), ids: 0, tweak }
    }

    fn deliver(&mut self, user: &str, xml: &str) {
        self.observed.push(Observation { point: ObservationPoint::User(user.into()), stanza: el(xml) });
    }
}

impl Harness for StubRoom {
    fn send(&mut self, actor: &str, stanza: &Element) -> anyhow::Result<()> {
        let to = stanza.attr("to").unwrap_or_default().to_owned();
        if stanza.name() == "presence" {
            let nick = to.split_once('/').map_or("", |(_, nick)| nick).to_owned();
            self.occupants.push((actor.to_owned(), nick));
            self.deliver(actor, &format!("<presence from='{to}'/>"));
            self.deliver(actor, &format!("<message from='{ROOM}' type='groupchat'><subject/></message>"));
        } else {
            self.ids += 1;
            let nick = self.occupants.iter().find(|(user, _)| user == actor).map(|(_, nick)| nick.clone()).unwrap();
            let body = stanza.get_child("body", "jabber:client").map_or_default(Element::text);
            for (user, _) in self.occupants.clone() {
                let xml = format!(
                    "<message type='groupchat' from='{ROOM}/{nick}' id='{}'><body>{body}</body>\
                     <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='i{}'/></message>",
                    stanza.attr("id").unwrap(),
                    self.ids
                );
                self.deliver(&user, &xml);
            }
        }
        Ok(())
    }

    fn collect(&mut self, _: Until<'_>) -> anyhow::Result<Vec<Observation>> {
        Ok((self.tweak)(std::mem::take(&mut self.observed)))
    }

    fn advance(&mut self, _: Duration) -> anyhow::Result<()> {
        Ok(())
    }

    fn fault(&mut self, fault: &Fault) -> anyhow::Result<()> {
        anyhow::bail!("cannot {fault:?}")
    }
}

const HEAD: &str = "# XEP-0045 7.4: a message\n\
    site wonderland rooms.wonderland.lit\n\
    user alice alice@wonderland.lit/rabbit\n\
    user hatter hatter@wonderland.lit/tea\n\
    alice joins rabbithole@rooms.wonderland.lit as Alice\n\
    hatter joins rabbithole@rooms.wonderland.lit as Hatter\n";

const SEND: &str =
    "alice sends\n  <message type='groupchat' to='rabbithole@rooms.wonderland.lit' id='m1'><body>Hi</body></message>\n";

fn expect_message(user: &str, id: &str) -> String {
    format!(
        "{user} receives\n  <message type='groupchat' from='rabbithole@rooms.wonderland.lit/Alice' id='m1'>\n    \
         <stanza-id xmlns='urn:xmpp:sid:0' by='rabbithole@rooms.wonderland.lit' id='{id}'/><body>Hi</body></message>\n"
    )
}

fn run_text(text: &str, tweak: fn(Vec<Observation>) -> Vec<Observation>) -> Result<(), String> {
    run(&parse(text)?, &mut StubRoom::new(tweak), Level::Core).map_err(|e| e.to_string())
}

fn assert_fails(text: &str, tweak: fn(Vec<Observation>) -> Vec<Observation>, reason: &str) {
    let failure = run_text(text, tweak).expect_err("the scenario should fail");
    assert!(failure.contains(reason), "{failure}");
}

#[test]
fn matching_scenario_passes() {
    run_text(
        &format!("{HEAD}{SEND}{}{}", expect_message("alice", "{one}"), expect_message("hatter", "{one}")),
        unchanged,
    )
    .unwrap();
}

#[test]
fn unexpected_stanza_fails() {
    assert_fails(
        &format!("{HEAD}{SEND}{}", expect_message("alice", "{one}")),
        unchanged,
        "at the end of the scenario:\nhatter receives",
    );
    assert_fails(
        &format!("{HEAD}{SEND}{}alice leaves {ROOM}\n", expect_message("alice", "{one}")),
        unchanged,
        "unexpected stanzas",
    );
    let scenario = format!("{HEAD}{SEND}{}{SEND}", expect_message("alice", "{one}"));
    assert_fails(&scenario, unchanged, "t.story:12: XEP-0045 7.4: a message\nunexpected stanzas before this line:");
    assert_fails(
        &format!("{HEAD}{SEND}{}hatter receives nothing\n", expect_message("alice", "{one}")),
        unchanged,
        "nothing, but observed",
    );
    // A duplicate delivery is also unexpected.
    let twice = |observed: Vec<Observation>| observed.into_iter().flat_map(|item| [item.clone(), item]).collect();
    assert_fails(
        &format!("{HEAD}{SEND}{}{}", expect_message("alice", "{one}"), expect_message("hatter", "{one}")),
        twice,
        "unexpected stanzas",
    );
}

#[test]
fn unexpected_child_fails() {
    let leak = |mut observed: Vec<Observation>| {
        for observation in &mut observed {
            observation
                .stanza
                .append_child(el("<fmuc xmlns='http://isode.com/protocol/fmuc' from='alice@wonderland.lit/rabbit'/>"));
        }
        observed
    };
    let scenario = format!("{HEAD}{SEND}{}{}", expect_message("alice", "{one}"), expect_message("hatter", "{one}"));
    assert_fails(&scenario, leak, "unexpected: message/fmuc: <fmuc xmlns='http://isode.com/protocol/fmuc' from='alice");
}

#[test]
fn a_wrong_order_fails() {
    let reversed = |mut observed: Vec<Observation>| {
        if observed.iter().filter(|observation| observation.stanza.has_child("body", "jabber:client")).count() > 2 {
            observed.reverse();
        }
        observed
    };
    let second = |text: &str| text.replace("m1", "m2").replace("{one}", "{two}");
    let scenario = format!(
        "{HEAD}{SEND}{}{}{}{}{}",
        second(SEND),
        expect_message("alice", "{one}"),
        second(&expect_message("alice", "{one}")),
        expect_message("hatter", "{one}"),
        second(&expect_message("hatter", "{one}"))
    );
    run_text(&scenario, unchanged).unwrap();
    assert_fails(&scenario, reversed, "The expected stanza follows 1 later");
}

#[test]
fn a_wrong_attribute_fails() {
    let scenario = format!("{HEAD}{SEND}{}{}", expect_message("alice", "{one}"), expect_message("hatter", "{two}"));
    assert_fails(&scenario, unchanged, "which is already {one}");
    let scenario = format!("{HEAD}{SEND}{}{}", expect_message("alice", "{one}"), expect_message("hatter", "{one}"))
        .replace("/Alice' id", "/Eve' id");
    assert_fails(
        &scenario,
        unchanged,
        "message: from 'rabbithole@rooms.wonderland.lit/Alice' instead of 'rabbithole@rooms.wonderland.lit/Eve'",
    );
    let scenario = format!("{HEAD}{SEND}{}{}", expect_message("alice", "{one}"), expect_message("hatter", "{one}"))
        .replace(" by='", " bi='");
    assert_fails(&scenario, unchanged, "no attribute bi");
}

#[test]
fn missing_stanza_or_refused_join_fails() {
    let none = |observed: Vec<Observation>| {
        observed.into_iter().filter(|s| !s.stanza.has_child("body", "jabber:client")).collect()
    };
    assert_fails(&format!("{HEAD}{SEND}{}", expect_message("alice", "{one}")), none, "but nothing was observed");
    assert_fails(HEAD, |_| Vec::new(), "alice received no response");
    let refused = |mut observed: Vec<Observation>| {
        observed.retain(|observation| observation.stanza.name() == "presence");
        for observation in &mut observed {
            observation.stanza = el(
                "<presence type='error' from='rabbithole@rooms.wonderland.lit/Alice'><error type='auth'/></presence>",
            );
        }
        observed
    };
    assert_fails(HEAD, refused, "alice's join was refused");
}

#[test]
fn unsupported_fault_fails() {
    assert_fails(&format!("{HEAD}crash wonderland\n"), unchanged, "cannot Crash");
}

/// A harness that responds to each send with the next group of stanzas in `responses`.
struct ScriptedHarness {
    responses: std::collections::VecDeque<Vec<(ObservationPoint, &'static str)>>,
    observed: Vec<Observation>,
    wires: bool,
}

impl Harness for ScriptedHarness {
    fn send(&mut self, _: &str, _: &Element) -> anyhow::Result<()> {
        let responses = self.responses.pop_front().unwrap_or_default();
        self.observed.extend(responses.into_iter().map(|(point, xml)| Observation { point, stanza: el(xml) }));
        Ok(())
    }

    fn collect(&mut self, _: Until<'_>) -> anyhow::Result<Vec<Observation>> {
        let wires = self.wires;
        Ok(self
            .observed
            .drain(..)
            .filter(|observation| wires || !matches!(observation.point, ObservationPoint::Wire { .. }))
            .collect())
    }

    fn advance(&mut self, _: Duration) -> anyhow::Result<()> {
        Ok(())
    }

    fn fault(&mut self, _: &Fault) -> anyhow::Result<()> {
        Ok(())
    }

    fn observes_wires(&self) -> bool {
        self.wires
    }
}

#[test]
fn traffic_between_sites_and_to_peers_is_checked() {
    const HEAD: &str = "# XEP-0289 5: x\nsite a r.a\nsite b r.b\npeer p p@r.c\nuser u u@a/1\n";
    let wire = |from: &str, to: &str| ObservationPoint::Wire { from: from.into(), to: to.into() };
    let ack = "<presence from='x@r.a' to='y@r.b'><fmuc xmlns='http://isode.com/protocol/fmuc'><s xmlns='urn:warren:fmuc:0'/></fmuc></presence>";
    let run_steps = |text: &str, wires: bool| {
        let responses = vec![
            (wire("a", "b"), ack),
            (wire("a", "b"), "<message from='x@r.a' to='y@r.b' id='1'/>"),
            (wire("a", "b"), ack),
            (ObservationPoint::Peer("p".into()), "<message from='x@r.a' to='p@r.c' id='2'/>"),
        ];
        let mut harness = ScriptedHarness { responses: [responses].into(), observed: Vec::new(), wires };
        run(&parse(&format!("{HEAD}{text}")).unwrap(), &mut harness, Level::Node).map_err(|e| e.to_string())
    };
    let send = "u sends\n  <message to='x@r.a'/>\n";
    let expectations =
        "a sends b\n  <message from='x@r.a' to='y@r.b'/>\np receives\n  <message from='x@r.a' to='p@r.c' id='2'/>\n";
    let rest = "b sends nothing\na sends nothing\nu receives nothing\n";
    // A scenario may omit acknowledgements between sites, and may list the expectations of different recipients in any
    // order.
    run_steps(&format!("{send}{expectations}{rest}"), true).unwrap();
    let other = expectations.split_inclusive("/>\n").collect::<Vec<_>>();
    run_steps(&format!("{send}{}{}{rest}", other[1], other[0]), true).unwrap();
    // `to` may be omitted only on stanzas that a user receives.
    let error = run_steps(&format!("{send}{}", expectations.replace(" to='y@r.b'", "")), true).unwrap_err();
    assert!(error.contains("unexpected: message: to='y@r.b'"), "{error}");
    // An unlisted stanza between two sites fails the scenario, unless the sites are `unwatched` or the harness cannot
    // observe traffic between sites.
    let error = run_steps(&format!("{send}{}", other[1]), true).unwrap_err();
    assert!(error.contains("at the end of the scenario:\na sends b\n<message"), "{error}");
    run_steps(&format!("unwatched b a\n{send}{}", other[1]), true).unwrap();
    run_steps(&format!("{send}{expectations}"), false).unwrap();
    let error = run_steps(&format!("{send}{}", other[0]), false).unwrap_err();
    assert!(error.contains("p receives\n<message"), "{error}");
    // A scenario may list several actions first and their expectations afterwards. `swallow` discards the stanzas that
    // no expectation has matched.
    run_steps(&format!("{send}time 1s\ncut a b\n{expectations}heal a b\n"), true).unwrap();
    run_steps(&format!("{send}swallow\n{rest}"), true).unwrap();
    let error = run_steps(&format!("{send}a sends nothing\n"), true).unwrap_err();
    assert!(error.contains("a sends b nothing, but observed:"), "{error}");
}

#[test]
fn leave_requires_a_prior_join_and_a_response() {
    let leave = format!("alice leaves {ROOM}\n");
    assert_fails(&format!("{HEAD}{leave}"), unchanged, "alice received no response");
    assert_fails(
        &HEAD.replace("alice joins rabbithole@rooms.wonderland.lit as Alice\n", &leave),
        unchanged,
        "alice is not in",
    );
}

#[test]
fn report_counts_run_skipped_and_failed_scenarios() {
    let text = format!("{HEAD}{SEND}{}{}", expect_message("alice", "{one}"), expect_message("hatter", "{one}"));
    let real = text.replacen("site", "level real\nsite", 1);
    let scenarios = [parse(&text).unwrap(), parse(&real).unwrap(), parse(HEAD).unwrap()];
    let report = run_all(&scenarios, Level::Core, |_| Ok(StubRoom::new(unchanged)));
    assert_eq!(report.to_string(), "level core: 2 scenarios, 0 failed (XEP-0045: 2); 1 skipped");
    report.check(&scenarios);
    let partial = run_all(&scenarios[..1], Level::Core, |_| Ok(StubRoom::new(unchanged)));
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| partial.check(&scenarios))).is_err());
    let report = run_all(&scenarios, Level::Core, |_| -> anyhow::Result<StubRoom> { anyhow::bail!("no room") });
    assert_eq!(report.failures.len(), 2);
    assert!(report.failures[0].to_string().contains("harness setup failed: no room"));
}

#[test]
fn errors_name_file_and_line() {
    let assert_error = |text: &str, error: &str| assert_eq!(parse(text).expect_err(text), error);
    assert_error("", "t.story:1: the file is empty");
    assert_error("site a b.c\n", "t.story:1: the first line must be `# XEP-nnnn <section>: <summary>`");
    assert_error("# XEP-0045: x\n", "t.story:1: the first line must be `# XEP-nnnn <section>: <summary>`");
    assert_error("# XEP-45 7.1: x\n", "t.story:1: the first line must be `# XEP-nnnn <section>: <summary>`");
    assert_error("# XEP-0045 7.1: x\n", "t.story:1: the scenario declares no site");
    assert_error("# XEP-0045 7.1: x\n  <a/>\n", "t.story:2: indented line without a preceding statement");
    let tail = |tail: &str, error: &str| assert_error(&format!("{HEAD}{tail}\n"), &format!("t.story:7: {error}"));
    tail("dance", "unknown statement: dance");
    tail("eve joins rabbithole@rooms.wonderland.lit as Eve", "eve is not declared as a user");
    tail("alice joins den@talk.denmark.lit as A", "no site serves talk.denmark.lit");
    tail("user eve eve@x.lit/e", "declarations must precede the first step");
    tail("alice sends", "expected an indented stanza after this statement");
    tail("swallow\n  <message to='a@b'/>", "this statement takes no stanzas");
    tail("alice sends\n  <message to='a@b' from='c@d'/>", "a user's stanza must omit `from`, which the server sets");
    tail("alice receives\n  <iq type='result'/>", "an iq needs an `id`");
    tail("alice receives\n  <r/>", "<r/> is not a stanza");
    tail("wonderland receives\n  <message/>", "a site cannot use `receives`; write `SITE sends SITE`");
    tail("time 5", "5 is not a duration (ms, s, m, h)");
    assert!(parse(&format!("{HEAD}alice sends\n  <message>\n")).unwrap_err().starts_with("t.story:7: invalid XML:"));
    let twice = HEAD.replacen("user hatter", "user alice", 1);
    assert_error(&twice, "t.story:4: alice is declared twice");
    let other = HEAD.replacen("user alice", "room den@rooms.wonderland.lit\nuser alice", 1);
    assert_error(&other, "t.story:6: rabbithole@rooms.wonderland.lit has no `room` line");
}

#[test]
fn declarations_are_parsed_into_the_topology() {
    let scenario = parse(
        "# XEP-0289 5.2, listing 6: a user speaks\n\
         level core real\n\
         site wonderland rooms.wonderland.lit\n\
         site denmark talk.denmark.lit home=denmark.lit,norway.lit uplink elsinore -> rabbithole@rooms.wonderland.lit\n\
         room elsinore@talk.denmark.lit moderated title='The castle' owner=hamlet@denmark.lit,horatio@denmark.lit max=3 history-age=1h\n\
         peer tower tower@rooms.verona.lit\n\
         user hamlet hamlet@denmark.lit/castle\n\
         user home hamlet@denmark.lit\n\
         deny wonderland <- tower\n\
         allow wonderland <- denmark vouch=any rooms=rabbithole ack=1s\n\
         unwatched wonderland denmark\n\
         # a remark\n\
         hamlet joins elsinore@talk.denmark.lit as Hamlet the Dane password=x\n\
         time 61s\n\
         lose next wonderland tower\n\
         denmark sends nothing\n\
         home receives nothing\n",
    )
    .unwrap();
    assert_eq!((scenario.xep, scenario.section.as_str()), (289, "5.2, listing 6"));
    assert_eq!(scenario.levels, BTreeSet::from([Level::Core, Level::Real]));
    let [wonderland, denmark] = &scenario.topology.sites[..] else { panic!() };
    assert_eq!(wonderland.home, BTreeSet::from(["wonderland.lit".into()]));
    assert_eq!(denmark.home, BTreeSet::from(["denmark.lit".into(), "norway.lit".into()]));
    let allowed_peers = |site: &SiteDecl| -> BTreeMap<String, String> {
        site.allow_list
            .iter()
            .map(|g| (g.config.domain.to_string(), format!("{:?} {:?}", g.config.vouch, g.config.rooms)))
            .collect()
    };
    assert_eq!(
        allowed_peers(wonderland),
        BTreeMap::from([("talk.denmark.lit".into(), "Any Only({\"rabbithole\"})".into())])
    );
    assert_eq!(wonderland.allow_list[0].config.timers.ack_timeout, Duration::from_secs(1));
    assert_eq!(allowed_peers(denmark).keys().collect::<Vec<_>>(), ["rooms.verona.lit", "rooms.wonderland.lit"]);
    let room = &denmark.rooms[0].config;
    assert!(
        room.moderated && room.title == "The castle" && room.affiliations.len() == 2 && room.max_occupants == Some(3)
    );
    let uplink = room.federation.as_ref().unwrap().uplink.as_ref().unwrap();
    assert_eq!(uplink.room.to_string(), ROOM);
    // Wonderland has no rooms, because neither a `room` statement nor a `joins` step names one.
    assert!(wonderland.rooms.is_empty());
    let point = |to: &str| {
        scenario.topology.observation_point(denmark, &jid::Jid::new(to).unwrap()).map(|point| point.to_string())
    };
    assert_eq!(point("hamlet@denmark.lit/castle").as_deref(), Some("hamlet receives"));
    assert_eq!(point("hamlet@denmark.lit").as_deref(), Some("home receives"));
    assert_eq!(point("hamlet@denmark.lit/other"), None);
    assert_eq!(point("tower@rooms.verona.lit/Juliet").as_deref(), Some("tower receives"));
    assert_eq!(point("rabbithole@rooms.wonderland.lit").as_deref(), Some("denmark sends wonderland"));
    assert_eq!(point("elsinore@talk.denmark.lit"), None);
    let StepKind::Join { nick, password, .. } = &scenario.steps[0].kind else { panic!() };
    assert_eq!((nick.as_str(), password.as_deref()), ("Hamlet the Dane", Some("x")));
    assert_eq!(scenario.steps.len(), 5);
}

#[test]
fn whitespace_between_elements_is_not_sent() {
    let scenario = parse(&format!(
        "{HEAD}alice sends\n  <message to='a@b'>\n    <body> a\n b </body>\n    <x><y/>\n </x>\n  </message>\n"
    ));
    let StepKind::Send { stanzas, .. } = &scenario.unwrap().steps[2].kind else { panic!() };
    let expected = "<message xmlns='jabber:client' to='a@b'><body> a\n b </body><x><y/></x></message>";
    assert_eq!(String::from(&stanzas[0]), expected);
}

/// Checks the files in `tests/stories`. Each must parse and contain an expectation, and those that run against real
/// servers may use only features that work there. Together, they must cover every example listing of XEP-0289.
#[test]
fn repository_scenarios_are_valid() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories");
    let scenarios = load(&dir).unwrap();
    let count = |level| scenarios.iter().filter(|scenario| scenario.levels.contains(&level)).count();
    assert!(scenarios.len() >= 70, "{} scenarios", scenarios.len());
    assert!(count(Level::Core) >= 70 && count(Level::Node) >= 60 && count(Level::Real) >= 10);
    for scenario in &scenarios {
        let file = scenario.file.display();
        let is_expectation = |step: &Step| {
            matches!(
                step.kind,
                StepKind::Expect { .. } | StepKind::ExpectNothing { .. } | StepKind::ExpectNotice { .. }
            )
        };
        assert!(scenario.steps.iter().any(is_expectation), "{file} has no expectation");
        if scenario.levels.contains(&Level::Real) {
            let domains = ["rooms.wonderland.lit", "talk.denmark.lit"];
            assert!(
                scenario.topology.sites.iter().all(|site| domains.contains(&&*site.domain)),
                "{file}: unsupported site at level real"
            );
            let is_supported = |user: &UserDecl| {
                user.jid.resource().is_some() && ["wonderland.lit", "denmark.lit"].contains(&user.jid.domain().as_str())
            };
            assert!(
                scenario.topology.users.iter().all(is_supported) && scenario.topology.peers.is_empty(),
                "{file}: unsupported user or peer at level real"
            );
            let is_fault_or_time = |step: &Step| matches!(step.kind, StepKind::Fault(_) | StepKind::Advance(_));
            assert!(
                !scenario.steps.iter().any(is_fault_or_time),
                "{file}: level real supports neither faults nor `time`"
            );
        }
    }
    for listing in 1..=11 {
        let covers_listing = |scenario: &&Scenario| {
            let listings = scenario.section.split_once("listing").map(|(_, rest)| rest.trim_start_matches('s'));
            scenario.xep == 289 && listings.is_some_and(|rest| rest.split([',', ' ']).any(|n| n == listing.to_string()))
        };
        assert!(
            scenarios.iter().any(|scenario| covers_listing(&scenario)),
            "no scenario covers listing {listing} of XEP-0289"
        );
    }
}
