//! Reads the body of an append to a log or a topic, and makes records of it.

use std::mem::size_of;

use axum::extract::Request;
use bytes::Bytes;
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};

use super::super::body::{BodyLimits, RequestBody, UnreadBody};
use super::super::coding::Coding;
use super::super::problem::Problem;
use super::super::query::Query;
use super::super::request_error::RequestError;
use super::body_type::BodyType;
use super::labels::Labels;
use super::split::Split;
use super::{batch, charset};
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
            let values = split.values(&charset::without_byte_order_mark(&body.bytes)?)?;
            limits.reserve(body, values.len() * size_of::<R>())?;
            return Ok(values.into_iter().map(|value| NewRecord::new(value).into()).collect());
        }
        if self.body_type == BodyType::Raw {
            return self.raw(body);
        }
        let text = charset::without_byte_order_mark(&body.bytes)?;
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
            return Err(RequestError::Malformed {
                reason: "it is missing".to_owned(),
                expected: BODY,
            });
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
