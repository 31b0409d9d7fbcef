//! The actions of the console. Each runs the code of the command that it shows.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::requests::{AccessRequest, ClusterRequest, ClusterRequestSpec, KubernetesVersion};
use allotment_client::role_access::{self, RoleAccess};
use allotment_client::roles::Role;
use allotment_client::scope::{Scope, post_params};
use allotment_client::{access, deletion, request_spec, sharing};
use allotment_machinery::names::dns1123_subdomain;
use allotment_machinery::printable::needs_escape;
use kube::{Resource, ResourceExt as _};
use maud::Markup;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::context::{Context, is_namespace};
use crate::location::{Location, url};
use crate::pages::{access as access_view, new_request};
use crate::problem::Problem;
use crate::state::Console;
use crate::ui::{self, Tone};

/// The time that an action waits for a deletion, which continues afterwards.
const ACTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The fields of a submitted form.
#[derive(Deserialize)]
pub struct Form(BTreeMap<String, String>);

/// The result of an action, which the script applies.
#[derive(Default, Serialize)]
pub(crate) struct Reply {
    /// Content to show in the form.
    html: Option<String>,
    /// A short confirmation.
    message: Option<String>,
    /// The view to open.
    location: Option<String>,
    download: Option<Download>,
}

#[derive(Serialize)]
struct Download {
    name: String,
    text: String,
}

pub(crate) async fn perform(console: &Console, action: &str, form: &Form) -> Result<Reply, Problem> {
    let cx = console.context(Location::default());
    let scope = Scope::new(console.platform.clone(), Some(form.get("namespace")), ACTION_TIMEOUT);
    match action {
        "preview-request" => Ok(Reply::html(preview_request(console, &cx, form).await)),
        "request" => request(&scope, form).await,
        "preview-access" if !form.is_safe_in_command() => Ok(Reply::html(Markup::default())),
        "preview-access" => Ok(Reply::html(access_view::request_command(
            &cx,
            form.get("namespace"),
            form.get("name"),
            form.get("role"),
            form.get("ttl"),
        ))),
        "access" => request_access(&scope, &form.object(&cx).await?, form).await,
        "download" => download(&cx, &form.object(&cx).await?).await,
        "revoke" => {
            let access: AccessRequest = form.object(&cx).await?;
            sharing::revoke(&scope, &access).await?;
            Ok(Reply::message(format!("Revoked access {}.", access.name_any())))
        }
        "delete" => {
            let message = deletion::delete(&scope, &form.object(&cx).await?).await?;
            Ok(Reply { location: Some(url(&["requests"], &[])), ..Reply::message(message) })
        }
        _ => Err(Problem::NotFound(format!("The console has no action {action}."))),
    }
}

/// Dry-runs the request. A problem is part of the preview, because the user is still typing.
async fn preview_request(console: &Console, cx: &Context, form: &Form) -> Markup {
    let preview = async {
        let (namespace, name) = (form.namespace()?, Some(form.get("name")).filter(|name| !name.is_empty()));
        let exists = || Problem::Invalid("A request with this name exists. Choose another name.".to_owned());
        if name.is_some() && cx.fetch::<ClusterRequest>(namespace, form.name()?).await.is_ok() {
            return Err(exists());
        }
        let manifest = request_spec::unnamed_manifest(&form.spec()?)?;
        let previewed = console.dry_run.lock().await.preview(namespace, name, manifest).await?;
        previewed.map(|(preview, _)| preview).ok_or_else(exists)
    };
    new_request::preview(cx, &preview.await, form.request_command().as_deref())
}

async fn request(scope: &Scope, form: &Form) -> Result<Reply, Problem> {
    let (namespace, name) = (form.namespace()?, form.name()?);
    let desired = ClusterRequest::new(name, form.spec()?);
    scope.api::<ClusterRequest>().create(&post_params(), &desired).await?;
    let location = Some(url(&["requests", namespace, name], &[]));
    Ok(Reply { location, ..Reply::message(format!("Requested cluster {name}.")) })
}

async fn request_access(scope: &Scope, request: &ClusterRequest, form: &Form) -> Result<Reply, Problem> {
    let role = Role::from_name(form.get("role")).map_err(|cause| invalid("Role", &cause))?;
    let ttl = form.parse("ttl", "Duration", role_access::parse_ttl)?;
    let name = request.name_any();
    RoleAccess { name: &name, request, role: Some(role), default_role: role, ttl }.submit(scope).await?;
    Ok(Reply::message(format!("Requested access to cluster {name}.")))
}

