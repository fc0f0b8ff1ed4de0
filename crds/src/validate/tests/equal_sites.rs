//! Tests of `spec.equalSites` and `federation.equalSites`.

use warren_model::sharing::Shareability;
use warren_model::{EqualSites, FederationConfig};

use super::*;

const CA: &str = "-----BEGIN CERTIFICATE-----";
const SITES: &str = "spec.equalSites.sites";

fn entry(name: &str) -> Value {
    json!({"name": name, "domain": format!("rooms.{name}.lit"), "address": format!("s2s.{name}.lit:5269")})
}

fn set_ca(declared: &mut Declared, pem: &str) {
    let secret = json!({"metadata": {"name": "ca"}, "stringData": {"ca.crt": pem, "tls.crt": "c", "tls.key": "k"}});
    declared.secrets.add(&serde_json::from_value::<Secret>(secret).unwrap());
}

/// The site `own` with the list `sites`, the peer `denmark`, and a room on the equal sites.
fn site_with_list(own: &str, sites: Value) -> Declared {
    let mut declared = site(json!({"serviceRef": {"name": "rooms"}, "federation": {"equalSites": true}}));
    let spec = json!({"domain": format!("rooms.{own}.lit"), "homeDomains": [format!("{own}.lit")],
        "transport": {"s2s": {}}, "equalSites": {"caSecretRef": {"name": "ca", "key": "ca.crt"}, "sites": sites}});
    declared.services = vec![object("MucService", "rooms", spec)];
    declared.peers[0].spec.auth = serde_json::from_value(json!({"mechanism": "External"})).unwrap();
    set_ca(&mut declared, CA);
    declared
}

/// One of the sites east, west and north.
fn equal_site(own: &str) -> Declared {
    site_with_list(own, json!([entry("east"), entry("west"), entry("north")]))
}

fn with_federation(federation: Value) -> Declared {
    let mut declared = equal_site("west");
    declared.rooms[0].spec.federation = serde_json::from_value(federation).unwrap();
    declared
}

fn list(declared: &Declared) -> EqualSites {
    let mut validated = validate(declared);
    assert_eq!(validated.problems, []);
    validated.services.remove(0).body.equal_sites.unwrap()
}

fn expansion(declared: &Declared) -> FederationConfig {
    let mut validated = validate(declared);
    assert_eq!(validated.problems, []);
    validated.rooms.remove(0).body.config.federation.unwrap()
}

fn candidates(federation: &FederationConfig) -> Vec<&str> {
    federation.uplink.iter().flat_map(warren_model::Uplink::candidates).map(|room| room.as_str()).collect()
}

fn downlinks(federation: &FederationConfig) -> Vec<&str> {
    federation.downlinks.iter().map(|domain| &**domain).collect()
}

/// Asserts that exactly one field is wrong in the objects of `kind`, and that its error contains `text`.
#[track_caller]
fn assert_refused(declared: &Declared, kind: &str, field: &str, text: &str) {
    let mut problems = validate(declared).problems;
    problems.retain(|problem| problem.resource.kind == kind);
    let [problem] = &problems[..] else { panic!("{problems:?}") };
    assert_eq!(problem.field, field);
    assert!(problem.to_string().contains(text), "{problem}");
}

#[test]
fn every_site_resolves_the_same_list() {
    let mut west = entry("west");
    west["address"] = json!("[2001:db8::1]:5270");
    west["url"] = json!("https://Chat.west.lit/");
    let [on_east, on_west] = ["east", "west"].map(|own| list(&site_with_list(own, json!([entry("east"), west]))));
    assert_eq!(on_east, on_west);
    assert_eq!(on_east.authorities, CA);
    let site = &on_east.sites[1];
    assert_eq!((&*site.name, &*site.domain), ("west", "rooms.west.lit"));
    assert_eq!(site.endpoint, Endpoint { host: "2001:db8::1".into(), port: 5270, direct_tls: false });
    assert_eq!(site.url.as_deref(), Some("https://chat.west.lit"));
}

#[test]
fn digest_depends_on_the_sites_and_their_order_but_not_on_the_ca() {
    let mut declared = equal_site("west");
    let digest = list(&declared).digest;
    for names in [&["east", "west"][..], &["west", "east", "north"]] {
        assert_ne!(list(&site_with_list("west", names.iter().copied().map(entry).collect())).digest, digest);
    }
    set_ca(&mut declared, &CA.repeat(2));
    assert_eq!(list(&declared).digest, digest);
}

