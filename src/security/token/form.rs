//! The form of a key file, recognized by its contents.
//!
//! Any bytes can be a shared secret, so a file that looks like nothing else is one. But if a public key or a
//! certificate were used as a secret, everybody who has that file could sign tokens. So this module recognizes all
//! forms in which keys are passed around, damaged ones included. It checks the bytes, and also what they decode to
//! from base64 or hexadecimal.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use encoding_rs::UTF_8;

/// The form of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Pem,
    Jwks,
    /// A key or a certificate in a form that isn't supported. The text says which, and what to do.
    Foreign(&'static str),
    /// Any other bytes.
    Secret,
}

const SSH: &str =
    "is a key of OpenSSH: use one in PEM, such as `openssl genpkey -algorithm ed25519` makes";
const PGP: &str =
    "is a key of PGP: use one in PEM, such as `openssl genpkey -algorithm ed25519` makes";
const DER: &str = "is a key or a certificate in DER: `openssl pkey -inform DER` turns a private key into PEM, and with \
     `-pubin` a public one";
const BARE: &str = "is a part of a key or a certificate: use the whole PEM file, with its lines \
     `-----BEGIN ...-----` and `-----END ...-----`";
const DAMAGED: &str =
    "looks like a key or a certificate, but isn't valid PEM: export it again, as a PEM file";
const JSON: &str = "has keys in JSON, but isn't a JWKS file: that is `{\"keys\": [...]}`";

/// The first bytes of the identifiers of algorithms, curves and PKCS #12. Every key and certificate in DER has one.
const ALGORITHMS: [&[u8]; 5] = [
    b"\x06\x03\x2b\x65",
    b"\x06\x05\x2b\x81\x04\x00",
    b"\x06\x07\x2a\x86\x48\xce",
    b"\x06\x08\x2a\x86\x48\xce",
    b"\x06\x09\x2a\x86\x48\x86\xf7\x0d",
];

impl Form {
    pub(super) fn of(bytes: &[u8]) -> Form {
        let text = ascii(bytes);
        // A secret may happen to start like JSON, but its other bytes are no text.
        let is_text = is_text(bytes) || has_json_key(&text);
        match text.trim_start().as_bytes() {
            _ if text.contains("BEGIN PGP ") => Form::Foreign(PGP),
            _ if text.contains("-----BEGIN ") => Form::Pem,
            [b'{', ..] if is_text => Form::Jwks,
            [b'[', ..] if is_text => Form::Foreign(JSON),
            _ => foreign(bytes, &text).map_or(Form::Secret, Form::Foreign),
        }
    }
}

/// Whether the bytes are a text in UTF-8, UTF-16 or UTF-32, with or without a byte-order mark.
fn is_text(bytes: &[u8]) -> bool {
    let (_, _, has_errors) = UTF_8.decode(bytes);
    !has_errors || is_wide(bytes)
}

/// Whether the bytes have as many NULs as a text in UTF-16 or UTF-32. Random bytes have far fewer.
fn is_wide(bytes: &[u8]) -> bool {
    bytes.iter().filter(|byte| **byte == 0).count() * 4 > bytes.len()
}

/// Recognizes keys and certificates in forms that aren't supported.
fn foreign(bytes: &[u8], text: &str) -> Option<&'static str> {
    let kind = |bytes: &[u8]| kind_of_bytes(bytes).or_else(|| kind_of_text(&ascii(bytes)));
    let kind_inside = || match encoded(text).iter().find_map(|bytes| kind(bytes))? {
        known @ (SSH | PGP) => Some(known),
        _ => Some(BARE),
    };
    kind_of_bytes(bytes).or_else(|| kind_of_text(text)).or_else(kind_inside)
}

/// Reads the ASCII characters of a text in any encoding: the NULs of UTF-16 are dropped, and other bytes become spaces.
fn ascii(bytes: &[u8]) -> String {
    let bytes = bytes.iter().filter(|byte| **byte != 0);
    bytes.map(|byte| if byte.is_ascii() { char::from(*byte) } else { ' ' }).collect()
}

fn kind_of_text(text: &str) -> Option<&'static str> {
    let start = text.trim_start();
    let names = ["ssh-", "ecdsa-", "sk-ssh-", "sk-ecdsa-", "---- BEGIN"];
    if names.iter().any(|name| start.starts_with(name)) {
        return Some(SSH);
    }
    if has_json_key(text) {
        return Some(JSON);
    }
    // The outputs of `openssl pkey -text` and `openssl rsa -modulus`, and the formats of .NET and minisign.
    let printed = ["Public-Key:", "Modulus=", "<Modulus>", "untrusted comment:"];
    let is_printed = printed.iter().any(|it| text.contains(it));
    (is_printed || has_armor(text)).then_some(DAMAGED)
}

