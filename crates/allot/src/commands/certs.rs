//! `allot certs`: shows and rotates the certificates of control planes.

mod rotate;

use allotment_api::controlplanes::{NestedControlPlane, names};
use allotment_api::reasons::{ConditionType, ControlPlaneReason as Reason};
use allotment_client::calls::listing;
use allotment_client::clusters::certificates::{self, SecretSummary};
use allotment_client::clusters::control_planes::get_control_plane;
use allotment_client::connection::{PlatformClient, Target};
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_views::control_plane::condition;
use allotment_views::format::age;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use kube::ResourceExt;

use crate::cli::{Certs, Format};
use crate::output;

/// Maximum number of control planes whose Secrets are read at once.
const MAX_CONCURRENCY: usize = 4;

/// Prints the certificates, after rotating them if that is requested.
pub(crate) async fn run(target: &Target, arguments: Certs) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let client = &platform.client;
    let namespace = arguments.namespace.as_deref().unwrap_or(&platform.namespace);
    let mut skipped = Vec::new();
    let planes = match &arguments.name {
        None => listing::all(&platform, (!arguments.all_namespaces).then_some(namespace)).await?,
        Some(name) => {
            let mut ncp = get_control_plane(client, namespace, name).await?;
            if let Some(rotation) = arguments.rotate {
                let rotated = rotate::run(client, &ncp, rotation, arguments.timeout).await?;
                ncp = rotated.plane;
                skipped = rotated.skipped;
            }
            vec![ncp]
        }
    };
    planes.iter().for_each(report_problems);
    let reads = stream::iter(&planes).map(|ncp| certificates::read_certificates(client, ncp));
    let secrets: Vec<SecretSummary> = reads.buffered(MAX_CONCURRENCY).try_concat().await?;
    if secrets.is_empty() && !matches!(arguments.output, Some(Format::Json | Format::Yaml)) {
        output::note(&match &arguments.name {
            Some(name) => {
                format!("no certificates yet; see why with `allot explain controlplane {name} -n {namespace}`")
            }
            None if arguments.all_namespaces => "no control plane has certificates".to_owned(),
            None => format!("no control plane in namespace {namespace} has certificates; pass -A for all namespaces"),
        });
        return Ok(());
    }
    let resource_name = |secret: &SecretSummary| match arguments.all_namespaces {
        true => format!("secret/{} -n {}", secret.name, secret.namespace),
        false => format!("secret/{}", secret.name),
    };
    let resource_names: Vec<_> = secrets.iter().map(resource_name).collect();
    output::object(&secrets, arguments.output, &resource_names.join("\n"), || {
        table(&secrets, &arguments, Timestamp::now())
    })?;

    if !skipped.is_empty() {
        let message = format!("the rotation is partial, because these Secrets kept their keys: {}", skipped.join(", "));
        return Err(Failure::new(Code::Partial, message));
    }
    Ok(())
}

/// Reports what the Secrets themselves do not show.
fn report_problems(ncp: &NestedControlPlane) {
    let name = format!("{}/{}", ncp.namespace().unwrap_or_default(), ncp.name_any());
    let kinds = [ConditionType::Ready, ConditionType::CAMissing, ConditionType::Paused];
    for found in kinds.into_iter().filter_map(|kind| condition(ncp, kind)) {
        if let Some(Reason::CAInvalid | Reason::CAKeyMissing | Reason::CAMissing | Reason::Paused) =
            Reason::from_text(&found.reason)
        {
            output::note(&format!("warning: {name}: {}: {}", found.reason, found.message));
        }
    }
    if let Some(target) = ncp.annotations().get(names::ROTATE) {
        output::note(&format!("{name}: a rotation of {target} is in progress"));
    }
}

/// Formats one row for each certificate, and one for each Secret without any.
fn table(secrets: &[SecretSummary], arguments: &Certs, now: Timestamp) -> String {
    let heading = ["NAMESPACE", "SECRET", "SOURCE", "EXPIRES", "SUBJECT", "NOT AFTER", "SANS"];
    let columns = usize::from(!arguments.all_namespaces)..if arguments.output == Some(Format::Wide) { 7 } else { 5 };
    let mut rows = Vec::new();
    for secret in secrets {
        let mut add_row = |expires: &str, subject: &str, not_after: &str, sans: &str| {
            let cells = [&secret.namespace, &secret.name, secret.source(), expires, subject, not_after, sans];
            rows.push(cells.map(str::to_owned)[columns.clone()].to_vec());
        };
        for certificate in &secret.certificates {
            let end = certificate.not_after;
            let expires = if end < now { "expired".to_owned() } else { format!("in {}", age(Some(now), end)) };
            add_row(&expires, &certificate.subject, &end.to_string(), &certificate.sans.join(","));
        }
        match secret.key_ids.len() {
            0 => add_row("-", "(no readable certificate)", "-", ""),
            count if secret.certificates.is_empty() => {
                add_row("never", &format!("({})", output::counted(count, "key")), "-", "")
            }
            _ => {}
        }
    }
    output::table(&heading[columns], &rows)
}
