//! The commands that stream stored records: `log` and `export`.

use std::fmt;

use anyhow::{Context, bail};
use serde::Deserialize;
use warren_admin::{Reply, Request, Service};
use warren_terminal::Escaped;

use crate::address::shown;
use crate::args::{ExportArgs, LogArgs};
use crate::call::Call;
use crate::console::Console;

pub async fn run(args: &LogArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let after = Some(args.after).filter(|after| *after > 0);
    let LogArgs { room, since, follow, search, .. } = args.clone();
    let request = match search {
        Some(text) => Request::Search { room, text, after, since, follow },
        None => Request::Log { room, after, since, follow },
    };
    let mut position = args.after;
    let result = for_each_record(Call::start(service, request), console, |record, console| {
        if args.is_json() && !args.follow {
            return console.json_text(record);
        }
        let entry: Entry = serde_json::from_str(record).context("the service sent an invalid log entry")?;
        position = entry.seq;
        if args.is_json() { console.json_text(record) } else { console.line(entry) }
    });
    let result = result.await;
    if !args.follow || console.is_output_closed() {
        return result;
    }
    let interrupted = format!("the log of {} was interrupted (--after {position} resumes it)", shown(&args.room));
    match result {
        Ok(()) => bail!("{interrupted}: the service ended the call"),
        Err(error) if position > args.after => Err(error.context(interrupted)),
        Err(error) => Err(error),
    }
}

pub async fn export(args: &ExportArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let call = Call::start(service, Request::Export { jid: args.jid.clone() });
    for_each_record(call, console, |record, console| console.json_text(record)).await
}

/// Prints records as they arrive, until the call ends or standard output is closed.
async fn for_each_record(
    mut call: Call<'_>,
    console: &mut Console,
    mut print: impl FnMut(&str, &mut Console) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    while !console.is_output_closed()
        && let Some(reply) = call.next(console).await?
    {
        if let Reply::Record(record) = reply {
            print(record.get(), console)?;
        }
    }
    Ok(())
}

/// The fields of a log record that its text form shows. `docs/reference/cli.md` describes the record.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Entry {
    seq: u64,
    at: String,
    origin: String,
    kind: String,
    nick: String,
    id: String,
    jid: Option<String>,
    ingress: Option<String>,
    body: Option<String>,
    new_nick: Option<String>,
    role: Option<String>,
    affiliation: Option<String>,
    cause: Option<String>,
    reason: Option<String>,
    moderated: Option<String>,
    retracted: bool,
    firing: Option<u64>,
    resolved: Option<u64>,
    marks: Vec<Mark>,
    paged: Option<String>,
    codes: Vec<u16>,
    unreadable: bool,
}

#[derive(Debug, Deserialize)]
struct Mark {
    kind: String,
    scope: String,
}

impl fmt::Display for Entry {
    /// Writes one line: sequence number, time, kind, nick, body, then the other fields as `name=value`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>6}  {}  {:<7}  {}", self.seq, self.at, self.kind, SingleLine(&self.nick))?;
        if let Some(new) = &self.new_nick {
            write!(f, " is now {}", SingleLine(new))?;
        }
        if let Some(body) = self.body.as_ref().or(self.paged.as_ref()) {
            write!(f, ": {}", SingleLine(body))?;
        }
        if let (None, Some(mark)) = (&self.body, self.marks.first()) {
            f.write_str(match mark.kind.as_str() {
                "acknowledged" => " has acknowledged an alert",
                "withdrawn" => " has withdrawn an acknowledgement",
                _ => " has closed an alert",
            })?;
        }
        f.write_str(" ")?;
        for (name, value) in [("role", &self.role), ("affiliation", &self.affiliation), ("cause", &self.cause)] {
            if let Some(value) = value {
                write!(f, " {name}={value}")?;
            }
        }
        for (name, count) in [("firing", self.firing), ("resolved", self.resolved)] {
            if let Some(count) = count {
                write!(f, " {name}={count}")?;
            }
        }
        for Mark { kind, scope } in &self.marks {
            write!(f, " {kind}={}", SingleLine(scope))?;
        }
        if let Some(id) = &self.moderated {
            write!(f, " takes-down={}", SingleLine(id))?;
        }
        if self.retracted {
            f.write_str(" retracted")?;
        }
        if let Some(reason) = &self.reason {
            write!(f, " reason={:?}", SingleLine(reason).to_string())?;
        }
        if !self.codes.is_empty() {
            write!(f, " codes={:?}", self.codes)?;
        }
        if let Some(jid) = &self.jid {
            write!(f, " jid={}", SingleLine(jid))?;
        }
        if let Some(ingress) = &self.ingress {
            write!(f, " ingress={}", SingleLine(ingress))?;
        }
        if self.origin != self.at {
            write!(f, " origin={}", self.origin)?;
        }
        write!(f, " id={}", SingleLine(&self.id))?;
        if self.unreadable {
            f.write_str(" (a later version wrote it)")?;
        }
        Ok(())
    }
}