/// Whether the text has the member that every key in JSON has, `kty`: in quotes, or without them as in YAML.
fn has_json_key(text: &str) -> bool {
    let packed: String = text.split_whitespace().collect();
    ["\"kty", "'kty", "kty:"].iter().any(|it| packed.contains(it))
}

/// Whether the text has a part of the first or last line of PEM. Only letters are compared, since mail programs, word
/// processors and web forms change dashes and spaces.
fn has_armor(text: &str) -> bool {
    let letters = text.chars().filter(char::is_ascii_alphabetic);
    let letters: String = letters.map(|letter| letter.to_ascii_uppercase()).collect();
    let follows_start = |(at, _): (usize, &str)| {
        let before = &letters[at.saturating_sub(14)..at];
        before.contains("BEGIN") || before.contains("END")
    };
    let kinds = ["PUBLICKEY", "PRIVATEKEY", "CERTIFICATE"];
    kinds.iter().any(|kind| letters.match_indices(kind).any(follows_start))
}

fn kind_of_bytes(bytes: &[u8]) -> Option<&'static str> {
    let has = |part: &[u8]| bytes.windows(part.len()).any(|window| window == part);
    match bytes {
        [0, 0, 0, _, b's', b's' | b'k', ..] | [0, 0, 0, _, b'e', b'c', b'd', b's', b'a', ..] => {
            Some(SSH)
        }
        // An OpenPGP packet with a key of version 4, for RSA or EdDSA.
        [0x99, 1..=4, _, 4, _, _, _, _, 1, ..] | [0x98, 0x33, 4, _, _, _, _, 22, ..] => Some(PGP),
        // An uncompressed point on a curve of 256 bits: a public key for ECDSA.
        [4, ..] if bytes.len() == 65 => Some(BARE),
        _ if is_der(bytes) || ALGORITHMS.iter().any(|algorithm| has(algorithm)) => Some(DER),
        _ if is_der_as_text(bytes) => Some(DER),
        _ => None,
    }
}

/// Whether the bytes are a DER sequence that begins like a key or a certificate, with a number or another sequence. A
/// long sequence may be cut off.
fn is_der(bytes: &[u8]) -> bool {
    match bytes {
        [0x30, len @ 0..=0x7f, 0x02 | 0x30, ..] => bytes.len() == 2 + usize::from(*len),
        [0x30, 0x81, len, 0x02 | 0x30, ..] => bytes.len() == 3 + usize::from(*len),
        [0x30, 0x82, _, _, 0x02 | 0x30, ..] => true,
        _ => false,
    }
}

/// Whether the bytes are DER that was saved as a text, as PowerShell's `>` does. That keeps only the bytes which are
/// ASCII, such as the first three of an algorithm's identifier.
fn is_der_as_text(bytes: &[u8]) -> bool {
    let is_start = |window: &[u8]| ALGORITHMS.iter().any(|algorithm| algorithm.starts_with(window));
    is_text(bytes) && ascii(bytes).as_bytes().windows(3).any(is_start)
}

/// Decodes each word of a text, and all words joined, from base64 and from hexadecimal.
fn encoded(text: &str) -> Vec<Vec<u8>> {
    let is_of_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '-' | '_');
    let whole: String = text.chars().filter(|c| is_of_word(*c)).collect();
    let words = text.split(|c| !is_of_word(c)).chain([whole.as_str()]);
    let decoded = words.flat_map(|word| [from_base64(word), const_hex::decode(word).ok()]);
    decoded.flatten().collect()
}