#[test]
fn first_site_joins_nobody_and_each_other_site_may_join_all_the_rest() {
    for (own, uplinks, others) in [
        ("east", &[][..], ["rooms.north.lit", "rooms.west.lit"]),
        ("west", &["tea@rooms.east.lit", "tea@rooms.north.lit"], ["rooms.east.lit", "rooms.north.lit"]),
        ("north", &["tea@rooms.east.lit", "tea@rooms.west.lit"], ["rooms.east.lit", "rooms.west.lit"]),
    ] {
        let federation = expansion(&equal_site(own));
        assert_eq!(candidates(&federation), uplinks, "{own}");
        assert_eq!(downlinks(&federation), others, "{own}");
        assert!(federation.equal_sites && federation.uplink.is_none_or(|uplink| uplink.always), "{own}");
    }
}

#[test]
fn room_joins_the_rooms_with_its_localpart() {
    let mut declared = equal_site("west");
    declared.rooms[0].spec.localpart = Some("Incidents".to_owned());
    assert_eq!(candidates(&expansion(&declared))[0], "incidents@rooms.east.lit");
}

#[test]
fn list_of_one_site_shares_the_room_with_nobody() {
    let federation = expansion(&site_with_list("east", json!([entry("east")])));
    assert_eq!(federation, FederationConfig { equal_sites: true, ..FederationConfig::default() });
}

#[test]
fn room_without_the_field_is_not_on_the_equal_sites() {
    for federation in [json!({"jidExposure": "Real"}), json!({"jidExposure": "Real", "equalSites": false})] {
        assert_eq!(expansion(&with_federation(federation)), FederationConfig::default());
    }
}

#[test]
fn a_label_domains_are_expanded_in_unicode() {
    let sites = json!([entry("xn--mnchen-3ya"), entry("west")]);
    let first = expansion(&site_with_list("xn--mnchen-3ya", sites.clone()));
    assert_eq!((candidates(&first), downlinks(&first)), (vec![], vec!["rooms.west.lit"]));
    let second = expansion(&site_with_list("west", sites));
    assert_eq!((candidates(&second), downlinks(&second)), (vec!["tea@rooms.münchen.lit"], vec!["rooms.münchen.lit"]));
}

#[test]
fn wrong_entry_is_refused_with_its_field_and_holds_back_the_room() {
    for (field, value, text) in [
        ("name", "east", "east is listed twice"),
        ("domain", "rooms.east.lit", "rooms.east.lit is listed twice"),
        ("address", "s2s.east.lit:5269", "is listed twice"),
        ("address", "S2S.East.lit:5269", "is listed twice"),
        ("domain", "east.lit", "is a home domain"),
        ("domain", "Rooms.West.lit", "write it in lower case: rooms.west.lit"),
        ("domain", "rooms.münchen.lit", "A-label"),
        ("domain", "rooms.west.lit.", "trailing dot"),
        ("address", "s2s.west.lit", "not a host and a port"),
        ("address", "s2s.west.lit:0", "not a host and a port"),
        ("address", "2001:db8::1:5269", "not a host and a port"),
        ("url", "chat.west.lit", "not an HTTP or HTTPS URL"),
        ("url", "https://west.lit/chat", "must not have a path"),
    ] {
        let mut west = entry("west");
        west[field] = json!(value);
        let declared = site_with_list("east", json!([entry("east"), west]));
        assert_refused(&declared, "MucService", &format!("{SITES}[1].{field}"), text);
        assert_refused(&declared, "FederatedRoom", "spec.federation.equalSites", "MucService default/rooms is invalid");
    }
}

#[test]
fn list_must_include_the_own_site() {
    assert_refused(&equal_site("south"), "MucService", SITES, "no entry has this site's own domain, rooms.south.lit");
    let mut own = entry("east");
    own["domain"] = json!("Rooms.East.lit");
    assert_refused(&site_with_list("east", json!([own])), "MucService", &format!("{SITES}[0].domain"), "lower case");
}

#[test]
fn transport_must_allow_certificates() {
    let with = |transport: Value, store: Value| {
        let mut declared = equal_site("west");
        declared.services[0].spec.transport = serde_json::from_value(transport).unwrap();
        declared.services[0].spec.store = serde_json::from_value(store).unwrap();
        declared
    };
    let component = json!({"component": {"host": "h", "port": 1, "secretRef": {"name": "s", "key": "k"}}});
    assert_refused(&with(component, Value::Null), "MucService", "spec.transport", "write transport.s2s");
    let dialback = with(json!({"s2s": {"mechanisms": ["Dialback"]}}), Value::Null);
    assert_refused(&dialback, "MucService", "spec.transport.s2s.mechanisms", "add External");
    let store = json!({"sqlite": {"claimName": "rooms"}});
    assert_refused(&with(json!({"s2s": {}}), store.clone()), "MucService", "spec.transport.s2s.tls", "name a Secret");
    assert_eq!(reasons(&with(json!({"s2s": {"mechanisms": ["External"], "tls": {"secretName": "ca"}}}), store)), []);
}

