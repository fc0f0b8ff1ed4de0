//! Checks of `MucService`.

use warren_model::people::clean_name;
use warren_model::{ComponentConfig, Contacts, S2sConfig, ServiceConfig, ServiceTimers, Staff, UnixMs, Unset};

use super::common::{domain, domains, invalid_host_remedy, limits, networks, retention, unset};
use super::{Declared, ValidationContext, clients, files, namespace, removed, users, workload};
use crate::bounded::Bounded;
use crate::k8s::Time;
use crate::problem::{Findings, Reason};
use crate::service::{
    ComponentSpec, ContactsSpec, Mechanism, MucService, MucServiceSpec, RoomCreation, S2sSpec, ServiceTimersSpec,
    Transport,
};

pub(super) fn check(
    object: &MucService,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<ServiceConfig> {
    let spec = &object.spec;
    let service_domain = domain("spec.domain", &spec.domain, finding);
    let home_domains = domains("spec.homeDomains", &spec.home_domains, finding);
    for (i, home) in spec.home_domains.iter().enumerate().filter(|(_, home)| **home == spec.domain) {
        finding.refuse(
            format!("spec.homeDomains[{i}]"),
            Reason::InvalidObject,
            format!("{home} is the domain of the rooms, which has no users"),
            "list the domains of the users' addresses",
        );
    }
    let ns = namespace(&object.metadata);
    let transport = if spec.transport.is_unset() && spec.clients.is_some() {
        if context.peers.in_namespace(ns).next().is_some() {
            let message =
                "the service has no transport, so it cannot federate with the FederationPeers in its namespace";
            finding.warn("spec.transport", Reason::InvalidObject, message, "write transport.s2s, or delete the peers");
        }
        Some(warren_model::Transport::None)
    } else {
        transport(&spec.transport, ns, context, finding)
    };
    let clients =
        spec.clients.as_ref().and_then(|spec| clients::service(spec, &home_domains, ns, context.secrets, finding));
    let files = files::service(spec, clients.as_ref(), finding);
    if spec.networking.is_some() && spec.transport.s2s.is_none() {
        finding.refuse(
            "spec.networking",
            Reason::InvalidObject,
            if spec.transport.component.is_some() {
                "in component mode, the service accepts no connections from other servers"
            } else {
                "without a transport, the service accepts no connections from other servers"
            },
            "delete the field, or write transport.s2s",
        );
    }
    removed::service(spec, finding);
    workload::check(spec, ns, context, finding);
    let timers = timers(spec.timers.as_ref(), finding);
    let backup_max_age = spec.backup.as_ref().and_then(|backup| backup.max_age.check("spec.backup.maxAge", finding));
    let display_name = spec.display_name.as_deref().map(|name| display_name(name, finding));
    Some(ServiceConfig {
        display_name,
        home_domains,
        timers,
        limits: limits("spec.limits", spec.limits.as_ref(), finding),
        room_creation: match spec.room_creation.unwrap_or_default() {
            RoomCreation::Nobody => warren_model::RoomCreation::Nobody,
            RoomCreation::HomeUsers => warren_model::RoomCreation::HomeUsers,
            RoomCreation::Anybody => warren_model::RoomCreation::Anybody,
        },
        retention: retention(&[spec.archive.as_ref()], finding),
        archive_disabled: spec.archive.as_ref().and_then(|archive| archive.enabled) == Some(false),
        unset: Unset { room_creation: spec.room_creation.is_none(), ..unset(&[spec.archive.as_ref()]) },
        staff: Staff { admins: users::admins(spec, finding), contacts: contacts(spec.contacts.as_ref(), finding) },
        maintenance_until: spec
            .maintenance_until
            .as_ref()
            .map(|Time(until)| UnixMs(u64::try_from(until.as_millisecond()).unwrap_or_default())),
        clients,
        files,
        backup_max_age,
        tenants: super::tenants::check_service(object, context, finding),
        equal_sites: super::equal_sites::check_service(object, context, finding),
        recovery: super::recovery::check(object, context, finding),
        identity: super::pairing::identity(object, context, finding),
        // Last, so that their errors do not skip the checks above.
        domain: service_domain?,
        transport: transport?,
    })
}

fn display_name(name: &str, finding: &mut Findings) -> Box<str> {
    if clean_name(name) != name {
        finding.refuse(
            "spec.displayName",
            Reason::InvalidObject,
            "the name has control characters or surrounding spaces",
            "write one line without them",
        );
    }
    name.into()
}

fn contacts(spec: Option<&ContactsSpec>, finding: &mut Findings) -> Contacts {
    let mut all = |what: &str, of: fn(&ContactsSpec) -> &Vec<String>| {
        let given = spec.map(of).cloned().unwrap_or_default();
        // The characters that a URI scheme may contain (RFC 3986 3.1).
        let scheme = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.');
        let is_uri = |uri: &String| {
            uri.split_once(':').is_some_and(|(begin, rest)| {
                begin.starts_with(|c: char| c.is_ascii_alphabetic()) && begin.chars().all(scheme) && !rest.is_empty()
            })
        };
        for (i, uri) in given.iter().enumerate().filter(|(_, uri)| !is_uri(uri)) {
            finding.refuse(
                format!("spec.contacts.{what}[{i}]"),
                Reason::InvalidObject,
                format!("{uri:?} is not a URI"),
                "write mailto:, xmpp: or https: before the address",
            );
        }
        given
    };
    Contacts {
        abuse: all("abuse", |spec| &spec.abuse),
        admin: all("admin", |spec| &spec.admin),
        feedback: all("feedback", |spec| &spec.feedback),
        sales: all("sales", |spec| &spec.sales),
        security: all("security", |spec| &spec.security),
        support: all("support", |spec| &spec.support),
    }
}

/// Returns a string that identifies the database in `spec.store`: the volume for SQLite, or `host:port/name` for
/// PostgreSQL. Returns `None` if there is no `spec.store`, or if the connection string is unavailable or malformed.
///
/// Comparing these strings does not detect every shared database. A server may have several names, and one name may
/// resolve differently in each namespace.
pub fn database(service: &MucService, declared: &Declared) -> Option<String> {
    let (ns, store) = (namespace(&service.metadata), service.spec.store.as_ref()?);
    if let Some(sqlite) = &store.sqlite {
        return Some(format!("volume {ns}/{}", sqlite.claim_name));
    }
    let dsn = declared.secrets.get(ns, &store.postgres.as_ref()?.dsn_secret_ref)?;
    database_address(std::str::from_utf8(dsn).ok()?)
}

/// Extracts `host:port/database` from a PostgreSQL connection string. The result can appear in the status of a
/// MucService, so it must contain no credentials.
fn database_address(dsn: &str) -> Option<String> {
    let Some(rest) = dsn.strip_prefix("postgresql://").or_else(|| dsn.strip_prefix("postgres://")) else {
        let word = |key: &str| dsn.split_whitespace().find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
        return Some(format!("{}:{}/{}", word("host")?, word("port").unwrap_or("5432"), word("dbname")?));
    };
    // Find the `?` that starts the URI's query. It is not always the first `?`, because a password may contain an
    // unescaped `?` or `/`. It does not always follow the last `@` either, because a value in the query may contain
    // `@`.
    let starts_query = |at: &usize| {
        let name = rest[at + 1..].split_once('=').map(|(name, _)| name);
        let after_credentials = rest[..*at].rsplit('@').next().unwrap_or_default();
        let has_path = after_credentials.split_once('/').is_some_and(|(servers, _)| {
            servers.rsplit_once(':').is_none_or(|(_, port)| port.ends_with(']') || port.parse::<u16>().is_ok())
        });
        has_path && name.is_some_and(|name| name.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'))
    };
    let end = rest.match_indices('?').map(|(at, _)| at).find(starts_query).unwrap_or(rest.len());
    let (servers, database) = rest[..end].rsplit('@').next()?.split('?').next()?.split_once('/')?;
    let servers = servers.to_ascii_lowercase();
    let port = if servers.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) { "" } else { ":5432" };
    Some(format!("{servers}{port}/{database}"))
}

fn transport(
    spec: &Transport,
    ns: &str,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<warren_model::Transport> {
    match (&spec.component, &spec.s2s) {
        (Some(spec), None) => component(spec, ns, context, finding).map(warren_model::Transport::Component),
        (None, Some(spec)) => Some(warren_model::Transport::S2s(s2s(spec, finding))),
        (given, _) => {
            let given = if given.is_some() { "both are" } else { "neither is" };
            let message = format!("exactly one of component and s2s is needed, and {given} given");
            let remedy = "write component, with host, port and secretRef, or s2s: {}; a service with spec.clients may omit the transport";
            finding.refuse("spec.transport", Reason::InvalidObject, message, remedy);
            None
        }
    }
}

fn s2s(spec: &S2sSpec, finding: &mut Findings) -> S2sConfig {
    S2sConfig {
        require_tls: spec.require_tls.unwrap_or(true),
        external: spec.allows(Mechanism::External),
        dialback: spec.allows(Mechanism::Dialback),
        blocked: domains("spec.transport.s2s.blocked", &spec.blocked, finding),
        denied_networks: spec
            .denied_networks
            .as_deref()
            .map(|denied| networks("spec.transport.s2s.deniedNetworks", denied, finding)),
    }
}

/// Returns the fields set in `spec` that have no effect outside Kubernetes.
pub(crate) fn kubernetes_only_fields(spec: &MucServiceSpec) -> Vec<&'static str> {
    let clients = spec.clients.as_ref();
    let oidc = clients.and_then(|clients| clients.oidc.as_ref());
    [
        ("spec.store", spec.store.is_some()),
        ("spec.tls", spec.tls.is_some()),
        ("spec.transport.s2s.tls", spec.transport.s2s.as_ref().is_some_and(|s2s| s2s.tls.is_some())),
        ("spec.transport.s2s.caSecretRef", spec.transport.s2s.as_ref().is_some_and(|s2s| s2s.ca_secret_ref.is_some())),
        ("spec.clients.tls", clients.is_some_and(|clients| clients.tls.is_some())),
        ("spec.clients.networking", clients.is_some_and(|clients| clients.networking.is_some())),
        ("spec.clients.oidc.tokenKeySecretRef", oidc.is_some_and(|oidc| oidc.token_key_secret_ref.is_some())),
        ("spec.networking", spec.networking.is_some()),
        ("spec.replicas", spec.replicas.is_some()),
        ("spec.image", spec.image.is_some()),
        ("spec.resources", spec.resources.is_some()),
        ("spec.podTemplate", spec.pod_template.is_some()),
    ]
    .into_iter()
    .filter_map(|(field, given)| given.then_some(field))
    .collect()
}

fn component(
    spec: &ComponentSpec,
    ns: &str,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<ComponentConfig> {
    let host = &spec.host;
    if let Some(remedy) = invalid_host_remedy(host) {
        let message = format!("{host:?} is not a host name or IP address");
        finding.refuse("spec.transport.component.host", Reason::InvalidObject, message, remedy);
    }
    let port = spec.port.check("spec.transport.component.port", finding).and_then(|port| port.try_into().ok());
    let secret = context.secrets.resolve(ns, "spec.transport.component.secretRef", &spec.secret_ref, finding);
    Some(ComponentConfig { host: host.clone(), port: port?, secret: secret? })
}

fn timers(spec: Option<&ServiceTimersSpec>, finding: &mut Findings) -> ServiceTimers {
    let default = ServiceTimers::default();
    let Some(spec) = spec else { return default };
    ServiceTimers {
        ping_interval: spec.ping_interval.check("spec.timers.pingInterval", finding).unwrap_or(default.ping_interval),
        ping_idle: spec.ping_idle.check("spec.timers.pingIdle", finding).unwrap_or(default.ping_idle),
        suspect_after: spec.suspect_after.check("spec.timers.suspectAfter", finding).unwrap_or(default.suspect_after),
        domain_grace: spec.domain_grace.check("spec.timers.domainGrace", finding).unwrap_or(default.domain_grace),
        liveness: spec.liveness.check("spec.timers.liveness", finding).unwrap_or(default.liveness),
    }
}

#[cfg(test)]
mod tests {
    use super::database_address;

    #[test]
    fn database_address_is_normalised_and_omits_credentials() {
        let same = [
            "postgres://warren:pass/w@rd@DB.chat:5432/rooms?sslmode=require",
            "postgresql://other@db.chat/rooms",
            "postgres://warren:Ab?tail@db.chat/rooms",
            "postgres://warren:a/b?c=d@db.chat/rooms",
            "postgres://db.chat/rooms?user=warren@server&password=a/b",
            "host=db.chat password=a://b/c dbname=rooms",
            "host=db.chat user=warren password=x dbname=rooms",
        ];
        for dsn in same {
            assert_eq!(database_address(dsn).as_deref(), Some("db.chat:5432/rooms"), "{dsn}");
        }
        assert_eq!(database_address("postgres://db.chat:5433/rooms").as_deref(), Some("db.chat:5433/rooms"));
        assert_eq!(database_address("nothing"), None);
    }
}
