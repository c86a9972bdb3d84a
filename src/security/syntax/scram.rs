//! Parses the messages of a SCRAM exchange (RFC 5802, section 7).
//!
//! As in Kafka, there is no channel binding, names aren't normalized with SASLprep, and extensions are ignored.

use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Why a message is rejected. The reason never quotes the message.
pub(crate) type Malformed = &'static str;

const MALFORMED: Malformed = "a SCRAM message is malformed";

/// The client's first message, such as `n,,n=alice,r=NONCE`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClientFirst<'a> {
    /// The GS2 header, which ends with the second comma.
    pub(crate) header: &'a str,
    /// The rest of the message, which both sides sign.
    pub(crate) bare: &'a str,
    pub(crate) name: String,
    pub(crate) nonce: &'a str,
}

impl ClientFirst<'_> {
    pub(crate) fn parse(message: &[u8]) -> Result<ClientFirst<'_>, Malformed> {
        let message = str::from_utf8(message).map_err(|_| MALFORMED)?;
        let (binding, rest) = message.split_once(',').ok_or(MALFORMED)?;
        let (identity, bare) = rest.split_once(',').ok_or(MALFORMED)?;
        if binding.starts_with("p=") {
            return Err("the client demands SCRAM's channel binding, which isn't offered");
        }
        let mut attributes = bare.split(',');
        let name = attribute(attributes.next(), "n=").and_then(unescape)?;
        let nonce = attribute(attributes.next(), "r=")?;
        if !matches!(binding, "n" | "y") || !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(MALFORMED);
        }
        if !identity.is_empty() && attribute(Some(identity), "a=").and_then(unescape)? != name {
            return Err(OTHER_IDENTITY);
        }
        Ok(ClientFirst { header: &message[..message.len() - bare.len()], bare, name, nonce })
    }
}

/// SASL lets a user ask to act as somebody else, which Kafka doesn't allow either.
pub(crate) const OTHER_IDENTITY: Malformed = "the authorization identity isn't the user's name";

/// The client's final message, such as `c=biws,r=NONCE,p=PROOF`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClientFinal<'a> {
    /// The message up to the proof, which both sides sign.
    pub(crate) without_proof: &'a str,
    /// The GS2 header of the first message, repeated.
    pub(crate) header: Vec<u8>,
    pub(crate) nonce: &'a str,
    pub(crate) proof: Vec<u8>,
}

impl ClientFinal<'_> {
    pub(crate) fn parse(message: &[u8]) -> Result<ClientFinal<'_>, Malformed> {
        let message = str::from_utf8(message).map_err(|_| MALFORMED)?;
        let (without_proof, proof) = message.rsplit_once(',').ok_or(MALFORMED)?;
        let decode = |text| STANDARD.decode(text).map_err(|_| MALFORMED);
        let mut attributes = without_proof.split(',');
        Ok(ClientFinal {
            without_proof,
            header: attribute(attributes.next(), "c=").and_then(decode)?,
            nonce: attribute(attributes.next(), "r=")?,
            proof: attribute(Some(proof), "p=").and_then(decode)?,
        })
    }
}

/// The iteration counts that a client accepts. Fewer would make the password easy to guess from the proof, and more
/// would keep the client busy. Kafka allows 4,096 to 16,384.
const ITERATION_COUNTS: RangeInclusive<u32> = 4096..=1_000_000;

/// The server's first message, such as `r=NONCE,s=SALT,i=4096`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ServerFirst<'a> {
    /// The whole message, which both sides sign.
    pub(crate) message: &'a str,
    pub(crate) nonce: &'a str,
    pub(crate) salt: Vec<u8>,
    pub(crate) iterations: NonZeroU32,
}

impl ServerFirst<'_> {
    pub(crate) fn parse(message: &[u8]) -> Result<ServerFirst<'_>, Malformed> {
        let message = str::from_utf8(message).map_err(|_| MALFORMED)?;
        let mut attributes = message.split(',');
        let nonce = attribute(attributes.next(), "r=")?;
        let salt = STANDARD.decode(attribute(attributes.next(), "s=")?).map_err(|_| MALFORMED)?;
        let iterations: NonZeroU32 =
            attribute(attributes.next(), "i=")?.parse().map_err(|_| MALFORMED)?;
        if !ITERATION_COUNTS.contains(&iterations.get()) {
            return Err("the server asks for fewer than 4096 or more than 1000000 iterations");
        }
        Ok(ServerFirst { message, nonce, salt, iterations })
    }
}

/// Returns the value of an attribute, which has to begin with `prefix` and must not be empty.
fn attribute<'a>(text: Option<&'a str>, prefix: &str) -> Result<&'a str, Malformed> {
    let value = text.and_then(|text| text.strip_prefix(prefix));
    value.filter(|value| !value.is_empty()).ok_or(MALFORMED)
}

/// Decodes a name, in which `=2C` stands for a comma and `=3D` for an equals sign.
fn unescape(escaped: &str) -> Result<String, Malformed> {
    let mut pieces = escaped.split('=');
    let mut name = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        match piece.split_at_checked(2) {
            Some(("2C", rest)) => name.extend([",", rest]),
            Some(("3D", rest)) => name.extend(["=", rest]),
            _ => return Err("the client hasn't written `=` in the user's name as `=3D`"),
        }
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_unescaped_once() {
        for (message, name) in [
            ("n,,n=ann,r=x", "ann"),
            ("y,,n=CN=3Dzoë=2COU=3D2C,r=x,tokenauth=false", "CN=zoë,OU=2C"),
            ("n,a=a=2Cb,n=a=2Cb,r=x", "a,b"),
        ] {
            let first = ClientFirst::parse(message.as_bytes()).expect(message);
            assert_eq!((&*first.name, first.nonce), (name, "x"));
        }
    }

    #[test]
    fn what_the_server_can_not_honour_is_rejected() {
        for bad in [
            "",
            "n,,n=ann",
            "n,,n=,r=x",
            "n,,n=ann,r=",
            "n,,n=ann,r=a b",
            "n,,n=a=b,r=x",
            "x,,n=ann,r=x",
            "n,a=root,n=ann,r=x",
            "n,,m=mandatory,n=ann,r=x",
            "p=tls-unique,,n=ann,r=x",
        ] {
            assert!(ClientFirst::parse(bad.as_bytes()).is_err(), "{bad}");
        }
        for bad in ["", "c=biws,r=x", "c=biws,p=AA==", "r=x,c=biws,p=AA==", "c=biws,r=x,p=!"] {
            assert!(ClientFinal::parse(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
