//! Tests of the S2S settings: endpoints, authentication, certificates and link profiles.

use super::*;

#[test]
fn peer_must_choose_unless_the_service_has_one_mechanism() {
    let with = |mechanisms: Value| {
        let mut declared = site(minimal_room());
        declared.services[0].spec.transport =
            serde_json::from_value(json!({"s2s": {"mechanisms": mechanisms}})).unwrap();
        validate(&declared).problems.iter().map(|problem| problem.reason).collect::<Vec<_>>()
    };
    // The API server defaults the list to an empty one.
    for both in [json!([]), json!(["External", "Dialback"])] {
        assert_eq!(with(both), [Reason::AuthUndecided]);
    }
    for single in ["External", "Dialback"] {
        assert_eq!(with(json!([single])), []);
    }
}

#[test]
fn peer_endpoints_and_auth_are_resolved() {
    let mut declared = site(minimal_room());
    declared.services[0].spec.transport = serde_json::from_value(json!({"s2s": {"mechanisms": ["External"]}})).unwrap();
    let secret =
        json!({"metadata": {"name": "authority"}, "stringData": {"ca": "-----BEGIN CERTIFICATE-----", "no": "x"}});
    declared.secrets.add(&serde_json::from_value::<Secret>(secret).unwrap());
    let mut with = |endpoints: Value, auth: Value| {
        declared.peers[0].spec.endpoints = serde_json::from_value(endpoints).unwrap();
        declared.peers[0].spec.auth = serde_json::from_value(auth).unwrap();
        let validated = validate(&declared);
        let peer = validated.peers.first().map(|peer| peer.body.streams.clone());
        peer.ok_or_else(|| validated.problems[0].field.clone())
    };
    let default = PeerStreams::default;
    assert_eq!(with(json!([]), Value::Null), Ok(default()));
    let endpoints = vec![Endpoint { host: "10.0.0.7".into(), port: 5269, direct_tls: false }];
    assert_eq!(
        with(json!([{"host": "10.0.0.7", "port": 5269}]), Value::Null),
        Ok(PeerStreams { endpoints, ..default() })
    );
    let mut with_auth = |auth| with(json!([]), auth);
    assert_eq!(
        with_auth(json!({"mechanism": "Dialback"})),
        Ok(PeerStreams { proof: AuthMethod::Dialback, ..default() })
    );
    assert_eq!(with_auth(json!({"requireTls": true})), Ok(PeerStreams { require_tls: true, ..default() }));
    let key = "ab".repeat(32);
    let pinned = PeerStreams { proof: AuthMethod::Certificate, keys: [key.as_str().into()].into(), ..default() };
    assert_eq!(with_auth(json!({"pinnedSha256": [key]})), Ok(pinned));
    let signed = with_auth(json!({"caBundleRef": {"name": "authority", "key": "ca"}})).unwrap();
    assert_eq!((signed.proof, signed.authorities.is_empty()), (AuthMethod::Certificate, false));
    let refused = |field: &str| Err(field.to_owned());
    assert_eq!(
        with_auth(json!({"caBundleRef": {"name": "authority", "key": "no"}})),
        refused("spec.auth.caBundleRef.key")
    );
    assert_eq!(
        with_auth(json!({"caBundleRef": {"name": "nobody", "key": "ca"}})),
        refused("spec.auth.caBundleRef.name")
    );
    assert_eq!(with_auth(json!({"mechanism": "Dialback", "pinnedSha256": [key]})), refused("spec.auth.mechanism"));
}

#[test]
fn denied_networks_must_be_addresses_or_cidr_ranges() {
    let mut declared = site(minimal_room());
    let mut with = |s2s: Value| {
        declared.services[0].spec.transport = serde_json::from_value(json!({"s2s": s2s})).unwrap();
        let validated = validate(&declared);
        let service = validated.services.first().ok_or_else(|| validated.problems[0].field.clone())?;
        Ok(serde_json::to_value(&service.body.transport).unwrap().get("denied_networks").cloned())
    };
    assert_eq!(with(json!({})), Ok(None), "the digest of an existing service stays the same");
    assert_eq!(with(json!({"deniedNetworks": []})), Ok(Some(json!([]))));
    assert_eq!(with(json!({"deniedNetworks": ["10.0.0.0/8", "::1"]})), Ok(Some(json!(["10.0.0.0/8", "::1/128"]))));
    for wrong in ["10.0.0.0/33", "example.org"] {
        assert_eq!(with(json!({"deniedNetworks": [wrong]})), Err("spec.transport.s2s.deniedNetworks[0]".to_owned()));
    }
}