async fn download(cx: &Context, request: &AccessRequest) -> Result<Reply, Problem> {
    let secret = access::fetch_secret(&cx.platform, request, &request.namespace().unwrap_or_default()).await?;
    let name = format!("{}.kubeconfig", request.name_any());
    let reply = Reply::message(format!("Downloaded {name}."));
    Ok(Reply { download: Some(Download { name, text: access::issued_kubeconfig(&secret)?.to_string() }), ..reply })
}

impl Form {
    fn get(&self, field: &str) -> &str {
        self.0.get(field).map_or("", |value| value.trim())
    }

    fn list(&self, field: &str) -> Vec<String> {
        self.get(field).split([',', ' ']).filter(|word| !word.is_empty()).map(str::to_owned).collect()
    }

    /// Parses a field, unless it is empty.
    fn parse<T, E: ToString>(
        &self,
        field: &str,
        label: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, Problem> {
        let text = Some(self.get(field)).filter(|text| !text.is_empty());
        text.map(parse).transpose().map_err(|cause| invalid(label, &cause.to_string()))
    }

    fn namespace(&self) -> Result<&str, Problem> {
        let namespace = Some(self.get("namespace")).filter(|name| is_namespace(name));
        namespace.ok_or_else(|| invalid("Namespace", "use up to 63 lowercase letters, digits and hyphens"))
    }

    fn name(&self) -> Result<&str, Problem> {
        let name = Some(self.get("name")).filter(|name| dns1123_subdomain(name).is_empty());
        name.ok_or_else(|| invalid("Name", "use lowercase letters, digits and hyphens, such as team-shop"))
    }

    /// Reads the object that the user saw, and never a later one with the same name.
    async fn object<K: Resource<DynamicType = ()> + DeserializeOwned>(&self, cx: &Context) -> Result<K, Problem> {
        let (namespace, name) = (self.namespace()?, self.name()?);
        let object: K = cx.fetch(namespace, name).await?;
        if object.meta().uid.as_deref() != Some(self.get("uid")) {
            let kind = K::kind(&());
            return Err(Problem::Invalid(format!("{kind} {namespace}/{name} was replaced. Review it and try again.")));
        }
        Ok(object)
    }

    /// Returns the spec of the ClusterRequest that this form describes.
    pub fn spec(&self) -> Result<ClusterRequestSpec, Problem> {
        let text = |field| Some(self.get(field).to_owned()).filter(|text| !text.is_empty());
        Ok(ClusterRequestSpec {
            purposes: self.list("purpose"),
            kubernetes: text("version").map(|version| KubernetesVersion { version: Some(version) }),
            traits: self.list("trait").iter().map(|text| request_spec::parse_trait(text)).collect(),
            dedicated: self.parse("dedicated", "Sharing", str::parse::<bool>)?,
            prefix: text("prefix"),
            priority: self.parse("priority", "Priority", str::parse::<i32>)?,
        })
    }

    /// Returns the `allot request` command for this form, whose fields have the names of the flags.
    /// Returns `None` if a field cannot be shown in a command.
    pub fn request_command(&self) -> Option<Vec<String>> {
        let name = Some(self.get("name")).filter(|name| !name.is_empty()).unwrap_or("NAME");
        let mut words = Vec::from(["allot", "request", name, "-n", self.get("namespace")].map(str::to_owned));
        for flag in ["purpose", "version", "trait", "dedicated", "prefix", "priority"] {
            words.extend(self.list(flag).into_iter().flat_map(|value| [format!("--{flag}"), value]));
        }
        self.is_safe_in_command().then_some(words)
    }

    /// Returns whether the name and namespace are valid or empty, and no field has a control character.
    /// A command would read an invalid name such as `--kubeconfig=x` as a flag.
    fn is_safe_in_command(&self) -> bool {
        (self.get("name").is_empty() || self.name().is_ok())
            && (self.get("namespace").is_empty() || self.namespace().is_ok())
            && !self.0.values().any(|value| value.trim().contains(needs_escape))
    }
}

fn invalid(label: &str, cause: &str) -> Problem {
    Problem::Invalid(format!("{label}: {cause}"))
}

impl Reply {
    fn html(html: Markup) -> Self {
        Reply { html: Some(html.into_string()), ..Reply::default() }
    }

    fn message(message: String) -> Self {
        Reply { message: Some(message), ..Reply::default() }
    }
}

impl From<Problem> for Reply {
    fn from(problem: Problem) -> Self {
        Reply::html(ui::notice(Tone::Bad, problem.title(), problem.to_string()))
    }
}
