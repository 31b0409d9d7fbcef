//! `allot bootstrap`: runs the bootstrap server, and prints the next steps for the user.

use std::path::Path;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_bootstrap::{CONTROLLERS, Controllers, Faults, Landscape, Report, Settings};
use allotment_client::connection::Target;
use allotment_framework::FailureSignal;
use allotment_server::control_planes::ControlPlaneSettings;
use allotment_server::embedded::Options;
use allotment_server::embedded::bootstrap::BootstrapServer;
use allotment_server::fatal::run_supervised;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::net::is_loopback;
use allotment_system::paths;
use allotment_system::shell::quote_path;
use allotment_system::signal::stop_signal;
use anyhow::{Context as _, Result};

use crate::cli::{self, Bootstrap, ExplainFormat};
use crate::output;

/// Sets up the landscape, or continues an earlier run.
pub(crate) async fn run(target: &Target, mut arguments: Bootstrap) -> Outcome {
    if target.kubeconfig.is_some() || target.context.is_some() {
        let message = "--kubeconfig and --context do not apply: the ClusterRequest in the files selects the platform \
                       Cluster. To use a running cluster, import it with the provider `existing`";
        return Err(Failure::new(Code::Usage, message));
    }
    let landscape = Landscape::read(&arguments.files, arguments.read.recursive)?;
    arguments.assets = arguments.assets.map(std::path::absolute).transpose()?;
    let options = options(&arguments)?;
    let faults = Faults::new(arguments.kill_after, arguments.fail_at);
    let settings = Settings { image: arguments.image, assets: arguments.assets, timeout: arguments.timeout, faults };

    let failure_signal = FailureSignal::default();
    let stop = stop_signal()?;
    run_supervised(&failure_signal, async {
        let server = BootstrapServer::start(options, failure_signal.clone()).await?;
        let result = tokio::select! {
            biased;
            () = stop => Err(Failure::new(Code::Interrupted, "interrupted; run the command again to continue")),
            result = Box::pin(allotment_bootstrap::run(&server, &landscape, &settings)) => result,
        };
        server.stop().await;
        print(&result?, arguments.output)
    })
    .await
}

fn options(arguments: &Bootstrap) -> Result<Options> {
    let data_dir = match &arguments.data_dir {
        Some(dir) => dir.clone(),
        None => {
            let up_dir = paths::default_data_dir().context("cannot find your home directory; pass --data-dir")?;
            // The directory of `allot up` is not the default, because it could never be used again.
            up_dir.with_file_name("allot-bootstrap")
        }
    };
    let data_dir = std::path::absolute(data_dir)?;
    let defaults = Options::on_loopback(data_dir, cli::check_substitute_flags);
    Ok(Options {
        control_planes: ControlPlaneSettings { assets: arguments.assets.clone(), ..defaults.control_planes },
        provisioning_deadline: defaults.provisioning_deadline.max(arguments.timeout),
        ..defaults
    })
}

fn print(report: &Report, format: ExplainFormat) -> Outcome {
    output::report(format, report, || describe(report))?;
    if !report.pending.is_empty() {
        let objects = report.pending.join(", ");
        let message = format!("not applied yet: {objects}; run this command again once the controllers run");
        return Err(Failure::new(Code::Partial, message));
    }
    Ok(())
}

fn describe(report: &Report) -> String {
    let is_local = report.record.server.parse::<http::Uri>().is_ok_and(|url| is_loopback(&url));
    let mut lines = vec![format!("The landscape is on {}.\n", output::sanitize(&report.record.destination()))];
    lines.push(format!("To use it, run:\n\n  export KUBECONFIG={}\n", quote_path(&report.kubeconfig)));
    match &report.controllers {
        Controllers::Deployment { .. } => {
            let wait = format!("kubectl -n {SYSTEM_NAMESPACE} rollout status deployment/{CONTROLLERS}");
            lines.push(format!("To wait for the controllers, run:\n\n  {wait}"));
            if is_local {
                lines.push("\nTheir Pod cannot manage Clusters at a loopback address, such as this one.".into());
            }
        }
        Controllers::Process { reason, command } => {
            let words: Vec<String> = command.iter().map(|word| quote_path(Path::new(word))).collect();
            lines.push(format!("The controllers are not deployed, because {reason}."));
            lines.push(format!("Unless they run already, start them:\n\n  {}\n", words.join(" ")));
            lines.push("If the API server cannot reach 127.0.0.1, add --webhook-listen and --webhook-url.".into());
        }
    }
    lines.join("\n")
}
