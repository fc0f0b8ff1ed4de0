//! A person has an account of the same name on each site.

use std::time::Duration;

use warren_testkit::direct::relayed::send_urgent;
use warren_testkit::push::{PushService, Response};
use warren_xmpp::ns;

use super::company::{Company, EAST, WEST};
use crate::web::urgent_push::{allow_push_origin, subscribe_alice};

const PAGES: [&str; 2] = ["@alice the disk is full", "@alice the fan has stopped"];

#[tokio::test]
async fn named_person_ends_a_page_with_their_account_on_another_site() {
    let mut company = Company::new().await;
    let service = PushService::start().await;
    service.respond(Response::RetryAfter(600));
    allow_push_origin(company.site(EAST), &service.origin());
    company.start(EAST).await;
    company.start(WEST).await;
    company.talk(&[EAST, WEST]).await;
    company.leave(EAST).await;
    let east = company.site(EAST);
    subscribe_alice(east, &service.subscription("alice").to_string()).await;
    let mut bob = east.login("bob").await.unwrap();
    bob.join(&east.room("ops"), "bob").await.unwrap();
    send_urgent(&mut bob, &east.room("ops"), PAGES[0]).await.unwrap();
    assert_eq!(service.next().await.payload["text"], PAGES[0]);
    send_urgent(&mut bob, &east.room("ops"), PAGES[1]).await.unwrap();

    let room = company.site(WEST).room("ops");
    let alice = &mut company.user(WEST).client;
    let page = alice.expect_body(PAGES[0]).await.unwrap();
    let id = page.get_child("stanza-id", ns::SID).unwrap().attr("id").unwrap();
    let reactions = format!("<reactions xmlns='{}' id='{id}'><reaction>✅</reaction></reactions>", ns::REACTIONS);
    alice.send(&format!("<message to='{room}' type='groupchat'>{reactions}</message>")).await.unwrap();
    bob.expect("the acknowledgement", |stanza| stanza.has_child("reactions", ns::REACTIONS)).await.unwrap();

    // A restart repeats each undelivered page that is still open, without waiting for the Retry-After.
    service.respond(Response::Status(201));
    company.fleet.sites[EAST].start().await;
    let payload = service.next().await.payload;
    assert!(payload["text"] == PAGES[1] && payload["named"] == true && payload["count"] == 1, "{payload}");
    let further = service.next_within(Duration::from_secs(1)).await;
    assert!(further.is_none(), "{further:?}");
}
