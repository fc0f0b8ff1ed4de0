//! The `<pulse/>` element (`docs/internals/protocol-heartbeats.md`).

use std::time::Duration;

use warren_alerts::{Phase, Pulse, Watch};
use warren_model::UnixMs;
use warren_xmpp::ns::WARREN_ALERTS as NS;
use warren_xmpp::{ChildRef, Content, El, PresenceType, StanzaWriter, Template};

use crate::state::RoomInfo;

/// Identifies the error for a pulse too.
pub(super) const STANZA_ID: &str = "pulse";
const PHASES: [(&str, Phase); 2] = [("stopping", Phase::Stopping), ("absent", Phase::Absent)];

fn to_element(domain: &str, pulse: &Pulse) -> El {
    let phase = PHASES.iter().find(|(_, phase)| *phase == pulse.phase).map(|(name, _)| *name);
    let beats =
        pulse.beats.iter().map(|(name, at)| El::new("beat").attr("webhook", &**name).attr("at", at.0.to_string()));
    El::new("site")
        .attr("domain", domain)
        .attr("stamp", pulse.stamp.0.to_string())
        .attr_opt("phase", phase)
        .children(beats)
}

/// A new pulse of this room, with the newest one of each other site.
pub(super) fn write(info: &RoomInfo, watch: &mut Watch, now: Duration) -> Template {
    let element = El::ns("pulse", NS)
        .attr_opt("namespace", info.config().namespace())
        .child(to_element(&info.site().domain, watch.pulse(now)))
        .children(watch.others().map(|(domain, pulse)| to_element(domain, pulse)));
    StanzaWriter::new(PresenceType::Available).from(info.jid().as_str()).id(Some(STANZA_ID)).el(element).finish()
}

/// Each site's domain and pulse, without the malformed ones. `None` unless the sender's room is in `namespace`.
pub(super) fn read(content: &Content, namespace: Option<&str>) -> Option<Vec<(Box<str>, Pulse)>> {
    let element = content.find("pulse", NS).filter(|element| element.attr("namespace").as_deref() == namespace)?;
    let time = |element: &ChildRef<'_>, name: &str| element.attr(name)?.parse().ok().map(UnixMs);
    let beat = |beat: ChildRef<'_>| Some((Box::from(beat.attr("webhook")?), time(&beat, "at")?));
    let site = |site: ChildRef<'_>| {
        let phase = PHASES.iter().find(|(name, _)| site.attr("phase").as_deref() == Some(*name));
        let pulse = Pulse {
            stamp: time(&site, "stamp")?,
            phase: phase.map_or(Phase::Running, |(_, phase)| *phase),
            beats: site.children().iter().filter_map(beat).collect(),
        };
        Some((Box::from(site.attr("domain")?), pulse))
    };
    Some(element.children().iter().filter_map(site).collect())
}
