//! The stanzas of the benchmark's users, with the elements that real clients add.

use std::fmt::Write as _;

use data_encoding::HEXLOWER;
use sha1::{Digest, Sha1};

/// The addresses and users of one site.
pub struct Cast {
    /// The domain of the users.
    pub home: &'static str,
    /// The domain of the rooms.
    pub service: &'static str,
    /// The localpart of the federated room.
    pub room: &'static str,
    /// The users' nicknames. No nickname occurs at two sites.
    pub nicks: [&'static str; 20],
}

/// The upstream site and the downstream sites.
#[rustfmt::skip]
pub const CASTS: [Cast; 3] = [
    Cast {
        home: "wonderland.lit",
        service: "rooms.wonderland.lit",
        room: "rabbithole",
        nicks: [
            "Alice", "Hatter", "Dormouse", "Duchess", "Gryphon", "Caterpillar", "Cheshire", "Dodo", "Lory", "Eaglet",
            "Bill", "Knave", "Dinah", "Turtle", "Rabbit", "Hare", "Pigeon", "Footman", "Cook", "Mouse",
        ],
    },
    Cast {
        home: "denmark.lit",
        service: "talk.denmark.lit",
        room: "elsinore",
        nicks: [
            "Hamlet", "Ophelia", "Horatio", "Gertrude", "Claudius", "Polonius", "Laertes", "Rosencrantz",
            "Guildenstern", "Osric", "Marcellus", "Barnardo", "Francisco", "Reynaldo", "Fortinbras", "Voltemand",
            "Cornelius", "Yorick", "Ghost", "Lucianus",
        ],
    },
    Cast {
        home: "verona.lit",
        service: "rooms.verona.lit",
        room: "tower",
        nicks: [
            "Romeo", "Juliet", "Mercutio", "Tybalt", "Benvolio", "Nurse", "Laurence", "Paris", "Escalus", "Capulet",
            "Montague", "Balthasar", "Sampson", "Gregory", "Abram", "Peter", "Rosaline", "John", "Anthony", "Potpan",
        ],
    },
];

/// The resource prefix, capabilities node and capabilities hash (XEP-0115) of each kind of client.
const CLIENTS: [(&str, &str, &str); 3] = [
    ("gajim", "https://gajim.org", "Fq0mYl7c1Zb4h9uXk2VtR8sWd3E="),
    ("dino", "https://dino.im", "p6JxN1aQe5yTg0LcH7vBz4rKm9U="),
    ("converse.js", "https://conversejs.org", "3wGiD8oSf2nAu6MjC1qYb5tXe7I="),
];

/// Sentences of about 50 bytes. They are not taken from the compact link's dictionary.
pub const SENTENCES: [&str; 10] = [
    "Generator two is running hot, shutting it down now",
    "ETA at the northern buoy is 14:35 if the fog lifts",
    "Who has the key to the storage container on deck 3?",
    "We are short of diesel, maybe 400 litres remaining",
    "Copy that. Sending the revised manifest after lunch",
    "Wind picked up to 32 knots, crane work is suspended",
    "The replacement pump arrived but the flange is wrong",
    "Medic says the ankle is sprained, nothing is broken",
    "Shall we postpone the survey until Thursday morning?",
    "Antenna realigned, signal is much cleaner on our end",
];

pub const URGENT_HEADER: &str =
    "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";

/// The kind of text in a message.
#[derive(Clone, Copy)]
pub enum Text {
    /// An English sentence.
    Prose,
    /// The same, marked as urgent.
    Urgent,
    /// Random printable characters, which compression cannot shorten.
    Random,
}

/// A chat message.
pub struct Message {
    pub stanza: String,
    /// The UUID that is both the `id` and the `origin-id`.
    pub id: String,
    pub text_bytes: usize,
}

impl Cast {
    /// The join presence of one user, with capabilities and the hash of an avatar.
    pub fn join(&self, user: usize) -> String {
        let (_, node, version) = CLIENTS[user % CLIENTS.len()];
        let (nick, avatar) = (self.nicks[user], HEXLOWER.encode(&self.noise("avatar", user)));
        format!(
            "<presence from='{}' to='{}@{}/{nick}' id='{}'><x xmlns='http://jabber.org/protocol/muc'/>\
             <c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='{node}' ver='{version}'/>\
             <x xmlns='vcard-temp:x:update'><photo>{avatar}</photo></x></presence>",
            self.jid(user),
            self.room,
            self.service,
            self.uuid("join", user),
        )
    }

    /// The message with this `number`, from one user.
    pub fn message(&self, user: usize, number: usize, text: Text) -> Message {
        let id = self.uuid("message", number);
        let body = match text {
            Text::Prose | Text::Urgent => SENTENCES[number % SENTENCES.len()].to_owned(),
            Text::Random => {
                let alphabet: Vec<char> = ('!'..='~').filter(|c| !"<>&'\"".contains(*c)).collect();
                let noise = ["a", "b", "c"].into_iter().flat_map(|part| self.noise(part, number));
                noise.take(50).map(|byte| alphabet[usize::from(byte) % alphabet.len()]).collect()
            }
        };
        let header = if matches!(text, Text::Urgent) { URGENT_HEADER } else { "" };
        let stanza = format!(
            "<message from='{}' to='{}@{}' type='groupchat' id='{id}'><body>{body}</body>\
             <origin-id xmlns='urn:xmpp:sid:0' id='{id}'/><active xmlns='http://jabber.org/protocol/chatstates'/>\
             {header}</message>",
            self.jid(user),
            self.room,
            self.service,
        );
        Message { stanza, id, text_bytes: body.len() }
    }

    fn jid(&self, user: usize) -> String {
        let (client, ..) = CLIENTS[user % CLIENTS.len()];
        let resource = HEXLOWER.encode(&self.noise("resource", user)[..4]);
        format!("{}@{}/{client}.{resource}", self.nicks[user].to_lowercase(), self.home)
    }

    /// A version 4 UUID.
    fn uuid(&self, purpose: &str, number: usize) -> String {
        let mut bytes = self.noise(purpose, number);
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        bytes[..16].iter().enumerate().fold(String::new(), |mut uuid, (index, byte)| {
            let separator = if matches!(index, 4 | 6 | 8 | 10) { "-" } else { "" };
            let _ = write!(uuid, "{separator}{byte:02x}");
            uuid
        })
    }

    /// Bytes that look random, but are the same in every run.
    fn noise(&self, purpose: &str, number: usize) -> [u8; 20] {
        Sha1::digest(format!("{} {purpose} {number}", self.home)).into()
    }
}
