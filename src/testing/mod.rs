//! What the project's own tests, fuzzers and benchmarks use beyond the library's interface. It promises nothing.

#[cfg(feature = "program")]
mod fake_log;
#[cfg(feature = "program")]
mod shortcuts;

#[cfg(feature = "program")]
pub use fake_log::FakeLog;
