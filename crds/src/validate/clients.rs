//! Checks of the fields for direct client access.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use url::{Host, Position, Url};
use warren_model::{
    Affiliation, ApiToken, ClientsConfig, DomainSet, FirstAdminLink, Guests, Heartbeat, OidcConfig, ProxyConfig,
    RoomClients, UnixMs, UrgentPosts, Webhook,
};

use super::common::{domain, limits, networks};
use super::tokens::TokenSource;
use super::{accounts, notifications};
use crate::bounded::Bounded;
use crate::clients::{
    ClientsSpec, GroupAffiliation, GroupEntry, GuestsSpec, HeartbeatSpec, OidcSpec, ProxySpec, WebhookSpec,
};
use crate::problem::{Findings, Reason};
use crate::room::FederatedRoom;
use crate::secrets::Secrets;
use crate::service::MucService;

const GROUP_NAME_REMEDY: &str = "write 1 to 256 bytes, without control characters or surrounding white space";

/// Validates `spec.clients` of a service in the namespace `ns`.
pub(super) fn service(
    spec: &ClientsSpec,
    home_domains: &BTreeSet<Box<str>>,
    ns: &str,
    secrets: &Secrets,
    finding: &mut Findings,
) -> Option<ClientsConfig> {
    let domain = domain("spec.clients.domain", &spec.domain, finding);
    if domain.as_ref().is_some_and(|domain| !home_domains.contains(domain)) {
        let message = format!("{} is not one of the home domains", spec.domain);
        let remedy = "add it to spec.homeDomains, so that no peer may vouch for its users";
        finding.refuse("spec.clients.domain", Reason::InvalidObject, message, remedy);
    }
    if spec.oidc.is_some() && spec.public_url.is_none() {
        let message = "oidc needs publicUrl, because the provider redirects browsers to it";
        let remedy = "write the address at which browsers reach the service, such as https://chat.example.org";
        finding.refuse("spec.clients.publicUrl", Reason::InvalidObject, message, remedy);
    }
    if let Some(name) = spec.admin_group.as_ref().filter(|name| !accounts::is_group_name(name)) {
        let message = format!("{name:?} is not a group name");
        finding.refuse("spec.clients.adminGroup", Reason::InvalidObject, message, GROUP_NAME_REMEDY);
    }
    let default = ClientsConfig::new(domain.clone().unwrap_or_default());
    let config = ClientsConfig {
        login_timeout: spec.login_timeout.check("spec.clients.loginTimeout", finding).unwrap_or(default.login_timeout),
        resume_timeout: spec
            .resume_timeout
            .check("spec.clients.resumeTimeout", finding)
            .unwrap_or(default.resume_timeout),
        session_lifetime: spec
            .session_lifetime
            .check("spec.clients.sessionLifetime", finding)
            .unwrap_or(default.session_lifetime),
        reconnect_grace: spec
            .reconnect_grace
            .check("spec.clients.reconnectGrace", finding)
            .unwrap_or(default.reconnect_grace),
        public_url: spec.public_url.as_ref().and_then(|url| origin("spec.clients.publicUrl", url, finding)),
        allowed_origins: (spec.allowed_origins.iter().enumerate())
            .filter_map(|(i, url)| allowed_origin(&format!("spec.clients.allowedOrigins[{i}]"), url, finding))
            .collect(),
        open_to: Some(open_to("spec.clients.openTo", &spec.open_to, finding)),
        require_tls: spec.require_tls.unwrap_or(default.require_tls),
        proxy: spec.proxy.as_ref().map_or_default(|spec| proxy(spec, finding)),
        accounts: (spec.accounts_secret_ref.as_ref())
            .map_or_default(|reference| accounts::resolve(reference, &spec.domain, ns, secrets, finding)),
        oidc: spec.oidc.as_ref().map(|spec| oidc(spec, ns, secrets, finding)),
        guests: match spec.guests.unwrap_or_default() {
            GuestsSpec::Disabled => Guests::Disabled,
            GuestsSpec::Invited => Guests::Invited,
            GuestsSpec::Open => Guests::Open,
        },
        admin_group: spec.admin_group.clone(),
        first_admin_link: first_admin_link(spec, finding),
        list_accounts: spec.list_accounts.unwrap_or(default.list_accounts),
        conversations_disabled: spec.conversations == Some(false),
        browser_cache_disabled: spec.browser_cache == Some(false),
        notifications: notifications::service(spec, ns, secrets, finding),
        limits: limits("spec.clients.limits", spec.limits.as_ref(), finding),
        domain: domain?,
    };
    Some(config)
}

