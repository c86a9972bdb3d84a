//! Prints results, and formats numbers for people.

use std::io::{self, Write};

use clap::ValueEnum;
use indicatif::HumanCount;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;

use crate::text::printable::printable;
use crate::text::words::named_up_to;
pub(crate) use crate::text::words::{binary_bytes, counted, exact_bytes, named, quoted};

/// How results and errors are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// For people.
    #[default]
    Text,
    /// For programs: one document, or one object per line.
    Json,
}

/// Whether standard output is a pipe whose reader is gone. A write would fail then, but there is nothing to write while
/// the log is idle.
pub(crate) fn is_reader_gone() -> bool {
    let stdout = io::stdout();
    let mut descriptors = [PollFd::new(&stdout, PollFlags::empty())];
    poll(&mut descriptors, Some(&Timespec::default())).is_ok()
        && descriptors[0].revents().intersects(PollFlags::ERR | PollFlags::NVAL)
}

/// Prints one document as one line.
pub(crate) fn print_json(out: &mut impl Write, document: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *out, document)?;
    out.write_all(b"\n")?;
    out.flush()
}

/// Prints a result: one line for people, or one document.
pub(crate) fn print_result(
    out: &mut impl Write,
    format: OutputFormat,
    sentence: &str,
    document: &impl Serialize,
) -> io::Result<()> {
    match format {
        OutputFormat::Json => print_json(out, document),
        OutputFormat::Text => writeln!(out, "{sentence}").and_then(|()| out.flush()),
    }
}

/// For fields that are left out of JSON if they are 0.
pub(crate) const fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Prints rows in aligned columns. Columns are aligned to the right if their heading begins with a space.
pub(crate) fn print_table<const N: usize>(
    out: &mut impl Write,
    headings: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> io::Result<()> {
    let rows = rows.map(|row| row.map(|cell| printable(&cell).into_owned()));
    let rows: Vec<_> =
        [headings.map(|heading| heading.trim().to_owned())].into_iter().chain(rows).collect();
    let widths: [usize; N] =
        std::array::from_fn(|n| rows.iter().map(|row| row[n].chars().count()).max().unwrap_or(0));
    for row in &rows {
        let cells = row.iter().zip(widths).zip(headings).map(|((cell, width), heading)| {
            if heading.starts_with(' ') {
                format!("{cell:>width$}")
            } else {
                format!("{cell:width$}")
            }
        });
        writeln!(out, "{}", cells.collect::<Vec<_>>().join("  ").trim_end())?;
    }
    out.flush()
}

/// `1234567` as `1,234,567`. Not for offsets, counts and limits, which users paste into flags.
pub(crate) fn grouped(number: u64) -> String {
    HumanCount(number).to_string()
}

/// `partition 3`, `partitions 0, 2 and 5`. A long list ends with `and 990 more`.
pub(crate) fn listed(noun: &str, numbers: &[u32]) -> String {
    const MAX_LISTED: usize = 20;
    let names = Vec::from_iter(numbers.iter().map(u32::to_string));
    named_up_to(noun, &names, MAX_LISTED).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_by_thousands() {
        for (number, text) in [
            (0, "0"),
            (999, "999"),
            (1000, "1,000"),
            (1_204_331, "1,204,331"),
            (u64::MAX, "18,446,744,073,709,551,615"),
        ] {
            assert_eq!(grouped(number), text);
        }
    }

    #[test]
    fn a_long_list_is_cut() {
        assert_eq!(listed("partition", &[3]), "partition 3");
        assert_eq!(listed("partition", &[0, 2, 5]), "partitions 0, 2 and 5");
        assert!(listed("partition", &Vec::from_iter(0..1000)).ends_with("18, 19 and 980 more"));
    }

    #[test]
    fn bytes_are_in_binary_units() {
        assert_eq!(binary_bytes(0), "0 B");
        assert_eq!(binary_bytes(1023), "1023 B");
        assert_eq!(binary_bytes(1 << 20), "1.0 MiB");
    }
}
