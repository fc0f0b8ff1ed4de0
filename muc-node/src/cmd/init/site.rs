//! The manifests of a new site.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use clap::Args;
use data_encoding::HEXLOWER;
use jiff::{SignedDuration, Timestamp};

use crate::control::apply::InvalidManifests;

/// The lifetime of the first administrator's link. It is short, because an unpaired site's new store accepts it again.
pub(super) const ADMIN_LINK_HOURS: i64 = 24;

#[derive(Debug, Args)]
pub(super) struct Site {
    /// The domain of the site's users, such as ship.fleet.example. It needs no DNS record, and cannot be changed later.
    /// The rooms are at rooms.DOMAIN
    #[arg(value_parser = parse_domain)]
    pub domain: String,
    /// The name under which the users of all sites see this one, such as 'RV Aurora'. Default: they see the domain
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The host name or IP address at which browsers reach this machine. Default: the domain
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    address: Option<String>,
    /// The port of the web client
    #[arg(long, value_name = "PORT", default_value_t = 5281, value_parser = clap::value_parser!(u16).range(1..))]
    https_port: u16,
    /// Rooms to create, separated by commas. A site that joins a hub gets the hub's rooms instead
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = parse_room)]
    rooms: Vec<String>,
}

impl Site {
    pub fn host(&self) -> &str {
        self.address.as_deref().unwrap_or(&self.domain)
    }

    pub fn url(&self) -> String {
        let host = if self.host().contains(':') { format!("[{}]", self.host()) } else { self.host().to_owned() };
        if self.https_port == 443 { format!("https://{host}") } else { format!("https://{host}:{}", self.https_port) }
    }

    /// The HTTPS listener. It is a wildcard address, because the public one may belong to a NAT gateway.
    pub fn listener(&self) -> SocketAddr {
        if self.host().parse::<Ipv4Addr>().is_ok() {
            (Ipv4Addr::UNSPECIFIED, self.https_port).into()
        } else {
            (Ipv6Addr::UNSPECIFIED, self.https_port).into()
        }
    }

    /// Returns manifests that have passed validation.
    pub fn manifests(&self, admin_link_hash: &[u8]) -> Result<String, InvalidManifests> {
        let domain = &self.domain;
        let url = self.url();
        let hash = HEXLOWER.encode(admin_link_hash);
        let expires = Timestamp::now() + SignedDuration::from_hours(ADMIN_LINK_HOURS);
        let display_name = match &self.name {
            Some(name) => format!("displayName: {}", serde_json::json!(name)),
            None => "# displayName: Head office".to_owned(),
        };
        let mut text = format!(
            r#"# After an edit, run: muc-node reload
apiVersion: warren.chat/v1
kind: MucService
metadata: {{name: chat}}
spec:
  domain: rooms.{domain}
  homeDomains: ["{domain}"]
  # The users of all sites see this name instead of the domain.
  {display_name}
  # Files are stored in the database, so keep their quota below half of the disk.
  files: {{enabled: true, maxFileBytes: 100Mi, siteQuotaBytes: 4Gi, guestUploads: true}}
  # Other sites connect to port 5269.
  transport:
    s2s: {{}}
  clients:
    domain: "{domain}"
    # Browsers must use exactly this address.
    publicUrl: "{url}"
    # Users pick the people to invite from a list.
    listAccounts: true
    # Web Push needs the Internet. Without it, add your own server: ntfy: {{url: "http://ntfy.example.org"}}
    notifications: {{webPush: true}}
    # Guests need a link from an administrator.
    guests: Invited
    # The members of this group own the site's rooms, and manage accounts at /admin.
    adminGroup: admins
    # The link that `init` printed. You can delete this line after its use.
    firstAdminLink: {{tokenSha256: "{hash}", expires: "{expires:.0}"}}
"#
        );
        for room in self.rooms.iter().collect::<BTreeSet<_>>() {
            let _ = write!(
                text,
                r#"---
apiVersion: warren.chat/v1
kind: FederatedRoom
metadata: {{name: "{room}"}}
spec:
  serviceRef: {{name: chat}}
  # The room is in the room list of everybody on the sites that share it, so its urgent messages reach them.
  bookmarkForEverybody: true
  # Each message shows the account that wrote it.
  config: {{anonymity: NonAnonymous}}
  # The sites that you invite to this room learn its users' addresses. Add allSites: true for every site.
  federation: {{jidExposure: Real}}
"#
            );
        }
        let files = [(super::MANIFESTS.into(), text.clone().into_bytes())];
        warren_crds::manifests::parse(&files).into_objects().map_err(InvalidManifests)?;
        Ok(text)
    }
}

/// Whether `text` is a DNS name in lower case, which is also the rule for the name of a resource.
fn is_dns_name(text: &str) -> bool {
    text.split('.').all(|label| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    })
}

fn parse_domain(text: &str) -> Result<String, &'static str> {
    if text.parse::<IpAddr>().is_ok() {
        return Err("write a name such as ship.fleet.example, and pass the IP address with --address");
    }
    let name = text.to_ascii_lowercase();
    is_dns_name(&name).then_some(name).ok_or("write a domain such as ship.fleet.example, in ASCII")
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    match text.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) if address.is_unspecified() => Err("write the address that users type into their browsers"),
        Ok(address) => Ok(address.to_string()),
        Err(_) => {
            parse_domain(text).map_err(|_| "write a host name or an IP address alone; --https-port sets the port")
        }
    }
}

fn parse_room(text: &str) -> Result<String, &'static str> {
    let text = warren_admin_cli::list_entry(text)?;
    is_dns_name(text).then(|| text.to_owned()).ok_or("write a name of lower-case letters, digits and hyphens")
}
