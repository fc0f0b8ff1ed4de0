//! The JSON of a notification for each kind of service. `None` stands for a test notification.

use serde_json::{Value, json};
use url::form_urlencoded;
use warren_model::NtfyConfig;
use warren_model::notification::{Notification, PagedAlert};

/// These limits keep a notification within the 4 KiB of both kinds of service.
const MAX_TEXT_BYTES: usize = 1500;
const MAX_NAME_BYTES: usize = 150;
const NTFY_DEFAULT_PRIORITY: u8 = 3;
const NTFY_MAX_PRIORITY: u8 = 5;

/// The web client's service worker composes the text, in the user's language.
pub(super) fn for_browser(notification: Option<&Notification>) -> Value {
    let Some(notification) = notification else { return json!({"test": true}) };
    if notification.is_expired_login() {
        return json!({"expired": true});
    }
    json!({
        "room": notification.room.as_str(),
        "id": notification.id,
        "name": shorten(&notification.room_name, MAX_NAME_BYTES),
        "author": shorten(&notification.author, MAX_NAME_BYTES),
        "text": shorten(&notification.text, MAX_TEXT_BYTES),
        "private": notification.is_private,
        "urgent": notification.is_urgent,
        "alert": notification.is_alert,
        "named": notification.names_recipient,
        "attempt": notification.attempt,
        "count": notification.count,
    })
}

/// Each attempt has its own id, because ntfy's Android app replaces a notification without ringing. A repeated
/// request for one attempt therefore rings once.
pub(super) fn sequence_id(alert: &PagedAlert, attempt: u8) -> String {
    format!("{}-{attempt}", alert.sequence)
}

/// The `actions` of a page. The app removes the notification only if the request succeeds.
pub(super) fn ntfy_button(url: &str) -> Value {
    json!([{"action": "http", "label": "Acknowledge", "url": url, "method": "POST", "clear": true}])
}

/// `chat_url` is the address of the web client.
pub(super) fn for_ntfy(notification: Option<&Notification>, config: &NtfyConfig, topic: &str, chat_url: &str) -> Value {
    let Some(notification) = notification else {
        // A phone has separate settings for each priority.
        return json!({
            "topic": topic,
            "title": "Test page",
            "message": "Pages reach this phone. Test once more with “Do not disturb” on.",
            "priority": NTFY_MAX_PRIORITY,
            "click": chat_url,
        });
    };
    if notification.is_expired_login() {
        if !notification.text.is_empty() {
            let title = "Log in to keep getting pages";
            return json!({"topic": topic, "title": title, "message": notification.text, "click": chat_url});
        }
        let message = "You get no more pages here, because your password or your access has changed. Log in, and turn \
                       ntfy on again on your account page.";
        return json!({"topic": topic, "title": "Notifications have ended", "message": message, "click": chat_url});
    }
    let fragment = form_urlencoded::Serializer::new(String::new())
        .append_pair("room", notification.room.as_str())
        .extend_pairs(notification.id.as_deref().map(|id| ("message", id)))
        .finish();
    let mut post = json!({
        "topic": topic,
        "title": ntfy_title(notification, config),
        "message": ntfy_message(notification, config),
        "priority": if notification.is_urgent { NTFY_MAX_PRIORITY } else { NTFY_DEFAULT_PRIORITY },
        "click": format!("{chat_url}#{fragment}"),
    });
    if let Some(alert) = &notification.alert {
        post["sequence_id"] = sequence_id(alert, notification.attempt).into();
    }
    post
}

/// A lock screen shows only the start of the title, so the alert's name comes first.
fn ntfy_title(notification: &Notification, config: &NtfyConfig) -> String {
    let room = shorten(&notification.room_name, MAX_NAME_BYTES);
    let mut title = match (notification.is_private, room.is_empty()) {
        (false, _) => room,
        (true, true) => "Private message".to_owned(),
        (true, false) => format!("Private message in {room}"),
    };
    if notification.is_urgent {
        title.insert_str(0, if notification.names_recipient { "Urgent for you: " } else { "Urgent: " });
    }
    let more = if notification.count > 1 { format!(", and {} more", notification.count - 1) } else { String::new() };
    match &notification.alert {
        Some(alert) if config.include_text && !alert.name.is_empty() => {
            title = format!("{}{more} · {title}", shorten(&alert.name, MAX_NAME_BYTES));
        }
        _ => title.push_str(&more),
    }
    if notification.attempt > 1 {
        title.push_str(" (reminder)");
    }
    title
}

