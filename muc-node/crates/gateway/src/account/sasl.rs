//! The message formats of the SASL mechanisms PLAIN (RFC 4616) and SCRAM (RFC 5802 section 7), on the server's side.
//! The caller does the cryptography.
//!
//! An account can have several app passwords, so the caller must check one proof against several keys. The SCRAM
//! servers of the SASL libraries take a single key. The types here hold secrets, and do not implement `Debug`.

use data_encoding::BASE64;

/// The size limit of a client's message. It leaves room for the longest JID and password.
const MAX_MESSAGE_BYTES: usize = 4096;

fn text(message: &[u8]) -> Option<&str> {
    std::str::from_utf8(message).ok().filter(|text| text.len() <= MAX_MESSAGE_BYTES)
}

/// The only message of PLAIN.
pub struct Plain<'a> {
    /// The identity as which the client wants to act. It is empty if that is the user's own.
    pub authzid: &'a str,
    /// The user's name.
    pub username: &'a str,
    /// The password, which SASLprep has not normalised yet.
    pub password: &'a str,
}

impl<'a> Plain<'a> {
    /// Returns `None` if the message is malformed.
    pub fn parse(message: &'a [u8]) -> Option<Self> {
        let (authzid, rest) = text(message)?.split_once('\0')?;
        let (username, password) = rest.split_once('\0')?;
        Some(Self { authzid, username, password })
    }
}

/// The client's first SCRAM message.
pub struct ClientFirst {
    /// The identity as which the client wants to act. It is empty if that is the user's own.
    pub authzid: String,
    /// The user's name.
    pub username: String,
    gs2_header: String,
    bare: String,
    nonce: String,
}

impl ClientFirst {
    /// Returns `None` if the message is malformed, or demands channel binding or an extension.
    pub fn parse(message: &[u8]) -> Option<Self> {
        let message = text(message)?;
        // `y` means that the client supports channel binding and saw no offer of it. The server makes no such offer.
        let rest = message.strip_prefix("n,").or_else(|| message.strip_prefix("y,"))?;
        let (authzid, bare) = rest.split_once(',')?;
        let mut attributes = bare.split(',');
        let username = unescape(attributes.next()?.strip_prefix("n=")?)?;
        let nonce = attributes.next()?.strip_prefix("r=")?;
        if nonce.is_empty() || !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            return None;
        }
        Some(Self {
            authzid: if authzid.is_empty() { String::new() } else { unescape(authzid.strip_prefix("a=")?)? },
            username,
            gs2_header: message.strip_suffix(bare)?.to_owned(),
            bare: bare.to_owned(),
            nonce: nonce.to_owned(),
        })
    }

    /// Builds the server's first message. `random` must be unpredictable.
    pub fn challenge(&self, random: &[u8], salt: &[u8], iterations: u64) -> Challenge {
        let nonce = format!("{}{}", self.nonce, BASE64.encode(random));
        Challenge {
            message: format!("r={nonce},s={},i={iterations}", BASE64.encode(salt)),
            client_first_bare: self.bare.clone(),
            final_prefix: format!("c={},r={nonce}", BASE64.encode(self.gs2_header.as_bytes())),
        }
    }
}

fn unescape(name: &str) -> Option<String> {
    let mut parts = name.split('=');
    let mut name = parts.next()?.to_owned();
    for part in parts {
        let (escaped, rest) =
            part.strip_prefix("2C").map(|rest| (',', rest)).or_else(|| Some(('=', part.strip_prefix("3D")?)))?;
        name.push(escaped);
        name.push_str(rest);
    }
    Some(name)
}

/// The server's first SCRAM message, and what is needed to check the client's response.
pub struct Challenge {
    /// The text to send.
    pub message: String,
    client_first_bare: String,
    /// The channel binding and the nonce, which the client must repeat.
    final_prefix: String,
}

/// The client's claim to know a password.
pub struct Proof {
    /// `AuthMessage`, which both sides sign.
    pub auth_message: String,
    /// `ClientProof`.
    pub client_proof: Vec<u8>,
}

impl Challenge {
    /// Parses the client's final message. Returns `None` if it is malformed or responds to another challenge.
    pub fn parse_response(&self, message: &[u8]) -> Option<Proof> {
        let (without_proof, proof) = text(message)?.rsplit_once(",p=")?;
        let extensions = without_proof.strip_prefix(&self.final_prefix)?;
        if !extensions.is_empty() && !extensions.starts_with(',') {
            return None;
        }
        Some(Proof {
            auth_message: format!("{},{},{without_proof}", self.client_first_bare, self.message),
            client_proof: BASE64.decode(proof.as_bytes()).ok()?,
        })
    }
}

/// Builds the server's final SCRAM message.
pub fn server_final(server_signature: &[u8]) -> Vec<u8> {
    format!("v={}", BASE64.encode(server_signature)).into_bytes()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn names_are_unescaped() {
        let first = ClientFirst::parse(b"y,a=a=2Cb@example.org,n=a=2Cb=3D,r=abc,x=ignored").unwrap();
        assert_eq!((&*first.authzid, &*first.username), ("a,b@example.org", "a,b="));
    }

    #[test]
    fn malformed_first_messages_are_refused() {
        for message in
            ["", "n,,", "n,a,n=u,r=a", "n,,n=u=,r=a", "n,,n=u,r=", "n,,m=x,n=u,r=a", "p=tls-exporter,,n=u,r=a"]
        {
            assert!(ClientFirst::parse(message.as_bytes()).is_none(), "{message}");
        }
    }

    #[test]
    fn response_must_repeat_the_header_and_the_nonce() {
        let challenge = ClientFirst::parse(b"n,,n=u,r=abc").unwrap().challenge(b"xyz", b"salt", 4096);
        assert_eq!(challenge.message, "r=abceHl6,s=c2FsdA==,i=4096");
        let proof = challenge.parse_response(b"c=biws,r=abceHl6,p=AAE=").unwrap();
        assert_eq!(proof.auth_message, "n=u,r=abc,r=abceHl6,s=c2FsdA==,i=4096,c=biws,r=abceHl6");
        for response in
            ["c=eSws,r=abceHl6,p=AAE=", "c=biws,r=abc,p=AAE=", "c=biws,r=abceHl6x,p=AAE=", "c=biws,r=abceHl6"]
        {
            assert!(challenge.parse_response(response.as_bytes()).is_none(), "{response}");
        }
    }

    proptest! {
        #[test]
        fn accepted_nonce_cannot_add_attributes_to_the_challenge(message in "[ny],(a=)?[a=,]{0,3},n=[aé=2C3D,]{0,6},r=[a,=s é]{0,6}") {
            if let Some(first) = ClientFirst::parse(message.as_bytes()) {
                prop_assert_eq!(first.challenge(b"xyz", b"salt", 1).message.split(',').count(), 3);
            }
        }
    }
}