#[test]
fn unusable_ca_refuses_the_service_but_not_its_rooms() {
    let mut declared = equal_site("west");
    set_ca(&mut declared, "a key");
    assert_eq!(reasons(&declared), [(Reason::InvalidObject, "spec.equalSites.caSecretRef.key".to_owned())]);
    declared.secrets.remove("default", "ca");
    assert_eq!(reasons(&declared), [(Reason::SecretNotFound, "spec.equalSites.caSecretRef.name".to_owned())]);
    assert_eq!(validate(&declared).rooms.len(), 1);
}

#[test]
fn federation_peer_for_an_equal_site_is_refused() {
    let mut declared = equal_site("west");
    declared.peers[0].spec.domain = "rooms.east.lit".to_owned();
    assert_refused(&declared, "FederationPeer", "spec.domain", "is an equal site of MucService rooms");
    declared.peers[0].spec.domain = "rooms.west.lit".to_owned();
    assert_refused(&declared, "FederationPeer", "spec.domain", "itself");
}

#[test]
fn federation_peer_with_the_name_of_an_equal_site_gets_a_warning() {
    let mut declared = equal_site("west");
    declared.peers[0].metadata.name = Some("east".to_owned());
    let validated = validate(&declared);
    assert_eq!(validated.problems, []);
    assert_eq!(validated.warnings.iter().map(|warning| &*warning.field).collect::<Vec<_>>(), ["metadata.name"]);
}

#[test]
fn room_needs_a_service_with_equal_sites() {
    let mut declared = equal_site("west");
    declared.services[0].spec.equal_sites = None;
    assert_refused(&declared, "FederatedRoom", "spec.federation.equalSites", "lists no equal sites");
}

#[test]
fn room_cannot_have_an_uplink_or_name_an_equal_site() {
    for (mut federation, field, text) in [
        (json!({"uplink": {"candidates": [{"peer": "denmark"}]}}), "uplink", "joins only those sites"),
        (json!({"downlinks": [{"peer": "east"}]}), "downlinks[0].peer", "that is an equal site"),
        (json!({"required": ["east"]}), "required[0]", "an equal site cannot be required"),
    ] {
        federation["equalSites"] = json!(true);
        federation["jidExposure"] = json!("Real");
        assert_refused(&with_federation(federation), "FederatedRoom", &format!("spec.federation.{field}"), text);
    }
}

#[test]
fn jid_exposure_is_needed_only_for_further_peers() {
    let undecided = [(Reason::JidExposureUndecided, "spec.federation.jidExposure".to_owned())];
    for mut federation in [
        json!({"equalSites": false}),
        json!({"equalSites": true, "allSites": true}),
        json!({"equalSites": true, "downlinks": [{"peer": "denmark"}]}),
    ] {
        assert_eq!(reasons(&with_federation(federation.clone())), undecided, "{federation}");
        federation["jidExposure"] = json!("Real");
        assert_eq!(reasons(&with_federation(federation)), []);
    }
    assert_eq!(reasons(&with_federation(json!({"equalSites": true, "allSites": false}))), []);
}

#[test]
fn further_peer_joins_through_downlinks_but_not_through_its_room_list() {
    let federation = json!({"equalSites": true, "jidExposure": "Real", "downlinks": [{"peer": "denmark"}]});
    let federation = expansion(&with_federation(federation));
    assert_eq!(downlinks(&federation), ["rooms.east.lit", "rooms.north.lit", "talk.denmark.lit"]);
    for rooms in [json!({"all": true}), json!({"localparts": ["tea"]})] {
        let mut declared = equal_site("west");
        declared.peers[0].spec.rooms = serde_json::from_value(rooms).unwrap();
        let validated = validate(&declared);
        let AcceptedRoom { jid, config, .. } = &validated.rooms[0].body;
        assert!(Shareability::from(config).check(jid, &validated.peers[0].body).is_err());
    }
}

#[test]
fn tenant_needs_the_permission_and_no_peer() {
    let tenant_site = |tenant: Value| {
        let mut declared = equal_site("west");
        declared.services[0].spec.allowed_rooms = serde_json::from_value(json!({"tenants": [tenant]})).unwrap();
        declared.rooms[0].metadata.namespace = Some("tea".to_owned());
        declared.rooms[0].spec.service_ref.namespace = Some("default".to_owned());
        declared
    };
    let refused = tenant_site(json!({"namespace": "tea", "allSites": true, "peers": ["denmark"]}));
    assert_eq!(reasons(&refused), [(Reason::NotPermitted, "spec.federation.equalSites".to_owned())]);
    assert_refused(&refused, "FederatedRoom", "spec.federation.equalSites", "tenants[].equalSites");

    let permitted = tenant_site(json!({"namespace": "tea", "equalSites": true}));
    assert_eq!(expansion(&permitted), expansion(&equal_site("west")));
    let validated = validate(&permitted);
    assert!(validated.rooms[0].body.config.usage.as_ref().unwrap().equal_sites, "the nodes check the permission too");
}
