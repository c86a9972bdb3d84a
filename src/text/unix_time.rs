//! Unix times without a unit. The unit is recognized by the size of the number.
//!
//! Programs write Unix times in seconds, milliseconds, microseconds or nanoseconds. Each unit makes the number a
//! thousand times as large, so a time between 1973 and 2100 is plausible in one unit only. There is one exception:
//! times in microseconds from the first hour of 1970, and from some days up to the middle of February, look like
//! times in seconds or milliseconds.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Seconds,
    Milliseconds,
    Microseconds,
    Nanoseconds,
}

/// 3 March 1973 in seconds. The unit of smaller numbers can't be recognized.
const FIRST_S: u64 = 100_000_000;
/// The year 2100 in seconds.
const END_S: u64 = 4_102_444_800;
/// The last microsecond that can be written as a date, whose year has four digits.
pub(crate) const LAST_US: u64 = 253_402_207_200_000_000;

impl Unit {
    /// Finds the unit in which `number` is a plausible time.
    pub(crate) fn of(number: u64) -> Option<Unit> {
        match number {
            FIRST_S..END_S => Some(Unit::Seconds),
            // The range of seconds, a thousand times as large.
            100_000_000_000..4_102_444_800_000 => Some(Unit::Milliseconds),
            4_102_444_800_000..=LAST_US => Some(Unit::Microseconds),
            253_402_207_200_000_001..4_102_444_800_000_000_000 => Some(Unit::Nanoseconds),
            _ => None,
        }
    }

    /// Returns the unit's name for messages.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Unit::Seconds => "seconds",
            Unit::Milliseconds => "milliseconds",
            Unit::Microseconds => "microseconds",
            Unit::Nanoseconds => "nanoseconds",
        }
    }

    /// Converts `number` of this unit to microseconds, and drops nanoseconds.
    pub(crate) const fn to_micros(self, number: u64) -> u64 {
        match self {
            Unit::Seconds => number.saturating_mul(1_000_000),
            Unit::Milliseconds => number.saturating_mul(1000),
            Unit::Microseconds => number,
            Unit::Nanoseconds => number / 1000,
        }
    }
}

/// Converts a time to microseconds; `None` if it isn't plausible in any unit.
pub(crate) fn to_micros(number: u64) -> Option<u64> {
    Unit::of(number).map(|unit| unit.to_micros(number))
}

/// Converts a time with a fraction to microseconds, such as that of Python's `time.time()`.
pub(crate) fn fraction_to_micros(number: f64) -> Option<u64> {
    if !(0.0..1e19).contains(&number) {
        return None;
    }
    let whole = number.trunc() as u64;
    let unit = Unit::of(number as u64)?;
    let micros_of_one = unit.to_micros(1) as f64;
    Some(unit.to_micros(whole) + (number.fract() * micros_of_one).round() as u64)
}

/// Parses a time into microseconds. It may have a fraction and an exponent.
pub(crate) fn parse(text: &str) -> Option<u64> {
    if !text.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    match text.parse() {
        Ok(number) => to_micros(number),
        Err(_) => fraction_to_micros(text.parse().ok()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::time::format_rfc3339;

    const NOON_US: u64 = 1_797_674_400_123_456;

    #[test]
    fn the_size_of_a_number_tells_its_unit() {
        for (number, micros) in [
            (1_797_674_400, 1_797_674_400_000_000),
            (1_797_674_400_123, 1_797_674_400_123_000),
            (NOON_US, NOON_US),
            (1_797_674_400_123_456_789, NOON_US),
            (FIRST_S, 100_000_000_000_000),
            (946_684_800, 946_684_800_000_000),
            (946_684_800_000, 946_684_800_000_000),
            (LAST_US, LAST_US),
        ] {
            assert_eq!(to_micros(number), Some(micros), "{number}");
        }
        for number in [0, 12, FIRST_S - 1, END_S, 99_999_999_999, END_S * 1_000_000_000, u64::MAX] {
            assert_eq!(to_micros(number), None, "{number}");
        }
    }

    #[test]
    fn fractions_are_of_the_same_unit() {
        for (text, micros) in [
            ("1797674400.123", 1_797_674_400_123_000),
            ("1797674400.123456", NOON_US),
            ("1797674400123.456", NOON_US),
            ("1.7976744e9", 1_797_674_400_000_000),
            ("1797674400", 1_797_674_400_000_000),
        ] {
            assert_eq!(parse(text), Some(micros), "{text}");
        }
        for bad in ["", "-1797674400", "+1797674400", "12.5", "inf", "nan", "1e99", "1797674400s"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn the_last_microsecond_is_that_of_the_calendar() {
        assert!(format_rfc3339(LAST_US).is_some());
        assert_eq!(format_rfc3339(LAST_US + 1), None);
    }
}