/// Displays a user's text on one line. Backslashes are doubled, so that an escape sequence is unambiguous.
struct SingleLine<'a>(&'a str);

impl fmt::Display for SingleLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped(self.0.replace('\\', "\\\\")).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::Fixture;

    fn record(seq: u64, fields: &Value) -> Value {
        let mut record = json!({"seq": seq, "at": "2027-01-15T08:00:00.500Z", "origin": "2027-01-15T08:00:00Z",
            "kind": "message", "nick": "Alice", "id": "m7", "ingress": null});
        record.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        json!({"record": record})
    }

    #[tokio::test]
    async fn each_entry_is_one_line_of_text() {
        for (fields, expected) in [
            (
                json!({"body": "one\ntwo\\n \u{1b}[31m", "jid": "alice@wonderland.lit/phone"}),
                "Alice: one\\ntwo\\\\n \\u{1b}[31m  jid=alice@wonderland.lit/phone",
            ),
            (json!({"moderated": "m6", "reason": "Rude"}), "Alice  takes-down=m6 reason=\"Rude\""),
            (json!({"retracted": true, "field_of_a_later_release": 1}), "Alice  retracted"),
            (json!({"paged": "Paged Ann"}), "Alice: Paged Ann "),
            (json!({"firing": 3, "resolved": 1}), "Alice  firing=3 resolved=1"),
            (json!({"marks": [{"kind": "closed", "scope": "a1"}]}), "Alice has closed an alert  closed=a1"),
            (
                json!({"marks": [{"kind": "acknowledged", "scope": "a1"}]}),
                "Alice has acknowledged an alert  acknowledged=a1",
            ),
            (json!({"new_nick": "Al", "role": "visitor"}), "Alice is now Al  role=visitor"),
        ] {
            assert_eq!(
                Fixture::replying([record(7, &fields)]).run("log tea@rooms.lit").await.output,
                format!("     7  2027-01-15T08:00:00.500Z  message  {expected} origin=2027-01-15T08:00:00Z id=m7\n")
            );
        }
    }

    #[tokio::test]
    async fn json_records_pass_through_with_unknown_fields() {
        let reply = record(7, &json!({"field_of_a_later_release": 1}));
        for command in ["log tea@rooms.lit --format json", "log tea@rooms.lit -o json", "export tea@rooms.lit"] {
            let run = Fixture::replying([reply.clone()]).run(command).await;
            assert_eq!(run.output, format!("{}\n", reply["record"]), "{command}");
        }
    }

    #[tokio::test]
    async fn an_interrupted_follow_fails_and_names_the_position_to_resume_from() {
        let ending = || Fixture::replying([record(7, &json!({})), record(8, &json!({}))]);
        for fixture in [ending(), ending().then_failing("connection lost")] {
            let run = fixture.run("log tea@rooms.lit --follow").await;
            assert_eq!(run.output.lines().count(), 2);
            assert!(run.failure().contains("--after 8 resumes it"), "{run:?}");
        }
    }

    #[tokio::test]
    async fn a_truncated_export_fails() {
        let run =
            Fixture::replying([record(7, &json!({}))]).then_failing("connection lost").run("export a@b.lit").await;
        assert_eq!(run.failure(), "connection lost");
    }

    #[tokio::test]
    async fn a_closed_pipe_ends_the_command_successfully() {
        let fixture = Fixture::replying([record(7, &json!({}))]).then_failing("read too far").with_closed_output();
        let run = fixture.run("log tea@rooms.lit --follow --after 6 --since 2027-01-15T08:00Z").await;
        assert!(run.succeeded() && run.error.is_empty(), "{run:?}");
        let (room, since) = ("tea@rooms.lit".parse().unwrap(), "2027-01-15T08:00Z".parse().ok());
        assert_eq!(run.requests, [Request::Log { room, after: Some(6), since, follow: true }]);
    }
}
