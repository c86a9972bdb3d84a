//! Avro's logical types, as text. As the specification demands, one that is unknown or invalid is ignored.
//!
//! Debezium and Kafka Connect have logical types of their own, which a schema names in the attribute `connect.name`.

use jiff::SignedDuration;
use jiff::civil::DateTime;
use num_bigint::BigInt;
use serde_json::{Map, Value};

use crate::decoding::error::{DecodeError, Result};
use crate::decoding::json::Json;
use crate::decoding::reading::Style;
use crate::decoding::schema_id::uuid_text;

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
    Decimal { scale: i64 },
    Uuid,
}

/// How a type is shown, without and with Debezium's types.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shown<T> {
    plain: T,
    with_debezium: T,
}

impl<T> Shown<T> {
    pub(super) fn by(self, style: Style) -> T {
        if style.has_debezium_types { self.with_debezium } else { self.plain }
    }
}

fn connect_name(object: &Map<String, Value>) -> &str {
    object.get("connect.name").and_then(Value::as_str).unwrap_or_default()
}

/// Whether a record is Debezium's decimal that carries its own scale.
pub(super) fn is_variable_decimal(full_name: &str, object: &Map<String, Value>) -> bool {
    [full_name, connect_name(object)].contains(&"io.debezium.data.VariableScaleDecimal")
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

    /// Debezium's timestamps are those of columns without a time zone.
    pub(super) fn or_of_debezium(self, object: &Map<String, Value>) -> Shown<NumberAs> {
        let with_debezium = match connect_name(object) {
            _ if !matches!(self, NumberAs::Number) => self,
            "io.debezium.time.Date" | "org.apache.kafka.connect.data.Date" => NumberAs::Date,
            "io.debezium.time.Time" | "org.apache.kafka.connect.data.Time" => {
                NumberAs::Time { digits: 3 }
            }
            "io.debezium.time.MicroTime" => NumberAs::Time { digits: 6 },
            "io.debezium.time.NanoTime" => NumberAs::Time { digits: 9 },
            "io.debezium.time.Timestamp" => NumberAs::LocalTimestamp { digits: 3 },
            "io.debezium.time.MicroTimestamp" => NumberAs::LocalTimestamp { digits: 6 },
            "io.debezium.time.NanoTimestamp" => NumberAs::LocalTimestamp { digits: 9 },
            "org.apache.kafka.connect.data.Timestamp" => NumberAs::Timestamp { digits: 3 },
            _ => self,
        };
        Shown { plain: self, with_debezium }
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
            ("decimal", Some(scale @ ..=MAX_SCALE)) => {
                BytesAs::Decimal { scale: scale.cast_signed() }
            }
            ("uuid", _) if size == Some(16) => BytesAs::Uuid,
            _ => BytesAs::Base64,
        }
    }

    pub(super) fn or_of_debezium(self, object: &Map<String, Value>) -> Shown<BytesAs> {
        let scale =
            object.get("connect.parameters").and_then(|it| it["scale"].as_str()?.parse().ok());
        let with_debezium = match (connect_name(object), scale) {
            ("org.apache.kafka.connect.data.Decimal", Some(scale)) => BytesAs::Decimal { scale },
            _ => self,
        };
        Shown { plain: self, with_debezium }
    }

    pub(super) fn write(self, bytes: &[u8], json: &mut Json) -> Result<()> {
        match self {
            BytesAs::Base64 => json.base64(bytes),
            BytesAs::Decimal { scale } => write_decimal(bytes, scale, json)?,
            BytesAs::Uuid => json.quoted(uuid_text(bytes)),
        }
        Ok(())
    }
}

fn write_decimal(unscaled: &[u8], scale: i64, json: &mut Json) -> Result<()> {
    if unscaled.len() > MAX_DECIMAL_BYTES {
        return Err(DecodeError::OverLimit(format!(
            "a decimal has more than {MAX_DECIMAL_BYTES} bytes"
        )));
    }
    if scale.unsigned_abs() > MAX_SCALE {
        return Err(DecodeError::OverLimit(format!("a decimal has the scale {scale}")));
    }
    let number = integer_text(unscaled);
    let (sign, digits) = number.split_at(usize::from(number.starts_with('-')));
    let n_places = scale.unsigned_abs() as usize;
    json.raw("\"");
    json.raw(sign);
    if scale > 0 {
        let (whole, fraction) = digits.split_at(digits.len().saturating_sub(n_places));
        json.raw(if whole.is_empty() { "0" } else { whole });
        json.raw(".");
        (fraction.len()..n_places).for_each(|_| json.raw("0"));
        json.raw(fraction);
    } else {
        json.raw(digits);
        if digits != "0" {
            (0..n_places).for_each(|_| json.raw("0"));
        }
    }
    json.raw("\"");
    Ok(())
}

/// The digits of a signed big-endian number. Most fit into an `i64`, which needs fewer allocations.
fn integer_text(bytes: &[u8]) -> String {
    match bytes {
        [first, rest @ ..] if bytes.len() <= size_of::<i64>() => {
            let highest = i64::from(first.cast_signed());
            rest.iter().fold(highest, |high, low| high << 8 | i64::from(*low)).to_string()
        }
        _ => BigInt::from_signed_bytes_be(bytes).to_string(),
    }
}
