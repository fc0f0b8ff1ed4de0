//! Support for `--stay`, which lets the user join the demo with an XMPP client.

use std::fmt::Write as _;

use anyhow::Result;
use warren_testkit::{
    node::{Node, binary},
    peers::{Site, World, WorldBuilder, prosody, world::PASSWORD},
};

/// The names of the guest accounts, indexed by [`Site`].
const GUESTS: [&str; 2] = ["dodo", "yorick"];

/// Enables the server modules that clients expect: bookmarks, avatars, message carbons and a personal archive. Dino 0.4
/// crashes without bookmarks.
pub fn with_client_modules(world: WorldBuilder) -> WorldBuilder {
    const PROSODY: [&str; 8] = ["bookmarks", "carbons", "csi_simple", "mam", "pep", "smacks", "vcard4", "vcard_legacy"];
    const EJABBERD: [(&str, &str); 8] = [
        ("mod_caps", "{}"),
        ("mod_carboncopy", "{}"),
        ("mod_client_state", "{}"),
        ("mod_mam", "{default: always}"),
        ("mod_private", "{}"),
        ("mod_pubsub", "{plugins: [flat, pep]}"),
        ("mod_stream_mgmt", "{}"),
        ("mod_vcard", "{}"),
    ];
    world
        .prosody(|server| PROSODY.into_iter().fold(server, prosody::Config::module))
        .ejabberd(|server| EJABBERD.into_iter().fold(server, |server, (name, options)| server.module(name, options)))
}

/// Creates a guest account at each site and returns instructions for joining.
///
/// # Errors
/// Fails if an account cannot be created.
pub async fn join_instructions(world: &World, nodes: &[Node; 2]) -> Result<String> {
    let mut text = String::from("Both sites keep running until you press Ctrl-C. Join with any XMPP client:\n\n");
    let _ = writeln!(text, "  {:22}{:10}{:30}room", "account", "password", "host and port (set manually)");
    let muc_node = binary()?;
    let mut examples = String::new();
    let mut shells = String::new();
    for (node, name) in nodes.iter().zip(GUESTS) {
        let account = world.account(node.site(), name).await?;
        let (addr, room) = (world.c2s(node.site()), node.room());
        let server = format!("{} {}", addr.ip(), addr.port());
        let _ = writeln!(text, "  {account:22}{PASSWORD:10}{server:30}{room}");
        if node.site() == Site::Wonderland {
            let _ = write!(
                examples,
                "  /connect {account} server {} port {} tls trust\n  /join {room} nick {name}\n",
                addr.ip(),
                addr.port()
            );
        }
        let _ = writeln!(shells, "  {muc_node} log {room} --store sqlite:{}", node.store().display());
        let _ = writeln!(shells, "  http://{}/metrics", node.admin());
    }
    let certificates = world.ca().map_or_default(|ca| ca.path().display().to_string());
    let _ = write!(
        text,
        "\nThe servers use certificates from a temporary CA. Accept them in your client, or trust this CA:\n  {certificates}\n\
         \nIn profanity, for example:\n{examples}\
         \nMessages in the room also appear here. To inspect the sites:\n{shells}"
    );
    Ok(text)
}
