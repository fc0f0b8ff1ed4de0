//! The problems of the listeners for direct clients, of the accounts, of the company login and of the push services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use hyper::Uri;
use jid::BareJid;
use warren_accounts::MAX_BOOKMARKS_BY_USERS;
use warren_web::{LoginProblems, WebClient};

use super::certificates::CertificateState;
use super::lock;
use super::problems::{Finding, Reason};
use super::sample::Clients;
use super::webhooks::RefusedPosts;

/// The wait of a request for account data from which users notice slow logins.
const MAX_ACCOUNT_DELAY: Duration = Duration::from_secs(5);
/// The number of accounts that one finding names.
const MAX_NAMED_ACCOUNTS: usize = 20;

/// What the web threads have last observed.
#[derive(Debug, Default)]
pub(crate) struct WebObservations {
    /// Why a listener is not open, by its protocol.
    listeners: Mutex<BTreeMap<&'static str, Option<String>>>,
    /// The same for the XMPP listeners that should be open, by their flags.
    xmpp_listeners: Mutex<BTreeMap<&'static str, Option<String>>>,
    login: Mutex<LoginProblems>,
    /// Why the last post has failed, by push service.
    push_failures: Mutex<BTreeMap<String, String>>,
    refused_posts: RefusedPosts,
    weak_passwords: Mutex<String>,
    omitted_bookmarks: Mutex<Vec<BareJid>>,
    lost_topics: Mutex<BTreeSet<String>>,
    account_delay: Mutex<Duration>,
    web_client: OnceLock<WebClient>,
}

impl WebObservations {
    pub fn set_listener_error(&self, protocol: &'static str, error: Option<String>) {
        lock(&self.listeners).insert(protocol, error);
    }

    pub fn set_xmpp_listeners(&self, listeners: BTreeMap<&'static str, Option<String>>) {
        *lock(&self.xmpp_listeners) = listeners;
    }

    /// Sets the web client whose installation the status checks.
    pub fn watch_web_client(&self, web_client: WebClient) {
        self.web_client.get_or_init(|| web_client);
    }

    /// Sets the warnings about the passwords in the applied manifests.
    pub fn set_weak_passwords(&self, warnings: &[String]) {
        *lock(&self.weak_passwords) = warnings.join("; ");
    }

    pub(super) fn diagnose_passwords(&self) -> Option<Finding> {
        let message = lock(&self.weak_passwords).clone();
        let remedy = "Write a long password, or the line that `muc-node account hash` prints, and reload.";
        (!message.is_empty()).then(|| Finding::warning(Reason::WeakPassword, "accounts", message, remedy))
    }

    pub fn set_omitted_bookmarks(&self, rooms: Vec<BareJid>) {
        *lock(&self.omitted_bookmarks) = rooms;
    }

    pub(super) fn diagnose_bookmarks(&self) -> Option<Finding> {
        let rooms: Vec<_> = lock(&self.omitted_bookmarks).iter().map(ToString::to_string).collect();
        if rooms.is_empty() {
            return None;
        }
        let message = format!(
            "users have added more than {MAX_BOOKMARKS_BY_USERS} rooms to everybody's room list, so these appear only \
             in the directory: {}",
            rooms.join(", ")
        );
        let remedy = "Turn off \"Add to everybody's room list\" in the settings of some rooms, as their owner or as \
                      an administrator of the hub.";
        Some(Finding::warning(Reason::TooManyBookmarks, "room list", message, remedy))
    }

    pub fn set_lost_topics(&self, names: BTreeSet<String>) {
        *lock(&self.lost_topics) = names;
    }

    pub(super) fn diagnose_lost_topics(&self) -> Option<Finding> {
        let names = lock(&self.lost_topics);
        if names.is_empty() {
            return None;
        }
        let named: Vec<_> = names.iter().take(MAX_NAMED_ACCOUNTS).map(String::as_str).collect();
        let others = if names.len() > named.len() { " and others" } else { "" };
        let message = format!(
            "ntfy no longer pages {}{others}, because a new password or disabling has ended the topic",
            named.join(", ")
        );
        let remedy = "Ask each person to turn ntfy on again on their account page, or to choose \"Leave off\" there.";
        Some(Finding::warning(Reason::NtfyTopicEnded, "accounts", message, remedy))
    }

    pub fn set_account_delay(&self, delay: Duration) {
        *lock(&self.account_delay) = delay;
    }

    pub(super) fn diagnose_account_delay(&self) -> Option<Finding> {
        let message = format!(
            "requests for bookmarks, profiles and other account data wait for more than {} s",
            MAX_ACCOUNT_DELAY.as_secs()
        );
        let remedy = "Check the load of the database and of this node, and the round trip to a synchronous replica.";
        let is_slow = *lock(&self.account_delay) > MAX_ACCOUNT_DELAY;
        is_slow.then(|| Finding::warning(Reason::AccountRequestsDelayed, "accounts", message, remedy))
    }

    pub fn set_login_problems(&self, problems: LoginProblems) {
        *lock(&self.login) = problems;
    }

    pub fn set_push_failures(&self, failures: BTreeMap<String, String>) {
        *lock(&self.push_failures) = failures;
    }

