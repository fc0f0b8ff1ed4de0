//! What the users of a site do.

use anyhow::{Result, ensure};

use super::Site;
use crate::direct::files::{Response, WebLogin, request_at};
use crate::direct::{Connector, DirectClient};

impl Site {
    pub async fn login(&self, name: &str) -> Result<DirectClient> {
        Connector::plain(self.addr(&self.ports.c2s), self.domain).login(name, &self.password).await
    }

    /// Logs in as Alice, and joins `room` with the site's domain as her nick.
    pub async fn enter(&self, room: &str) -> Result<DirectClient> {
        let mut client = self.login("alice").await?;
        client.join(room, self.domain).await?;
        Ok(client)
    }

    /// Enters the room `ops`, and writes a message there.
    pub async fn say(&self, body: &str) -> DirectClient {
        let mut client = self.enter(&self.room("ops")).await.unwrap();
        client.send_groupchat(&self.room("ops"), body).await.unwrap();
        client.expect_body(body).await.unwrap();
        client
    }

    pub async fn web_login(&self, name: &str) -> Result<WebLogin> {
        WebLogin::start(self.addr(&self.ports.http), &self.url(""), name, &self.password).await
    }

    /// Turns ntfy on at the account page, and returns the topic that the page shows.
    pub async fn create_ntfy_topic(&self, name: &str) -> Result<String> {
        self.web_login(name).await?.create_ntfy_topic().await
    }

    /// Sends an HTTP request to this site.
    pub async fn request(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Response> {
        request_at(self.addr(&self.ports.http), method, &self.url(path), headers, body).await
    }

    /// Uploads a file, and returns its URL.
    pub async fn upload(&self, client: &mut DirectClient, name: &str, content: &[u8]) -> Result<String> {
        let slot = client.request_slot(name, content.len()).await?;
        let response = request_at(self.addr(&self.ports.http), "PUT", &slot.put, &[], content).await?;
        ensure!(response.status == 201, "an upload to {} failed: {}", self.domain, response.text());
        Ok(slot.get)
    }
}
