//! Upload slots during a rolling upgrade.

use warren_model::FilesConfig;

use super::*;

#[tokio::test]
async fn slot_is_refused_until_all_nodes_are_upgraded() {
    let site = Site::new();
    site.configure(|settings| settings.service.files = Some(FilesConfig::new("https://chat.example.org")));
    let node = site.node();
    let request = "<iq type='get' id='upload' from='ann@example.org/phone' to='example.org'>\
                   <request xmlns='urn:xmpp:http:upload:0' filename='a' size='1'/></iq>";
    for (has_older_nodes, expected) in [(true, "being upgraded"), (false, "<slot")] {
        *node.host.has_older_nodes.lock().unwrap() = has_older_nodes;
        node.accounts.request(Stanza::parse(request.as_bytes()).unwrap());
        let reply = node.expect("id='upload'").await;
        assert!(reply.contains(expected), "{reply}");
    }
}
