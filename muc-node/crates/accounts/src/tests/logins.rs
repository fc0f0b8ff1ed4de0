//! Logins of each kind of account, and their revocation on other nodes.

use warren_model::DeclaredAccount;
use warren_os::clock;

use super::*;

fn oidc(subject: &str, username: &str) -> OidcLogin {
    OidcLogin {
        issuer: ISSUER.into(),
        subject: subject.into(),
        username: username.into(),
        display_name: None,
        groups: vec!["sre".into()],
        refresh_token: Some(subject.into()),
        valid_for: HOUR,
        refresh_in: Duration::ZERO,
    }
}

fn rejected(retry_for: Duration) -> Refresh {
    let backoff = RetryBounds { first: Duration::ZERO, max: Duration::ZERO };
    Refresh::Rejected { refresh_token: None, backoff, retry_for }
}

#[tokio::test]
async fn ntfy_topic_keeps_an_account_confirmed_after_its_last_session() {
    let site = Site::new();
    let node = site.node();
    let ann = node.accounts.oidc_login(oidc("1", "ann")).await.unwrap();
    let token = node.accounts.create_session(&ann, "", HOUR).await.unwrap();
    node.accounts.replace_ntfy_topic(&ann, token.expose()).await.unwrap();
    node.accounts.end_session(token.expose()).await.unwrap();
    assert!(node.accounts.claim_due_refreshes(HOUR, 9).await.unwrap()[0].is_needed);
}

#[tokio::test]
async fn rejected_token_is_retried_until_the_time_since_its_first_rejection_is_up() {
    const GRACE: Duration = Duration::from_millis(20);
    let site = Site::new();
    let node = site.node();
    node.accounts.oidc_login(oidc("1", "ann")).await.unwrap();
    let refresh = async |result| {
        let due = node.accounts.claim_due_refreshes(HOUR, 9).await.unwrap();
        node.accounts.finish_refresh(&due[0], result).await.unwrap()
    };
    let verified =
        Refresh::Verified { groups: Vec::new(), refresh_token: None, valid_for: HOUR, refresh_in: Duration::ZERO };
    assert_eq!(refresh(rejected(GRACE)).await, TokenFate::Kept);
    tokio::time::sleep(2 * GRACE).await;
    refresh(verified).await;
    assert_eq!(refresh(rejected(GRACE)).await, TokenFate::Kept, "a confirmation restarts the time");
    tokio::time::sleep(2 * GRACE).await;
    assert_eq!(refresh(rejected(HOUR)).await, TokenFate::Kept);
    assert!(!node.accounts.has_rejection_wave().await.unwrap(), "one account is no wave");
    assert_eq!(refresh(rejected(GRACE)).await, TokenFate::Discarded(b"1".to_vec()));
    assert!(node.accounts.claim_due_refreshes(HOUR, 9).await.unwrap().is_empty());
}

#[tokio::test]
async fn browser_session_lasts_through_an_outage_of_the_provider() {
    const VOYAGE: Duration = Duration::from_hours(90 * 24);
    let site = Site::new();
    site.configure(|settings| {
        settings.clients.session_lifetime = HOUR;
        settings.clients.oidc.as_mut().unwrap().outage_grace = VOYAGE;
    });
    let node = site.node();
    let ann = node.accounts.oidc_login(OidcLogin { valid_for: VOYAGE, ..oidc("1", "ann") }).await.unwrap();
    let token = node.accounts.create_session(&ann, "current", HOUR).await.unwrap();
    let expired = node.accounts.create_session(&ann, "expired", Duration::ZERO).await.unwrap();
    let hours_left_after = async |result| {
        let due = node.accounts.claim_due_refreshes(HOUR, 9).await.unwrap();
        node.accounts.finish_refresh(&due[0], result).await.unwrap();
        let hash = credentials::token_hash(token.expose());
        let session = node.accounts.read(move |db| Ok(db.session(&hash)?)).await.unwrap();
        session.map(|session| session.expires_at.unwrap().since(clock::wall()).as_secs().div_ceil(3600))
    };
    let backoff = RetryBounds { first: Duration::ZERO, max: Duration::ZERO };
    let unreachable = || Refresh::Unreachable { refresh_token: None, backoff };
    let verified = |valid_for| Refresh::Verified {
        groups: Vec::new(),
        refresh_token: None,
        valid_for,
        refresh_in: Duration::ZERO,
    };

    assert_eq!(hours_left_after(verified(VOYAGE)).await, Some(1));
    assert_eq!(hours_left_after(unreachable()).await, Some(90 * 24));
    assert_eq!(node.accounts.session(expired.expose()).await, Ok(None));
    assert_eq!(hours_left_after(verified(2 * VOYAGE)).await, Some(24));
    assert_eq!(hours_left_after(unreachable()).await.unwrap() / 24, 90, "extensions do not add up");
    assert_eq!(hours_left_after(rejected(HOUR)).await, None);
}

