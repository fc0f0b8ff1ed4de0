//! The connection of an [`crate::accounts::AccountStore`] to PostgreSQL.

use super::columns::columns;
use super::read::{DECLARED_ROOM, SNAPSHOT};
use super::session::{Call, Connection, PgError, Session, Target};
use super::write::{end, execute_all};
use super::{PostgresOptions, Workload, unreachable};
use crate::sql::{Columns, Statement};
use crate::{StoreError, accounts};

/// The migration step that adds the account tables. The index on `affiliation` finds the rooms of a user's bookmarks.
pub const TABLES: &str = r#"
CREATE TABLE IF NOT EXISTS account_meta (
    one bool PRIMARY KEY CHECK (one),
    version int8 NOT NULL,
    last_deletion int8 NOT NULL,
    site_key bytea
);
INSERT INTO account_meta VALUES (true, 0, 0, NULL) ON CONFLICT DO NOTHING;
CREATE TABLE IF NOT EXISTS account (
    name text COLLATE "C" PRIMARY KEY,
    kind int2 NOT NULL,
    disabled bool NOT NULL,
    group_names text NOT NULL,
    salt bytea NOT NULL,
    iterations int8 NOT NULL,
    display_name text,
    issuer text COLLATE "C",
    subject text COLLATE "C",
    room text,
    link int8,
    created_at int8 NOT NULL,
    valid_until int8,
    refresh_at int8,
    refresh_token bytea,
    version int8 NOT NULL,
    UNIQUE (issuer, subject)
);
CREATE INDEX IF NOT EXISTS account_version ON account (version);
CREATE INDEX IF NOT EXISTS account_kind ON account (kind, link);
CREATE INDEX IF NOT EXISTS account_refresh ON account (refresh_at);
CREATE TABLE IF NOT EXISTS account_credential (
    id int8 PRIMARY KEY,
    account text COLLATE "C" NOT NULL,
    kind int2 NOT NULL,
    label text NOT NULL,
    token_hash bytea UNIQUE,
    scram_keys bytea NOT NULL,
    created_at int8 NOT NULL,
    expires_at int8,
    last_used_at int8
);
CREATE INDEX IF NOT EXISTS account_credential_account ON account_credential (account, id);
CREATE INDEX IF NOT EXISTS account_credential_expiry ON account_credential (expires_at);
CREATE TABLE IF NOT EXISTS account_item (
    account text COLLATE "C" NOT NULL,
    collection text COLLATE "C" NOT NULL,
    id text COLLATE "C" NOT NULL,
    payload bytea NOT NULL,
    PRIMARY KEY (account, collection, id)
);
CREATE TABLE IF NOT EXISTS account_inbox (
    account text COLLATE "C" NOT NULL,
    topic bytea NOT NULL,
    id int8 NOT NULL,
    invitation bool NOT NULL,
    expires_at int8 NOT NULL,
    stanza bytea NOT NULL,
    PRIMARY KEY (account, topic)
);
CREATE INDEX IF NOT EXISTS account_inbox_expiry ON account_inbox (expires_at);
CREATE TABLE IF NOT EXISTS guest_link (
    id int8 PRIMARY KEY,
    token_hash bytea NOT NULL UNIQUE,
    room text NOT NULL,
    created_at int8 NOT NULL,
    expires_at int8 NOT NULL,
    max_uses int8 NOT NULL,
    uses int8 NOT NULL
);
CREATE INDEX IF NOT EXISTS affiliation_jid ON affiliation (jid) WHERE NOT managed;
"#;

/// The migration step that ties links and messages to rooms, and records deletions and the networks of logins.
pub const REFERENCES: &str = r#"
ALTER TABLE guest_link ADD COLUMN IF NOT EXISTS room_id int8,
    ADD COLUMN IF NOT EXISTS declared bool NOT NULL DEFAULT false;
