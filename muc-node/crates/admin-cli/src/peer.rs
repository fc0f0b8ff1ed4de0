//! `peer`: pairs sites, tests them, and rotates and revokes their keys.
//!
//! `muc-node` and `kubectl warren` differ only in where they keep the manifests ([`Resources`]).

mod args;
mod code;
mod identity;
mod manifests;
mod standby;

use std::process::ExitCode;

use anyhow::{Context, anyhow, bail, ensure};
use data_encoding::BASE64URL_NOPAD;
use jiff::Timestamp;
use warren_admin::{CheckResult, DeclaredPeer, Request, Service, Site};
use warren_crds::pairing::overlap;

pub use self::args::{InviteArgs, JoinArgs, PeerArgs, PeerCommand};
use self::args::{PairingOptions, Print, parse_domain};
use self::code::{Code, Profile};
pub use self::manifests::{Manifests, secret_name};
use crate::args::Output;
use crate::call::{Call, INCOMPLETE, variant};
use crate::change;
use crate::console::{Console, Mark};

const MAX_CODE_BYTES: u64 = 64 << 10;
const MAX_ADDRESSES: usize = 8;
const MAX_NAMED_ROOMS: usize = 10;

/// The place where a site's FederationPeers are declared. Each change returns a sentence that describes it.
#[expect(async_fn_in_trait, reason = "the commands run on one task")]
pub trait Resources {
    /// Creates or replaces the objects.
    async fn apply(&self, site: &Site, manifests: &Manifests) -> anyhow::Result<String>;

    /// Deletes a FederationPeer, and the Secret with its [`secret_name`] if there is one.
    async fn delete(&self, site: &Site, name: &str) -> anyhow::Result<String>;

    /// The `HOST:PORT` at which other sites reach this one, if it is known.
    async fn default_address(&self) -> Option<String> {
        None
    }

    /// Whether `host` was assigned to this site, so that it changes if the site is installed again.
    async fn is_address_temporary(&self, _host: &str) -> bool {
        false
    }

    /// The namespace for a site that is not installed yet. Empty if it is unknown.
    fn default_namespace(&self) -> String {
        String::new()
    }
}

/// Runs a command and prints its result, like [`crate::run`].
pub async fn run(
    args: &PeerArgs,
    service: &dyn Service,
    resources: &impl Resources,
    program: &'static str,
) -> anyhow::Result<ExitCode> {
    let console = &mut Console::standard(program);
    let result = match args.ensure_command(program)? {
        PeerCommand::Invite(args) => invite(args, service, resources, console).await,
        PeerCommand::Join(args) => join(args, service, resources, console).await,
        PeerCommand::Check { peer, output } => check(peer, *output, service, console).await,
        PeerCommand::RotateKey(output) => change::apply(Request::RotateKey, *output, service, console).await,
        PeerCommand::Revoke { peer, yes } => revoke(peer, *yes, service, resources, console).await,
        PeerCommand::SaveIdentity { file } => identity::save(file, service, console).await,
        PeerCommand::RestoreIdentity { file } => identity::restore(file, service, console).await,
    };
    result.and(console.flush()).map(|()| ExitCode::SUCCESS)
}

async fn describe(service: &dyn Service, console: &mut Console) -> anyhow::Result<Site> {
    Call::start(service, Request::Site).one(console, variant!(Site)).await
}

