//! Parses a request for the list of people, and renders one page of it.

use std::collections::{BTreeMap, BTreeSet};

use jid::{BareJid, Jid};
use warren_model::Affiliation;
use warren_model::people::Lookup;
use warren_xmpp::form::is_true;
use warren_xmpp::{ChildRef, El, ns};

use super::absent::{Absent, name_of};
use crate::feature::{admin, hats};
use crate::federation::presence::Listings;
use crate::search::fold_name;
use crate::state::{Occupant, RoomView};

const DEFAULT_PAGE_PEOPLE: usize = 50;
const MAX_PAGE_PEOPLE: usize = 100;
/// Keeps a page below the default size limit of a stanza.
const MAX_PAGE_BYTES: usize = 192 << 10;
/// The limit on a search, and on each text that a page copies from a presence.
const MAX_TEXT_BYTES: usize = 256;

pub(super) struct Request {
    pub watch: bool,
    max: usize,
    offset: usize,
    /// Folded.
    search: String,
    nicks: BTreeSet<String>,
    occupant_ids: BTreeSet<String>,
}

impl Request {
    pub(super) fn parse(element: &ChildRef<'_>) -> Result<Self, String> {
        let number = |name: &str, default: usize| {
            element.attr(name).map_or(Ok(default), |text| text.parse().map_err(|_| format!("{name} must be a number")))
        };
        let children = element.children();
        let search = element.attr("search").unwrap_or_default();
        if search.len() > MAX_TEXT_BYTES || children.iter().count() > MAX_PAGE_PEOPLE {
            return Err(format!(
                "search for at most {MAX_TEXT_BYTES} bytes, and name at most {MAX_PAGE_PEOPLE} people"
            ));
        }
        let texts = |name: &str| {
            children.iter().filter(|child| child.is(name, ns::WARREN_MEMBERS)).map(|child| child.text()).collect()
        };
        Ok(Self {
            watch: element.attr("watch").is_some_and(|value| is_true(&value)),
            max: number("max", DEFAULT_PAGE_PEOPLE)?.min(MAX_PAGE_PEOPLE),
            offset: number("offset", 0)?,
            search: fold_name(&search),
            nicks: texts("nick"),
            occupant_ids: texts("id"),
        })
    }

    /// Whether the work can grow with the size of the room.
    pub(super) fn may_scan(&self) -> bool {
        self.max > 0 && (self.nicks.is_empty() || !self.occupant_ids.is_empty())
    }
}

enum Person<'a> {
    Present(&'a Occupant),
    Absent(&'a BareJid, &'a str),
}

