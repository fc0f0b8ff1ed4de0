//! Where an account's notifications go: one Web Push subscription for each browser session, and one ntfy topic.

use data_encoding::BASE32_NOPAD;
use warren_model::notification::Notification;
use warren_model::phone::TopicState;
use warren_model::push::{Push, Target};
use warren_model::{ClientSettings, UnixMs};
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{AccountKind, ItemRow, Snapshot, SubscriptionRow, Transaction};

use super::lost_topics::forget_loss;
use crate::credentials::token_hash;
use crate::phones::publish;
use crate::{Account, Accounts, Error, Result, address, existing, random};

/// The gateway does not know this collection, so XMPP clients can neither read nor write it.
pub(super) const NTFY_COLLECTION: &str = "ntfy";
pub(super) const TOPIC_ID: &str = "topic";
/// RFC 8291 section 3.2
const AUTH_SECRET_BYTES: usize = 16;

/// The targets of the accounts at the site's push services, each with the name of its account.
pub(super) fn read(
    db: &mut Snapshot<'_>,
    accounts: &[String],
    settings: &ClientSettings,
) -> Result<Vec<(String, Target)>, StoreError> {
    let services = &settings.clients.notifications;
    let mut targets = Vec::new();
    if services.web_push {
        let rows = db.subscriptions(accounts, clock::wall())?;
        targets.extend(rows.into_iter().map(|row| (row.account.clone(), browser(row))));
    }
    if services.ntfy.is_some() {
        let items = db.item_of_each(accounts, NTFY_COLLECTION, TOPIC_ID)?;
        targets.extend(items.into_iter().map(|item| (item.account, Target::Ntfy { topic: topic(&item.payload) })));
    }
    Ok(targets)
}

fn browser(SubscriptionRow { endpoint, mut keys, .. }: SubscriptionRow) -> Target {
    let auth = keys.split_off(keys.len().saturating_sub(AUTH_SECRET_BYTES));
    Target::Browser { endpoint, p256dh: keys, auth }
}

pub(super) fn topic(payload: &[u8]) -> String {
    String::from_utf8_lossy(payload).into_owned()
}

/// Whether the payload of an item lets its holder read the account's notifications.
pub fn is_secret_item(item: &ItemRow) -> bool {
    item.collection == NTFY_COLLECTION
}

pub(crate) fn stored_topic(db: &mut Snapshot<'_>, account: &str) -> Result<Option<String>, StoreError> {
    Ok(db.item(account, NTFY_COLLECTION, TOPIC_ID)?.map(|item| topic(&item.payload)))
}

pub(crate) fn accounts_with_topic(db: &mut Snapshot<'_>) -> Result<Vec<String>, StoreError> {
    let items = db.all_items_in(NTFY_COLLECTION)?.into_iter();
    Ok(items.filter(|item| item.id == TOPIC_ID).map(|item| item.account).collect())
}

pub(crate) fn store_topic(tx: &mut Transaction<'_>, account: &str, topic: &str) -> Result<()> {
    forget_loss(tx, account)?;
    let collection = NTFY_COLLECTION.to_owned();
    Ok(tx.put_item(&ItemRow {
        account: account.to_owned(),
        collection,
        id: TOPIC_ID.to_owned(),
        payload: topic.into(),
    })?)
}

/// Deletes the topic at its user's wish.
pub(crate) fn drop_topic(tx: &mut Transaction<'_>, account: &str) -> Result<()> {
    forget_loss(tx, account)?;
    Ok(tx.delete_item(account, NTFY_COLLECTION, TOPIC_ID)?)
}

impl Accounts {
    /// The subscription of the browser session `token`.
    pub async fn push_subscription(&self, token: &str) -> Result<Option<Target>> {
        let hash = token_hash(token);
        self.read(move |db| Ok(db.subscription(&hash)?.map(browser))).await
    }

    /// The account's ntfy topic.
    pub async fn ntfy_topic(&self, account: &Account) -> Result<Option<String>> {
        let name = account.name.clone();
        self.read(move |db| Ok(stored_topic(db, &name)?)).await
    }

