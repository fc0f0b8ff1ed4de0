//! What the shared phones do to the accounts of equal sites. The tests carry the phones between the stores.

use std::cmp::Reverse;

use warren_model::notification::{Notification, Reason};
use warren_model::phone::{GRACE_PERIOD, Phone};
use warren_model::push::Target;
use warren_model::{
    Affiliation, ClientRoom, DeclaredAccount, Endpoint, EqualSite, EqualSites, NtfyConfig, RoomClients,
};

use super::*;
use crate::sync::Progress;

const NTFY: &str = "https://ntfy.example.org";
const MINUTE: Duration = Duration::from_mins(1);

/// The node comes first, so that it stops before its store is deleted.
struct Member {
    node: Node,
    site: Site,
}

fn equal_sites() -> EqualSites {
    let site = |name: &str| EqualSite {
        name: name.into(),
        domain: format!("rooms.{name}").into(),
        endpoint: Endpoint { host: name.into(), port: 5269, direct_tls: false },
        url: None,
    };
    EqualSites { sites: vec![site("east"), site("west")], ..EqualSites::default() }
}

fn ntfy(url: &str) -> NtfyConfig {
    NtfyConfig { url: url.to_owned(), public_url: url.to_owned(), token: None, include_text: false }
}

fn claims(subject: &str, groups: &[&str]) -> OidcLogin {
    OidcLogin {
        issuer: ISSUER.into(),
        subject: subject.into(),
        username: "ann".into(),
        display_name: Some("Ann Lee".into()),
        groups: groups.iter().map(ToString::to_string).collect(),
        refresh_token: Some(subject.into()),
        valid_for: HOUR,
        refresh_in: Duration::ZERO,
    }
}

fn verified(groups: &[&str], refresh_token: Option<&str>) -> Refresh {
    let groups = groups.iter().map(ToString::to_string).collect();
    Refresh::Verified {
        groups,
        refresh_token: refresh_token.map(Into::into),
        valid_for: HOUR,
        refresh_in: Duration::ZERO,
    }
}

fn rejected() -> Refresh {
    let backoff = RetryBounds { first: Duration::ZERO, max: Duration::ZERO };
    Refresh::Rejected { refresh_token: None, backoff, retry_for: HOUR }
}

fn notification(is_urgent: bool) -> Arc<Notification> {
    Arc::new(Notification { is_urgent, count: 1, ..Notification::expired_login(ROOM.parse().unwrap()) })
}

impl Member {
    fn new(name: &str) -> Self {
        Self::with(name, |_| {})
    }

    fn with(name: &str, change: impl FnOnce(&mut ClientSettings)) -> Self {
        let site = Site::new();
        site.configure(|settings| {
            settings.service.domain = format!("rooms.{name}").into();
            settings.service.equal_sites = Some(equal_sites());
            settings.clients.notifications.ntfy = Some(ntfy(NTFY));
            settings.clients.notifications.web_push = true;
            settings.clients.admin_group = Some("sre".into());
            change(settings);
        });
        Self { node: site.node(), site }
    }

    /// Ann has logged in and subscribed on the first site, and the second has her phone.
    async fn pair() -> (Self, Self) {
        let east = Self::new("east");
        let west = Self::new("west");
        east.log_in("1", &["sre"]).await;
        east.subscribe().await;
        west.follow(&east).await;
        (east, west)
    }

    /// Restarts the node while no equal site is reachable, and waits until it refreshes logins again.
    async fn restart_alone(self) -> Self {
        let Self { node, site } = self;
        drop(node);
        let node = site.node_with(Recorder { lacks_phones: true.into(), ..Recorder::default() });
        node.accounts.0.progress.subscribe().wait_for(Progress::admits_pages).await.unwrap();
        Self { node, site }
    }

    async fn log_in(&self, subject: &str, groups: &[&str]) -> Account {
        self.node.accounts.oidc_login(claims(subject, groups)).await.unwrap()
    }

    async fn session(&self) -> Result<(Account, Token)> {
        let (ann, _) = self.node.accounts.get("ann").await?;
        let token = self.node.accounts.create_session(&ann, "", HOUR).await?;
        Ok((ann, token))
    }

    async fn subscribe(&self) {
        let (ann, token) = self.session().await.unwrap();
        self.node.accounts.replace_ntfy_topic(&ann, token.expose()).await.unwrap();
    }

