use super::*;
use crate::history::shared::{Deletion, Showing};
use crate::swarm::{MemberPlan, RoomPlan};

const OWNER: usize = 0;
const GUEST: usize = 1;

/// A room of site 0, to which a user of site 1 was invited at the time 1. Both sites have the owner's first message.
fn room() -> SharedRoom {
    let members = [0, 1].map(|site| MemberPlan { site, is_permanent: site == 0, writes: true }).into();
    let kind = RoomKind::Invited { members_only: true };
    let mut room = SharedRoom::new(RoomPlan {
        kind,
        source: 0,
        members,
        action_interval: 0,
        standby_hub: None,
        erased: None,
        creation: None,
        remote_owner: None,
    });
    change(&mut room, Access::Granted, 1);
    write(&mut room, OWNER, 2, &[0, 1]);
    room
}

fn change(room: &mut SharedRoom, access: Access, at: Micros) {
    room.access.push(AccessChange { member: GUEST, access, at });
}

fn write(room: &mut SharedRoom, author: usize, at: Micros, sites: &[usize]) -> SharedToken {
    let token = room.authors.len();
    room.authors.push(author);
    for site in sites {
        room.logs.entry(*site).or_default().messages.push((token, at));
    }
    room.accepted.extend(sites.contains(&0).then_some((token, at)));
    token
}

fn delete_copy(room: &mut SharedRoom, at: Micros) {
    let tokens = room.logs.remove(&1).unwrap().messages.into_iter().map(|(token, _)| token).collect();
    room.deletions.push(Deletion { site: 1, at, tokens });
}

fn violated_rules(room: &SharedRoom) -> Vec<&'static str> {
    violated_rules_in(room, History::default())
}

fn violated_rules_in(room: &SharedRoom, history: History) -> Vec<&'static str> {
    let mut findings = Findings::default();
    check(&History { shared: vec![room.clone()], ..history }, &mut findings);
    findings.violations.into_iter().map(|violation| violation.rule).collect()
}

#[test]
fn only_a_removal_justifies_a_deletion() {
    for (access, expected) in [(Access::Ended, &[][..]), (Access::Forgotten, &["deleted without a decision"])] {
        let mut room = room();
        change(&mut room, access, 10);
        delete_copy(&mut room, 11);
        assert_eq!(violated_rules(&room), expected);
    }
}

#[test]
fn removal_is_outdated_once_the_copy_has_a_later_message() {
    for (sites, expected) in [(&[0][..], &[][..]), (&[0, 1], &["deleted without a decision"])] {
        let mut room = room();
        change(&mut room, Access::Ended, 10);
        change(&mut room, Access::Granted, 11);
        write(&mut room, OWNER, 12, sites);
        delete_copy(&mut room, 13);
        write(&mut room, OWNER, 14, &[0, 1]);
        assert_eq!(violated_rules(&room), expected);
    }
}

#[test]
fn lost_store_excuses_no_gap() {
    for (author, lacking) in [(OWNER, 1), (GUEST, 0)] {
        let mut room = room();
        write(&mut room, author, 10, &[1 - lacking]);
        let mut after_loss = History::default();
        after_loss.sites[lacking].tail_lost = true;
        assert_eq!(violated_rules_in(&room, after_loss), ["gap not filled"]);
    }
}

#[test]
fn removed_member_sees_only_earlier_and_local_messages() {
    for (author, at, expected) in
        [(OWNER, 9, &[][..]), (GUEST, 11, &[]), (OWNER, 11, &["shown after the end of access"])]
    {
        let mut room = room();
        change(&mut room, Access::Ended, 10);
        let token = write(&mut room, author, at, &[0, 1]);
        room.showings.push(Showing { member: GUEST, token, at: 12 });
        delete_copy(&mut room, 13);
        assert_eq!(violated_rules(&room), expected);
    }
}

#[test]
fn copies_follow_the_members() {
    let mut room = room();
    change(&mut room, Access::Ended, 10);
    assert_eq!(violated_rules(&room), ["copy without a member"]);
    delete_copy(&mut room, 11);
    change(&mut room, Access::Granted, 12);
    assert_eq!(violated_rules(&room), ["copy missing"]);
}
