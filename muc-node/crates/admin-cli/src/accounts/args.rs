//! The syntax and help text of the commands for accounts, app passwords and guest links.

use std::convert::Infallible;

use clap::{Args, Subcommand};
use jid::BareJid;
use jiff::{Span, SpanRelativeTo};

use crate::Output;
use crate::address::parse_room_jid;

/// A subcommand of `account`.
#[derive(Clone, Debug, Subcommand)]
pub enum AccountCommand {
    /// List the accounts with their state and groups
    List(Output),
    /// Print a sign-up link, with which one person creates a local account
    Invite {
        /// The account's name, such as alice. With --admin, the default is that the person chooses it
        #[arg(value_name = "NAME", required_unless_present = "admin")]
        name: Option<String>,
        /// The account's groups, separated by commas
        #[arg(long, value_name = "GROUPS", value_delimiter = ',', value_parser = parse_group)]
        groups: Vec<String>,
        /// Make the person a service administrator
        #[arg(long)]
        admin: bool,
        /// The time after which the link expires, up to 30d
        #[arg(long, value_name = "TIME", default_value = "7d", value_parser = parse_seconds)]
        expires: u64,
        #[command(flatten)]
        output: Output,
    },
    /// Print a reset link, with which the user of a local account chooses a new password
    Reset {
        #[command(flatten)]
        user: UserArgs,
        /// The time after which the link expires, up to 30d
        #[arg(long, value_name = "TIME", default_value = "1d", value_parser = parse_seconds)]
        expires: u64,
    },
    /// List the sign-up and reset links that can still be used
    Links(Output),
    /// End a sign-up or reset link
    RevokeLink {
        /// The id that `account links` shows
        #[arg(value_name = "ID")]
        id: u64,
        #[command(flatten)]
        output: Output,
    },
    /// Create a local account
    ///
    /// Prompts for the password, or reads one line from standard input.
    Add {
        #[command(flatten)]
        user: UserArgs,
        /// The account's groups, separated by commas
        #[arg(long, value_name = "GROUPS", value_delimiter = ',', value_parser = parse_group)]
        groups: Vec<String>,
    },
    /// Replace the password of a local account, and disconnect it
    ///
    /// Prompts for the password, or reads one line from standard input.
    SetPassword(UserArgs),
    /// Replace the groups of a local account
    SetGroups {
        #[command(flatten)]
        user: UserArgs,
        /// The new groups, separated by commas
        #[arg(value_name = "GROUPS", value_delimiter = ',', value_parser = parse_group, required_unless_present = "none")]
        groups: Vec<String>,
        /// Remove the account from all groups
        #[arg(long, conflicts_with = "groups")]
        none: bool,
    },
    /// Disconnect an account and refuse its logins; its name and data are kept
    Disable(UserArgs),
    /// Let a disabled account log in again
    Enable(UserArgs),
    /// Let the next company login with this name take over the account; ends its logins
    Unlink(UserArgs),
    /// Delete an account with its data and memberships; its name stays reserved
    Delete {
        #[command(flatten)]
        user: UserArgs,
        /// Do not ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
    /// Let a new account have the name of a deleted one
    Release {
        #[command(flatten)]
        user: UserArgs,
        /// Let a new account have the old one's messages, and its memberships on sites that have not confirmed
        #[arg(long)]
        force: bool,
    },
    /// Print a line for the accounts Secret, with the password hashed; needs no node
    ///
    /// Prompts for the password, or reads one line from standard input.
    Hash {
        /// The account's name, such as alice
        #[arg(value_name = "NAME")]
        name: String,
        /// The account's groups, separated by commas
        #[arg(long, value_name = "GROUPS", value_delimiter = ',', value_parser = parse_group)]
        groups: Vec<String>,
    },
}

/// A subcommand of `app-password`.
#[derive(Clone, Debug, Subcommand)]
pub enum AppPasswordCommand {
    /// List the app passwords of an account
    List(UserArgs),
    /// Create an app password, and print it
    Create {
        #[command(flatten)]
        user: UserArgs,
        /// A name for the device or the client, such as laptop
        #[arg(value_name = "LABEL")]
        label: String,
    },
    /// Delete an app password, and disconnect the clients that use it
    Revoke {
        #[command(flatten)]
        user: UserArgs,
        /// The id that `app-password list` shows
        #[arg(value_name = "ID")]
        id: u64,
    },
}

/// A subcommand of `guest-link`.
#[derive(Clone, Debug, Subcommand)]
pub enum GuestLinkCommand {
    /// List the links that have not expired
    List(Output),
    /// Create a link that admits guests to one room, and print it
    Create {
        /// Address of the room, such as lobby@rooms.example.org
        #[arg(value_name = "ROOM", value_parser = parse_room_jid)]
        room: BareJid,
        /// The time after which the link and its guests expire, such as 2h or 7d
        #[arg(long, value_name = "TIME", default_value = "1d", value_parser = parse_seconds)]
        expires: u64,
        /// The number of guests that the link admits
        #[arg(long, value_name = "COUNT", default_value = "25")]
        max_uses: u64,
        #[command(flatten)]
        output: Output,
    },
    /// Delete a link, and disconnect its guests
    Revoke {
        /// The id that `guest-link list` shows
        #[arg(value_name = "ID")]
        id: u64,
        #[command(flatten)]
        output: Output,
    },
}

/// The arguments of a command for one account.
#[derive(Clone, Debug, Args)]
pub struct UserArgs {
    /// The account's name or address, such as alice
    #[arg(value_name = "NAME")]
    pub name: String,
    #[command(flatten)]
    pub output: Output,
}

fn parse_seconds(text: &str) -> Result<u64, &'static str> {
    let duration = text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let seconds = duration.ok().and_then(|duration| duration.as_secs().try_into().ok());
    seconds.ok_or("write a time with the units s, m, h or d, such as 12h")
}

#[expect(clippy::unnecessary_wraps, reason = "clap requires this signature")]
fn parse_group(text: &str) -> Result<String, Infallible> {
    Ok(text.trim().to_owned())
}