#[test]
fn s2s_requires_a_certificate_and_networking_requires_s2s() {
    let mut declared = Declared { peers: Vec::new(), ..site(minimal_room()) };
    let secret = json!({"metadata": {"name": "rooms-tls"}, "stringData": {"tls.crt": "c", "tls.key": "k"}});
    declared.secrets.add(&serde_json::from_value::<Secret>(secret).unwrap());
    let mut with = |transport: Value| {
        let spec = json!({"domain": "rooms.wonderland.lit", "homeDomains": ["wonderland.lit"], "transport": transport,
            "store": {"sqlite": {"claimName": "rooms"}}, "networking": {"serviceType": "LoadBalancer"}});
        declared.services[0].spec = serde_json::from_value(spec).unwrap();
        let problems = validate(&declared).problems;
        problems
            .into_iter()
            .filter(|p| p.because.as_ref().is_none_or(|b| b.kind == "Secret"))
            .map(|p| p.field)
            .collect::<Vec<_>>()
    };
    assert_eq!(with(json!({"s2s": {"tls": {"secretName": "rooms-tls"}}})), [""; 0]);
    assert_eq!(with(json!({"s2s": {"requireTls": false}})), [""; 0]);
    assert_eq!(with(json!({"s2s": {}})), [""; 0], "the nodes generate a key");
    assert_eq!(with(json!({"s2s": {"tls": {"secretName": "s"}}})), ["spec.transport.s2s.tls.secretName"]);
    let component = json!({"component": {"host": "h", "port": 1, "secretRef": {"name": "s", "key": "k"}}});
    assert_eq!(with(component), ["spec.networking"]);
}

#[test]
fn s2s_mode_allows_several_replicas() {
    let mut declared = Declared { peers: Vec::new(), ..site(minimal_room()) };
    let secret = json!({"metadata": {"name": "database"}, "stringData": {"url": "postgres://db/warren"}});
    declared.secrets.add(&serde_json::from_value::<Secret>(secret).unwrap());
    let spec = json!({"domain": "rooms.wonderland.lit", "homeDomains": ["wonderland.lit"], "replicas": 3,
        "transport": {"s2s": {"requireTls": false}},
        "store": {"postgres": {"dsnSecretRef": {"name": "database", "key": "url"}}}});
    declared.services[0].spec = serde_json::from_value(spec).unwrap();
    assert_eq!(reasons(&declared), []);
}

/// In component mode, the XMPP server locates and authenticates peers.
#[test]
fn component_mode_rejects_peer_auth_and_endpoints() {
    for (field, reason, spec) in [
        ("spec.auth", Reason::AuthNotEnforceable, json!({"auth": {}})),
        ("spec.endpoints", Reason::InvalidObject, json!({"endpoints": [{"host": "a", "port": 5269}]})),
    ] {
        let mut declared = site(minimal_room());
        let mut whole = serde_json::to_value(&declared.peers[0].spec).unwrap();
        whole.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        declared.peers[0].spec = serde_json::from_value(whole).unwrap();
        let problems = validate(&declared).problems;
        let own: Vec<_> = problems.iter().filter(|p| p.because.is_none()).map(|p| (&*p.field, p.reason)).collect();
        assert_eq!(own, [(field, reason)]);
    }
}

#[test]
fn slow_profile_lengthens_only_unset_timers() {
    let mut declared = site(minimal_room());
    let spec =
        json!({"domain": "talk.denmark.lit", "vouch": {"any": true}, "profile": "Slow", "timers": {"retry": "5m"}});
    declared.peers[0].spec = serde_json::from_value(spec).unwrap();
    let validated = validate(&declared);
    let config = &validated.peers[0].body;
    assert!(config.slow);
    assert_eq!(config.timers, PeerTimers { retry: Duration::from_mins(5), ..PeerTimers::SLOW });
}

