//! The syntax of libpq connection strings, in URL form and in keyword form.
//!
//! Warren has its own parser because a string that works in `psql` should work here, and no library accepts them all.
//! `tokio_postgres::Config` (0.7.18) rejects `sslmode=verify-ca` and `verify-full`, `sslrootcert`, `sslcert` and
//! `sslkey`, and reads no `PG*` variables. `pg-client-config` adds some variables and the service and password files,
//! but no certificate options. The parsers of `sqlx` and `pg-client` have those, but take only a URL with one host.
//!
//! An error never quotes the input. When a password contains an unescaped delimiter, any part of the string may be a
//! piece of it.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

/// Every libpq parameter, with the environment variable that supplies its default.
const PARAMETERS: &[(&str, Option<&str>)] = &[
    ("application_name", Some("PGAPPNAME")),
    ("channel_binding", Some("PGCHANNELBINDING")),
    ("client_encoding", None),
    ("connect_timeout", Some("PGCONNECT_TIMEOUT")),
    ("dbname", Some("PGDATABASE")),
    ("fallback_application_name", None),
    ("gssdelegation", None),
    ("gssencmode", Some("PGGSSENCMODE")),
    ("gsslib", None),
    ("host", Some("PGHOST")),
    ("hostaddr", Some("PGHOSTADDR")),
    ("keepalives", None),
    ("keepalives_count", None),
    ("keepalives_idle", None),
    ("keepalives_interval", None),
    ("krbsrvname", None),
    ("load_balance_hosts", None),
    ("max_protocol_version", None),
    ("min_protocol_version", None),
    ("oauth_client_id", None),
    ("oauth_client_secret", None),
    ("oauth_issuer", None),
    ("oauth_scope", None),
    ("options", Some("PGOPTIONS")),
    ("passfile", Some("PGPASSFILE")),
    ("password", Some("PGPASSWORD")),
    ("port", Some("PGPORT")),
    ("replication", None),
    ("require_auth", Some("PGREQUIREAUTH")),
    ("requirepeer", Some("PGREQUIREPEER")),
    ("scram_client_key", None),
    ("scram_server_key", None),
    ("service", Some("PGSERVICE")),
    ("ssl_max_protocol_version", Some("PGSSLMAXPROTOCOLVERSION")),
    ("ssl_min_protocol_version", Some("PGSSLMINPROTOCOLVERSION")),
    ("sslcert", Some("PGSSLCERT")),
    ("sslcertmode", Some("PGSSLCERTMODE")),
    ("sslcompression", None),
    ("sslcrl", Some("PGSSLCRL")),
    ("sslcrldir", Some("PGSSLCRLDIR")),
    ("sslkey", Some("PGSSLKEY")),
    ("sslkeylogfile", None),
    ("sslmode", Some("PGSSLMODE")),
    ("sslnegotiation", Some("PGSSLNEGOTIATION")),
    ("sslpassword", None),
    ("sslrootcert", Some("PGSSLROOTCERT")),
    ("sslsni", Some("PGSSLSNI")),
    ("target_session_attrs", None),
    ("tcp_user_timeout", None),
    ("user", Some("PGUSER")),
];

const ESCAPE_HINT: &str = "percent-encode @ / ? & in a URL's password, and quote a keyword value that has spaces";

/// Looks up an environment variable.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The parameters of a connection, not yet interpreted. It has no `Debug`, because it holds the password.
#[derive(Default)]
pub struct ConnInfo {
    /// Every value given for a parameter, in order.
    values: BTreeMap<&'static str, Vec<Vec<u8>>>,
    /// The parameter that was read last. Errors use it to locate a fault without quoting the input.
    last: Option<&'static str>,
    ambiguous: bool,
}

