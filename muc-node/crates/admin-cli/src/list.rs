//! The commands that print a list: `peers`, `rooms`, `occupants`, `delivery` and `bans`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use jiff::Timestamp;
use serde::Serialize;
use warren_admin::{Ban, Encoding, Occupant, Peering, PeeringState, Request, Room, RoomOrigin, Service, SiteDelivery};

use crate::address::shown;
use crate::args::{BansArgs, DeliveryArgs, OccupantsArgs, Output, OverviewArgs};
use crate::call::{Call, variant};
use crate::console::Console;
use crate::fleet;
use crate::table::Table;
use crate::units::{Age, BitRate, Bytes, counted};

pub async fn peers(
    OverviewArgs { all, output }: OverviewArgs,
    service: &dyn Service,
    console: &mut Console,
) -> anyhow::Result<()> {
    let mut peerings = Call::start(service, Request::Peers).all(console, variant!(Peering)).await?;
    if output.is_json() {
        return console.json(&peerings);
    }
    let mut status =
        Call::start(service, Request::Status).all(console, variant!(Status)).await?.pop().unwrap_or_default();
    // The status is sampled once a second, so it can be older than the peerings.
    for site in status.peers.iter_mut().filter(|site| site.is_untested()) {
        let of_site = peerings.iter().filter(|peering| peering.peer.domain().as_str() == site.domain);
        let states = of_site.map(|peering| peering.state);
        site.peerings = states.clone().count() as u64;
        site.joined = states.clone().filter(|state| *state == PeeringState::Joined).count() as u64;
        site.state = states.max().unwrap_or_default();
    }
    let now = Timestamp::now();
    if !all && status.peers.len() > fleet::MAX_LISTED_SITES {
        return fleet::print_sites(&status, true, now, console);
    }
    peerings.sort_by_key(fleet::urgency);
    let listed: Vec<_> = peerings.iter().filter(|peering| all || !peering.conversation).cloned().collect();
    let header = ["ROOM", "PEER", "DIRECTION", "STATE", "SINCE", "BACKLOG", "LAG", "SENT", "RECEIVED", "REASON"];
    let row = |peering: &Peering| {
        [
            peering.room.to_string(),
            peering.peer.to_string(),
            format!("{:?}", peering.direction),
            format!("{:?}", peering.state),
            or_dash(peering.since.map(|since| Age::between(since, now))),
            peering.backlog.to_string(),
            Age::from_millis(peering.lag_millis).to_string(),
            Bytes(peering.bytes_sent).to_string(),
            Bytes(peering.bytes_received).to_string(),
            peering.reason.clone(),
        ]
    };
    print(&listed, header, row, "no room has a peering at present", output, console)?;
    let unlisted = peerings.iter().filter(|peering| !all && peering.conversation);
    // A hub has two peerings for a conversation between two other sites.
    if let count @ 1.. = unlisted.map(|peering| &peering.room).collect::<BTreeSet<_>>().len() {
        console.line(format_args!("--all also lists {}.", counted(count, "private conversation")))?;
    }
    print_constrained_links(&peerings, console)?;
    if !status.peers.is_empty() {
        console.line("")?;
    }
    fleet::print_sites(&status, false, now, console)
}

/// Prints a second table if any of the peerings uses a constrained link.
fn print_constrained_links(peerings: &[Peering], console: &mut Console) -> anyhow::Result<()> {
    let links = peerings.iter().filter_map(|peering| Some((peering.peer.domain().as_str(), peering.link?)));
    let links: BTreeMap<_, _> = links.filter(|(_, link)| link.is_constrained).collect();
    if links.is_empty() {
        return Ok(());
    }
    let mut table = Table::new(["SITE", "ENCODING", "SENT", "RECEIVED", "ROUND-TRIP", "RATE"]);
    for (site, link) in links {
        table.push([
            site.to_owned(),
            or_dash(link.encoding.map(Encoding::name)),
            Bytes(link.bytes_sent).to_string(),
            Bytes(link.bytes_received).to_string(),
            or_dash(link.round_trip_millis.map(Age::from_millis)),
            or_dash(link.bits_per_second.map(BitRate)),
        ]);
    }
    console.line("")?;
    table.lines().try_for_each(|line| console.line(line))
}

