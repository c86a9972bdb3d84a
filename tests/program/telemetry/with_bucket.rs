//! The metrics of a server whose bucket never responds.

use std::net::TcpListener;
use std::process::Command;

use proglog::log::{Log, LogConfig};

use super::support::scrape;
use crate::serving::Serving;
use crate::waiting::until;

/// Returns a scrape from after the server has become the writer of its bucket.
pub(super) async fn metrics() -> String {
    let dir = tempfile::tempdir().expect("a directory");
    // A server without a log would wait for the bucket before it starts.
    drop(Log::open(dir.path(), LogConfig::default()).expect("a log"));
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = format!("http://{}", silent.local_addr().expect("an address"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.env_clear().env("AWS_ENDPOINT_URL", endpoint);
    command.env("AWS_ACCESS_KEY_ID", "made-up").env("AWS_SECRET_ACCESS_KEY", "made-up-too");
    command.args(["serve", "--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
    command.args(["--bucket", "s3://backups/metrics", "-d"]).arg(dir.path());
    let serving = Serving::start(&mut command);
    let of_writer = async || {
        let text = scrape(serving.http, "*/*").await.text;
        text.contains("proglog_bucket_fenced").then_some(text)
    };
    until("the server is the writer", of_writer).await
}