impl ConnInfo {
    /// Parses either form.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut info = Self::default();
        match text.strip_prefix("postgresql://").or_else(|| text.strip_prefix("postgres://")) {
            // A Secret created from a file usually ends with a line break.
            Some(url) => info.parse_url(url.trim_end_matches(['\r', '\n']))?,
            None => info.parse_keywords(text)?,
        }
        Ok(info)
    }

    /// Whether an unescaped `@` makes the URL ambiguous. The parsed host and database names could then be pieces of the
    /// password, so they must not be printed.
    pub fn is_ambiguous(&self) -> bool {
        self.ambiguous
    }

    /// The last value of a parameter. An empty value counts as unset.
    pub fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.values.get(name)?.last().map(Vec::as_slice).filter(|value| !value.is_empty())
    }

    /// Like [`Self::bytes`], as text. Only a password can be invalid UTF-8.
    pub fn get(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.bytes(name)?).ok()
    }

    /// The items of `host`, `hostaddr` or `port`.
    ///
    /// If `host` is given several times, libpq keeps only the last value. Warren instead appends each repeated host and
    /// its port to the list.
    pub fn list(&self, name: &str) -> Vec<&str> {
        let repeated = |name| self.values.get(name).is_some_and(|values| values.len() > 1);
        if !repeated("host") && !repeated("hostaddr") {
            return self.get(name).map_or_else(Vec::new, |list| list.split(',').collect());
        }
        let values = self.values.get(name).into_iter().flatten();
        values.filter_map(|value| str::from_utf8(value).ok()).flat_map(|list| list.split(',')).collect()
    }

    /// Takes the parameters that are still unset from `defaults`.
    pub fn fill_from(&mut self, defaults: Self) {
        for (name, values) in defaults.values {
            self.values.entry(name).or_insert(values);
        }
    }

    /// The parameters that the `PG*` environment variables set.
    pub fn from_environment(env: Environment<'_>) -> Self {
        let lookup = |(name, variable): &(&'static str, Option<&str>)| Some((*name, vec![env((*variable)?)?.into()]));
        Self { values: PARAMETERS.iter().filter_map(lookup).collect(), ..Self::default() }
    }

    /// Adds a parameter, translating its aliases.
    pub fn set(&mut self, name: &str, value: Vec<u8>) -> Result<(), String> {
        let (name, value) = match (name, value.as_slice()) {
            ("ssl", b"true") | ("requiressl", b"1") => ("sslmode", b"require".to_vec()),
            ("requiressl", _) => ("sslmode", b"prefer".to_vec()),
            ("keepalives_retries", _) => ("keepalives_count", value),
            _ => (name, value),
        };
        let Some(&(name, _)) = PARAMETERS.iter().find(|(known, _)| *known == name) else {
            return Err(format!("{} is not a libpq parameter: check its spelling; {ESCAPE_HINT}", self.position()));
        };
        if name != "password" && str::from_utf8(&value).is_err() {
            return Err(format!("{name} is not valid UTF-8"));
        }
        self.values.entry(name).or_default().push(value);
        self.last = Some(name);
        Ok(())
    }

    fn position(&self) -> String {
        self.last.map_or_else(|| "the first parameter".to_owned(), |name| format!("the parameter after {name}"))
    }

    fn parse_url(&mut self, url: &str) -> Result<(), String> {
        let (credentials, rest) = split_credentials(url);
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = location.split_once('/').unwrap_or((location, ""));
        self.ambiguous = database.contains('@');

        let (hosts, ports): (Vec<_>, Vec<_>) =
            authority.split(',').map(split_port).collect::<Result<Vec<_>, _>>()?.into_iter().unzip();
        let ports = if ports.iter().all(|port| port.is_empty()) { String::new() } else { ports.join(",") };
        let hosts = hosts.join(",");
        let parts = [("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)];
        for (name, value) in parts.into_iter().filter(|(_, value)| !value.is_empty()) {
            self.set(name, percent_decode_str(value).collect())?;
        }

        self.last = None;
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) =
                pair.split_once('=').ok_or_else(|| format!("{} has no value: {ESCAPE_HINT}", self.position()))?;
            self.set(&percent_decode_str(name).decode_utf8_lossy(), percent_decode_str(value).collect())?;
        }
        Ok(())
    }

    /// `name = value` pairs. A value may be in single quotes, and a backslash escapes the next character.
    fn parse_keywords(&mut self, text: &str) -> Result<(), String> {
        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let (name, after) = rest.split_at(rest.find(|c: char| c == '=' || c.is_whitespace()).unwrap_or(rest.len()));
            let Some(after) = after.trim_start().strip_prefix('=') else {
                return Err(format!("{} has no =: a URL begins with postgresql://; {ESCAPE_HINT}", self.position()));
            };
            // Given `user= password=x`, libpq takes `password=x` as the user name. The server's error message would
            // then reveal the password, so refuse this input.
            if name != "password"
                && after.starts_with(char::is_whitespace)
                && after.trim_start().starts_with("password=")
            {
                return Err("the parameter before password has no value: remove it, or write ''".to_owned());
            }
            let (value, after) = keyword_value(after.trim_start())
                .ok_or_else(|| format!("the value of {} has no closing quote", self.position()))?;
            self.set(name, value.into_bytes())?;
            rest = after.trim_start();
        }
        Ok(())
    }
}

