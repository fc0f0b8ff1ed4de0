//! The `title` and the `message` with which Grafana extends Alertmanager's notifications. Its users can template both.

use serde_json::Value;
use warren_node::admin::Post;

use super::markup;
use super::text::{cut, lines, one_line};

/// How the default templates start.
const DEFAULT_TITLES: [&str; 2] = ["[FIRING:", "[RESOLVED]"];
const DEFAULT_MESSAGES: [&str; 2] = ["**Firing**\n\nValue: ", "**Resolved**\n\nValue: "];
const DEFAULT_LAST_LINES: [&str; 6] = ["Annotations:", " - ", "Source: ", "Silence: ", "Dashboard: ", "Panel: "];
const MAX_NAMES: usize = 256;
/// Each alert of the notification gets a copy of this text.
const MAX_ADDRESSING_CHARS: usize = 256;

/// What a notification's own templates have produced.
pub(super) enum Template {
    /// The default message lists everything in no useful order, so the list of alerts replaces it.
    Title(String),
    Message(String),
}

impl Template {
    pub fn of(group: &Value) -> Self {
        let field = |name: &str| group[name].as_str().unwrap_or_default().trim();
        let plain = |text: &str| {
            markup::to_plain(&cut(text.chars().take(Post::MAX_TEXT_CHARS + 1).collect(), Post::MAX_TEXT_CHARS))
        };
        let (title, message) = (field("title"), field("message"));
        if !message.is_empty() && !is_default(message) {
            Self::Message(lines([plain(title), plain(message)]))
        } else if DEFAULT_TITLES.iter().any(|start| title.starts_with(start)) {
            Self::Title(String::new())
        } else {
            Self::Title(plain(title))
        }
    }
}

/// A template may append its own lines to the default message, which ends with an annotation or a link.
fn is_default(message: &str) -> bool {
    let last_line = message.lines().next_back().unwrap_or_default();
    DEFAULT_MESSAGES.iter().any(|start| message.starts_with(start))
        && DEFAULT_LAST_LINES.iter().any(|start| last_line.starts_with(start))
}

/// The `@names` that a template itself has written, which apply to all alerts. It also quotes those of single alerts.
pub(super) struct Names {
    text: String,
    words: Vec<String>,
}

impl Names {
    pub fn of_template(group: &Value) -> Self {
        let (Template::Title(text) | Template::Message(text)) = Template::of(group);
        let mut words = Vec::new();
        for word in marked_words(&text) {
            if words.len() < MAX_NAMES && !words.iter().any(|known| known == word) {
                words.push(word.to_owned());
            }
        }
        Self { text, words }
    }

    pub fn exclude_those_of(&mut self, alert: &Value) {
        let values = ["labels", "annotations"].into_iter().filter_map(|field| alert[field].as_object()).flatten();
        for quoted in values.filter_map(|(_, value)| value.as_str()).flat_map(marked_words) {
            self.words.retain(|word| word != quoted);
        }
    }

    /// The lines with the remaining names, without any other `@`. It is empty if they do not fit, because a page for
    /// everybody is safer than one for some of the names.
    pub fn into_addressing(self) -> String {
        let is_own = |word: &str| marked_words(word).any(|word| self.words.iter().any(|own| own == word));
        let unmark = |word: &str| if is_own(word) { word.to_owned() } else { word.replace('@', "") };
        let named = self.text.lines().filter(|line| is_own(line));
        let text = lines(named.map(|line| {
            one_line(&line.split_whitespace().map(unmark).collect::<Vec<_>>().join(" "), MAX_ADDRESSING_CHARS + 1)
        }));
        if text.chars().count() > MAX_ADDRESSING_CHARS { String::new() } else { text }
    }
}

/// The first word of each name, without the punctuation that a template may put after it.
fn marked_words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split('@').skip(1).filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric()).next());
    words.filter(|word| !word.is_empty())
}
