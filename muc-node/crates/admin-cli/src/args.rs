//! The syntax and help text of the administration commands.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use jid::BareJid;
use jiff::tz::TimeZone;
use jiff::{Span, SpanRelativeTo, Timestamp, civil};

use crate::accounts::{AccountCommand, AppPasswordCommand, GuestLinkCommand};
use crate::address::{parse_bare_jid, parse_room_jid};

/// An administration command.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Check the service, and show each problem with its remedy
    ///
    /// Checks the nodes, the store, the connections, the certificates and the peers. Exits with 1 if users are
    /// affected or the service cannot be reached. Warnings alone do not change the exit code.
    Status(OverviewArgs),
    /// List the peerings with their state, backlog and traffic
    Peers(OverviewArgs),
    /// List all rooms and who created them
    Rooms(Output),
    /// List the occupants of a room
    Occupants(OccupantsArgs),
    /// List the open alerts of a room or of all rooms
    ///
    /// An alert is paging, acknowledged, or quiet if it is a warning that nobody has acknowledged. An urgent message is
    /// listed while it pages.
    Alerts(AlertsArgs),
    /// Show or change who is on call in a room
    OnCall(OnCallArgs),
    /// Print the log of a room
    Log(LogArgs),
    /// Show on which sites a message is stored
    Delivery(DeliveryArgs),
    /// List the service-wide bans, or the bans of a room
    Bans(BansArgs),
    /// Remove a user from a room or from all rooms; in a private room, also end the membership
    Kick(RemovalArgs),
    /// Ban a user or a domain from a room or from the whole service
    Ban(RemovalArgs),
    /// Lift a ban
    ///
    /// A room's ban and a service-wide ban are independent: lifting one does not lift the other.
    Unban(UnbanArgs),
    /// Send a message to the local occupants of a room or of all rooms
    Announce(AnnounceArgs),
    /// Destroy a room and delete its archive
    ///
    /// A room that a FederatedRoom declares cannot be destroyed. Delete the FederatedRoom first.
    Destroy(DestroyArgs),
    /// Print the stored data of a room, or of a user in all rooms, as JSON
    Export(ExportArgs),
    /// Erase a user's messages and identity from all rooms
    Erase(EraseArgs),
    /// Get back the rooms, messages and files that the peers hold, after a rebuild or a restore
    ///
    /// The recovery runs behind live chat, and `status` shows its progress. It ends when every peer has finished, or
    /// after 14 days. Running the command again replaces the recovery, and duplicates no message.
    Recover(RecoverArgs),
    /// Confirm that the clock is right after it has jumped, so that deletion by age resumes
    ///
    /// Retention then deletes everything that is too old at that time.
    ConfirmClock(ConfirmClockArgs),
    /// Manage the accounts of the users who connect directly
    #[command(subcommand)]
    Account(AccountCommand),
    /// Manage the passwords with which native clients log in to OIDC accounts
    #[command(subcommand)]
    AppPassword(AppPasswordCommand),
    /// Manage the links that invite guests to a room
    #[command(subcommand)]
    GuestLink(GuestLinkCommand),
    /// Manage the webhooks through which programs post to rooms
    #[command(subcommand)]
    Webhook(crate::WebhookCommand),
    /// Write a consistent copy of a running site's database
    ///
    /// Only its owner can read the file, and it gets its name only after it is complete. kubectl warren can also dump
    /// the site chart's PostgreSQL. For any other PostgreSQL database, use pg_dump.
    Backup(BackupArgs),
    /// Serve a live, read-only web page about the service on this machine
    ///
    /// Prints the page's address, which contains an access token, and runs until it is interrupted.
    Dashboard(DashboardArgs),
}

/// The arguments of `status` and `peers`.
#[derive(Clone, Copy, Debug, Args)]
pub struct OverviewArgs {
    /// List everything. Without this flag, the text output summarises a service with more than 10 peer sites
    #[arg(long)]
    pub all: bool,
    /// The output format.
    #[command(flatten)]
    pub output: Output,
}

/// The `--output` flag.
#[derive(Clone, Copy, Debug, Args)]
pub struct Output {
    /// Output format
    #[arg(long, short, value_enum, value_name = "FORMAT")]
    pub output: Option<Format>,
}

impl Output {
    /// Whether JSON was requested.
    pub fn is_json(self) -> bool {
        self.output == Some(Format::Json)
    }
}

/// The values of `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    #[value(alias = "wide", alias = "text")]
    Table,
    Json,
}

/// The rooms that a change applies to. There is no default, so that a forgotten flag cannot affect the whole service.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Scope {
    /// Apply to one room, such as lobby or lobby@rooms.example.org
    #[arg(long, value_name = "ROOM", value_parser = parse_room_jid)]
    pub room: Option<BareJid>,
    /// Apply to the whole service
    #[arg(long)]
    all_rooms: bool,
}

