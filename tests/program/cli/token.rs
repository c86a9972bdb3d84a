//! Tokens are issued with keys that nobody else can read, and verified with their public halves.

use rcgen::{KeyPair, PKCS_ED25519};

use crate::cli::support::{Place, RunOutput};

const SECRET: &str = "a secret that has more than 32 bytes\n";

#[test]
fn a_token_is_printed_alone_and_verified_from_everywhere_it_may_be() {
    let place = Place::new();
    let key = KeyPair::generate_for(&PKCS_ED25519).expect("a key");
    place.write("token.key", &key.serialize_pem(), 0o600);
    place.write("token.pub", &key.public_key_pem(), 0o644);
    let issue = "token issue --sub root --ttl 1h --key token.key --aud log --iss me --kid k1";
    let said = place.run(issue);
    assert_eq!(said.stderr, "");
    let token = said.success();
    let word = token.strip_suffix('\n').expect("a line");
    assert!(word.split('.').count() == 3 && !word.contains(char::is_whitespace), "{token}");
    place.write("root.token", &token, 0o600);

    let verify = "token inspect --key token.pub --aud log --iss me";
    let shown = place.run(&format!("{verify} root.token")).success();
    assert!(shown.starts_with("verified: ") && shown.contains("kid     \"k1\""), "{shown}");
    assert_eq!(place.run_with(&format!("{verify} -"), token.as_bytes()).success(), shown);
    assert_eq!(place.run_with(verify, token.as_bytes()).success(), shown);
    let mut command = place.command(verify.split(' '));
    command.env("PROGLOG_TOKEN", word);
    assert_eq!(RunOutput::of(command.output().expect("it runs")).success(), shown);
    let for_others = place.run("token inspect --key token.pub --aud shop --iss me root.token");
    assert_eq!(for_others.exit, Some(1));
    assert!(for_others.stdout.starts_with("NOT VALID: "), "{}", for_others.stdout);
}

#[test]
fn a_token_in_json_says_when_it_ends() {
    let place = Place::new();
    place.write("secret", SECRET, 0o600);
    let json = place.run("--output json token issue --sub bob --ttl 1h --key secret").success();
    let document: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(document["subject"], "bob");
    assert!(document["expires"].as_str().is_some_and(|time| time.ends_with('Z')), "{json}");
    let token = document["token"].as_str().expect("a token");
    place.run_with("token inspect --key secret", token.as_bytes()).success();
}

/// PowerShell writes UTF-16 with `>`.
#[test]
fn a_token_in_utf16_is_read() {
    let place = Place::new();
    place.write("secret", SECRET, 0o600);
    let token = place.run("token issue --sub root --ttl 1h --key secret").success();
    let utf16 = format!("\u{feff}{}", token.replace('\n', "\r\n"));
    let utf16: Vec<u8> = utf16.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let said = place.run_with("token inspect --key secret", &utf16);
    assert!(said.success().starts_with("verified: "));
}

#[test]
fn a_secret_that_others_can_read_is_not_used() {
    let place = Place::new();
    place.write("secret", SECRET, 0o644);
    for words in ["token issue --sub root --ttl 1h --key secret", "token inspect --key secret"] {
        let said = place.run_with(words, b"a.b.c");
        assert_eq!((said.exit, &*said.stdout), (Some(2), ""), "{words}");
        assert!(said.stderr.contains("run `chmod 600 secret`"), "{}", said.stderr);
        assert!(!said.stderr.contains("more than 32"), "{}", said.stderr);
    }
}
