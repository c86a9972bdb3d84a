//! The codes by which programs tell errors apart, and what each code means to every interface.
//!
//! `table.rs` has one row for each code. The log, the server, the client and the command line all name their errors by
//! these codes, and look up exit codes, statuses and hints there.

mod table;

use std::fmt;

pub use table::StableCode;

/// What kind of trouble an error is. Each class has an exit code, and tells a backup whether other logs are affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// The input, the system or the network has failed.
    Failed,
    /// The request can never succeed as it is.
    Usage,
    /// Damaged data was found.
    Damaged,
    /// The log doesn't have an offset.
    NotInLog,
    /// A precondition doesn't hold, such as that a named log exists.
    Precondition,
    /// Another writer has the directory.
    InUse,
    /// The work was asked to stop.
    Interrupted,
}

/// The statuses of gRPC that proglog returns, with their numbers. This layer can't use tonic's, since the embedded log
/// is built without that crate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "gRPC defines them")]
pub enum GrpcStatus {
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    OutOfRange = 11,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

/// One row of the table of codes.
#[derive(Clone, Copy, Debug)]
pub struct CodeRow {
    /// The name that programs see. It never changes.
    pub name: &'static str,
    /// The class, which gives the exit code.
    pub class: ErrorClass,
    /// The status in HTTP, if that interface can return the error.
    pub http: Option<u16>,
    /// The status in gRPC, if that interface can return the error.
    pub grpc: Option<GrpcStatus>,
    /// The seconds after which a retry may succeed; `None` if someone has to act first.
    pub retry_after: Option<u32>,
    /// What the caller can do next. It is empty if that depends on where the error occurs.
    pub hint: &'static str,
    /// The hint that the command line prints instead. `NAME` stands for what the error is about.
    pub command_hint: Option<&'static str>,
}

impl CodeRow {
    const fn new(name: &'static str, class: ErrorClass) -> CodeRow {
        CodeRow {
            name,
            class,
            http: None,
            grpc: None,
            retry_after: None,
            hint: "",
            command_hint: None,
        }
    }

    const fn http(self, status: u16) -> CodeRow {
        CodeRow { http: Some(status), ..self }
    }

    const fn grpc(self, status: GrpcStatus) -> CodeRow {
        CodeRow { grpc: Some(status), ..self }
    }

    const fn retry_after(self, seconds: u32) -> CodeRow {
        CodeRow { retry_after: Some(seconds), ..self }
    }

    const fn hint(self, hint: &'static str) -> CodeRow {
        CodeRow { hint, ..self }
    }

    const fn command_hint(self, hint: &'static str) -> CodeRow {
        CodeRow { command_hint: Some(hint), ..self }
    }
}

impl StableCode {
    /// The name that programs see.
    pub fn name(&self) -> &str {
        match self {
            StableCode::Other(name) => name,
            known => known.row().name,
        }
    }
}

impl fmt::Display for StableCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(feature = "text")]
impl serde::Serialize for StableCode {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// Tests spell a code as its users do. Other code can't, so a typo there doesn't compile.
#[cfg(test)]
impl PartialEq<&str> for StableCode {
    fn eq(&self, name: &&str) -> bool {
        self.name() == *name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_leads_back_to_its_code() {
        for (code, _) in StableCode::ALL {
            assert_eq!(StableCode::named(code.name()), *code);
        }
    }

    #[test]
    fn the_code_of_a_newer_program_keeps_its_name() {
        let code = StableCode::named("something_new");
        assert_eq!((code.name(), code.row().class), ("something_new", ErrorClass::Failed));
    }
}
