//! `muc-node rooms --store URL`: prints each room's address and origin, in the tab-separated format that scripts rely
//! on. It is safe to run while a node is running.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};

use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::{RoomConfig, UserCreated};
use warren_room::stored_config;
use warren_terminal::Escaped;

use crate::inspect::is_copy;
use crate::store::StoreUrl;
use crate::store::queries::{declared_rooms, domain, rooms};

/// Prints a line for each room. A closed pipe (`| head`) is not an error.
///
/// # Errors
/// If the store cannot be read or has no MucService.
pub fn run(url: &StoreUrl) -> anyhow::Result<()> {
    let mut store = url.reader()?;
    let domain = domain(&mut *store)?;
    let declared = declared_rooms(&mut *store, &domain)?;
    let mut all: BTreeMap<_, _> = declared.into_iter().map(|room| (room, "declared".to_owned())).collect();
    for room in rooms(&mut *store, &domain)? {
        let origin = origin(&room.jid, &stored_config(&room.config).unwrap_or_default());
        all.insert(room.jid, origin);
    }
    match print(all) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        printed => Ok(printed?),
    }
}

fn origin(room: &BareJid, config: &RoomConfig) -> String {
    match &config.owners.user_created {
        _ if is_conversation(room) => "conversation".to_owned(),
        Some(UserCreated { by: Some(user), .. }) => format!("made by {user}"),
        Some(UserCreated { detached: true, .. }) => "detached copy".to_owned(),
        Some(_) if is_copy(config) => "copy".to_owned(),
        Some(_) => "not declared any more".to_owned(),
        None => "declared".to_owned(),
    }
}

fn print(rooms: BTreeMap<BareJid, String>) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    for (room, origin) in rooms {
        writeln!(out, "{}\t{}", Escaped(room), Escaped(origin))?;
    }
    out.flush()
}
