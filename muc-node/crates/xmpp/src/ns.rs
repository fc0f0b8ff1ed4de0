//! The XML namespaces that Warren uses, with their specifications.

use xmpp_parsers::ns as parsers;

/// The stanza namespace (RFC 6120 section 4.8.2). Internally, all stanzas use it, regardless of their stream's content
/// namespace.
pub const CLIENT: &str = parsers::JABBER_CLIENT;
/// Content namespace of server-to-server streams (RFC 6120 section 4.8.2).
pub const SERVER: &str = "jabber:server";
/// Content namespace of component streams (XEP-0114).
pub const COMPONENT: &str = parsers::COMPONENT_ACCEPT;
/// The content namespaces of the three kinds of stream. On a direct child of a stanza, each of them is treated as
/// [`CLIENT`].
pub const STANZA_NAMESPACES: [&str; 3] = [CLIENT, SERVER, COMPONENT];
/// Stream header, features and errors (RFC 6120 section 4.8.1).
pub const STREAMS: &str = parsers::STREAM;
/// Conditions of stanza errors (RFC 6120 section 8.3.3).
pub const STANZAS: &str = parsers::XMPP_STANZAS;
/// Conditions of stream errors (RFC 6120 section 4.9.3).
pub const STREAM_ERRORS: &str = parsers::XMPP_STREAMS;
/// STARTTLS (RFC 6120 section 5).
pub const TLS: &str = parsers::TLS;
/// SASL (RFC 6120 section 6).
pub const SASL: &str = parsers::SASL;
/// The prefix `xml`, as in `xml:lang` (Namespaces in XML 1.0 section 3).
pub const XML: &str = "http://www.w3.org/XML/1998/namespace";
/// The prefix `xmlns`, which no document may declare (Namespaces in XML 1.0 section 3).
pub const XMLNS: &str = "http://www.w3.org/2000/xmlns/";

/// Server dialback (XEP-0220).
pub const DIALBACK: &str = "jabber:server:dialback";
/// Stream feature of dialback (XEP-0220 section 2.4.2).
pub const DIALBACK_FEATURE: &str = "urn:xmpp:features:dialback";
/// Stream management (XEP-0198).
pub const STREAM_MANAGEMENT: &str = parsers::SM;
/// Stream limits advertisement (XEP-0478).
pub const STREAM_LIMITS: &str = parsers::STREAM_LIMITS;

