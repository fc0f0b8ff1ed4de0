//! The commands that `muc-node dev --two-sites` reads from its standard input.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;

use super::link::{Link, SLOW_BITS_PER_SECOND, State};
use super::site::DevSite;

pub(super) const HELP: &str = "To try a bad link between the sites, type a command here and press Enter:

  cut       interrupt the link
  slow      limit it to the speed of a radio
  backlog   post 200 messages on the first site
  restore   return to full speed";

/// Within the burst that the default rate limit allows.
const BACKLOG_MESSAGES: usize = 200;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const FOREGROUND_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Executes commands until the input ends.
pub(super) fn run(link: &Link, site: &DevSite) {
    loop {
        // A background job that reads from its terminal is suspended.
        while tcgetpgrp(io::stdin()).is_ok_and(|group| group != getpgrp()) {
            thread::sleep(FOREGROUND_POLL_INTERVAL);
        }
        let mut line = Vec::new();
        let Ok(1..) = io::stdin().lock().read_until(b'\n', &mut line) else { return };
        match String::from_utf8_lossy(&line).trim() {
            "" => {}
            command => drop(writeln!(io::stdout(), "{}", execute(command, link, site))),
        }
    }
}

fn execute(command: &str, link: &Link, site: &DevSite) -> String {
    match command {
        "cut" => {
            link.set(State::Cut);
            "The link is cut. Messages wait on their site until you type slow or restore.".to_owned()
        }
        "slow" => {
            link.set(State::Slow);
            format!("The link carries {SLOW_BITS_PER_SECOND} bit/s. The sites take a few seconds to reconnect.")
        }
        "restore" => {
            link.set(State::Fast);
            "The link runs at full speed.".to_owned()
        }
        "backlog" => match post_backlog(site) {
            Ok(()) => format!("Posted {BACKLOG_MESSAGES} messages on {}.", site.domain()),
            Err(error) => format!("Cannot post in {}: {error:#}.", site.room()),
        },
        _ => format!("Unknown command {command:?}. Type cut, slow, backlog or restore."),
    }
}

/// Posts the messages as a guest.
fn post_backlog(site: &DevSite) -> anyhow::Result<()> {
    let socket = TcpStream::connect(site.xmpp_addr())?;
    socket.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    let mut tags = BufReader::new(&socket).split(b'>');
    let mut exchange = |request: &str, expected: &str| -> anyhow::Result<()> {
        (&socket).write_all(request.as_bytes())?;
        loop {
            let tag = String::from_utf8(tags.next().context("the site closed the connection")??)?;
            ensure!(!tag.starts_with("<error "), "the room must let a guest named Logbook join and write");
            if tag.contains(expected) {
                return Ok(());
            }
        }
    };
    let room = site.room();
    let header = format!(
        "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='{}' version='1.0'>",
        site.domain()
    );
    exchange(&header, "</stream:features")?;
    exchange("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='ANONYMOUS'>=</auth>", "<success")?;
    exchange(&header, "</stream:features")?;
    exchange("<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>", "</iq")?;
    let join = "<x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x>";
    exchange(&format!("<presence to='{room}/Logbook'>{join}</presence>"), "<subject")?;
    let message = |number: usize| {
        format!(
            "<message type='groupchat' to='{room}'><body>Routine report {number} of {BACKLOG_MESSAGES}: wind {} knots, \
             heading {} degrees, all quiet</body></message>",
            number * 7 % 40,
            number * 53 % 360
        )
    };
    let messages: Vec<_> = (1..=BACKLOG_MESSAGES).map(message).collect();
    exchange(&messages.concat(), &format!("report {BACKLOG_MESSAGES} of"))?;
    exchange("</stream:stream>", "</stream:stream")
}
