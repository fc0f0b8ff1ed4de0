//! A member of the team, whose client is in the room on one site.

use std::time::Duration;

use anyhow::{Result, ensure};
use minidom::Element;
use warren_cluster::eventually;
use warren_testkit::direct::{Connector, DirectClient, read_archive};
use warren_testkit::peers::{body_of, notice_type};

use super::manifests::{PASSWORD, Site};

/// The type of the notice that messages may be missing.
const GAP_NOTICE: &str = "gap";

pub struct Person {
    pub name: &'static str,
    pub site: &'static str,
    room: String,
    client: DirectClient,
    /// The stanzas that arrived while the client read the archive.
    unread: Vec<Element>,
}

impl Person {
    pub async fn join(name: &'static str, site: &Site) -> Result<Self> {
        let connector = Connector::plain(site.c2s.addr(), &site.user_domain());
        let room = site.room();
        // The node imports the accounts and their groups in the background.
        let enter = async || {
            let mut client = connector.login(name, PASSWORD).await?;
            client.join(&room, name).await?;
            Ok(client)
        };
        let client = eventually(&format!("{name} joins {room}"), enter).await?;
        Ok(Self { name, site: site.name, room, client, unread: Vec::new() })
    }

    pub async fn send(&mut self, text: &str) -> Result<()> {
        self.client.send_groupchat(&self.room, text).await
    }

    pub async fn expect_message(&mut self, text: &str) -> Result<()> {
        self.client.expect_body(text).await.map(drop)
    }

    /// The texts in the room's archive on this person's site.
    pub async fn read_archive(&mut self) -> Result<Vec<String>> {
        let messages = read_archive(&mut self.client, &self.room, None, &mut self.unread).await?;
        Ok(messages.into_iter().map(|(_, text)| text).collect())
    }

    /// Fails if the room has ever told this person that messages may be missing.
    pub async fn ensure_no_gap_notice(&mut self) -> Result<()> {
        self.unread.extend(self.client.collect(Duration::from_millis(100)).await?);
        let notice = self.unread.iter().find(|stanza| notice_type(stanza) == Some(GAP_NOTICE));
        ensure!(notice.is_none(), "the room has told {}: {:?}", self.name, notice.and_then(body_of));
        Ok(())
    }
}
