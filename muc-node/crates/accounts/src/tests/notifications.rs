//! Which devices get a push.

mod pages;

use warren_model::notification::{Notification, PushRequest, Reason};
use warren_model::push::Target;
use warren_model::{Affiliation, NtfyConfig, RoomConfig};
use warren_store::accounts::{CredentialKind, CredentialRow, ItemRow, SubscriptionRow};

use super::*;

const ANN: &str = "ann@example.org";

/// A site whose room has the messages `m1` to `m3`, and a node on which Ann has subscribed.
async fn subscribed_site() -> (Site, Node) {
    let site = Site::new();
    site.configure(|settings| settings.clients.notifications.web_push = true);
    (1..=3).for_each(|n| site.log_message(n, false));
    let node = site.node();
    node.add("ann", &[]).await;
    node.subscribe(HOUR).await;
    (site, node)
}

fn notification() -> Notification {
    Notification {
        room: ROOM.parse().unwrap(),
        room_name: "Ops".to_owned(),
        id: Some("m2".into()),
        author: "Romeo".to_owned(),
        text: "Brake failed".to_owned(),
        is_private: false,
        is_urgent: false,
        is_alert: false,
        names_recipient: false,
        sender: None,
        is_anonymous: false,
        attempt: 1,
        count: 1,
        alert: None,
    }
}

fn urgent() -> Notification {
    Notification { is_urgent: true, ..notification() }
}

impl Node {
    /// Starts a browser session for Ann, with a subscription and a new ntfy topic.
    async fn subscribe(&self, lifetime: Duration) -> (Account, Token) {
        let (ann, _) = self.accounts.get("ann").await.unwrap();
        let token = self.accounts.create_session(&ann, "", lifetime).await.unwrap();
        let target = Target::Browser { endpoint: "https://push.test".into(), p256dh: vec![4; 65], auth: vec![1; 16] };
        self.accounts.put_push_target(&ann, token.expose(), target).await.unwrap();
        self.accounts.replace_ntfy_topic(&ann, token.expose()).await.unwrap();
        (ann, token)
    }

    async fn pushes(&self, notification: Notification, reason: Reason) -> Vec<Push> {
        self.accounts.select_pushes(notification.into(), vec![(ANN.parse().unwrap(), reason)]).await.unwrap()
    }

    async fn notifies(&self, notification: Notification, reason: Reason) -> bool {
        !self.pushes(notification, reason).await.is_empty()
    }

    async fn set(&self, payload: &str) {
        let reply = self.request(format!("{ANN}/a"), "set", payload).await;
        assert!(reply.contains("type='result'"), "{reply}");
    }

    async fn choose(&self, choices: &str) {
        let preferences = format!("<preferences xmlns='urn:warren:web-client:0'>{choices}</preferences>");
        self.set(&format!("<query xmlns='jabber:iq:private'>{preferences}</query>")).await;
    }
}

#[tokio::test]
async fn choices_from_another_node_select_the_notifications() {
    let (site, node) = subscribed_site().await;
    let other = site.node();
    let level = |level| format!("<room jid='{ROOM}' notify='{level}'/>");
    for (choices, expected) in [
        ("<room jid='tea@rooms.example.org' notify='none'/>".to_owned(), [false, true, true]),
        (level("none"), [false, false, true]),
        (level("all") + "<dnd/>", [false, false, true]),
        ("<dnd/><quiet-urgent/>".to_owned(), [false, false, false]),
        (level("all") + "<quiet-urgent/>", [true, true, true]),
    ] {
        other.choose(&choices).await;
        let notified = [
            node.notifies(notification(), Reason::Follower).await,
            node.notifies(notification(), Reason::Personal).await,
            node.notifies(urgent(), Reason::Everyone).await,
        ];
        assert_eq!(notified, expected, "{choices}");
    }
    let followers = Group::FollowersOf(ROOM.parse().unwrap());
    node.await_members(&followers, &["ann"]).await;
    other.accounts.set_password("ann", hash("other")).await.unwrap();
    node.await_members(&followers, &[]).await;
}

