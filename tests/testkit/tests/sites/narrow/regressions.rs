//! Plans that have failed.

use super::fleet::Fleet;
use super::plan::Cause::{DeletedResource, LastMember, Password, PeerList, Suspension};
use super::plan::Change::{Fire, Resolve, Share, Unlist};
use super::plan::Response::{self, Acknowledge, AcknowledgeAll, CloseAll};
use super::plan::Shape::{Candidates, Equal, Standby, Star};
use super::plan::Step::{
    BackUp, Cut, Declare, Destroy, DestroyOn, EditList, EnableAlerts, EnablePages, EndRecovery, Heal, Interrupt,
    Isolate, Mute, Notify, Post, Rebuild, Recover, Remove, Respond, Restart, RestartBehind, Restore, Retain, Say, Skew,
    Trim, Undeclare, Wait, Withdraw,
};
use super::plan::{Plan, Shape, Step};

#[track_caller]
fn check(shape: Shape, steps: &[Step]) {
    super::run(&Plan { shape, steps: steps.to_vec() }, true).unwrap();
}

#[test]
fn restored_site_without_a_clock_battery_reuses_no_id() {
    let first_life = [RestartBehind(1), BackUp(1), RestartBehind(1), Say(1, 0), Say(1, 1), Wait(20_000)];
    check(Star, &[&first_life[..], &[Isolate(1), Restore(1), Say(1, 2), Say(1, 3), Say(1, 4)]].concat());
}

#[test]
fn ship_that_recovers_before_its_hub_gets_its_own_messages_and_files() {
    check(Star, &[Post(1, 0), Say(1, 1), Wait(9000), Rebuild(0), Rebuild(1), Wait(30_000), Recover(1), Wait(60_000)]);
}

#[test]
fn message_that_only_an_absent_ship_has_returns_after_the_recovery_has_ended() {
    let loss = [Isolate(1), Post(2, 0), Wait(20_000), Isolate(2), Rebuild(0), Heal(1), Recover(0), Wait(60_000)];
    check(Star, &[&loss[..], &[EndRecovery(0)]].concat());
}

#[test]
fn moderation_applies_although_its_message_arrives_later_on_another_route() {
    let before = [Cut(0, 1), Say(0, 0), Wait(2000), Remove(2, 0), Cut(0, 2), Wait(120_000)];
    check(Candidates, &[&before[..], &[Heal(1), Wait(60_000)]].concat());
}

#[test]
fn message_that_a_lost_hub_has_acknowledged_is_shown_on_the_ship_that_was_offline() {
    check(Star, &[Isolate(2), Say(1, 0), Wait(20_000), Rebuild(0), Recover(0), Wait(200_000)]);
}

#[test]
fn quiet_site_joins_its_rebuilt_upstream_site_again() {
    check(Candidates, &[Wait(400_000), Rebuild(0), Say(3, 0)]);
}

#[test]
fn restarted_candidate_stops_asking_a_site_that_has_left_it() {
    check(Candidates, &[Isolate(0), Wait(400_000), RestartBehind(1)]);
}

#[test]
fn recovery_shows_the_messages_that_its_site_has_never_had() {
    check(Standby, &[Say(1, 0), Isolate(0), Wait(30_000), Rebuild(1)]);
    check(Candidates, &[Say(2, 0), Restart(0), Recover(0)]);
}

#[test]
fn message_from_a_new_candidate_s_archive_is_shown() {
    check(Candidates, &[Restore(1), Recover(1), Say(0, 0), Cut(2, 0), Wait(400_000)]);
}

#[test]
fn rebuilt_site_that_first_joins_another_candidate_learns_of_its_loss() {
    check(Candidates, &[Isolate(0), Restart(0), Rebuild(3), Recover(3), EndRecovery(3), Wait(76_000)]);
}

#[test]
fn upstream_site_reports_a_relayed_message_that_it_has_refused_and_its_origin_has_lost() {
    check(Candidates, &[Say(2, 0), Post(1, 1), Isolate(0), Wait(50_000), Restore(1)]);
}