fn first_admin_link(spec: &ClientsSpec, finding: &mut Findings) -> Option<FirstAdminLink> {
    const FIELD: &str = "spec.clients.firstAdminLink";
    let link = spec.first_admin_link.as_ref()?;
    if spec.admin_group.is_none() {
        let remedy = "set spec.clients.adminGroup, or delete firstAdminLink";
        finding.refuse(FIELD, Reason::InvalidObject, "the link needs a group for administrators", remedy);
    }
    let Ok(token_hash) = HEXLOWER.decode(link.token_sha256.as_bytes()) else {
        let remedy = "delete firstAdminLink, and run `account invite --admin`";
        finding.refuse(FIELD, Reason::InvalidObject, "tokenSha256 is not hexadecimal", remedy);
        return None;
    };
    let expires_at = UnixMs(u64::try_from(link.expires.0.as_millisecond()).unwrap_or_default());
    Some(FirstAdminLink { token_hash, expires_at })
}

/// Validates a web origin, and returns it in the form that browsers send (RFC 6454 section 6.2).
pub(super) fn origin(field: &str, value: &str, finding: &mut Findings) -> Option<String> {
    let url = Url::parse(value).ok().filter(|url| matches!(url.scheme(), "http" | "https") && !value.contains('*'));
    let Some(url) = url else {
        let remedy = "write a scheme and a host without wildcards, such as https://chat.example.org";
        finding.refuse(field, Reason::InvalidObject, format!("{value:?} is not an HTTP or HTTPS URL"), remedy);
        return None;
    };
    check_no_path(field, &url, url.origin().ascii_serialization(), finding)
}

/// Like [`origin`], but accepts any scheme. Packaged web apps have origins such as `capacitor://localhost`.
fn allowed_origin(field: &str, value: &str, finding: &mut Findings) -> Option<String> {
    let url = Url::parse(value).ok().filter(|url| url.has_host() && !value.contains('*'));
    let Some(url) = url else {
        let remedy = "write a scheme and a host without wildcards, such as https://intranet.example.org";
        finding.refuse(field, Reason::InvalidObject, format!("{value:?} is not an origin"), remedy);
        return None;
    };
    // `Url::origin` is opaque for schemes that the URL standard does not know.
    let origin = format!("{}://{}", url.scheme(), &url[Position::BeforeHost..Position::AfterPort]);
    check_no_path(field, &url, origin, finding)
}

fn check_no_path(field: &str, url: &Url, origin: String, finding: &mut Findings) -> Option<String> {
    if url.as_str().strip_suffix('/').unwrap_or(url.as_str()) != origin {
        let message = "the URL must not have a path, a query or credentials";
        finding.refuse(field, Reason::InvalidObject, message, format!("write {origin}"));
        return None;
    }
    Some(origin)
}

fn proxy(spec: &ProxySpec, finding: &mut Findings) -> ProxyConfig {
    const FIELD: &str = "spec.clients.proxy.trustedNetworks";
    let protocol = spec.protocol.unwrap_or_default();
    if protocol && spec.trusted_networks.is_empty() {
        let message = "the PROXY protocol is enabled, but no proxy is trusted";
        finding.refuse(FIELD, Reason::InvalidObject, message, "list the networks of the load balancers");
    }
    ProxyConfig { protocol, trusted_networks: networks(FIELD, &spec.trusted_networks, finding) }
}

