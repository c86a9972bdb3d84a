//! Certificate files that change while a server uses them.

use std::fs;
use std::os::unix::fs::symlink;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tracing_subscriber::fmt::MakeWriter;

use super::ca::{HOST, PemIdentity};
use super::ca::{TestCa, TestDir, client, expired, server, set_mode, set_modified};
use super::pair::{MAX_WAIT, connect};
use crate::security::reload::Reload;
use crate::security::tls::{IdentityFiles, ServerTls, TlsFiles};

#[tokio::test]
async fn a_new_certificate_is_for_new_connections() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let server = dir.server(&ca.server(), None);
    let client = dir.client(&ca, None);
    let mut open = connect(&server, &client).await.expect("a connection");
    assert_eq!(server.reload_if_changed(), Reload::Unchanged);
    dir.identity("server", &ca.server());
    assert_eq!(server.reload_if_changed(), Reload::Reloaded);
    assert_eq!(server.reload_if_changed(), Reload::Unchanged);
    open.talk().await;
    let mut new = connect(&server, &client).await.expect("another connection");
    new.talk().await;
    assert_ne!(open.server_certificate(), new.server_certificate());
}

#[tokio::test]
async fn a_client_takes_new_files_too() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let next = TestCa::new("next");
    let server = dir.server(&next.server(), None);
    let client = dir.client(&ca, None);
    assert!(connect(&server, &client).await.is_err(), "not trusted yet");
    dir.write("ca.pem", &format!("{}{}", ca.pem(), next.pem()));
    assert_eq!(client.reload_if_changed(), Reload::Reloaded);
    connect(&server, &client).await.expect("both are trusted");
}

#[test]
fn files_are_replaced_in_any_way() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let files = dir.server_files(&ca.server(), None);
    let server = ServerTls::load(files.clone()).expect("TLS");
    let IdentityFiles { cert, key } = files.identity;
    let changed = |how| assert_eq!(server.reload_if_changed(), Reload::Reloaded, "{how}");

    // The files are written over, and get their old times back: only the bytes differ.
    let times = [&cert, &key].map(|path| fs::metadata(path).expect("a file").modified());
    dir.identity("server", &ca.server());
    for (path, time) in [&cert, &key].into_iter().zip(times) {
        set_modified(path, time.expect("a time"));
    }
    changed("written over");

    let next = dir.identity("next", &ca.server());
    fs::rename(next.cert, &cert).expect("a new name");
    fs::rename(next.key, &key).expect("a new name");
    changed("renamed");
}

/// Kubernetes replaces the files of a secret by swapping a link to their directory.
#[test]
fn a_link_is_swapped() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let put = |version: &str, issued: &PemIdentity| {
        fs::create_dir(dir.path(version)).expect("a directory");
        dir.identity(&format!("{version}/tls"), issued);
    };
    put("..1", &ca.server());
    put("..2", &ca.server());
    symlink("..1", dir.path("..data")).expect("a link");
    symlink("..data/tls.pem", dir.path("tls.pem")).expect("a link");
    symlink("..data/tls-key.pem", dir.path("tls-key.pem")).expect("a link");
    let identity = IdentityFiles { cert: dir.path("tls.pem"), key: dir.path("tls-key.pem") };
    let server = ServerTls::load(TlsFiles { identity, client_ca: None }).expect("TLS");
    symlink("..2", dir.path("..tmp")).expect("a link");
    fs::rename(dir.path("..tmp"), dir.path("..data")).expect("a swap");
    assert_eq!(server.reload_if_changed(), Reload::Reloaded);
}

