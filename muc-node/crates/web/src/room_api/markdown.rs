//! Renders a timeline as CommonMark, in which no user's text becomes markup.

use jid::BareJid;
use jiff::Timestamp;
use warren_admin::Event;

/// What can start markup within a line, including GitHub's extensions. A user's text never starts a line.
const SPECIAL: [char; 12] = ['\\', '`', '*', '_', '[', ']', '<', '>', '&', '~', '|', '$'];
const MIN_FENCE_CHARS: usize = 3;

pub(super) fn render(
    room: &BareJid,
    from: Timestamp,
    to: Option<Timestamp>,
    events: &[Event],
    next: Option<&str>,
) -> String {
    let minute = |time: Timestamp| time.strftime("%Y-%m-%d %H:%M").to_string();
    let mut blocks = vec![
        format!("# Timeline of {}", inline(room.as_str())),
        format!("From {} to {}. Times are in UTC.", minute(from), to.map_or_else(|| "now".to_owned(), minute)),
    ];
    let day = |event: &Event| event.time.strftime("%Y-%m-%d").to_string();
    for of_day in events.chunk_by(|a, b| day(a) == day(b)) {
        blocks.push(format!("## {}", day(&of_day[0])));
        blocks.push(of_day.iter().map(item).collect::<Vec<_>>().join("\n"));
    }
    match next {
        Some(next) => blocks.push(format!("The timeline continues at <{next}>.")),
        None if events.is_empty() => blocks.push("The room has no events from this period.".to_owned()),
        None => {}
    }
    blocks.join("\n\n") + "\n"
}

fn item(event: &Event) -> String {
    let author = inline(event.author.as_deref().unwrap_or("Somebody"));
    // Only the room's own sentences are bold, so a message cannot imitate one.
    let lead = match event.kind.as_str() {
        "message" => format!("{author}:"),
        "correction" => format!("{author} (corrected):"),
        "topic" => format!("{author} set the topic:"),
        _ => format!("**{}**", label(&event.kind)),
    };
    let time = event.time.strftime("%H:%M:%S");
    let text = event.text.trim();
    if !text.contains('\n') {
        return format!("- {time} {lead} {}", inline(text));
    }
    let longest_run = text.split(|c| c != '`').map(str::len).max().unwrap_or_default();
    let fence = "`".repeat(MIN_FENCE_CHARS.max(longest_run + 1));
    let lines: Vec<_> =
        text.lines().map(|line| format!("  {}", line.chars().map(printable).collect::<String>())).collect();
    format!("- {time} {lead}\n  {fence}\n{}\n  {fence}", lines.join("\n"))
}

fn label(kind: &str) -> &'static str {
    match kind {
        "alert" => "Alert",
        "resolved" | "closed" => "End",
        "page" => "Page",
        "acknowledged" | "withdrawn" => "Response",
        "handOver" => "Hand-over",
        _ => "Notice",
    }
}

/// The output often goes to a terminal, and a carriage return would end a line.
fn printable(c: char) -> char {
    if c.is_control() && c != '\t' { char::REPLACEMENT_CHARACTER } else { c }
}

fn inline(text: &str) -> String {
    text.chars().flat_map(|c| SPECIAL.contains(&c).then_some('\\').into_iter().chain([printable(c)])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(author: &str, text: &str) -> String {
        item(&Event {
            time: Timestamp::UNIX_EPOCH,
            kind: "message".to_owned(),
            author: Some(author.to_owned()),
            text: text.to_owned(),
            alerts: Vec::new(),
            people: Vec::new(),
        })
    }

    #[test]
    fn markup_in_a_line_is_escaped() {
        assert_eq!(
            message("**Page**", "![x](https://a.lit/i) <img> &lt; `a` \\* ~b~ |\r# c\u{9b}"),
            "- 00:00:00 \\*\\*Page\\*\\*: !\\[x\\](https://a.lit/i) \\<img\\> \\&lt; \\`a\\` \\\\\\* \\~b\\~ \\|\u{fffd}# c\u{fffd}"
        );
    }

    #[test]
    fn several_lines_become_a_code_block_that_they_cannot_end() {
        assert_eq!(
            message("Ann", "one\r\n````\n\n- 00:00:01 **Page** x\r# y"),
            "- 00:00:00 Ann:\n  `````\n  one\n  ````\n  \n  - 00:00:01 **Page** x\u{fffd}# y\n  `````"
        );
    }
}
