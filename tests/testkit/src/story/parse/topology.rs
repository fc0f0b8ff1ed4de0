//! Parses a scenario's declarations: its sites and rooms, which rooms federate with which (uplinks), and which peers
//! each site allows.

use std::collections::BTreeSet;
use std::path::Path;

use jid::BareJid;
use warren_model::{
    Affiliation, Anonymity, FederationConfig, FlavourHint, History, PeerConfig, PeerRooms, PeerTimers, RemoteKick,
    RemoteMembers, RemoteModeration, RoomConfig, RoomCreation, Uplink, Vouch,
};

use super::{LineResult, NameKind, Parser, parent_domain, parse_bare_jid, parse_domains, parse_duration};
use warren_model::{ServiceLimits, Staff};

use crate::story::harness::Level;
use crate::story::script::{AllowedPeer, RoomDecl, Scenario, SiteDecl, StepKind};

impl Parser {
    pub(super) fn site(&mut self, line: usize, name: &str, domain: &str, rest: &[&str]) -> Result<(), String> {
        self.declare_name(name, NameKind::Site)?;
        let mut home = BTreeSet::from([parent_domain(domain)]);
        let (mut room_creation, mut limits) = (RoomCreation::default(), ServiceLimits::default());
        let mut staff = Staff::default();
        let mut uploaders: Option<Vec<_>> = None;
        let mut rest = rest;
        while !rest.is_empty() {
            rest = match rest {
                ["uplink", local, "->", room, rest @ ..] => {
                    self.uplinks.push((line, parse_bare_jid(&format!("{local}@{domain}"))?, parse_bare_jid(room)?));
                    rest
                }
                [setting, rest @ ..] if setting.starts_with("replica=") => {
                    let when_cut = serde_json::from_value(setting["replica=".len()..].into());
                    self.replicas.insert(domain.to_owned(), when_cut.map_err(|error| error.to_string())?);
                    rest
                }
                ["archive=Shared", rest @ ..] => {
                    self.shared_archive = true;
                    rest
                }
                ["join=Always", rest @ ..] => {
                    self.always_join.insert(domain.to_owned());
                    rest
                }
                [setting, rest @ ..] if setting.starts_with("home=") => {
                    home = parse_domains(&setting["home=".len()..]);
                    rest
                }
                [setting, rest @ ..] if setting.starts_with("limit=") => {
                    limits = override_limit(limits, &setting["limit=".len()..])?;
                    rest
                }
                [setting, rest @ ..] if setting.starts_with("admin=") => {
                    staff.admins.insert(parse_bare_jid(&setting["admin=".len()..])?);
                    rest
                }
                [setting, rest @ ..] if setting.starts_with("abuse=") => {
                    staff.contacts.abuse.push(setting["abuse=".len()..].to_owned());
                    rest
                }
                [setting, rest @ ..] if *setting == "files" || setting.starts_with("upload=") => {
                    let uploader = setting.strip_prefix("upload=").map(parse_bare_jid).transpose()?;
                    uploaders.get_or_insert_default().extend(uploader);
                    rest
                }
                ["creation=Nobody", rest @ ..] => {
                    room_creation = RoomCreation::Nobody;
                    rest
                }
                [policy @ ("creation=HomeUsers" | "creation=Anybody"), rest @ ..] => {
                    let anybody = policy.ends_with("Anybody");
                    room_creation = if anybody { RoomCreation::Anybody } else { RoomCreation::HomeUsers };
                    self.user_created_domains.insert(domain.to_owned());
                    rest
                }
                _ => return Err(format!("unknown site settings: {}", rest.join(" "))),
            };
        }
        let (name, domain, rooms, allows) = (name.into(), domain.into(), Vec::new(), Vec::new());
        let site = SiteDecl { name, domain, home, rooms, allow_list: allows, room_creation, limits, staff, uploaders };
        self.scene.sites.push(site);
        Ok(())
    }