#[tokio::test]
async fn every_mechanism_accepts_only_the_right_password() {
    let site = Site::new();
    let node = site.node();
    node.add("Ann", &[]).await;
    for mechanism in MECHANISMS {
        assert_eq!(node.log_in(mechanism, "ANN", "secret").await.unwrap().account.as_str(), "ann@example.org");
        for (user, password) in [("ann", "wrong"), ("nobody", "secret"), ("ann@other.example", "secret")] {
            assert_eq!(node.log_in(mechanism, user, password).await.err(), Some(SaslCondition::NotAuthorized));
        }
    }
    let step = node.accounts.exchange("PLAIN", FROM).respond_to(Some(b"bob@example.org\0ann\0secret")).await;
    assert!(matches!(step, SaslStep::Failure { condition: SaslCondition::InvalidAuthzid, .. }));
    assert_eq!(node.accounts.mechanisms(false), MECHANISMS[..2]);
}

#[tokio::test]
async fn challenge_for_an_unknown_account_is_stable_and_looks_real() {
    let site = Site::new();
    let nodes = [site.node(), site.node()];
    nodes[0].add("ann", &[]).await;
    let salt = async |node: &Node, user: &str| {
        let mut exchange = node.accounts.exchange("SCRAM-SHA-1", FROM);
        let SaslStep::Challenge(challenge) = exchange.respond_to(Some(format!("n,,n={user},r=a").as_bytes())).await
        else {
            panic!("no challenge for {user}");
        };
        String::from_utf8(challenge).unwrap().split_once(',').unwrap().1.to_owned()
    };
    let (real, unknown) = (salt(&nodes[0], "ann").await, salt(&nodes[0], "bob").await);
    assert!(real.len() == unknown.len() && real.ends_with(",i=10000") && unknown.ends_with(",i=10000"));
    assert_eq!(unknown, salt(&nodes[1], "Bob").await);
    assert_ne!(unknown, salt(&nodes[0], "cy").await);
}

#[tokio::test]
async fn failed_logins_are_throttled() {
    let site = Site::new();
    site.configure(|settings| settings.clients.limits.login_failures_per_minute = 1);
    let node = site.node();
    node.add("ann", &[]).await;
    assert_eq!(node.accounts.password_login("ann", "wrong", FROM).await, Err(Error::NotAuthorized));
    assert_eq!(node.log_in("PLAIN", "ann", "secret").await.err(), Some(SaslCondition::TemporaryAuthFailure));
    assert!(node.accounts.password_login("ann", "secret", "192.0.2.2".parse().unwrap()).await.is_ok());
}

#[tokio::test]
async fn waiting_attempt_is_not_hashed_after_its_address_has_reached_the_limit() {
    let site = Site::new();
    site.configure(|settings| settings.clients.limits.login_failures_per_minute = 1);
    let node = site.node();
    let waiting = node.accounts.claim("ann", FROM).await.unwrap();
    assert_eq!(node.accounts.password_login("ann", "wrong", FROM).await, Err(Error::NotAuthorized));
    assert!(matches!(node.accounts.find_password(&waiting, "guess").await, Err(Error::Throttled(_))));
}

