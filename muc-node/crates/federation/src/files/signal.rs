//! The elements with which rooms transfer files. Parsing enforces the protocol's limits.

use std::str::FromStr;

use data_encoding::BASE64;
use warren_model::files::{Blob, FileHash, FileId, Manifest, Variant};
use warren_xmpp::broadcast::PeerClass;
use warren_xmpp::{ChildRef, El, ns};

pub(super) const MIN_PIECE_BYTES: usize = 256;
/// In Base64, such a piece fits in the smallest stanza limit that RFC 6120 allows.
pub(super) const MAX_PIECE_BYTES: usize = 6 << 10;
/// A block is one read for the sender and one write for the receiver, whose chat waits for that write.
pub(super) const MAX_BLOCK_BYTES: usize = 128 << 10;
pub(super) const MAX_BLOCK_PIECES: u8 = 64;

/// Previews and reduced versions are fetched regardless of the peer's size limit, so they have their own.
const MAX_PREVIEW_BYTES: u64 = 16 << 10;
const MAX_REDUCED_BYTES: u64 = 2 << 20;
const MAX_ORIGINAL_BYTES: u64 = 1 << 50;
const MAX_TEXT_BYTES: usize = 1024;

/// A sequence of responses that keeps its order on the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Preview,
    Bulk,
}

impl Lane {
    pub const ALL: [Self; 2] = [Self::Preview, Self::Bulk];

    pub fn of(variant: Variant) -> Self {
        if variant == Variant::Preview { Self::Preview } else { Self::Bulk }
    }

    pub fn class(self) -> PeerClass {
        match self {
            Self::Preview => PeerClass::Preview,
            Self::Bulk => PeerClass::File,
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Preview => "preview",
            Self::Bulk => "bulk",
        }
    }
}

/// Whether a user is waiting for a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Demand {
    /// The size limits of all links apply.
    Automatic,
    User,
    /// The user has only just asked, so a site that has given up tries again.
    Retry,
}

/// A request for a block, whose pieces are numbered from `number`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Get {
    pub number: u32,
    pub id: FileId,
    /// The manifest precedes the block, which is then a part of the preview.
    pub with_manifest: bool,
    pub variant: Variant,
    pub offset: u64,
    pub length: usize,
    pub piece_bytes: usize,
    pub demand: Demand,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Get(Get),
    Ping(u32, Lane),
}

impl Request {
    /// The lane of the response.
    pub fn lane(&self) -> Lane {
        match self {
            Self::Get(get) => Lane::of(get.variant),
            Self::Ping(_, lane) => *lane,
        }
    }
}

/// Why a peer sends no data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// The peer is still fetching the variant.
    Waiting,
    /// The peer fetches the variant only for a user.
    OnRequest,
    /// The peer has given up.
    Unavailable,
    /// The peer has no such file, or this room may not have it.
    Unknown,
}

impl Absence {
    fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::OnRequest => "on-request",
            Self::Unavailable => "unavailable",
            Self::Unknown => "unknown",
        }
    }

    fn parse(text: &str) -> Self {
        let known = [Self::Waiting, Self::OnRequest, Self::Unavailable];
        known.into_iter().find(|absence| absence.as_str() == text).unwrap_or(Self::Unknown)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    Manifest(Box<Manifest>),
    Data(Vec<u8>),
    Absent(Absence),
    Pong(Lane),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Signal {
    Request(Request),
    Response(u32, Response),
    /// A request that got [`Absence::Waiting`] is worth repeating.
    Ready(FileId),
    /// The sender has the whole file, so a transfer that has ended is worth another attempt.
    Complete(FileId),
    /// Confirms [`Self::Complete`].
    Noted(FileId),
}

impl Signal {
    pub(crate) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        match element.name {
            "ready" if attribute(element, "complete") == Some(true) => {
                return attribute(element, "id").map(Self::Complete);
            }
            "ready" => return attribute(element, "id").map(Self::Ready),
            "noted" => return attribute(element, "id").map(Self::Noted),
            _ => {}
        }
        let number = u32::from_str_radix(&element.attr("n")?, 16).ok()?;
        let lane = || Lane::ALL.into_iter().find(|lane| element.attr("lane").as_deref() == Some(lane.as_str()));
        let response = match element.name {
            "get" => return Some(Self::Request(Request::Get(parse_get(number, element)?))),
            "ping" => return Some(Self::Request(Request::Ping(number, lane()?))),
            "pong" => Response::Pong(lane()?),
            // An empty piece has the wrong length, so it counts as corrupt.
            "data" => Response::Data(BASE64.decode(element.text().as_bytes()).unwrap_or_default()),
            "absent" => Response::Absent(Absence::parse(&element.attr("reason")?)),
            "manifest" => parse_manifest(element).map_or(Response::Absent(Absence::Unavailable), Response::Manifest),
            _ => return None,
        };
        Some(Self::Response(number, response))
    }

    pub fn to_element(&self) -> El {
        match self {
            Self::Request(Request::Get(get)) => get_element(get),
            Self::Request(Request::Ping(n, lane)) => numbered("ping", *n).attr("lane", lane.as_str()),
            Self::Response(n, Response::Pong(lane)) => numbered("pong", *n).attr("lane", lane.as_str()),
            Self::Response(n, Response::Data(data)) => numbered("data", *n).raw(BASE64.encode(data).as_bytes()),
            Self::Response(n, Response::Absent(absence)) => numbered("absent", *n).attr("reason", absence.as_str()),
            Self::Response(n, Response::Manifest(manifest)) => manifest_element(*n, manifest),
            Self::Ready(id) => El::ns("ready", ns::WARREN_FILES).attr("id", id.to_string()),
            Self::Complete(id) => Self::Ready(*id).to_element().attr("complete", "true"),
            Self::Noted(id) => El::ns("noted", ns::WARREN_FILES).attr("id", id.to_string()),
        }
    }
}