    pub(super) fn room(&mut self, line: usize, room: &str, settings: &[&str]) -> Result<(), String> {
        let jid = parse_bare_jid(room)?;
        let mut config = RoomConfig::default();
        for setting in settings {
            let (key, value) = setting.split_once('=').map_or((*setting, None), |(key, value)| (key, Some(value)));
            let number = || value.and_then(|v| v.parse().ok()).ok_or_else(|| format!("{key} needs a number"));
            match (key, value) {
                ("members-only", None) => config.members_only = true,
                ("no-outage-notices", None) => config.outage_notices = Some(false),
                ("moderated", None) => config.moderated = true,
                ("participants-set-subject", None) => config.participants_may_set_subject = true,
                ("anonymity", Some("NonAnonymous")) => config.anonymity = Anonymity::NonAnonymous,
                ("anonymity", Some("SemiAnonymous")) => config.anonymity = Anonymity::SemiAnonymous,
                ("password", Some(password)) => config.password = Some(password.into()),
                ("title", Some(title)) => config.title = title.into(),
                ("description", Some(text)) => config.description = text.into(),
                ("history", _) => config.history = History { max_messages: number()?, ..config.history },
                ("history-age", Some(age)) => {
                    config.history = History { max_age: Some(parse_duration(age)?), ..config.history };
                }
                ("max", _) => config.max_occupants = Some(number()?),
                ("trust-peers", None) => {
                    let remote_members = Some(RemoteMembers::TrustPeer);
                    config.federation = Some(FederationConfig { remote_members, ..FederationConfig::default() });
                }
                ("uplink", Some(remotes)) => {
                    for remote in remotes.split(',') {
                        self.uplinks.push((line, jid.clone(), parse_bare_jid(remote)?));
                    }
                }
                (affiliation, Some(list)) if Affiliation::parse(affiliation).is_some() => {
                    for user in list.split(',') {
                        let affiliation = Affiliation::parse(affiliation).unwrap_or_default();
                        config.affiliations.insert(parse_bare_jid(user)?, affiliation);
                    }
                }
                _ => return Err(format!("unknown setting {setting}")),
            }
        }
        let site = self.scene.sites.iter_mut().find(|site| *site.domain == *jid.domain().as_str());
        let site = site.ok_or_else(|| format!("no site serves {}", jid.domain()))?;
        if site.rooms.iter().any(|room| room.jid == jid) {
            return Err(format!("{jid} is declared twice"));
        }
        site.rooms.push(RoomDecl { jid, config });
        Ok(())
    }

    pub(super) fn finish(mut self, file: &Path) -> LineResult<Scenario> {
        let Some((title, xep, section)) = self.title.take() else { return Err((1, "no title".into())) };
        if self.scene.sites.is_empty() {
            return Err((1, "the scenario declares no site".into()));
        }
        if self.steps.is_empty() {
            return Err((1, "the scenario has no steps".into()));
        }
        self.resolve_rooms()?;
        self.resolve_allow_lists()?;
        let levels = self.levels.unwrap_or_else(|| BTreeSet::from([Level::Core, Level::Node]));
        Ok(Scenario {
            file: file.to_owned(),
            title,
            xep,
            section,
            levels,
            requires_declared_rooms: self.requires_declared_rooms,
            requires_normal_link: self.requires_normal_link,
            topology: self.scene,
            steps: self.steps,
        })
    }

    /// Adds the rooms that the scenario uses without a `room` statement, and configures federation. A site that has no
    /// `room` statement at all gets each of its rooms that a `joins` step names. An `uplink` setting makes a local room
    /// join a remote one, and adds the local room if necessary.
    pub(super) fn resolve_rooms(&mut self) -> LineResult<()> {
        let mut joined: Vec<(usize, BareJid)> = Vec::new();
        for step in &self.steps {
            if let StepKind::Join { room, .. } = &step.kind {
                joined.push((step.line, room.clone()));
            }
        }
        for site in &mut self.scene.sites {
            let has_room_lines = !site.rooms.is_empty();
            for (line, room) in joined.iter().filter(|(_, room)| *site.domain == *room.domain().as_str()) {
                if site.rooms.iter().any(|known| known.jid == *room)
                    || self.user_created_domains.contains(&*site.domain)
                {
                    continue;
                }
                if has_room_lines {
                    return Err((*line, format!("{room} has no `room` line")));
                }
                site.rooms.push(RoomDecl { jid: room.clone(), config: RoomConfig::default() });
            }
        }
        for (line, room) in &joined {
            if !self.scene.sites.iter().any(|site| *site.domain == *room.domain().as_str()) {
                return Err((*line, format!("no site serves {}", room.domain())));
            }
        }
        for (line, local, remote) in std::mem::take(&mut self.uplinks) {
            let site = self.scene.sites.iter_mut().find(|site| *site.domain == *local.domain().as_str());
            let site = site.ok_or_else(|| (line, format!("no site serves {local}")))?;
            let at = site.rooms.iter().position(|room| room.jid == local).unwrap_or_else(|| {
                site.rooms.push(RoomDecl { jid: local, config: RoomConfig::default() });
                site.rooms.len() - 1
            });
            let federation = site.rooms[at].config.federation.get_or_insert_default();
            match &mut federation.uplink {
                Some(uplink) => uplink.standby.push(remote),
                none => {
                    let replica = self.replicas.get(&*site.domain).copied();
                    let always = self.always_join.contains(&*site.domain);
                    *none = Some(Uplink { replica, always, ..Uplink::to(remote) });
                }
            }
        }
        Ok(())
    }