ALTER TABLE account_inbox ADD COLUMN IF NOT EXISTS room_id int8;
CREATE TABLE IF NOT EXISTS account_deletion (
    id int8 PRIMARY KEY,
    previous int8 NOT NULL,
    name text NOT NULL
);
CREATE TABLE IF NOT EXISTS account_network (
    account text COLLATE "C" NOT NULL,
    network bytea NOT NULL,
    expires_at int8 NOT NULL,
    PRIMARY KEY (account, network)
);
CREATE INDEX IF NOT EXISTS account_network_network ON account_network (network, expires_at);
CREATE INDEX IF NOT EXISTS account_network_expiry ON account_network (expires_at);
"#;

/// The migration step that adds the keys of pairing.
pub const PAIRING: &str = "
ALTER TABLE object ADD COLUMN IF NOT EXISTS peer_key text, ADD COLUMN IF NOT EXISTS peer_key_uid text;
CREATE TABLE IF NOT EXISTS pairing_key (id int8 PRIMARY KEY, seed bytea NOT NULL);
CREATE TABLE IF NOT EXISTS used_code (code text PRIMARY KEY);
";

/// The migration step that adds the Web Push subscription of a browser session.
pub const SUBSCRIPTIONS: &str = r#"
ALTER TABLE account_credential ADD COLUMN IF NOT EXISTS push_endpoint text COLLATE "C",
    ADD COLUMN IF NOT EXISTS push_keys bytea;
CREATE UNIQUE INDEX IF NOT EXISTS account_credential_push ON account_credential (push_endpoint);
"#;

pub struct PostgresAccounts {
    connection: Connection,
    /// The session of the open transaction. It is dropped after an error, which makes the server roll back.
    session: Option<Session>,
}

impl PostgresAccounts {
    pub fn new(dsn: &str, options: PostgresOptions, workload: Workload) -> Result<Self, StoreError> {
        let target =
            Target::parse(dsn, options).map_err(|why| unreachable("connection string", PgError::Refused(why)))?;
        Ok(Self { connection: Connection::pooled(target, workload), session: None })
    }

    pub(super) fn begin(&mut self, calls: &[Call<'_>]) -> Result<(), StoreError> {
        let mut attempt = || {
            let mut session = self.connection.take()?;
            session.run(self.connection.timeout(), |wire| async move {
                wire.take_warning();
                execute_all(wire, calls).await
            })?;
            Ok(session)
        };
        self.session = Some(match attempt() {
            // The server may have closed the idle connection.
            Err(PgError::Lost(_)) => attempt()?,
            result => result?,
        });
        Ok(())
    }

    fn take_session(&mut self) -> Result<Session, StoreError> {
        self.session.take().ok_or_else(|| StoreError::Failed("the transaction was aborted".to_owned()))
    }
}

impl accounts::Connection for PostgresAccounts {
    fn begin_read(&mut self) -> Result<(), StoreError> {
        self.begin(&[Call::plain(SNAPSHOT)])
    }

    fn begin_write(&mut self) -> Result<(), StoreError> {
        self.begin(&[Call::plain("BEGIN"), Call::plain("SELECT version FROM account_meta WHERE one FOR UPDATE")])
    }

    fn begin_concurrent_write(&mut self) -> Result<(), StoreError> {
        self.begin(&[Call::plain("BEGIN")])
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn run(&mut self, statement: Statement<'_>) -> Result<Vec<Columns>, StoreError> {
        let mut session = self.take_session()?;
        let rows = session.run(self.connection.timeout(), |wire| wire.call(statement.into()))?;
        self.session = Some(session);
        Ok(rows.iter().map(columns).collect::<Result<_, _>>()?)
    }

    fn commit(&mut self, _changed: bool) -> Result<(), StoreError> {
        let mut session = self.take_session()?;
        let result = session.run(self.connection.timeout(), |wire| end(wire, Ok(())));
        Ok(self.connection.put_back(session, result)?)
    }

    fn declared_room(&self) -> &'static str {
        DECLARED_ROOM
    }

    fn roll_back(&mut self) {
        let Some(mut session) = self.session.take() else { return };
        let result = session.run(self.connection.timeout(), |wire| wire.call(Call::plain("ROLLBACK")));
        // After an error, `put_back` closes the connection, which also ends the transaction.
        drop(self.connection.put_back(session, result));
    }
}
