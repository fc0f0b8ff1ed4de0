//! Checks of field types that several kinds share.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use jid::NodePart;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use warren_model::{IpNetwork, Retention};

use crate::bounded::Bounded;
use crate::problem::{Findings, Reason};
use crate::service::ArchiveSpec;
use crate::units::parse_duration;

/// Resolves the retention limits. `archives` holds `spec.archive` sections in order of precedence, such as a room's and
/// then its service's, and each limit comes from the first section that sets it.
///
/// Only the first section is validated here. The others belong to objects that are validated separately.
pub(super) fn retention(archives: &[Option<&ArchiveSpec>], finding: &mut Findings) -> Retention {
    if let Some(own) = archives.first().copied().flatten() {
        own.max_age.check("spec.archive.maxAge", finding);
        own.max_messages.check("spec.archive.maxMessages", finding);
        own.max_bytes.check("spec.archive.maxBytes", finding);
    }
    let all = || archives.iter().flatten();
    let max_age = all().find_map(|archive| archive.max_age.as_ref());
    let max_messages = all().find_map(|archive| archive.max_messages);
    let max_bytes = all().find_map(|archive| archive.max_bytes);
    Retention {
        max_age: max_age.and_then(|age| parse_duration(&age.0)).filter(|age| !age.is_zero()),
        max_messages: max_messages.and_then(|max| u32::try_from(max.0).ok()).filter(|max| *max > 0),
        max_bytes: max_bytes.and_then(|max| u64::try_from(max.0).ok()).filter(|max| *max > 0),
    }
}

/// Records which archive settings are omitted from all of `archives`.
pub(super) fn unset(archives: &[Option<&ArchiveSpec>]) -> warren_model::Unset {
    let all = || archives.iter().flatten();
    warren_model::Unset {
        archive_enabled: all().all(|archive| archive.enabled.is_none()),
        max_messages: all().all(|archive| archive.max_messages.is_none()),
        max_bytes: all().all(|archive| archive.max_bytes.is_none()),
        ..warren_model::Unset::default()
    }
}

/// Validates a domain (lower case, A-labels) and returns it in the Unicode form that JIDs use.
pub(super) fn domain(field: &str, value: &str, finding: &mut Findings) -> Option<Box<str>> {
    let label = |l: &str| {
        !l.is_empty()
            && l.len() <= 63
            && l.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
            && !l.starts_with('-')
            && !l.ends_with('-')
    };
    // An `xn--` label must be valid Punycode. The JID parser checks that, but the schema's pattern cannot.
    if value.split('.').all(label)
        && let Ok(domain) = jid::DomainPart::new(value)
    {
        return Some(domain.as_str().into());
    }
    let remedy = if let Some(name) = value.strip_suffix('.') {
        format!("remove the trailing dot: {name}")
    } else if let Some(scheme) = ["xmpp:", "http://", "https://"].iter().find(|scheme| value.starts_with(**scheme)) {
        format!("remove the prefix {scheme} and write the domain alone")
    } else if value.contains('*') {
        "list each domain: wildcards are not supported".to_owned()
    } else if value.trim() != value {
        "remove the white space around it".to_owned()
    } else if value.contains([',', ';', ' ']) {
        "write one domain; in a list, write each as a separate item".to_owned()
    } else if value.contains(['@', '/', ':']) {
        "write the domain alone, without a user, port or path, such as rooms.example.org".to_owned()
    } else if value.chars().any(char::is_uppercase) {
        format!("write it in lower case: {}", value.to_lowercase())
    } else if !value.is_ascii() {
        "write it in A-label form (xn--…)".to_owned()
    } else {
        "write a host name such as rooms.example.org".to_owned()
    };
    finding.refuse(field, Reason::InvalidObject, format!("{value:?} is not a domain"), remedy);
    None
}

/// Returns advice on how to correct `host`, or `None` if it is a valid host name or IP address.
pub(super) fn invalid_host_remedy(host: &str) -> Option<String> {
    let is_name = !host.is_empty()
        && !host.starts_with(['-', '.'])
        && host.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_'));
    if is_name || host.parse::<IpAddr>().is_ok() {
        return None;
    }
    let bracketed = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    Some(match bracketed.filter(|address| address.parse::<Ipv6Addr>().is_ok()) {
        Some(address) => format!("write the IPv6 address without brackets: {address:?}"),
        None if host.contains(':') => "write the port in its own field, and no scheme".to_owned(),
        None => "write one, such as xmpp.example.org".to_owned(),
    })
}

/// Converts the limits in `field` to `M`, the `warren_model` type with the same fields.
///
/// Each value is also checked against the range in the schema of `S`. An API server checks that range for integers, but
/// not for a size that is written as a string, such as `1Mi`.
pub(super) fn limits<S, M>(field: &str, spec: Option<&S>, finding: &mut Findings) -> M
where
    S: Serialize + JsonSchema,
    M: DeserializeOwned + Default,
{
    let Some(spec) = spec else { return M::default() };
    let schema = schemars::schema_for!(S).to_value();
    let mut values = serde_json::to_value(spec).unwrap_or_default();
    if let Some(values) = values.as_object_mut() {
        values.retain(|name, value| {
            let bound = |keyword: &str| schema["properties"][name][keyword].as_i64();
            let (Some(value), Some(min), Some(max)) = (value.as_i64(), bound("minimum"), bound("maximum")) else {
                return true;
            };
            let in_range = (min..=max).contains(&value);
            if !in_range {
                let (field, remedy) = (format!("{field}.{name}"), format!("write {min} to {max}"));
                finding.refuse(field, Reason::InvalidObject, "the value is out of bounds", remedy);
            }
            in_range
        });
    }
    serde_json::from_value(values).unwrap_or_else(|error| {
        finding.refuse(field, Reason::InvalidObject, error.to_string(), "write a number within its bounds");
        M::default()
    })
}

/// Validates a list of domains.
pub(super) fn domains(field: &str, values: &[String], finding: &mut Findings) -> BTreeSet<Box<str>> {
    values.iter().enumerate().filter_map(|(i, value)| domain(&format!("{field}[{i}]"), value, finding)).collect()
}

/// Validates a list of networks in CIDR notation.
pub(super) fn networks(field: &str, values: &[String], finding: &mut Findings) -> Vec<IpNetwork> {
    let mut networks = Vec::new();
    for (i, value) in values.iter().enumerate() {
        if let Ok(network) = value.parse() {
            networks.push(network);
        } else {
            finding.refuse(
                format!("{field}[{i}]"),
                Reason::InvalidObject,
                format!("{value:?} is not an IP network"),
                "write it in CIDR notation, such as 10.0.0.0/8 or fc00::/7",
            );
        }
    }
    networks
}

/// Validates a localpart and returns it normalised by nodeprep.
pub(super) fn localpart(field: &str, value: &str, finding: &mut Findings) -> Option<String> {
    match NodePart::new(value) {
        Ok(part) => Some(part.as_str().to_owned()),
        Err(e) => {
            let remedy = if value.contains('@') {
                "write only the part before the @"
            } else {
                "remove spaces, control characters and \" & ' / : < > @"
            };
            finding.refuse(field, Reason::InvalidLocalpart, format!("{value:?} is not a localpart: {e}"), remedy);
            None
        }
    }
}