#[test]
fn retraction_applies_although_its_message_arrives_later_on_another_route() {
    let before = [Isolate(3), Post(1, 2), Say(0, 3), Wait(298), Remove(1, 2)];
    check(Standby, &[&before[..], &[Heal(3), Isolate(0), Wait(27_681), Isolate(3), Wait(41_391)]].concat());
}

#[test]
fn restored_ship_notices_its_own_message_in_the_standby_s_backlog() {
    check(Standby, &[Wait(62_691), Isolate(0), Wait(50_964), Post(2, 4), Heal(2), Restore(2), Wait(174_417)]);
}

#[test]
fn hub_and_ship_that_are_rebuilt_together_get_everything_in_either_order() {
    for [first, second] in [[0, 1], [1, 0]] {
        let losses = [Say(0, 0), Post(2, 1), Say(1, 2), Say(0, 3), Say(2, 4), Wait(20_000), Rebuild(0), Rebuild(1)];
        check(Star, &[&losses[..], &[Recover(first), Wait(60_000), Recover(second)]].concat());
    }
}

#[test]
fn rebuilt_site_that_restarts_before_its_first_sync_learns_of_its_loss() {
    check(Candidates, &[Say(2, 0), Wait(9000), Isolate(2), Rebuild(2), Wait(9000), Restart(2)]);
}

#[test]
fn hub_reports_withheld_history_although_the_rebuilt_ship_has_a_message_from_before_the_hub_s_loss() {
    check(Star, &[Rebuild(1), Wait(80_883), Rebuild(0)]);
}

#[test]
fn check_waits_for_the_backlog_that_it_covers() {
    let outage = [Say(1, 3), Isolate(0), Wait(400_000), RestartBehind(0)];
    check(Star, &[&outage[..], &[Heal(0), Wait(3222), Isolate(0)]].concat());
}

#[test]
fn ship_that_has_written_gets_nothing_of_a_withdrawal_when_it_joins_again() {
    check(Star, &[Withdraw]);
}

#[test]
fn hub_that_has_forgotten_a_withdrawal_still_withholds_its_messages() {
    for shape in [Star, Standby] {
        for loss in [&[Rebuild(0)][..], &[RestartBehind(0), Rebuild(0)], &[Restore(0)]] {
            let excuses = super::run(&Plan { shape, steps: [&[Withdraw, Say(1, 0), Wait(9000)], loss].concat() }, true);
            assert_eq!(excuses.unwrap(), [], "{shape:?} {loss:?}");
        }
    }
}

#[test]
fn recovered_message_proves_no_admission() {
    check(Star, &[Withdraw, Rebuild(2), Rebuild(0)]);
    check(Star, &[Withdraw, Rebuild(2), Recover(2), Wait(20_938), Rebuild(0)]);
}

#[test]
fn standby_relays_no_message_of_a_withdrawal_from_the_hub_s_backlog() {
    check(Standby, &[Withdraw, Cut(3, 0), Restore(1), Wait(76_892)]);
    let loss = [Withdraw, Isolate(0), Rebuild(1), Recover(1), Wait(131_653)];
    check(Standby, &[&loss[..], &[Heal(0), Restore(3), Wait(581), Isolate(0), Wait(400_000)]].concat());
}

#[test]
fn check_makes_a_rebuilt_quiet_room_invite_its_peer() {
    check(Candidates, &[Rebuild(0)]);
}

#[test]
fn restored_site_notices_its_loss_although_a_notice_has_taken_the_lost_position() {
    check(Standby, &[Say(3, 0), Wait(47_286), Isolate(3), Restore(3), Wait(30_079), Restart(3)]);
}

#[test]
fn recovering_standby_keeps_the_admissions_that_its_rebuilt_hub_has_forgotten() {
    let outage = [Isolate(1), Restart(2), Say(0, 1), Restart(3), Wait(774), Cut(3, 0), Say(2, 2), Recover(1)];
    check(Standby, &[&outage[..], &[Wait(93_292), Rebuild(0), Wait(1284), Cut(0, 2)]].concat());
}

