//! Converts the relay's messages to and from the mesh protocol.

use std::time::Duration;

use warren_mesh::grpc::proto::peer_link::{self as proto, What};
use warren_model::{Bearer, DailyUsage};
use warren_node::LinkReport;
use warren_node::relay::{Buffer, Holding, Message, Priority, Rank};

pub(super) fn encode(message: Message) -> What {
    match message {
        Message::Query => What::Query(true),
        Message::Dialling => What::Dialling(true),
        Message::DialEnded { has_failed } => What::DialEnded(has_failed),
        Message::Holding(Holding { rank, dialled, write_bytes, report }) => What::Holding(proto::Holding {
            rank: rank.0,
            dialled,
            write_bytes: saturate(write_bytes),
            round_trip_millis: saturate(report.round_trip.as_millis()),
            pending_bytes: saturate(report.pending_bytes),
            receiving: report.receiving,
            moved: report.moved,
            bearer: report.bearer.map(|Bearer { is_slow, bits_per_second, is_lower_bound, quick_file_bytes }| {
                proto::Bearer { is_slow, bits_per_second, is_lower_bound, quick_file_bytes }
            }),
            bytes_today: report.usage.bytes,
            budget_bytes: report.usage.budget_bytes.unwrap_or(0),
            is_budget_spent: report.usage.is_spent,
            pauses_files: report.pauses_files,
        }),
        Message::Released { rank, is_clean, retry_after } => What::Released(proto::Released {
            rank: rank.0,
            clean: is_clean,
            retry_millis: saturate(retry_after.as_millis()),
        }),
        Message::Output(rank, Buffer { xml, priority, has_more }) => {
            let priority = match priority {
                Priority::File => proto::Priority::File,
                Priority::Ordered => proto::Priority::Ordered,
                Priority::Live => proto::Priority::Live,
                Priority::Urgent => proto::Priority::Urgent,
            };
            What::Output(proto::Output { rank: rank.0, xml, priority: priority.into(), has_more })
        }
        Message::Written(rank) => What::Written(rank.0),
        Message::FileWritten(rank) => What::FileWritten(rank.0),
        Message::Drained(rank) => What::Drained(rank.0),
    }
}

pub(super) fn decode(what: What) -> Message {
    match what {
        What::Query(_) => Message::Query,
        What::Dialling(_) => Message::Dialling,
        What::DialEnded(has_failed) => Message::DialEnded { has_failed },
        What::Holding(holding) => Message::Holding(Holding {
            rank: Rank(holding.rank),
            dialled: holding.dialled,
            write_bytes: holding.write_bytes as usize,
            report: LinkReport {
                compact: true,
                round_trip: Duration::from_millis(holding.round_trip_millis.into()),
                pending_bytes: holding.pending_bytes as usize,
                receiving: holding.receiving,
                moved: holding.moved,
                bearer: holding.bearer.map(
                    |proto::Bearer { is_slow, bits_per_second, is_lower_bound, quick_file_bytes }| Bearer {
                        is_slow,
                        bits_per_second,
                        is_lower_bound,
                        quick_file_bytes,
                    },
                ),
                usage: DailyUsage {
                    bytes: holding.bytes_today,
                    budget_bytes: (holding.budget_bytes > 0).then_some(holding.budget_bytes),
                    is_spent: holding.is_budget_spent,
                },
                pauses_files: holding.pauses_files,
            },
        }),
        What::Released(released) => Message::Released {
            rank: Rank(released.rank),
            is_clean: released.clean,
            retry_after: Duration::from_millis(released.retry_millis.into()),
        },
        What::Output(output) => {
            let priority = match output.priority() {
                proto::Priority::File => Priority::File,
                proto::Priority::Ordered => Priority::Ordered,
                proto::Priority::Live => Priority::Live,
                proto::Priority::Urgent => Priority::Urgent,
            };
            Message::Output(Rank(output.rank), Buffer { xml: output.xml, priority, has_more: output.has_more })
        }
        What::Written(rank) => Message::Written(Rank(rank)),
        What::FileWritten(rank) => Message::FileWritten(Rank(rank)),
        What::Drained(rank) => Message::Drained(Rank(rank)),
    }
}

fn saturate(value: impl TryInto<u32>) -> u32 {
    value.try_into().unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_nodes_learn_the_bearer_and_the_budget() {
        let bearer = Bearer { is_slow: true, bits_per_second: 2400, is_lower_bound: false, quick_file_bytes: 36_000 };
        let usage = DailyUsage { bytes: 3, budget_bytes: Some(2), is_spent: true };
        let report =
            LinkReport { compact: true, bearer: Some(bearer), usage, pauses_files: true, ..LinkReport::default() };
        let message = Message::Holding(Holding { rank: Rank(7), dialled: false, write_bytes: 400, report });
        assert_eq!(decode(encode(message.clone())), message);
    }

    #[test]
    fn each_message_has_the_form_that_earlier_releases_use() {
        let rank = Rank(7);
        let round_trip = Duration::from_secs(2);
        let report = LinkReport { compact: true, round_trip, pending_bytes: 30, moved: true, ..LinkReport::default() };
        let holding = proto::Holding {
            rank: 7,
            dialled: true,
            write_bytes: 400,
            round_trip_millis: 2000,
            pending_bytes: 30,
            moved: true,
            ..proto::Holding::default()
        };
        let output = |priority, number| {
            let buffer = Buffer { xml: "<a/>".into(), priority, has_more: true };
            let output = proto::Output { rank: 7, xml: "<a/>".into(), priority: number, has_more: true };
            (Message::Output(rank, buffer), What::Output(output))
        };
        for (message, what) in [
            (Message::Query, What::Query(true)),
            (Message::Dialling, What::Dialling(true)),
            (Message::DialEnded { has_failed: false }, What::DialEnded(false)),
            (Message::Holding(Holding { rank, dialled: true, write_bytes: 400, report }), What::Holding(holding)),
            (
                Message::Released { rank, is_clean: true, retry_after: Duration::from_secs(5) },
                What::Released(proto::Released { rank: 7, clean: true, retry_millis: 5000 }),
            ),
            output(Priority::File, -1),
            output(Priority::Ordered, 0),
            output(Priority::Live, 1),
            output(Priority::Urgent, 2),
            (Message::Written(rank), What::Written(7)),
            (Message::FileWritten(rank), What::FileWritten(7)),
            (Message::Drained(rank), What::Drained(7)),
        ] {
            assert_eq!(encode(message.clone()), what);
            assert_eq!(decode(what), message);
        }
    }
}