    async fn refresh(&self, result: Refresh) {
        let due = self.node.accounts.claim_due_refreshes(HOUR, 1).await.unwrap();
        self.node.accounts.finish_refresh(&due[0], result).await.unwrap();
    }

    async fn phones(&self) -> Phones {
        self.node.accounts.settings().await.unwrap();
        self.node.accounts.read(|db| Ok(db.phones_since(0)?)).await.unwrap()
    }

    async fn phone(&self) -> Phone {
        self.phones().await.into_values().next().unwrap()
    }

    async fn receive(&self, phones: Phones) {
        let accounts = &self.node.accounts;
        accounts.store_phones(phones, accounts.settings().await.unwrap()).await.unwrap();
        accounts.await_changes().await.unwrap();
    }

    async fn follow(&self, other: &Self) {
        self.receive(other.phones().await).await;
    }

    async fn targets(&self, is_page: bool) -> Vec<Target> {
        let ann = vec![("ann@example.org".parse().unwrap(), Reason::Personal)];
        let pushes = self.node.accounts.select_pushes(notification(is_page), ann).await.unwrap();
        pushes.into_iter().map(|push| push.target).collect()
    }

    /// Also checks that the rooms expect the same.
    async fn pages(&self) -> Vec<Target> {
        self.node.accounts.await_changes().await.unwrap();
        let targets = self.targets(true).await;
        assert_eq!(self.node.members(&Group::Pageable).is_empty(), targets.is_empty());
        targets
    }

