//! Finds code and quotations (XEP-0393). The rules are stricter than the XEP's, which would take `> 5` for a quotation.

use std::iter::repeat_n;

use icu_properties::CodePointMapData;
use icu_properties::props::GeneralCategory;

use super::{GAP, is_space};
use crate::search::continues_word;

const FENCE: &str = "```";
/// The longest text between two markers. It keeps the time linear for a line of unmatched ones.
pub(super) const MAX_SPAN_CHARS: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Block {
    Text,
    Code,
    Quotation,
}

/// Groups the lines of a text into blocks.
pub(super) fn blocks<'a>(mut lines: &'a [&'a str]) -> impl Iterator<Item = (Block, &'a [&'a str])> {
    std::iter::from_fn(move || {
        let (first, others) = lines.split_first()?;
        let (block, len) = if first.strip_prefix(FENCE).is_some_and(|rest| !rest.contains('`')) {
            let closing = others.iter().position(|line| before_closing_fence(line).is_some());
            let code = &others[..closing.map_or(others.len(), |at| at + 1)];
            let has_code = code.iter().any(|line| !before_closing_fence(line).unwrap_or(line).chars().all(is_space));
            (if has_code { Block::Code } else { Block::Text }, 1 + code.len())
        } else if is_quoted(first) {
            let len = lines.iter().take_while(|line| is_quoted(line)).count();
            (if lines[..len].iter().any(|line| is_clearly_quoted(line)) { Block::Quotation } else { Block::Text }, len)
        } else {
            (Block::Text, 1)
        };
        let (taken, rest) = lines.split_at(len);
        lines = rest;
        Some((block, taken))
    })
}

pub(super) fn before_closing_fence(line: &str) -> Option<&str> {
    line.trim_end_matches(is_space).strip_suffix(FENCE).filter(|code| !code.ends_with('`'))
}

fn is_quoted(line: &str) -> bool {
    let rest = line.trim_start_matches('>');
    rest.len() < line.len() && (rest.starts_with(' ') || matches!(rest, "" | "\r"))
}

/// One line of a quotation must have this form, which a comparison (`> 5`) and a prompt (`>>> x`) lack.
fn is_clearly_quoted(line: &str) -> bool {
    let is_operand = |c: char| "-=.".contains(c) || c.is_numeric() || category(c) == GeneralCategory::CurrencySymbol;
    line.strip_prefix("> ")
        .is_some_and(|rest| rest.trim_start_matches(' ').starts_with(|c| !is_space(c) && !is_operand(c)))
}

pub(super) fn category(c: char) -> GeneralCategory {
    CodePointMapData::<GeneralCategory>::new().get(c)
}

/// The code that starts at `rest` within a line, and its length with the backticks.
pub(super) fn code_span<'a>(before: &str, rest: &'a str) -> Option<(&'a str, usize)> {
    if !rest.starts_with('`') || before.ends_with(|c| continues_word(c) || "=\\`".contains(c)) {
        return None;
    }
    let ticks = &rest[..rest.len() - rest.trim_start_matches('`').len()];
    let (code, after) = enclosed(rest, ticks)?;
    let is_tight = !code.starts_with(is_space) && !code.ends_with(is_space);
    (ticks.len() <= FENCE.len() && is_tight && !after.starts_with('`')).then_some((code, rest.len() - after.len()))
}

/// The text between the `marker` at the start of `text` and its next occurrence, and the text after that.
pub(super) fn enclosed<'a>(text: &'a str, marker: &str) -> Option<(&'a str, &'a str)> {
    let text = text.strip_prefix(marker)?;
    let mut positions = text.char_indices().take_while(|(_, c)| !matches!(c, '\r' | '\u{2028}' | '\u{2029}'));
    let (end, _) = positions.by_ref().take(MAX_SPAN_CHARS + 1).find(|(at, _)| text[*at..].starts_with(marker))?;
    (end > 0).then(|| (&text[..end], &text[end + marker.len()..]))
}

/// Replaces each character of code and of quotations with a [`GAP`].
pub(super) fn mask(text: &str) -> String {
    let lines: Vec<&str> = text.split('\n').collect();
    let masked = blocks(&lines).map(|(block, lines)| match block {
        Block::Text => lines.iter().map(|line| mask_code_spans(line)).collect::<Vec<_>>().join("\n"),
        Block::Code | Block::Quotation => repeat_n(GAP, lines.join("\n").chars().count()).collect(),
    });
    masked.collect::<Vec<_>>().join("\n")
}

fn mask_code_spans(line: &str) -> String {
    let mut masked = String::with_capacity(line.len());
    let mut at = 0;
    while let Some(next) = line[at..].chars().next() {
        if let Some((_, len)) = code_span(&line[..at], &line[at..]) {
            masked.extend(line[at..at + len].chars().map(|_| GAP));
            at += len;
        } else {
            masked.push(next);
            at += next.len_utf8();
        }
    }
    masked
}
