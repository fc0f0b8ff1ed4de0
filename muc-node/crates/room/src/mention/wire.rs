//! The `<mention/>` element, for clients and for peers.

use std::ops::Range;

use jid::BareJid;
use warren_federation::peers_for_user;
use warren_model::files::FileId;
use warren_xmpp::{El, ns};

use crate::attachment::{Offsets, local_offsets};
use crate::payload::{Mention, Message};
use crate::state::{DecodedRow, Occupants, RoomInfo, RoomView};

/// The children of `<fmuc/>`. The peer gets links to this site's copies of the files in `linked`.
pub(crate) fn for_peer(
    info: &RoomInfo,
    occupants: &Occupants,
    message: &Message,
    linked: &[FileId],
) -> impl Iterator<Item = El> {
    let offsets = local_offsets(info.site(), &message.content, linked);
    message.mentions.iter().flatten().map(move |mention| {
        // Peers get the address of every occupant, but an absent member may never have been shown to them.
        let may_reveal = |user: &&BareJid| {
            info.is_non_anonymous()
                || mention.by_address
                || occupants.of_account(user).next().is_some()
                || peers_for_user(info.policy(), user).next().is_some()
        };
        let element = element(mention)
            .attr_opt("jid", mention.user.as_ref().filter(may_reveal).map(|user| user.as_str()))
            .attr_opt("by", mention.by_address.then_some("jid"));
        with_range(element, &mention.range, &offsets)
    })
}

/// The children of a message for clients. An anonymous room never connects an address with an occupant id: it repeats
/// an address that the author wrote, without the range that would confirm it.
pub(crate) fn for_clients(view: RoomView<'_>, logged: &DecodedRow, message: &Message, mentions: &[Mention]) -> Vec<El> {
    if mentions.is_empty() {
        return Vec::new();
    }
    let info = view.info;
    let offsets = local_offsets(info.site(), &message.content, &message.files);
    let render = |mention: &Mention| {
        if mention.all {
            return Some(with_range(element(mention), &mention.range, &offsets));
        }
        let user = mention.user.as_ref()?;
        let shows_addresses = !info.is_anonymous(logged)
            && (mention.by_address || info.config().broadcast_roles().is_none() && !info.conceals_account(user));
        let element = if shows_addresses {
            element(mention).attr("jid", user.as_str())
        } else if mention.by_address {
            return Some(element(mention).attr("jid", user.as_str()));
        } else {
            element(mention).attr("id", occupant_id(view, user))
        };
        Some(with_range(element, &mention.range, &offsets))
    };
    mentions.iter().filter_map(render).collect()
}

/// The id by which the mentioned user's client recognises a mention, and other clients that user's acknowledgement.
fn occupant_id(view: RoomView<'_>, user: &BareJid) -> Box<str> {
    match view.occupants.of_account(user).max_by_key(|occupant| occupant.is_local()) {
        Some(occupant) if !view.info.site().is_home_user(user) => Box::from(&*occupant.occupant_id),
        _ => view.info.keys().occupant_id(user, peers_for_user(view.info.policy(), user).next().is_some()),
    }
}

fn element(mention: &Mention) -> El {
    El::ns("mention", ns::WARREN_FMUC)
        .attr_opt("all", mention.all.then_some("true"))
        .attr_opt("repeated", mention.repeated.then_some("true"))
}

fn with_range(element: El, range: &Range<usize>, offsets: &Offsets) -> El {
    if range.is_empty() {
        return element;
    }
    element.attr("begin", offsets.map(range.start).to_string()).attr("end", offsets.map(range.end).to_string())
}
