//! Tells a reader of the room which other sites share it, and whether each is reachable (`urn:warren:sites:0`).

use warren_xmpp::{El, IqType, ns};

use super::{Feature, Incoming, archive, people};
use crate::federation::status::site_states;
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[ns::WARREN_SITES], handle };

/// Keeps the result below the size limit of a stanza.
const MAX_LISTED_SITES: usize = 500;

/// Whether the list of sites can have an entry.
pub(super) fn has_other_sites(room: &Room) -> bool {
    room.info.policy().permitted_sites().next().is_some() || room.federation.peers().next().is_some()
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() || !incoming.is_iq(IqType::Get, "sites", ns::WARREN_SITES) {
        return false;
    }
    if archive::admit_reader(room, incoming) {
        let indirect = room.federation().status().poll_indirect_sites();
        let sites = site_states(room, &indirect.domains).into_iter().take(MAX_LISTED_SITES);
        // An account learns the names of all sites at once. A guest may know only those of its room.
        let is_guest = room.info.site().is_guest(&incoming.from);
        let sites = sites.map(|(domain, state)| {
            let list = if is_guest { room.info.site().people.sites.get(domain) } else { None };
            El::new("site")
                .attr("domain", domain)
                .attr("state", state.as_str())
                .attr_opt("name", list.and_then(|list| list.header.name.as_ref()))
                .attr_opt("users", list.map(|list| &list.header.users))
        });
        let unlisted = people::unlisted(room);
        let unlisted = (unlisted > 0).then(|| unlisted.to_string());
        let result = El::ns("sites", ns::WARREN_SITES)
            .attr_opt("unlisted", unlisted)
            .attr_opt("partial", indirect.is_partial.then_some("true"))
            .children(sites);
        room.outbox.send_result(&incoming.stanza.head, Some(result));
    }
    true
}
