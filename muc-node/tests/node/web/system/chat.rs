//! The web client in Chromium.

use std::fs;
use std::path::Path;

use serde_json::json;
use warren_testkit::node::binary;
use warren_testkit::peers::Port;
use warren_testkit::real::ntfy::Ntfy;

use super::harness::{SCREENSHOTS, Script};

/// Defines a test for each story. A module is a file in `tests/browser/chat`, and a test's name is a phrase of the title.
macro_rules! stories {
    ($($file:ident { $($phrase:ident,)+ })+) => {
        const STORIES: &[(&str, &[&str])] = &[$((stringify!($file), &[$(stringify!($phrase)),+])),+];
        $(mod $file {
            $(#[tokio::test]
            async fn $phrase() {
                super::run_story("chat.mjs", 10, concat!(stringify!($file), "::", stringify!($phrase)), None).await;
            })+
        })+
    };
}

stories! {
    accounts {
        changes_the_password_and_the_avatar,
        unsent_text_outlasts_an_ended_login,
        login_page_deletes_cached_messages,
        logging_out_on_the_account_page_clears_the_browser,
        site_without_the_browser_cache_stores_nothing,
        never_shows_the_previous_cache,
        guest_link_opens_its_room_and_nothing_else,
    }
    alerts {
        alert_stays_in_the_inbox_until_it_is_acknowledged,
        card_shows_the_present_state,
        storm_is_acknowledged_at_once,
        person_outside_the_room_follows,
        acknowledgement_outlasts_an_outage,
        header_shows_who_is_on_call,
    }
    conversations {
        waits_in_the_room_list,
        block_stops_it_until_it_is_lifted,
        says_where_it_is_stored,
        messages_to_a_guest_are_marked_as_not_stored,
    }
    delivery {
        urgent_message_waits_during_an_outage,
        sender_sees_who_has_acknowledged,
    }
    drafts {
        with_the_keyboard_alone,
        on_a_phone,
    }
    economy {
        inbox_finds_a_mention,
        first_visit_takes_at_most_130_kb,
        return_visit_takes_at_most_1_5_kb_for_each_room,
        long_archive_shows_every_message_in_order,
        rejoining_a_crowded_room,
        stanza_costs_the_same,
    }
    equal_sites {
        unreachable_site_links_to_the_same_room_on_the_other,
    }
    everyday {
        message_box_formats_text,
        show_an_outage,
        double_click_uses_a_link_once,
    }
    files {
        files_reach_the_other_site,
        picture_opens_in_a_viewer,
        photograph_loses_its_location,
    }
    histories {
        random_histories_show_as_in_the_whole_log,
    }
    inbox {
        mention_stays_marked_on_every_device,
        inbox_lists_what_concerns_the_user,
    }
    logins {
        open_tab_outlasts_the_lifetime_of_a_login,
        administrator_learns_beforehand,
        lost_ntfy_topic_is_shown_until_it_is_set_up_again,
    }
    messages {
        code_fence_with_a_language_is_shown_as_code,
        reply_edit_delete_and_moderate_with_the_keyboard,
        link_opens_an_old_message_after_a_login,
        reaction_takes_one_click,
    }
    outages {
        each_message_is_under_its_author,
        history_that_arrives_with_an_invitation,
        killed_node_leaves_the_page_readable,
        reconnect_fetches_the_missed_messages,
    }
    people {
        people_are_listed_by_site,
        namesakes_are_told_apart,
        members_and_bans_take_a_user_name,
    }
    present_state {
        context_of_a_search_result_has_the_later_edits,
        edited_message_opens_its_original_place,
        second_reaction_to_an_old_message_keeps_the_first,
        reply_quotes_a_message_that_is_not_loaded,
        deletion_and_a_reaction_wait_for_the_link,
        edit_without_a_connection_shows_in_its_message,
        take_the_changes_of_an_absence,
    }
    push {
        push_reaches_the_service_worker,
        all_mentions_everyone,
        preferences_name_the_cause,
    }
    reading {
        neither_a_search_result_nor_a_jump,
        reader_who_stops_after_550,
        room_that_was_empty,
        count_survives_a_reload,
        unattended_tab,
    }
    removal {
        removed_from_a_private_room_stay_out,
        removal_that_cannot_last_says_why,
    }
    rooms {
        user_without_bookmarks_sees_the_rooms,
        announcement_appears_as_a_notice,
        private_room_admits_a_colleague,
        private_room_is_listed_only_for_its_members,
        member_finds_the_room_on_every_device,
        owner_sets_the_topic_and_a_password,
        user_reserves_a_name,
        room_without_an_archive_shows_its_join_history,
        ban_by_the_other_site_is_shown_with_its_reason,
        reports_an_unknown_invitee,
        slash_commands_manage_a_room,
        refusal_appears_in_its_room,
        owner_makes_a_room_private,
    }
    screens {
        no_screen_has_overlapping_controls,
        taps_open_a_room,
        languages_that_it_knows,
    }
    search {
        search_merges_rooms,
    }
    text {
        reader_copies_what_the_author_typed,
        keyboard_works_with_an_input_method,
        room_can_have_a_name_in_any_script,
        reaction_and_a_deletion_outlast_a_dead_connection,
        browser_that_cannot_run_the_client,
    }
    timeline {
        view_keeps_following,
        actions_leave_a_grouped_message_uncovered,
        arrow_keys_continue_from_a_search_result,
        busy_room_is_compact,
    }
    unread {
        unread_and_mention_marks_on_every_device,
        notifications_follow_the_highlight_words,
        only_a_mention_that_works_is_styled,
    }
    user_text {
        direction_overrides_have_no_effect,
    }
    versions {
        deleting_an_edit_deletes_the_first_version,
        moderating_an_edit_removes_the_first_version,
    }
    working_day {
        new_user_gets_through_a_working_day,
    }
}

/// The script starts its own sites, because it kills them and cuts their link.
async fn run_story(script: &str, port_count: usize, story: &str, ntfy: Option<String>) {
    let reserved: Vec<_> = (0..port_count).map(|_| Port::reserve().unwrap()).collect();
    let ports: Vec<_> = reserved.iter().map(Port::number).collect();
    let options = json!({
        "story": story,
        "binary": binary().unwrap(),
        "ports": ports,
        "screenshots": SCREENSHOTS,
        "ntfy": ntfy,
        "thorough": std::env::var_os("FULL_SIZE").is_some(),
    });
    let mut script = Script::start(script, &options);
    while let Some(line) = script.read().await {
        println!("{line}");
    }
    assert!(script.succeeded().await);
}

#[tokio::test]
async fn two_sams_are_distinct_on_three_paired_sites() {
    run_story("two-sams.mjs", 13, "two-sams", None).await;
}

#[tokio::test]
async fn alert_pages_the_person_on_call_in_a_browser_that_trusts_only_the_sites() {
    let ntfy = Ntfy::start().await.unwrap();
    run_story("on-call.mjs", 9, "on-call", Some(ntfy.url())).await;
}

#[test]
fn every_story_has_a_test() {
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/browser/chat")).unwrap() {
        let path = entry.unwrap().path();
        let module = path.file_stem().unwrap().to_str().unwrap().replace('-', "_");
        let tests = STORIES.iter().find(|(file, _)| *file == module).map_or(0, |(_, phrases)| phrases.len());
        let stories = fs::read_to_string(&path).unwrap().matches("\ntest(").count();
        assert_eq!(tests, stories, "list each story of {} in `stories!`", path.display());
    }
}
