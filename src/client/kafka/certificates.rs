//! Finds the certificates and the key that a properties file names or contains, by Java's keys and by librdkafka's.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::{KafkaError, bad_config};
use super::properties::Properties;
use crate::security::tls::{NamedPem, client_config, system_ca_bundle};
use crate::security::{Secret, clean_pem, read_shared_secret};

/// The keys that can give the CAs, the client's certificate and its private key. Of each list, the first that is set
/// counts. A key that ends with `.location` names a file, and any other holds PEM itself.
const CA_KEYS: [&str; 4] =
    ["ssl.ca.location", "ssl.ca.pem", "ssl.truststore.certificates", "ssl.truststore.location"];
const CERTIFICATE_KEYS: [&str; 3] =
    ["ssl.certificate.location", "ssl.certificate.pem", "ssl.keystore.certificate.chain"];
const PRIVATE_KEY_KEYS: [&str; 3] = ["ssl.key.location", "ssl.key.pem", "ssl.keystore.key"];

/// The key of a file that has both the client's certificate and its private key.
const KEY_STORE: &str = "ssl.keystore.location";

/// The keys that decide which brokers are trusted, so that it would be unsafe to ignore them.
const UNSUPPORTED: [&str; 2] = ["ssl.crl.location", "ssl.engine.factory.class"];

pub(super) fn tls(
    properties: &mut Properties,
    notes: &mut Vec<String>,
) -> Result<Arc<rustls::ClientConfig>, KafkaError> {
    if let Some(key) = UNSUPPORTED.iter().find(|key| properties.take(key).is_some()) {
        let error = bad_config(format!("{key} isn't supported"));
        return Err(error.hint("remove it to connect without it"));
    }
    let algorithm = properties.take_any("ssl.endpoint.identification.algorithm");
    let checks_name = !algorithm.is_some_and(|it| it.is_empty() || it.eq_ignore_ascii_case("none"));
    // The type of a key store or trust store is ignored, because its content shows it.
    for key in ["ssl.truststore.type", "ssl.keystore.type"] {
        properties.take(key);
    }
    let mut finder = Finder { properties, notes };
    let ca = finder.ca()?;
    let identity = finder.identity()?;
    client_config(&ca, identity.as_ref(), checks_name).map_err(|it| bad_config(it.to_string()))
}

pub(super) fn contains(text: &Secret, marker: &str) -> bool {
    memchr::memmem::find(clean_pem(text.expose()).expose(), marker.as_bytes()).is_some()
}

struct Finder<'a> {
    properties: &'a mut Properties,
    notes: &'a mut Vec<String>,
}

impl Finder<'_> {
    fn ca(&mut self) -> Result<NamedPem, KafkaError> {
        // With `probe`, librdkafka looks for the system's CAs.
        if let Some((key, value)) = self.first_of(&CA_KEYS).filter(|(_, value)| value != "probe") {
            return self.load(key, &value);
        }
        let path = system_ca_bundle().ok_or_else(|| {
            bad_config("the system has no CA bundle").hint("name a PEM file in ssl.ca.location")
        })?;
        self.read(CA_KEYS[0], &path)
    }

    /// The client's certificate and its private key, if it has them.
    fn identity(&mut self) -> Result<Option<[NamedPem; 2]>, KafkaError> {
        let sources = match [self.first_of(&CERTIFICATE_KEYS), self.first_of(&PRIVATE_KEY_KEYS)] {
            [Some(certificate), Some(key)] => [certificate, key],
            [None, None] => match self.first_of(&[KEY_STORE]) {
                Some(store) => [store.clone(), store],
                None => return Ok(None),
            },
            [Some((key, _)), None] | [None, Some((key, _))] => {
                let message =
                    format!("{key} is set, but a client needs both a certificate and a key");
                return Err(
                    bad_config(message).hint("set ssl.certificate.location and ssl.key.location")
                );
            }
        };
        let [certificate, private_key] = sources.map(|(key, value)| self.load(key, &value));
        let identity = [certificate?, private_key?];
        if contains(&identity[1].text, "ENCRYPTED") {
            let name = identity[1].name.display();
            return Err(bad_config(format!("the private key in {name} is encrypted")).hint(
                "decrypt it with `openssl pkey -in FILE -out client.key`, \
                 and name the PEM files in ssl.certificate.location and ssl.key.location",
            ));
        }
        Ok(Some(identity))
    }

    fn first_of(&mut self, keys: &[&'static str]) -> Option<(&'static str, String)> {
        keys.iter().find_map(|key| Some((*key, self.properties.take(key)?)))
    }

    fn load(&mut self, key: &str, value: &str) -> Result<NamedPem, KafkaError> {
        // A value that is PEM isn't opened as a path, because the error for a missing file would print it.
        if key.ends_with(".location") && !value.contains("-----") {
            return self.read(key, Path::new(value));
        }
        Ok(NamedPem { name: PathBuf::from(key), text: restore_lines(value) })
    }

    fn read(&mut self, key: &str, path: &Path) -> Result<NamedPem, KafkaError> {
        let read = read_shared_secret(path);
        let (text, exposure) = read.map_err(|error| bad_config(format!("{key}: {error}")))?;
        if !contains(&text, "-----BEGIN") {
            return Err(not_pem(key, path, text.expose()));
        }
        if contains(&text, "PRIVATE KEY")
            && let Some(note) = exposure.map(|exposure| exposure.to_string())
            && !self.notes.contains(&note)
        {
            self.notes.push(note);
        }
        Ok(NamedPem { name: path.to_owned(), text })
    }
}

/// Puts the markers of PEM on lines of their own again. Continued lines of a properties file have lost their ends.
fn restore_lines(pem: &str) -> Secret {
    let restore = |piece: &str| {
        if piece.starts_with("BEGIN ") || piece.starts_with("END ") {
            format!("-----{piece}-----\n")
        } else {
            piece.replace(' ', "\n") + "\n"
        }
    };
    String::from_iter(pem.split("-----").map(restore)).into_bytes().into()
}

/// The error for a file in another format, with the commands that convert it.
fn not_pem(key: &str, path: &Path, bytes: &[u8]) -> KafkaError {
    let name = path.to_string_lossy();
    let file = shlex::try_quote(&name).unwrap_or_default();
    let is_jks = bytes.starts_with(b"\xfe\xed\xfe\xed");
    let then = format!("and set {KEY_STORE}=client.pem");
    let hint = match key {
        "ssl.truststore.location" => format!(
            "run `keytool -list -rfc -keystore {file} > ca.pem`, and set ssl.truststore.location=ca.pem"
        ),
        KEY_STORE if is_jks => format!(
            "run `keytool -importkeystore -srckeystore {file} -destkeystore client.p12 -deststoretype PKCS12` \
             and `openssl pkcs12 -in client.p12 -nodes -out client.pem`, {then}"
        ),
        KEY_STORE => format!("run `openssl pkcs12 -in {file} -nodes -out client.pem`, {then}"),
        _ => "name a file with a `-----BEGIN` line; `openssl x509` and `openssl pkey` convert from DER"
            .to_owned(),
    };
    let message =
        format!("{key} names {name}, which isn't PEM; JKS and PKCS12 stores can't be read");
    bad_config(message).hint(hint)
}