/// The arguments of `occupants`.
#[derive(Clone, Debug, Args)]
pub struct OccupantsArgs {
    /// Name or address of the room, such as lobby or lobby@rooms.example.org
    #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
    pub room: BareJid,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `alerts`.
#[derive(Clone, Debug, Args)]
pub struct AlertsArgs {
    /// Name or address of the room, such as incidents or incidents@rooms.example.org [default: all rooms]
    #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
    pub room: Option<BareJid>,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `on-call`.
#[derive(Clone, Debug, Args)]
pub struct OnCallArgs {
    /// Name or address of the room, such as incidents or incidents@rooms.example.org
    #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
    pub room: BareJid,
    /// Name or address of the member to put on call [default: change nothing]
    #[arg(value_name = "USER")]
    pub user: Option<String>,
    /// Put nobody on call
    #[arg(long, conflicts_with = "user")]
    pub nobody: bool,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `delivery`.
#[derive(Clone, Debug, Args)]
pub struct DeliveryArgs {
    /// Name or address of the room, such as lobby or lobby@rooms.example.org
    #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
    pub room: BareJid,
    /// Id of the message, as `log` prints it [default: the newest message from this site]
    pub id: Option<String>,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `log`.
#[derive(Clone, Debug, Args)]
pub struct LogArgs {
    /// Name or address of the room, such as lobby or lobby@rooms.example.org
    #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
    pub room: BareJid,
    /// Print only the entries after this position
    #[arg(long, value_name = "SEQ", default_value = "0")]
    pub after: u64,
    /// Print only the entries of the last 10m, 2h or 7d, or those since a time such as 2027-01-15T08:00Z
    #[arg(long, value_name = "TIME", value_parser = |text: &str| parse_since(text, Timestamp::now()))]
    pub since: Option<Timestamp>,
    /// Print only the messages that have all of these words, ignoring case and accents
    #[arg(long, value_name = "TEXT")]
    pub search: Option<String>,
    /// Keep printing new entries until interrupted
    #[arg(long, short)]
    pub follow: bool,
    #[command(flatten)]
    output: Output,
    /// Another name for --output. JSON has one line per entry
    #[arg(long, value_parser = ["text", "json"], default_value = "text", conflicts_with = "output")]
    format: String,
}

impl LogArgs {
    pub(crate) fn is_json(&self) -> bool {
        self.output.is_json() || self.format == "json"
    }
}

/// The arguments of `bans`.
#[derive(Clone, Debug, Args)]
pub struct BansArgs {
    /// List the bans of this room instead of the service-wide bans
    #[arg(long, value_name = "ROOM", value_parser = parse_room_jid)]
    pub room: Option<BareJid>,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `kick` and `ban`.
#[derive(Clone, Debug, Args)]
pub struct RemovalArgs {
    /// The user's real address, such as mallory@example.org, or the name of a local account
    #[arg(value_name = "JID", value_parser = parse_bare_jid)]
    pub user: BareJid,
    #[command(flatten)]
    pub scope: Scope,
    /// Reason that the user and the other occupants see
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `unban`.
#[derive(Clone, Debug, Args)]
pub struct UnbanArgs {
    /// The banned user or domain
    #[arg(value_name = "JID", value_parser = parse_bare_jid)]
    pub user: BareJid,
    #[command(flatten)]
    pub scope: Scope,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `announce`.
#[derive(Clone, Debug, Args)]
pub struct AnnounceArgs {
    /// The message
    #[arg(value_name = "TEXT")]
    pub text: String,
    #[command(flatten)]
    pub scope: Scope,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `recover`.
#[derive(Clone, Debug, Args)]
pub struct RecoverArgs {
    /// Name or room domain of a peer that may supply other sites' messages, and could thus forge them. This site's hub
    /// and standby always may. Can be repeated
    #[arg(long, value_name = "SITE")]
    pub trust: Vec<String>,
    /// Name or room domain of a peer that may have all recovered messages of its rooms. Can be repeated
    #[arg(long, value_name = "SITE")]
    pub release: Vec<String>,
    /// Room domain of a lost hub that a hub with another name replaces
    #[arg(long, value_name = "DOMAIN")]
    pub former_hub: Option<String>,
    /// Stop waiting for the remaining peers, and accept the result
    #[arg(long, conflicts_with_all = ["trust", "release", "former_hub"])]
    pub end: bool,
    /// Return only when the recovery has ended, and fail if it is incomplete. Interrupting the command does not stop it
    #[arg(long, conflicts_with = "end")]
    pub wait: bool,
    /// The output format.
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `confirm-clock`.
#[derive(Clone, Copy, Debug, Args)]
pub struct ConfirmClockArgs {
    /// The current time according to another clock, such as 2027-01-15T08:00Z
    #[arg(value_name = "TIME", value_parser = parse_time)]
    pub time: Timestamp,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `destroy`.
#[derive(Clone, Debug, Args)]
pub struct DestroyArgs {
    /// Name or address of the room, such as lobby or lobby@rooms.example.org
    #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
    pub room: BareJid,
    /// Reason that the occupants see
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `export`.
#[derive(Clone, Debug, Args)]
pub struct ExportArgs {
    /// A room, such as lobby@rooms.example.org, a user, such as alice@example.org, or the local name of either
    #[arg(value_name = "JID", value_parser = parse_bare_jid)]
    pub jid: BareJid,
    /// Output format. An export always has one JSON object per line
    #[arg(long, short, value_parser = ["json"], value_name = "FORMAT")]
    output: Option<String>,
}

/// The arguments of `erase`.
#[derive(Clone, Debug, Args)]
pub struct EraseArgs {
    /// The user, such as alice@example.org, or the name of a local account
    #[arg(value_name = "JID", value_parser = parse_bare_jid)]
    pub jid: BareJid,
    /// Erase the data instead of only reporting it
    #[arg(long, short)]
    pub yes: bool,
    #[command(flatten)]
    pub output: Output,
    /// Whether the command reads the store directly instead of calling a node. The program sets this, not the user.
    #[arg(skip)]
    pub offline: bool,
}

/// The arguments of `backup`.
#[derive(Clone, Debug, Args)]
pub struct BackupArgs {
    /// File to create, or - for standard output
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Replace the file if it exists
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub output: Output,
}

/// The arguments of `dashboard`.
#[derive(Clone, Debug, Args)]
pub struct DashboardArgs {
    /// Port to listen on, on 127.0.0.1. Default: a free port
    #[arg(long, value_name = "PORT")]
    pub port: Option<u16>,
}

/// Parses an age or a point in time. A time without an offset is in UTC, like the times in a room log.
fn parse_since(text: &str, now: Timestamp) -> Result<Timestamp, &'static str> {
    let age = || text.parse::<Span>()?.abs().to_duration(SpanRelativeTo::days_are_24_hours());
    let utc = || Ok(text.parse::<civil::DateTime>()?.to_zoned_datetime(TimeZone::UTC)?.timestamp());
    text.parse().or_else(|_: jiff::Error| now.checked_sub(age()?)).or_else(|_| utc()).map_err(
        |_: jiff::Error| "write an age with the units s, m, h or d, such as 1h30m, or a time such as 2027-01-15T08:00Z",
    )
}

fn parse_time(text: &str) -> Result<Timestamp, &'static str> {
    text.parse().map_err(|_| "write a time with its offset, such as 2027-01-15T08:00Z or 2027-01-15T09:00+01:00")
}

/// One entry of a list with commas, without the spaces around it.
pub fn list_entry(text: &str) -> Result<&str, &'static str> {
    match text.trim() {
        "" => Err("the list has an empty entry: remove the extra comma, or put a list with spaces in quotes"),
        entry => Ok(entry),
    }
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::*;
    use crate::testing::try_parse;

