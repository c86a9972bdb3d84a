//! Reads the body of an append to a log or a topic, and makes records of it.

use std::mem::size_of;

use axum::extract::Request;
use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};

use super::super::body::{BodyLimits, RequestBody, UnreadBody};
use super::super::coding::Coding;
use super::super::problem::Problem;
use super::super::query::Query;
use super::super::request_error::RequestError;
use super::batch;
use super::body_type::{self, BodyType};
use super::split::Split;
use crate::server::http::producer;
use crate::service::{Header, NewRecord};
use crate::text::json_record::FromJson;

const BODY: &str =
    "the record's bytes, as `curl -d hello` does; an empty record needs a Content-Type";

/// The text of the field `warning` in the response to an append.
pub(super) const EXPIRED: &str = "some records are older than the retention, which may remove them at once: append them without their timestamps";

/// How a body is to be understood, from the query and the headers of its request.
pub(super) struct BodyFormat {
    coding: Coding,
    body_type: BodyType,
    split: Option<Split>,
    labels: Labels,
    /// Whether an empty body is an empty record, rather than a mistake.
    may_be_empty: bool,
}

impl BodyFormat {
    pub(super) fn of(request: &Request, query: &Query) -> Result<BodyFormat, RequestError> {
        let headers = request.headers();
        let split = query.get("split", Split::parse)?;
        let body_type = BodyType::of(headers)?;
        let labels = Labels::of(headers)?;
        if split.is_some() || matches!(body_type, BodyType::Lines | BodyType::Document) {
            labels.expect_none()?;
        }
        let has_body =
            headers.contains_key(CONTENT_LENGTH) || headers.contains_key(TRANSFER_ENCODING);
        let has_type = headers.get(CONTENT_TYPE).is_some_and(|value| !value.is_empty());
        let is_described = has_type || labels != Labels::default();
        let may_be_empty = has_body && is_described;
        Ok(BodyFormat { coding: Coding::of(headers)?, body_type, split, labels, may_be_empty })
    }

    /// Returns a function that prepares the problems of this request for its client. Clients that use `split` are log
    /// shippers, and most of those retry only after status 503.
    pub(super) fn failure(&self) -> impl Fn(Problem) -> Box<Problem> + Copy + use<> {
        let is_from_shipper = self.split.is_some();
        move |problem| Box::new(if is_from_shipper { problem.retryable() } else { problem })
    }

    /// Reads the records. Their memory stays reserved until the returned body is dropped.
    pub(super) async fn read<R: FromJson>(
        self,
        body: UnreadBody,
        limits: &BodyLimits,
    ) -> Result<(Vec<R>, RequestBody), RequestError> {
        let mut body = self.coding.read_body(limits, body).await?;
        Ok((self.records(&mut body, limits)?, body))
    }

    fn records<R: FromJson>(
        self,
        body: &mut RequestBody,
        limits: &BodyLimits,
    ) -> Result<Vec<R>, RequestError> {
        if let Some(split) = self.split {
            let values = split.values(&body_type::without_byte_order_mark(&body.bytes)?)?;
            limits.reserve(body, values.len() * size_of::<R>())?;
            return Ok(values.into_iter().map(|value| NewRecord::new(value).into()).collect());
        }
        if self.body_type == BodyType::Raw {
            return self.raw(body);
        }
        let text = body_type::without_byte_order_mark(&body.bytes)?;
        if self.body_type == BodyType::OtherDocument && !batch::has_records(&text)? {
            return self.raw(body);
        }
        self.labels.expect_none()?;
        let records = in_json(self.body_type, &text, body, limits)?;
        body.bytes = Bytes::new();
        Ok(records)
    }

    /// Makes one record of the whole body.
    fn raw<R: FromJson>(self, body: &mut RequestBody) -> Result<Vec<R>, RequestError> {
        if body.bytes.is_empty() && !self.may_be_empty {
            let reason = "it is missing".to_owned();
            return Err(RequestError::Malformed { reason, expected: BODY });
        }
        let Labels { key, headers } = self.labels;
        let value = std::mem::take(&mut body.bytes);
        Ok(vec![NewRecord { value, key, headers, ..NewRecord::default() }.into()])
    }
}