#[tokio::test]
async fn disabling_a_new_password_and_deletion_disconnect_on_another_node() {
    let site = Site::new();
    let (admin, node) = (site.node(), site.node());
    admin.add("ann", &["sre"]).await;
    node.connect("ann", "secret", "a").await;
    node.await_members(&sre(), &["ann"]).await;

    assert_eq!(admin.accounts.set_disabled("ann", true).await, Ok(true));
    node.expect("the account is disabled").await;
    assert!(node.members(&sre()).is_empty());
    assert_eq!(node.log_in("PLAIN", "ann", "secret").await.err(), Some(SaslCondition::AccountDisabled));
    assert_eq!(node.log_in("PLAIN", "ann", "wrong").await.err(), Some(SaslCondition::NotAuthorized));

    admin.accounts.set_disabled("ann", false).await.unwrap();
    node.connect("ann", "secret", "b").await;
    admin.accounts.set_password("ann", hash("new")).await.unwrap();
    node.expect("no longer valid").await;

    node.connect("ann", "new", "c").await;
    node.await_members(&sre(), &["ann"]).await;
    admin.accounts.delete("ann").await.unwrap();
    node.expect("the account was deleted").await;
    assert!(node.members(&sre()).is_empty());
}

#[tokio::test]
async fn secret_declares_accounts_without_taking_over_or_deleting_any() {
    let site = Site::new();
    let node = site.node();
    node.accounts.oidc_login(oidc("1", "bob")).await.unwrap();
    let declared = DeclaredAccount { groups: ["sre".into()].into(), scram: hash("secret") };
    site.configure(|settings| {
        settings.clients.accounts = [("ann".into(), declared.clone()), ("bob".into(), declared)].into();
    });
    node.connect("ann", "secret", "a").await;
    assert_eq!(node.log_in("PLAIN", "bob", "secret").await.err(), Some(SaslCondition::NotAuthorized));
    assert!(matches!(node.accounts.delete("ann").await, Err(Error::Invalid(why)) if why.contains("Secret")));

    site.configure(|settings| settings.clients.require_tls = false);
    node.await_members(&sre(), &["ann", "bob"]).await;
    assert_eq!(node.accounts.list(String::new(), 9).await.unwrap().len(), 2);
    assert!(node.remaining_output().await.is_empty(), "an unchanged password keeps its sessions");

    site.configure(|settings| settings.clients.accounts.clear());
    node.expect("disconnect ann@example.org").await;
    assert_eq!(node.members(&sre()), ["bob"]);
    assert_eq!(node.accounts.list(String::new(), 9).await.unwrap()[0].0.kind, AccountKind::Local);
}

#[tokio::test]
async fn oidc_account_belongs_to_its_subject_and_not_to_its_name() {
    let site = Site::new();
    let node = site.node();
    let name =
        async |subject, username| node.accounts.oidc_login(oidc(subject, username)).await.map(|account| account.name);
    node.add("local", &[]).await;
    assert_eq!(name("1", "Ann@Example.org").await.unwrap(), "ann");
    assert_eq!(node.members(&sre()), ["ann"], "the groups are in effect when the login returns");
    assert_eq!(name("1", "renamed").await.unwrap(), "ann");
    assert_eq!(name("2", "ann@partner.example").await.unwrap(), "ann+partner.example");
    for taken in ["ann", "local"] {
        assert!(matches!(name("3", taken).await, Err(Error::Conflict(_))), "{taken}");
    }
    assert!(matches!(name("3", "").await, Err(Error::Invalid(_))));
    assert_eq!(name("3", "webhook#ci").await.unwrap(), r"webhook\23ci");
    node.accounts.set_disabled("ann", true).await.unwrap();
    assert!(matches!(name("1", "ann").await, Err(Error::Disabled(_))));

    site.configure(|settings| settings.clients.oidc = Some(OidcConfig::new("https://new.example.org", "warren")));
    node.await_members(&sre(), &[]).await;
}

