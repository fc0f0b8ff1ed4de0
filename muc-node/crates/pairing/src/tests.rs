//! Single decisions. The simulator (`tests/sim/src/pairing.rs`) tests their combinations.

use std::num::NonZeroU32;

use warren_model::{Pairing, PairingPolicy, PairingRole, Secret, StandbyRole, UnixMs};

use super::*;
use crate::statement::{Statement, pairing_id};

const HUB: &str = "hq.lit";
const SHIP: &str = "ship.lit";
const NOW: UnixMs = UnixMs(1_800_000_000_000);

fn site(domain: &str, key: u8) -> Trust {
    Trust { domain: domain.to_owned(), keys: vec![Secret([key; 32])], ledger: Ledger::default() }
}

fn invitation() -> Pairing {
    let role = PairingRole::Invited { expires: UnixMs(u64::MAX) };
    Pairing { code: pin(&code_seed("code")).into(), role, policy: PairingPolicy::default() }
}

fn restore(trust: &mut Trust, identity: &str) -> Result<(), IdentityError> {
    trust.restore(&Identity::parse(identity, &trust.domain)?, NonZeroU32::MIN)
}

fn rebuilt(original: &Trust) -> Trust {
    let mut trust = site(&original.domain, 99);
    restore(&mut trust, &original.identity()).unwrap();
    trust
}

/// Returns the sessions of the hub and the ship.
fn shake_hands(hub: &mut Trust, ship: &mut Trust, edit: impl FnOnce(&mut Pair)) -> Result<[Session; 2], Refusal> {
    let role = PairingRole::Hub { key: site(HUB, 1).pin().into(), code_seed: code_seed("code") };
    let binding = key::hash(&ship.ledger.encode_to_vec());
    let dialler = Handshake::new(ship, HUB, &Pairing { role, ..invitation() }, binding);
    let acceptor = Handshake::new(hub, SHIP, &invitation(), binding);
    let challenge = acceptor.challenge(hub, &dialler.request(ship));
    let (mut response, aboard) = dialler.respond(ship, &challenge, NOW)?;
    edit(&mut response);
    let ashore = acceptor.admit(hub, &response, false, NOW)?.session;
    dialler.complete(ship);
    Ok([ashore, aboard])
}

/// Connects with a response that `edit` has seen, and returns the bytes of the statements that follow.
fn connect_with(hub: &mut Trust, ship: &mut Trust, edit: impl FnOnce(&mut Pair)) -> Result<usize, Refusal> {
    let [mut ashore, mut aboard] = shake_hands(hub, ship, edit)?;
    let mut bytes = 0;
    while let Some(frame) = ashore.poll(hub) {
        bytes += frame.encoded_len();
        if let Some(update) = aboard.receive(ship, frame) {
            update.apply(ship);
        }
        while let Some(frame) = aboard.poll(ship) {
            if let Some(update) = ashore.receive(hub, frame) {
                update.apply(hub);
            }
        }
    }
    Ok(bytes)
}

fn connect(hub: &mut Trust, ship: &mut Trust) -> Result<usize, Refusal> {
    connect_with(hub, ship, |_| {})
}

fn paired() -> [Trust; 2] {
    let [mut hub, mut ship] = [site(HUB, 1), site(SHIP, 2)];
    connect(&mut hub, &mut ship).unwrap();
    [hub, ship]
}

#[test]
fn pairing_costs_one_statement_and_reconnecting_only_a_digest() {
    let [mut hub, mut ship] = [site(HUB, 1), site(SHIP, 2)];
    assert_eq!(connect(&mut hub, &mut ship), Ok(133));
    assert_eq!(connect_with(&mut hub, &mut ship, |response| assert_eq!(response.encoded_len(), 102 + 9)), Ok(0));
}

#[test]
fn rebuilt_hub_redeems_only_codes_that_name_its_rebuild() {
    let mut hub = rebuilt(&site(HUB, 1));
    assert_eq!(connect(&mut hub, &mut site(SHIP, 3)), Err(Refusal::Forgotten));
    let mut renewed = invitation();
    renewed.policy.rebuild_id = hub.rebuild_id();
    assert!(matches!(hub.standing(SHIP, &renewed, NOW), Standing::Invited { .. }));
}

#[test]
fn only_the_current_key_of_the_hub_signs_statements() {
    let [mut hub, _] = paired();
    hub.rotate(Secret([7; 32]));
    let stranger = site(SHIP, 3);
    let mut statement = Statement::new(pairing_id(SHIP, &invitation().code));
    statement.bind(&stranger.pin(), UnixMs(0));
    for (domain, key, is_accepted) in [(HUB, 1, false), (HUB, 3, false), (SHIP, 7, false), (HUB, 7, true)] {
        let signed = statement.sign(domain, &Secret([key; 32]));
        let result = connect_with(&mut hub, &mut stranger.clone(), |response| response.statement = Some(signed));
        assert_eq!(result.is_ok(), is_accepted, "{domain} {key}");
    }
}

#[test]
fn statement_is_useless_without_its_key() {
    let [_, mut ship] = paired();
    ship.keys = vec![Secret([3; 32])];
    assert_eq!(connect(&mut rebuilt(&site(HUB, 1)), &mut ship), Err(Refusal::Used));
}

