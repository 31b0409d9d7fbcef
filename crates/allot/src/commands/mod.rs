//! The command implementations and their shared helpers.

mod access;
mod assets;
mod bootstrap;
mod catalog;
mod certs;
mod channels;
mod clusters;
mod console;
mod controllers;
mod cp;
mod crds;
mod credential;
mod demo;
mod dry_run;
mod envtest;
mod explain;
mod help;
mod local;
mod manifests;
mod merge;
mod placement;
mod profile_files;
mod release;
mod request;
mod request_spec;
mod simulate;
mod store;
mod substitutes;
mod top;
mod traits;
mod tree;
mod up;
mod version;

use allotment_client::connection::Target;
use allotment_client::wait::with_timeout;
use allotment_processes::providers::guard;
use allotment_server::standalone::etcd;
use allotment_system::exit::Outcome;

use crate::cli::{
    AssetsCommand, Catalog, ChannelsCommand, Cli, Command, CpCommand, Create, Delete, Explain, Get, PlacementCommand,
    Share, ShootCommand, Store,
};

/// Runs the selected command.
pub(crate) async fn run(cli: Cli) -> Outcome {
    let target = &Target::from(cli.target);
    match cli.command {
        Command::Create(Create::Cluster(arguments)) => {
            with_timeout(arguments.timeout, clusters::create::run(target, *arguments)).await
        }
        Command::Create(Create::Manifests(arguments)) => release::create_manifests(&arguments).await,
        Command::Release(command) => release::run(target, command).await,
        Command::Get(Get::Clusters(arguments)) | Command::List(arguments) => {
            clusters::get::run(target, arguments).await
        }
        Command::Delete(Delete::Cluster(arguments)) => {
            with_timeout(arguments.timeout, clusters::delete::run(target, arguments)).await
        }
        Command::Share(Share::Cluster(arguments)) => {
            with_timeout(arguments.timeout, clusters::share::run(target, arguments)).await
        }
        Command::Up(arguments) => up::run(target, arguments).await,
        Command::Status(arguments) => local::status(target, arguments).await,
        Command::Logs(arguments) => local::logs(target, arguments).await,
        Command::Down(arguments) => local::down(target, arguments).await,
        Command::Controllers(arguments) => controllers::run(target, arguments).await,
        Command::Bootstrap(arguments) => bootstrap::run(target, arguments).await,
        Command::Demo(arguments) => demo::run(arguments).await,
        Command::Request(arguments) => with_timeout(arguments.waiting.timeout, request::run(target, arguments)).await,
        Command::Access(arguments) => with_timeout(arguments.waiting.timeout, access::run(target, arguments)).await,
        Command::Credential(arguments) => credential::run(target, arguments).await,
        Command::Explain(Explain::Request(arguments)) if arguments.dry_run => dry_run::run(target, arguments).await,
        Command::Explain(Explain::Request(arguments)) => explain::run(target, arguments).await,
        Command::Explain(Explain::Ncp(arguments)) => explain::control_plane::run(target, arguments).await,
        Command::Explain(Explain::Shoot(arguments)) => explain::shoot::run(target, arguments).await,
        Command::Explain(Explain::CloudProfile(arguments)) => explain::profile::cloud_profile(target, arguments).await,
        Command::Explain(Explain::PrivateCloudProfile(arguments)) => {
            explain::profile::private_profile(target, arguments).await
        }
        Command::Tree(arguments) => tree::run(target, arguments).await,
        Command::Top(arguments) => top::run(target, arguments).await,
        Command::Console(arguments) => console::run(target, arguments).await,
        Command::Placement(PlacementCommand::Map(arguments)) => placement::map::run(target, arguments).await,
        Command::Shoot(ShootCommand::Migrate(arguments)) => placement::migrate::run(target, arguments).await,
        Command::Simulate(arguments) => simulate::run(target, arguments).await,
        Command::Catalog(Catalog::Render(arguments)) => catalog::render(&arguments),
        Command::Catalog(Catalog::Lint(arguments)) => catalog::lint(target, &arguments).await,
        Command::Catalog(Catalog::Diff(arguments)) => catalog::diff(target, &arguments).await,
        Command::Catalog(Catalog::Expiring(arguments)) => catalog::expiring(target, &arguments).await,
        Command::Store(Store::Check(arguments)) => store::check(arguments).await,
        Command::Store(Store::Repair(arguments)) => store::repair(arguments).await,
        Command::Store(Store::Migrate(arguments)) => store::migrate::run(arguments).await,
        Command::Store(Store::NewKey(arguments)) => store::new_key::run(&arguments),
        Command::Backup(arguments) => store::backup::run(target, arguments).await,
        Command::Restore(arguments) => store::restore::run(arguments).await,
        Command::Assets(AssetsCommand::Install(arguments)) => assets::install(target, arguments).await,
        Command::Assets(AssetsCommand::List(arguments)) => assets::list(arguments),
        Command::Channels(ChannelsCommand::Export(arguments)) => channels::export(&arguments),
        Command::Certs(arguments) => with_timeout(arguments.timeout, certs::run(target, arguments)).await,
        Command::Cp(CpCommand::Kubeconfig(arguments)) => {
            with_timeout(arguments.timeout, cp::kubeconfig::run(target, arguments)).await
        }
        Command::Cp(CpCommand::Backup(arguments)) => Ok(cp::backup::run(target, arguments).await?),
        Command::Cp(CpCommand::Restore(arguments)) => Ok(cp::restore::run(target, arguments).await?),
        Command::Cp(CpCommand::Templates(arguments)) => channels::templates(&arguments),
        Command::Envtest(arguments) => envtest::run(&arguments),
        Command::Apiserver(arguments) => substitutes::apiserver(*arguments).await,
        Command::ControllerManager(arguments) => substitutes::controller_manager(target, arguments).await,
        Command::EtcdStandIn(arguments) => etcd::run(&arguments.listen_client_urls, arguments.data_dir).await,
        Command::Crds(arguments) => crds::run(arguments),
        Command::Traits(arguments) => traits::run(arguments),
        Command::Version(arguments) => version::run(arguments),
        Command::Completion(arguments) => help::completion(arguments),
        Command::ProviderGuard(arguments) => {
            guard::run(&arguments.lock, &arguments.program, &arguments.arguments).await
        }
        Command::Help(arguments) => help::run(&arguments),
    }
}