#[tokio::test]
async fn each_app_password_and_session_works_until_it_is_revoked() {
    let site = Site::new();
    let (web, node) = (site.node(), site.node());
    let ann = web.accounts.oidc_login(oidc("1", "ann")).await.unwrap();
    let mut secrets = vec![web.accounts.create_session(&ann, "Firefox", HOUR).await.unwrap()];
    for label in ["laptop", "phone"] {
        secrets.push(web.accounts.create_app_password("ann", label).await.unwrap());
    }
    let mut ids = Vec::new();
    for secret in &secrets {
        for mechanism in MECHANISMS {
            node.log_in(mechanism, "ann", secret.expose()).await.unwrap();
        }
        assert_eq!(web.accounts.password_login("ann", secret.expose(), FROM).await, Err(Error::NotAuthorized));
        ids.push(node.connect("ann", secret.expose(), "a").await.1.credential);
    }
    assert!(web.accounts.session(secrets[1].expose()).await.unwrap().is_none(), "an app password is no cookie");
    assert!(web.accounts.app_passwords("ann").await.unwrap().iter().all(|password| password.last_used_at.is_some()));

    web.accounts.revoke_app_password("ann", ids[1]).await.unwrap();
    node.expect(&format!("disconnect ann@example.org {}:", ids[1])).await;
    web.accounts.end_session(secrets[0].expose()).await.unwrap();
    node.expect(&format!("disconnect ann@example.org {}:", ids[0])).await;
    assert!(node.remaining_output().await.is_empty(), "the other app password stays connected");
    assert!(node.log_in("PLAIN", "ann", secrets[1].expose()).await.is_err());

    let path = &site.path;
    let stored = std::fs::read(path.with_extension("db-wal")).unwrap();
    let contains = |text: &str| stored.windows(text.len()).any(|window| window == text.as_bytes());
    assert!(contains("laptop") && !secrets.iter().any(|secret| contains(secret.expose())));
}

#[tokio::test]
async fn rejected_or_lapsed_account_is_suspended_until_its_next_login() {
    let site = Site::new();
    let (web, node) = (site.node(), site.node());
    let ann = web.accounts.oidc_login(oidc("1", "ann")).await.unwrap();
    let password = web.accounts.create_app_password("ann", "laptop").await.unwrap();
    let session = web.accounts.create_session(&ann, "Firefox", HOUR).await.unwrap();
    let lapse = Refresh::Verified {
        groups: vec!["sre".into()],
        refresh_token: None,
        valid_for: Duration::from_secs(1),
        refresh_in: HOUR,
    };
    for result in [lapse, rejected(HOUR)] {
        node.connect("ann", password.expose(), "a").await;
        let due = web.accounts.claim_due_refreshes(HOUR, 9).await.unwrap();
        assert!(due.len() == 1 && node.accounts.claim_due_refreshes(HOUR, 9).await.unwrap().is_empty());
        web.accounts.finish_refresh(&due[0], result).await.unwrap();
        node.expect("no longer confirms the account").await;
        node.await_members(&sre(), &[]).await;
        assert_eq!(node.log_in("PLAIN", "ann", password.expose()).await.err(), Some(SaslCondition::CredentialsExpired));
        web.accounts.oidc_login(oidc("1", "ann")).await.unwrap();
    }
    assert_eq!(web.accounts.session(session.expose()).await, Ok(None));
}

#[tokio::test]
async fn guest_link_admits_its_number_of_guests_to_one_room_until_it_is_revoked() {
    let site = Site::new();
    let (node, room) = (site.node(), BareJid::new(ROOM).unwrap());
    let (link, url) =
        node.accounts.create_guest_link(room.clone(), LinkTerms { lifetime: HOUR, creator: None }, 1).await.unwrap();
    let token = url.expose().strip_prefix("https://chat.example.org/invite/").unwrap();
    let (guest, password) = node.accounts.redeem_guest_link(token, Some("Visitor")).await.unwrap();
    assert_eq!(node.members(&Group::GuestsOf(ROOM_ID)), [&*guest.name]);
    let (_, login) = node.connect(&guest.name, password.expose(), "a").await;
    assert!(login.guest && login.room == Some(room));
    assert!(matches!(node.accounts.redeem_guest_link(token, None).await, Err(Error::Expired(_))));

    assert_eq!(node.accounts.revoke_guest_link(link.id).await, Ok(1));
    node.expect("the guest access has expired").await;
    assert!(node.members(&Group::GuestsOf(ROOM_ID)).is_empty());
}

