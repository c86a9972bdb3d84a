//! Notes at widths of terminals, and in manual pages.

use clap::Command;

use super::*;
use crate::cli::args::command;

const NOTES: &str = "\
A sentence that the source
breaks somewhere.

Examples:
  proglog read --format '%o %v' --offset 10:20 > /var/tmp/lines
  proglog serve                     at the usual addresses, or
                                    at others";

#[test]
fn each_width_has_lines_of_its_own() {
    let wide = wrapped(NOTES, 100);
    assert!(wide.starts_with("A sentence that the source breaks somewhere.\n\nEx"), "{wide}");
    assert!(wide.ends_with("serve                     at the usual addresses, or at others"));
    let narrow = wrapped(NOTES, 40);
    let expected = "\
A sentence that the source breaks
somewhere.

Examples:
  proglog read --format '%o %v' \\
    --offset 10:20 > /var/tmp/lines
  proglog serve
      at the usual addresses, or at
      others";
    assert_eq!(narrow, expected);
}

#[test]
fn a_manual_page_has_paragraphs_terms_and_commands() {
    let page = to_roff(NOTES).to_roff();
    assert!(page.contains("the source breaks somewhere."), "{page}");
    assert!(page.contains(".nf\n"), "{page}");
    assert!(page.contains(".TP\nproglog serve\nat the usual addresses, or at others"), "{page}");
}

/// The notes of a command and of all its subcommands.
fn notes(command: &Command) -> Vec<String> {
    let own = command.get_after_long_help().map(ToString::to_string);
    own.into_iter().chain(command.get_subcommands().flat_map(notes)).collect()
}

#[test]
fn notes_are_wrapped_once_at_every_width() {
    for width in (60..=MAX_WIDTH).step_by(4) {
        let command = laid_out(command(), width);
        for notes in notes(&command) {
            let lines: Vec<&str> = notes.lines().collect();
            for pair in lines.windows(2) {
                let line = pair[0];
                let next = pair[1];
                assert!(line.chars().count() <= width, "{width}: {line}");
                let is_paragraph = |line: &str| !line.is_empty() && !line.starts_with(' ');
                if is_paragraph(line) && is_paragraph(next) {
                    let word = next.split(' ').next().unwrap_or_default();
                    assert!(line.len() + 1 + word.len() > width, "{width}: {line}\n{next}");
                }
            }
        }
    }
}

#[test]
fn clap_has_nothing_left_to_wrap() {
    for width in [60, 80, MAX_WIDTH] {
        let mut command = laid_out(command(), width);
        command.build();
        for subcommand in
            command.get_subcommands_mut().filter(|command| command.get_name() != "help")
        {
            let notes = subcommand.get_after_long_help().expect("notes").to_string();
            let help = subcommand.render_long_help().to_string();
            assert!(help.trim_end().ends_with(notes.trim_end()), "{width}: {help}");
        }
    }
}