async fn invite(
    args: &InviteArgs,
    service: &dyn Service,
    resources: &impl Resources,
    console: &mut Console,
) -> anyhow::Result<()> {
    let name = &args.name;
    ensure!(
        !args.users.is_empty() || name.contains('.'),
        "name the domain of the site's users, such as --users {name}.example.org"
    );
    let users = if args.users.is_empty() { vec![name.clone()] } else { args.users.clone() };
    let domain = args.domain.clone().unwrap_or_else(|| format!("rooms.{}", users[0]));
    parse_domain(&domain).map_err(|_| anyhow!("name the domain of the site's rooms with --domain"))?;
    let site = describe(service, console).await?;
    standby::ensure_may_invite(&site, args)?;
    ensure_vacant(&site, name, &domain, &args.options)?;
    ensure_no_overlap(&site, name, &users)?;
    ensure_jid_exposure(&site, args, console)?;
    let mut addresses = args.address.clone();
    if addresses.is_empty() {
        let missing = "name the address at which the new site reaches this one, such as --address 192.0.2.1";
        addresses.push(resources.default_address().await.context(missing)?.parse().map_err(anyhow::Error::msg)?);
    }
    ensure!(addresses.len() <= MAX_ADDRESSES, "name at most {MAX_ADDRESSES} addresses");
    for host in addresses.iter().map(|address| &address.host) {
        if resources.is_address_temporary(host).await {
            console.note(format_args!(
                "warning: {host} was assigned to this site's Service. Unless you have reserved it, it changes when the \
                 MucService is re-created, and the new site can then no longer connect. Prefer a DNS name of your own: \
                 --address NAME"
            ))?;
        }
    }
    let mut secret = [0; 24];
    getrandom::fill(&mut secret).map_err(|error| anyhow!("cannot generate the secret: {error}"))?;
    let code = Code {
        hub: site.domain.clone(),
        addresses,
        key: site.key.clone(),
        secret: BASE64URL_NOPAD.encode(&secret),
        expires: Timestamp::from_second(Timestamp::now().as_second() + args.expires.as_secs())?,
        site: domain,
        users,
        profile: if args.profile == Profile::Auto { Profile::Normal } else { args.profile },
        auto: args.profile == Profile::Auto,
        user_rooms: !args.options.no_user_rooms,
        remote_owners: !args.options.no_remote_owners,
        standby: args.standby.clone(),
    };
    let manifests = Manifests::for_hub(&site, args, &code);
    remind_to_save(&site, console)?;
    let instructions = format!(
        "{} may relay the users of {}. {}{}\n{}Run `peer join CODE` there before {}. The code works once; keep it secret.",
        code.site,
        code.users.join(", "),
        user_rooms_remark(code.user_rooms),
        manifests.people_remark(),
        standby::invitation_remark(&site, &code),
        code.expires
    );
    if let Some(format) = args.options.print {
        print(&manifests, format, console)?;
        return console.note(format_args!("Nothing is applied yet.\n{instructions}\n{}", code.encode()?));
    }
    let applied = resources.apply(&site, &manifests).await?;
    console.note(format_args!("{applied}\n{instructions}"))?;
    console.line(code.encode()?)
}

async fn join(
    args: &JoinArgs,
    service: &dyn Service,
    resources: &impl Resources,
    console: &mut Console,
) -> anyhow::Result<()> {
    let mut code = if args.code == "-" {
        Code::decode(&console.read_pasted("Pairing code", MAX_CODE_BYTES, |text| Code::decode(text).is_ok())?)?
    } else {
        Code::decode(&args.code)?
    };
    code.ensure_valid_at(Timestamp::now())?;
    code.user_rooms &= !args.options.no_user_rooms;
    ensure!(code.standby.is_empty() || !args.no_standby, "this code makes the site a standby: omit --no-standby");
    let site = describe(service, console).await;
    let namespace = site.as_ref().map_or_else(|_| resources.default_namespace(), |site| site.namespace.clone());
    let manifests = Manifests::for_site(&namespace, args, &code);
    let trust = format!(
        "This site trusts {} to relay the users of all other sites, and follows the rooms that it offers.\n{}{}{}",
        code.hub,
        user_rooms_remark(code.user_rooms),
        manifests.people_remark(),
        standby::join_remark(&code, !args.no_standby)
    );
    if let (Err(error), Some(format)) = (&site, args.options.print) {
        // The output may be meant for a site that is not installed yet.
        print(&manifests, format, console)?;
        return console.note(format_args!("Cannot check that this site is {}: {error:#}\n{trust}", code.site));
    }
    let mut site = site?;
    ensure_invited(&site, &code, console)?;
    ensure!(site.obstacle.is_none(), "{}", site.obstacle.unwrap_or_default());
    if let Some(format) = args.options.print {
        print(&manifests, format, console)?;
        return console.note(format_args!("Nothing is applied yet. Keep the Secret out of version control.\n{trust}"));
    }
    if !args.options.replace && site.peers.iter().any(|peer| peer.code == Some(code.pin())) {
        return console.line("This site has already joined with this code. Nothing has changed.");
    }
    let is_replaced = |peer: &mut DeclaredPeer| {
        args.options.replace && peer.is_hub && peer.name == args.name && peer.domain != code.hub
    };
    let former_hub = site.peers.extract_if(.., is_replaced).next();
    ensure_vacant(&site, &args.name, &code.hub, &args.options)?;
    site.peers.extend(former_hub.clone());
    console.line(resources.apply(&site, &manifests).await?)?;
    trust.lines().try_for_each(|line| console.line(line))?;
    console.line(format_args!("It connects as soon as it can. Test that with `peer check {}`.", args.name))?;
    if let Some(DeclaredPeer { domain, .. }) = former_hub {
        console.line(format_args!(
            "If {} replaces {domain}, run `recover --former-hub {domain}` to attach this site's copies to it.",
            code.hub
        ))?;
    }
    remind_to_save(&site, console)
}

