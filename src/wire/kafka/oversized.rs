//! Shortens a produce request that is too long for the server, while it arrives.
//!
//! If the server closed the connection, the producer would send the request again and again. It needs a response that
//! names each partition, and those names lie between the batches. So all fields are copied, and a batch that doesn't
//! fit is replaced with a *stub*: its header, with an impossible length. The result is served like any other request,
//! and each stub gets `MESSAGE_TOO_LARGE`.

use bytes::{Buf, BufMut};

use super::api_key::ApiKey;
use super::batch_header::{HEADER_BYTES, LENGTH};
use super::reader::{self, Decoded, Malformed, TRUNCATED};

/// The longest request that is shortened. This is the default of Kafka's `socket.request.max.bytes`.
pub(crate) const MAX_OVERSIZED_BYTES: usize = 100 << 20;

const STUB_LENGTH: [u8; 4] = i32::MAX.to_be_bytes();

/// The most bytes that a step has to see at once: a varint, and the header of a batch.
const LOOKAHEAD: usize = 5 + HEADER_BYTES;

pub(super) fn is_stub(batch: &[u8]) -> bool {
    batch.len() == HEADER_BYTES && batch[LENGTH] == STUB_LENGTH
}

/// A part of the request that is still to come.
#[derive(Clone, Copy)]
enum RequestPart {
    /// This many bytes that are copied.
    Keep(usize),
    /// This many bytes that are dropped.
    Skip(usize),
    /// The request's header, up to its client id.
    Header,
    Text,
    /// A count, and then these steps for each element.
    Array(&'static [RequestPart]),
    /// This many more elements.
    Elements(usize, &'static [RequestPart]),
    Batch,
    /// The tagged fields that end a structure in the flexible encoding.
    Tags,
    Tag,
}

/// The index and the batch of a partition.
const PARTITION: &[RequestPart] = &[RequestPart::Keep(4), RequestPart::Batch, RequestPart::Tags];
const TOPIC: &[RequestPart] =
    &[RequestPart::Text, RequestPart::Array(PARTITION), RequestPart::Tags];
/// `acks` and the timeout, and then the topics.
const BODY: &[RequestPart] = &[RequestPart::Keep(6), RequestPart::Array(TOPIC)];

/// A request that is arriving.
pub(crate) struct OversizedRequest {
    /// The shortened request so far.
    pub(crate) kept: Vec<u8>,
    /// A stack, whose last step comes next.
    steps: Vec<RequestPart>,
    n_missing: usize,
    max_bytes: usize,
    is_flexible: bool,
}

impl OversizedRequest {
    /// Begins to shorten a request of this `length` to at most `max_bytes`.
    pub(crate) fn new(length: usize, max_bytes: usize) -> OversizedRequest {
        OversizedRequest {
            kept: Vec::new(),
            steps: vec![RequestPart::Header],
            n_missing: length,
            max_bytes,
            is_flexible: false,
        }
    }

    pub(crate) const fn is_complete(&self) -> bool {
        self.n_missing == 0
    }

    /// Takes the next bytes, and returns how many it has used. The others have to be passed again.
    pub(crate) fn feed(&mut self, input: &[u8]) -> Decoded<usize> {
        let n_given = input.len().min(self.n_missing);
        let mut rest = &input[..n_given];
        while !self.is_complete() && rest.len() >= LOOKAHEAD.min(self.n_missing) {
            let n_before = rest.len();
            let step = self.steps.pop().unwrap_or(RequestPart::Skip(self.n_missing));
            self.take(step, &mut rest)?;
            self.n_missing -= n_before - rest.len();
            if self.kept.len() > self.max_bytes {
                return Err(Malformed("it is too long even without its batches"));
            }
        }
        Ok(n_given - rest.len())
    }

    fn take(&mut self, step: RequestPart, rest: &mut &[u8]) -> Decoded<()> {
        let start = *rest;
        match step {
            RequestPart::Keep(0) | RequestPart::Skip(0) | RequestPart::Elements(0, _) => {}
            RequestPart::Keep(n_bytes) => {
                self.steps.push(RequestPart::Keep(advance(rest, n_bytes)))
            }
            RequestPart::Skip(n_bytes) => {
                self.steps.push(RequestPart::Skip(advance(rest, n_bytes)));
                return Ok(());
            }
            RequestPart::Batch => return self.take_batch(rest),
            RequestPart::Header => self.take_header(rest)?,
            RequestPart::Text => self.steps.push(RequestPart::Keep(self.length(rest, 2)?)),
            RequestPart::Array(element) => {
                self.steps.push(RequestPart::Elements(self.length(rest, 4)?, element))
            }
            RequestPart::Elements(count, element) => {
                self.steps.push(RequestPart::Elements(count - 1, element));
                self.steps.extend(element.iter().rev());
            }
            RequestPart::Tags if self.is_flexible => {
                self.steps.push(RequestPart::Elements(varint(rest)?, &[RequestPart::Tag]));
            }
            RequestPart::Tags => {}
            RequestPart::Tag => {
                let _tag = varint(rest)?;
                self.steps.push(RequestPart::Keep(varint(rest)?));
            }
        }
        self.kept.put_slice(&start[..start.len() - rest.len()]);
        Ok(())
    }

    fn take_header(&mut self, rest: &mut &[u8]) -> Decoded<()> {
        let mut numbers = rest.split_off(..8).ok_or(TRUNCATED)?;
        let api_key = numbers.get_i16();
        let version = numbers.get_i16();
        if api_key != ApiKey::Produce.number() {
            return Err(Malformed("it isn't a produce request of Kafka's protocol"));
        }
        // The client id always has the classic encoding.
        let client_id = RequestPart::Keep(self.length(rest, 2)?);
        self.is_flexible = ApiKey::Produce.is_flexible(version);
        let transactional_id = if version >= 3 { RequestPart::Text } else { RequestPart::Keep(0) };
        self.steps
            .extend([client_id, RequestPart::Tags, transactional_id].iter().chain(BODY).rev());
        Ok(())
    }

    fn take_batch(&mut self, rest: &mut &[u8]) -> Decoded<()> {
        let start = *rest;
        let length = self.length(rest, 4)?;
        let prefix = &start[..start.len() - rest.len()];
        if length > self.n_missing - prefix.len() {
            return Err(TRUNCATED);
        }
        // Half of the space is left for the names and the stubs that may follow.
        if length <= HEADER_BYTES || self.kept.len() + length <= self.max_bytes / 2 {
            self.kept.put_slice(prefix);
            self.steps.push(RequestPart::Keep(length));
            return Ok(());
        }
        if self.is_flexible {
            self.kept.put_u8(HEADER_BYTES as u8 + 1);
        } else {
            self.kept.put_u32(HEADER_BYTES as u32);
        }
        // The header names the producer, whose next batch must not overtake this one.
        let mut stub = rest.split_off(..HEADER_BYTES).ok_or(TRUNCATED)?.to_vec();
        stub[LENGTH].copy_from_slice(&STUB_LENGTH);
        self.kept.extend(stub);
        self.steps.push(RequestPart::Skip(length - HEADER_BYTES));
        Ok(())
    }

    /// Reads a length or a count that has `classic_bytes` in the classic encoding. Null counts as 0.
    fn length(&self, rest: &mut &[u8], classic_bytes: usize) -> Decoded<usize> {
        if self.is_flexible {
            return Ok(varint(rest)?.saturating_sub(1));
        }
        let mut field = rest.split_off(..classic_bytes).ok_or(TRUNCATED)?;
        Ok(usize::try_from(field.get_int(classic_bytes)).unwrap_or(0))
    }
}

/// Passes over up to `n_bytes`, and returns how many of them haven't arrived yet.
fn advance(rest: &mut &[u8], n_bytes: usize) -> usize {
    let n_arrived = n_bytes.min(rest.len());
    rest.advance(n_arrived);
    n_bytes - n_arrived
}

fn varint(rest: &mut &[u8]) -> Decoded<usize> {
    Ok(reader::varint(rest)? as usize)
}
