//! What the project's own tests, fuzzers and benchmarks use beyond the library's interface. It promises nothing.
//!
//! Each module here has the items of the layer of its name. To find unused code, remove this module and the modules
//! `for_tests` for a moment, and run Clippy.

#![allow(missing_docs, reason = "the layers document themselves")]

#[cfg(feature = "program")]
pub mod failures;
#[cfg(feature = "program")]
mod fake_log;
pub mod private_methods;
#[cfg(feature = "program")]
mod shortcuts;

#[cfg(feature = "program")]
pub use fake_log::FakeLog;

pub mod error {
    pub use crate::error::*;
}

pub mod log {
    pub use crate::log::for_tests::*;
    pub use crate::log::*;
}

#[cfg(feature = "program")]
pub mod service {
    pub use crate::service::for_tests::*;
    pub use crate::service::*;
}

#[cfg(feature = "program")]
pub mod standalone {
    pub use crate::standalone::*;
}

#[cfg(feature = "program")]
pub mod security {
    pub use crate::security::for_tests::*;
    pub use crate::security::*;

    pub mod tls {
        pub use crate::security::tls::for_tests::*;
        pub use crate::security::tls::*;
    }
}

#[cfg(feature = "program")]
pub mod cluster {
    pub use crate::cluster::*;
}

#[cfg(feature = "program")]
pub mod server {
    pub use crate::server::*;
}

#[cfg(feature = "program")]
pub mod telemetry {
    pub use crate::telemetry::*;
}

#[cfg(feature = "program")]
pub mod wire {
    pub use crate::wire::*;
}

#[cfg(feature = "simulation")]
pub mod simulation {
    pub use crate::cli::simulation::*;
}

#[cfg(any(all(test, feature = "text"), feature = "fuzzing"))]
pub mod fuzzing {
    pub use crate::fuzzing::*;
}