#[tokio::test]
async fn seen_message_is_not_pushed_unless_it_pages() {
    let (_site, node) = subscribed_site().await;
    for (position, inbox, is_seen) in [
        ("m1", "", false),
        ("unknown", "", false),
        ("m2", "", true),
        ("m3", "<unseen id='m1'/>", true),
        ("m3", "<unseen id='m2'/>", false),
        ("", "<seen id='m2'/>", true),
    ] {
        node.set(&format!(
            "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:mds:displayed:0'>\
             <item id='{ROOM}'><displayed xmlns='urn:xmpp:mds:displayed:0'>\
             <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='{position}'/>\
             <inbox xmlns='urn:warren:unread:0'>{inbox}</inbox></displayed></item></publish></pubsub>"
        ))
        .await;
        assert_eq!(node.notifies(notification(), Reason::Personal).await, !is_seen, "{position} {inbox}");
        for attempt in [1, 2] {
            assert!(node.notifies(Notification { attempt, ..urgent() }, Reason::Everyone).await, "{position} {inbox}");
        }
    }
}

#[tokio::test]
async fn waiting_push_ends_with_the_access_and_only_an_ordinary_one_with_its_message_or_a_block() {
    for event in ["retraction", "destruction", "room ban", "service ban", "block", "expiry"] {
        let (site, node) = subscribed_site().await;
        let push = node.pushes(notification(), Reason::Personal).await.remove(0);
        let page = Notification { sender: Some(rows::bare("romeo@montague.example")), ..urgent() };
        let page = node.pushes(page, Reason::Personal).await.remove(0);
        let unsubscribed = Push { account: "bob".to_owned(), ..push.clone() };
        let checks = [&push, &unsubscribed, &push].map(|push| node.accounts.is_push_current(push));
        assert_eq!(futures::future::join_all(checks).await, [true, false, true].map(Ok));
        let commit = |row| site.commit(rows::work(ROOM_ID.0, vec![row]));
        match event {
            "retraction" => site.log_message(2, true),
            "destruction" => commit(Row::RoomGone),
            "room ban" => commit(Row::Affiliation(rows::affiliation(ANN, Affiliation::Outcast))),
            "service ban" => {
                let store = rusqlite::Connection::open(&site.path).unwrap();
                store.execute("INSERT INTO service_ban (jid, reason) VALUES (?1, '')", [ANN]).unwrap();
            }
            "block" => node.set("<block xmlns='urn:xmpp:blocking'><item jid='romeo@montague.example'/></block>").await,
            _ => drop(node.subscribe(Duration::ZERO).await),
        }
        assert!(!node.accounts.is_push_current(&push).await.unwrap(), "{event}");
        let still_pages = matches!(event, "retraction" | "block");
        assert_eq!(node.accounts.is_push_current(&page).await, Ok(still_pages), "{event}");
    }
}

#[tokio::test]
async fn members_only_room_notifies_only_its_current_members() {
    let (site, node) = subscribed_site().await;
    let mut room = rows::room(ROOM_ID.0, ROOM);
    room.config.clear();
    ciborium::into_writer(&RoomConfig { members_only: true, ..RoomConfig::default() }, &mut room.config).unwrap();
    site.commit(rows::work(ROOM_ID.0, vec![Row::Room(room)]));
    for (entry, value) in [(ANN, Affiliation::Member), (ANN, Affiliation::None), ("example.org", Affiliation::Member)] {
        site.commit(rows::work(ROOM_ID.0, vec![Row::Affiliation(rows::affiliation(entry, value))]));
        assert_eq!(node.notifies(urgent(), Reason::Personal).await, value == Affiliation::Member, "{entry}");
    }
}

#[tokio::test]
async fn room_that_the_user_has_removed_from_the_list_notifies_only_of_mentions() {
    let (site, node) = subscribed_site().await;
    for (collection, is_listed) in [("declared-bookmark", false), ("bookmark", true)] {
        let item =
            ItemRow { account: "ann".into(), collection: collection.into(), id: ROOM.into(), payload: Vec::new() };
        site.connect().unwrap().write(|tx| tx.put_item(&item)).unwrap();
        assert_eq!(node.notifies(urgent(), Reason::Everyone).await, is_listed);
        assert!(node.notifies(urgent(), Reason::Personal).await);
    }
}

#[tokio::test]
async fn room_beyond_the_limit_of_the_room_list_pages_only_those_who_have_it() {
    let (site, node) = subscribed_site().await;
    let address = |id| format!("r{id}@rooms.example.org");
    let last = MAX_BOOKMARKS_BY_USERS as u64 + 2;
    for id in 2..=last {
        site.create_room(id, &address(id));
        let body = format!("user:{} Title", warren_model::BookmarkFor::Everybody.as_str()).into_bytes();
        site.commit(rows::work(id, vec![Row::Record(warren_model::RecordRow { key: "bookmark".into(), body })]));
    }
    let page = |id| Notification { room: address(id).parse().unwrap(), id: None, ..urgent() };
    assert!(node.notifies(page(last - 1), Reason::Bookmarked).await);
    assert!(!node.notifies(page(last), Reason::Bookmarked).await);
    assert!(node.notifies(page(last), Reason::Everyone).await);
}