#[tokio::test]
async fn session_of_a_member_or_an_invited_guest_ends_after_its_lifetime() {
    let site = Site::new();
    site.configure(|settings| settings.clients.session_lifetime = Duration::ZERO);
    let node = site.node();
    let ann = node.accounts.oidc_login(oidc("1", "ann")).await.unwrap();
    let session = node.accounts.create_session(&ann, "Firefox", Duration::ZERO).await.unwrap();
    let (_, url) = node
        .accounts
        .create_guest_link(ROOM.parse().unwrap(), LinkTerms { lifetime: HOUR, creator: None }, 1)
        .await
        .unwrap();
    let guest = node.accounts.redeem_guest_link(url.expose().rsplit('/').next().unwrap(), None).await.unwrap();
    for (account, token) in [(ann, session), guest] {
        assert_eq!(node.accounts.session(token.expose()).await, Ok(None));
        let refusal = node.log_in("PLAIN", &account.name, token.expose()).await.err();
        assert_eq!(refusal, Some(SaslCondition::NotAuthorized), "{}", account.name);
    }
}

#[tokio::test]
async fn guest_link_expires_and_is_stored_only_as_a_hash() {
    let site = Site::new();
    let (node, lifetime) = (site.node(), Duration::from_millis(1));
    let (_, url) =
        node.accounts.create_guest_link(ROOM.parse().unwrap(), LinkTerms { lifetime, creator: None }, 1).await.unwrap();
    let token = url.expose().rsplit('/').next().unwrap();
    tokio::time::sleep(10 * lifetime).await;
    assert!(matches!(node.accounts.redeem_guest_link(token, None).await, Err(Error::Expired(_))));

    let path = &site.path;
    let stored = std::fs::read(path.with_extension("db-wal")).unwrap();
    let stored = String::from_utf8_lossy(&stored);
    assert!(stored.contains(ROOM) && !stored.contains(token));
}

#[tokio::test]
async fn uninvited_guests_are_admitted_only_while_guests_are_open() {
    let site = Site::new();
    let node = site.node();
    let anonymous = async || node.accounts.exchange("ANONYMOUS", FROM).respond_to(None).await;
    assert!(
        matches!(anonymous().await, SaslStep::Failure { .. }) && !node.accounts.mechanisms(true).contains(&"ANONYMOUS")
    );
    assert!(node.accounts.create_guest(None, FROM).await.is_err());

    site.configure(|settings| settings.clients.guests = Guests::Open);
    let (stored, password) = node.accounts.create_guest(None, FROM).await.unwrap();
    node.connect(&stored.name, password.expose(), "a").await;
    let SaslStep::Success { login, .. } = anonymous().await else { panic!("the guest was refused") };
    node.accounts.session_bound(&login.account.with_resource_str("a").unwrap(), &login);

    site.configure(|settings| settings.clients.guests = Guests::Invited);
    for guest in [login.account, stored.jid] {
        node.expect(&format!("disconnect {guest}")).await;
    }
}

#[tokio::test]
async fn anonymous_logins_are_rate_limited_for_each_address() {
    let site = Site::new();
    site.configure(|settings| settings.clients.guests = Guests::Open);
    let node = site.node();
    let is_admitted = async |from: IpAddr| {
        matches!(node.accounts.exchange("ANONYMOUS", from).respond_to(None).await, SaslStep::Success { .. })
    };
    let mut admitted = 0;
    while admitted < 1000 && is_admitted(FROM).await {
        admitted += 1;
    }
    assert!((30..1000).contains(&admitted), "{admitted}");
    assert!(is_admitted(Ipv4Addr::new(192, 0, 2, 2).into()).await);
}

