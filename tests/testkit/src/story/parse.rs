//! The parser for `.story` files.

mod topology;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jid::{BareJid, Jid};
use minidom::Element;
use warren_model::OutagePolicy;

use super::harness::{Fault, Level, ObservationPoint};
use super::script::{ParseError, PeerDecl, Scenario, Step, StepKind, Topology, UserDecl};

/// Loads all scenarios under `dir`, sorted by path. A scenario whose title names XEP-0045, for example, must be in a
/// directory called `xep-0045`.
pub fn load(dir: &Path) -> anyhow::Result<Vec<Scenario>> {
    let mut files = Vec::new();
    find_scenario_files(dir, &mut files)?;
    files.sort();
    let mut scenarios = Vec::with_capacity(files.len());
    for file in files {
        let scenario = Scenario::parse(&file, &std::fs::read_to_string(&file)?)?;
        let folder = file.parent().and_then(Path::file_name).unwrap_or_default();
        if folder.to_str() != Some(&format!("xep-{:04}", scenario.xep)) {
            anyhow::bail!(
                "{}:1: the title names XEP-{:04}, but the file is in another directory",
                file.display(),
                scenario.xep
            );
        }
        scenarios.push(scenario);
    }
    Ok(scenarios)
}

fn find_scenario_files(dir: &Path, files: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            find_scenario_files(&path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "story") {
            files.push(path);
        } else if path.extension().is_none_or(|extension| extension != "md" && extension != "txt") {
            anyhow::bail!("{} would never run: scenario files end in .story", path.display());
        }
    }
    Ok(())
}

impl Scenario {
    /// Parses a scenario. `file` is used only in messages.
    pub fn parse(file: &Path, text: &str) -> Result<Self, ParseError> {
        let mut parser = Parser::default();
        parser.read(text).map_err(|(line, message)| ParseError { file: file.to_owned(), line, message })?;
        let finish = |(line, message)| ParseError { file: file.to_owned(), line, message };
        parser.finish(file).map_err(finish)
    }
}

/// On failure, holds the line number and the message.
type LineResult<T> = Result<T, (usize, String)>;

#[derive(Default)]
struct Parser {
    title: Option<(String, u16, String)>,
    levels: Option<BTreeSet<Level>>,
    requires_declared_rooms: bool,
    requires_normal_link: bool,
    scene: Topology,
    names: BTreeMap<String, NameKind>,
    /// The federation links, in each of which one room joins a room on another site (XEP-0289). Each entry holds the
    /// line number, the joining room and the joined room.
    uplinks: Vec<(usize, BareJid, BareJid)>,
    /// The domains whose rooms federate in `PrimaryReplica` mode, in which the joined room orders all messages. The
    /// value sets what a joining room does with its users' messages while the joined room is unreachable.
    replicas: BTreeMap<String, OutagePolicy>,
    /// The domains whose rooms stay federated even while they have no local occupants.
    always_join: BTreeSet<String>,
    /// Whether every site lets its peers read its whole archives (`sharesArchive`).
    shared_archive: bool,
    /// The `allow` and `deny` statements: the line number, the site, the peer, and the settings (`None` for `deny`).
    allow_rules: Vec<(usize, String, String, Option<Vec<String>>)>,
    /// The domains on which users create rooms by joining them. Only rooms with a `room` statement exist there in
    /// advance.
    user_created_domains: BTreeSet<String>,
    steps: Vec<Step>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum NameKind {
    Site,
    User,
    Peer,
}

/// A statement with the XML that is indented below it.
struct Statement<'a> {
    line: usize,
    text: &'a str,
    xml: String,
}

impl Parser {
    fn read(&mut self, text: &str) -> LineResult<()> {
        let mut statements: Vec<Statement<'_>> = Vec::new();
        for (line, raw) in text.lines().enumerate().map(|(i, raw)| (i + 1, raw.trim_end())) {
            if line == 1 {
                self.title = Some(parse_title(raw).map_err(|message| (line, message))?);
            }
            let indented = raw.starts_with([' ', '\t']);
            if raw.trim_start().starts_with('#') {
                continue;
            }
            if raw.is_empty() || indented {
                match statements.last_mut() {
                    Some(last) => {
                        last.xml.push_str(raw);
                        last.xml.push('\n');
                    }
                    None if raw.is_empty() => {}
                    None => return Err((line, "indented line without a preceding statement".into())),
                }
            } else {
                statements.push(Statement { line, text: raw, xml: String::new() });
            }
        }
        if self.title.is_none() {
            return Err((1, "the file is empty".into()));
        }
        for statement in &statements {
            self.statement(statement).map_err(|message| (statement.line, message))?;
        }
        Ok(())
    }

