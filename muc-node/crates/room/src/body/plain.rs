//! Turns styled text into the plain text that a reader of the web client sees (`text/spans.ts`).

use icu_properties::props::{GeneralCategory, GeneralCategoryGroup};

use super::is_space;
use super::verbatim::{Block, MAX_SPAN_CHARS, before_closing_fence, blocks, category, code_span, enclosed};
use crate::search::{continues_word, is_word_by_itself};

const EMPHASIS_MARKERS: [&str; 6] = ["***", "**", "*", "~~", "~", "_"];
const LINK_STARTS: [&str; 5] = ["https://", "http://", "mailto:", "xmpp:", "www."];
const MAX_SHORT_CODE_BYTES: usize = 60;

/// Removes the markers of styles and code, and replaces the names of emoji. A quotation keeps its `>`.
pub(crate) fn without_markers(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let shown = blocks(&lines).map(|(block, lines)| match block {
        Block::Code => {
            let fenced = lines.join("\n");
            before_closing_fence(&fenced).unwrap_or(&fenced).trim_start_matches('`').trim_matches(is_space).to_owned()
        }
        Block::Text | Block::Quotation => lines.iter().map(|line| spans(line)).collect::<Vec<_>>().join("\n"),
    });
    shown.collect::<Vec<_>>().join("\n")
}

fn spans(line: &str) -> String {
    let mut shown = String::with_capacity(line.len());
    let mut at = 0;
    while let Some(next) = line[at..].chars().next() {
        let (before, rest) = line.split_at(at);
        let span = match next {
            '`' => code_span(before, rest).map(|(code, len)| (code.to_owned(), len)),
            '*' | '_' | '~' => emphasis(before, rest),
            '[' => label(before, rest),
            ':' => short_codes(before, rest),
            _ => link(before, rest),
        };
        if let Some((text, len)) = span {
            shown.push_str(&text);
            at += len;
        } else {
            shown.push(next);
            at += next.len_utf8();
        }
    }
    shown
}

fn is_in(group: GeneralCategoryGroup, c: char) -> bool {
    group.contains(category(c))
}

/// The punctuation of other scripts, which needs no space beside it.
fn is_wide_punctuation(c: char) -> bool {
    !c.is_ascii() && is_in(GeneralCategoryGroup::Punctuation, c)
}

fn is_symbol(c: char) -> bool {
    category(c) == GeneralCategory::OtherSymbol
}

fn is_unspaced_letter(c: char) -> bool {
    c.is_alphanumeric() && is_word_by_itself(c)
}

fn starts_link(text: &str) -> bool {
    LINK_STARTS.iter().any(|start| text.get(..start.len()).is_some_and(|it| it.eq_ignore_ascii_case(start)))
}

fn link(before: &str, rest: &str) -> Option<(String, usize)> {
    if before.ends_with(continues_word) || !starts_link(rest) {
        return None;
    }
    let len = rest.find(|c| is_space(c) || is_wide_punctuation(c) || "`\"<>".contains(c)).unwrap_or(rest.len());
    Some((rest[..len].to_owned(), len))
}

/// A pair of markers counts only around whole words, so `*.tmp,*.bak` keeps its asterisks.
fn emphasis(before: &str, rest: &str) -> Option<(String, usize)> {
    let marker = EMPHASIS_MARKERS.into_iter().find(|marker| rest.starts_with(marker))?;
    let is_double = marker.len() > 1;
    let is_word_start = before
        .chars()
        .next_back()
        .is_none_or(|c| is_space(c) || c == '(' || is_wide_punctuation(c) || is_double && is_unspaced_letter(c));
    if !is_word_start {
        return None;
    }
    let (inner, after) = enclosed(rest, marker)?;
    let is_currency = |c| category(c) == GeneralCategory::CurrencySymbol;
    let opens = |c| {
        "*_~`\"'([¿¡@#".contains(c)
            || is_currency(c)
            || matches!(category(c), GeneralCategory::InitialPunctuation | GeneralCategory::OpenPunctuation)
    };
    let closes = |c| "*_~`\"'()].%+#:;!? ".contains(c) || is_wide_punctuation(c);
    let has_words = inner.trim_start_matches(opens).starts_with(|c: char| c.is_alphanumeric() || is_symbol(c))
        && !inner.ends_with([' ', '('])
        && inner.trim_end_matches(closes).ends_with(|c: char| {
            c.is_alphanumeric() || is_in(GeneralCategoryGroup::Mark, c) || is_symbol(c) || is_currency(c)
        });
    let tail = after.strip_prefix("'s").or_else(|| after.strip_prefix("’s")).unwrap_or(after);
    let is_word_end = is_double && after.starts_with(is_unspaced_letter)
        || (tail.trim_start_matches([')', ']', '"', '\'', '.', ',', ':', ';', '!', '?']).chars().next())
            .is_none_or(|c| is_space(c) || is_wide_punctuation(c) || !c.is_ascii() && is_symbol(c));
    let len = rest.len() - after.len();
    if !has_words || !is_word_end || is_in_code(rest, len) {
        return None;
    }
    let shown = spans(inner);
    // A further marker at an edge suggests a pattern such as `*test_*`.
    let is_loose = shown.starts_with(['*', '_', '~']) || shown.ends_with(['*', '_', '~']);
    (!is_loose).then_some((shown, len))
}

/// Whether a span of code that starts before `offset` ends after it. Code binds more tightly than emphasis.
fn is_in_code(text: &str, offset: usize) -> bool {
    let mut at = 0;
    while let Some(tick) = text.get(at..offset).and_then(|rest| rest.find('`')) {
        at += tick;
        at += code_span(&text[..at], &text[at..]).map_or(1, |(_, len)| len);
    }
    at > offset
}

/// The address follows in its parentheses, so a label never hides the target.
fn label(before: &str, rest: &str) -> Option<(String, usize)> {
    let text = rest.strip_prefix('[')?;
    let (end, _) = text.char_indices().take(MAX_SPAN_CHARS + 1).find(|(_, c)| matches!(c, '[' | ']'))?;
    let has_target = text[end..].strip_prefix("](").is_some_and(starts_link);
    (end > 0 && has_target && !before.ends_with(continues_word)).then(|| (spans(&text[..end]) + " ", end + "[]".len()))
}

fn short_codes(before: &str, rest: &str) -> Option<(String, usize)> {
    if before.ends_with(|c| !is_space(c) && c != '(' && !is_unspaced_letter(c)) {
        return None;
    }
    let is_name = |name: &&str| {
        (1..=MAX_SHORT_CODE_BYTES).contains(&name.len())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+-".contains(&byte))
    };
    let mut shown = String::new();
    let mut len = 0;
    while let Some(name) = rest[len..].strip_prefix(':').and_then(|it| Some(it.split_once(':')?.0)).filter(is_name) {
        let code = &rest[len..len + name.len() + "::".len()];
        shown.push_str(emojis::get_by_shortcode(name).map_or(code, |emoji| emoji.as_str()));
        len += code.len();
    }
    (len > 0 && !rest[len..].starts_with(continues_word)).then_some((shown, len))
}