fn remind_to_save(site: &Site, console: &mut Console) -> anyhow::Result<()> {
    if !site.is_identity_saved {
        console.note("Run `peer save-identity FILE`, so that this site stays paired if it loses its store.")?;
    }
    Ok(())
}

fn user_rooms_remark(is_allowed: bool) -> &'static str {
    if is_allowed {
        "Invitations and private conversations may cross the link."
    } else {
        "Invitations and private conversations do not cross the link."
    }
}

/// Fails unless the code was issued for this site.
fn ensure_invited(site: &Site, code: &Code, console: &mut Console) -> anyhow::Result<()> {
    ensure!(site.domain != code.hub, "this site has issued the code: run `peer join` on {}", code.site);
    let is_refused = |domain: &&String| overlap(std::slice::from_ref(domain), &code.users).is_none();
    let refused: Vec<_> = site.user_domains.iter().filter(is_refused).map(String::as_str).collect();
    ensure!(
        site.domain == code.site && (refused.is_empty() || refused.len() < site.user_domains.len()),
        "the pairing code is for the site {} with users of {}: for this site, run `peer invite` at the hub with \
         --domain {} --users {}",
        code.site,
        code.users.join(", "),
        site.domain,
        site.user_domains.join(",")
    );
    if refused.is_empty() {
        return Ok(());
    }
    console.note(format_args!("warning: the hub will not accept this site's users of {}", refused.join(", ")))
}

/// Fails unless the site can pair with `domain` under `name`.
fn ensure_vacant(site: &Site, name: &str, domain: &str, options: &PairingOptions) -> anyhow::Result<()> {
    if let Some(obstacle) = &site.obstacle {
        bail!("{obstacle}");
    }
    ensure!(domain != site.domain, "{domain} is this site: name the other one");
    for peer in &site.peers {
        match (peer.name == name, peer.domain == domain) {
            (true, true) => ensure!(
                options.replace,
                "the FederationPeer {name} exists: add --replace to end its pairing and overwrite its settings"
            ),
            (true, false) => bail!("the FederationPeer {name} is {}: choose another name, or revoke it", peer.domain),
            (false, true) => bail!("{domain} is already the FederationPeer {}: use that name and --replace", peer.name),
            (false, false) => {}
        }
    }
    Ok(())
}

fn ensure_no_overlap(site: &Site, name: &str, users: &[String]) -> anyhow::Result<()> {
    if let Some(domain) = users.iter().find(|domain| site.user_domains.contains(domain) || **domain == site.domain) {
        bail!("{domain} is a domain of this site: each site needs its own user domains");
    }
    for peer in site.peers.iter().filter(|peer| peer.name != name && !peer.is_hub) {
        if let Some(domain) = overlap(users, &peer.user_domains) {
            bail!("{domain} overlaps with the users of the peer {}: each site needs its own user domains", peer.name);
        }
    }
    Ok(())
}