/// Parses records in JSON. They are copied, so the caller can drop the body after this. Its memory stays reserved for
/// their bytes, and this reserves more for the rest of them.
fn in_json<R: FromJson>(
    body_type: BodyType,
    text: &[u8],
    body: &mut RequestBody,
    limits: &BodyLimits,
) -> Result<Vec<R>, RequestError> {
    let is_lines = body_type == BodyType::Lines;
    let records: Vec<R> = if is_lines { batch::of_lines(text) } else { batch::of_document(text) }?;
    let n_headers: usize = records.iter().map(|record| record.record().headers.len()).sum();
    limits.reserve(body, records.len() * size_of::<R>() + n_headers * size_of::<Header>())?;
    Ok(records)
}

const KEY: &str = "x-proglog-key";
const HEADER: &str = "x-proglog-header-";
const PREFIX: &str = "x-proglog-";

/// The key and the headers of a raw record, which an append sends as headers of its request.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Labels {
    pub(super) key: Option<Bytes>,
    pub(super) headers: Vec<Header>,
}

impl Labels {
    /// Reads the headers of a request. HTTP doesn't preserve the case of their names, so the record gets them in lower
    /// case.
    pub(super) fn of(headers: &HeaderMap) -> Result<Labels, RequestError> {
        let mut labels = Labels::default();
        for (name, value) in headers {
            let Some(rest) = name.as_str().strip_prefix(PREFIX) else { continue };
            if producer::is_header(name.as_str()) {
                continue;
            }

            let bad = |reason: &str| Err(RequestError::bad_header(name.as_str(), reason));
            if name == KEY {
                if labels.key.is_some() {
                    return bad("is given twice");
                }
                labels.key = Some(Bytes::copy_from_slice(value.as_bytes()));
                continue;
            }

            let Some(name) = name.as_str().strip_prefix(HEADER) else {
                return bad(&format!(
                    "there is no header with `{rest}`: use {KEY} or {HEADER}NAME"
                ));
            };
            if name.is_empty() {
                return bad("the record's header has no name");
            }
            labels.headers.push(Header { name: name.to_owned(), value: value.as_bytes().to_vec() });
        }
        Ok(labels)
    }

    /// Rejects a key and headers, for bodies whose records have their own.
    fn expect_none(&self) -> Result<(), RequestError> {
        if *self == Labels::default() {
            return Ok(());
        }
        let reason = "is only for raw records; records in JSON have the fields `key` and `headers`";
        Err(RequestError::bad_header(&format!("{PREFIX}*"), reason))
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::{HeaderName, HeaderValue};

    use super::*;

    fn labels(fields: &[(&'static str, &'static [u8])]) -> Result<Labels, RequestError> {
        let mut headers = HeaderMap::new();
        for (name, value) in fields {
            let value = HeaderValue::from_bytes(value).expect("a value");
            headers.append(HeaderName::from_static(name), value);
        }
        Labels::of(&headers)
    }

    #[test]
    fn key_and_headers_are_bytes_in_their_order() {
        let found = labels(&[
            ("x-proglog-key", b"\xE4"),
            ("x-proglog-header-b", b"2"),
            ("host", b"localhost"),
            ("x-proglog-header-b", b""),
        ]);
        let found = found.expect("labels");
        assert_eq!(found.key.as_deref(), Some(&b"\xE4"[..]));
        let header = |value: &[u8]| Header { name: "b".into(), value: value.into() };
        assert_eq!(found.headers, [header(b"2"), header(b"")]);
        assert!(found.expect_none().is_err());
        assert!(labels(&[("host", b"localhost")]).expect("none").expect_none().is_ok());
    }

    #[test]
    fn misspelt_names_are_rejected() {
        for name in ["x-proglog-keys", "x-proglog-header-", "x-proglog-header"] {
            assert!(labels(&[(name, b"1")]).is_err(), "{name}");
        }
        assert!(labels(&[("x-proglog-key", b"1"), ("x-proglog-key", b"1")]).is_err());
    }
}