    /// Builds each site's list of the peers that may federate with it. By default, that is every other site and every
    /// remote room that the scenario scripts. Each peer may then relay stanzas only from users of its own domains.
    /// `allow` and `deny` statements override these defaults.
    pub(super) fn resolve_allow_lists(&mut self) -> LineResult<()> {
        let mut remote: Vec<(String, Box<str>, BTreeSet<Box<str>>)> = Vec::new();
        for site in &self.scene.sites {
            remote.push((site.name.clone(), site.domain.clone(), site.home.clone()));
        }
        for peer in &self.scene.peers {
            remote.push((peer.name.clone(), peer.jid.domain().as_str().into(), peer.home.clone()));
        }
        for site in &mut self.scene.sites {
            for (_, domain, home) in remote.iter().filter(|(_, domain, _)| *domain != site.domain) {
                if !site.allow_list.iter().any(|peer| peer.config.domain == *domain) {
                    site.allow_list.push(AllowedPeer { config: default_peer_config(domain, home) });
                }
            }
        }
        for (line, site, peer_name, settings) in std::mem::take(&mut self.allow_rules) {
            let named = remote.iter().find(|(name, ..)| *name == peer_name);
            let domain = named.map_or_else(|| peer_name.as_str().into(), |(_, domain, _)| domain.clone());
            let home = named.map_or_else(|| BTreeSet::from([parent_domain(&peer_name)]), |(_, _, home)| home.clone());
            let site = self.scene.sites.iter_mut().find(|decl| decl.name == site);
            let site = site.ok_or_else(|| (line, "no such site".to_owned()))?;
            site.allow_list.retain(|peer| peer.config.domain != domain);
            let Some(settings) = settings else { continue };
            let mut config = default_peer_config(&domain, &home);
            for setting in settings {
                let at_line = |message: String| (line, message);
                match setting.split_once('=') {
                    Some(("vouch", "any")) => config.vouch = Vouch::Any,
                    Some(("vouch", list)) => config.vouch = Vouch::Domains(parse_domains(list)),
                    Some(("rooms", "none")) => config.rooms = PeerRooms::Listed,
                    Some(("rooms", list)) => config.rooms = PeerRooms::Only(parse_domains(list)),
                    Some(("their-rooms", list)) => config.their_rooms = PeerRooms::Only(parse_domains(list)),
                    None if setting == "their-rooms" => config.their_rooms = PeerRooms::All,
                    Some(("max-rooms", max)) => {
                        config.limits.max_rooms =
                            Some(max.parse().map_err(|_| at_line(format!("{max} is not a number")))?);
                    }
                    Some(("kick", "Ignore")) => config.remote.kick = RemoteKick::Ignore,
                    Some(("moderation", "Hide")) => config.remote.moderation = RemoteModeration::Hide,
                    Some(("moderation", "Ignore")) => config.remote.moderation = RemoteModeration::Ignore,
                    Some(("ack", span)) => config.timers.ack_timeout = parse_duration(span).map_err(at_line)?,
                    Some(("grace", span)) => config.timers.peering_grace = parse_duration(span).map_err(at_line)?,
                    Some(("retry", span)) => config.timers.retry = parse_duration(span).map_err(at_line)?,
                    None if setting == "slow" => (config.slow, config.timers) = (true, PeerTimers::SLOW),
                    None if setting == "hf" => (config.slow, config.hf, config.timers) = (true, true, PeerTimers::HF),
                    _ => return Err((line, format!("unknown setting {setting}"))),
                }
            }
            site.allow_list.push(AllowedPeer { config });
        }
        for site in self.scene.sites.iter_mut().filter(|site| self.always_join.contains(&*site.domain)) {
            site.allow_list.iter_mut().for_each(|peer| peer.config.flavour = FlavourHint::Warren);
        }
        let one_archive = self.shared_archive;
        let allowed_peers = self.scene.sites.iter_mut().flat_map(|site| &mut site.allow_list);
        allowed_peers.for_each(|peer| peer.config.shares_archive = one_archive);
        Ok(())
    }
}

/// Returns `limits` with one limit overridden by a `NAME:NUMBER` setting.
fn override_limit(limits: ServiceLimits, setting: &str) -> Result<ServiceLimits, String> {
    let (name, value) = setting.split_once(':').ok_or("expected limit=NAME:NUMBER")?;
    let mut all = serde_json::to_value(limits).map_err(|error| error.to_string())?;
    let number: u32 = value.parse().map_err(|_| format!("{value} is not a number"))?;
    *all.get_mut(name).ok_or_else(|| format!("unknown limit {name}"))? = number.into();
    serde_json::from_value(all).map_err(|error| error.to_string())
}

fn default_peer_config(domain: &str, home: &BTreeSet<Box<str>>) -> PeerConfig {
    PeerConfig {
        domain: domain.into(),
        vouch: Vouch::Domains(home.clone()),
        rooms: PeerRooms::All,
        ..PeerConfig::default()
    }
}
