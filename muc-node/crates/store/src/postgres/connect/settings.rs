//! The meaning of libpq's connection parameters. Errors name a parameter, but never repeat its value.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslNegotiation};

use super::conninfo::{ConnInfo, Environment};
use super::files;
use super::tls::{SslMode, TlsSettings};

const DEFAULT_PORT: u16 = 5432;
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_COUNT: u32 = 3;
/// Linux's shortest retransmission timeout. A lower `tcp_user_timeout` ends a connection at its first lost packet.
const MIN_TCP_USER_TIMEOUT_MS: u64 = 200;

/// The libpq parameters that Warren does not support. Each entry has the name, the values that are accepted because
/// they do not request the feature, and the error text for any other value.
const UNSUPPORTED: &[(&str, &[&str], &str)] = &[
    ("gssencmode", &["disable", "prefer"], "Warren has no GSSAPI encryption; use sslmode=verify-full"),
    ("min_protocol_version", &["3.0"], "Warren uses protocol version 3.0; remove the parameter"),
    ("oauth_issuer", &[], "Warren has no OAuth client; use a password or a client certificate"),
    ("replication", &["0", "false", "off", "no"], "Warren needs an ordinary session; remove the parameter"),
    ("require_auth", &[], "Warren cannot restrict the authentication method; use channel_binding=require"),
    ("requirepeer", &[], "Warren cannot check the owner of a socket; restrict access to its directory instead"),
    ("scram_client_key", &[], "Warren needs the password itself; use password"),
    ("sslcertmode", &["disable", "allow"], "Warren cannot require a certificate request; use sslcertmode=allow"),
    ("sslcrl", &[], "Warren does not check revocation lists; remove the parameter"),
    ("sslcrldir", &[], "Warren does not check revocation lists; remove the parameter"),
    ("sslkeylogfile", &[], "Warren does not log TLS keys; remove the parameter"),
];

/// One entry of the host list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// A host name, an IP address, or the directory of a Unix socket.
    pub name: String,
    /// `hostaddr`: the address to connect to instead of resolving the name.
    pub address: Option<IpAddr>,
    pub port: u16,
}

impl Host {
    pub fn is_unix_socket(&self) -> bool {
        self.address.is_none() && self.name.starts_with('/')
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            directory if self.is_unix_socket() => f.write_str(directory),
            ipv6 if ipv6.contains(':') => write!(f, "[{ipv6}]:{}", self.port),
            name => write!(f, "{name}:{}", self.port),
        }
    }
}

/// The connection settings from the connection string, the libpq service file and the `PG*` environment variables.
pub struct Settings {
    pub hosts: Vec<Host>,
    /// The client configuration that all hosts share. It names no host.
    pub config: Config,
    pub tls: TlsSettings,
    /// `connect_timeout`, which applies to each address separately.
    pub connect_timeout: Option<Duration>,
    pub password_file: Option<PathBuf>,
    /// Whether the host and database names could be pieces of the password, and so must not be printed.
    pub ambiguous: bool,
}

impl Settings {
    /// Parses a connection string. Parameters that it omits come from the libpq service file, if a service is named,
    /// and then from the environment. `tcp_timeout` is the default time for detecting a dead connection.
    pub fn parse(dsn: &str, env: Environment<'_>, tcp_timeout: Duration) -> Result<Self, String> {
        let mut info = ConnInfo::parse(dsn)?;
        let environment = ConnInfo::from_environment(env);
        if let Some(service) = info.get("service").or(environment.get("service")) {
            info.fill_from(files::service(service, env)?);
        }
        info.fill_from(environment);
        for (name, harmless, why) in UNSUPPORTED {
            if info.get(name).is_some_and(|value| !harmless.contains(&value)) {
                return Err(format!("this value of {name} is not supported: {why}"));
            }
        }

        let tls = TlsSettings::parse(&info, env)?;
        let mut config = session_config(&info, tls.mode)?;
        configure_tcp(&mut config, &info, tcp_timeout)?;
        Ok(Self {
            hosts: hosts(&info)?,
            config,
            tls,
            connect_timeout: positive(&info, "connect_timeout")?.map(Duration::from_secs),
            password_file: info.get("passfile").map(PathBuf::from).or_else(|| files::in_home(env, ".pgpass")),
            ambiguous: info.is_ambiguous(),
        })
    }

    /// The servers and the database, without credentials.
    pub fn name(&self) -> String {
        if self.ambiguous {
            return "postgresql://(hidden, because the URL has an unescaped @)".to_owned();
        }
        let hosts: Vec<String> = self.hosts.iter().map(Host::to_string).collect();
        format!("postgresql://{}/{}", hosts.join(","), self.config.get_dbname().unwrap_or_default())
    }
}