    pub fn refused_posts(&self) -> &RefusedPosts {
        &self.refused_posts
    }

    /// Forgets all errors, after the listeners were turned off.
    pub fn clear(&self) {
        lock(&self.listeners).clear();
        lock(&self.push_failures).clear();
        self.set_login_problems(LoginProblems::default());
    }

    /// A missing web client is only a warning, because a site may have `publicUrl` just for webhooks and other apps.
    pub(super) fn diagnose_web_client(&self, clients: &Clients) -> Option<Finding> {
        let is_offered = clients.public_url.is_some() && !lock(&self.listeners).is_empty();
        let is_missing = is_offered && !self.web_client.get()?.is_installed();
        let message = "the web client is not installed, so users cannot chat at spec.clients.publicUrl";
        let remedy = "Run `make web-client` in Warren's source directory, or set --web-client to the directory that \
                      `packages/web-client DIR` has filled.";
        is_missing.then(|| Finding::warning(Reason::WebClientMissing, "web client", message, remedy))
    }

    /// Checks that the certificate for clients has the names for which the listeners present it.
    pub(super) fn diagnose_names(
        &self,
        clients: &Clients,
        certificate: &CertificateState,
        findings: &mut Vec<Finding>,
    ) {
        if !lock(&self.xmpp_listeners).is_empty() {
            let remedy = "Install a certificate whose subject alternative names include spec.clients.domain.";
            findings.extend(
                certificate
                    .mismatch(&clients.domain, "XMPP clients refuse it")
                    .map(|message| Finding::error(Reason::CertificateNameMismatch, "clients", message, remedy)),
            );
        }
        let url = clients.public_url.as_ref().filter(|url| url.scheme_str() == Some("https"));
        let listeners = lock(&self.listeners);
        if let Some(host) = url.and_then(Uri::host)
            && listeners.contains_key("HTTPS")
            && !clients.has_http_proxy
        {
            let remedy = "Install a certificate whose subject alternative names include the host of \
                          spec.clients.publicUrl. If a proxy ends TLS, list it in spec.clients.proxy.trustedNetworks.";
            // With a plain listener beside it, browsers may be served by a proxy that the configuration does not name.
            let is_certain = !listeners.contains_key("HTTP");
            findings.extend(certificate.mismatch(host.trim_matches(['[', ']']), "browsers refuse it").map(|message| {
                Finding::error(Reason::CertificateNameMismatch, "https", message, remedy).error_if(is_certain)
            }));
        }
    }

    pub(super) fn diagnose(&self, findings: &mut Vec<Finding>) {
        let remedy = "Stop the program that uses the port, or change --c2s or --c2s-tls.";
        findings.extend(lock(&self.xmpp_listeners).iter().filter_map(|(flag, error)| {
            Some(Finding::error(Reason::ClientListenerDown, flag, error.as_ref()?, remedy))
        }));
        let remedy = "Stop the program that uses the port, or change --http or --https.";
        findings.extend(lock(&self.listeners).iter().filter_map(|(protocol, error)| {
            Some(Finding::error(Reason::WebListenerDown, protocol, error.as_ref()?, remedy))
        }));
        diagnose_login(&lock(&self.login), findings);
        let remedy = "Check that the node can reach the service, and check spec.clients.notifications. Then send \
                      yourself a test notification.";
        findings.extend(lock(&self.push_failures).iter().map(|(service, cause)| {
            Finding::warning(Reason::PushServiceFailing, service, format!("notifications fail: {cause}"), remedy)
        }));
    }
}

fn diagnose_login(login: &LoginProblems, findings: &mut Vec<Finding>) {
    if let Some(cause) = &login.provider_failure {
        findings.push(Finding::error(
            Reason::LoginProviderFailing,
            "oidc",
            format!("company logins fail, and existing ones end after outageGrace: {cause}"),
            "Check that the node can reach the provider, and that spec.clients.oidc matches the provider's client.",
        ));
    }
    if let Some(cause) = &login.refused_login {
        findings.push(Finding::warning(
            Reason::LoginsRefused,
            "logins",
            format!("the last company login failed: {cause}"),
            "Check that the scopes and claims in spec.clients.oidc match the provider's client.",
        ));
    }
    if login.has_rejection_wave {
        findings.push(Finding::warning(
            Reason::LoginsRefused,
            "refreshes",
            "the login provider no longer confirms many accounts, which are suspended",
            "Check the provider and its user directory, and allowedGroups and requiredClaims. The log has each cause.",
        ));
    }
    if login.lacks_restriction {
        findings.push(Finding::warning(
            Reason::LoginUnrestricted,
            "oidc",
            "company logins are refused, because anybody can register at the login provider",
            "Set allowedGroups, requiredClaims or admitAnyone in spec.clients.oidc.",
        ));
    }
    if let Some(cause) = &login.missing_groups {
        findings.push(Finding::warning(
            Reason::LoginGroupsMissing,
            "oidc",
            format!("some users have no groups: {cause}"),
            "Let the provider send only the groups that are assigned to this application.",
        ));
    }
}