/// Splits a URL without its scheme into `user:password` and the rest.
///
/// As in libpq, a `?` before the `@` is part of the password. The password may also contain an unescaped `/` or `@`.
fn split_credentials(url: &str) -> (&str, &str) {
    let Some(first) = url.find('@') else { return ("", url) };
    if let Some((authority, path)) = url[..first].split_once('/')
        && (!authority.contains(':') || path.contains('?'))
    {
        // The `@` is in the database name or in the query.
        return ("", url);
    }
    let authority_end = url[first..].find(['/', '?']).map_or(url.len(), |end| first + end);
    let at = url[..authority_end].rfind('@').unwrap_or(first);
    (&url[..at], &url[at + 1..])
}

/// Splits `host:port` or `[IPv6]:port`. Either part may be empty.
fn split_port(server: &str) -> Result<(&str, &str), String> {
    let Some(bracketed) = server.strip_prefix('[') else { return Ok(server.split_once(':').unwrap_or((server, ""))) };
    let parts = match bracketed.split_once(']') {
        Some((host, "")) => Some((host, "")),
        Some((host, rest)) => rest.strip_prefix(':').map(|port| (host, port)),
        None => None,
    };
    parts.ok_or_else(|| "an IPv6 host must be written as [ADDRESS] or [ADDRESS]:PORT".to_owned())
}

/// Returns the value at the start of `text` and the remaining text, or `None` for an unclosed quote.
fn keyword_value(text: &str) -> Option<(String, &str)> {
    let inside_quotes = text.strip_prefix('\'');
    let quoted = inside_quotes.is_some();
    let mut chars = inside_quotes.unwrap_or(text).chars();
    let mut value = String::new();
    loop {
        match chars.next() {
            None if quoted => return None,
            None => break,
            Some('\'') if quoted => break,
            Some(c) if !quoted && c.is_whitespace() => break,
            Some('\\') => value.extend(chars.next()),
            Some(c) => value.push(c),
        }
    }
    Some((value, chars.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_may_contain_delimiters() {
        for password in ["Ab?tail", "a?b=c&d", "a#b", "a:b", "a/b", "12/b", "a@b", "a?b@c", "100%", "a b"] {
            let info = ConnInfo::parse(&format!("postgres://u:{password}@host/db?sslmode=require")).unwrap();
            let parsed = ["user", "password", "host", "dbname", "sslmode"].map(|name| info.get(name));
            assert_eq!(parsed, ["u", password, "host", "db", "require"].map(Some));
        }
    }

    #[test]
    fn url_parts_are_decoded() {
        let info = ConnInfo::parse("postgresql://u:p%40%ff@[::1]:5,b,%2Frun/d%20b?ssl=true&user=me@server\n").unwrap();
        assert_eq!(info.bytes("password"), Some(&b"p@\xff"[..]));
        assert_eq!((info.list("host"), info.list("port")), (vec!["::1", "b", "/run"], vec!["5", "", ""]));
        assert_eq!(["dbname", "sslmode", "user"].map(|name| info.get(name)), ["d b", "require", "me@server"].map(Some));

        let info = ConnInfo::parse("postgres://h:1/db?user=me@server&port=2").unwrap();
        assert_eq!((info.list("host"), info.list("port"), info.get("user")), (vec!["h"], vec!["2"], Some("me@server")));
    }

    #[test]
    fn keyword_values_may_be_quoted_and_escaped() {
        let info = ConnInfo::parse(r"host = h  password='a \' b' user=u\ v dbname=''").unwrap();
        let parsed = ["host", "password", "user", "dbname"].map(|name| info.get(name));
        assert_eq!(parsed, [Some("h"), Some("a ' b"), Some("u v"), None]);
    }

    #[test]
    fn repeated_hosts_accumulate() {
        let info = ConnInfo::parse("host=a port=1 host=b port=2").unwrap();
        assert_eq!((info.list("host"), info.list("port")), (vec!["a", "b"], vec!["1", "2"]));
    }
}
