//! The library on the directory of a server that has evicted records.

use proglog::log::{CatalogReader, Log, LogConfig, LogError, LogName, LogReader, Offset};
use proglog::testing::private_methods::*;

use super::support::{LOCAL, Server, TOPIC, just_before_ms};

#[track_caller]
fn assert_evicted<T>(result: Result<T, LogError>) {
    let error = result.err().expect("SKIPPED: an evicted record has passed for a removed one");
    assert_eq!(error.code(), "evicted", "{error}");
}

#[test]
fn a_log_and_its_reader_report_evicted_records() {
    let server = Server::stopped_with_evicted();
    let logs = CatalogReader::open(&server.servers.log_dir(0)).expect("a directory");
    let catalog = logs.load().expect("a catalog");
    let dir = logs.path_of(catalog.get(&LogName::new(TOPIC).expect("a name")).expect("the log"));
    let reader = LogReader::open(&dir).expect("opened");
    let log = Log::open(&dir, LogConfig::default()).expect("opened");
    let time_us = |offset| just_before_ms(offset).cast_unsigned() * 1000;

    assert_evicted(reader.read(Offset(3)));
    assert_evicted(log.read(Offset(3)));
    assert_evicted(reader.offset_at_time(time_us(3)));
    assert_evicted(log.offset_at_time(time_us(3)));
    for offset in LOCAL {
        assert_eq!(reader.offset_at_time(time_us(offset)).expect("found"), Offset(offset));
        assert_eq!(log.offset_at_time(time_us(offset)).expect("found"), Offset(offset));
    }
}
