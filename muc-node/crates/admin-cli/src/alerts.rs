//! The command `alerts`.

use jiff::Timestamp;
use warren_admin::{Alert, Request, Service};

use crate::address::shown;
use crate::args::AlertsArgs;
use crate::call::{Call, variant};
use crate::console::Console;
use crate::list::{or_dash, print};
use crate::units::Age;

/// The number of sites or people that one cell names.
const MAX_NAMES: usize = 3;

pub async fn run(args: &AlertsArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let call = Call::start(service, Request::Alerts { room: args.room.clone() });
    let alerts = call.all(console, variant!(Alert)).await?;
    let if_empty = match &args.room {
        Some(room) => format!("{} has no open alerts", shown(room)),
        None => "there are no open alerts".to_owned(),
    };
    let now = Timestamp::now();
    let header = ["ROOM", "STATE", "AGE", "LAST-HEARD", "SITE", "ACKNOWLEDGED-BY", "ALERT"];
    print(&alerts, header, |alert| row(alert, now), &if_empty, args.output, console)
}

fn row(alert: &Alert, now: Timestamp) -> [String; 7] {
    let age = |time: Option<Timestamp>| or_dash(time.map(|time| Age::between(time, now)));
    let mut text = alert.name.clone().unwrap_or_else(|| format!("Urgent message from {}", alert.author));
    if !text.is_empty() && !alert.summary.is_empty() {
        text.push_str(": ");
    }
    text.push_str(&alert.summary);
    [
        alert.room.to_string(),
        alert.state.clone(),
        age(alert.start),
        age(alert.last_heard),
        abridge(&alert.sites),
        abridge(&alert.acknowledged_by),
        text,
    ]
}

fn abridge(names: &[String]) -> String {
    let mut shown: Vec<_> = names.iter().take(MAX_NAMES).map(|name| if name.is_empty() { "?" } else { name }).collect();
    if names.len() > MAX_NAMES {
        shown.push("…");
    }
    or_dash((!shown.is_empty()).then(|| shown.join(",")))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::Fixture;

    fn alert(fields: &Value) -> Value {
        let mut alert = json!({"room": "ops@rooms.lit", "id": "00000000000000a1", "state": "paging", "critical": true,
            "name": "DiskFull", "summary": "db-1 is full", "author": "Alertmanager", "sites": ["east"],
            "start": null, "lastHeard": null, "paged": [], "acknowledgedBy": [], "message": null});
        alert.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        alert
    }

    #[test]
    fn row_has_the_ages_and_the_first_people_who_have_acknowledged() {
        let fields = json!({"state": "acknowledged", "start": "2027-01-15T06:30:00Z",
            "lastHeard": "2027-01-15T07:59:50Z", "sites": ["east", "west"], "acknowledgedBy": ["A", "", "C", "D"]});
        assert_eq!(
            row(&serde_json::from_value(alert(&fields)).unwrap(), "2027-01-15T08:00:00Z".parse().unwrap()),
            ["ops@rooms.lit", "acknowledged", "1h30m", "10s", "east,west", "A,?,C,…", "DiskFull: db-1 is full"]
        );
    }

    #[tokio::test]
    async fn table_escapes_user_text_and_json_keeps_it() {
        let alerts = [
            alert(&json!({"name": "Disk\u{1b}[2J", "summary": "one\ntwo"})),
            alert(&json!({"name": null, "summary": "", "author": "Ann"})),
        ];
        let fixture = || Fixture::replying(alerts.clone().map(|alert| json!({"alert": alert})));
        assert_eq!(
            fixture().run("alerts").await.output,
            "ROOM            STATE    AGE   LAST-HEARD   SITE   ACKNOWLEDGED-BY   ALERT\n\
             ops@rooms.lit   paging   -     -            east   -                 Disk\\u{1b}[2J: one\\ntwo\n\
             ops@rooms.lit   paging   -     -            east   -                 Urgent message from Ann\n"
        );
        assert_eq!(fixture().run("alerts -o json").await.json(), json!(alerts));
    }
}
