//! The commands that print a list: `peers`, `rooms`, `occupants`, `delivery` and `bans`.

use std::collections::BTreeMap;
use std::fmt::Display;

use jiff::Timestamp;
use serde::Serialize;
use warren_admin::{
    Authentication, Ban, Encoding, Occupant, Peering, Request, Room, RoomOrigin, Service, SiteDelivery,
};

use crate::address::shown;
use crate::args::{BansArgs, DeliveryArgs, OccupantsArgs, Output, OverviewArgs};
use crate::call::{Call, variant};
use crate::console::Console;
use crate::fleet;
use crate::status::state_name;
use crate::table::Table;
use crate::units::{Age, BitRate, Bytes};

pub async fn peers(
    OverviewArgs { all, output }: OverviewArgs,
    service: &dyn Service,
    console: &mut Console,
) -> anyhow::Result<()> {
    let mut peerings = Call::start(service, Request::Peers).all(console, variant!(Peering)).await?;
    let now = Timestamp::now();
    if !output.is_json() {
        peerings.sort_by_key(fleet::urgency);
        if !all && fleet::is_large(&peerings) {
            fleet::print_sites(&peerings, now, console)?;
            return print_authentication(all, &peerings, service, console).await;
        }
    }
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
    print(&peerings, header, row, "no room has a peering at present", output, console)?;
    if output.is_json() {
        return Ok(());
    }
    print_constrained_links(&peerings, console)?;
    print_authentication(all, &peerings, service, console).await
}

/// Shows how each declared peer has authenticated, including the peers without a peering. Many peers are only counted.
async fn print_authentication(
    all: bool,
    peerings: &[Peering],
    service: &dyn Service,
    console: &mut Console,
) -> anyhow::Result<()> {
    let status = Call::start(service, Request::Status).all(console, variant!(Status)).await?;
    let peers = status.iter().flat_map(|status| &status.peers);
    // The status is sampled once a second, so it can be older than the peerings.
    let has_responded = |site: &str| {
        peerings.iter().any(|peering| peering.bytes_received > 0 && peering.peer.domain().as_str() == site)
    };
    // In component mode, only the XMPP server knows the method.
    let peers: Vec<_> = peers
        .filter(|peer| if peer.is_untested() { !has_responded(&peer.domain) } else { peer.link.is_some() })
        .collect();
    if peers.is_empty() {
        return Ok(());
    }
    let is_summary = !all && peers.len() > fleet::MAX_LISTED_SITES;
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for peer in peers {
        let method = peer.link.and_then(|link| link.authentication);
        groups.entry((method, state_name(peer))).or_default().push(peer.domain.clone());
    }
    let mut table = Table::new(["SITE", "STATE", "AUTHENTICATION"]);
    for ((method, state), sites) in groups {
        let sites = if is_summary && sites.len() > 1 { vec![format!("({} sites)", sites.len())] } else { sites };
        for site in sites {
            table.push([site, state.clone(), or_dash(method.map(Authentication::name))]);
        }
    }
    console.line("")?;
    table.lines().try_for_each(|line| console.line(line))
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
        let file = site.file.as_ref().map(|file| format!(" (file: {file})")).unwrap_or_default();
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
        for command in ["peers", "rooms", "bans", "occupants tea@rooms.lit"] {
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
        assert_eq!(output.split_once("\n\n").unwrap().1, "SITE     STATE      AUTHENTICATION\noffice   Untested   -\n");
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
