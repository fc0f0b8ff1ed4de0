//! Tests the status of a room that pages.

use warren_model::{Heartbeat, PagingStatus, UrgentPosts, Webhook};

use super::*;

fn room_with(urgent: Option<UrgentPosts>, heartbeat: Option<Heartbeat>) -> Item {
    let mut item = room(false);
    let Verdict::Accepted(object) = &mut item.verdict else { unreachable!() };
    let Body::Room { config, .. } = &mut object.body else { unreachable!() };
    let webhook = Webhook { nick: "Alerts".into(), token_sha256: [0; 32], urgent, heartbeat };
    config.clients.webhooks.insert("alerts".into(), webhook);
    item
}

fn after(item: &Item, paging: Option<PagingStatus>, old: &FederatedRoomStatus) -> FederatedRoomStatus {
    let mut observed = observe(item, None, 0);
    observed.view.report.as_mut().unwrap().paging = paging;
    FederatedRoom::compute_status(&observed, old)
}

fn counting(pageable: u32) -> PagingStatus {
    PagingStatus { pageable: Some(pageable), ..PagingStatus::default() }
}

#[test]
fn room_that_would_page_nobody_stays_ready_and_says_so() {
    let item = room_with(Some(UrgentPosts::All), None);
    let new = FederatedRoomStatus::default();
    let nobody = after(&item, Some(counting(0)), &new);
    assert_eq!(nobody.pageable, Some(0));
    assert_eq!(status_and_reason(&nobody, n::PAGING), pair("False", "NobodyToPage"));
    let ready = get(&nobody.conditions, n::READY).unwrap();
    assert!(ready.status == "True" && ready.message.starts_with("NobodyToPage: "), "{ready:?}");

    let staffed = after(&item, Some(PagingStatus { on_call: Some("Tina".to_owned()), ..counting(3) }), &nobody);
    assert_eq!((staffed.pageable, staffed.on_call.as_deref()), (Some(3), Some("Tina")));
    assert_eq!(status_and_reason(&staffed, n::PAGING), pair("True", "CanPage"));
    assert_eq!(get(&staffed.conditions, n::READY).unwrap().message, "");

    let events = |old, new| {
        let events = FederatedRoom::transition_events(&observe(&item, None, 0), old, new);
        events.into_iter().map(|event| event.reason).collect::<Vec<_>>()
    };
    assert_eq!(events(&new, &nobody), ["NobodyToPage"]);
    assert_eq!(events(&nobody, &staffed), ["NobodyToPageResolved"]);
}

#[test]
fn status_stays_while_the_room_is_unloaded_or_counting_and_ends_with_the_webhook() {
    let item = room_with(Some(UrgentPosts::All), None);
    for pageable in [0, 2] {
        let known = after(&item, Some(counting(pageable)), &FederatedRoomStatus::default());
        assert_eq!(after(&item, None, &known), known);
        assert_eq!(after(&item, Some(PagingStatus::default()), &known), known);
        let plain = after(&room_with(None, None), Some(PagingStatus::default()), &known);
        assert!(plain.pageable.is_none() && get(&plain.conditions, n::PAGING).is_none(), "{plain:?}");
    }
}

#[test]
fn missing_heartbeat_names_its_webhook_unless_nobody_can_be_paged() {
    let item = room_with(None, Some(Heartbeat::default()));
    let missing = PagingStatus { missing_heartbeats: vec!["alerts".to_owned()], ..PagingStatus::default() };
    let silent = after(&item, Some(missing.clone()), &FederatedRoomStatus::default());
    assert_eq!(status_and_reason(&silent, n::PAGING), pair("False", "NoHeartbeat"));
    assert!(get(&silent.conditions, n::PAGING).unwrap().message.contains("the webhook alerts;"));
    let both = after(&item, Some(PagingStatus { pageable: Some(0), ..missing }), &silent);
    assert_eq!(status_and_reason(&both, n::PAGING), pair("False", "NobodyToPage"));
    let heard = after(&item, Some(PagingStatus::default()), &silent);
    assert_eq!(status_and_reason(&heard, n::PAGING), pair("True", "CanPage"));
}