#[test]
fn standby_with_a_fast_clock_omits_a_withdrawal() {
    check(Standby, &[Skew(1, 90), Cut(0, 3), Interrupt(Suspension, 3000)]);
}

#[test]
fn withdrawal_applies_to_a_site_that_has_never_joined() {
    check(Standby, &[Isolate(3), Destroy, Interrupt(DeletedResource, 3000), Interrupt(Password, 3004)]);
}

#[test]
fn deleted_entries_of_a_withdrawal_are_no_gap() {
    for cause in [PeerList, LastMember] {
        let withdrawal = [Retain(2, 3), Say(2, 0), Interrupt(cause, 3000)];
        check(Star, &[&withdrawal[..], &[Say(0, 1), Say(1, 2), Wait(576), Say(0, 4), Isolate(0), Trim]].concat());
    }
}

#[test]
fn backlog_brings_no_message_of_a_destroyed_room_back() {
    check(Standby, &[Say(2, 9), Wait(755), Isolate(2), Destroy]);
    check(Standby, &[Say(3, 31), Say(1, 33), Wait(229), Isolate(1), Destroy]);
    check(Standby, &[Cut(2, 0), Destroy]);
    check(Candidates, &[Destroy, Say(1, 0), Isolate(3)]);
    check(Candidates, &[Destroy, Interrupt(DeletedResource, 3008)]);
}

#[test]
fn destroyed_message_from_a_fast_clock_is_not_missing() {
    let messages = [Say(1, 2), Wait(80), Say(3, 3), Say(1, 4), Say(0, 5), Say(0, 8), Wait(114)];
    check(Candidates, &[&[Skew(1, 90), Skew(3, 90), Isolate(2)][..], &messages, &[Destroy]].concat());
}

#[test]
fn message_that_arrives_by_the_preferred_route_is_no_gap() {
    check(Candidates, &[Retain(1, 3), Isolate(3), Say(0, 0), Say(1, 5), Wait(400_000), Say(2, 10), Wait(291), Trim]);
    check(Candidates, &[Retain(1, 3), Isolate(3), Interrupt(DeletedResource, 3000), Trim]);
    let before = [Retain(2, 3), Say(2, 1), Isolate(1), Say(2, 2), Post(0, 3), Heal(2), Wait(47_917)];
    check(Standby, &[&before[..], &[Trim, Cut(2, 0), Wait(11_607)]].concat());
    let before = [Retain(3, 3), Say(2, 2), Say(2, 3), Say(2, 5), Cut(2, 0), Say(2, 12), Wait(400_000)];
    check(Candidates, &[&[EnablePages][..], &before, &[Trim, Say(2, 24), Isolate(0), Wait(76_650)]].concat());
}

#[test]
fn standby_that_has_missed_a_destruction_applies_the_new_room_s_withdrawal() {
    check(Standby, &[Isolate(0), Destroy, Interrupt(PeerList, 3000)]);
    check(Standby, &[Cut(1, 0), Destroy, Interrupt(Suspension, 3000)]);
}

#[test]
fn entries_that_a_destroyed_room_has_acknowledged_are_no_gap() {
    let before = [Retain(2, 3), Say(1, 0), Say(1, 6), Wait(24_403), Destroy];
    check(Candidates, &[&before[..], &[Say(3, 11), Trim, Wait(398), Interrupt(DeletedResource, 3000)]].concat());
}

#[test]
fn recovery_that_was_ended_without_its_sources_can_be_repeated() {
    check(Candidates, &[Rebuild(0), Recover(0), Wait(5678), BackUp(0), Isolate(0), Restore(0), EndRecovery(0)]);
    let first = [Say(0, 0), Restore(0), Recover(0), Wait(46_333)];
    check(Star, &[&first[..], &[Isolate(0), Recover(0), Wait(31_298), EndRecovery(0)]].concat());
}

