//! Properties files: how people save them, and what is said about those that can't be used.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use crate::client::kafka::config::Sasl;
use crate::client::kafka::{KafkaConfig, KafkaError};
use crate::security::syntax::credential::ScramHash;

fn load_with_mode(bytes: &[u8], mode: u32) -> Result<KafkaConfig, KafkaError> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, bytes).expect("written");
    fs::set_permissions(&file, Permissions::from_mode(mode)).expect("permissions");
    KafkaConfig::load(Some("kafka:1"), Some(file.path()), None)
}

fn load(text: &str) -> Result<KafkaConfig, KafkaError> {
    load_with_mode(text.as_bytes(), 0o600)
}

const JAVA: &str = r#"# A comment isn't continued. \
security.protocol : sasl_plaintext
  ! Another comment
sasl.mechanism=PLAIN
sasl.mechanism SCRAM-SHA-512

sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    username = 'zo\u00eb' \
    password\="ü \\\\;\\"#;

const KCAT: &str = r#"security.protocol=SASL_PLAINTEXT
sasl.password=ü \;"=\
sasl.username=zoë
sasl.mechanisms=SCRAM-SHA-512"#;

#[test]
fn a_login_is_the_same_however_its_file_was_saved() {
    for text in [format!(r#"{JAVA}"=\\\\";"#), KCAT.to_owned()] {
        let untidy = format!("\u{feff}{text}\n").replace('\n', " \t\r\n");
        for bytes in [
            text.clone().into_bytes(),
            text.chars().map(|c| c as u8).collect(),
            untidy.clone().into_bytes(),
            untidy.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ] {
            let config = load_with_mode(&bytes, 0o600).expect("a configuration");
            assert!(config.notes.is_empty() && config.tls.is_none(), "{config:?}");
            let Some(Sasl::Password(sasl)) = config.sasl.as_deref() else { panic!("{config:?}") };
            assert_eq!((sasl.scram, &*sasl.user), (Some(ScramHash::Sha512), "zoë"));
            assert_eq!(sasl.password.expose(), r#"ü \;"=\"#.as_bytes());
        }
    }
}

#[test]
fn notes_name_unused_keys_and_open_permissions_but_no_secret() {
    let text = format!("{KCAT}\nsasl.password=sesame\nacks=all\nssl.key.password=sesame\nsesame\n");
    let config = load_with_mode(text.as_bytes(), 0o644).expect("a configuration");
    assert!(config.notes[0].contains("chmod 600"), "{config:?}");
    assert!(config.notes[1].ends_with("aren't used: acks, ssl.key.password, line 8"), "{config:?}");
    assert!(!format!("{config:?}").contains("sesame"));
}

#[test]
fn a_key_that_the_login_depends_on_is_an_error_with_a_remedy() {
    let dir = tempfile::tempdir().expect("a directory");
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).expect("a CA").cert.pem();
    let encrypted =
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nsesame\n-----END ENCRYPTED PRIVATE KEY-----\n";
    let files: [(_, &[u8]); 4] = [
        ("jks", b"\xfe\xed\xfe\xed\0"),
        ("p12", b"\x30\x82\0"),
        ("ca", ca.as_bytes()),
        ("encrypted", encrypted.as_bytes()),
    ];
    for (name, bytes) in files {
        fs::write(dir.path().join(name), bytes).expect("written");
    }
    let ssl = "security.protocol=SSL\nssl.truststore.location=DIR/ca";
    let sasl = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN";
    for (start, line, remedy) in [
        (ssl, "ssl.truststore.location=DIR/jks", "keytool -list -rfc"),
        (ssl, "ssl.keystore.location=DIR/jks", "keytool -importkeystore"),
        (ssl, "ssl.keystore.location=DIR/p12", "openssl pkcs12"),
        (ssl, "ssl.key.location=DIR/ca", "ssl.certificate.location"),
        (ssl, "ssl.crl.location=crl.pem", "remove it"),
        (sasl, "sasl.mechanism=GSSAPI", "SCRAM"),
        (sasl, "sasl.mechanism=OAUTHBEARER", "--kafka-token-command"),
        (sasl, "sasl.login.class=Vault", "sasl.password"),
        (sasl, "sasl.jaas.config=PlainLoginModule required password=\"sesame", "backslash"),
        (sasl, "sasl.jaas.config=Krb5LoginModule required password=sesame;", "SCRAM"),
        (sasl, "security.protocol=SSL\\\nsasl.password=sesame", "SASL_SSL"),
        (sasl, "config.providers=file", "replace"),
    ] {
        let text = format!("{start}\n{line}").replace("DIR", &dir.path().to_string_lossy());
        let error = load(&text).expect_err(line);
        assert!(error.message.contains(line.split('=').next().expect("a key")), "{error}");
        assert!(error.hint.as_ref().is_some_and(|hint| hint.contains(remedy)), "{error:?}");
        assert!(!format!("{error:?}").contains("sesame"), "{error:?}");
    }
    let text = format!("{ssl}\nssl.keystore.location=DIR/encrypted");
    let error = load(&text.replace("DIR", &dir.path().to_string_lossy())).expect_err("encrypted");
    assert!(error.hint.is_some_and(|hint| hint.contains("openssl pkey")));
}

#[test]
fn certificates_can_stand_in_the_file() {
    let made = rcgen::generate_simple_self_signed(["client".to_owned()]).expect("a certificate");
    for line_end in [" \\\n", "\\\n  ", "\\n"] {
        let [cert, key] = [made.cert.pem(), made.signing_key.serialize_pem()]
            .map(|pem| pem.trim_end().replace('\n', line_end));
        let text = format!(
            "security.protocol=SSL\nssl.keystore.type=PEM\nssl.truststore.certificates={cert}\n\
             ssl.keystore.certificate.chain={cert}\nssl.keystore.key={key}\n"
        );
        let config = load(&text).expect("a configuration");
        assert!(config.notes.is_empty(), "{:?}", config.notes);
        assert!(config.tls.expect("TLS").client_auth_cert_resolver.has_certs());
    }
}

#[test]
fn addresses_are_written_as_for_kafkas_clients() {
    let config =
        KafkaConfig::load(Some("a:1, SSL://b.c:2,[::1]:3,d,"), None, None).expect("addresses");
    let addresses = Vec::from_iter(config.bootstrap.iter().map(ToString::to_string));
    assert_eq!(addresses, ["a:1", "b.c:2", "[::1]:3", "d:9092"]);
    for bad in ["", ":1", "a:b", "a:70000", "ann:sesame@a:1"] {
        let error = KafkaConfig::load(Some(bad), None, None).expect_err(bad);
        assert!(!error.message.contains("sesame"), "{error}");
    }
}

#[test]
fn a_token_is_only_sent_over_tls() {
    let dir = tempfile::tempdir().expect("a directory");
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).expect("a CA").cert.pem();
    fs::write(dir.path().join("ca"), ca).expect("written");
    let load = |lines: &str| {
        let file = dir.path().join("properties");
        let ca = format!("ssl.ca.location={}/ca", dir.path().display());
        fs::write(&file, format!("security.protocol=SASL_SSL\n{ca}\n{lines}")).expect("written");
        KafkaConfig::load(Some("kafka:1"), Some(file.as_path()), Some("echo sesame"))
    };

    for mechanism in ["", "oauthbearer", "AWS_MSK_IAM"] {
        let lines = format!("sasl.mechanism={mechanism}\nsasl.oauthbearer.extensions=a=1, b=2");
        let config = load(&lines).expect(mechanism);
        let Some(Sasl::Token(login)) = config.sasl.as_deref() else { panic!("{config:?}") };
        assert_eq!(login.extensions, ["a=1", "b=2"]);
        assert!(config.tls.is_some() && !format!("{config:?}").contains("sesame"));
    }
    let of_java = "sasl.jaas.config=OAuthBearerLoginModule required clientSecret='sesame' \
                   extension_logicalCluster='lkc-1' extension_a='1';\nsasl.oauthbearer.extensions=a=1";
    let config = load(of_java).expect("a file of Confluent's");
    let Some(Sasl::Token(login)) = config.sasl.as_deref() else { panic!("{config:?}") };
    assert_eq!(login.extensions, ["a=1", "logicalCluster=lkc-1"]);
    assert!(!format!("{config:?}").contains("sesame"));
    for (line, said) in [
        (&*of_java.replace("=a=1", "=a=2"), "two values"),
        ("security.protocol=SASL_PLAINTEXT", "needs TLS"),
        ("security.protocol=PLAINTEXT", "needs TLS"),
        ("sasl.mechanism=PLAIN", "isn't one for tokens"),
        ("sasl.oauthbearer.extensions=a", "is malformed"),
    ] {
        assert!(load(line).expect_err(line).message.contains(said), "{line}");
    }
    let without_file = KafkaConfig::load(Some("kafka:1"), None, Some("echo sesame"));
    assert!(without_file.expect_err("no TLS").message.contains("needs TLS"));
}