pub async fn rooms(output: Output, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let rooms = Call::start(service, Request::Rooms).all(console, variant!(Room)).await?;
    let header = ["ROOM", "ORIGIN", "CREATOR", "LOCAL", "REMOTE", "NODE", "TITLE"];
    let row = |room: &Room| {
        let origin = match room.origin {
            _ if room.conversation => "conversation",
            RoomOrigin::Declared => "declared",
            RoomOrigin::UserCreated => "user-created",
            RoomOrigin::Undeclared => "undeclared",
            RoomOrigin::Copy if room.detached => "detached",
            RoomOrigin::Copy => "copy",
            RoomOrigin::Unknown => "unknown",
        };
        [
            room.room.to_string(),
            origin.to_owned(),
            or_dash(room.creator.as_ref()),
            room.local_occupants.to_string(),
            room.remote_occupants.to_string(),
            or_dash(room.node.as_ref()),
            room.title.clone(),
        ]
    };
    print(&rooms, header, row, "the service has no rooms", output, console)
}

pub async fn occupants(args: &OccupantsArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let request = Request::Occupants { room: args.room.clone() };
    let occupants = Call::start(service, request).all(console, variant!(Occupant)).await?;
    // The nickname is the last column, so that a user cannot choose a nickname that imitates further columns.
    let header = ["JID", "ROLE", "AFFILIATION", "VIA", "NICK"];
    let row = |occupant: &Occupant| {
        let mut users: Vec<_> = occupant.sessions.iter().map(|session| session.to_bare().to_string()).collect();
        users.dedup();
        [
            or_dash((!users.is_empty()).then(|| users.join(","))),
            occupant.role.clone(),
            occupant.affiliation.clone(),
            or_dash(occupant.via.as_ref()),
            occupant.nick.clone(),
        ]
    };
    print(&occupants, header, row, &format!("{} has no occupants", shown(&args.room)), args.output, console)
}

pub async fn delivery(args: &DeliveryArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let request = Request::Delivery { room: args.room.clone(), id: args.id.clone() };
    let delivery = Call::start(service, request).one(console, variant!(Delivery)).await?;
    if args.output.is_json() {
        return console.json(&delivery);
    }
    let row = |site: &SiteDelivery| {
        let wait = site.wait_seconds.map(|seconds| Age::from_millis(u64::from(seconds) * 1000));
        let file = site.file.as_ref().map_or_default(|file| format!(" (file: {file})"));
        [site.site.clone(), format!("{}{file}", site.state), or_dash(site.link.as_ref()), or_dash(wait)]
    };
    let if_empty = format!("the message is stored here, and no other site has joined {}", shown(&args.room));
    print(&delivery.sites, ["SITE", "STATE", "LINK", "WAIT"], row, &if_empty, args.output, console)?;
    if delivery.partial {
        console.note("further sites may not have reported yet: on a slow link, repeat the command in a minute")?;
    }
    Ok(())
}

pub async fn bans(args: &BansArgs, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let bans = Call::start(service, Request::Bans { room: args.room.clone() }).all(console, variant!(Ban)).await?;
    let row = |ban: &Ban| {
        let scope = ban.room.as_ref().map_or_else(|| "all rooms".to_owned(), ToString::to_string);
        [ban.user.to_string(), scope, ban.reason.clone().unwrap_or_default()]
    };
    let if_empty = match &args.room {
        Some(room) => format!("{} has no bans of its own", shown(room)),
        None => "there are no service-wide bans; --room ROOM lists the bans of a room".to_owned(),
    };
    print(&bans, ["JID", "SCOPE", "REASON"], row, &if_empty, args.output, console)
}

/// Prints `items` as a JSON array or as a table. Instead of an empty table, it prints `if_empty` on standard error.
pub fn print<T: Serialize, const N: usize>(
    items: &[T],
    header: [&str; N],
    row: impl Fn(&T) -> [String; N],
    if_empty: &str,
    output: Output,
    console: &mut Console,
) -> anyhow::Result<()> {
    if output.is_json() {
        return console.json(&items);
    }
    if items.is_empty() {
        return console.note(if_empty);
    }
    let mut table = Table::new(header);
    for item in items {
        table.push(row(item));
    }
    table.lines().try_for_each(|line| console.line(line))
}

