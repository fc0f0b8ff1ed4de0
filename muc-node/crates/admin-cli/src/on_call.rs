//! The command `on-call`.

use warren_admin::{Request, Service};

use crate::address::shown;
use crate::args::OnCallArgs;
use crate::call::{Call, variant};
use crate::console::Console;

pub async fn run(args: &OnCallArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let room = args.room.clone();
    let request = if args.user.is_some() || args.nobody {
        Request::HandOver { room, user: args.user.clone() }
    } else {
        Request::OnCall { room }
    };
    let on_call = Call::start(service, request).one(console, variant!(OnCall)).await?;
    if args.output.is_json() {
        return console.json(&on_call);
    }
    let person = on_call.name.zip(on_call.address).map(|(name, address)| format!("{name} ({address})"));
    console.line(format_args!("{} is on call in {}.", person.as_deref().unwrap_or("Nobody"), shown(&args.room)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::Fixture;

    #[tokio::test]
    async fn only_a_user_or_nobody_changes_who_is_on_call() {
        let room = || "ops@rooms.lit".parse().unwrap();
        let tina = json!({"user": "tina", "name": "Tina\u{1b}", "address": "tina@lit"});
        for (arguments, request, reply, person) in [
            ("", Request::OnCall { room: room() }, &tina, "Tina\\u{1b} (tina@lit)"),
            (" tina", Request::HandOver { room: room(), user: Some("tina".into()) }, &tina, "Tina\\u{1b} (tina@lit)"),
            (" --nobody", Request::HandOver { room: room(), user: None }, &json!({}), "Nobody"),
        ] {
            let run =
                Fixture::replying([json!({"onCall": reply})]).run(&format!("on-call ops@rooms.lit{arguments}")).await;
            assert_eq!((run.output, run.requests), (format!("{person} is on call in ops@rooms.lit.\n"), vec![request]));
        }
    }
}
