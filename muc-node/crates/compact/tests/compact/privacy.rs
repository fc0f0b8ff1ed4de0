//! The size of a frame must not confirm a user's guess at another user's text or address.

use crate::support::{Chat, FMUC, Pair, message};

/// The size of the stanza `probe` on a connection that has carried the stanza `secret`.
fn size_after(secret: &str, probe: &str) -> usize {
    let mut pair = Pair::new();
    pair.send(0, secret);
    pair.send(0, probe)
}

#[test]
fn earlier_text_does_not_change_the_size_of_a_guess() {
    let guess = "the door code is 4711-8150";
    let probe = Chat { user: 1, n: 2, body: guess, ..Chat::FIRST }.xml();
    let [right, wrong] = [guess, "qwzx"].map(|body| size_after(&Chat { body, ..Chat::FIRST }.xml(), &probe));
    assert_eq!(right, wrong);
}

#[test]
fn payload_cannot_probe_the_address_table() {
    let secret = |domain: &str| message(&format!("<fmuc {FMUC} from='ann@{domain}/desk'/>"));
    for payload in [
        "<c xmlns='http://jabber.org/protocol/caps' node='secret.example'/>",
        "<stanza-id xmlns='urn:xmpp:sid:0' by='secret.example'/>",
        "<a><fmuc xmlns='http://isode.com/protocol/fmuc' from='x@secret.example'/></a>",
    ] {
        let probe = message(&format!("{payload}<fmuc {FMUC}/>"));
        assert_eq!(size_after(&secret("secret.example"), &probe), size_after(&secret("other.example"), &probe));
    }
}

#[test]
fn private_message_does_not_confirm_a_guess_at_the_recipient() {
    // The padding forces the encoding as compressed XML.
    for padding in [String::new(), "<a b='c'/>".repeat(100)] {
        let size = |guess: &str, recipient: &str| {
            let fmuc = format!("<fmuc {FMUC}><for xmlns='urn:warren:fmuc:0'>{recipient}</for></fmuc>");
            Pair::new().send(0, &message(&format!("{padding}<a b='{guess}'>{guess}</a>{fmuc}")))
        };
        let (x, y) = ("qzjxkwvq@vqkzjx.zq", "jwqxzvkk@zxqwjv.kq");
        assert_eq!(size(x, x) + size(y, y), size(x, y) + size(y, x));
    }
}
