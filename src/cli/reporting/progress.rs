//! Progress bars on standard error. They are shown only on a terminal where they disturb no other output.

use std::io::{stderr, stdout};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use rustix::fs::{FileType, fstat};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;

use super::context::Context;

const BYTES: &str = "{msg} {bar:30} {bytes}/{total_bytes} {bytes_per_sec} {eta}";
const BYTES_WITHOUT_END: &str = "{msg} {bytes} {bytes_per_sec}";
const RECORDS: &str = "{msg} {bar:30} {human_pos}/{human_len} records {eta}";

/// A progress bar that counts bytes, without an end if `total` isn't known. It is hidden where nobody would see it.
pub(crate) fn of_bytes(context: &Context, what: &'static str, total: Option<u64>) -> ProgressBar {
    let template = if total.is_some() { BYTES } else { BYTES_WITHOUT_END };
    bar(context, what, total, template)
}

pub(crate) fn of_records(context: &Context, what: &'static str, total: u64) -> ProgressBar {
    bar(context, what, Some(total), RECORDS)
}

fn bar(context: &Context, what: &'static str, total: Option<u64>, template: &str) -> ProgressBar {
    if !context.shows_progress() || feeds_a_program() || is_in_background() {
        return ProgressBar::hidden();
    }
    // The templates are constants that the tests parse.
    let style = ProgressStyle::with_template(template)
        .unwrap_or_else(|_| ProgressStyle::default_bar())
        .progress_chars("=> ");
    let target = ProgressDrawTarget::stderr();
    ProgressBar::with_draw_target(total, target).with_style(style).with_message(what)
}

/// Whether results go to another program. It may write to the same terminal, as a pager does.
fn feeds_a_program() -> bool {
    fstat(stdout()).is_ok_and(|stat| {
        matches!(FileType::from_raw_mode(stat.st_mode), FileType::Fifo | FileType::Socket)
    })
}

/// Whether the terminal belongs to another job at the moment, such as the shell after `&`.
fn is_in_background() -> bool {
    tcgetpgrp(stderr()).is_ok_and(|foreground| foreground != getpgrp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_are_valid() {
        for template in [BYTES, BYTES_WITHOUT_END, RECORDS] {
            assert!(ProgressStyle::with_template(template).is_ok(), "{template}");
        }
    }
}
