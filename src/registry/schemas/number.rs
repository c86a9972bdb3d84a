//! A number of JSON with all its digits. As floats, the bounds of 64-bit integers would be equal to their neighbors.

use std::cmp::Ordering;
use std::fmt::{self, Display};
use std::sync::Arc;

/// Numbers with up to this many zeros before or after their digits are written without an exponent.
const MAX_ZEROS: i64 = 20;

/// Comparing two numbers counts as one step, so they have to be short.
const MAX_DIGITS: usize = 1000;

/// The number `0.DIGITS` times ten to the power of `point`. Each number has one representation, so `1.0` equals `1`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Number {
    is_negative: bool,
    point: i16,
    /// The significant digits, which neither begin nor end with 0.
    digits: Arc<str>,
}

impl Number {
    /// `text` is a valid number of JSON. Returns `None` if it is out of range or too long.
    pub(super) fn parse(text: &str) -> Option<Number> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let unsigned = mantissa.trim_start_matches('-');
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let all = [whole, fraction].concat();
        let digits = all.trim_start_matches('0');
        if digits.is_empty() {
            return Some(Number::default());
        }
        let n_whole = i32::try_from(digits.len()).ok()? - i32::try_from(fraction.len()).ok()?;
        let point = n_whole.checked_add(exponent.parse().ok()?)?.try_into().ok()?;
        let digits = digits.trim_end_matches('0');
        let is_negative = text.starts_with('-');
        (digits.len() <= MAX_DIGITS).then(|| Number { is_negative, point, digits: digits.into() })
    }

    pub(super) fn of(integer: i128) -> Number {
        Number::parse(&integer.to_string()).unwrap_or_default()
    }

    pub(super) fn is_integer(&self) -> bool {
        usize::try_from(self.point).is_ok_and(|point| point >= self.digits.len())
    }

    /// `None` for a fraction, and for more than 38 digits.
    pub(super) fn to_integer(&self) -> Option<i128> {
        if !self.is_integer() || self.point > 38 {
            return None;
        }
        let width = self.point.max(1) as usize;
        Some(format!("{:0<width$}", self.digits).parse::<i128>().ok()? * i128::from(self.sign()))
    }

    fn sign(&self) -> i8 {
        if self.is_negative { -1 } else { i8::from(!self.digits.is_empty()) }
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Number) -> Ordering {
        let by_size = (self.point, &self.digits).cmp(&(other.point, &other.digits));
        self.sign().cmp(&other.sign()).then(if self.is_negative {
            by_size.reverse()
        } else {
            by_size
        })
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Number) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Forms contain this text, so it must never change.
impl Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = &*self.digits;
        let sign = if self.is_negative { "-" } else { "" };
        let point = i64::from(self.point);
        let n_trailing = point - digits.len() as i64;
        let zeros = |count: i64| "0".repeat(count as usize);
        if digits.is_empty() {
            f.write_str("0")
        } else if point < -MAX_ZEROS || n_trailing > MAX_ZEROS {
            write!(f, "{sign}{digits}e{n_trailing}")
        } else if n_trailing >= 0 {
            write!(f, "{sign}{digits}{}", zeros(n_trailing))
        } else if point <= 0 {
            write!(f, "{sign}0.{}{digits}", zeros(-point))
        } else {
            let (whole, fraction) = digits.split_at(point as usize);
            write!(f, "{sign}{whole}.{fraction}")
        }
    }
}