/// Multi-user chat: the join element (XEP-0045 section 7.2).
pub const MUC: &str = parsers::MUC;
/// Occupant information, status codes and invitations (XEP-0045 section 7).
pub const MUC_USER: &str = parsers::MUC_USER;
/// Roles and affiliations (XEP-0045 sections 8 and 9).
pub const MUC_ADMIN: &str = "http://jabber.org/protocol/muc#admin";
/// Configuration and destruction (XEP-0045 section 10).
pub const MUC_OWNER: &str = "http://jabber.org/protocol/muc#owner";
/// Voice requests (XEP-0045 section 7.13).
pub const MUC_REQUEST: &str = "http://jabber.org/protocol/muc#request";
/// Registration with a room (XEP-0045 section 7.10).
pub const MUC_REGISTER: &str = "http://jabber.org/protocol/muc#register";
/// Form type of the configuration form (XEP-0045 section 15.5.3).
pub const MUC_ROOMCONFIG: &str = "http://jabber.org/protocol/muc#roomconfig";
/// Form type of the extended room information (XEP-0045 section 15.5.4).
pub const MUC_ROOMINFO: &str = "http://jabber.org/protocol/muc#roominfo";
/// Request for a unique room name (XEP-0307).
pub const MUC_UNIQUE: &str = "http://jabber.org/protocol/muc#unique";
/// Feature: the room itself responds to self-pings (XEP-0410 section 3.3).
pub const SELF_PING_OPT: &str = "http://jabber.org/protocol/muc#self-ping-optimization";
/// Feature: the room preserves the id of a reflected message (XEP-0045 section 18.4).
pub const STABLE_ID: &str = "http://jabber.org/protocol/muc#stable_id";
/// Federated MUC (XEP-0289).
pub const FMUC: &str = "http://isode.com/protocol/fmuc";
/// Warren's extensions of XEP-0289 between Warren sites.
pub const WARREN_FMUC: &str = "urn:warren:fmuc:0";
/// Private conversations between direct users.
pub const WARREN_CONVERSATIONS: &str = "urn:warren:conversations:0";
/// The search for accounts to invite.
pub const WARREN_PEOPLE: &str = "urn:warren:people:0";
/// A room's list of members, and presence on request.
pub const WARREN_MEMBERS: &str = "urn:warren:members:0";
/// The rate and the traffic of the links to other sites.
pub const WARREN_LINKS: &str = "urn:warren:links:0";
/// The sites that share a room, and their reachability.
pub const WARREN_SITES: &str = "urn:warren:sites:0";
/// Alerts, urgent messages and their acknowledgements.
pub const WARREN_ALERTS: &str = "urn:warren:alerts:0";
/// Replies (XEP-0461).
pub const REPLY: &str = "urn:xmpp:reply:0";
/// The numbers of unread messages and mentions in a room.
pub const WARREN_UNREAD: &str = "urn:warren:unread:0";
/// Archived messages in their present state.
pub const WARREN_STATE: &str = "urn:warren:state:0";
/// Warren's files, which travel with their room.
pub const WARREN_FILES: &str = "urn:warren:files:0";
/// Out of Band Data (XEP-0066).
pub const OOB: &str = "jabber:x:oob";
/// Fallback Indication (XEP-0428).
pub const FALLBACK: &str = "urn:xmpp:fallback:0";
/// XEP-0382: Spoiler messages.
pub const SPOILER: &str = "urn:xmpp:spoiler:0";
/// XEP-0393: Message Styling.
pub const STYLING: &str = "urn:xmpp:styling:0";
/// The disco#info field that lists the rooms on other sites that a room is shared with.
pub const SHARED_WITH: &str = "{urn:warren:fmuc:0}shared-with";
/// Fast reconnect (XEP-0311).
pub const PRESENCE_SESSION: &str = "urn:xmpp:presence-session:0";
/// Direct invitations (XEP-0249).
pub const CONFERENCE: &str = "jabber:x:conference";
/// Hats (XEP-0317).
pub const HATS: &str = "urn:xmpp:hats:0";
/// Affiliation versioning (XEP-0463).
pub const MUC_AFFILIATIONS_VERSIONING: &str = parsers::MAV;
/// Room activity indicators (XEP-0437).
pub const RAI: &str = "urn:xmpp:rai:0";
/// The disco#info field for a room's message rate (XEP-0502).
pub const MESSAGE_ACTIVITY: &str = "{urn:xmpp:muc-activity}message-activity";