#[test]
fn each_rotation_outranks_the_last_whatever_the_clock_says() {
    let mut statement = Statement::new(vec![0; 16]);
    for key in 0..200 {
        let before = statement.clone();
        statement.bind(&sha256(&[key]), UnixMs(NOW.0 - u64::from(key)));
        assert!(statement.supersedes(&before) && !before.supersedes(&statement));
    }
    assert!(statement.encoded_len() < 500);
}

#[test]
fn skipped_key_stays_replaced_only_if_the_site_proves_it() {
    for (is_proven, expected) in [(true, 4), (false, 3)] {
        let [mut hub, mut ship] = paired();
        let mut lost = hub.clone();
        ship.rotate(Secret([3; 32]));
        lost.entry(SHIP, &invitation()).bind(&ship.pin(), UnixMs(NOW.0 - 1));
        ship.rotate(Secret([4; 32]));
        connect_with(&mut hub, &mut ship, |response| response.skipped[0].signature[0] ^= u8::from(!is_proven)).unwrap();
        restore(&mut hub, &lost.identity()).unwrap();
        assert_eq!(hub.key_of(SHIP, &invitation()), Some(site(SHIP, expected).pin()));
    }
}

#[test]
fn site_reports_a_hub_that_returns_after_its_replacement() {
    let [mut hub, mut ship] = paired();
    connect_with(&mut rebuilt(&hub), &mut ship, |response| assert!(!response.has_met_twin)).unwrap();
    connect_with(&mut hub, &mut ship, |response| assert!(response.has_met_twin)).unwrap();
}

#[test]
fn site_tells_a_running_copy_of_the_hub_from_repeated_restores() {
    let [mut hub, mut ship] = paired();
    let backup = hub.clone();
    for hub in [&mut hub, &mut backup.clone(), &mut backup.clone()] {
        connect_with(hub, &mut ship, |response| assert!(!response.has_met_twin)).unwrap();
        connect_with(hub, &mut ship, |response| assert!(!response.has_met_twin)).unwrap();
    }
    connect_with(&mut hub, &mut ship, |response| assert!(response.has_met_twin)).unwrap();
}

#[test]
fn standby_outlasts_a_rotation_of_the_hub_and_briefly_its_own_object() {
    let [mut hub, mut ship] = paired();
    let peers = [Declared {
        domain: "standby.lit".to_owned(),
        pairing: invitation(),
        standby: Some(StandbyRole::Standby { addresses: vec!["[2001:db8::1]:5269".into()] }),
        object_key: Some(sha256(b"key")),
        is_code_used: true,
    }];
    hub.observe(&peers, NOW);
    hub.declare_standby(&peers, NOW);
    connect(&mut hub, &mut ship).unwrap();
    hub.rotate(Secret([7; 32]));
    // The connection ends before the first statement of the new key.
    shake_hands(&mut hub, &mut ship, |_| {}).unwrap();
    assert_eq!(&*ship.standby_of(HUB, &invitation()).unwrap().endpoints[0].host, "2001:db8::1");
    for (seconds, is_named) in [(0, true), (119, true), (120, false)] {
        hub.declare_standby(&[], UnixMs(NOW.0 + seconds * 1000));
        connect(&mut hub, &mut ship).unwrap();
        assert_eq!(ship.standby_of(HUB, &invitation()).is_some(), is_named, "{seconds} s");
    }
}

#[test]
fn deleted_object_ends_only_a_pairing_that_is_not_retained() {
    for (is_retained, expected) in [(true, Standing::Paired), (false, Standing::Revoked)] {
        let pairing = Pairing { policy: PairingPolicy { is_retained, ..PairingPolicy::default() }, ..invitation() };
        let declared = |object_key| {
            [Declared { domain: SHIP.into(), pairing: pairing.clone(), standby: None, object_key, is_code_used: true }]
        };
        let mut hub = site(HUB, 1);
        for peers in [declared(Some(sha256(b"key"))), declared(None)] {
            hub.observe(&peers, NOW);
            hub.declare(&peers);
        }
        assert_eq!(hub.standing(SHIP, &pairing, NOW), expected);

        let mut upgraded = site(HUB, 1);
        upgraded.observe(&declared(None), NOW);
        assert_eq!(upgraded.standing(SHIP, &pairing, NOW), Standing::Revoked, "a used code without its key");
    }
}

#[test]
fn wrong_or_old_identity_undoes_nothing() {
    let [mut hub, ship] = paired();
    let saved = hub.identity();
    hub.rotate(Secret([7; 32]));
    hub.revoke(SHIP);
    let before = hub.clone();
    for length in 0..saved.len() {
        assert!(restore(&mut hub, &saved[..length]).is_err());
    }
    assert_eq!(restore(&mut hub, &saved.repeat(2)), Err(IdentityError::Ambiguous));
    assert!(matches!(restore(&mut hub, &ship.identity()), Err(IdentityError::Foreign { .. })));
    assert_eq!(restore(&mut hub, &site(HUB, 5).identity()), Err(IdentityError::OtherKey));
    assert_eq!(restore(&mut hub, &saved), Ok(()));
    assert_eq!(hub, before);
}
