//! Keeps the names in a notification's other alerts from narrowing a page.
//!
//! Each site and each client finds the addressees in the text, so the room removes the `@` from the other names.

use std::collections::BTreeSet;

use warren_xmpp::{Content, El};

use crate::command::{Alert, Post};
use crate::mention;

/// Returns the text of `post` without the `@` in the lines of alerts that are not in `paging`. If an alert in `paging`
/// mentions no user, it must page the whole room, so the lines of all alerts lose their `@`. That does not apply if a
/// line that all alerts share has a mention.
pub(in crate::feature) fn keep_names_of(paging: &[Alert], post: &Post) -> String {
    let line_at = |position: usize| post.text.chars().take(position).filter(|c| *c == '\n').count();
    let lines_of = |alerts: &[Alert]| alerts.iter().filter_map(|alert| alert.line).collect::<BTreeSet<_>>();
    let mut markers = mention::marker_positions(&Content::empty().with(El::new("body").text(&post.text)));
    let named_lines: BTreeSet<_> = markers.iter().copied().map(line_at).collect();
    let mut silenced_lines = lines_of(&post.alerts);
    let has_shared_name = !named_lines.is_subset(&silenced_lines);
    if has_shared_name || paging.iter().all(|alert| alert.line.is_some_and(|line| named_lines.contains(&line))) {
        silenced_lines = &silenced_lines - &lines_of(paging);
    }
    markers.retain(|position| silenced_lines.contains(&line_at(*position)));
    post.text.chars().enumerate().filter(|(position, _)| !markers.contains(position)).map(|(_, c)| c).collect()
}