/// Looks up the value of the parameter `name` in `choices`, ignoring case. Returns `None` if the parameter is unset.
pub fn choice<T: Copy>(info: &ConnInfo, name: &str, choices: &[(&str, T)]) -> Result<Option<T>, String> {
    let Some(value) = info.get(name) else { return Ok(None) };
    let found = choices.iter().find(|(known, _)| known.eq_ignore_ascii_case(value));
    found.map(|(_, meaning)| Some(*meaning)).ok_or_else(|| {
        let names: Vec<_> = choices.iter().map(|(known, _)| *known).collect();
        format!("{name} must be one of {}", names.join(", "))
    })
}

fn number<T: FromStr>(info: &ConnInfo, name: &str) -> Result<Option<T>, String> {
    info.get(name).map(|value| value.trim().parse().map_err(|_| format!("{name} must be an integer"))).transpose()
}

/// Parses an integer parameter. Returns `None` if it is unset, zero or negative, all of which select the default.
fn positive(info: &ConnInfo, name: &str) -> Result<Option<u64>, String> {
    Ok(number::<i32>(info, name)?.and_then(|value| u64::try_from(value).ok()).filter(|value| *value > 0))
}

fn hosts(info: &ConnInfo) -> Result<Vec<Host>, String> {
    let (names, addresses, ports) = (info.list("host"), info.list("hostaddr"), info.list("port"));
    let count = names.len().max(addresses.len()).max(1);
    if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
        return Err("host and hostaddr must list the same number of entries".to_owned());
    }
    if ports.len() > 1 && ports.len() != count {
        return Err("port must be one number, or one number for each host".to_owned());
    }
    let host = |index: usize| {
        let item =
            |list: &[&str], index: usize| list.get(index).filter(|item| !item.is_empty()).map(|s| (*s).to_owned());
        let port =
            item(&ports, if ports.len() == 1 { 0 } else { index }).map_or(Ok(DEFAULT_PORT), |p| p.trim().parse());
        let port = port.map_err(|_| "port must be a number up to 65535: percent-encode @ / ? in a URL's password")?;
        let address = item(&addresses, index).map(|address| address.parse::<IpAddr>());
        let address = address.transpose().map_err(|_| "hostaddr must be an IP address: use host for a name")?;
        // Without a host, libpq uses a socket directory that is compiled into it. Warren cannot know that directory, so
        // a host is required.
        let name = item(&names, index)
            .or(address.map(|address| address.to_string()))
            .ok_or("it names no host: add one, or host=/var/run/postgresql for a local Unix socket")?;
        if name.starts_with('@') {
            return Err("abstract Unix sockets are not supported: set host to a socket directory".to_owned());
        }
        Ok(Host { name, address, port })
    };
    (0..count).map(host).collect()
}

fn session_config(info: &ConnInfo, ssl_mode: SslMode) -> Result<Config, String> {
    let mut config = Config::new();
    if let Some(user) = info.get("user").map(str::to_owned).or_else(|| whoami::username().ok()) {
        config.user(user);
    }
    if let Some(password) = info.bytes("password") {
        config.password(password);
    }
    if let Some(database) = info.get("dbname") {
        config.dbname(database);
    }
    if let Some(options) = info.get("options") {
        config.options(options);
    }
    config.application_name(info.get("application_name").or(info.get("fallback_application_name")).unwrap_or("warren"));

    let bindings = [
        ("disable", ChannelBinding::Disable),
        ("prefer", ChannelBinding::Prefer),
        ("require", ChannelBinding::Require),
    ];
    config.channel_binding(choice(info, "channel_binding", &bindings)?.unwrap_or(ChannelBinding::Prefer));
    if choice(info, "sslnegotiation", &[("postgres", false), ("direct", true)])? == Some(true) {
        if ssl_mode < SslMode::Require {
            return Err("sslnegotiation=direct needs sslmode=require or stronger".to_owned());
        }
        config.ssl_negotiation(SslNegotiation::Direct);
    }

    // A standby may lack acknowledged commits, so even readers use the primary. Only one host qualifies, which makes
    // load_balance_hosts meaningless.
    let wants_standby = [
        ("any", false),
        ("read-write", false),
        ("primary", false),
        ("read-only", true),
        ("standby", true),
        ("prefer-standby", true),
    ];
    if choice(info, "target_session_attrs", &wants_standby)? == Some(true) {
        tracing::warn!("target_session_attrs is ignored: Warren always connects to the primary");
    }
    choice(info, "load_balance_hosts", &[("disable", ()), ("random", ())])?;
    Ok(config)
}

