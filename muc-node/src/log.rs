//! `muc-node log ROOM`: what a room's log holds, for people and for checkers. Works while a node runs.

pub(crate) mod entry;

use std::io::{self, Write};

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use jid::BareJid;
use warren_model::{LogRow, Seq};
use warren_room::ids::Keys;

use crate::store::StoreUrl;
use crate::stored::{load, page};
use entry::Entry;

/// How the log is printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A line of text for each row
    #[default]
    Text,
    /// A JSON object on a line for each row
    Json,
}

/// What `log` needs to know.
#[derive(Clone, Debug, Args)]
pub struct LogRoomArgs {
    /// Address of the room, such as lobby@rooms.example.org
    #[arg(value_name = "ROOM", value_parser = crate::address::room_jid)]
    room: BareJid,
    /// The store: sqlite:FILE or postgres://… as the node has it. It is only read; a node may be running on it
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: StoreUrl,
    /// How the log is printed
    #[arg(long, value_enum, default_value = "text")]
    format: Format,
    /// Only rows after this position
    #[arg(long, value_name = "SEQ", default_value = "0")]
    after: u64,
}

/// Prints the log to `out`.
///
/// # Errors
/// One sentence: the store cannot be read, or there is no such room.
pub fn run(args: &LogRoomArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let mut store = args.store.reader()?;
    let Some(rows) = load(&mut *store, &args.room)? else {
        bail!("there is no room {} in the store {}", args.room, args.store);
    };
    let (keys, room) = (Keys::of(&rows), rows.room);
    let low = room.low;
    let mut after = Seq(args.after);
    if low > after.next() {
        // Beside the log, which programs read.
        let _ = writeln!(
            io::stderr(),
            "muc-node: the log of {} begins at {low}: what came before is deleted, as spec.archive says",
            args.room
        );
    }
    while let Some(rows) = page(&mut *store, room.id, &mut after)? {
        for row in &rows {
            print(args.format, row, &keys, out).context("the log cannot be printed")?;
        }
    }
    Ok(())
}

fn print(format: Format, row: &LogRow, keys: &Keys, out: &mut impl Write) -> io::Result<()> {
    let entry = Entry::of(row, keys);
    match format {
        Format::Text => writeln!(out, "{entry}"),
        Format::Json => {
            serde_json::to_writer(&mut *out, &entry)?;
            writeln!(out)
        }
    }
}