#[test]
fn ship_with_a_slow_clock_proves_when_its_period_began() {
    check(Star, &[Withdraw, Say(0, 0), RestartBehind(2), Say(1, 6), Say(1, 8), Rebuild(0), Say(0, 11), Say(0, 13)]);
}

#[test]
fn fallback_advises_no_recovery_from_a_site_that_has_left_it() {
    check(Candidates, &[Isolate(1), Heal(2), Say(3, 1), Wait(400_000), Cut(2, 0), Wait(400_000), Destroy]);
    check(Candidates, &[Isolate(1), Interrupt(DeletedResource, 3000), Destroy, Heal(1), Cut(3, 0), Wait(400_000)]);
}

#[test]
fn audit_brings_a_moderation_that_a_withdrawal_has_interrupted() {
    check(Star, &[Say(1, 2), Wait(565), Remove(2, 2), Restart(2), Interrupt(DeletedResource, 3004)]);
    let outages = [Wait(400_000), Isolate(0), Wait(400_000), Heal(2)];
    check(Standby, &[&outages[..], &[Say(1, 23), Wait(400_000), Remove(1, 23)]].concat());
    let outages = [Wait(400_000), Restart(3), Isolate(0), Wait(67_271)];
    check(Candidates, &[&outages[..], &[Say(1, 18), Heal(3), Wait(400_000), Remove(2, 18)]].concat());
}

#[test]
fn deleted_entries_that_the_peer_has_are_no_gap_after_its_peering_was_deleted() {
    let before = [Retain(0, 10), Say(1, 2), Wait(69_622), Say(2, 6), Cut(1, 0)];
    check(Standby, &[&before[..], &[Interrupt(DeletedResource, 3000), Trim, Interrupt(Password, 3004)]].concat());
}

#[test]
fn deleted_urgent_message_that_the_peer_has_acknowledged_is_no_gap() {
    let authors = [0, 0, 1, 1, 2, 0, 2, 1, 1, 1, 2, 2, 1];
    let chat: Vec<_> = authors.into_iter().enumerate().map(|(number, site)| Say(site, number)).collect();
    let withdrawal = [Wait(400_000), Restart(0), Trim, Interrupt(LastMember, 3000)];
    check(Star, &[&[EnablePages, Retain(0, 3)], &chat[..], &withdrawal].concat());
}

#[test]
fn restored_equal_site_gets_its_own_file_from_another_site_than_its_message() {
    check(Equal(3), &[Post(2, 2), Post(0, 3), Mute(1, 0), Isolate(2), Restore(0)]);
}

#[test]
fn equal_sites_that_have_accepted_each_other_s_join_agree_on_one_direction() {
    let absence = [Restore(0), Isolate(3), Wait(800_703), Say(3, 0), Wait(30_653)];
    let outage = [Isolate(0), Wait(673), Say(0, 4), Wait(21_181), Heal(0), Heal(1), Wait(1746), Isolate(0)];
    check(Equal(4), &[&absence[..], &outage].concat());
}

#[test]
fn restored_equal_site_gets_its_own_message_although_its_peering_was_deleted() {
    check(Equal(3), &[Say(1, 1), Undeclare(1), Restore(1)]);
}

#[test]
fn deleted_notices_of_a_new_room_are_no_gap() {
    let chat = [Say(1, 3), Wait(319), Say(0, 6)];
    check(Candidates, &[&[Retain(0, 3), Isolate(2), Destroy], &chat[..], &[Isolate(0), Wait(53_270), Trim]].concat());
}

#[test]
fn deleted_messages_that_the_standby_had_before_a_withdrawal_are_no_gap() {
    let chat = [Retain(0, 3), Say(1, 0), Say(1, 4), Say(2, 8), Say(3, 9), Wait(51_011)];
    check(Standby, &[&chat[..], &[Trim, Interrupt(DeletedResource, 3004)]].concat());
    let absence = [Retain(0, 10), Isolate(1), Wait(86_295), Interrupt(Password, 3004)];
    let chat = [Say(0, 1), Say(2, 2), Isolate(3), Say(2, 4), Say(0, 5), Wait(56_841), Trim];
    check(Standby, &[&absence[..], &chat].concat());
}