    fn statement(&mut self, statement: &Statement<'_>) -> Result<(), String> {
        let words = split_words(statement.text)?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let is_declaration = matches!(
            words[0],
            "site" | "room" | "user" | "peer" | "allow" | "deny" | "level" | "requires" | "unwatched"
        );
        if is_declaration && !self.steps.is_empty() {
            return Err("declarations must precede the first step".into());
        }
        let stanzas = parse_stanzas(&statement.xml)?;
        let takes_xml =
            matches!(*words, [_, "sends" | "receives"] | [_, "sends", _]) && *words.last().unwrap_or(&"") != "nothing";
        if stanzas.is_empty() && takes_xml {
            return Err("expected an indented stanza after this statement".into());
        }
        if !stanzas.is_empty() && !takes_xml {
            return Err("this statement takes no stanzas".into());
        }
        let kind = match *words {
            ["site", name, domain, ref rest @ ..] => return self.site(statement.line, name, domain, rest),
            ["room", room, ref settings @ ..] => return self.room(statement.line, room, settings),
            ["user", name, jid] => {
                self.declare_name(name, NameKind::User)?;
                let jid = Jid::new(jid).map_err(|e| format!("{jid}: {e}"))?;
                self.scene.users.push(UserDecl { name: name.into(), jid });
                return Ok(());
            }
            ["peer", name, jid, ref settings @ ..] => {
                self.declare_name(name, NameKind::Peer)?;
                let jid = parse_bare_jid(jid)?;
                let mut home = BTreeSet::from([parent_domain(jid.domain().as_str())]);
                for setting in settings {
                    match setting.split_once('=') {
                        Some(("home", list)) => home = parse_domains(list),
                        _ => return Err(format!("unknown setting {setting}")),
                    }
                }
                self.scene.peers.push(PeerDecl { name: name.into(), jid, home });
                return Ok(());
            }
            ["allow", site, "<-", participant, ref settings @ ..] => {
                self.require_kind(site, NameKind::Site)?;
                let settings = settings.iter().map(ToString::to_string).collect();
                self.allow_rules.push((statement.line, site.into(), participant.into(), Some(settings)));
                return Ok(());
            }
            ["deny", site, "<-", participant] => {
                self.require_kind(site, NameKind::Site)?;
                self.allow_rules.push((statement.line, site.into(), participant.into(), None));
                return Ok(());
            }
            ["level", ref levels @ ..] if !levels.is_empty() && self.levels.is_none() => {
                let parsed: Option<BTreeSet<Level>> = levels.iter().map(|level| Level::parse(level)).collect();
                self.levels = Some(parsed.ok_or("a level must be core, node or real")?);
                return Ok(());
            }
            ["requires", "declared-rooms"] => {
                self.requires_declared_rooms = true;
                return Ok(());
            }
            ["requires", "normal-link"] => {
                self.requires_normal_link = true;
                return Ok(());
            }
            ["unwatched", a, b] => {
                self.require_kind(a, NameKind::Site)?;
                self.require_kind(b, NameKind::Site)?;
                self.scene.unwatched.insert((a.into(), b.into()));
                self.scene.unwatched.insert((b.into(), a.into()));
                return Ok(());
            }
            [user, "joins", room, "as", ref nick @ ..] if !nick.is_empty() => {
                self.require_kind(user, NameKind::User)?;
                let (password, nick) = match nick.last().and_then(|last| last.strip_prefix("password=")) {
                    Some(password) => (Some(password.to_owned()), &nick[..nick.len() - 1]),
                    None => (None, nick),
                };
                StepKind::Join { user: user.into(), room: parse_bare_jid(room)?, nick: nick.join(" "), password }
            }
            [user, "leaves", room] => {
                self.require_kind(user, NameKind::User)?;
                StepKind::Leave { user: user.into(), room: parse_bare_jid(room)? }
            }
            [actor, "sends", "nothing"] => {
                self.require_kind(actor, NameKind::Site)?;
                let others = self.scene.sites.iter().filter(|site| site.name != actor);
                let points =
                    others.map(|to| ObservationPoint::Wire { from: actor.into(), to: to.name.clone() }).collect();
                StepKind::ExpectNothing { points }
            }
            [from, "sends", to, "nothing"] => {
                self.require_kind(from, NameKind::Site)?;
                self.require_kind(to, NameKind::Site)?;
                StepKind::ExpectNothing { points: vec![ObservationPoint::Wire { from: from.into(), to: to.into() }] }
            }
            [actor, "sends"] => {
                let actor_kind = *self.names.get(actor).ok_or_else(|| format!("{actor} is not declared"))?;
                for stanza in &stanzas {
                    check_sendable(stanza, actor_kind)?;
                }
                StepKind::Send { actor: actor.into(), stanzas }
            }
            [from, "sends", to] => {
                self.require_kind(from, NameKind::Site)?;
                self.require_kind(to, NameKind::Site)?;
                StepKind::Expect { point: ObservationPoint::Wire { from: from.into(), to: to.into() }, stanzas }
            }
            [participant, "receives", "nothing"] => {
                StepKind::ExpectNothing { points: vec![self.receiver(participant)?] }
            }
            [participant, "receives"] => StepKind::Expect { point: self.receiver(participant)?, stanzas },
            [user, "is", "told", text] => {
                let user = self.require_kind(user, NameKind::User)?;
                StepKind::ExpectNotice { user, text: (text != "nothing").then(|| text.to_owned()) }
            }
            ["vouch", site, "<-", peer, domains] => {
                let (site, domains) = (self.require_kind(site, NameKind::Site)?, parse_domains(domains));
                StepKind::Fault(Fault::Vouch(site, peer.into(), domains.into_iter().collect()))
            }
            ["time", span] => StepKind::Advance(parse_duration(span)?),
            ["cut", a, b] => self.network_fault(Fault::Cut, a, b)?,
            ["heal", a, b] => self.network_fault(Fault::Heal, a, b)?,
            ["probe", a, b] => self.network_fault(Fault::Probe, a, b)?,
            ["lose", "next", a, b] => self.network_fault(Fault::LoseNext, a, b)?,
            ["crash", site] => StepKind::Fault(Fault::Crash(self.require_kind(site, NameKind::Site)?)),
            ["restart", site] => StepKind::Fault(Fault::Restart(self.require_kind(site, NameKind::Site)?)),
            ["clock", site, "ahead", span] => {
                let ahead = u64::try_from(parse_duration(span)?.as_millis()).map_err(|error| error.to_string())?;
                StepKind::Fault(Fault::Clock(self.require_kind(site, NameKind::Site)?, ahead))
            }
            ["maintain", site, span] => {
                StepKind::Fault(Fault::Maintain(self.require_kind(site, NameKind::Site)?, parse_duration(span)?))
            }
            ["destroy", room] => StepKind::Fault(Fault::Destroy(parse_bare_jid(room)?)),
            ["declare", room] => StepKind::Fault(Fault::Declare(parse_bare_jid(room)?)),
            ["swallow"] => StepKind::Swallow,
            _ => return Err(format!("unknown statement: {}", statement.text)),
        };
        self.steps.push(Step { line: statement.line, kind });
        Ok(())
    }

