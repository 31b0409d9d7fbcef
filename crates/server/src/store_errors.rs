//! Gives an exit code to each reason why the embedded store does not open.

use std::path::Path;

use allotment_store::OpenError;
use allotment_system::exit::{Code, Failure};
use allotment_system::lock_holder;

/// Like `store_failure`, for a command that needs the server to be stopped.
pub fn offline_store_failure(error: OpenError) -> Failure {
    let OpenError::Locked { path } = &error else { return store_failure(error) };
    let pid = lock_holder::pid(Path::new(path)).map(|pid| format!(" (pid {pid})")).unwrap_or_default();
    Failure::new(Code::DataDirInUse, format!("{path} is in use. Stop the server first{pid}."))
}

/// Maps a store error to a message and an exit code.
pub(crate) fn store_failure(error: OpenError) -> Failure {
    let code = match &error {
        OpenError::Locked { path } => {
            let holder = lock_holder::describe(Path::new(path));
            return Failure::new(Code::DataDirInUse, format!("{path} is in use by {holder}"));
        }
        OpenError::Foreign { .. } => Code::DataDirForeign,
        OpenError::Newer { .. } => Code::DataDirNewer,
        OpenError::TooWide { .. } | OpenError::Format { .. } | OpenError::Damaged { .. } | OpenError::Io { .. } => {
            Code::DataDirUnusable
        }
    };
    Failure { code, error: error.into() }
}