/// Unique and stable stanza ids (XEP-0359).
pub const SID: &str = parsers::SID;
/// Anonymous unique occupant identifiers (XEP-0421).
pub const OCCUPANT_ID: &str = parsers::OID;
/// Delayed delivery (XEP-0203).
pub const DELAY: &str = parsers::DELAY;
/// Legacy delayed delivery (XEP-0091).
pub const LEGACY_DELAY: &str = "jabber:x:delay";
/// Ping (XEP-0199).
pub const PING: &str = parsers::PING;
/// Warren's multicast module for XMPP servers (see `integrations`), which copies one stanza to many recipients. A
/// server that has the module includes this namespace in its ping responses.
pub const MULTICAST: &str = "urn:warren:multicast:0";
/// Software version (XEP-0092).
pub const VERSION: &str = parsers::VERSION;
/// Entity time (XEP-0202).
pub const TIME: &str = parsers::TIME;
/// Last activity and uptime (XEP-0012).
pub const LAST: &str = "jabber:iq:last";
/// In-band registration (XEP-0077).
pub const REGISTER: &str = parsers::REGISTER;
/// Ad-hoc commands (XEP-0050).
pub const COMMANDS: &str = "http://jabber.org/protocol/commands";
/// Form type of the service administration commands (XEP-0133).
pub const ADMIN: &str = "http://jabber.org/protocol/admin";
/// The hash of an avatar in a presence (XEP-0153).
pub const VCARD_UPDATE: &str = "vcard-temp:x:update";
/// vCards and their avatars (XEP-0054).
pub const VCARD: &str = parsers::VCARD;
/// Publish-subscribe, which also carries user avatars (XEP-0060, XEP-0084).
pub const PUBSUB: &str = parsers::PUBSUB;
/// Service discovery: information (XEP-0030 section 3).
pub const DISCO_INFO: &str = parsers::DISCO_INFO;
/// Service discovery: items (XEP-0030 section 4).
pub const DISCO_ITEMS: &str = parsers::DISCO_ITEMS;
/// Data forms (XEP-0004).
pub const DATA_FORMS: &str = parsers::DATA_FORMS;
/// Data form validation (XEP-0122).
pub const VALIDATE: &str = parsers::XDATA_VALIDATE;
/// Result set management (XEP-0059).
pub const RSM: &str = parsers::RSM;
/// Extended stanza addressing (XEP-0033).
pub const ADDRESSES: &str = "http://jabber.org/protocol/address";
/// Contact addresses of a service (XEP-0157).
pub const SERVER_INFO: &str = parsers::SERVER_INFO;

/// Message archive management (XEP-0313).
pub const MAM: &str = parsers::MAM;
/// The extended archive queries of XEP-0313 section 4.1.5.
pub const MAM_EXTENDED: &str = "urn:xmpp:mam:2#extended";
/// Full-text search in an archive (XEP-0431).
pub const FULLTEXT: &str = "urn:xmpp:fulltext:0";
/// Stanza forwarding (XEP-0297).
pub const FORWARD: &str = parsers::FORWARD;
/// Carbons (XEP-0280): the element `private`.
pub const CARBONS: &str = parsers::CARBONS;
/// Stanza headers, such as `Urgency` (XEP-0131).
pub const SHIM: &str = "http://jabber.org/protocol/shim";
/// Processing hints (XEP-0334).
pub const HINTS: &str = "urn:xmpp:hints";
/// Chat state notifications (XEP-0085).
pub const CHAT_STATES: &str = parsers::CHATSTATES;
/// Delivery receipts (XEP-0184).
pub const RECEIPTS: &str = parsers::RECEIPTS;
/// Chat markers (XEP-0333).
pub const CHAT_MARKERS: &str = parsers::DISPLAYED_MARKERS;
/// Real-time text (XEP-0301).
pub const RTT: &str = parsers::RTT;
/// Last message correction (XEP-0308).
pub const CORRECT: &str = parsers::MESSAGE_CORRECT;
/// Reactions (XEP-0444).
pub const REACTIONS: &str = parsers::REACTIONS;
/// References, such as mentions (XEP-0372).
pub const REFERENCE: &str = "urn:xmpp:reference:0";
/// Mention notifications for users who are not in the room (XEP-0452).
pub const MENTIONS: &str = "urn:xmpp:mmn:0";
/// Message retraction (XEP-0424).
pub const RETRACT: &str = "urn:xmpp:message-retract:1";
/// Feature: retracted messages leave a tombstone in the archive (XEP-0424).
pub const RETRACT_TOMBSTONE: &str = "urn:xmpp:message-retract:1#tombstone";
/// Message retraction before version 0.4 of XEP-0424.
pub const RETRACT_0: &str = "urn:xmpp:message-retract:0";
/// Message moderation (XEP-0425).
pub const MODERATE: &str = "urn:xmpp:message-moderate:1";
/// Message moderation before version 0.3 of XEP-0425.
pub const MODERATE_0: &str = "urn:xmpp:message-moderate:0";
/// Message fastening (XEP-0422), which [`MODERATE_0`] builds on.
pub const FASTEN: &str = "urn:xmpp:fasten:0";
/// Last user interaction in presence (XEP-0319).
pub const IDLE: &str = parsers::IDLE;
