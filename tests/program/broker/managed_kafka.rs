//! `proglog users` and `proglog acl` against a scripted broker, for what only Apache Kafka does.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use super::managed_access::{assert_fails, run};
use crate::cli::support::{Place, RunOutput};

const METADATA: i16 = 3;
const SASL_HANDSHAKE: i16 = 17;
const API_VERSIONS: i16 = 18;
const DESCRIBE_ACLS: i16 = 29;
const DESCRIBE_CONFIGS: i16 = 32;
const DESCRIBE_USERS: i16 = 50;
const ALTER_USERS: i16 = 51;

const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
const UNSUPPORTED_SASL_MECHANISM: i16 = 33;
const RESOURCE_NOT_FOUND: i16 = 91;

/// A broker without logins. It has the topics `clicks` and `payroll`, and one rule for the prefix `pay`.
#[derive(Clone, Default)]
struct Script {
    /// The broker's settings. With `None`, the client may not read them.
    settings: Option<Vec<(&'static str, Option<&'static str>)>>,
    /// The error codes for a change of a password, for SCRAM-SHA-256 and for SCRAM-SHA-512.
    password_errors: [i16; 2],
}

fn string(text: &str) -> Vec<u8> {
    [&(text.len() as i16).to_be_bytes(), text.as_bytes()].concat()
}

fn array(elements: &[Vec<u8>]) -> Vec<u8> {
    [(elements.len() as i32).to_be_bytes().to_vec(), elements.concat()].concat()
}

impl Script {
    /// Runs a command against the broker. Also returns the mechanisms with which it has tried to log in.
    fn run(self, line: &str) -> (RunOutput, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let (sender, mechanisms): (_, Receiver<String>) = channel();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let script = self.clone();
                let sender = sender.clone();
                thread::spawn(move || script.serve(stream, port, &sender));
            }
        });
        let said = run(&Place::new(), &format!("{line} --kafka 127.0.0.1:{port}"), "secret");
        (said, mechanisms.try_iter().collect())
    }

    fn serve(&self, mut stream: TcpStream, port: u16, mechanisms: &Sender<String>) -> Option<()> {
        loop {
            let mut length = [0; 4];
            stream.read_exact(&mut length).ok()?;
            let mut request = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut request).ok()?;
            let key = i16::from_be_bytes([request[0], request[1]]);
            let body = &request[10 + usize::from(request[9])..];
            if key == SASL_HANDSHAKE {
                mechanisms.send(String::from_utf8_lossy(&body[2..]).into_owned()).ok()?;
            }
            let response = [&request[4..8], &self.respond(key, body, port)].concat();
            stream
                .write_all(&[&(response.len() as u32).to_be_bytes()[..], &response].concat())
                .ok()?;
        }
    }

    fn respond(&self, key: i16, body: &[u8], port: u16) -> Vec<u8> {
        let zeros = |n_bytes: usize| vec![0; n_bytes];
        let short = |number: i16| number.to_be_bytes().to_vec();
        let parts = match key {
            API_VERSIONS => {
                let offered = [
                    (METADATA, 4),
                    (SASL_HANDSHAKE, 1),
                    (DESCRIBE_ACLS, 1),
                    (DESCRIBE_CONFIGS, 1),
                    (DESCRIBE_USERS, 0),
                    (ALTER_USERS, 0),
                ];
                vec![
                    zeros(2),
                    array(
                        &offered
                            .map(|(key, highest)| [short(key), zeros(2), short(highest)].concat()),
                    ),
                ]
            }
            SASL_HANDSHAKE => vec![short(UNSUPPORTED_SASL_MECHANISM), array(&[string("PLAIN")])],
            METADATA => {
                let broker = [
                    zeros(4),
                    string("127.0.0.1"),
                    u32::from(port).to_be_bytes().to_vec(),
                    short(-1),
                ];
                let topics =
                    ["clicks", "payroll"].map(|name| [zeros(2), string(name), zeros(5)].concat());
                vec![
                    zeros(4),
                    array(&[broker.concat()]),
                    string("MkU3OEVBNTcwNTJENDM2Qk"),
                    zeros(4),
                    array(&topics),
                ]
            }
            DESCRIBE_ACLS => {
                let rule = [string("User:hr"), string("*"), vec![3, 3]].concat();
                vec![
                    zeros(6),
                    short(-1),
                    array(&[[vec![2], string("pay"), vec![4], array(&[rule])].concat()]),
                ]
            }
            DESCRIBE_CONFIGS => {
                let error = if self.settings.is_some() { 0 } else { CLUSTER_AUTHORIZATION_FAILED };
                let settings =
                    Vec::from_iter(self.settings.iter().flatten().map(|(name, value)| {
                        [string(name), value.map_or(short(-1), string), zeros(7)].concat()
                    }));
                vec![
                    zeros(4),
                    array(&[
                        [short(error), short(-1), vec![4], string("0"), array(&settings)].concat()
                    ]),
                ]
            }
            // These two have tagged fields, and lengths that are one too high.
            DESCRIBE_USERS => vec![zeros(8), vec![1, 0]],
            ALTER_USERS => {
                let mechanism =
                    body.windows(4).find(|it| it.starts_with(b"sam")).expect("a name")[3];
                let error = self.password_errors[usize::from(mechanism) - 1];
                vec![zeros(5), b"\x02\x04sam".to_vec(), short(error), zeros(3)]
            }
            _ => panic!("the script has no API {key}"),
        };
        parts.concat()
    }
}

