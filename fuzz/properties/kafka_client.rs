//! What a client of Kafka reads: a broker's responses and batches, and a properties file. Any bytes decode without a
//! panic, and what is accepted keeps the promises that a copy relies on.

use std::ops::{Range, RangeInclusive};

use bytes::Bytes;

use super::kafka::protocol;
#[cfg(feature = "program")]
use crate::client::kafka::properties;
use crate::log::extend_checksum;

#[cfg(not(feature = "program"))]
#[allow(dead_code, reason = "the client isn't built")]
#[path = "../../src/client/kafka/properties.rs"]
mod properties;

use properties::{Jaas, Properties};
use protocol::consumed::{AbortedTransaction, ConsumedBatches};
use protocol::queries::{Query, decode_response, groups, partitions, session, topics};

/// Takes `bytes` as a response to each request in each version, and as batches.
///
/// # Panics
/// A property doesn't hold.
pub fn kafka_response(bytes: &[u8]) {
    let bytes = Bytes::copy_from_slice(bytes);
    decode::<session::ApiVersions>(&bytes, 0..=0);
    decode::<session::SaslHandshake<'_>>(&bytes, 1..=1);
    decode::<session::SaslAuthenticate<'_>>(&bytes, 0..=1);
    decode::<topics::Metadata<'_>>(&bytes, 4..=10);
    decode::<topics::DescribeConfigs<'_>>(&bytes, 1..=2);
    decode::<groups::ListGroups>(&bytes, 1..=5);
    decode::<groups::FindCoordinator<'_>>(&bytes, 1..=2);
    decode::<groups::DescribeGroups<'_>>(&bytes, 1..=2);
    decode::<groups::ConsumerGroupDescribe<'_>>(&bytes, 0..=0);
    decode::<groups::OffsetFetch<'_>>(&bytes, 3..=5);
    decode::<partitions::ListOffsets<'_>>(&bytes, 2..=5);
    let fetches = decode::<partitions::Fetch<'_>>(&bytes, 5..=13);
    for fetched in fetches.into_iter().flat_map(partitions::Fetched::into_partitions) {
        check_batches(&fetched.batches, &fetched.aborted);
    }
    check_batches(&bytes, &[]);
}

fn decode<Q: Query>(bytes: &Bytes, versions: RangeInclusive<i16>) -> Vec<Q::Response> {
    versions.filter_map(|version| decode_response::<Q>(bytes.clone(), version, 0).ok()).collect()
}

/// A part of the offsets has the same records whether it is read alone or with all others.
fn check_batches(bytes: &[u8], aborted: &[AbortedTransaction]) {
    let bytes = with_checksums(bytes);
    let (all, end) = consume(&bytes, aborted, 0..u64::MAX);
    let part = end / 3..end - end / 3;
    let expected = Vec::from_iter(all.into_iter().filter(|(offset, _)| part.contains(offset)));
    assert_eq!(consume(&bytes, aborted, part.clone()), (expected, part.end));
}

/// Returns each record with its offset, and the final position. Offsets have to rise, and to stay below the position.
fn consume(
    bytes: &Bytes,
    aborted: &[AbortedTransaction],
    wanted: Range<u64>,
) -> (Vec<(u64, String)>, u64) {
    let mut batches =
        ConsumedBatches::new(bytes.clone(), aborted.to_vec(), wanted.clone(), 1 << 16);
    let mut records = Vec::new();
    let mut next = wanted.start;
    while let Some(Ok(batch)) = batches.next() {
        for record in batch.records() {
            assert!((next..batches.position()).contains(&record.offset));
            assert_eq!(record.headers.len(), record.headers.clone().count());
            records.push((record.offset, format!("{record:?}")));
            next = record.offset + 1;
        }
    }
    (records, batches.position())
}

/// Sets the checksum of each batch right, since the fuzzer would hardly get past it.
fn with_checksums(bytes: &[u8]) -> Bytes {
    let mut bytes = bytes.to_vec();
    let mut rest = &mut bytes[..];
    while let Some(&[.., a, b, c, d]) = rest.first_chunk::<12>() {
        let length = u32::from_be_bytes([a, b, c, d]) as usize + 12;
        let Some(batch) = rest.split_off_mut(..length).filter(|it| it.len() > 21) else { break };
        let checksum = extend_checksum(0, &batch[21..]);
        batch[17..21].copy_from_slice(&checksum.to_be_bytes());
    }
    bytes.into()
}

/// Takes `bytes` as a properties file and as a JAAS configuration. Taken as a password, they come through both.
///
/// # Panics
/// A property doesn't hold.
pub fn kafka_properties(bytes: &[u8]) {
    if let Ok(properties) = Properties::parse(bytes) {
        let is_harmless = |name: &String| name.bytes().all(|byte| matches!(byte, b' '..=b'z'));
        assert!(properties.unused().iter().all(is_harmless));
    }
    let password = String::from_utf8_lossy(bytes);
    drop(Jaas::parse(&password));
    let quoted = password.replace('\\', "\\\\").replace('"', "\\\"");
    let jaas = format!("Module required password=\"{quoted}\";");
    let escaped =
        String::from_iter(jaas.encode_utf16().map(|unit| format!("\\u{unit:04x}\\\r\n ")));
    let mut file =
        Properties::parse(format!("sasl.jaas.config={escaped}").as_bytes()).expect("a file");
    let jaas = Jaas::parse(&file.take("sasl.jaas.config").expect("the key")).expect("a module");
    assert_eq!(jaas.options["password"], password);
}
