//! The push services to which a node may post. An endpoint comes from a user, so only listed hosts are allowed.

use std::fmt;

use url::Url;
use warren_model::NotificationsConfig;
use warren_model::push::Target;

use super::encryption;

/// The hosts of the browser vendors' services. Some builds of Chromium use the second one.
const VENDOR_HOSTS: [&str; 5] = [
    "fcm.googleapis.com",
    "jmt17.google.com",
    "updates.push.services.mozilla.com",
    "*.push.apple.com",
    "*.notify.windows.com",
];
/// The store has an index of the endpoints, whose entries are limited in size.
const MAX_ENDPOINT_BYTES: usize = 2048;
pub(super) const NTFY_IS_OFF: &str = "ntfy is off: an administrator can set spec.clients.notifications.ntfy.url";

/// The unit that has queues and a status. Users cannot add to their number, because all hosts of a pattern are one service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Service {
    Ntfy,
    /// An entry of [`VENDOR_HOSTS`].
    Vendor(&'static str),
    /// The origin of any other Web Push service.
    Other(String),
}

impl Service {
    pub fn of(target: &Target) -> Self {
        match target {
            Target::Ntfy { .. } => Self::Ntfy,
            Target::Browser { endpoint, .. } => {
                Url::parse(endpoint).map_or(Self::Other(String::new()), |url| Self::at(&url))
            }
        }
    }

    fn at(url: &Url) -> Self {
        let host = url.domain().unwrap_or_default();
        let is_match = |pattern: &&str| pattern.strip_prefix('*').map_or(host == *pattern, |end| host.ends_with(end));
        match VENDOR_HOSTS.into_iter().find(is_match) {
            Some(pattern) if url.scheme() == "https" && url.port().is_none() => Self::Vendor(pattern),
            _ => Self::Other(url.origin().ascii_serialization()),
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ntfy => "ntfy",
            Self::Vendor(pattern) => pattern,
            Self::Other(origin) => origin,
        })
    }
}

/// Checks a new subscription. The error is fit to show to the user.
pub(crate) fn check(config: &NotificationsConfig, target: &Target) -> Result<(), String> {
    match target {
        Target::Ntfy { .. } if config.ntfy.is_none() => Err(NTFY_IS_OFF.to_owned()),
        Target::Ntfy { .. } => Ok(()),
        Target::Browser { endpoint, p256dh, auth } => {
            allowed_url(config, endpoint)?;
            if !encryption::are_valid_keys(p256dh, auth) {
                return Err("the subscription's keys are invalid: turn notifications off and on again".to_owned());
            }
            Ok(())
        }
    }
}

/// Requests must use the returned URL, because another parser could find a different host in `endpoint`.
pub(super) fn allowed_url(config: &NotificationsConfig, endpoint: &str) -> Result<Url, String> {
    if !config.web_push {
        return Err("Web Push is off: an administrator can set spec.clients.notifications.webPush".to_owned());
    }
    if endpoint.len() > MAX_ENDPOINT_BYTES {
        return Err(format!("the push endpoint is longer than {MAX_ENDPOINT_BYTES} bytes: use another browser"));
    }
    let is_plain = |url: &Url| matches!(url.scheme(), "http" | "https") && !url.authority().contains('@');
    let url = match Url::parse(endpoint) {
        Ok(url) if is_plain(&url) && !endpoint.contains(char::is_control) => url,
        _ => return Err("the push endpoint must be an HTTPS URL without credentials".to_owned()),
    };
    match Service::at(&url) {
        Service::Other(origin) if !config.push_origins.contains(&origin) => Err(format!(
            "the push service {origin} is not allowed: an administrator can add it to \
             spec.clients.notifications.pushOrigins"
        )),
        _ => Ok(url),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> NotificationsConfig {
        let push_origins = ["https://push.test:8443".to_owned()].into();
        NotificationsConfig { web_push: true, push_origins, ..NotificationsConfig::default() }
    }

    #[test]
    fn vendors_and_listed_origins_are_allowed_while_web_push_is_on() {
        for (endpoint, service) in [
            ("https://FCM.googleapis.com:443/fcm/send/a", "fcm.googleapis.com"),
            ("https://updates.push.services.mozilla.com/wpush/v2/a", "updates.push.services.mozilla.com"),
            ("https://web.push.apple.com/a", "*.push.apple.com"),
            ("https://wns2-par02p.notify.windows.com/w/?token=a%2b", "*.notify.windows.com"),
            ("https://push.test:8443/a", "https://push.test:8443"),
        ] {
            assert_eq!(Service::at(&allowed_url(&config(), endpoint).unwrap()).to_string(), service);
            assert!(allowed_url(&NotificationsConfig::default(), endpoint).unwrap_err().contains("is off"));
        }
    }

    #[test]
    fn other_endpoints_are_refused_without_quoting_their_path() {
        for (start, reason) in [
            ("http://fcm.googleapis.com", "pushOrigins"),
            ("https://fcm.googleapis.com:8443", "pushOrigins"),
            ("https://fcm.googleapis.com.other.test", "pushOrigins"),
            ("https://notpush.apple.com", "pushOrigins"),
            ("https://other.test/.push.apple.com", "pushOrigins"),
            ("https://push.test", "pushOrigins"),
            ("https://192.0.2.1", "pushOrigins"),
            ("https://fcm.googleapis.com@other.test", "credentials"),
            ("blob:https://push.test:8443", "HTTPS URL"),
            ("https://push.test:8443/\0", "HTTPS URL"),
            ("", "HTTPS URL"),
            (&format!("https://push.test:8443/{}", "a".repeat(MAX_ENDPOINT_BYTES)), "longer"),
        ] {
            let error = allowed_url(&config(), &format!("{start}/secret")).unwrap_err();
            assert!(error.contains(reason) && !error.contains("secret"), "{start}: {error}");
        }
    }

    #[test]
    fn http_client_finds_the_host_that_was_checked() {
        let url = allowed_url(&config(), r"https://push.test:8443\@other.test/").unwrap();
        assert_eq!(url.as_str().parse::<hyper::Uri>().unwrap().host(), Some("push.test"));
    }
}