    #[test]
    fn since_accepts_ages_dates_and_times() {
        let now = "2027-01-15T08:00:00Z".parse().unwrap();
        for (text, expected) in [
            ("10m", "2027-01-15T07:50:00Z"),
            ("1d2h", "2027-01-14T06:00:00Z"),
            ("2027-01-10", "2027-01-10T00:00:00Z"),
            ("2027-01-10 09:30", "2027-01-10T09:30:00Z"),
            ("2027-01-10T09:30Z", "2027-01-10T09:30:00Z"),
            ("2027-01-10T09:30:00+02:00", "2027-01-10T07:30:00Z"),
        ] {
            assert_eq!(parse_since(text, now).unwrap().to_string(), expected, "{text}");
        }
        for text in ["", "10", "yesterday", "1 month", "7000000d"] {
            assert!(parse_since(text, now).is_err(), "{text}");
        }
    }

    #[test]
    fn changes_need_exactly_one_scope() {
        for command in ["kick", "ban", "unban", "announce"] {
            let error = |scope: &str| try_parse(&format!("{command} a@example.org {scope}")).err().map(|e| e.kind());
            assert_eq!(error(""), Some(ErrorKind::MissingRequiredArgument));
            assert_eq!(error("--room r@rooms.example.org --all-rooms"), Some(ErrorKind::ArgumentConflict));
            assert_eq!(error("--room r@"), Some(ErrorKind::ValueValidation));
            assert_eq!(error("--room r@rooms.example.org"), None);
            assert_eq!(error("--all-rooms"), None);
        }
    }
}