    /// Gives the account of the browser session `token` a new ntfy topic with 120 random bits.
    pub async fn replace_ntfy_topic(&self, account: &Account, token: &str) -> Result<()> {
        let topic = format!("warren-{}", BASE32_NOPAD.encode(&random::<15>()?).to_lowercase());
        self.put_push_target(account, token, Target::Ntfy { topic }).await
    }

    /// Replaces the subscription of the browser session `token`, or its account's topic. The caller checks `target`.
    pub async fn put_push_target(&self, account: &Account, token: &str, target: Target) -> Result<()> {
        if account.kind == AccountKind::Guest {
            return Err(Error::Disabled("guests get no push notifications: log in with an account".to_owned()));
        }
        self.0.queues.admit_write(&account.jid, 0)?;
        let hash = token_hash(token);
        let settings = self.current_settings()?;
        self.write(move |tx| {
            let session = tx.session(&hash)?;
            let session = session.ok_or_else(|| Error::Expired("your session has ended: log in again".to_owned()))?;
            let account = session.account;
            let row = existing(tx, &account)?;
            publish::check_unbarred(tx, &row, &settings)?;
            match target {
                Target::Browser { endpoint, p256dh, auth } => {
                    let keys = [p256dh, auth].concat();
                    tx.put_subscription(&SubscriptionRow { session: session.id, account, endpoint, keys })?;
                }
                Target::Ntfy { topic } => {
                    publish::end_topic(tx, &account, TopicState::Ended)?;
                    store_topic(tx, &account, &topic)?;
                    publish::new_topic(tx, &row, &settings)?;
                }
            }
            Ok(())
        })
        .await
    }

    /// Sends a last notification to up to `max` browsers whose login has expired, and returns their number. Their users
    /// would otherwise not notice that notifications have stopped.
    pub(crate) async fn notify_expired_logins(&self, now: UnixMs, max: usize) -> Result<usize> {
        if !self.current_settings()?.clients.notifications.web_push {
            return Ok(0);
        }
        let rows = self.write(move |tx| Ok(tx.take_expired_subscriptions(now, max)?)).await?;
        let count = rows.len();
        self.send_last_pushes(rows).map(|()| count)
    }

    /// Asks the browsers whose subscriptions have ended with their sessions to log in again.
    pub(crate) fn send_last_pushes(&self, subscriptions: Vec<SubscriptionRow>) -> Result<()> {
        if !self.current_settings()?.clients.notifications.web_push {
            return Ok(());
        }
        subscriptions.into_iter().try_for_each(|row| self.send_last_push(row.account.clone(), browser(row)))
    }

    pub(super) fn send_last_push(&self, account: String, target: Target) -> Result<()> {
        let notification = Notification::expired_login(address(&account, &self.current_settings()?.clients)?).into();
        self.0.host.push(Push { account, target, notification }, None);
        Ok(())
    }

    /// Deletes one of an account's subscriptions, or its topic.
    pub async fn remove_push_target(&self, account: &str, target: &Target) -> Result<()> {
        let account = account.to_owned();
        let target = target.clone();
        let settings = self.current_settings()?;
        self.write(move |tx| match target {
            Target::Browser { endpoint, .. } => Ok(tx.delete_subscription(&account, &endpoint)?),
            Target::Ntfy { .. } => {
                let row = existing(tx, &account)?;
                publish::turn_off(tx, &row, &settings)?;
                drop_topic(tx, &account)
            }
        })
        .await
    }

    /// Deletes the subscription of the browser session `token`, if it has one.
    pub async fn end_push_subscription(&self, token: &str) -> Result<()> {
        let hash = token_hash(token);
        let Some(row) = self.read(move |db| Ok(db.subscription(&hash)?)).await? else { return Ok(()) };
        self.write(move |tx| Ok(tx.delete_subscription(&row.account, &row.endpoint)?)).await
    }
}
