//! Web Push subscriptions. Each is part of a browser session's row, so that it ends with the session.

use warren_model::UnixMs;

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Corrupt, Field, Statement, Value};

type Result<T> = std::result::Result<T, StoreError>;

const SELECT: &str = "SELECT id, account, push_endpoint, push_keys FROM account_credential WHERE push_keys IS NOT NULL";

/// The subscription of one browser session.
#[derive(Clone, PartialEq, Eq)]
pub struct SubscriptionRow {
    /// The id of the session's credential.
    pub session: u64,
    /// The name of the session's account.
    pub account: String,
    /// The URL at the push service. No two sessions have the same one.
    pub endpoint: String,
    /// The browser's public key and authentication secret.
    pub keys: Vec<u8>,
}

fn read(c: &mut Columns) -> std::result::Result<SubscriptionRow, Corrupt> {
    Ok(SubscriptionRow { session: c.get()?, account: c.get()?, endpoint: c.get()?, keys: c.get()? })
}

impl Snapshot<'_> {
    /// Finds the subscription of a session by the hash of its token.
    pub fn subscription(&mut self, token_hash: &[u8]) -> Result<Option<SubscriptionRow>> {
        let statement = Statement::new(format!("{SELECT} AND token_hash = ?1"), [Value::Bytes(token_hash.into())]);
        Ok(self.query(statement, read)?.pop())
    }

    /// Lists the subscriptions of the accounts' sessions that have not expired.
    pub fn subscriptions(&mut self, accounts: &[String], now: UnixMs) -> Result<Vec<SubscriptionRow>> {
        let sql = format!("{SELECT} AND (expires_at IS NULL OR expires_at > ?1) AND account");
        self.query_in(&sql, &[now.value()], accounts, read)
    }
}

impl Transaction<'_> {
    /// Sets a session's subscription, and removes its endpoint from any other session.
    pub fn put_subscription(&mut self, row: &SubscriptionRow) -> Result<()> {
        let statement = Statement::new(format!("{SELECT} AND push_endpoint = ?1"), [row.endpoint.value()]);
        for former in self.query(statement, read)? {
            self.delete_subscription(&former.account, &former.endpoint)?;
        }
        let sql = "UPDATE account_credential SET push_endpoint = ?2, push_keys = ?3 WHERE id = ?1";
        self.execute(sql, [row.session.value(), row.endpoint.value(), row.keys.value()])?;
        self.touch(&row.account)
    }

    /// Deletes an account's subscription with this endpoint.
    pub fn delete_subscription(&mut self, account: &str, endpoint: &str) -> Result<()> {
        let sql = "UPDATE account_credential SET push_endpoint = NULL, push_keys = NULL \
                   WHERE account = ?1 AND push_endpoint = ?2";
        self.execute(sql, [account.into(), endpoint.into()])?;
        self.touch(account)
    }

    /// Deletes up to `max` subscriptions whose sessions have expired, and returns them.
    pub fn take_expired_subscriptions(&mut self, now: UnixMs, max: usize) -> Result<Vec<SubscriptionRow>> {
        let statement = Statement::new(format!("{SELECT} AND expires_at <= ?1 LIMIT ?2"), [now.value(), max.into()]);
        let rows = self.query(statement, read)?;
        rows.iter().try_for_each(|row| self.delete_subscription(&row.account, &row.endpoint))?;
        Ok(rows)
    }

    /// Deletes all of an account's subscriptions.
    pub fn delete_subscriptions(&mut self, account: &str) -> Result<()> {
        let sql = "UPDATE account_credential SET push_endpoint = NULL, push_keys = NULL WHERE account = ?1";
        self.execute(sql, [account.into()])?;
        self.touch(account)
    }
}
