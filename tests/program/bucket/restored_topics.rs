//! A topic that `topics restore` has brought into a server is uploaded and evicted like any other.

use super::support::Server;
use crate::cli::support::Place;
use crate::restoring::support::{FAR_START, fill, records, start_far};

#[test]
fn a_far_start_and_a_trailing_gap_survive_eviction_and_the_bucket() {
    let source = Place::new();
    source.run("topics create t --partitions 2").success();
    start_far(&source, "t");
    fill(&source, "t", 0..20);
    let mut server = Server::start_with(&[]);
    server
        .on_server(&format!(
            "topics restore t --skip-offsets 100 --from {}",
            source.log().display()
        ))
        .success();
    server.flush();
    server.stop();
    server.start_again();
    let log = server.document("/v1/logs/t");
    assert_eq!(log["lowest_offset"], FAR_START);
    // A gap is evicted only together with the first record after it.
    assert_eq!(log["first_local_offset"], FAR_START + 20);

    let read = "read --topic t --format json";
    let expected = records(source.run(read));
    assert_eq!(records(server.on_server(read)), expected);
    server.run(&format!("--dir copy restore {} --log t", server.url)).success();
    server.on_server("topics delete t --yes").success();
    server.on_server("topics restore t --from copy --skip-offsets 0").success();
    assert_eq!(records(server.on_server(read)), expected);
    assert_eq!(server.document("/v1/logs/t")["next_offset"], FAR_START + 120);
    assert_eq!(server.document("/v1/logs/t~1")["next_offset"], 100);
}