#[test]
fn deleted_messages_from_the_preferred_upstream_room_are_no_gap_for_the_fallback() {
    let chat = [Retain(3, 5), Say(2, 0), Isolate(1), Say(0, 9), Say(0, 10), Say(0, 11), Say(0, 12), Wait(400_000)];
    let failover = [Trim, Interrupt(DeletedResource, 3000), Isolate(3), Post(3, 16), Wait(47_707)];
    check(Candidates, &[&chat[..], &failover].concat());
}

#[test]
fn equal_site_gets_the_messages_and_removals_that_only_the_relay_has_deleted() {
    let before = [Retain(0, 3), Say(1, 0), Wait(1000)];
    let chat = [Remove(1, 0), Say(1, 1), Say(1, 2), Say(1, 3), Say(1, 4), Wait(400_000), Trim];
    for absence in [Undeclare(2), Isolate(2)] {
        check(Equal(3), &[&before[..], &[absence], &chat].concat());
    }
}

#[test]
fn equal_site_recognises_a_relayed_site_that_was_announced_before_its_list_had_it() {
    check(Equal(3), &[EditList(1), Restart(1), Wait(400_000)]);
}

#[test]
fn ship_pages_a_declared_member_who_has_never_joined() {
    check(Star, &[EnableAlerts, Notify(0, Fire, 5)]);
}

#[test]
fn restored_site_pages_although_an_announced_end_has_been_withdrawn() {
    let answered = [EnableAlerts, Wait(967), Say(3, 0), Wait(934), Respond(2, Acknowledge, 0), Wait(16_891), Say(2, 2)];
    let unanswered = [Wait(847), Undeclare(1), Cut(0, 1), Say(0, 3), Wait(54_984), Notify(0, Fire, 2)];
    let loss = [Respond(2, Response::Withdraw, 0), Heal(1), Restore(0), Cut(1, 0), Wait(200_000)];
    check(Equal(4), &[&answered[..], &unanswered, &loss].concat());
}

#[test]
fn copy_that_has_missed_a_destruction_gets_the_new_room_s_urgent_message() {
    check(Standby, &[EnablePages, Cut(2, 0), Destroy, Say(0, 3)]);
}

#[test]
fn alert_that_was_closed_and_has_ended_on_one_site_opens_on_another() {
    let fired = [EnableAlerts, Mute(0, 1), Notify(2, Fire, 4), Notify(1, Share, 4)];
    check(Equal(3), &[&fired[..], &[Restore(1), Notify(2, Unlist, 4), Respond(0, CloseAll, 0)]].concat());
}

#[test]
fn withdrawal_applies_although_the_list_of_equal_sites_has_changed_since_the_acknowledgement() {
    let acknowledged = [Notify(3, Fire, 1), Respond(3, AcknowledgeAll, 0), Wait(2000)];
    let withdrawn = [EditList(1), Wait(10_000), Respond(3, Response::Withdraw, 0), Wait(2000)];
    check(Equal(4), &[&[EnableAlerts][..], &acknowledged, &withdrawn].concat());
    check(Equal(4), &[&[EnableAlerts, EditList(1)][..], &acknowledged, &withdrawn].concat());
}

#[test]
fn rebuilt_site_pages_while_its_recovery_waits_for_a_peer_that_has_left() {
    let first = [EnableAlerts, Notify(0, Fire, 1), Wait(5039), Notify(0, Resolve, 1), Say(2, 2), Notify(0, Fire, 2)];
    let cut = [Wait(16_817), Isolate(0), Wait(930), Notify(2, Fire, 3), Notify(2, Fire, 8), Notify(2, Fire, 0)];
    let second = [Notify(2, Resolve, 3), Notify(2, Fire, 2), Notify(2, Fire, 2), Wait(161), Wait(873), Rebuild(2)];
    let loss = [Wait(852), Wait(89_748), Wait(28_774), Wait(867), Rebuild(1), Heal(0)];
    check(Equal(3), &[&first[..], &cut, &second, &loss].concat());
}

