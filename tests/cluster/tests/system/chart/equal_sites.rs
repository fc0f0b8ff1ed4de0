//! Tests the value `equalSites`, with the values of docs/incident-room.md.

use serde_json::{Value, json};

use super::{CERT_MANAGER, OPERATOR, SITE, find, objects, try_render};

const PAGE: &str = include_str!("../../../../../docs/incident-room.md");
const VALUES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../integrations/argo-cd/equal-sites/values.yaml");

fn try_site(name: &str, set: &str) -> Result<Vec<(String, Value)>, String> {
    let site = format!("--set=equalSites.site={name}");
    try_render(SITE, &[OPERATOR, CERT_MANAGER, "-f", VALUES, &site, "--set", set]).map(|text| objects(&text))
}

/// The `spec` of the MucService of east.
fn service(set: &str) -> Value {
    find(&try_site("east", set).expect(set), "MucService warren")["spec"].clone()
}

#[test]
fn guide_quotes_the_values() {
    let quote = PAGE.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next()).expect("a block");
    assert!(std::fs::read_to_string(VALUES).expect("the values").contains(quote), "{quote}");
}

#[test]
fn name_of_a_site_selects_its_domains_addresses_and_certificates() {
    let sites = ["east", "west", "north"];
    let list = sites.map(|name| {
        let domain = format!("rooms.{name}.example.org");
        let url = format!("https://chat.{name}.example.org");
        json!({"name": name, "domain": domain, "address": format!("{domain}:5269"), "url": url})
    });
    for name in sites {
        let [users, rooms, web] = ["", "rooms.", "chat."].map(|prefix| format!("{prefix}{name}.example.org"));
        let all = try_site(name, "").expect(name);
        let spec = &find(&all, "MucService warren")["spec"];
        assert_eq!(spec["domain"], rooms);
        assert_eq!(spec["homeDomains"], json!([users]));
        assert_eq!(spec["clients"]["domain"], users);
        assert_eq!(spec["clients"]["publicUrl"], format!("https://{web}"));
        assert_eq!(spec["clients"]["tls"]["secretName"], "warren-clients");
        assert_eq!(spec["transport"], json!({"s2s": {"tls": {"secretName": "warren-equal-sites-tls"}}}));
        let ca = json!({"name": "warren-equal-sites-tls", "key": "ca.crt"});
        assert_eq!(spec["equalSites"], json!({"sites": list, "caSecretRef": ca}));
        let annotations =
            json!({"external-dns.kubernetes.io/hostname": rooms, "external-dns.alpha.kubernetes.io/hostname": rooms});
        assert_eq!(spec["networking"], json!({"serviceType": "LoadBalancer", "annotations": annotations}));
        assert_eq!(spec["allowedRooms"]["tenants"], json!([{"namespace": "payments", "equalSites": true}]));

        let certificate = &find(&all, "Certificate warren-equal-sites-tls")["spec"];
        assert_eq!(certificate["dnsNames"], json!([rooms, users]));
        assert_eq!(certificate["issuerRef"], json!({"kind": "Issuer", "name": "equal-sites"}));
        assert_eq!(find(&all, "Certificate warren-tls")["spec"]["dnsNames"], json!([web]));
        let ingress = &find(&all, "Ingress warren-web")["spec"];
        assert_eq!(ingress["rules"][0]["host"], web);
        assert_eq!(ingress["tls"][0]["secretName"], "warren-tls");
    }
}

#[test]
fn site_that_admits_xmpp_clients_presents_the_issuers_certificate_for_its_domain() {
    for set in ["serviceType=LoadBalancer", "service.clients.networking.serviceType=NodePort"] {
        let all = try_site("east", set).expect(set);
        assert_eq!(find(&all, "MucService warren")["spec"]["clients"]["tls"]["secretName"], "warren-tls");
        let names = json!(["east.example.org", "rooms.east.example.org", "chat.east.example.org"]);
        assert_eq!(find(&all, "Certificate warren-tls")["spec"]["dnsNames"], names);
    }
}