#[tokio::test]
async fn a_broken_file_changes_nothing() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let old = ca.server();
    let next = ca.server();
    let files = dir.server_files(&old, Some(&ca));
    let server = Arc::new(ServerTls::load(files.clone()).expect("TLS"));
    let client = dir.client(&ca, Some(&ca.client("root")));
    let IdentityFiles { cert, key } = files.identity;
    let client_ca = files.client_ca.expect("a path");
    for (what, path, text) in [
        ("half of it", &cert, &next.cert[..next.cert.len() / 2]),
        ("empty", &cert, ""),
        ("of another key", &cert, next.cert.as_str()),
        ("no key", &key, next.cert.as_str()),
        ("of another certificate", &key, next.key.as_str()),
        ("no CA", &client_ca, ""),
    ] {
        let before = fs::read(path).expect("a file");
        fs::write(path, text).expect("a file");
        assert!(matches!(server.reload_if_changed(), Reload::Refused(_)), "{what}");
        assert!(matches!(server.reload_if_changed(), Reload::Refused(_)), "{what}");
        connect(&server, &client).await.expect(what).talk().await;
        fs::write(path, before).expect("a file");
        assert_eq!(server.reload_if_changed(), Reload::Restored, "{what}");
    }
    set_mode(&key, 0o644);
    assert!(matches!(server.reload_if_changed(), Reload::Refused(_)), "others can read the key");
    set_mode(&key, 0o600);
    fs::remove_file(&cert).expect("a file");
    assert!(matches!(server.reload_if_changed(), Reload::Refused(_)), "no file");
    dir.identity("server", &next);
    assert_eq!(server.reload_if_changed(), Reload::Reloaded);
    connect(&server, &client).await.expect("a connection").talk().await;
}

/// Returns the lines that are logged while `work` runs.
fn logged(work: impl FnOnce()) -> Vec<String> {
    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);
    impl std::io::Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().expect("no panic").write(bytes)
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    impl MakeWriter<'_> for Lines {
        type Writer = Lines;
        fn make_writer(&self) -> Lines {
            self.clone()
        }
    }
    // If there were only one subscriber, the first thread to reach an event would decide for all whether it is
    // recorded, and that may be a thread of another test.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let lines = Lines::default();
    let format = tracing_subscriber::fmt().with_ansi(false).with_target(false).without_time();
    tracing::subscriber::with_default(format.with_writer(lines.clone()).finish(), work);
    let bytes = lines.0.lock().expect("no panic").clone();
    String::from_utf8(bytes).expect("UTF-8").lines().map(|line| line.trim().to_owned()).collect()
}

#[test]
fn bad_files_are_logged_once_and_so_is_their_recovery() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let old = ca.server();
    let server = ServerTls::load(dir.server_files(&old, None)).expect("TLS");
    let look_often = || (0..5).map(|_| server.reload_if_changed()).last();
    let lines = logged(|| {
        look_often();
        dir.write("server.pem", "");
        look_often();
        dir.write("server-key.pem", "");
        look_often();
        dir.identity("server", &old);
        look_often();
        dir.write("server.pem", "");
        look_often();
        dir.identity("server", &ca.server());
        look_often();
    });
    let expected = [
        ("WARN", "there is no certificate in"),
        ("INFO", "the files are valid again"),
        ("WARN", "there is no certificate in"),
        ("INFO", "reloaded the changed files"),
    ];
    assert_eq!(lines.len(), expected.len(), "{lines:#?}");
    for (line, (level, text)) in lines.iter().zip(expected) {
        assert!(line.starts_with(level) && line.contains(text), "{line}");
    }
}

#[test]
fn a_certificate_that_is_not_valid_now_causes_a_warning() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let files = dir.server_files(&ca.sign(&expired(server(HOST))), None);
    let lines = logged(|| {
        let server = ServerTls::load(files).expect("a warning is all");
        assert_eq!(server.not_after(), 978_307_200);
        let mut params = client("x");
        params.not_after = rcgen::date_time_ymd(2030, 1, 1);
        dir.identity("server", &ca.sign(&params));
        assert_eq!(server.reload_if_changed(), Reload::Reloaded);
        assert_eq!(server.not_after(), 1_893_456_000);
    });
    assert!(lines[0].contains("server.pem expired at 2001-01-01T00:00:00Z"), "{lines:?}");
    assert_eq!(lines.len(), 2, "{lines:?}");
}

#[tokio::test]
async fn changed_files_are_noticed_without_a_call() {
    let dir = TestDir::new();
    let ca = TestCa::new("ca");
    let server = dir.server(&ca.sign(&expired(server(HOST))), None);
    let reloaded = Arc::clone(&server);
    let reload = move || reloaded.reload_if_changed();
    let reloading = tokio::spawn(crate::security::reload_every(Duration::from_millis(5), reload));
    dir.identity("server", &ca.server());
    let changed = async {
        while server.not_after() < 2_000_000_000 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(MAX_WAIT, changed).await.expect("the new certificate");
    reloading.abort();
}
