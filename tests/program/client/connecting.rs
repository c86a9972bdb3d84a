//! Which server a client connects to, and what it says about those that it can't use.

use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use proglog::client::{Client, ClientConfig};
use proglog::testing::private_methods::*;
use proglog::testing::security::tls::{ClientTls, ClientTlsOptions, ServerTls, TlsFiles};
use proglog::testing::server::Protection;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::callers::Callers;
use crate::client::server::{Server, batch, patient};
use crate::client::test_cluster::bootstrap;

/// The system accepts connections here, and nobody reads them: a process that hangs.
fn hung() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    (listener, address)
}

fn proglog(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.args(args).env_clear().kill_on_drop(true);
    command
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_server_that_hangs_is_passed_over_wherever_it_is_listed() {
    let callers = Callers::new();
    let files = TlsFiles { identity: callers.server("server"), client_ca: None };
    let server_tls = Arc::new(ServerTls::load(files).expect("TLS"));
    let options = ClientTlsOptions { ca: callers.ca(), identity: None, server_name: None };
    let client_tls = Arc::new(ClientTls::load(options).expect("TLS"));
    let (_hung, hung) = hung();
    for (server_tls, tls) in [(None, None), (Some(server_tls), Some(client_tls))] {
        let protection = Protection { tls: server_tls, guard: None };
        let (_dir, [test_node]) = bootstrap(&protection, |address| address.to_string()).await;
        let well = format!("localhost:{}", test_node.address.port());
        for addresses in [format!("{hung},{hung},{well}"), format!("{well},{hung}")] {
            let connect_timeout = Duration::from_secs(60);
            let config = ClientConfig { tls: tls.clone(), connect_timeout, ..patient() };
            let client = Client::lazy(&addresses, config).expect("addresses");
            let appended = timeout(Duration::from_secs(15), client.append(batch(&["a"], None)));
            appended.await.expect("it doesn't wait for the hung server").expect("appended");
        }
    }
}

#[tokio::test]
async fn bench_and_top_pass_over_a_server_that_hangs() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut serve = proglog(&["serve", "--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
    let serving = serve.current_dir(&dir).args(["-d", "log"]).stdout(std::process::Stdio::piped());
    let mut serving = serving.spawn().expect("a server");
    let mut lines = BufReader::new(serving.stdout.take().expect("a pipe")).lines();
    let line = lines.next_line().await.expect("output").expect("a line");
    let (_hung, hung) = hung();
    for (flag, interface) in [("--server", "grpc on "), ("--http", "http on ")] {
        let well = line.split_once(interface).and_then(|(_, rest)| rest.split([',', ' ']).next());
        let addresses = format!("{hung},{}", well.expect("an address"));
        for command in [&["bench", "append", "--records", "64"][..], &["top", "-n", "1"]] {
            let run = proglog(command).current_dir(&dir).args([flag, &addresses]).output();
            let output = timeout(Duration::from_secs(60), run).await.expect("an end");
            let output = output.expect("a program");
            assert!(output.status.success(), "{command:?} {flag}: {output:?}");
        }
    }
}

#[tokio::test]
async fn an_error_names_each_server_and_its_resolved_address() {
    let (_hung, hung) = hung();
    let mut gone = Server::start();
    gone.stop().await;
    let port = gone.address.port();
    let config = ClientConfig { connect_timeout: Duration::from_secs(1), ..patient() };
    let error = Client::connect(&format!("localhost:{port},{hung}"), config).await;
    let error = error.expect_err("no server").to_string();
    assert!(error.starts_with(&format!("can't reach localhost:{port} (")), "{error}");
    assert!(error.contains(&format!("127.0.0.1:{port}")), "{error}");
    assert!(error.ends_with(&format!("; {hung}: no response within 1s")), "{error}");
}

#[tokio::test]
async fn servers_of_different_clusters_cause_a_warning() {
    let protection = Protection::default();
    let (_dir, [first, second]) = bootstrap(&protection, |address| address.to_string()).await;
    let (_other_dir, [stranger]) = bootstrap(&protection, |address| address.to_string()).await;
    let alone = Server::start();
    for (other, said) in [(stranger.address, "is in cluster"), (alone.address, "is standalone")] {
        let addresses = format!("{},{},{other}", first.address, second.address);
        let mut info = proglog(&["info", "--server", &addresses]);
        // A server that is slow at this moment isn't waited for.
        let warning = crate::waiting::until("a warning", async || {
            let output = info.output().await.expect("a program");
            Some(String::from_utf8_lossy(&output.stderr).into_owned())
                .filter(|said| !said.is_empty())
        });
        let warning = warning.await;
        assert!(warning.contains("belong to different clusters"), "{warning}");
        assert!(warning.contains(&format!("{other} {said}")), "{warning}");
    }
    let addresses = format!("{},{}", first.address, second.address);
    let output = proglog(&["info", "--server", &addresses]).output().await.expect("a program");
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}