#[tokio::test]
async fn conversation_does_not_notify_an_account_that_only_has_the_address_of_a_member() {
    let (site, node) = subscribed_site().await;
    let room = format!("dm~{}@rooms.example.org", "a".repeat(warren_model::conversation::HASH_CHARS));
    site.create_room(2, &room);
    let private = Notification { id: None, is_private: true, ..notification() };
    assert!(node.notifies(private.clone(), Reason::Personal).await);
    assert!(!node.notifies(Notification { room: room.parse().unwrap(), ..private }, Reason::Personal).await);
}

#[tokio::test]
async fn subscription_and_topic_end_with_the_credentials() {
    let (_site, node) = subscribed_site().await;
    let accounts = &node.accounts;
    for event in ["change", "reset", "disable", "erase", "delete"] {
        let (ann, token) = node.subscribe(HOUR).await;
        assert!(accounts.ntfy_topic(&ann).await.unwrap().is_some());
        match event {
            "change" => accounts.change_password(&ann, token.expose(), "secret", "battery-staple", FROM).await.unwrap(),
            "reset" => accounts.set_password("ann", hash("other")).await.unwrap(),
            "disable" => {
                accounts.set_disabled("ann", true).await.unwrap();
                accounts.set_disabled("ann", false).await.unwrap();
            }
            "erase" => assert!(accounts.erase(&ann.jid, false).await.unwrap().is_some()),
            _ => {
                accounts.release(&accounts.delete("ann").await.unwrap()).await.unwrap();
                node.add("ann", &[]).await;
            }
        }
        assert_eq!(accounts.ntfy_topic(&ann).await, Ok(None), "{event}");
        assert_eq!(node.notifies(urgent(), Reason::Personal).await, event == "change", "{event}");
    }
}

#[tokio::test]
async fn expired_login_gets_one_last_push() {
    let (site, node) = subscribed_site().await;
    let now = warren_os::clock::wall();
    assert_eq!(node.accounts.notify_expired_logins(now, 9).await, Ok(0));
    assert_eq!(node.accounts.notify_expired_logins(now.plus(HOUR), 9).await, Ok(1));
    assert_eq!(site.node().accounts.notify_expired_logins(now.plus(HOUR), 9).await, Ok(0));
    let push = node.host.pushes.lock().unwrap().remove(0);
    assert!(push.notification.is_expired_login() && node.accounts.is_push_current(&push).await.unwrap());
}

#[tokio::test]
async fn urgent_message_reaches_ten_thousand_accounts_past_a_full_queue() {
    const COUNT: usize = 10_000;
    let (site, node) = subscribed_site().await;
    let added = site.connect().unwrap().write(|tx| {
        (0..COUNT).try_for_each(|n| {
            let account = format!("u{n}");
            let id = tx.next_id();
            let session = credentials::new_credential(&account, CredentialKind::Session, Vec::new());
            tx.put_account(&mut manage::new_row(account.clone(), AccountKind::Local))?;
            tx.put_credential(&CredentialRow { id, ..session })?;
            tx.put_subscription(&SubscriptionRow { session: id, account, endpoint: n.to_string(), keys: vec![0; 81] })
        })
    });
    added.unwrap();
    let mut users: Vec<_> = (0..COUNT).map(|n| (rows::bare(&format!("u{n}@example.org")), Reason::Everyone)).collect();
    users[COUNT - 1].1 = Reason::Personal;
    for notification in std::iter::repeat_n(notification(), 25).chain([urgent()]) {
        node.accounts.notify(PushRequest {
            due: notification.is_urgent.then_some(UnixMs(1)),
            notification: notification.into(),
            recipients: users.clone(),
            present: BTreeSet::new(),
        });
    }
    let last_urgent = eventually("the urgent pushes", || {
        let pushes = node.host.pushes.lock().unwrap();
        pushes.iter().enumerate().filter(|(_, push)| push.notification.is_urgent).nth(COUNT - 1).map(|(at, _)| at)
    });
    assert!(last_urgent.await < 10 * COUNT, "the urgent message has waited for the others");
    assert_eq!(node.host.pushes.lock().unwrap()[0].account, "u9999");
    node.expect("dropped a notification").await;
}