pub fn or_dash(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::testing::Fixture;

    const HOSTILE: &str = "Tea\n\u{1b}[2J\u{9b}\u{202e}";

    fn room() -> Value {
        json!({"room": {"room": "tea@rooms.lit", "title": HOSTILE, "origin": "UserCreated", "creator": "a@lit",
            "localOccupants": 12, "remoteOccupants": 3}})
    }

    #[tokio::test]
    async fn a_table_escapes_user_text_and_remarks_go_to_standard_error() {
        let run = Fixture::replying([json!({"note": "node b did not respond"}), room()]).run("rooms").await;
        assert_eq!(
            run.output,
            "ROOM            ORIGIN         CREATOR   LOCAL   REMOTE   NODE   TITLE\n\
             tea@rooms.lit   user-created   a@lit     12      3        -      Tea\\n\\u{1b}[2J\\u{9b}\\u{202e}\n"
        );
        assert_eq!(run.error, "warren: node b did not respond\n");
    }

    #[tokio::test]
    async fn json_is_one_array_that_is_safe_to_display() {
        let run = Fixture::replying([room(), room()]).run("rooms -o json").await;
        assert!(run.output.chars().all(|c| matches!(c, '\n' | ' '..='~')), "{:?}", run.output);
        assert_eq!(run.json()[1]["title"], HOSTILE);
    }

    #[tokio::test]
    async fn an_empty_list_is_a_remark_or_an_empty_array() {
        for command in ["peers", "rooms", "bans", "alerts", "alerts tea@rooms.lit", "occupants tea@rooms.lit"] {
            let run = Fixture::replying([]).run(command).await;
            assert!(run.succeeded() && run.output.is_empty() && run.error.contains(" no "), "{run:?}");
            assert_eq!(Fixture::replying([]).run(&format!("{command} -o json")).await.json(), json!([]));
        }
    }

    #[tokio::test]
    async fn a_list_that_fails_midway_prints_no_partial_result() {
        let run = Fixture::replying([room()]).then_failing("connection lost").run("rooms -o json").await;
        assert_eq!((run.failure(), run.output.as_str()), ("connection lost".to_owned(), ""));
    }

    #[tokio::test]
    async fn peers_shows_the_state_backlog_lag_and_traffic() {
        let peering = json!({"peering": {"room": "a@here", "peer": "b@there", "direction": "Uplink",
            "state": "Unreachable", "reason": "timed out", "backlog": 7, "lagMillis": 61_000, "bytesSent": 2048,
            "bytesReceived": 10}});
        assert_eq!(
            Fixture::replying([peering]).run("peers").await.output,
            "ROOM     PEER      DIRECTION   STATE         SINCE   BACKLOG   LAG    SENT      RECEIVED   REASON\n\
             a@here   b@there   Uplink      Unreachable   -       7         1m1s   2.0 KiB   10 B       timed out\n"
        );
    }

    #[tokio::test]
    async fn peers_does_not_call_a_site_untested_that_has_just_joined() {
        let peering = json!({"peering": {"room": "a@here", "peer": "a@ship", "direction": "Uplink", "state": "Joined",
            "reason": "", "backlog": 0, "lagMillis": 0, "bytesSent": 10, "bytesReceived": 10}});
        let status = json!({"status": {"peers": [{"domain": "ship"}, {"domain": "office"}]}});
        let output = Fixture::replying([peering, status]).run("peers").await.output;
        assert!(output.contains("\nship     Connected ") && output.contains("\noffice   Untested "), "{output}");
        assert!(output.contains(" 1/1 "), "{output}");
    }

    #[tokio::test]
    async fn peers_counts_conversations_unless_asked_for_all() {
        let peering = |peer: &str| {
            json!({"peering": {"room": "dm~a@here", "peer": peer, "conversation": true, "direction": "Uplink",
                "state": "Joined", "reason": "", "backlog": 0, "lagMillis": 0, "bytesSent": 0, "bytesReceived": 0}})
        };
        let fixture = || Fixture::replying(["dm~a@ship", "dm~a@tug"].map(peering));
        assert_eq!(fixture().run("peers").await.output, "--all also lists 1 private conversation.\n");
        assert_eq!(fixture().run("peers --all").await.output.matches("Uplink").count(), 2);
    }

    #[tokio::test]
    async fn peers_lists_each_constrained_link_once() {
        let peering = |peer: &str, constrained: bool| {
            json!({"peering": {"room": "a@here", "peer": peer, "direction": "Uplink", "state": "Joined", "reason": "",
                "backlog": 0, "lagMillis": 0, "bytesSent": 0, "bytesReceived": 0,
                "link": {"encoding": "Compact", "constrained": constrained, "bytesSent": 2048, "bytesReceived": 10,
                    "roundTripMillis": 8200, "bitsPerSecond": 216}}})
        };
        let replies = [peering("a@ship", true), peering("b@ship", true), peering("a@office", false)];
        let output = Fixture::replying(replies).run("peers").await.output;
        assert_eq!(
            output.split_once("\n\n").unwrap().1,
            "SITE   ENCODING   SENT      RECEIVED   ROUND-TRIP   RATE\n\
             ship   compact    2.0 KiB   10 B       8s           216 bit/s\n"
        );
    }
}
