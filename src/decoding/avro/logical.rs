//! Avro's logical types, as text. As the specification demands, one that is unknown or invalid is ignored.

use jiff::SignedDuration;
use jiff::civil::DateTime;
use num_bigint::BigInt;
use serde_json::{Map, Value};

use crate::decoding::json::Json;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const DAY_SECONDS: i64 = 86_400;

/// Finding the digits of a decimal takes quadratic time. PostgreSQL's largest precision, 1,000, needs 416 bytes.
const MAX_DECIMAL_BYTES: usize = 512;
const MAX_SCALE: u64 = 16_383;

/// How an `int` or a `long` is shown. Times count fractions of a second that have this many digits.
#[derive(Clone, Copy, Debug)]
pub(super) enum NumberAs {
    Number,
    Date,
    Time { digits: u32 },
    Timestamp { digits: u32 },
    LocalTimestamp { digits: u32 },
}

/// How `bytes` or a `fixed` is shown.
#[derive(Clone, Copy, Debug)]
pub(super) enum BytesAs {
    Base64,
    Decimal { scale: usize },
    Uuid,
}

fn logical_type(object: &Map<String, Value>) -> &str {
    object.get("logicalType").and_then(Value::as_str).unwrap_or_default()
}

impl NumberAs {
    pub(super) fn of_int(object: &Map<String, Value>) -> NumberAs {
        match logical_type(object) {
            "date" => NumberAs::Date,
            "time-millis" => NumberAs::Time { digits: 3 },
            _ => NumberAs::Number,
        }
    }

    pub(super) fn of_long(object: &Map<String, Value>) -> NumberAs {
        match logical_type(object) {
            "time-micros" => NumberAs::Time { digits: 6 },
            "timestamp-millis" => NumberAs::Timestamp { digits: 3 },
            "timestamp-micros" => NumberAs::Timestamp { digits: 6 },
            "timestamp-nanos" => NumberAs::Timestamp { digits: 9 },
            "local-timestamp-millis" => NumberAs::LocalTimestamp { digits: 3 },
            "local-timestamp-micros" => NumberAs::LocalTimestamp { digits: 6 },
            "local-timestamp-nanos" => NumberAs::LocalTimestamp { digits: 9 },
            _ => NumberAs::Number,
        }
    }

    /// A time that the calendar or the clock doesn't have stays a number. Programs use such values for "never".
    pub(super) fn write(self, number: i64, json: &mut Json) {
        if self.write_as_text(number, json).is_none() {
            json.scalar(number);
        }
    }

    fn write_as_text(self, number: i64, json: &mut Json) -> Option<()> {
        match self {
            NumberAs::Number => return None,
            NumberAs::Date => json.quoted(after_epoch(number.checked_mul(DAY_SECONDS)?, 0)?.date()),
            NumberAs::Time { digits } => {
                let time = after_epoch(number, digits).filter(|it| it.date() == EPOCH.date())?;
                json.quoted(format_args!("{:.*}", digits as usize, time.time()));
            }
            NumberAs::Timestamp { digits } => {
                json.quoted(format_args!("{:.*}Z", digits as usize, after_epoch(number, digits)?));
            }
            NumberAs::LocalTimestamp { digits } => {
                json.quoted(format_args!("{:.*}", digits as usize, after_epoch(number, digits)?));
            }
        }
        Some(())
    }
}

/// The crate's `Timestamp` would lack 9999-12-31, which databases often hold.
fn after_epoch(number: i64, digits: u32) -> Option<DateTime> {
    let per_second = 10_i64.pow(digits);
    let nanos = number % per_second * 10_i64.pow(9 - digits);
    EPOCH.checked_add(SignedDuration::new(number / per_second, nanos as i32)).ok()
}

impl BytesAs {
    /// `size` is that of a `fixed`.
    pub(super) fn of(object: &Map<String, Value>, size: Option<usize>) -> BytesAs {
        let scale = object.get("scale").map_or(Some(0), Value::as_u64);
        match (logical_type(object), scale) {
            ("decimal", Some(scale @ ..=MAX_SCALE)) => BytesAs::Decimal { scale: scale as usize },
            ("uuid", _) if size == Some(16) => BytesAs::Uuid,
            _ => BytesAs::Base64,
        }
    }

    pub(super) fn write(self, bytes: &[u8], json: &mut Json) -> Result<(), String> {
        match self {
            BytesAs::Base64 => json.base64(bytes),
            BytesAs::Decimal { scale } => json.quoted(decimal(bytes, scale)?),
            BytesAs::Uuid => {
                let number = bytes.iter().fold(0, |high, low| high << 8 | u128::from(*low));
                let mut text = format!("{number:032x}");
                for at in [20, 16, 12, 8] {
                    text.insert(at, '-');
                }
                json.quoted(text);
            }
        }
        Ok(())
    }
}

fn decimal(unscaled: &[u8], scale: usize) -> Result<String, String> {
    if unscaled.len() > MAX_DECIMAL_BYTES {
        return Err(format!("a decimal has more than {MAX_DECIMAL_BYTES} bytes"));
    }
    let digits = BigInt::from_signed_bytes_be(unscaled).to_string();
    let (sign, digits) = digits.split_at(usize::from(digits.starts_with('-')));
    let mut text = format!("{sign}{digits:0>width$}", width = scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    Ok(text)
}