fn configure_tcp(config: &mut Config, info: &ConnInfo, default_timeout: Duration) -> Result<(), String> {
    let seconds = |name| Ok::<_, String>(positive(info, name)?.map(Duration::from_secs));
    let user_timeout = match positive(info, "tcp_user_timeout")? {
        None => default_timeout,
        Some(millis @ MIN_TCP_USER_TIMEOUT_MS..) => Duration::from_millis(millis),
        Some(millis) => {
            return Err(format!(
                "tcp_user_timeout is in milliseconds, and {millis} ms would end healthy connections: multiply it by 1000"
            ));
        }
    };
    let count = number::<u32>(info, "keepalives_count")?.filter(|count| *count > 0);
    config
        .tcp_user_timeout(user_timeout)
        .keepalives(number::<i64>(info, "keepalives")? != Some(0))
        .keepalives_idle(seconds("keepalives_idle")?.unwrap_or(default_timeout))
        .keepalives_interval(seconds("keepalives_interval")?.unwrap_or(KEEPALIVE_INTERVAL))
        .keepalives_retries(count.unwrap_or(KEEPALIVE_COUNT));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(dsn: &str, env: &[(&str, &str)]) -> Result<Settings, String> {
        let lookup = |name: &str| env.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        Settings::parse(dsn, &lookup, Duration::from_secs(4))
    }

    #[test]
    fn common_libpq_parameters_are_accepted() {
        for parameters in [
            "sslmode=verify-full",
            "sslrootcert=system",
            "sslmode=allow",
            "target_session_attrs=primary",
            "gssencmode=disable krbsrvname=postgres",
            "client_encoding=LATIN1",
            "keepalives=1 keepalives_idle=30 keepalives_count=5 keepalives_retries=5",
            "sslcompression=0 sslsni=1 ssl_min_protocol_version=TLSv1.3",
            "fallback_application_name=x connect_timeout=0 load_balance_hosts=random",
        ] {
            assert_eq!(parse(&format!("host=h {parameters}"), &[]).err(), None, "{parameters}");
        }
    }

    #[test]
    fn errors_name_the_cause() {
        for (dsn, cause) in [
            ("host=h sslmode=always", "sslmode must be one of disable, allow"),
            ("host=h sslmode=verify-ca", "add sslrootcert=FILE"),
            ("host=h sslmode=require sslrootcert=system", "needs sslmode=verify-full"),
            ("host=h sslcert=c", "sslkey"),
            ("host=h gssencmode=require", "no GSSAPI"),
            ("host=h sslcrl=list.pem", "revocation lists"),
            ("host=h sslmod=require", "the parameter after host is not a libpq parameter"),
            ("host=a,b port=1,2,3", "one number for each host"),
            ("host=h password='x", "no closing quote"),
            ("postgres:///db", "names no host"),
            ("service=missing", "PGSERVICEFILE"),
            ("warren", "a URL begins with postgresql://"),
        ] {
            let error = parse(dsn, &[]).err().unwrap();
            assert!(error.contains(cause), "{dsn}: {error}");
        }
    }

    #[test]
    fn neither_errors_nor_names_contain_credentials() {
        let delimiters = ["", "?", "/", "@", ":", "&", "=", "#", "%", " ", "'", ",", "[", "\\"];
        for (a, b, c) in delimiters.iter().flat_map(|a| delimiters.map(|b| delimiters.map(|c| (a, b, c)))).flatten() {
            let password = format!("XX{a}XX{b}XX{c}XX");
            for dsn in [
                format!("postgres://XX:{password}@host/db"),
                format!("postgres://XX:{password}@host"),
                format!("postgres://host/db?user=XX&password={password}"),
                format!("host=h user=XX password={password}"),
                format!("host= password={password}"),
            ] {
                let shown = parse(&dsn, &[]).map_or_else(|error| error, |settings| settings.name());
                assert!(!shown.contains("XX"), "{dsn}: {shown}");
            }
        }
    }

    #[test]
    fn the_string_overrides_the_service_which_overrides_the_environment() {
        let home = tempfile::tempdir().unwrap();
        let services = "[other]\nport=9\n\n[chat]\n# A comment\nhost=service\nport=2\n[last]\ndbname=last\n";
        std::fs::write(home.path().join(".pg_service.conf"), services).unwrap();
        let env = [
            ("HOME", home.path().to_str().unwrap()),
            ("PGHOST", "env"),
            ("PGPORT", "3"),
            ("PGDATABASE", "rooms"),
            ("PGPASSWORD", "from-env"),
        ];
        let settings = parse("service=chat host=string", &env).unwrap();
        assert_eq!(settings.name(), "postgresql://string:2/rooms");
        assert_eq!(settings.config.get_password(), Some(&b"from-env"[..]));
        assert_eq!(parse("postgres://", &env).unwrap().name(), "postgresql://env:3/rooms");
        assert_eq!(parse("postgres://u:own@h", &env).unwrap().config.get_password(), Some(&b"own"[..]));
    }

    #[test]
    fn tcp_user_timeout_is_in_milliseconds() {
        assert!(parse("host=h tcp_user_timeout=5", &[]).err().unwrap().contains("multiply it by 1000"));
        for (value, expected) in [(5000, 5), (0, 4)] {
            let settings = parse(&format!("host=h tcp_user_timeout={value}"), &[]).unwrap();
            assert_eq!(settings.config.get_tcp_user_timeout(), Some(&Duration::from_secs(expected)));
        }
    }
}
