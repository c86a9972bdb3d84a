//! The decoders of requests: the classic versions, whole, truncated, and with lengths that lie.

use crate::kafka::{Fields, LATEST, api, request};
use crate::layouts::APIS;
use crate::schema::{Body, Layout};
use crate::support::{Broker, GROUP, TOPIC};

/// Returns the key, the version and a body for each version of each API.
fn samples() -> impl Iterator<Item = (i16, i16, Body)> {
    APIS.iter().flat_map(|&(key, [first, last], layout, _)| {
        let layout = Layout::parse(layout);
        (first..=last).map(move |version| (key, version, layout.request(version)))
    })
}

/// Whether the broker closes the connection in place of a response.
fn is_rejected(broker: &Broker, request: &[u8]) -> bool {
    broker.connect().send_frame(request).try_receive().is_none()
}

/// Asserts that no sample has stored a record, an offset or a member, and that the broker hasn't panicked.
fn assert_untouched(broker: Broker) {
    let mut connection = broker.connect();
    assert_eq!(connection.groups(), Ok(Vec::new()));
    assert_eq!(connection.all_committed(GROUP), Ok(Vec::new()));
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
    let mut response = broker.connect().call(api::API_VERSIONS, 0, &Fields::default());
    assert_eq!(response.outcome(), Ok(()));
    let offered = response.array(|api| (api.i16(), [api.i16(), api.i16()]));
    for &(key, [first, last], layout, _) in APIS.iter().filter(|row| row.0 != api::API_VERSIONS) {
        let (_, [_, newest]) = offered.iter().find(|api| api.0 == key).expect("it is offered");
        for (version, nearest) in [(first - 1, first), (newest + 1, last)] {
            let body = Layout::parse(layout).request(nearest).fields;
            assert!(
                is_rejected(&broker, &request(key, version, &body)),
                "API {key}, version {version}"
            );
        }
    }
    assert_untouched(broker);
}

#[test]
fn each_version_gets_a_response_of_its_own_layout() {
    let broker = Broker::start();
    for &(key, [first, last], of_request, of_response) in APIS {
        for version in first..=last {
            let context = format!("API {key}, version {version}");
            let body = Layout::parse(of_request).request(version).fields;
            let response = broker.connect().send(key, version, &body).try_receive();
            let mut response = response.unwrap_or_else(|| panic!("{context}: no response"));
            Layout::parse(of_response).check(version, &mut response, &context);
            assert!(response.0.is_empty(), "{context}: more follows: {response:?}");
        }
    }
}

#[test]
fn a_request_that_is_cut_at_any_byte_is_rejected() {
    let broker = Broker::start();
    let header = request(api::LIST_GROUPS, 0, &Fields::default());
    for length in 0..header.len() {
        assert!(is_rejected(&broker, &header[..length]), "{length} bytes of a header");
    }
    for (key, version, body) in samples() {
        let whole = request(key, version, &body.fields);
        for length in 0..body.fields.0.len() {
            assert_eq!(
                is_rejected(&broker, &whole[..header.len() + length]),
                length < body.n_needed(),
                "API {key}, version {version}, {length} bytes"
            );
        }
    }
    assert_untouched(broker);
}

#[test]
fn a_length_or_a_count_that_lies_is_rejected() {
    let broker = Broker::start();
    for (key, version, Body { fields, lengths, .. }) in samples() {
        for (position, width) in lengths {
            let n_remaining = (fields.0.len() - position - width) as i64;
            let largest = (1_i64 << (8 * width - 1)) - 1;
            for lie in [n_remaining + 1, largest, -2] {
                let mut lying = fields.clone();
                lying.0[position..][..width].copy_from_slice(&lie.to_be_bytes()[8 - width..]);
                assert!(
                    is_rejected(&broker, &request(key, version, &lying)),
                    "API {key}, version {version}: {lie} at {position}"
                );
            }
        }
    }
    assert_untouched(broker);
}
