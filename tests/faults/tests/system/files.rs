//! Files between two sites in component mode, whose stanzas pass through Prosody and ejabberd.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use warren_faults::run;
use warren_testkit::direct::{Connector, DirectClient, PASSWORD, files};
use warren_testkit::node::Node;
use warren_testkit::peers::xml::body_of;
use warren_testkit::peers::{Port, Site, World};

const TIMEOUT: Duration = Duration::from_mins(1);

/// A site with files, and a direct user in its room. The user's nickname is the site's domain.
struct FileSite {
    node: Node,
    user: DirectClient,
    http: Port,
    _c2s: Port,
}

impl FileSite {
    async fn start(world: &World, site: Site) -> Result<Self> {
        let home = site.domain();
        let other = site.other().domain();
        let c2s = Port::reserve()?;
        let http = Port::reserve()?;
        let service = format!(
            "homeDomains: [{home}, direct.{home}]\n  files: {{enabled: true}}\n  clients: {{domain: direct.{home}, \
             requireTls: false, publicUrl: 'http://{}', accountsSecretRef: {{name: accounts, key: all}}}}",
            http.addr()
        );
        let secret = format!(
            "{{apiVersion: v1, kind: Secret, metadata: {{name: accounts}}, stringData: {{all: 'alice:{PASSWORD}'}}}}"
        );
        let config = Node::config(world, site)?
            .replace(&format!("homeDomains: [{home}]"), &service)
            .replace(&format!("domains: [{other}]"), &format!("domains: [{other}, direct.{other}]"));
        let node = config.with("accounts.yaml", secret).client_port(&c2s).http_port(&http).start().await?;
        let mut user = Connector::plain(c2s.addr(), &format!("direct.{home}")).login("alice", PASSWORD).await?;
        user.join(node.room(), home).await?;
        Ok(Self { node, user, http, _c2s: c2s })
    }

    async fn send_file(&mut self, receiver: &mut Self, seed: u64) -> Result<()> {
        let name = format!("noise{seed}.bin");
        let content = files::noise(1_000_000, seed);
        let url = self.user.upload(&name, &content).await?;
        self.user.post_file(self.node.room(), &url).await?;
        let message = receiver.user.expect(&name, |stanza| body_of(stanza).is_some_and(|body| body.ends_with(&name)));
        let copy = body_of(&message.await?).context("the message has no body")?;
        ensure!(copy.contains(&receiver.http.addr().to_string()), "{copy} is not the receiver's own copy");
        ensure!(files::download(&copy, TIMEOUT).await.with_context(|| receiver.node.report())? == content);
        Ok(())
    }
}

#[test]
fn files_cross_xmpp_servers_in_both_directions() {
    run(async {
        let world = World::start().await?;
        let mut wonderland = FileSite::start(&world, Site::Wonderland).await?;
        let mut denmark = FileSite::start(&world, Site::Denmark).await?;
        let remote = format!("{}/{}", wonderland.node.room(), Site::Denmark.domain());
        wonderland.user.expect("the other site", |stanza| stanza.attr("from") == Some(&remote)).await?;
        wonderland.send_file(&mut denmark, 1).await?;
        denmark.send_file(&mut wonderland, 2).await
    });
}
