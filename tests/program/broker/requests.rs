//! The decoders of requests: every version of every API, whole, truncated, and with lengths that lie.

use kafka_protocol::messages::ApiKey;

use crate::broker::conformance::offered;
use crate::broker::layouts::REQUESTS;
use crate::broker::schema::{Layout, Sample};
use crate::broker::support::{Broker, GROUP, TOPIC};
use crate::kafka::{Fields, LATEST, api, request};

/// Returns a name and a sample for each version of each API.
fn samples(broker: &Broker) -> Vec<(String, Sample)> {
    let offered = offered(broker);
    assert_eq!(offered.len(), REQUESTS.len(), "each API needs a layout");
    let samples = REQUESTS.iter().flat_map(|&(api, layout)| {
        let layout = Layout::parse(layout);
        let versions = offered[&(api as i16)].clone();
        versions.map(move |version| (format!("{api:?} {version}"), layout.sample(api, version)))
    });
    samples.collect()
}

/// Whether the broker closes the connection in place of a response.
fn is_rejected(broker: &Broker, request: &[u8]) -> bool {
    broker.connect().send_frame(request).try_receive().is_none()
}

/// Asserts that no sample has stored a record, an offset, a member or a setting, and that the broker hasn't panicked.
fn assert_untouched(broker: Broker) {
    let mut connection = broker.connect();
    assert_eq!(connection.groups(), Ok(Vec::new()));
    assert_eq!(connection.all_committed(GROUP), Ok(Vec::new()));
    assert_eq!(connection.own_configs(TOPIC), Ok([].into()));
    let latest = Fields::default().i32(-1).partition(TOPIC, 1).i64(LATEST);
    let mut response = connection.call(api::LIST_OFFSETS, 1, &latest);
    assert_eq!(response.skip_partition().outcome(), Ok(()));
    assert_eq!(response.skip(8).i64(), 0);
    drop(connection);
    broker.assert_no_panic();
}

#[test]
fn versions_that_are_not_offered_are_rejected() {
    let broker = Broker::start();
    let offered = offered(&broker);
    for &(api, layout) in REQUESTS.iter().filter(|(api, _)| *api != ApiKey::ApiVersions) {
        let versions = &offered[&(api as i16)];
        for version in [versions.start() - 1, versions.end() + 1] {
            let sample = Layout::parse(layout).sample(api, version);
            assert!(is_rejected(&broker, &sample.bytes), "{api:?} {version}");
        }
    }
    assert_untouched(broker);
}

#[test]
fn each_whole_sample_gets_a_response() {
    let broker = Broker::start();
    for (name, sample) in samples(&broker) {
        assert!(!is_rejected(&broker, &sample.bytes), "{name}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_request_that_is_cut_at_any_byte_is_rejected() {
    let broker = Broker::start();
    let mut n_skipped = 0;
    for (name, sample) in samples(&broker) {
        for length in n_skipped..sample.n_needed {
            assert!(is_rejected(&broker, &sample.bytes[..length]), "{name}: {length} bytes");
        }
        // Headers are alike up to the client's id, so only the first one is cut there.
        n_skipped = request(0, 0, &Fields::default()).len();
    }
    assert_untouched(broker);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_length_or_a_count_that_lies_is_rejected() {
    let broker = Broker::start();
    for (name, sample) in samples(&broker) {
        for lying in sample.lies() {
            assert!(is_rejected(&broker, &lying), "{name}: {lying:02x?}");
        }
    }
    assert_untouched(broker);
}