fn oidc(spec: &OidcSpec, ns: &str, secrets: &Secrets, finding: &mut Findings) -> OidcConfig {
    let field = |name: &str| format!("spec.clients.oidc.{name}");
    if !Url::parse(&spec.issuer).is_ok_and(|url| is_valid_issuer(&url)) {
        let message = "the issuer must be an HTTPS URL without a query, a fragment or credentials";
        let remedy = "copy the value of \"issuer\" from the provider's /.well-known/openid-configuration";
        finding.refuse(field("issuer"), Reason::InvalidObject, message, remedy);
    }
    let default = OidcConfig::new(&spec.issuer, &spec.client_id);
    let mut scopes = spec.scopes.clone().unwrap_or(default.scopes);
    for (i, scope) in scopes.iter().enumerate().filter(|(_, scope)| !scope.bytes().all(|b| b.is_ascii_graphic())) {
        let message = format!("{scope:?} is not a scope");
        finding.refuse(field(&format!("scopes[{i}]")), Reason::InvalidObject, message, "write one scope in each item");
    }
    if !scopes.iter().any(|scope| scope == "openid") {
        scopes.insert(0, "openid".to_owned());
    }
    for (i, name) in spec.allowed_groups.iter().enumerate().filter(|(_, name)| !accounts::is_group_name(name)) {
        let message = format!("{name:?} is not a group name");
        finding.refuse(field(&format!("allowedGroups[{i}]")), Reason::InvalidObject, message, GROUP_NAME_REMEDY);
    }
    let config = OidcConfig {
        client_secret: (spec.client_secret_ref.as_ref())
            .and_then(|reference| secrets.resolve(ns, &field("clientSecretRef"), reference, finding)),
        ca: (spec.ca_secret_ref.as_ref())
            .and_then(|reference| secrets.resolve_ca_bundle(ns, &field("caSecretRef"), reference, finding)),
        username_claim: spec.username_claim.clone().unwrap_or(default.username_claim),
        groups_claim: spec.groups_claim.clone().unwrap_or(default.groups_claim),
        scopes,
        allowed_groups: spec.allowed_groups.iter().cloned().collect(),
        required_claims: spec.required_claims.clone(),
        admit_anyone: spec.admit_anyone.unwrap_or_default(),
        refresh_interval: spec
            .refresh_interval
            .check(&field("refreshInterval"), finding)
            .unwrap_or(default.refresh_interval),
        outage_grace: spec.outage_grace.check(&field("outageGrace"), finding).unwrap_or(default.outage_grace),
        ..default
    };
    if config.lacks_restriction() {
        let message = "anybody can register at this provider, and would get an account on this service";
        let remedy = "name your organisation in allowedGroups or requiredClaims, such as {hd: example.org} for Google, \
                      or set admitAnyone: true";
        finding.refuse(field("issuer"), Reason::InvalidObject, message, remedy);
    }
    config
}

fn is_valid_issuer(url: &Url) -> bool {
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    let is_secure = url.scheme() == "https" || url.scheme() == "http" && is_loopback;
    is_secure && url.query().or(url.fragment()).or(url.password()).is_none() && url.username().is_empty()
}

/// Validates the groups, bookmark, webhooks and HTTP API of a room. `host` is the room's service.
pub(super) fn room(
    object: &FederatedRoom,
    host: Option<&MucService>,
    secrets: &Secrets,
    finding: &mut Findings,
) -> RoomClients {
    let spec = &object.spec;
    let bookmark = spec.bookmark.unwrap_or_default();
    let bookmark_for_everybody = spec.bookmark_for_everybody.unwrap_or_default();
    if host.is_some_and(|host| host.spec.clients.is_none()) {
        let fields = [
            ("spec.openTo", !spec.open_to.is_empty()),
            ("spec.groups", !spec.groups.is_empty()),
            ("spec.bookmark", bookmark),
            ("spec.bookmarkForEverybody", bookmark_for_everybody),
            ("spec.webhooks", !spec.webhooks.is_empty()),
            ("spec.api", spec.api.is_some()),
        ];
        for (field, _) in fields.into_iter().filter(|(_, given)| *given) {
            let message = "the field has no effect, because the service accepts no direct clients";
            finding.warn(
                field,
                Reason::InvalidObject,
                message,
                "set spec.clients in the MucService, or delete the field",
            );
        }
    }
    RoomClients {
        open_to: open_to("spec.openTo", &spec.open_to, finding),
        groups: groups(&spec.groups, finding),
        bookmark: bookmark || bookmark_for_everybody,
        bookmark_for_everybody,
        webhooks: webhooks(object, host, secrets, finding),
        api_token: TokenSource::of_api(object)
            .and_then(|source| source.resolve(host, secrets, finding))
            .map(|sha256| ApiToken { sha256 }),
    }
}

