//! Message encryption for Web Push (RFC 8291), as a single record of the content coding `aes128gcm` (RFC 8188).

use anyhow::ensure;
use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::agreement::{ECDH_P256, ParsedPublicKey, PrivateKey, UnparsedPublicKey, agree};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use warren_os::entropy;

const PUBLIC_KEY_BYTES: u8 = 65;
const AUTH_SECRET_BYTES: usize = 16;
const RECORD_BYTES: u32 = 4096;
/// Every push service must accept this much (RFC 8291 section 4).
pub(super) const MAX_PLAINTEXT_BYTES: usize = 3993;
const LAST_RECORD_DELIMITER: u8 = 2;

pub(super) fn are_valid_keys(p256dh: &[u8], auth: &[u8]) -> bool {
    auth.len() == AUTH_SECRET_BYTES
        && p256dh.len() == usize::from(PUBLIC_KEY_BYTES)
        && ParsedPublicKey::try_from(UnparsedPublicKey::new(&ECDH_P256, p256dh)).is_ok()
}

/// Returns the body of the request.
pub(super) fn encrypt(plaintext: &[u8], p256dh: &[u8], auth: &[u8]) -> anyhow::Result<Vec<u8>> {
    ensure!(plaintext.len() <= MAX_PLAINTEXT_BYTES, "it is larger than {MAX_PLAINTEXT_BYTES} bytes");
    Ok(encrypt_with(&PrivateKey::generate(&ECDH_P256)?, &entropy::bytes::<16>()?, plaintext, p256dh, auth)?)
}

fn encrypt_with(
    ephemeral: &PrivateKey,
    salt: &[u8],
    plaintext: &[u8],
    p256dh: &[u8],
    auth: &[u8],
) -> Result<Vec<u8>, Unspecified> {
    let public = ephemeral.compute_public_key()?;
    let material = agree(ephemeral, UnparsedPublicKey::new(&ECDH_P256, p256dh), Unspecified, |shared| {
        hkdf(auth, shared, &[b"WebPush: info\0", p256dh, public.as_ref()])
    })?;
    let key = hkdf(salt, &material, &[b"Content-Encoding: aes128gcm\0"])?;
    let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &key[..AES_128_GCM.key_len()])?);
    let nonce = hkdf(salt, &material, &[b"Content-Encoding: nonce\0"])?;
    let mut record = [plaintext, &[LAST_RECORD_DELIMITER]].concat();
    key.seal_in_place_append_tag(Nonce::try_assume_unique_for_key(&nonce[..NONCE_LEN])?, Aad::empty(), &mut record)?;
    Ok([salt, &RECORD_BYTES.to_be_bytes(), &[PUBLIC_KEY_BYTES], public.as_ref(), &record].concat())
}

/// A shorter output of HKDF is a prefix of this one.
fn hkdf(salt: &[u8], secret: &[u8], info: &[&[u8]]) -> Result<[u8; 32], Unspecified> {
    let mut output = [0; 32];
    Salt::new(HKDF_SHA256, salt).extract(secret).expand(info, HKDF_SHA256)?.fill(&mut output)?;
    Ok(output)
}

#[cfg(test)]
mod tests {
    use data_encoding::BASE64URL_NOPAD;

    use super::*;

    const P256DH: &str = "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4";

    fn decode(text: &str) -> Vec<u8> {
        BASE64URL_NOPAD.decode(text.as_bytes()).unwrap()
    }

    #[test]
    fn body_matches_the_test_vector_of_rfc_8291() {
        let key =
            PrivateKey::from_private_key(&ECDH_P256, &decode("yfWPiYE-n46HLnH0KqZOF1fJJU3MYrct3AELtAQ-oRw")).unwrap();
        let salt = decode("DGv6ra1nlYgDCS1FRnbzlw");
        let auth = decode("BTBZMqHH6r4Tts7J_aSIgg");
        let body = encrypt_with(&key, &salt, b"When I grow up, I want to be a watermelon", &decode(P256DH), &auth);
        let expected = "DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27ml\
                        mlMoZIIgDll6e3vCYLocInmYWAmS6TlzAC8wEqKK6PBru3jl7A_yl95bQpu6cVPT\
                        pK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexSgSxsj_Qulcy4a-fN";
        assert_eq!(body.unwrap(), decode(expected));
    }

    #[test]
    fn keys_must_be_on_the_curve_and_have_the_right_length() {
        assert!(are_valid_keys(&decode(P256DH), &[0; 16]));
        assert!(!are_valid_keys(&decode(P256DH), &[0; 15]));
        assert!(!are_valid_keys(&[4; 65], &[0; 16]));
    }
}