/// Lists the present people, and then the absent ones.
pub(super) fn render(
    view: RoomView<'_>,
    listings: &Listings,
    reader: &Occupant,
    absent: Option<&Absent>,
    request: &Request,
) -> El {
    let mut page = El::ns("members", ns::WARREN_MEMBERS)
        .attr("present", (view.occupants.visible_len() + usize::from(reader.hidden)).to_string())
        .attr("absent", absent.map_or(0, Absent::len).to_string());
    if request.max == 0 {
        return page;
    }
    let affiliation = view.affiliation(&reader.bare());
    let may_list = |listed| admin::may_list_affiliation(view.info, affiliation, reader.role, listed);
    let sees_present_accounts = view.info.sees_real_jids(reader.role);
    let sees_absent_account = |user: &BareJid| {
        may_list(Affiliation::Member)
            && (reader.role == warren_model::Role::Moderator || !view.info.conceals_account(user))
    };
    let site = view.info.site();
    let sees_names = site.is_account(&reader.sessions[0].jid);
    let has_text = |name: &str| fold_name(name).contains(&request.search);
    let account_matches = |user: &Jid| {
        user.node().is_some_and(|name| has_text(name.as_str()))
            || sees_names && matches!(site.people.person(&user.to_bare()), Lookup::Found(name) if has_text(name))
    };
    // A search ignores the accounts that the reader may not see, so that it cannot confirm a guess.
    let matches = |nick: &str, account: Option<&Jid>| {
        request.search.is_empty() || has_text(nick) || account.is_some_and(account_matches)
    };

    let is_lookup = !request.nicks.is_empty() || !request.occupant_ids.is_empty();
    let occupants: Box<dyn Iterator<Item = &Occupant>> =
        if is_lookup { Box::new(look_up(view, request).into_values()) } else { Box::new(view.occupants.sorted()) };
    let present = occupants
        .filter(|occupant| !occupant.hidden || occupant.nick == reader.nick)
        .filter(|occupant| matches(&occupant.nick, sees_present_accounts.then(|| &occupant.sessions[0].jid)))
        .map(Person::Present);
    let absent = if is_lookup { None } else { absent };
    let absent = absent.into_iter().flat_map(Absent::users).filter_map(|user| {
        let name = name_of(view, listings, user)?;
        matches(name, (!request.search.is_empty() && sees_absent_account(user)).then_some(&**user))
            .then_some(Person::Absent(user, name))
    });

    let mut bytes = 0;
    for (index, person) in present.chain(absent).skip(request.offset).enumerate() {
        let item = match person {
            Person::Present(occupant) => render_occupant(view, occupant)
                .attr_opt("jid", sees_present_accounts.then(|| occupant.bare().into_inner())),
            Person::Absent(user, name) => {
                let affiliation = view.affiliation(user);
                let peer = listings.remote(user).and_then(|listing| listing.peer.as_ref());
                let has_id = peer.is_some() || site.home_domains.contains(user.domain().as_str());
                El::new("member")
                    .attr("nick", name)
                    .attr_opt("id", has_id.then(|| String::from(view.info.keys().occupant_id_via(user, peer))))
                    .attr_opt("site", peer.map(|peer| peer.domain().as_str()))
                    .attr_opt("jid", sees_absent_account(user).then(|| user.as_str()))
                    .attr_opt("affiliation", may_list(affiliation).then(|| affiliation.as_str()))
            }
        };
        bytes += item.to_bytes().len();
        if index == request.max || bytes > MAX_PAGE_BYTES {
            return page.attr("more", "true");
        }
        page = page.child(item);
    }
    page
}

/// The occupants whom the request names, by nick.
fn look_up<'a>(view: RoomView<'a>, request: &Request) -> BTreeMap<&'a str, &'a Occupant> {
    let mut found: Vec<_> = request.nicks.iter().flat_map(|nick| view.occupants.confusable_with(nick)).collect();
    if !request.occupant_ids.is_empty() {
        found.extend(view.occupants.sorted().filter(|occupant| request.occupant_ids.contains(&*occupant.occupant_id)));
    }
    found.into_iter().map(|occupant| (&*occupant.nick, occupant)).collect()
}

fn render_occupant(view: RoomView<'_>, occupant: &Occupant) -> El {
    let shortened = |child: ChildRef<'_>| {
        let mut text = child.text();
        text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
        (!text.is_empty()).then_some(text)
    };
    let presence = &occupant.presence;
    let avatar = presence.find("x", ns::VCARD_UPDATE).map_or_default(|x| x.children());
    El::new("member")
        .attr("nick", &*occupant.nick)
        .attr("id", &*occupant.occupant_id)
        .attr("affiliation", view.affiliations.shown(occupant, view.info).as_str())
        .attr("role", occupant.role.as_str())
        .attr_opt("site", occupant.peer().map(|peer| peer.domain().as_str()))
        .attr_opt("show", presence.find("show", ns::CLIENT).and_then(shortened))
        .attr_opt("status", presence.find("status", ns::CLIENT).and_then(shortened))
        .attr_opt("avatar", avatar.find("photo", ns::VCARD_UPDATE).and_then(shortened))
        .children(hats::hats_of(view.info, &occupant.sessions[0].jid))
}
