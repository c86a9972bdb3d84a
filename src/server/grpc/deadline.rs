//! Enforces the deadline in the header `grpc-timeout`. Clients cancel such calls themselves, but one that is gone or
//! slow may not tell the server.

use std::future::pending;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::response::Response;
use hyper::body::Frame;
use hyper::header::{HeaderMap, HeaderName};
use tokio::time::{Sleep, sleep};
use tonic::Status;

use super::status::with_code;
use crate::error::StableCode;

const TIMEOUT: &str = "grpc-timeout";

/// The most digits of a timeout.
const MAX_DIGITS: usize = 8;

/// The deadline of a call, if it has one.
#[derive(Debug, Default)]
pub(super) struct Deadline(Option<Pin<Box<Sleep>>>);

impl Deadline {
    /// Reads the deadline from the header of a call.
    ///
    /// # Errors
    /// The header is malformed.
    pub(super) fn of(headers: &HeaderMap) -> Result<Deadline, Status> {
        let Some(timeout) = headers.get(const { HeaderName::from_static(TIMEOUT) }) else {
            return Ok(Deadline(None));
        };
        let time = timeout.to_str().ok().and_then(parse).ok_or_else(|| {
            let message = format!("the header `{TIMEOUT}` is not a valid time: {timeout:?}");
            with_code(
                &StableCode::BadTimeout,
                &message,
                "use up to 8 digits and H, M, S, m, u or n, as in `10S`",
            )
        })?;
        Ok(Deadline(Some(Box::pin(sleep(time)))))
    }

    /// Ends the body of a response when the deadline passes.
    pub(super) fn bound(self, response: Response) -> Response {
        let Some(deadline) = self.0 else { return response };
        response.map(|body| Body::new(DeadlineBody { body, deadline, is_over: false }))
    }

    /// Waits until the deadline has passed.
    pub(super) async fn exceeded(&mut self) -> Status {
        match &mut self.0 {
            Some(deadline) => deadline.await,
            None => pending().await,
        }
        exceeded()
    }
}

fn exceeded() -> Status {
    let hint = "allow more time; an append may still have been done";
    let message = "the deadline of the call has passed";
    with_code(&StableCode::DeadlineExceeded, message, hint)
}

/// Parses digits and a unit.
fn parse(timeout: &str) -> Option<Duration> {
    let (digits, unit) = timeout.split_at_checked(timeout.len().checked_sub(1)?)?;
    if digits.len() > MAX_DIGITS || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let n: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(n * 3600),
        "M" => Duration::from_secs(n * 60),
        "S" => Duration::from_secs(n),
        "m" => Duration::from_millis(n),
        "u" => Duration::from_micros(n),
        "n" => Duration::from_nanos(n),
        _ => return None,
    })
}

/// A body that ends at a deadline.
struct DeadlineBody {
    body: Body,
    deadline: Pin<Box<Sleep>>,
    is_over: bool,
}

impl HttpBody for DeadlineBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.is_over {
            return Poll::Ready(None);
        }
        if self.deadline.as_mut().poll(context).is_pending() {
            return Pin::new(&mut self.body).poll_frame(context);
        }
        // Drops the source of the response and its memory now, not when the client has read the end.
        self.is_over = true;
        self.body = Body::empty();
        let mut trailers = HeaderMap::new();
        // Without trailers, the client still sees that the call was aborted.
        let _ = exceeded().add_header(&mut trailers);
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_over || self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use http_body_util::BodyExt;

    use super::*;

    #[test]
    fn a_timeout_is_digits_and_a_unit() {
        assert_eq!(parse("10S"), Some(Duration::from_secs(10)));
        assert_eq!(parse("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        assert_eq!(parse("1500m"), Some(Duration::from_millis(1500)));
        for bad in ["", "S", "10", "+1S", "1.5S", "123456789S", "10s", "ä"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }

    fn in_seconds(seconds: u64) -> Deadline {
        Deadline(Some(Box::pin(sleep(Duration::from_secs(seconds)))))
    }

    #[tokio::test(start_paused = true)]
    async fn a_pending_response_ends_at_the_deadline() {
        assert_eq!(in_seconds(1).exceeded().await.code(), Code::DeadlineExceeded);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_ends_at_the_deadline() {
        let endless = futures_util::stream::pending::<Result<Bytes, axum::Error>>();
        let endless = Response::new(Body::from_stream(endless));
        let mut body = in_seconds(1).bound(endless).into_body();
        let trailers = body.frame().await.expect("an end").expect("in order").into_trailers();
        assert_eq!(trailers.expect("trailers")["grpc-status"], "4");
        assert!(body.frame().await.is_none());
    }
}