/// An alert's name counts as its text, which the server may not be allowed to read.
fn ntfy_message(notification: &Notification, config: &NtfyConfig) -> String {
    let author = shorten(&notification.author, MAX_NAME_BYTES);
    let text = shorten(&notification.text, MAX_TEXT_BYTES);
    let shows_text = config.include_text && !text.is_empty();
    match (notification.is_alert, shows_text) {
        (true, true) => format!("{text}\nFrom {author}"),
        (true, false) => format!("An alert from {author} is firing. Tap to read it."),
        (false, true) => format!("{author}: {text}"),
        (false, false) => format!("From {author}"),
    }
}

fn shorten(text: &str, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        text.to_owned()
    } else {
        format!("{}…", &text[..text.floor_char_boundary(max_bytes)])
    }
}

#[cfg(test)]
pub(super) mod tests {
    use warren_model::notification::MAX_TEXT_CHARS;

    use super::*;
    use crate::push::encryption::MAX_PLAINTEXT_BYTES;

    pub fn notification() -> Notification {
        Notification {
            room: "ops@rooms.test".parse().unwrap(),
            room_name: "Operations".to_owned(),
            id: Some("a&b".into()),
            author: "Ann".to_owned(),
            text: "brake failed".to_owned(),
            is_private: false,
            is_urgent: false,
            is_alert: false,
            names_recipient: false,
            sender: None,
            is_anonymous: false,
            attempt: 1,
            count: 1,
            alert: None,
        }
    }

    #[test]
    fn ntfy_gets_the_text_only_if_allowed_and_the_highest_priority_only_if_urgent() {
        let post = |notification: Notification, include_text| {
            let config = NtfyConfig { url: String::new(), public_url: String::new(), token: None, include_text };
            for_ntfy(Some(&notification), &config, "t", "https://chat.test/chat")
        };
        let expected = json!({
            "topic": "t", "title": "Operations", "message": "From Ann", "priority": 3,
            "click": "https://chat.test/chat#room=ops%40rooms.test&message=a%26b",
        });
        assert_eq!(post(notification(), false), expected);
        let urgent = post(Notification { is_urgent: true, attempt: 2, count: 3, ..notification() }, true);
        assert_eq!(urgent["title"], "Urgent: Operations, and 2 more (reminder)");
        let named = post(Notification { is_urgent: true, names_recipient: true, ..notification() }, false);
        assert_eq!(named["title"], "Urgent for you: Operations");
        assert_eq!(urgent["message"], "Ann: brake failed");
        assert_eq!(urgent["priority"], 5);
    }

    #[test]
    fn page_for_alerts_says_what_happened_with_and_without_the_text() {
        let text = "DiskFull: /var is full".to_owned();
        let author = "Alertmanager · North".to_owned();
        let alert = Some(PagedAlert { name: "DiskFull".to_owned(), ..PagedAlert::default() });
        let page = Notification { is_urgent: true, is_alert: true, text, author, count: 83, alert, ..notification() };
        for (include_text, title, message) in [
            (true, "DiskFull, and 82 more · Urgent: Operations", "DiskFull: /var is full\nFrom Alertmanager · North"),
            (false, "Urgent: Operations, and 82 more", "An alert from Alertmanager · North is firing. Tap to read it."),
        ] {
            let config = NtfyConfig { url: String::new(), public_url: String::new(), token: None, include_text };
            let post = for_ntfy(Some(&page), &config, "t", "");
            assert_eq!(post["title"], title);
            assert_eq!(post["message"], message);
        }
        assert_eq!(for_browser(Some(&page))["alert"], true);
    }

    #[test]
    fn reminder_has_its_own_sequence_id_and_a_test_has_the_priority_of_a_page() {
        let config = NtfyConfig { url: String::new(), public_url: String::new(), token: None, include_text: false };
        let alert = Some(PagedAlert { sequence: "ab".to_owned(), ..PagedAlert::default() });
        let first = Notification { is_urgent: true, alert, ..notification() };
        let reminder = Notification { attempt: 2, ..first.clone() };
        let [first, reminder, test] = [Some(&first), Some(&reminder), None].map(|it| for_ntfy(it, &config, "t", ""));
        assert_eq!(first["sequence_id"], "ab-1");
        assert_eq!(reminder["sequence_id"], "ab-2");
        assert_eq!(test["priority"], first["priority"]);
    }

    #[test]
    fn notice_of_an_expired_login_omits_the_account() {
        let notice = Notification::expired_login("ann@example.test".parse().unwrap());
        assert_eq!(for_browser(Some(&notice)), json!({"expired": true}));
    }

    #[test]
    fn long_names_and_text_fit_into_one_push_message() {
        let notification = Notification {
            room: format!("{}@rooms.test", "a".repeat(1023)).parse().unwrap(),
            room_name: "\"".repeat(1000),
            author: "🚢".repeat(250),
            text: "🚢".repeat(MAX_TEXT_CHARS),
            ..notification()
        };
        assert!(for_browser(Some(&notification)).to_string().len() <= MAX_PLAINTEXT_BYTES);
    }
}