#[tokio::test]
async fn anonymous_guest_that_binds_after_guests_were_disabled_is_disconnected() {
    let site = Site::new();
    site.configure(|settings| settings.clients.guests = Guests::Open);
    let node = site.node();
    let step = node.accounts.exchange("ANONYMOUS", FROM).respond_to(None).await;
    let SaslStep::Success { login, .. } = step else { panic!("the guest was refused") };
    site.configure(|settings| settings.clients.guests = Guests::Disabled);
    node.accounts.settings().await.unwrap();

    node.accounts.session_bound(&login.account.with_resource_str("a").unwrap(), &login);
    node.expect(&format!("disconnect {}", login.account)).await;
}

#[tokio::test]
async fn login_that_overlaps_a_password_change_gets_no_session() {
    let site = Site::new();
    // A plain password in the Secret keeps its salt when it changes.
    let declare = |password: &str| {
        let scram = warren_crds::password::hash(password, &[7; 16]).unwrap();
        let account = DeclaredAccount { groups: BTreeSet::new(), scram };
        site.configure(|settings| settings.clients.accounts = [("bob".into(), account)].into());
    };
    declare("secret");
    let node = site.node();
    node.add("ann", &[]).await;
    let ann = node.accounts.password_login("ann", "secret", FROM).await.unwrap();
    let bob = node.accounts.password_login("bob", "secret", FROM).await.unwrap();

    node.accounts.set_password("ann", hash("new")).await.unwrap();
    declare("new");
    for stale in [ann, bob] {
        assert_eq!(node.accounts.create_session(&stale, "Firefox", HOUR).await, Err(Error::NotAuthorized));
        let current = node.accounts.password_login(&stale.name, "new", FROM).await.unwrap();
        node.accounts.create_session(&current, "Firefox", HOUR).await.unwrap();
    }
}

#[tokio::test]
async fn known_address_stays_exempt_from_its_limit_after_a_restart() {
    let site = Site::new();
    site.configure(|settings| settings.clients.limits.login_failures_per_minute = 1);
    let node = site.node();
    for name in ["ann", "bob", "cy"] {
        node.add(name, &[]).await;
    }
    node.log_in("PLAIN", "ann", "secret").await.unwrap();
    drop(node);

    let node = site.node();
    assert_eq!(node.log_in("PLAIN", "bob", "outdated").await.err(), Some(SaslCondition::NotAuthorized));
    assert_eq!(node.log_in("PLAIN", "cy", "secret").await.err(), Some(SaslCondition::TemporaryAuthFailure));
    node.log_in("PLAIN", "ann", "secret").await.unwrap();
}

#[tokio::test]
async fn deleted_account_loses_its_sessions_and_groups_on_other_nodes() {
    let site = Site::new();
    let (admin, node) = (site.node(), site.node());
    for name in ["ann", "bob"] {
        admin.add(name, &["sre"]).await;
    }
    node.connect("ann", "secret", "a").await;
    node.await_members(&sre(), &["ann", "bob"]).await;
    admin.accounts.delete("ann").await.unwrap();
    node.expect("the account was deleted").await;
    node.await_members(&sre(), &["bob"]).await;
}

#[tokio::test]
async fn deleted_accounts_name_is_reserved_for_every_kind_of_account_until_it_is_released() {
    let site = Site::new();
    let node = site.node();
    let accounts = &node.accounts;
    accounts.oidc_login(oidc("1", "ann")).await.unwrap();
    let ann = accounts.delete("ann").await.unwrap();
    let is_reserved = |error: Option<Error>| matches!(error, Some(Error::Conflict(why)) if why.contains("reserved"));
    assert!(is_reserved(accounts.add("Ann", hash("secret"), [].into()).await.err()));
    for subject in ["1", "2"] {
        assert!(is_reserved(accounts.oidc_login(oidc(subject, "ann")).await.err()));
    }
    let declared = DeclaredAccount { groups: [].into(), scram: hash("secret") };
    site.configure(|settings| settings.clients.accounts = [("ann".into(), declared)].into());
    assert!(accounts.list(String::new(), 9).await.unwrap().is_empty());

    accounts.release(&ann).await.unwrap();
    assert_eq!(accounts.get("ann").await.unwrap().0.kind, AccountKind::Declared);
}