#[test]
fn copy_that_has_missed_one_destruction_ends_with_the_next() {
    check(Star, &[Cut(2, 0), Destroy, Heal(0), Destroy]);
}

#[test]
fn link_falls_silent_after_a_missed_destruction_and_a_withdrawal() {
    check(Standby, &[Cut(2, 0), Destroy, Interrupt(LastMember, 3000)]);
}

#[test]
fn rebuilt_hub_withholds_a_withdrawal_that_its_rebuilt_ship_has_forgotten_too() {
    check(Star, &[Withdraw, Rebuild(0), Rebuild(2), Wait(334), Say(0, 3), Isolate(0)]);
}

#[test]
fn ship_s_report_of_a_withdrawal_overrides_a_restored_standby() {
    check(Standby, &[Withdraw, Rebuild(0), Restore(1)]);
}

#[test]
fn recovery_waits_for_a_removed_declaration_through_a_restart() {
    let mut fleet = Fleet::new(Star);
    let loss = [Say(1, 0), Wait(9000), Isolate(0), Restore(0), Recover(0), Undeclare(0), Wait(2000)];
    loss.into_iter().chain([Restart(0), Heal(0), Wait(50_000)]).for_each(|step| fleet.perform(step));
    let has_ended = |fleet: &Fleet| fleet.network.sites[0].nodes().any(|node| node.recovery().unwrap().ended.is_some());
    assert!(!has_ended(&fleet));
    fleet.perform(Declare(0));
    fleet.wait(120);
    assert!(has_ended(&fleet) && fleet.stored(0).iter().any(|(number, _)| *number == 0));
}

#[test]
fn own_message_that_retention_has_deleted_is_not_missed_after_the_clock_is_set_back() {
    let trimmed = [Retain(0, 5), Say(0, 2), Isolate(1), Say(0, 3), Wait(52_806)];
    check(Candidates, &[&trimmed[..], &[RestartBehind(0), Say(2, 6), Say(3, 7)]].concat());
    check(Standby, &[Retain(0, 3), Say(2, 0), Say(3, 1), Wait(331), RestartBehind(0), Say(1, 5), Say(1, 6)]);
}

#[test]
fn own_message_that_retention_has_deleted_stays_deleted_after_the_clock_is_set_back() {
    check(Equal(3), &[Retain(2, 3), Say(2, 2), RestartBehind(2), Mute(0, 1)]);
    check(Equal(4), &[Retain(2, 3), Say(2, 5), Isolate(1), Say(1, 11), RestartBehind(2)]);
}

#[test]
fn ship_lacks_only_what_the_retention_of_its_restored_hub_has_refused() {
    let before = [Withdraw, Retain(0, 5), Say(1, 0), Say(2, 1), Wait(70_343)];
    check(Star, &[&before[..], &[Restart(1), Say(0, 4), Restore(0)]].concat());
}

#[test]
fn restored_standby_lacks_only_what_its_hub_has_deleted_before_the_recovery() {
    let before = [Retain(0, 5), Say(2, 0), Say(1, 1), Wait(21_421), Remove(3, 0)];
    check(Standby, &[&before[..], &[Say(2, 2), Say(0, 3), Say(0, 4), Restore(1)]].concat());
}

#[test]
fn destroyed_message_does_not_return_from_an_equal_site_whose_clock_is_ahead() {
    for site in [0, 2] {
        check(Equal(3), &[Skew(1, 7200), Say(1, 0), Wait(1000), DestroyOn(site), Restart(site)]);
    }
}

#[test]
fn new_room_takes_what_another_site_has_written_around_the_destruction() {
    check(Candidates, &[Skew(0, 7200), Isolate(1), Say(1, 0), Destroy, Say(1, 1)]);
    check(Equal(3), &[Skew(0, 7200), Isolate(1), Say(1, 0), DestroyOn(0), Say(1, 1)]);
}

