//! Rewrites the markup of Slack, Mattermost and Discord that XMPP clients would show raw. Slack's emphasis, code and
//! quotes stay, because XEP-0393 writes them in nearly the same way.

use jiff::Timestamp;

use super::text::link;

/// The short codes that only Slack has. The others are those of GitHub.
const SLACK_EMOJI: &[(&str, &str)] = &[
    ("helmet_with_white_cross", "⛑️"),
    ("large_green_circle", "🟢"),
    ("large_orange_circle", "🟠"),
    ("large_yellow_circle", "🟡"),
    ("robot_face", "🤖"),
];

pub(super) fn to_plain(markup: &str) -> String {
    let text = replace_emoji(&replace_emphasis(&replace_markdown_links(&replace_references(markup))));
    text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")
}

pub(super) fn emoji(name: &str) -> Option<&'static str> {
    let of_slack = || SLACK_EMOJI.iter().find(|(code, _)| *code == name).map(|(_, emoji)| *emoji);
    emojis::get_by_shortcode(name).map(emojis::Emoji::as_str).or_else(of_slack)
}

/// Turns Markdown's `**bold**`, `~~deleted~~` and headings into XEP-0393, except in code.
fn replace_emphasis(markup: &str) -> String {
    let mut is_code_block = false;
    let convert = |line: &str| {
        is_code_block ^= line.matches("```").count() % 2 == 1;
        if is_code_block || line.contains("```") {
            return line.to_owned();
        }
        let level = line.bytes().take_while(|byte| *byte == b'#').count();
        if let Some(heading) = line[level..].strip_prefix(' ').filter(|_| (2..=6).contains(&level)) {
            return format!("*{}*", heading.replace("**", "").trim());
        }
        let spans = line.split('`').enumerate();
        let convert = |(index, span): (usize, &str)| {
            if index % 2 == 0 { halve_markers(&halve_markers(span, "**"), "~~") } else { span.to_owned() }
        };
        interleave(spans.map(convert), '`')
    };
    interleave(markup.split('\n').map(convert), '\n')
}

/// Unlike a slice's `join`, this needs no memory for each part.
fn interleave(parts: impl Iterator<Item = String>, separator: char) -> String {
    let joined = parts.reduce(|mut text, part| {
        text.push(separator);
        text + &part
    });
    joined.unwrap_or_default()
}

/// A pair of markers must enclose whole words, so that `2**8` and `**/*.rs` stay intact.
fn halve_markers(span: &str, marker: &str) -> String {
    let mut text = String::new();
    let mut rest = span;
    while let Some((before, after)) = rest.split_once(marker) {
        text.push_str(before);
        let is_edge = |c: char| !c.is_whitespace() && !"*/~".contains(c);
        match after.split_once(marker) {
            Some((inner, after))
                if !before.ends_with(char::is_alphanumeric)
                    && inner.starts_with(is_edge)
                    && inner.ends_with(is_edge) =>
            {
                text.extend([&marker[1..], inner, &marker[1..]]);
                rest = after;
            }
            _ => {
                text.push_str(marker);
                rest = after;
            }
        }
    }
    text + rest
}

/// The readers' time zones are unknown.
fn format_time(unix_seconds: &str) -> Option<String> {
    Some(Timestamp::from_second(unix_seconds.parse().ok()?).ok()?.strftime("%Y-%m-%d %H:%M:%S UTC").to_string())
}

/// Slack puts links, mentions and dates between angle brackets.
fn replace_references(markup: &str) -> String {
    let mut parts = markup.split('<');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once('>').and_then(|(inner, rest)| Some((reference(inner)?, rest))) {
            Some((plain, rest)) => text.extend([&plain, rest]),
            None => text.extend(["<", part]),
        }
    }
    text
}

/// Returns `None` if the brackets are ordinary text.
fn reference(inner: &str) -> Option<String> {
    let (target, label) = inner.split_once('|').unwrap_or((inner, ""));
    let named = |sigil: char, id: &str| {
        let name = if label.is_empty() { id } else { label.trim_start_matches(sigil) };
        Some(format!("{sigil}{name}"))
    };
    if let Some(date) = target.strip_prefix("!date^") {
        // The fields are the timestamp, the format and an optional URL. The label is the formatted date.
        let fields: Vec<_> = date.splitn(3, '^').collect();
        let time = if label.is_empty() { format_time(fields[0])? } else { label.to_owned() };
        return Some(link(&time, fields.get(2).unwrap_or(&"")));
    }
    // Discord's form of a date.
    if let Some(date) = target.strip_prefix("t:") {
        return format_time(date.split(':').next()?);
    }
    if let Some(address) = target.strip_prefix("mailto:").or(target.strip_prefix("tel:")) {
        return Some(link(label, address));
    }
    match target.split_at_checked(1)? {
        _ if is_url(target) => Some(link(label, target)),
        (_, id) if id.is_empty() || id.contains(' ') => None,
        ("@", user) => named('@', user),
        ("#", channel) => named('#', channel),
        ("!", all @ ("here" | "channel" | "everyone" | "group")) => named('@', all),
        ("!", group) => named('@', group.strip_prefix("subteam^")?),
        _ => None,
    }
}

fn is_url(text: &str) -> bool {
    let is_scheme = |scheme: &str| !scheme.is_empty() && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric());
    text.split_once("://").is_some_and(|(scheme, _)| is_scheme(scheme))
}

/// Turns `[label](URL)` and `![label](URL)` into `label (URL)`.
fn replace_markdown_links(markup: &str) -> String {
    let mut text = String::new();
    let mut rest = markup;
    while let Some((before, after)) = rest.split_once("](") {
        let has_url = after.starts_with("https://") || after.starts_with("http://");
        match label_start(before) {
            Some(at) if has_url => {
                let prefix = &before[..at];
                text.extend([prefix.strip_suffix('!').unwrap_or(prefix), &before[at + 1..], " ("]);
            }
            _ => text.extend([before, "]("]),
        }
        rest = after;
    }
    text + rest
}

/// The position of the last opening bracket that is not closed.
fn label_start(text: &str) -> Option<usize> {
    let mut depth = 0_usize;
    for (at, bracket) in text.rmatch_indices(['[', ']']) {
        match bracket {
            "[" if depth == 0 => return Some(at),
            "[" => depth -= 1,
            _ => depth += 1,
        }
    }
    None
}

/// A code must not follow a word or a colon directly, so that `arn:x:1` and `fe80::cd:1` stay intact.
fn replace_emoji(markup: &str) -> String {
    let mut text = String::new();
    let mut rest = markup;
    while let Some((before, after)) = rest.split_once(':') {
        text.push_str(before);
        match after.split_once(':').and_then(|(name, rest)| Some((emoji(name)?, rest))) {
            Some((emoji, after)) if !text.ends_with(|c: char| c.is_alphanumeric() || c == ':') => {
                text.push_str(emoji);
                rest = after;
            }
            _ => {
                text.push(':');
                rest = after;
            }
        }
    }
    text + rest
}
