//! The command logs in with a client's properties file, and copies what the source's ACL lets it read.

use std::net::TcpStream;

use rustix::process::Signal;
use tempfile::TempDir;

use super::support::{Move, assert_says, run, start};
use crate::broker::support::{until, write_private};

const POLICY: &str = "p, ann, orders, consume\np, ann, group:mailer, consume\n\
                      p, bob, orders, consume\np, bob, secret, produce\n";

/// A source with the topics `orders` and `secret`, two groups, and the users ann and bob with the password "right".
struct Secured {
    moving: Move,
    files: TempDir,
}

impl Secured {
    /// Fills a source, copies it, and adds a record. Then restarts it with these flags, in which `@` is `files`.
    fn start(flags: &str) -> Secured {
        let mut moving = Move::start(&[]);
        for (topic, group) in [("orders", "mailer"), ("secret", "spy")] {
            moving.create(topic, &[]);
            moving.fill(topic, 2);
            moving.commit(group, "orders", 1);
        }
        let files = tempfile::tempdir().expect("a directory");
        let folder = files.path().display().to_string();
        write_private(&files, "policy", POLICY);
        write_private(&files, "password", "right");
        let host = moving.source.kafka[0].split(':').next().expect("a host").to_owned();
        for words in [
            "users add ann --users-file @/users --password-file @/password",
            "users add bob --users-file @/users --password-file @/password",
            "certs init --out @",
            &format!("certs server --name {host} --out @"),
            "certs client --cn ann --out @",
        ] {
            run(&words.replace('@', &folder)).success();
        }
        moving.backup("").success();
        moving.fill("orders", 1);
        assert!(moving.source.end(0, Signal::TERM));
        moving.source.flags[0] = flags.split(' ').map(|it| it.replace('@', &folder)).collect();
        moving.source.start_one(0);
        until("the restart", || TcpStream::connect(&moving.source.kafka[0]).ok());
        Secured { moving, files }
    }

    /// The flag for a properties file with these lines.
    fn config(&self, lines: &str) -> String {
        let lines = lines.replace('@', &self.files.path().display().to_string());
        format!("--kafka-config {}", write_private(&self.files, "client.properties", &lines))
    }
}

const TLS: &str = "--tls-cert @/server.pem --tls-key @/server-key.pem";

fn password(user: &str, password: &str) -> String {
    format!(
        "security.protocol=sasl_plaintext\nsasl.mechanisms=PLAIN\n\
         sasl.username={user}\nsasl.password={password}\n"
    )
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_password_works_in_the_file_of_kafkas_tools_and_in_that_of_kcat() {
    let source = Secured::start(&format!("{TLS} --users-file @/users"));
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let of_java = format!(
            "\u{feff}security.protocol = SASL_SSL\r\nsasl.mechanism={mechanism}\r\n\
             ssl.truststore.type=PEM\r\nssl.truststore.location=@/ca.pem\r\n\
             sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\r\n  \
             username=\"ann\" password=\"right\";\r\n"
        );
        source.moving.backup(&source.config(&of_java)).success();
    }
    assert_eq!(source.moving.copied_offsets("orders"), [0, 1, 2]);
    let of_kcat =
        |word| password("ann", word).replace("plaintext", "ssl") + "ssl.ca.location=@/ca.pem";
    source.moving.backup(&source.config(&of_kcat("right"))).success();
    let rejected = source.moving.backup(&source.config(&of_kcat("not-this")));
    assert!(
        rejected.exit == Some(1) && !rejected.stderr.contains("not-this"),
        "{}",
        rejected.stderr
    );
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_client_certificate_works_and_a_java_key_store_is_named() {
    let source = Secured::start(&format!("{TLS} --tls-client-ca @/ca.pem"));
    let trust = "security.protocol=ssl\nssl.ca.location=@/ca.pem\n";
    assert_eq!(source.moving.backup(&source.config(trust)).exit, Some(1));
    let store = format!("{trust}ssl.keystore.location=@/ann.jks\nssl.keystore.type=JKS\n");
    assert_says(&source.moving.backup(&source.config(&store)).stderr, "ssl.keystore.");
    let own = format!("{trust}ssl.certificate.location=@/ann.pem\nssl.key.location=@/ann-key.pem");
    source.moving.backup(&source.config(&own)).success();
    assert_eq!(source.moving.copied_offsets("orders"), [0, 1, 2]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_topic_that_an_acl_hides_is_not_pruned_and_one_that_it_denies_fails() {
    let mut source = Secured::start("--users-file @/users --acl-policy-file @/policy");
    let denied = source.moving.backup(&source.config(&password("bob", "right")));
    assert_eq!(denied.exit, Some(1), "{}", denied.stderr);
    assert_says(&denied.stderr, "secret");
    assert_eq!(source.moving.copied_offsets("orders"), [0, 1, 2]);
    let as_ann = source.config(&password("ann", "right"));
    source.moving.backup(&format!("--prune {as_ann}")).success();
    assert_eq!(source.moving.copied_offsets("secret"), [0, 1]);
    let error = source.moving.backup_fails(&format!("--final {as_ann}"), 5, "not_final");
    assert_says(error["message"].as_str().expect("a message"), "topic secret can't be read");
    let left_out = source.moving.backup(&format!("--final --exclude secret {as_ann}"));
    assert_says(&left_out.stderr, "topic secret: left out of this run");
    source.moving.unmark();
    let mut copy = start(&mut source.moving.copy);
    assert_eq!(copy.committed("mailer", "orders", 0).map(|it| it.offset), Ok(1));
}