#[test]
fn given_secrets_replace_the_issuer() {
    let all = try_site("east", "equalSites.issuer=,equalSites.secret=own,equalSites.caSecret=both").expect("a site");
    let spec = &find(&all, "MucService warren")["spec"];
    assert_eq!(spec["transport"]["s2s"]["tls"]["secretName"], "own");
    assert_eq!(spec["equalSites"]["caSecretRef"]["name"], "both");
    assert_eq!(all.iter().filter(|(name, _)| name.starts_with("Certificate ")).count(), 1);
}

#[test]
fn own_settings_are_merged_with_those_that_follow_from_the_list() {
    for (set, expected) in [
        ("serviceType=NodePort", json!({"serviceType": "NodePort"})),
        ("service.networking.serviceType=ClusterIP", json!({"serviceType": "ClusterIP"})),
        (
            "equalSites.sites[0].address=[2001:db8::1]:5269,loadBalancerSourceRanges={2001:db8::/32}",
            json!({"serviceType": "LoadBalancer", "loadBalancerSourceRanges": ["2001:db8::/32"]}),
        ),
    ] {
        assert_eq!(service(set)["networking"], expected, "{set}");
    }
    let s2s = json!({"mechanisms": ["External"], "tls": {"secretName": "warren-equal-sites-tls"}});
    assert_eq!(service("service.transport.s2s.mechanisms={External}")["transport"]["s2s"], s2s);
    assert_eq!(service("equalSites.sites[0].url=https://east.lit")["clients"]["publicUrl"], "https://east.lit");
    assert_eq!(service("domain=east.example.org,clients.publicUrl=https://chat.east.example.org"), service(""));
}

#[test]
fn wrong_values_are_refused_with_a_remedy() {
    for (set, expected) in [
        ("equalSites.site=", "Set it to this site's name, one of east, north, west"),
        ("equalSites.site=south", "equalSites.site: \"south\" is not in equalSites.sites"),
        ("equalSites.sites=null", "equalSites.sites is required"),
        ("equalSites.sites[1].name=east", "equalSites.sites[1].name: east is listed twice"),
        ("equalSites.sites[2].domain=east.example.org", "equalSites.sites[2].domain: east.example.org is listed twice"),
        ("equalSites.sites[1].address=rooms.east.example.org:5269", "Give each site its own address"),
        ("equalSites.sites[1].domain=rooms.west.lit", "write the domain of the site's accounts, west.lit"),
        ("equalSites.sites[1].address=west.lit", "\"west.lit\" is not a host and a port"),
        ("equalSites.sites[1].url=https://west.lit/chat", "is not a web address without a path"),
        ("equalSites.sites[1].adress=west.lit:5269", "adress"),
        ("equalSites.sites[3].name=south", "domain"),
        ("equalSites.issuer=", "Set exactly one of equalSites.issuer and equalSites.secret"),
        ("equalSites.secret=own", "Set exactly one of equalSites.issuer and equalSites.secret"),
        ("equalSites.issuer=letsencrypt,equalSites.issuerKind=ClusterIssuer", "must differ from certificate.issuer"),
        ("server.enabled=true", "equalSites: it needs direct clients and S2S mode"),
        ("clients.s2s=false", "equalSites: it needs direct clients and S2S mode"),
        ("domain=west.example.org", "domain: equalSites.sites gives east the domain east.example.org"),
        ("clients.publicUrl=https://chat.lit", "Remove this value, or set `url` in that entry"),
        ("service.domain=rooms.lit", "service.domain: this field is determined by equalSites.sites"),
    ] {
        let error = try_site("east", set).expect_err(set);
        assert!(error.contains(expected), "{set}: {error}");
    }
    let error = try_render(SITE, &[OPERATOR, "-f", VALUES, "--set=equalSites.site=east,certificate.issuer="]);
    assert!(error.expect_err("cert-manager is absent").contains("or set equalSites.secret instead"));
}