/// Fails if the invitation selects rooms that the node would not share. With `--print`, it only warns, because the rooms
/// may be changed together with the printed manifest.
fn ensure_jid_exposure(site: &Site, args: &InviteArgs, console: &mut Console) -> anyhow::Result<()> {
    let is_selected = |room: &&str| args.all_rooms || args.rooms.iter().any(|name| name.to_lowercase() == *room);
    let rooms: Vec<_> = site.rooms_without_jid_exposure.iter().map(String::as_str).filter(is_selected).collect();
    if rooms.is_empty() {
        return Ok(());
    }
    let mut names = rooms[..rooms.len().min(MAX_NAMED_ROOMS)].join(", ");
    if rooms.len() > MAX_NAMED_ROOMS {
        names = format!("{names} and {} more", rooms.len() - MAX_NAMED_ROOMS);
    }
    let problem = format!(
        "the site would learn the addresses of the users in {names}: set spec.federation.jidExposure: Real in each \
         FederatedRoom, or share other rooms"
    );
    ensure!(args.options.print.is_some(), "{problem}");
    console.note(format_args!("warning: {problem}"))
}

fn print(manifests: &Manifests, format: Print, console: &mut Console) -> anyhow::Result<()> {
    let text = match format {
        Print::Manifests => manifests.to_yaml()?,
        Print::Values => manifests.to_values()?,
    };
    text.lines().try_for_each(|line| console.line(line))?;
    if let (Print::Values, Some(command)) = (format, manifests.secret_command()) {
        console.note(format_args!("These values need a Secret in the site's namespace:\n{command}"))?;
    }
    Ok(())
}

async fn check(peer: &str, output: Output, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let request = Request::CheckPeer { peer: peer.to_owned() };
    let steps = Call::start(service, request).all(console, variant!(CheckStep)).await?;
    if output.is_json() {
        console.json(&steps)?;
    } else {
        for step in &steps {
            let mark = match step.result {
                CheckResult::Passed => Mark::Ok,
                CheckResult::Untested => Mark::Warning,
                CheckResult::Failed => Mark::Error,
            };
            console.check(mark, format_args!("{}: {}", step.step, step.message))?;
            step.scope.iter().try_for_each(|scope| console.line(format_args!("  {scope}")))?;
        }
    }
    let last = steps.last().context(INCOMPLETE)?;
    ensure!(last.result != CheckResult::Failed, "the check of {peer} failed at the step \"{}\"", last.step);
    Ok(())
}

async fn revoke(
    name: &str,
    is_confirmed: bool,
    service: &dyn Service,
    resources: &impl Resources,
    console: &mut Console,
) -> anyhow::Result<()> {
    let site = describe(service, console).await?;
    let peer = site.peers.iter().find(|peer| peer.name == name || peer.domain == name);
    let paired = peer.filter(|peer| peer.code.is_some());
    let wanted = peer.map_or(name, |peer| &peer.domain);
    let removed = site.paired_sites.iter().find(|domain| *domain == wanted);
    let Some(domain) = paired.map(|peer| &peer.domain).or(removed) else {
        ensure!(peer.is_none(), "{name} is not paired: delete its FederationPeer to stop federating with it");
        bail!(
            "no FederationPeer has the name or domain {name}: `peers` lists the sites, and `status` the removed ones"
        );
    };
    if !is_confirmed {
        console.confirm(&format!("This ends the pairing with {domain}."))?;
    }
    Call::start(service, Request::RevokePeer { domain: domain.clone() }).one(console, variant!(Outcome)).await?;
    if let Some(peer) = paired {
        match resources.delete(&site, &peer.name).await {
            Ok(deleted) => console.line(deleted)?,
            Err(error) => console.note(format_args!("warning: {error:#}"))?,
        }
    }
    console.line(format_args!("The pairing with {domain} has ended. That site keeps the messages that it has."))?;
    console.line("If Git has its FederationPeer, delete it there, or commit spec.auth.pairing.revoked: true.")
}