pub(super) fn open_to(field: &str, values: &[String], finding: &mut Findings) -> DomainSet {
    if values.iter().any(|value| value == "*") {
        return DomainSet::all();
    }
    DomainSet(super::peer::domains_or_suffixes(field, values, finding))
}

pub(super) fn groups(entries: &[GroupEntry], finding: &mut Findings) -> BTreeMap<Box<str>, Affiliation> {
    let mut groups = BTreeMap::new();
    for (i, GroupEntry { name, affiliation }) in entries.iter().enumerate() {
        let field = format!("spec.groups[{i}].name");
        let affiliation = match affiliation {
            GroupAffiliation::Owner => Affiliation::Owner,
            GroupAffiliation::Admin => Affiliation::Admin,
            GroupAffiliation::Member => Affiliation::Member,
        };
        if accounts::is_group_name(name) {
            groups.insert(name.as_str().into(), affiliation);
        } else {
            finding.refuse(field, Reason::InvalidObject, format!("{name:?} is not a group name"), GROUP_NAME_REMEDY);
        }
    }
    groups
}

fn webhooks(
    room: &FederatedRoom,
    host: Option<&MucService>,
    secrets: &Secrets,
    finding: &mut Findings,
) -> BTreeMap<Box<str>, Webhook> {
    let mut webhooks = BTreeMap::new();
    for (i, spec) in room.spec.webhooks.iter().enumerate() {
        let field = |name: &str| format!("spec.webhooks[{i}].{name}");
        let given = spec.nick.as_ref().unwrap_or(&spec.name);
        let nick = jid::ResourcePart::new(given).ok().filter(|nick| nick.as_str().trim() == nick.as_str());
        if nick.is_none() {
            let remedy = "remove control characters and surrounding white space";
            finding.refuse(field("nick"), Reason::InvalidObject, format!("{given:?} is not a nickname"), remedy);
        }
        let token = TokenSource::of_webhook(room, i).resolve(host, secrets, finding);
        // An error would stop a room that is in use, and its other severities with it.
        for (entry, severity) in spec.urgent_severities.iter().enumerate() {
            if let Err(message) = UrgentPosts::check_severity(severity) {
                let field = field(&format!("urgentSeverities[{entry}]"));
                finding.warn(field, Reason::InvalidObject, message, UrgentPosts::SEVERITY_REMEDY);
            }
        }
        let urgent = urgent_posts(&field("urgent"), spec, finding);
        let heartbeat = spec.heartbeat.as_ref().map(|spec| heartbeat(&field("heartbeat"), spec, finding));
        let (Some(nick), Some(token_sha256)) = (nick, token) else { continue };
        let webhook = Webhook { nick: nick.as_str().into(), token_sha256, urgent, heartbeat };
        webhooks.insert(spec.name.as_str().into(), webhook);
    }
    webhooks
}

fn heartbeat(field: &str, spec: &HeartbeatSpec, finding: &mut Findings) -> Heartbeat {
    let default = Heartbeat::default();
    Heartbeat {
        alert: spec.alert.clone().unwrap_or(default.alert),
        timeout: spec.timeout.check(&format!("{field}.timeout"), finding).unwrap_or(default.timeout),
    }
}

/// Returns the base of a service's web addresses, without a final slash.
pub fn public_url(service: &MucService) -> Option<String> {
    let url = Url::parse(service.spec.clients.as_ref()?.public_url.as_ref()?).ok()?;
    Some(url.origin().ascii_serialization())
}

fn urgent_posts(field: &str, spec: &WebhookSpec, finding: &mut Findings) -> Option<UrgentPosts> {
    if spec.urgent_severities.is_empty() {
        return (spec.urgent == Some(true)).then_some(UrgentPosts::All);
    }
    if spec.urgent.is_some() {
        let message = "urgent applies to every post, so it contradicts urgentSeverities";
        finding.refuse(field, Reason::InvalidObject, message, "delete one of the two fields");
    }
    Some(UrgentPosts::Severities(spec.urgent_severities.iter().cloned().collect()))
}
