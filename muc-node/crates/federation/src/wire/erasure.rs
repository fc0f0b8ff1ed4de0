//! The elements `<erase/>` and `<erased/>`.

use std::collections::BTreeMap;

use jid::{BareJid, DomainPart};
use serde::{Deserialize, Serialize};
use warren_model::UnixMs;
use warren_xmpp::{ChildRef, El, ns};

/// What is known about an erasure on one site, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SiteState {
    /// The site has refused, has kept some entries, or cannot be asked.
    Failed,
    /// The request is repeated until the site responds.
    Pending,
    /// The site has committed the erasure.
    Confirmed,
}

/// The state of each site, by the domain of its rooms.
pub type SiteStates = BTreeMap<Box<str>, SiteState>;

/// The size limit of the domains in one report. It fits 500 typical sites.
const MAX_REPORT_BYTES: usize = 16 << 10;

/// The attributes of `<erased/>`. The confirmed sites are last, so that a truncated report never looks complete.
const LISTS: [(&str, SiteState); 3] =
    [("pending", SiteState::Pending), ("failed", SiteState::Failed), ("confirmed", SiteState::Confirmed)];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EraseSignal {
    Request {
        user: BareJid,
        until: UnixMs,
        /// The user's occupant ids in the rooms that the request has passed, by which they have named a moderator.
        occupant_ids: Vec<Box<str>>,
    },
    Report {
        id: String,
        sites: SiteStates,
    },
}

impl EraseSignal {
    pub fn parse(element: &ChildRef<'_>) -> Option<Self> {
        if element.name == "erase" {
            let user = BareJid::new(&element.attr("jid")?).ok()?;
            let ids = element.attr("ids").unwrap_or_default();
            let mut bytes = 0;
            let occupant_ids =
                ids.split_ascii_whitespace().take_while(|id| fits(id, &mut bytes)).map(Box::from).collect();
            return Some(Self::Request { user, until: element.attr("until")?.parse().ok()?, occupant_ids });
        }
        let mut sites = SiteStates::new();
        let mut bytes = 0;
        for (name, state) in LISTS {
            let list = element.attr(name).unwrap_or_default();
            for site in list.split_ascii_whitespace().take_while(|site| fits(site, &mut bytes)) {
                sites.entry(DomainPart::new(site).ok()?.as_str().into()).or_insert(state);
            }
        }
        Some(Self::Report { id: element.attr("id")?.into_owned(), sites })
    }

    pub fn to_element(&self) -> El {
        match self {
            Self::Request { user, until, occupant_ids } => El::ns("erase", ns::WARREN_FMUC)
                .attr("jid", user.as_str())
                .attr("until", until.to_string())
                .attr("ids", occupant_ids.join(" ")),
            Self::Report { id, sites } => {
                let mut element = El::ns("erased", ns::WARREN_FMUC).attr("id", id);
                let mut bytes = 0;
                for (name, listed) in LISTS {
                    let list = sites.iter().filter(|(_, state)| **state == listed).map(|(site, _)| &**site);
                    let list: Vec<_> = list.take_while(|site| fits(site, &mut bytes)).collect();
                    if !list.is_empty() {
                        element = element.attr(name, list.join(" "));
                    }
                }
                element
            }
        }
    }
}

fn fits(site: &str, bytes: &mut usize) -> bool {
    *bytes += site.len() + 1;
    *bytes <= MAX_REPORT_BYTES
}