    fn declare_name(&mut self, name: &str, kind: NameKind) -> Result<(), String> {
        match self.names.insert(name.to_owned(), kind) {
            None => Ok(()),
            Some(_) => Err(format!("{name} is declared twice")),
        }
    }

    fn require_kind(&self, name: &str, kind: NameKind) -> Result<String, String> {
        if self.names.get(name) == Some(&kind) {
            return Ok(name.to_owned());
        }
        let kind = match kind {
            NameKind::Site => "a site",
            NameKind::User => "a user",
            NameKind::Peer => "a peer",
        };
        Err(format!("{name} is not declared as {kind}"))
    }

    /// Builds a network fault between a site and either another site or a peer (a remote room that the scenario
    /// scripts). Any other pair is an error, because no stanzas pass between its two ends.
    fn network_fault(&self, fault: fn(String, String) -> Fault, a: &str, b: &str) -> Result<StepKind, String> {
        let end = |name| self.require_kind(name, NameKind::Site).or_else(|_| self.require_kind(name, NameKind::Peer));
        let fault = fault(end(a)?, end(b)?);
        if a == b || [a, b].iter().all(|name| self.names[*name] == NameKind::Peer) {
            return Err(format!("{a} and {b} exchange no stanzas"));
        }
        Ok(StepKind::Fault(fault))
    }

    fn receiver(&self, name: &str) -> Result<ObservationPoint, String> {
        match self.names.get(name) {
            Some(NameKind::User) => Ok(ObservationPoint::User(name.into())),
            Some(NameKind::Peer) => Ok(ObservationPoint::Peer(name.into())),
            Some(NameKind::Site) => Err("a site cannot use `receives`; write `SITE sends SITE`".into()),
            None => Err(format!("{name} is not declared")),
        }
    }
}

