//! The command line of a benchmark, and where its results go.

use std::path::PathBuf;
use std::process::ExitCode;

use super::{Figure, head, json};

/// The arguments of a benchmark.
pub(crate) struct Options {
    pub(crate) runs: usize,
    pub(crate) filter: String,
    json: Option<PathBuf>,
}

impl Options {
    fn parse(mut words: impl Iterator<Item = String>) -> Result<Options, String> {
        let mut options = Options { runs: 5, filter: String::new(), json: None };
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or(format!("{word} needs a value"));
            match word.as_str() {
                "--runs" => {
                    let runs: usize =
                        value()?.parse().map_err(|error| format!("--runs: {error}"))?;
                    options.runs = runs.max(1);
                }
                "--json" => options.json = Some(value()?.into()),
                // cargo passes this to every benchmark.
                "--bench" => {}
                flag if flag.starts_with('-') => return Err(format!("unknown flag {flag}")),
                filter => options.filter = filter.to_owned(),
            }
        }
        Ok(options)
    }

    fn write(&self, figures: &[Figure]) -> Result<(), String> {
        let Some(path) = &self.json else { return Ok(()) };
        std::fs::write(path, json(figures)).map_err(|error| format!("{}: {error}", path.display()))
    }
}

/// Prints the table of the figures that `measure` returns, and writes them to the file that the arguments name.
/// `measure` prints each row as soon as it is complete.
pub(crate) fn run(measure: impl FnOnce(&Options) -> Vec<Figure>) -> ExitCode {
    let options = match Options::parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(message) => {
            eprintln!("{message}");
            return ExitCode::from(2);
        }
    };
    println!("{}", head());
    let figures = measure(&options);
    if figures.is_empty() {
        eprintln!("no figure has `{}` in its name", options.filter);
        return ExitCode::from(2);
    }
    if let Err(message) = options.write(&figures) {
        eprintln!("{message}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