fn attribute<T: FromStr>(element: &ChildRef<'_>, name: &str) -> Option<T> {
    element.attr(name)?.parse().ok()
}

fn numbered(name: &str, number: u32) -> El {
    El::ns(name, ns::WARREN_FILES).attr("n", format!("{number:08x}"))
}

fn parse_get(number: u32, element: &ChildRef<'_>) -> Option<Get> {
    let variant = element.attr("variant")?;
    let with_manifest = variant == "manifest";
    let get = Get {
        number,
        id: attribute(element, "id")?,
        with_manifest,
        variant: if with_manifest { Variant::Preview } else { Variant::parse(&variant)? },
        offset: attribute(element, "offset")?,
        length: attribute(element, "length")?,
        piece_bytes: attribute(element, "piece")?,
        demand: match element.attr("demand").as_deref() {
            None => Demand::Automatic,
            Some("retry") => Demand::Retry,
            Some(_) => Demand::User,
        },
    };
    let is_valid = (MIN_PIECE_BYTES..=MAX_PIECE_BYTES).contains(&get.piece_bytes)
        && (1..=MAX_BLOCK_BYTES.min(get.piece_bytes * usize::from(MAX_BLOCK_PIECES))).contains(&get.length)
        && get.offset <= MAX_ORIGINAL_BYTES;
    is_valid.then_some(get)
}

fn get_element(get: &Get) -> El {
    let demand = match get.demand {
        Demand::Automatic => None,
        Demand::User => Some("user"),
        Demand::Retry => Some("retry"),
    };
    numbered("get", get.number)
        .attr("id", get.id.to_string())
        .attr("variant", if get.with_manifest { "manifest" } else { get.variant.as_str() })
        .attr("offset", get.offset.to_string())
        .attr("length", get.length.to_string())
        .attr("piece", get.piece_bytes.to_string())
        .attr_opt("demand", demand)
}

fn parse_manifest(element: &ChildRef<'_>) -> Option<Box<Manifest>> {
    let children = element.children();
    let text = |name| element.attr(name).filter(|text| text.len() <= MAX_TEXT_BYTES).map(String::from);
    let blob = |variant: Variant, max_bytes| {
        let child = children.find(variant.as_str(), ns::WARREN_FILES)?;
        let blob = Blob { size: attribute(&child, "size")?, hash: attribute(&child, "hash")? };
        (blob.size <= max_bytes && (blob.size > 0 || blob.hash == FileHash::of(&[]))).then_some(blob)
    };
    Some(Box::new(Manifest {
        name: text("name")?,
        media_type: text("type")?,
        dimensions: attribute(element, "width").zip(attribute(element, "height")),
        preview: blob(Variant::Preview, MAX_PREVIEW_BYTES),
        reduced: blob(Variant::Reduced, MAX_REDUCED_BYTES),
        original: blob(Variant::Original, MAX_ORIGINAL_BYTES)?,
    }))
}

fn manifest_element(number: u32, manifest: &Manifest) -> El {
    let variants = Variant::ALL.into_iter().filter_map(|variant| {
        let blob = manifest.blob(variant)?;
        Some(El::new(variant.as_str()).attr("size", blob.size.to_string()).attr("hash", blob.hash.to_string()))
    });
    numbered("manifest", number)
        .attr("name", &manifest.name)
        .attr("type", &manifest.media_type)
        .attr_opt("width", manifest.dimensions.map(|(width, _)| width.to_string()))
        .attr_opt("height", manifest.dimensions.map(|(_, height)| height.to_string()))
        .children(variants)
}