    async fn await_report(&self, names: impl Fn(&CheckedPhones) -> &BTreeSet<String>) {
        eventually("the report", || {
            names(&self.node.host.checked_phones.lock().unwrap()).contains("ann").then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn phone_lets_another_site_page_and_grants_nothing_else() {
    let (east, west) = Member::pair().await;
    assert_eq!(west.pages().await.len(), 1);
    assert_eq!(west.pages().await, east.pages().await);
    assert_eq!(west.node.members(&sre()), ["ann"]);
    assert!(west.targets(false).await.is_empty() && west.node.members(&Group::Admins).is_empty());
    assert!(matches!(west.session().await, Err(Error::Expired(_))));
    assert!(west.node.log_in("PLAIN", "ann", "secret").await.is_err());
    let stranger = west.node.accounts.oidc_login(claims("2", &[])).await;
    assert!(matches!(stranger, Err(Error::Conflict(_))));

    let ann = west.log_in("1", &["dev"]).await;
    assert_eq!(Vec::from_iter(&ann.groups), ["dev"]);
    let password = west.node.accounts.create_session(&ann, "", HOUR).await.unwrap();
    assert!(west.node.log_in("SCRAM-SHA-256", "ann", password.expose()).await.is_ok());
    assert_eq!(west.pages().await, east.pages().await);
}

#[tokio::test]
async fn phone_neither_revives_a_lapsed_login_nor_adds_a_group_to_a_valid_one() {
    let east = Member::new("east");
    let west = Member::new("west");
    west.log_in("1", &["dev"]).await;
    let (_, token) = west.session().await.unwrap();
    east.log_in("1", &["dev", "sre"]).await;
    east.subscribe().await;
    west.follow(&east).await;
    assert!(west.node.members(&sre()).is_empty());

    west.node.accounts.oidc_login(OidcLogin { valid_for: Duration::from_millis(1), ..claims("1", &[]) }).await.unwrap();
    east.follow(&west).await;
    east.refresh(verified(&["sre"], None)).await;
    west.follow(&east).await;
    assert_eq!(west.pages().await.len(), 1);
    assert_eq!(west.node.accounts.session(token.expose()).await, Ok(None));
}

#[tokio::test]
async fn topic_reaches_no_other_person_and_no_other_ntfy_server() {
    let (east, _) = Member::pair().await;
    let namesake = Member::new("west");
    namesake.log_in("2", &["sre"]).await;
    let local = Member::new("west");
    local.node.add("ann", &["sre"]).await;
    let elsewhere = Member::with("west", |it| it.clients.notifications.ntfy = Some(ntfy("https://other.example.org")));
    for member in [namesake, local, elsewhere] {
        member.follow(&east).await;
        assert!(member.pages().await.is_empty());
    }
}

#[tokio::test]
async fn disabling_on_any_site_ends_all_pages_until_the_account_is_enabled() {
    let (east, west) = Member::pair().await;
    let (ann, token) = east.session().await.unwrap();
    let browser = Target::Browser { endpoint: "https://push.test".into(), p256dh: vec![4; 65], auth: vec![1; 16] };
    east.node.accounts.put_push_target(&ann, token.expose(), browser.clone()).await.unwrap();
    west.node.accounts.set_disabled("ann", true).await.unwrap();
    // A concurrent refresh and a new topic change nothing.
    east.refresh(verified(&["sre"], Some("next"))).await;
    east.subscribe().await;
    east.follow(&west).await;
    west.follow(&east).await;
    assert!(east.pages().await.is_empty() && west.pages().await.is_empty());
    assert!(!east.node.accounts.has_lost_topic("ann"));
    let refusal = east.node.accounts.replace_ntfy_topic(&ann, token.expose()).await.unwrap_err();
    assert!(refusal.to_string().contains("account enable ann"), "{refusal}");

    assert!(east.node.accounts.set_disabled("ann", false).await.unwrap());
    assert_eq!(east.pages().await, [browser]);
    assert!(east.node.accounts.has_lost_topic("ann"));
}

#[tokio::test]
async fn deletion_removes_the_stand_in_and_the_name_and_a_release_lets_a_new_person_be_paged() {
    let (east, west) = Member::pair().await;
    let backup = east.phones().await;
    let address = east.node.accounts.delete("ann").await.unwrap();
    west.follow(&east).await;
    west.receive(backup).await;
    assert!(matches!(west.node.accounts.get("ann").await, Err(Error::NotFound(_))));
    assert!(!format!("{:?}", west.phones().await).to_lowercase().contains("ann"));

    east.node.accounts.release(&address).await.unwrap();
    east.log_in("2", &["sre"]).await;
    east.subscribe().await;
    west.follow(&east).await;
    assert_eq!(west.pages().await.len(), 1);
}

#[tokio::test]
async fn leaving_a_group_or_a_rejection_counts_at_once_on_a_site_with_its_own_login() {
    let (east, west) = Member::pair().await;
    west.node.accounts.oidc_login(OidcLogin { refresh_in: HOUR, ..claims("1", &["sre"]) }).await.unwrap();
    east.follow(&west).await;
    east.refresh(verified(&[], None)).await;
    west.follow(&east).await;
    assert!(west.node.members(&sre()).is_empty());

    east.follow(&west).await;
    east.refresh(rejected()).await;
    west.follow(&east).await;
    assert!(east.pages().await.is_empty() && west.pages().await.is_empty());
    west.await_report(|report| &report.expired).await;

    // Only the token of the first site has ended. The second asks the provider at once, and both page again.
    west.refresh(verified(&["sre"], None)).await;
    east.follow(&west).await;
    east.refresh(rejected()).await;
    assert_eq!([east.pages().await.len(), west.pages().await.len()], [1, 1]);
    assert_eq!(east.node.members(&sre()), ["ann"]);
}

#[tokio::test]
async fn rejection_of_a_restored_token_counts_as_a_lost_login_in_either_order() {
    for is_rejected_first in [true, false] {
        let (east, west) = Member::pair().await;
        let restored = Member::new("east");
        let row = east.node.accounts.read(|db| existing(db, "ann")).await.unwrap();
        restored.node.accounts.write(move |tx| Ok(tx.put_account(&mut row.clone())?)).await.unwrap();
        restored.follow(&east).await;
        tokio::time::sleep(Duration::from_millis(5)).await;
        east.refresh(verified(&["sre"], Some("next"))).await;
        west.follow(&east).await;
        if !is_rejected_first {
            restored.follow(&west).await;
        }
        restored.refresh(rejected()).await;
        restored.follow(&west).await;
        west.follow(&restored).await;
        assert_eq!([restored.pages().await.len(), west.pages().await.len()], [1, 1]);
        west.await_report(|report| &report.unconfirmed).await;
    }
}

#[tokio::test]
async fn restored_site_that_is_cut_off_pages_although_its_token_is_rejected() {
    let (east, west) = Member::pair().await;
    let mut after_backup = east.phones().await;
    let check = after_backup.values_mut().find_map(Phone::check_mut).unwrap();
    check.at = check.at.plus(Duration::from_millis(1));
    west.receive(after_backup).await;

    let east = east.restart_alone().await;
    east.refresh(rejected()).await;
    assert_eq!(east.pages().await.len(), 1);
    assert_eq!(east.node.members(&sre()), ["ann"]);
    assert!(matches!(east.session().await, Err(Error::Expired(_))));
    east.await_report(|report| &report.unconfirmed).await;

    west.follow(&east).await;
    east.follow(&west).await;
    assert_eq!([east.pages().await.len(), west.pages().await.len()], [1, 1]);
}

#[tokio::test]
async fn rejection_on_a_site_that_is_cut_off_counts_once_a_peer_has_no_later_check() {
    let (east, west) = Member::pair().await;
    let east = east.restart_alone().await;
    east.refresh(rejected()).await;
    west.follow(&east).await;
    west.await_report(|report| &report.expired).await;
    east.follow(&west).await;
    assert!(east.pages().await.is_empty() && west.pages().await.is_empty());
}

#[tokio::test]
async fn rejection_on_any_node_counts_without_a_peer_if_the_leader_has_compared_the_phones() {
    let (east, _) = Member::pair().await;
    let other = east.site.node_with(Recorder { lacks_phones: true.into(), ..Recorder::default() });
    other.accounts.0.progress.subscribe().wait_for(Progress::admits_pages).await.unwrap();
    let due = other.accounts.claim_due_refreshes(HOUR, 1).await.unwrap();
    other.accounts.finish_refresh(&due[0], rejected()).await.unwrap();
    east.await_report(|report| &report.expired).await;
    assert!(east.pages().await.is_empty());
}

#[tokio::test]
async fn rejection_of_a_renewed_token_counts_at_once_on_a_site_that_is_cut_off() {
    let (east, _) = Member::pair().await;
    let east = east.restart_alone().await;
    east.refresh(verified(&["sre"], Some("next"))).await;
    east.refresh(rejected()).await;
    assert!(east.pages().await.is_empty());
}

#[tokio::test]
async fn pages_last_for_seven_days_after_the_last_check_and_a_login_anywhere_renews_them() {
    let (east, _) = Member::pair().await;
    for (age, is_paged) in [(GRACE_PERIOD.saturating_sub(MINUTE), true), (GRACE_PERIOD, false)] {
        let mut phones = east.phones().await;
        let check = phones.values_mut().find_map(Phone::check_mut).unwrap();
        check.at = check.at.minus(age);
        check.due = Reverse(check.at.plus(HOUR));
        let west = Member::new("west");
        *west.node.host.received_phones.lock().unwrap() = phones;
        west.await_report(|report| if is_paged { &report.unconfirmed } else { &report.expired }).await;
        assert_eq!(west.pages().await.len(), usize::from(is_paged));
        assert_eq!(west.node.members(&sre()).len(), usize::from(is_paged));
        let requests = west.node.host.pushes.lock().unwrap().clone();
        assert_eq!(requests.len(), usize::from(is_paged));
        assert!(requests.iter().all(|push| push.notification.text.contains("Log in")));

        west.log_in("1", &["sre"]).await;
        assert_eq!(west.pages().await, east.pages().await);
        let is_confirmed = || *west.node.host.checked_phones.lock().unwrap() == CheckedPhones::default();
        eventually("the confirmation", || is_confirmed().then_some(())).await;
    }
}

#[tokio::test]
async fn refresh_without_a_change_is_not_shared_and_many_groups_fit_one_request() {
    let east = Member::with("east", |settings| settings.rooms = [room("zz")].into_iter().collect());
    let many: Vec<String> = (0..999).map(|n| format!("{n:0>200}")).chain(["zz".to_owned()]).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    east.log_in("1", &many).await;
    east.subscribe().await;
    let phone = east.phone().await;
    east.refresh(verified(&many, None)).await;
    assert_eq!(east.phone().await, phone);
    assert!(phone.check().unwrap().groups.contains("zz"));
    assert!(serde_json::to_vec(&phone).unwrap().len() < 3000);
}

#[tokio::test]
async fn silenced_pages_stay_silent_on_other_sites_until_a_login_without_that_choice() {
    let (east, west) = Member::pair().await;
    let preferences = "<preferences xmlns='urn:warren:web-client:0'><dnd/><quiet-urgent/></preferences>";
    let query = format!("<query xmlns='jabber:iq:private'>{preferences}</query>");
    east.node.request("ann@example.org/a".to_owned(), "set", &query).await;
    west.follow(&east).await;
    assert!(west.pages().await.is_empty());

    let rebuilt = Member::new("east");
    rebuilt.follow(&west).await;
    rebuilt.log_in("1", &["sre"]).await;
    west.follow(&rebuilt).await;
    assert_eq!(west.pages().await.len(), 1);
}

#[tokio::test]
async fn topics_from_before_the_sharing_all_stay_until_one_is_replaced_or_turned_off() {
    let declare = |settings: &mut ClientSettings| {
        let account = DeclaredAccount { groups: BTreeSet::new(), scram: hash("secret") };
        settings.clients.accounts.insert("ann".into(), account);
    };
    let mut members = Vec::new();
    for name in ["east", "west"] {
        let member = Member::with(name, |settings| {
            declare(settings);
            settings.service.equal_sites = None;
        });
        member.subscribe().await;
        assert!(member.phones().await.is_empty());
        member.site.configure(|settings| settings.service.equal_sites = Some(equal_sites()));
        members.push(member);
    }
    let [east, west] = &members[..] else { unreachable!() };
    let backup = east.phones().await;
    let before = [east.pages().await, west.pages().await];
    west.follow(east).await;
    east.follow(west).await;
    assert_eq!([east.pages().await, west.pages().await], before);

    west.subscribe().await;
    east.follow(west).await;
    assert_eq!(east.pages().await, west.pages().await);
    east.node.accounts.remove_push_target("ann", &east.pages().await[0]).await.unwrap();
    west.follow(east).await;
    west.receive(backup).await;
    assert!(west.pages().await.is_empty() && !west.node.accounts.has_lost_topic("ann"));
}

#[tokio::test]
async fn page_after_a_start_waits_for_the_first_comparison() {
    let (east, west) = Member::pair().await;
    let Member { node, site } = east;
    drop(node);
    let node = site.node_with(Recorder { lacks_phones: true.into(), ..Recorder::default() });
    node.accounts.settings().await.unwrap();
    assert!(!node.accounts.0.progress.borrow().admits_pages());
    west.node.accounts.set_disabled("ann", true).await.unwrap();
    let east = Member { node, site };
    east.follow(&west).await;
    east.node.host.lacks_phones.store(false, Ordering::Relaxed);
    eventually("the end of the wait", || east.node.accounts.0.progress.borrow().admits_pages().then_some(())).await;
    assert!(east.pages().await.is_empty());
}

#[tokio::test]
async fn refresh_after_a_start_waits_for_the_first_comparison() {
    let (Member { node, site }, _) = Member::pair().await;
    drop(node);
    let node = site.node_with(Recorder { lacks_phones: true.into(), ..Recorder::default() });
    node.accounts.settings().await.unwrap();
    assert!(node.accounts.claim_due_refreshes(HOUR, 1).await.unwrap().is_empty());
    node.host.lacks_phones.store(false, Ordering::Relaxed);
    eventually("the end of the wait", || node.accounts.0.progress.borrow().admits_pages().then_some(())).await;
    assert_eq!(node.accounts.claim_due_refreshes(HOUR, 1).await.unwrap().len(), 1);
}

fn room(group: &str) -> (BareJid, Arc<ClientRoom>) {
    let clients = RoomClients { groups: [(group.into(), Affiliation::Member)].into(), ..RoomClients::default() };
    let room = ClientRoom { title: "".into(), clients, affiliations: [].into(), open: false, is_for_everybody: false };
    (format!("{}@rooms.example.org", group.to_lowercase()).parse().unwrap(), Arc::new(room))
}

#[tokio::test]
async fn group_that_nobody_has_is_reported_with_those_in_other_letter_case() {
    let site = Site::new();
    site.configure(|settings| settings.rooms = ["dev", "SRE", "ser"].map(room).into_iter().collect());
    let node = site.node();
    node.accounts.settings().await.unwrap();
    assert!(node.host.unknown_groups.lock().unwrap().is_empty());
    node.add("ann", &["dev", "sre"]).await;
    let unknown = node.host.unknown_groups.lock().unwrap().clone();
    assert_eq!(unknown.keys().collect::<Vec<_>>(), ["SRE", "ser"]);
    assert!(unknown["SRE"].similar == ["sre"] && unknown["ser"].similar.is_empty());

    site.configure(|settings| settings.rooms = ["dev", "sre"].map(room).into_iter().collect());
    node.accounts.settings().await.unwrap();
    assert!(node.host.unknown_groups.lock().unwrap().is_empty());
}