#[test]
fn an_export_names_the_settings_that_stay_behind_and_the_open_topics() {
    let export = |settings| {
        let (said, _) = Script { settings, ..Script::default() }.run("acl export");
        assert_eq!((said.exit, said.stdout.lines().count()), (Some(0), 1), "{}", said.stderr);
        said.stderr
    };
    // Kafka hides the values of the settings that only its authorizer knows.
    for (name, value, words) in [
        ("allow.everyone.if.no.acl.found", None, "no rule covers the topic clicks\n"),
        ("allow.everyone.if.no.acl.found", Some("true"), "Kafka sets allow.everyone"),
        ("super.users", None, "super.users don't come along"),
        ("ssl.principal.mapping.rules", Some("RULE:^CN=(.*)$/$1/L"), "also a deny rule"),
        ("listener.name.a.principal.builder.class", None, "also a deny rule"),
        ("authorizer.class.name", Some("com.example.Ldap"), "com.example.Ldap"),
    ] {
        let said = export(Some(vec![(name, value)]));
        assert!(said.contains(words), "{name}: {said}");
    }
    let harmless = vec![
        ("allow.everyone.if.no.acl.found", Some("false")),
        ("ssl.principal.mapping.rules", Some("DEFAULT")),
        ("principal.builder.class", None),
        ("authorizer.class.name", Some("org.apache.kafka.metadata.authorizer.StandardAuthorizer")),
    ];
    assert_eq!(export(Some(harmless)), "");
    assert!(export(None).contains("Check yourself whether it has allow.everyone"));
}

#[test]
fn a_user_logs_in_only_with_scram_and_an_export_sends_no_login_of_proglog() {
    let login = "PROGLOG_USER=root PROGLOG_PASSWORD=right PROGLOG_TOKEN=a.b.c";
    let (said, mechanisms) = Script::default().run(&format!("{login} acl list"));
    assert_fails(&said, 1, "doesn't offer SCRAM-SHA-512, but PLAIN");
    assert_eq!(mechanisms, ["SCRAM-SHA-512", "SCRAM-SHA-256"]);

    let (said, mechanisms) = Script::default().run(&format!("{login} acl export"));
    assert_eq!((said.exit, mechanisms.len()), (Some(0), 0), "{}", said.stderr);
}

#[test]
fn a_change_of_only_one_mechanism_fails_and_says_which() {
    let run = |password_errors, line| Script { password_errors, ..Script::default() }.run(line).0;
    let second_fails = [CLUSTER_AUTHORIZATION_FAILED, 0];
    assert_fails(
        &run(second_fails, "users add sam"),
        1,
        "for SCRAM-SHA-512, but setting it for SCRAM-SHA-256 failed",
    );
    assert_fails(&run(second_fails, "users remove sam"), 1, "sam may still log in");
    for one_is_missing in [[RESOURCE_NOT_FOUND, 0], [0, RESOURCE_NOT_FOUND]] {
        assert_eq!(run(one_is_missing, "users remove sam").success(), "removed the user sam\n");
    }
}