/// Decodes base64 of either alphabet, without the last characters if they are no whole group.
fn from_base64(word: &str) -> Option<Vec<u8>> {
    let word = word.replace('-', "+").replace('_', "/");
    STANDARD_NO_PAD.decode(&word[..word.len() / 4 * 4]).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::testing::TestDir;

    /// Returns a text in UTF-8, UTF-16 and UTF-32, in both byte orders, with and without a byte-order mark.
    fn encodings(text: &str) -> Vec<Vec<u8>> {
        let encode = |text: String| {
            [
                text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                text.chars().map(u32::from).flat_map(u32::to_le_bytes).collect(),
                text.chars().map(u32::from).flat_map(u32::to_be_bytes).collect(),
                text.into_bytes(),
            ]
        };
        [text.to_owned(), format!("\u{feff}{text}")].into_iter().flat_map(encode).collect()
    }

    /// Returns the file of a key with all kinds of damages.
    fn damages(pem: &str) -> Vec<(&'static str, Vec<u8>)> {
        let body: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
        let der = base64::engine::general_purpose::STANDARD.decode(&body).expect("base64");
        let hex: String = der.iter().map(|byte| format!("{byte:02x}")).collect();
        let colons: String = der.iter().map(|byte| format!("{byte:02X}:")).collect();
        vec![
            ("as it is", pem.into()),
            ("spaces", pem.replace('-', " - ").into()),
            ("long dashes", pem.replace("--", "\u{2014}").into()),
            ("one line", pem.replace('\n', "").replace("-----", "").into()),
            ("no first line", pem.lines().skip(1).collect::<Vec<_>>().join("\n").into()),
            ("no last line", pem.trim_start_matches('-').replace("-----END", "").into()),
            ("only the inside", body.clone().into()),
            ("half of the inside", body[..body.len() / 2].into()),
            ("the inside in words", format!("key = \"{body}\"").into()),
            ("base64url", body.replace('+', "-").replace('/', "_").replace('=', "").into()),
            ("base64 of it all", STANDARD_NO_PAD.encode(pem).into()),
            ("DER", der.clone()),
            ("DER and a line end", [&der[..], b"\n"].concat()),
            ("hexadecimal", hex.into()),
            ("hexadecimal with colons", colons.into()),
        ]
    }

    #[test]
    fn a_damaged_key_is_never_a_secret() {
        let dir = TestDir::new();
        for pair in [dir.ed25519("ed"), dir.p256("ec"), dir.rsa("rsa")] {
            for file in [pair.private, pair.public] {
                let pem = std::fs::read_to_string(&file).expect("PEM");
                for (damage, bytes) in damages(&pem) {
                    assert_ne!(Form::of(&bytes), Form::Secret, "{damage}: {}", file.display());
                    // A shell that saves a program's output as text takes its bytes for characters of a code page.
                    let (text, ..) = encoding_rs::WINDOWS_1252.decode(&bytes);
                    for saved in encodings(&text) {
                        assert_ne!(Form::of(&saved), Form::Secret, "{damage}: {saved:x?}");
                    }
                }
            }
        }
    }

    #[test]
    fn keys_of_other_programs_are_named() {
        let ssh = "AAAAC3NzaC1lZDI1NTE5AAAAIIUy5S3JJdxLQvhQuVqYJ5m1TqNpHcQ0FsSiPcuWOIl8";
        for (text, kind) in [
            (format!("ssh-ed25519 {ssh} me@here"), SSH),
            (format!("no-pty ssh-ed25519 {ssh}"), SSH),
            (format!("log.example,10.0.0.1 ssh-ed25519 {ssh}"), SSH),
            (format!("---- BEGIN SSH2 PUBLIC KEY ----\n{ssh}\n"), SSH),
            ("-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmDMEZ".into(), PGP),
            ("[{\"kty\": \"OKP\"}]".into(), JSON),
            ("\"keys\": [{\"kty\": \"OKP\"}]".into(), JSON),
            ("keys:\n- kty: OKP\n  crv: Ed25519".into(), JSON),
            ("ED25519 Public-Key:\npub:\n    19:bf:44".into(), DAMAGED),
            ("Modulus=B3F1A2".into(), DAMAGED),
            ("untrusted comment: minisign public key\nRWQf6L".into(), DAMAGED),
            (format!("04{}", "5a".repeat(64)), BARE),
        ] {
            for bytes in encodings(&text) {
                assert_eq!(Form::of(&bytes), Form::Foreign(kind), "{text}: {bytes:x?}");
            }
        }
        let latin1 = b"{\"keys\": [{\"kty\": \"OKP\", \"kid\": \"m\xfcller\"}]}";
        assert_eq!(Form::of(latin1), Form::Jwks, "the parser of JWKS files says what is wrong");
        assert_eq!(Form::of(b"\xef\xbb\xbf  {\"keys\": ["), Form::Jwks);
    }

    #[test]
    fn json_is_never_a_secret_in_any_encoding() {
        for text in [r#"{"keys": [{"kty": "OKP"}]}"#, r#"{"keys": [], "issuer": "müller"}"#, "{}\0"]
        {
            for bytes in encodings(text) {
                assert_eq!(Form::of(&bytes), Form::Jwks, "{bytes:x?}");
            }
        }
    }

    #[test]
    fn other_bytes_are_a_secret() {
        let bytes: Vec<u8> = (0_u32..64).map(|n| (n * n * 37 + 11).to_le_bytes()[0]).collect();
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let text = STANDARD_NO_PAD.encode(&bytes);
        for secret in [
            bytes.as_slice(),
            hex.as_bytes(),
            format!("{text}\n").as_bytes(),
            b"correct horse battery staple and more",
            b"the private key of our public test system",
            b"{\xff\xfe and so on",
            b"{\0\x9c\x06\x03+ and so on",
            b"0*and forty-two bytes that are no sequence",
            b"",
        ] {
            assert_eq!(Form::of(secret), Form::Secret, "{}", String::from_utf8_lossy(secret));
        }
        for secret in encodings(&text) {
            assert_eq!(Form::of(&secret), Form::Secret, "{secret:x?}");
        }
    }
}
