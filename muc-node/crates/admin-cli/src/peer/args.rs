//! The syntax and help text of `peer`.

use std::path::PathBuf;

use anyhow::Context;
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use jiff::{SignedDuration, Span, SpanRelativeTo};

use super::code::{Address, Profile};
use crate::args::{Output, list_entry};

const MAX_CODE_LIFETIME: SignedDuration = SignedDuration::from_hours(365 * 24);

/// The arguments of `peer`.
#[derive(Clone, Debug, Args)]
pub struct PeerArgs {
    #[command(subcommand)]
    pub command: Option<PeerCommand>,
}

impl PeerArgs {
    /// Returns the subcommand. Without one, the user has probably meant `peers`.
    pub fn ensure_command(&self, program: &str) -> anyhow::Result<&PeerCommand> {
        self.command.as_ref().with_context(|| {
            format!(
                "`peer` needs one of invite, join, check, rotate-key, revoke, save-identity and restore-identity. \
                 To list the sites, run `{program} peers`"
            )
        })
    }
}

/// A subcommand of `peer`.
#[derive(Clone, Debug, Subcommand)]
pub enum PeerCommand {
    /// At the hub: allow a new site to connect, and print its pairing code
    Invite(InviteArgs),
    /// At the new site: connect to the hub that has issued a pairing code
    Join(JoinArgs),
    /// Test a peer's address, connection, authentication, clock, rooms and archives
    ///
    /// Stops at the first step that fails, and then exits with 1.
    Check {
        /// Name or domain of the FederationPeer
        peer: String,
        #[command(flatten)]
        output: Output,
    },
    /// Replace this site's key; paired sites learn the new one by themselves
    RotateKey(Output),
    /// End a pairing permanently, and delete its FederationPeer
    Revoke {
        /// Name or domain of the FederationPeer
        peer: String,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Save this site's keys and pairings as the manifest of a Secret, for a rebuild
    SaveIdentity {
        /// The file to write, or - for standard output
        file: PathBuf,
    },
    /// Give a rebuilt site its saved identity, so that its paired sites accept it again
    RestoreIdentity {
        /// The file that save-identity has written, or - for standard input
        file: PathBuf,
    },
}

/// The arguments of `peer invite`.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("shared").required(true).multiple(true)))]
pub struct InviteArgs {
    /// Name of the new site, usually the domain of its users, such as ship.example.org
    #[arg(value_name = "SITE", value_parser = parse_name)]
    pub(super) name: String,
    /// Address at which the new site reaches this one; repeat it for fallbacks. The default port is 5269
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(super) address: Vec<Address>,
    /// Names of the rooms to share, separated by commas
    #[arg(long, alias = "room", group = "shared", value_delimiter = ',', value_parser = parse_room)]
    pub(super) rooms: Vec<String>,
    /// Share every room that a FederatedRoom declares, now or later, unless it has a password
    #[arg(long, group = "shared", conflicts_with = "rooms")]
    pub(super) all_rooms: bool,
    /// Make the new site this hub's standby, which the other sites reach at this address; repeat it for fallbacks
    #[arg(long, group = "shared", value_name = "HOST[:PORT]")]
    pub(super) standby: Vec<Address>,
    /// Domains of the new site's users, separated by commas. Default: SITE
    #[arg(long, value_name = "DOMAINS", value_delimiter = ',', value_parser = parse_users)]
    pub(super) users: Vec<String>,
    /// Domain of the new site's rooms. Default: "rooms." and its first user domain
    #[arg(long, value_parser = parse_domain)]
    pub(super) domain: Option<String>,
    /// Type of the network link; auto measures it, and hf is for less than 300 bit/s
    #[arg(long, value_enum, ignore_case = true, default_value = "auto")]
    pub(super) profile: Profile,
    /// Time within which the new site must connect for the first time
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = parse_lifetime)]
    pub(super) expires: SignedDuration,
    #[command(flatten)]
    pub options: PairingOptions,
}

/// The arguments of `peer join`.
#[derive(Clone, Debug, Args)]
pub struct JoinArgs {
    /// The pairing code, or - to read it from standard input
    pub(super) code: String,
    /// Name of the FederationPeer for the hub
    #[arg(long, default_value = "hub", value_parser = parse_name)]
    pub(super) name: String,
    /// Never connect to a standby that the hub names
    #[arg(long)]
    pub(super) no_standby: bool,
    #[command(flatten)]
    pub options: PairingOptions,
}

/// The flags that `invite` and `join` share.
#[derive(Clone, Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a command-line flag")]
pub struct PairingOptions {
    /// Do not let invitations, private conversations and users' rooms cross this link
    #[arg(long)]
    pub no_user_rooms: bool,
    /// Do not let lists of people cross this link
    #[arg(long)]
    pub no_people: bool,
    /// Do not let a room's owners and admins manage it across this link
    #[arg(long)]
    pub no_remote_owners: bool,
    /// Overwrite the FederationPeer of this name, which ends its pairing
    #[arg(long)]
    pub replace: bool,
    /// Print the manifests or the Helm values instead of applying them
    #[arg(long, value_enum, value_name = "FORMAT", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "manifests")]
    pub print: Option<Print>,
}

/// The values of `--print`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Print {
    Manifests,
    Values,
}

pub(super) fn parse_domain(text: &str) -> Result<String, &'static str> {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    if text.len() <= 253 && text.split('.').all(is_label) {
        Ok(text.to_ascii_lowercase())
    } else {
        Err("use only ASCII letters, digits, hyphens and dots, as in ship.example.org")
    }
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if text.len() > 63 { Err("use at most 63 characters") } else { parse_domain(text) }
}

fn parse_users(text: &str) -> Result<String, &'static str> {
    let text = list_entry(text)?;
    parse_domain(text.strip_prefix("*.").unwrap_or(text)).map(|_| text.to_ascii_lowercase())
}

fn parse_room(text: &str) -> Result<String, &'static str> {
    let name = jid::NodePart::new(list_entry(text)?);
    name.map(|name| name.to_string()).map_err(|_| "write a room's name without its domain, and commas between names")
}

fn parse_lifetime(text: &str) -> Result<SignedDuration, &'static str> {
    let lifetime = text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let lifetime = lifetime.ok().filter(|time| time.as_secs() > 0 && *time <= MAX_CODE_LIFETIME);
    lifetime.ok_or("write a time from 1s to 365d, such as 12h")
}