#[test]
fn hub_that_is_rebuilt_twice_recovers_from_the_copies_of_both_rooms() {
    check(Star, &[Rebuild(0), Post(0, 1), Isolate(1), Wait(52_101), Rebuild(0)]);
    check(Star, &[Say(2, 0), Rebuild(0), Post(0, 1), Isolate(2), Wait(52_101), Rebuild(0)]);
}

#[test]
fn releasing_one_site_does_not_undo_the_release_of_another() {
    check(Candidates, &[Say(0, 4), Restore(0), Recover(0), RestartBehind(0), Say(3, 7)]);
}

#[test]
fn recovered_message_that_retention_has_deleted_stays_deleted_with_a_slow_clock() {
    let loss = [Retain(0, 10), Say(2, 0), Remove(2, 0), Wait(523), Rebuild(0), Recover(0), Wait(20_654)];
    let first = [Say(1, 3), Say(1, 4), RestartBehind(0), Say(1, 5), Say(2, 6), Say(2, 7), Say(1, 8), Say(1, 9)];
    check(Star, &[&loss[..], &first, &[Post(2, 14), Say(2, 15), Wait(400_000)]].concat());
}

#[test]
fn message_is_shown_on_a_site_that_restarts_just_after_a_destruction_on_all_sites() {
    for author in 1..3 {
        let destruction = [DestroyOn(0), DestroyOn(1), DestroyOn(2)];
        check(Equal(3), &[&destruction[..], &[Say(author, 0), Restart(0), Say(author, 1), Say(0, 2)]].concat());
    }
}

#[test]
fn rebuilt_site_lacks_only_what_its_retention_would_not_keep() {
    let first = [Say(1, 0), Retain(0, 3), Retain(1, 10), Say(1, 1), Say(1, 2), Say(2, 3), Wait(400_000)];
    check(Equal(3), &[&first[..], &[Say(0, 7), Say(0, 8), Say(2, 9), Say(0, 11), Trim, Rebuild(1)]].concat());
}

#[test]
fn new_room_shows_what_was_written_before_its_first_sync() {
    check(Equal(3), &[EditList(0), Undeclare(1), DestroyOn(2), Say(0, 25), Say(0, 26), Say(0, 27)]);
    check(Equal(3), &[Isolate(1), DestroyOn(1), DestroyOn(0), Say(2, 13), Undeclare(1)]);
}

#[test]
fn repeated_gap_report_is_acknowledged() {
    let first = [Say(1, 0), Retain(3, 3), Say(3, 1), Say(2, 2), Say(1, 3), Wait(400_000), Restore(0), Trim];
    check(Standby, &[&first[..], &[Wait(48_261), Isolate(3), Say(0, 6)]].concat());
}