#[test]
fn hf_profile_is_stored_as_slow_for_nodes_that_do_not_know_it() {
    let mut declared = site(minimal_room());
    let spec = json!({"domain": "talk.denmark.lit", "vouch": {"any": true}, "profile": "HF"});
    declared.peers[0].spec = serde_json::from_value(spec).unwrap();
    let validated = validate(&declared);
    let config = &validated.peers[0].body;
    assert_eq!((config.profile(), config.timers), (warren_model::LinkProfile::Hf, PeerTimers::HF));
    assert_eq!(serde_json::to_value(config).unwrap()["slow"], true);
}

#[test]
fn backlog_limits_have_defaults_and_bounds() {
    let mut declared = site(minimal_room());
    let mut with = |backlog: Value| {
        declared.peers[0].spec.backlog = serde_json::from_value(backlog).unwrap();
        let validated = validate(&declared);
        let limits = validated.peers.first().map(|peer| peer.body.backlog);
        limits
            .map(|limits| (limits.max_age, limits.max_messages, limits.max_bytes))
            .ok_or_else(|| validated.problems[0].field.clone())
    };
    let day = Duration::from_hours(24);
    assert_eq!(with(Value::Null), Ok((30 * day, 1_000_000, 1 << 30)));
    assert_eq!(with(json!({"maxAge": "2d", "maxBytes": "10Mi"})), Ok((2 * day, 1_000_000, 10 << 20)));
    for (field, value) in [("maxAge", json!("0s")), ("maxMessages", json!(0)), ("maxBytes", json!(500))] {
        assert_eq!(with(json!({field: value})), Err(format!("spec.backlog.{field}")));
    }
}

/// Validates a peer of a service in S2S mode. Returns its configuration, or the field and the text of its problem.
fn s2s_peer(fields: &Value) -> Result<PeerConfig, String> {
    let mut declared = site(minimal_room());
    declared.services[0].spec.transport = serde_json::from_value(json!({"s2s": {}})).unwrap();
    let mut spec = json!({"domain": "talk.denmark.lit", "vouch": {"any": true}, "auth": {"mechanism": "External"}});
    spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    declared.peers[0].spec = serde_json::from_value(spec).map_err(|error| error.to_string())?;
    let validated = validate(&declared);
    let problem = || format!("{}: {}", validated.problems[0].field, validated.problems[0].message);
    validated.peers.first().map(|peer| peer.body.clone()).ok_or_else(problem)
}

#[test]
fn auto_profile_is_stored_as_slow_and_keeps_explicit_settings_on_a_fast_bearer() {
    let mut config = s2s_peer(&json!({"profile": "Auto", "timers": {"retry": "5m"}})).unwrap();
    let retry = Duration::from_mins(5);
    assert_eq!((config.slow, config.timers), (true, PeerTimers { retry, ..PeerTimers::SLOW }));
    config.adapt_to_fast_bearer();
    assert_eq!((config.slow, config.timers), (false, PeerTimers { retry, ..PeerTimers::default() }));

    let error = s2s_peer(&json!({"profile": "Auto", "flavour": "Openfire"})).unwrap_err();
    assert!(error.starts_with("spec.profile") && error.contains("only a Warren site"), "{error}");
}

#[test]
fn a_daily_budget_must_be_a_size_that_covers_the_keepalives_of_a_compact_link() {
    let with = |profile: &str, budget: Value| s2s_peer(&json!({"profile": profile, "dailyBudgetBytes": budget}));
    assert_eq!(with("Auto", json!("2M")).unwrap().daily_budget_bytes, Some(2_000_000));
    assert_eq!(with("HF", json!(300_000)).unwrap().daily_budget_bytes, Some(300_000));
    for (profile, budget, expected) in [
        ("Auto", json!(20), "do not cover the keepalives"),
        ("Auto", json!(-1), "do not cover the keepalives"),
        ("Slow", json!("299k"), "do not cover the keepalives"),
        ("Normal", json!("1G"), "uses XML streams"),
        ("Auto", json!("plenty"), "plenty"),
    ] {
        let error = with(profile, budget).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
