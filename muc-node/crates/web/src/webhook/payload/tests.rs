use proptest::prelude::*;
use serde_json::{Value, json};
use warren_node::admin::Post;

use super::{Error, to_text};
use crate::headers;

mod notifications;

#[path = "../../../../../../tests/fuzz/web_check.rs"]
mod web_check;

const FORM: &str = "application/x-www-form-urlencoded";
const JSON: &str = "application/json";

#[track_caller]
fn text(content_type: &str, body: impl AsRef<[u8]>) -> String {
    to_text(content_type, body.as_ref()).unwrap()
}

#[track_caller]
fn assert_lines(message: &Value, expected: &[&str]) {
    assert_eq!(text(JSON, message.to_string()).lines().collect::<Vec<_>>(), expected);
}

#[test]
fn plain_text_is_not_mistaken_for_a_form_or_json() {
    for body in
        ["1+1 = 2%", "status=ok&took=2%20s", "blocks=12", "data=a & b", "see https://ci.example/?a=1&payload=2&text=3"]
    {
        assert_eq!(text(FORM, body), body);
    }
    assert_eq!(text("text/plain; charset=utf-8", "{a} :x:"), "{a} :x:");
}

#[test]
fn forms_are_decoded() {
    for (body, expected) in [
        (r#"{"text": "hi"}"#, "hi"),
        ("payload=%7B%22text%22%3A%22a+b%22%7D", "a b"),
        ("\r\ntext=a+b  \r\n", "a b"),
        ("channel=ops&payload=%7B%22text%22%3A%22a%26b%22%7D&token=x&", "a&b"),
        (r#"payload={"text": "disk 90% full"}"#, "disk 90% full"),
        ("text=as curl -d sends it&channel=ops", "as curl -d sends it"),
        ("payload_json=%7B%22content%22%3A%22hi%22%7D", "hi"),
        ("channel=ops&text=a+b&attachments=%5B%7B%22text%22%3A%22c%22%7D%5D", "a b\nc"),
    ] {
        assert_eq!(text(FORM, body), expected);
    }
    assert_eq!(text(JSON, r#"payload={"text": "hi"}"#), "hi");
}

#[test]
fn multipart_form_posts_its_message_or_else_its_fields() {
    let post = |fields: &[(&str, &str)]| {
        let part =
            |&(name, value)| format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
        text("multipart/form-data; boundary=b", fields.iter().map(part).collect::<Vec<_>>().concat() + "--b--\r\n")
    };
    assert_eq!(post(&[("channel", "ops"), ("payload", r#"{"text":"hi"}"#)]), "hi");
    assert_eq!(post(&[("channel", "ops"), ("text", "hi")]), "hi");
    assert_eq!(post(&[("job", "lint"), ("state", "failed")]), "job: lint\nstate: failed");
    // This exceeds the default limit of the multipart parser.
    assert_eq!(post(&[("log", &"x".repeat(3 << 20)), ("text", "hi")]), "hi");
    assert!(matches!(to_text("multipart/form-data; boundary=b", b"--b\r\n"), Err(Error::InvalidMultipart(_))));
}

#[test]
fn picture_beside_the_message_of_a_multipart_form_is_ignored() {
    let picture = b"--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n\x89PNG\r\n";
    let message = b"--b\r\nContent-Disposition: form-data; name=\"payload_json\"\r\n\r\n{\"content\":\"hi\"}\r\n";
    let post = |parts: &[&[u8]]| to_text("multipart/form-data; boundary=b", &parts.concat());
    assert_eq!(post(&[picture, message, b"--b--\r\n"]).unwrap(), "hi");
    assert_eq!(post(&[picture, b"--b--\r\n"]), Err(Error::NotText("UTF-8")));
}

#[test]
fn saved_file_gives_the_same_text_with_a_byte_order_mark_or_a_declared_charset() {
    for body in ["é\r\n1\r\n", "{\r\n\t\"text\": \"é\\n1\"\r\n}\r\n", "text=é%0A1\r\n", "text=%C3%A9%0A1"] {
        let marked = format!("\u{feff}{body}");
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [body.as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(text(FORM, bytes), "é\n1", "{bytes:?}");
        }
        assert_eq!(text(&format!("{FORM}; charset=utf-16le"), &little[2..]), "é\n1");
    }
    assert_eq!(text(&format!("{FORM}; charset=ISO-8859-1"), b"text=%E9\xe9"), "éé");
    assert_eq!(text("Text/Plain ;\tCharset=\"windows-1251\"", b"\xe4\xe0"), "да");
}

#[test]
fn control_characters_do_not_lose_the_message() {
    assert_eq!(text(FORM, "\x1b[1;31mfailed\x1b[0m\r\n1\r2\x07\n"), "failed\n1\n2\u{fffd}");
}

#[test]
fn malformed_body_is_refused_with_the_cause() {
    let cases: [(&str, &[u8], &str); 16] = [
        (FORM, b"caf\xe9", "not text in UTF-8"),
        (FORM, b"text=caf%E9", "not text in UTF-8"),
        (FORM, b"cut off \xe2\x82", "not text in UTF-8"),
        (FORM, b"h\0i\0", "not text in UTF-8"),
        ("text/plain; charset=cp437", b"hi", "charset cp437 is unknown"),
        ("json", b"hi", "Content-Type is invalid"),
        (JSON, b"hi", "JSON is invalid"),
        (JSON, b"{\"text\": \"two\nlines\"}", "control character"),
        (JSON, br#"{"text": "C:\dir"}"#, "invalid escape at line 1 column 14"),
        (JSON, br#"{"text": "hi",}"#, "trailing comma"),
        (FORM, b"text=hi&blocks=[{", "JSON is invalid"),
        (FORM, br#"payload={"text":"C++"}"#, "--data-urlencode"),
        (FORM, b"text=1 + 1", "--data-urlencode"),
        (FORM, b"text=R&D", "--data-urlencode"),
        (FORM, br#"payload={"text": "https://ci.example/?a=1&b=2"}"#, "JSON is invalid"),
        (JSON, br#"{"id": 7, "alerts": [], "priority": {"priority": "urgent"}}"#, "the message is empty"),
    ];
    for (content_type, body, cause) in cases {
        let error = to_text(content_type, body).unwrap_err().to_string();
        assert!(error.contains(cause), "{}: {error}", body.escape_ascii());
    }
}

#[test]
fn long_text_is_whole_or_refused() {
    let longest = "é".repeat(Post::MAX_TEXT_CHARS);
    assert_eq!(text("", &longest), longest);
    assert_eq!(to_text("", format!("{longest}é").as_bytes()), Err(Error::TooLong(Post::MAX_TEXT_CHARS + 1)));
}

#[test]
fn markup_becomes_plain_text() {
    for (markup, expected) in [
        ("<https://ci.example/1|Build> <http://a.example>", "Build (https://ci.example/1) http://a.example"),
        ("&amp;lt; 1 < 2 <b> <!-- c --> <é> <>", "&lt; 1 < 2 <b> <!-- c --> <é> <>"),
        ("<!here> <!channel|channel> <!subteam^S1|@sre> <@U1> <#C1|ops>", "@here @channel @sre @U1 #ops"),
        ("<mailto:ann@example.org|Ann> <!date^1392734382^{date}|18 February>", "Ann (ann@example.org) 18 February"),
        (
            "[[CI] #1](https://ci.example) ![plot](http://a.example) a[0](b)",
            "[CI] #1 (https://ci.example) plot (http://a.example) a[0](b)",
        ),
        ("**Down** ~~up~~ 2**8 **/*.rs `**a**` ** b **", "*Down* ~up~ 2**8 **/*.rs `**a**` ** b **"),
        ("### Disk **full**", "*Disk full*"),
        ("<t:1392734382:F> <t:x> <!date^0^{date}>", "2014-02-18 14:39:42 UTC <t:x> 1970-01-01 00:00:00 UTC"),
        (":chart_with_upwards_trend: :robot_face: fe80::cd:1", "📈 🤖 fe80::cd:1"),
        (":fire::x: at 10:15:00 arn:x:1 :custom:", "🔥❌ at 10:15:00 arn:x:1 :custom:"),
    ] {
        assert_lines(&json!({"text": markup, "username": "ignored"}), &[expected]);
    }
}

#[test]
fn colour_of_an_attachment_or_an_embed_becomes_a_mark() {
    for (colours, expected) in [
        (json!(["#e01e5a", "#FF0000", "D63232", "#f00", 16_711_680, "15158332"]), "🔴 a"),
        (json!(["#daa038", "#FFA500", "warning"]), "🟡 a"),
        (json!(["#2eb886", "#32CD32", "#36a64f", 65280]), "🟢 a"),
        (json!(["#439FE0", "#000000", "#808080", "é", -1, null]), "a"),
    ] {
        for colour in colours.as_array().unwrap() {
            assert_lines(&json!({"attachments": [{"color": colour, "text": "a"}]}), &[expected]);
            assert_lines(&json!({"embeds": [{"color": colour, "title": "a"}]}), &[expected]);
        }
    }
}

#[test]
fn both_encodings_of_uptime_kumas_webhook_post_its_message() {
    let event = json!({"heartbeat": {"status": 0}, "monitor": {"name": "Shop"}, "msg": "[Shop] [🔴 Down] timeout"});
    let form = format!("--b\r\nContent-Disposition: form-data; name=\"data\"\r\n\r\n{event}\r\n--b--\r\n");
    assert_eq!(text(JSON, event.to_string()), "[Shop] [🔴 Down] timeout");
    assert_eq!(text("multipart/form-data; boundary=b", form), "[Shop] [🔴 Down] timeout");
}

#[test]
fn every_part_of_an_attachment_arrives() {
    let attachment = json!({
        "fallback": "unused", "color": "danger", "pretext": "<!here>",
        "author_name": "kustomization/shop", "author_link": "https://a.example",
        "title": "Tests", "title_link": "https://t.example", "text": "Failed",
        "fields": [{"title": "depth", "value": 1200}, {"value": true}],
        "image_url": "https://i.example", "footer": "prod",
        "actions": [{"type": "button", "text": "Silence", "url": "https://s.example"}],
    });
    assert_lines(
        &json!({"text": "Report", "attachments": [attachment, {"fallback": "a chart"}]}),
        &[
            "Report",
            "@here",
            "🔴 kustomization/shop (https://a.example)",
            "Tests",
            "Failed",
            "depth: 1200",
            "true",
            "https://t.example",
            "https://i.example",
            "Silence (https://s.example)",
            "prod",
            "a chart",
        ],
    );
}

#[test]
fn blocks_replace_the_text_and_keep_their_words_and_urls() {
    let button = json!({"type": "button", "text": {"type": "plain_text", "text": "Open"}, "url": "https://b.example"});
    let blocks = json!([
        {"type": "header", "text": {"type": "plain_text", "text": "Deployed"}},
        {"type": "section", "text": {"text": "*shop*"}, "fields": [{"text": "v2"}], "accessory": button},
        {"type": "divider"},
        {"type": "markdown", "text": "[Notes](https://n.example)"},
        {"type": "actions", "elements": [button]},
        {"type": "image", "title": {"text": "Load"}, "alt_text": "A graph", "image_url": "https://i.example"},
        {"type": "context", "elements": [{"type": "mrkdwn", "text": "by Ann"}]},
        {"type": "table", "rows": [[{"type": "raw_text", "text": "pods"}, {"type": "raw_number", "value": 3}]]},
    ]);
    assert_lines(
        &json!({"text": "summary", "blocks": blocks}),
        &[
            "Deployed",
            "*shop*",
            "v2",
            "Open (https://b.example)",
            "Notes (https://n.example)",
            "Open (https://b.example)",
            "Load",
            "A graph (https://i.example)",
            "by Ann",
            "pods | 3",
        ],
    );
}

#[test]
fn rich_text_keeps_its_structure() {
    let words = |kind: &str, text: &str| json!({"type": kind, "elements": [{"type": "text", "text": text}]});
    let elements = json!([
        {"type": "rich_text_section", "elements": [
            {"type": "emoji", "name": "ship", "unicode": "1f6a2"},
            {"type": "text", "text": " "},
            {"type": "user", "user_id": "U1"},
            {"type": "text", "text": " &lt; "},
            {"type": "link", "text": "log", "url": "https://l.example"},
        ]},
        {"type": "rich_text_list", "style": "ordered", "offset": 1, "elements": [words("rich_text_section", "two")]},
        {"type": "rich_text_list", "style": "bullet", "indent": 1, "elements": [words("rich_text_section", "item")]},
        words("rich_text_quote", "a\nb"),
        words("rich_text_preformatted", "exit 1"),
    ]);
    assert_lines(
        &json!({"blocks": [{"type": "rich_text", "elements": elements}]}),
        &["🚢 @U1 &lt; log (https://l.example)", "2. two", "  - item", "> a", "> b", "```", "exit 1", "```"],
    );
}

#[test]
fn unknown_block_falls_back_to_the_text() {
    let blocks = json!([{"type": "hologram", "shape": "cube"}, {"type": "card", "title": {"text": "Build"}}]);
    assert_lines(&json!({"text": "summary", "blocks": blocks}), &["summary", "Build"]);
}

#[test]
fn formats_of_mattermost_grafana_flux_and_discord_arrive() {
    let mattermost = json!({"text": "Down", "priority": {"priority": "urgent"}, "props": {"card": "Details"}});
    assert_lines(&mattermost, &["[URGENT] Down", "Details"]);
    let grafana = json!({"title": "[FIRING:1] Load", "message": "Value: B=9", "alerts": [{"labels": {"a": "b"}}]});
    assert_lines(&grafana, &["[FIRING:1] Load", "Value: B=9"]);
    let flux = json!({
        "involvedObject": {"kind": "Kustomization", "namespace": "prod", "name": "shop"},
        "severity": "error", "reason": "BuildFailed", "message": "no such file", "metadata": {"revision": "main"},
    });
    assert_lines(&flux, &["[ERROR] Kustomization/prod/shop BuildFailed", "no such file", "revision: main"]);
    let embed = json!({"title": "Build", "url": "https://ci.example", "fields": [{"name": "State", "value": "ok"}]});
    assert_lines(&json!({"content": "Done", "embeds": [embed]}), &["Done", "Build", "https://ci.example", "State: ok"]);
}

#[test]
fn body_with_the_fields_of_several_formats_shows_each_text_once() {
    assert_lines(
        &json!({"title": "Build", "text": "Failed", "url": "https://ci.example"}),
        &["Build", "Failed", "https://ci.example"],
    );
    assert_lines(&json!({"text": "Failed", "content": "Failed", "embeds": [{"title": "Log"}]}), &["Failed", "Log"]);
    assert_lines(&json!({"content": "Failed", "attachments": [{"text": "Log"}]}), &["Failed", "Log"]);
    assert_lines(&json!({"text": "Failed", "metadata": {"event_type": "build"}, "severity": "x"}), &["Failed"]);
    let section = json!({"activityTitle": "Failed", "facts": [{"name": "Tests", "value": 3}]});
    assert_lines(&json!({"title": "Build", "sections": [section]}), &["Build", "Failed", "Tests: 3"]);
}

#[test]
fn webhooks_of_sentrys_integrations_show_the_issue() {
    let body = |action: &str, data: Value| json!({"action": action, "installation": {"uuid": "1"}, "data": data});
    let frames = vec![json!({"lineno": 1}); 30_000];
    let event = json!({
        "title": "TypeError: <a> is **null**", "message": "", "level": "error", "culprit": "cart.js",
        "environment": "prod", "web_url": "https://s.example/1", "url": "https://s.example/api", "exception": frames,
    });
    assert_lines(
        &body("triggered", json!({"event": event})),
        &["[ERROR] TypeError: <a> is **null**", "cart.js", "environment: prod", "https://s.example/1"],
    );
    let issue = json!({"title": "Timeout", "level": "warning", "permalink": "https://s.example/2"});
    assert_lines(&body("resolved", json!({"issue": issue})), &["[WARNING] resolved: Timeout", "https://s.example/2"]);
    let metric =
        json!({"description_title": "Critical: Errors", "description_text": "1000 events", "metric_alert": {}});
    assert_lines(&body("critical", metric), &["Critical: Errors", "1000 events"]);
}

#[test]
fn joined_parts_keep_their_code_blocks_and_quotations() {
    let code = "```\nexit 1\n```";
    let attachment = |attachment: Value| json!({"attachments": [attachment]});
    assert_lines(&json!({"text": "> Down", "priority": {"priority": "urgent"}}), &["[URGENT]", "> Down"]);
    assert_lines(&attachment(json!({"fields": [{"title": "Log", "value": code}]})), &["Log:", "```", "exit 1", "```"]);
    assert_lines(&attachment(json!({"fields": [{"title": "Load", "value": "> 5"}]})), &["Load: > 5"]);
    assert_lines(&attachment(json!({"text": "```\ncut off", "footer": "prod"})), &["```", "cut off", "```", "prod"]);
    assert_lines(&json!({"embeds": [{"color": 65280, "description": code}]}), &["🟢", "```", "exit 1", "```"]);
    let block = json!({"type": "section", "text": code, "url": "https://ci.example"});
    assert_lines(&json!({"blocks": [block]}), &["```", "exit 1", "```", "(https://ci.example)"]);
}

#[test]
fn fields_of_a_message_are_limited_and_other_fields_are_not() {
    let many = vec![0; 20_001];
    assert_lines(&json!({"text": "hi", "other": many}), &["hi"]);
    for body in [json!({"blocks": many}), json!({"text": "x".repeat(2 << 20)})] {
        assert_eq!(to_text(JSON, body.to_string().as_bytes()).err(), Some(Error::TooComplex));
    }
    let nested = json!({"blocks": {"$serde_json::private::RawValue": json!(many).to_string()}});
    assert!(matches!(to_text(JSON, nested.to_string().as_bytes()), Err(Error::InvalidJson(_))));
    let deep = format!(r#"{{"blocks":{}{}}}"#, "[".repeat(10_000), "]".repeat(10_000));
    assert!(matches!(to_text(JSON, deep.as_bytes()), Err(Error::InvalidJson(_))));
}

#[test]
fn what_alerts_have_in_common_is_shown_once() {
    let alert = |status, host| {
        json!({
            "status": status,
            "labels": {"alertname": "DiskFull", "severity": "page", "instance": host},
            "annotations": {"summary": "The disk\nis full", "description": format!("See {host}"), "runbook_url": "R"},
            "generatorURL": "https://prometheus.example.org",
        })
    };
    assert_lines(
        &json!({
            "alerts": [alert("resolved", "db1"), alert("firing", "db2")],
            "commonLabels": {"alertname": "DiskFull", "severity": "page"},
            "commonAnnotations": {"summary": "The disk\nis full", "runbook_url": "R"},
            "externalURL": "https://alerts.example.org",
        }),
        &[
            "[FIRING:1] DiskFull (severity=page)",
            "- The disk is full (instance=db2); See db2",
            "- resolved: The disk is full (instance=db1); See db1",
            "runbook_url: R",
            "https://prometheus.example.org",
            "https://alerts.example.org",
        ],
    );
}

#[test]
fn large_group_states_how_many_alerts_are_not_listed() {
    let long = "é".repeat(1000);
    let alerts = vec![json!({"labels": {"alertname": long}}); 50];
    let group = json!({"alerts": alerts, "truncatedAlerts": 2, "commonLabels": {"a": long}, "externalURL": long});
    let text = text(JSON, group.to_string());
    assert!(text.starts_with("[FIRING:50]") && text.contains("\n- and 42 more\n"), "{text}");
}

proptest! {
    #[test]
    fn any_input_passes_the_fuzz_checks(
        input in r#"(\{"text":"|\{"alerts":\[\{"labels":\{"a":"|payload=|--b\r\n)?([<>|&;,=é\[\]\\:\n\PC]|\\u0000|\\ud83d|<!date\^|\]\(http://|\x1b\[){0,40}("\}|"\}\}\]\})?"#
    ) {
        web_check::check(input.as_bytes());
    }
}