#[test]
fn slow_clock_hides_no_recovered_message_in_a_withdrawal() {
    let mut failures = Vec::new();
    for shape in [Star, Standby] {
        for (author, loss) in [(0, Restore(0)), (0, Rebuild(0)), (1, Restore(0)), (1, Rebuild(0))] {
            let [write, pause] = [Say(author, 1), Wait(30_000)];
            for order in [[write, pause, RestartBehind(0), pause], [RestartBehind(author), pause, write, pause]] {
                let steps = [&[Withdraw, Isolate(shape.sites() - 1)], &order[..], &[loss, Recover(0)]].concat();
                let plan = Plan { shape, steps };
                failures.extend(super::run(&plan, false).err().map(|failure| (plan, failure)));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:?}");
}

#[test]
fn recovery_keeps_the_times_that_a_slow_clock_has_not_reached() {
    let mut fleet = Fleet::new(Star);
    let time_on_hub = |fleet: &mut Fleet| fleet.messages(0).into_iter().find(|(_, it)| it.id.as_deref() == Some("m1"));
    fleet.perform(Say(0, 1));
    fleet.wait(5);
    let (written, _) = time_on_hub(&mut fleet).unwrap();
    fleet.perform(RestartBehind(0));
    fleet.perform(Restore(0));
    fleet.recover(0, true);
    fleet.wait(120);
    assert_eq!(time_on_hub(&mut fleet).unwrap().0, written);
}

#[test]
fn new_room_takes_what_the_destroyed_one_had_refused_for_its_route() {
    check(Candidates, &[Say(2, 5), Isolate(0), Wait(39_276), Say(1, 6), Heal(2), Wait(42_349), Destroy]);
}

#[test]
fn message_is_no_longer_missing_once_retention_would_delete_it() {
    let loss = [Isolate(2), Retain(1, 10), Say(0, 0), Wait(50_361), Mute(0, 1), Say(3, 2), Remove(0, 0), Restore(0)];
    let outage = [Cut(0, 3), Say(2, 10), Wait(697), Say(3, 11), Wait(400_000), Isolate(3), Say(3, 14), Wait(72_838)];
    check(Candidates, &[&loss[..], &outage, &[Say(0, 15)]].concat());
}

#[test]
fn audit_that_its_peering_has_left_unfinished_holds_up_no_later_comparison() {
    let losses = [Post(2, 0), Retain(0, 5), Say(1, 1), Restore(0), Say(0, 2), Restore(1), Wait(47_271), Say(2, 3)];
    let outage = [Say(1, 4), Say(1, 5), Wait(993), Isolate(2), Say(0, 6), Trim, Restart(0), Wait(400_000), Wait(691)];
    let chat = [Say(2, 7), Heal(0), Wait(512), Say(1, 8), Say(2, 9), Remove(1, 8), EditList(0), Wait(50_579)];
    let end = [Isolate(1), Say(0, 18), Wait(16_505), Wait(979), Wait(317), Trim, Say(2, 19), Say(1, 20), Mute(2, 1)];
    check(Equal(3), &[&losses[..], &outage, &chat, &end].concat());
}

#[test]
fn hub_reports_a_fetched_message_that_a_slow_clock_has_dated_into_a_withdrawal() {
    let outage = [Withdraw, Wait(400_000), RestartBehind(0), Mute(0, 3), Wait(400_000), Isolate(0)];
    check(Standby, &[&outage[..], &[RestartBehind(1), Say(1, 15), Wait(51_006), Restore(1)]].concat());
}

#[test]
fn new_store_shows_a_fetched_message_from_between_its_start_and_its_first_sync() {
    let mut fleet = Fleet::new(Equal(3));
    let start = [Say(0, 0), Wait(400_000), Isolate(2), Rebuild(2), Isolate(2), Say(2, 1), Wait(5000)];
    // Site 0 recovers the message, and so does not send it in sequence.
    let outage = [Say(1, 2), Wait(5000), Rebuild(0), Cut(0, 2), Wait(60_000)];
    for step in [&start[..], &outage].concat() {
        fleet.perform(step);
    }
    fleet.network.heal(0, 2);
    fleet.wait(100);
    let times_shown = |number| fleet.shown(2).into_iter().filter(|other| *other == number).count();
    assert_eq!([0, 2].map(times_shown), [1, 1]);
}

#[test]
fn restored_ship_with_a_slow_clock_misses_its_own_message_when_that_returns() {
    let detour = [Isolate(0), Say(2, 0), Wait(37_387), Heal(2)];
    check(Standby, &[&detour[..], &[Restore(2), RestartBehind(2), Wait(400_000)]].concat());
}

#[test]
fn restored_ship_leaves_the_standby_that_it_has_forgotten() {
    check(Standby, &[Cut(0, 3), Wait(14_138), Restart(0), Restore(3)]);
}

#[test]
fn release_returns_no_message_of_a_destroyed_room() {
    check(Candidates, &[Say(2, 11), Isolate(0), Destroy, Remove(1, 11), Interrupt(DeletedResource, 3012)]);
}
