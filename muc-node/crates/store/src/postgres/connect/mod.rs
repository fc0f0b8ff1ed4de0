//! Connecting to PostgreSQL the way libpq does: connection strings, TLS, and failover between hosts.

mod conninfo;
mod files;
mod settings;
mod tls;
pub(super) mod verify;
mod x509;

use std::error::Error as _;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_postgres::config::SslMode as Encryption;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Config, NoTls};

use self::settings::{Host, Settings};
use self::tls::SslMode;
use super::PostgresOptions;
use super::error::{PgError, connection_limit_remedy};
use super::session::Wire;

/// The pause after all hosts have failed.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// An index into the host list, and one address of that host. A Unix socket has no address.
type Endpoint = (usize, Option<IpAddr>);

/// The servers of a store, and how to connect to them.
#[derive(Clone)]
pub struct Target {
    dsn: Arc<str>,
    settings: Arc<Settings>,
    name: String,
    options: PostgresOptions,
    /// The time that one address gets for TCP, TLS, authentication and session setup.
    host_timeout: Duration,
    /// The endpoint that last accepted a connection, which is tried first. All connections of the store share this
    /// value. After a host fails, only one connection has to wait for that host's timeout.
    last_working: Arc<Mutex<Option<Endpoint>>>,
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Target {
    /// Reads a connection string, with defaults from the `PG*` environment variables.
    #[expect(clippy::disallowed_methods, reason = "the PostgreSQL backend is not part of the deterministic core")]
    pub fn parse(dsn: &str, options: PostgresOptions) -> Result<Self, String> {
        let settings = Settings::parse(dsn, &|name| std::env::var(name).ok(), options.statement_timeout)?;
        Ok(Self {
            dsn: dsn.into(),
            name: settings.name(),
            options,
            host_timeout: settings.connect_timeout.unwrap_or(options.connect_timeout),
            settings: Arc::new(settings),
            last_working: Arc::default(),
        })
    }

    /// Returns a copy with other timeouts. The timeout for each host is the connection string's `connect_timeout`, if
    /// set. But if `options` shortens the connect timeout, as it does for heartbeats, that value caps the timeout for
    /// each host.
    pub fn with(&self, options: PostgresOptions) -> Self {
        let configured = self.settings.connect_timeout.unwrap_or(options.connect_timeout);
        let shorter = options.connect_timeout < self.options.connect_timeout;
        let host_timeout = if shorter { configured.min(options.connect_timeout) } else { configured };
        Self { options, host_timeout, ..self.clone() }
    }

    /// Whether the sessions of both targets have the same database, user and settings.
    pub fn is_interchangeable_with(&self, other: &Self) -> bool {
        self.dsn == other.dsn && self.options == other.options
    }

    /// The servers and the database, without credentials.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether the URL has an unescaped `@`, so that its parts cannot be told apart.
    pub fn is_ambiguous(&self) -> bool {
        self.settings.ambiguous
    }

    pub fn options(&self) -> PostgresOptions {
        self.options
    }

    /// Tries every host at least once, and repeats until [`PostgresOptions::connect_timeout`] has passed. A server
    /// restart therefore causes a delay and not an error. If no host accepts, returns [`PgError::Refused`] if one of
    /// them rejected the connection, and otherwise [`PgError::Unavailable`].
    pub async fn connect(&self, writable: bool) -> Result<Wire, PgError> {
        let deadline = Instant::now() + self.options.connect_timeout;
        loop {
            let mut failures = Vec::new();
            if let Some(wire) = self.try_each_host(writable, &mut failures).await {
                return Ok(wire);
            }
            let transient = failures.iter().filter(|(_, error)| matches!(error, PgError::Lost(_))).count();
            if transient == 0 || Instant::now() + RETRY_INTERVAL >= deadline {
                // An ambiguous connection string may name a host that will never exist.
                let is_down = transient == failures.len() && !self.settings.ambiguous;
                let why = self.describe(failures);
                return Err(if is_down { PgError::Unavailable(why) } else { PgError::Refused(why) });
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Tries each host once, starting with the host and address that last worked. Appends each error to `failures`,
    /// with the host's index.
    async fn try_each_host(&self, writable: bool, failures: &mut Vec<(usize, PgError)>) -> Option<Wire> {
        let last_working = || self.last_working.lock().unwrap_or_else(PoisonError::into_inner);
        let preferred = *last_working();
        let mut hosts: Vec<_> = self.settings.hosts.iter().enumerate().collect();
        hosts.sort_by_key(|(index, _)| preferred.is_none_or(|(preferred, _)| preferred != *index));
        for (index, host) in hosts {
            let mut addresses = self.with_host_timeout(resolve(host)).await.unwrap_or_else(|error| {
                failures.push((index, error));
                Vec::new()
            });
            addresses.sort_by_key(|address| preferred != Some((index, *address)));
            for address in addresses {
                match self.open(host, address, writable).await {
                    Ok(wire) => {
                        *last_working() = Some((index, address));
                        return Some(wire);
                    }
                    Err(error) => failures.push((index, error)),
                }
            }
        }
        None
    }

    async fn with_host_timeout<T>(&self, step: impl Future<Output = Result<T, PgError>>) -> Result<T, PgError> {
        let timed_out = |_| PgError::Lost(format!("no connection after {} s", self.host_timeout.as_secs_f32()));
        timeout(self.host_timeout, step).await.map_err(timed_out)?
    }

    async fn open(&self, host: &Host, address: Option<IpAddr>, writable: bool) -> Result<Wire, PgError> {
        let started = Instant::now();
        let mut wire = self.with_host_timeout(self.log_in(host, address)).await?;
        // A pooler without a free server connection accepts the login, and queues the first statement.
        timeout_at(started + self.host_timeout, wire.configure(self.options, writable)).await.map_err(|_| {
            PgError::Lost(format!(
                "the server accepted the login, but did not respond within {} s: if it is a pooler such as PgBouncer, {}",
                self.host_timeout.as_secs_f32(),
                connection_limit_remedy("default_pool_size")
            ))
        })??;
        Ok(wire)
    }

    async fn log_in(&self, host: &Host, address: Option<IpAddr>) -> Result<Wire, PgError> {
        let mut config = self.settings.config.clone();
        config.host(&host.name).port(host.port);
        if let Some(address) = address {
            config.hostaddr(address);
        }
        self.add_stored_password(&mut config, host);

        let (first, fallback) = match self.settings.tls.mode {
            // libpq ignores sslmode on Unix sockets.
            _ if host.is_unix_socket() => (Encryption::Disable, None),
            SslMode::Disable => (Encryption::Disable, None),
            SslMode::Allow => (Encryption::Disable, Some(Encryption::Require)),
            SslMode::Prefer => (Encryption::Prefer, Some(Encryption::Disable)),
            SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull => (Encryption::Require, None),
        };
        let wire = match (self.handshake(&mut config, first).await?, fallback) {
            (Err(error), Some(fallback)) if depends_on_encryption(&error) => {
                // If the fallback mode fails too, report its error only if the password was wrong. Otherwise the error
                // of the preferred mode is the more useful one.
                let second = self.handshake(&mut config, fallback).await?;
                second.map_err(|second| {
                    connect_error(if second.code() == Some(&SqlState::INVALID_PASSWORD) { second } else { error })
                })?
            }
            (result, _) => result.map_err(connect_error)?,
        };
        Ok(wire)
    }

    /// Makes one connection attempt with the given encryption. The outer error is a local one, such as an unreadable
    /// certificate file, and the inner error comes from the attempt.
    async fn handshake(
        &self,
        config: &mut Config,
        encryption: Encryption,
    ) -> Result<Result<Wire, tokio_postgres::Error>, PgError> {
        config.ssl_mode(encryption);
        if encryption == Encryption::Disable {
            return Ok(config.connect(NoTls).await.map(Wire::new));
        }
        let tls = self.settings.tls.connector().map_err(PgError::Refused)?;
        Ok(config.connect(tls).await.map(Wire::new))
    }

    /// Reads the password file for every connection, so that a rotated password needs no restart.
    fn add_stored_password(&self, config: &mut Config, host: &Host) {
        let (None, Some(file)) = (config.get_password(), &self.settings.password_file) else { return };
        let user = config.get_user().unwrap_or_default();
        let key =
            |name| files::password(file, [name, &host.port.to_string(), config.get_dbname().unwrap_or(user), user]);
        let found = match key(&host.name) {
            Ok(None) if host.is_unix_socket() => key("localhost"),
            found => found,
        };
        match found {
            Ok(Some(password)) => drop(config.password(password)),
            Ok(None) => {}
            Err(why) => tracing::warn!("{why}"),
        }
    }

    /// One line with the failure of each host, and without credentials.
    fn describe(&self, failures: Vec<(usize, PgError)>) -> String {
        let settings = &self.settings;
        if settings.ambiguous {
            return "the connection failed: percent-encode @ and / in the password, and @ in the database name"
                .to_owned();
        }
        let describe = |(index, error): (usize, PgError)| match settings.hosts.get(index) {
            Some(host) if settings.hosts.len() > 1 => format!("{host}: {}", error.into_message()),
            _ => error.into_message(),
        };
        let mut lines: Vec<String> = failures.into_iter().map(describe).collect();
        lines.dedup();
        let text = lines.join("; ");
        // The server quotes the user name in its authentication errors.
        settings.config.get_user().map_or_else(|| text.clone(), |user| text.replace(&format!("\"{user}\""), "\"***\""))
    }
}

async fn resolve(host: &Host) -> Result<Vec<Option<IpAddr>>, PgError> {
    if host.address.is_some() || host.is_unix_socket() {
        return Ok(vec![host.address]);
    }
    let found = lookup_host((host.name.as_str(), host.port)).await.map_err(|error| PgError::Lost(error.to_string()))?;
    Ok(found.map(|address| Some(address.ip())).collect())
}

fn tls_error(error: &tokio_postgres::Error) -> Option<&rustls::Error> {
    error.source()?.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref()
}

/// Whether the TLS handshake failed, or `pg_hba.conf` rejected the connection.
fn depends_on_encryption(error: &tokio_postgres::Error) -> bool {
    tls_error(error).is_some() || error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
}

fn connect_error(error: tokio_postgres::Error) -> PgError {
    let remedy = match tls_error(&error) {
        Some(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer)) => {
            ": set sslrootcert to the CA that signed the server's certificate"
        }
        _ if error.source().is_some_and(|cause| cause.to_string() == "password missing") => {
            ": put it in the connection string, PGPASSWORD or ~/.pgpass"
        }
        None if error.as_db_error().is_some() || is_network_error(&error) => return error.into(),
        // The TLS or authentication settings do not match the server's, so a retry would fail in the same way.
        _ => "",
    };
    PgError::Refused(PgError::from(error).into_message() + remedy)
}

fn is_network_error(error: &tokio_postgres::Error) -> bool {
    error.is_closed() || error.source().is_some_and(<dyn std::error::Error>::is::<std::io::Error>)
}
