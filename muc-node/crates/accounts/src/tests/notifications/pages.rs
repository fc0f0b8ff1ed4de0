//! What a room learns about its pages.

use super::*;

const SLOW_RETRY: Duration = Duration::from_secs(30);

/// Ann has a browser and an ntfy topic.
async fn site_with_two_devices() -> (Site, Node) {
    let (site, node) = subscribed_site().await;
    let ntfy = NtfyConfig { url: String::new(), public_url: String::new(), token: None, include_text: false };
    site.configure(|settings| settings.clients.notifications.ntfy = Some(ntfy));
    (site, node)
}

impl Node {
    /// Requests a page for occupants.
    fn request_page(&self, page: Notification, due: u64, users: &[&str]) {
        self.accounts.notify(PushRequest {
            notification: page.into(),
            recipients: users.iter().map(|user| (rows::bare(user), Reason::Everyone)).collect(),
            present: users.iter().map(|user| rows::bare(user)).collect(),
            due: Some(UnixMs(due)),
        });
    }

    async fn take_receipts<const N: usize>(&self) -> [(Push, Receipt); N] {
        let take = || {
            let mut receipts = self.host.receipts.lock().unwrap();
            (receipts.len() >= N).then(|| std::mem::take(&mut *receipts))
        };
        eventually("the pages", take).await.try_into().unwrap_or_else(|_| panic!("more than {N} pages"))
    }

    /// Returns the `retry_after` of the only report.
    async fn take_report(&self, due: u64, user: &str) -> Option<Duration> {
        let report = eventually("a report", || self.host.reports.lock().unwrap().pop()).await;
        assert_eq!((report.due, report.users), (UnixMs(due), vec![rows::bare(user)]));
        assert_eq!(*self.host.reports.lock().unwrap(), []);
        report.retry_after
    }
}

#[tokio::test]
async fn person_without_a_device_is_reported_while_the_device_of_another_is_slow() {
    let (_site, node) = subscribed_site().await;
    node.request_page(urgent(), 1, &[ANN, "bob@example.org"]);
    let [(push, receipt)] = node.take_receipts().await;
    assert_eq!(node.take_report(1, "bob@example.org").await, None);
    receipt.confirm(&push.target);
    assert_eq!(node.take_report(1, ANN).await, None);
}

#[tokio::test]
async fn forgotten_page_stays_due_and_its_retry_is_not_paced() {
    let (_site, node) = subscribed_site().await;
    for _ in 0..3 {
        node.request_page(Notification { count: 1000, ..urgent() }, 1, &[ANN]);
        drop(node.take_receipts::<1>().await);
        assert_eq!(node.take_report(1, ANN).await, Some(PAGE_RETRY_DELAY));
    }
}

#[tokio::test]
async fn page_that_follows_a_storm_is_refused_until_the_end_of_the_pause() {
    let (_site, node) = subscribed_site().await;
    node.request_page(Notification { count: 1000, ..urgent() }, 1, &[ANN]);
    let [(push, receipt)] = node.take_receipts().await;
    receipt.confirm(&push.target);
    assert_eq!(node.take_report(1, ANN).await, None);
    node.request_page(urgent(), 2, &[ANN]);
    assert!(node.take_report(2, ANN).await.unwrap() > PAGE_RETRY_DELAY);
    assert_eq!(node.host.pushes.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn retry_goes_only_to_the_failing_device_and_a_new_page_to_both() {
    let (_site, node) = site_with_two_devices().await;
    let storm = Notification { count: 1000, ..urgent() };
    node.request_page(storm.clone(), 5, &[ANN]);
    let [(working, first), (failing, second)] = node.take_receipts().await;
    first.confirm(&working.target);
    let reached = eventually("the first device", || node.host.reached.lock().unwrap().pop()).await;
    assert_eq!(reached, (UnixMs(5), vec![rows::bare(ANN)]));
    second.postpone(SLOW_RETRY);
    assert_eq!(node.take_report(5, ANN).await, Some(SLOW_RETRY));

    for due in [5, 4] {
        node.request_page(storm.clone(), due, &[ANN]);
        let [(push, receipt)] = node.take_receipts().await;
        assert_eq!(push.target, failing.target);
        receipt.postpone(SLOW_RETRY);
        assert_eq!(node.take_report(due, ANN).await, Some(SLOW_RETRY));
    }

    node.request_page(Notification { sender: Some(rows::bare("bob@example.org")), ..urgent() }, 6, &[ANN]);
    let [(_, first), (_, second)] = node.take_receipts().await;
    first.postpone(PAGE_RETRY_DELAY);
    second.postpone(SLOW_RETRY);
    assert_eq!(node.take_report(6, ANN).await, Some(PAGE_RETRY_DELAY));
}

#[tokio::test]
async fn page_stays_due_if_its_devices_cannot_be_read() {
    let (site, node) = subscribed_site().await;
    let store = rusqlite::Connection::open(&site.path).unwrap();
    store.execute("ALTER TABLE account_credential RENAME TO elsewhere", []).unwrap();
    node.request_page(urgent(), 1, &[ANN]);
    assert_eq!(node.take_report(1, ANN).await, Some(PAGE_RETRY_DELAY));
}

#[tokio::test]
async fn page_needs_no_message_in_the_log() {
    let (_site, node) = subscribed_site().await;
    assert!(node.notifies(Notification { id: Some("deleted".into()), ..urgent() }, Reason::Everyone).await);
}

#[tokio::test]
async fn block_stops_the_pages_of_a_conversation() {
    let (site, node) = subscribed_site().await;
    let room = format!("dm~{}@rooms.example.org", "a".repeat(warren_model::conversation::HASH_CHARS));
    site.create_room(2, &room);
    let membership =
        ItemRow { account: "ann".into(), collection: "conversation".into(), id: room.clone(), payload: Vec::new() };
    site.connect().unwrap().write(|tx| tx.put_item(&membership)).unwrap();
    let page = Notification { room: rows::bare(&room), sender: Some(rows::bare("bob@example.org")), ..urgent() };
    assert!(node.notifies(page.clone(), Reason::Personal).await);
    node.set("<block xmlns='urn:xmpp:blocking'><item jid='bob@example.org'/></block>").await;
    assert!(!node.notifies(page, Reason::Personal).await);
}
