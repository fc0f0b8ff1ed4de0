//! Finds webhooks. The configuration has the declared ones, and the rooms' records the created ones.

use jid::BareJid;
use warren_model::{RecordRow, UnixMs, Webhook};
use warren_room::store_tools::stored_webhooks;

use super::credentials::{new_token, token_hash};
use super::{Accounts, Result, Token};

/// A webhook of any room.
#[derive(Clone, Debug)]
pub struct ListedWebhook {
    /// The room to which it posts.
    pub room: BareJid,
    /// The last part of its URL.
    pub name: Box<str>,
    /// Its settings.
    pub webhook: Webhook,
    /// `None` if a FederatedRoom declares it.
    pub created_at: Option<UnixMs>,
}

/// Returns the token of a new webhook, and its hash.
pub fn new_webhook_token() -> Result<(Token, [u8; 32])> {
    let token = new_token()?;
    let hash = token_hash(token.expose()).try_into().expect("SHA-256 has 32 bytes");
    Ok((token, hash))
}

impl Accounts {
    /// Reads a created webhook from the store for each call, so a revocation applies at once on every node.
    pub async fn webhook(&self, room: &BareJid, name: &str) -> Result<Option<Webhook>> {
        let settings = self.current_settings()?;
        if let Some(declared) = settings.rooms.get(room).and_then(|room| room.clients.webhooks.get(name)) {
            return Ok(Some(declared.clone()));
        }
        let room = room.clone();
        let body = self.read(move |db| match db.room(&room)? {
            Some(stored) => Ok(db.room_record(stored.id, RecordRow::WEBHOOKS)?),
            None => Ok(None),
        });
        Ok(body.await?.and_then(|body| stored_webhooks(&body).remove(name)).map(|created| created.webhook))
    }

    /// Lists all webhooks, by room and name.
    pub async fn webhooks(&self) -> Result<Vec<ListedWebhook>> {
        let settings = self.settings().await?;
        let mut all = Vec::new();
        for (room, declared) in settings.rooms.iter() {
            for (name, webhook) in &declared.clients.webhooks {
                all.push(ListedWebhook {
                    room: room.clone(),
                    name: name.clone(),
                    webhook: webhook.clone(),
                    created_at: None,
                });
            }
        }
        for (address, body) in self.read(|db| Ok(db.room_records(RecordRow::WEBHOOKS)?)).await? {
            let Ok(room) = BareJid::new(&address) else { continue };
            for (name, created) in stored_webhooks(&body) {
                let created_at = Some(created.created_at);
                all.push(ListedWebhook { room: room.clone(), name, webhook: created.webhook, created_at });
            }
        }
        all.sort_by(|a, b| (&a.room, &a.name).cmp(&(&b.room, &b.name)));
        Ok(all)
    }
}