/// Parses a first line such as `# XEP-0045 7.2.1, 7.2.2: summary` into the title, the XEP number and the section.
fn parse_title(line: &str) -> Result<(String, u16, String), String> {
    let usage = "the first line must be `# XEP-nnnn <section>: <summary>`";
    let text = line.strip_prefix("# ").ok_or(usage)?;
    let (head, summary) = text.split_once(": ").ok_or(usage)?;
    let (xep, section) = head.strip_prefix("XEP-").and_then(|rest| rest.split_once(' ')).ok_or(usage)?;
    let xep = if xep.len() == 4 { xep.parse().map_err(|_| usage)? } else { return Err(usage.into()) };
    if !section.starts_with(|c: char| c.is_ascii_digit()) || summary.trim().is_empty() {
        return Err(usage.into());
    }
    Ok((text.to_owned(), xep, section.to_owned()))
}

/// Splits a statement at spaces, except inside `'…'`.
fn split_words(text: &str) -> Result<Vec<String>, String> {
    let mut words = vec![String::new()];
    let mut quoted = false;
    for c in text.chars() {
        match c {
            '\'' => quoted = !quoted,
            ' ' if !quoted => words.push(String::new()),
            _ => words.last_mut().ok_or("no word")?.push(c),
        }
    }
    words.retain(|word| !word.is_empty());
    if quoted || words.is_empty() {
        return Err("unterminated quote".into());
    }
    Ok(words)
}

fn parse_stanzas(xml: &str) -> Result<Vec<Element>, String> {
    if xml.trim().is_empty() {
        return Ok(Vec::new());
    }
    let wrapped = format!("<story xmlns='jabber:client'>{xml}</story>");
    let parsed: Element = wrapped.parse().map_err(|e| format!("invalid XML: {e}"))?;
    if !parsed.text().trim().is_empty() {
        return Err(format!("text outside of a stanza: {}", parsed.text().trim()));
    }
    for stanza in parsed.children() {
        match stanza.name() {
            "iq" if stanza.attr("id").is_none() => return Err("an iq needs an `id`".into()),
            "message" | "presence" | "iq" if stanza.ns() == "jabber:client" => {}
            other => return Err(format!("<{other}/> is not a stanza")),
        }
    }
    let mut stanzas: Vec<Element> = parsed.children().cloned().collect();
    stanzas.iter_mut().for_each(unindent);
    Ok(stanzas)
}

/// Removes the whitespace between elements, which only formats the file and must not be sent.
fn unindent(element: &mut Element) {
    if element.children().next().is_some() {
        for node in element.take_nodes() {
            if node.as_text().is_none_or(|text| !text.trim().is_empty()) {
                element.append_node(node);
            }
        }
        element.children_mut().for_each(unindent);
    }
}

fn check_sendable(stanza: &Element, sender: NameKind) -> Result<(), String> {
    match sender {
        NameKind::User if stanza.attr("from").is_some() => {
            Err("a user's stanza must omit `from`, which the server sets".into())
        }
        NameKind::Peer if stanza.attr("from").is_none() => Err("a scripted room's stanza needs a `from`".into()),
        NameKind::Site => Err("a site needs a recipient; write `SITE sends SITE`".into()),
        _ if stanza.attr("to").is_none() => Err("the stanza needs a `to`".into()),
        _ => Ok(()),
    }
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    let at = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number: u64 = text[..at].parse().map_err(|_| format!("{text} is not a duration"))?;
    Ok(match &text[at..] {
        "ms" => Duration::from_millis(number),
        "s" => Duration::from_secs(number),
        "m" => Duration::from_secs(number * 60),
        "h" => Duration::from_secs(number * 3600),
        _ => return Err(format!("{text} is not a duration (ms, s, m, h)")),
    })
}

fn parse_bare_jid(text: &str) -> Result<BareJid, String> {
    let jid = BareJid::new(text).map_err(|e| format!("{text}: {e}"))?;
    if jid.node().is_some() { Ok(jid) } else { Err(format!("{text} has no local part")) }
}

fn parent_domain(domain: &str) -> Box<str> {
    domain.split_once('.').map_or(domain, |(_, parent)| parent).into()
}

fn parse_domains(list: &str) -> BTreeSet<Box<str>> {
    list.split(',').map(Into::into).collect()
}
