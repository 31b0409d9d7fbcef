//! The entry point of `allot`: parses arguments, sets up logging and runs a command.

mod cli;
mod commands;
mod output;

use std::process::ExitCode;

use allotment_client::calls::errors;
use allotment_server::memory::limit_arenas;
use allotment_system::exit::{Code, Failure};
use allotment_system::{color, terminal};
use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::cli::{Cli, Command, Line, Settings};

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let words = match Settings::complete(std::env::args_os().collect()) {
        Ok(words) => words,
        Err(failure) => return report(&failure),
    };
    if let Some(version) = Line::apiserver_version(&words) {
        return output::data(&version).map_or_else(|failure| report(&failure), |()| ExitCode::SUCCESS);
    }
    let (cli, line) = match Line::parse(words).and_then(|line| Ok((line.cli()?, line))) {
        Ok(parsed) => parsed,
        Err(error) => {
            // clap also returns --help and --version as errors. They go to stdout and exit with 0.
            let code = if error.use_stderr() { usage_code() as u8 } else { 0 };
            let _ = with_apiserver_tip(with_purpose_tip(error)).print();
            return ExitCode::from(code);
        }
    };
    if line.is_report() {
        terminal::color_states();
    }
    terminal::set_target_flags(&cli.target.quoted());
    log_to_stderr(&cli);
    match &cli.command {
        _ if !cfg!(feature = "jemalloc") => {}
        Command::Up(arguments) => limit_arenas(arguments.server.limits.into()),
        Command::Controllers(arguments) => limit_arenas(arguments.server.limits.into()),
        _ => {}
    }
    // This fails only if a provider is already installed.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return report(&Failure::new(Code::Failed, format!("cannot start: {error}"))),
    };
    let result = runtime.block_on(commands::run(cli, &line));
    // Dropping the runtime would wait for blocking tasks whose results are no longer needed.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => report(&failure),
    }
}

/// Adds a tip to the error for a missing `--purpose`, whose valid values only the server knows.
fn with_purpose_tip(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg)
        && missing.iter().any(|argument| argument.contains("--purpose <"))
    {
        let tip = "run `allot get purposes` to list the Purposes; by default, `mcp` is dedicated and `workload` shared";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Adds a tip to the error for a flag that kube-apiserver may have but `allot apiserver` does not.
fn with_apiserver_tip(mut error: clap::Error) -> clap::Error {
    if error.kind() == ErrorKind::UnknownArgument && std::env::args_os().nth(1).is_some_and(|name| name == "apiserver")
    {
        let tip = "`allot apiserver` supports only some flags of kube-apiserver; remove this one, or use \
                   kube-apiserver for this test";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Returns the exit code for a usage error. Checks use 2 for every failure to run.
fn usage_code() -> Code {
    let line = Line::partial(&std::env::args_os().collect::<Vec<_>>());
    match line.path()[..] {
        ["release", "lint" | "diff"] | ["catalog", "lint"] => Code::Denied,
        ["catalog", "diff"] if line.value("exit_code") == Some("true") => Code::Denied,
        _ => Code::Usage,
    }
}

/// Prints the error with its causes, and returns its exit code.
fn report(failure: &Failure) -> ExitCode {
    let text = errors::describe(&failure.error);
    if !text.is_empty() {
        output::note(&format!("error: {text}"));
    }
    ExitCode::from(failure.code as u8)
}

/// Sets up logging. Only server commands log by default; `ALLOT_LOG` overrides the filter.
fn log_to_stderr(cli: &Cli) {
    use tracing_subscriber::EnvFilter;
    let default = match cli.command {
        Command::Up(_)
        | Command::Controllers(_)
        | Command::Apiserver(_)
        | Command::ControllerManager(_)
        | Command::EtcdStandIn(_)
        | Command::Release(cli::Release::Run(_)) => "warn,allot=info,kube_client::client=off",
        Command::Bootstrap(_) => "warn,kube_client::client=off",
        Command::Console(_) => "allotment_console=info",
        Command::Demo(_) => "error",
        _ => "off",
    };
    let filter = EnvFilter::try_from_env("ALLOT_LOG").unwrap_or_else(|_| EnvFilter::new(default));
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(color::is_enabled(&std::io::stderr()))
        .with_target(false)
        .init();
}
