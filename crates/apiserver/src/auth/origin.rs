//! Ends the credentials and webhooks of a logical cluster together with the account that obtained them
//! (docs/adr/access.md#origins-of-credentials).
//!
//! The server's owner grants access through *managed* ServiceAccounts, and revokes it by deleting them. The *origin* of
//! a request is the managed account from which its credential descends. A token names its origin in a claim, and a
//! stored object in the annotation [`ORIGIN`]. A token Secret has the annotation only until its token has the claim.
//! Impersonation keeps the origin.
//!
//! An origin includes the account's *epoch*, which the owner changes when it lowers the account's permissions. The
//! tokens in Pods descend from a managed account of their own (see `pod_epochs`). If several people share an account,
//! the origin also names the person, whose standing the owner sets (see `account_users`).
//!
//! # Guarantees
//! - Only the owner can create or change a managed account, impersonate it or get a token for it.
//! - A token, token Secret or webhook has no effect while its origin does not exist, or its epoch has ended. The
//!   exception is a webhook that calls the cluster's own Pods.
//! - Only the owner and the cluster's administrators can delete a managed account.

mod handover;
mod token_secrets;

use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::{metadata_mut, metadata_str, stored_metadata};
use allotment_machinery::rbac::ResourceRequest;
use allotment_pki::{BoundObject, Claims};
use allotment_store::{Key, ListQuery, Resource, Scope};
use jiff::Timestamp;

use super::account_users::{self, Standing, USERS};
use super::authenticate::{TokenRejection, get_object};
use super::pod_epochs;
pub(crate) use super::pod_epochs::EPOCH;
use super::rbac::RBAC_GROUP;
use super::stored_object::StoredObject;
use super::user::{EXTRA_ORIGIN, split_service_account};
use super::{Action, ActionTarget, Decision, GROUP_MASTERS, Person, UserInfo, decide};
use crate::server::{ApiServer, Context, TenantState};
use crate::status::{ApiError, ErrorSubject};
use crate::webhook::Target;
pub(crate) use token_secrets::{SecretOrigin, affects_token_secrets, of_pod_account, of_token_secret};

/// The annotation and the token claim that name an origin.
pub(crate) const ORIGIN: &str = "allotment.dev/access";
/// Maximum lifetime of a managed account's token without the claim [`LONG_LIVED`]. The platform has never asked for a
/// longer one without it, so a user obtained such a token under an earlier release.
pub(super) const MAX_MANAGED_LIFETIME_SECS: i64 = 24 * 3600;
/// The claim that lifts [`MAX_MANAGED_LIFETIME_SECS`]. Only callers in the server's process can obtain it.
pub(super) const LONG_LIVED: &str = "allotment.dev/long-lived";

/// The annotation of a managed account whose writes wake a cluster that sleeps until a visit.
const WAKES: &str = "allotment.dev/access-wakes";
/// The name of the Pod account, after the prefix of managed accounts.
const POD_ACCOUNT: &str = "pods";
const SUSPENDED: &str = "is suspended until the person who obtained it signs in again";
const TOKEN_SECRET_TYPE: &str = "kubernetes.io/service-account-token";
const ACCOUNT_ANNOTATION: &str = "kubernetes.io/service-account.name";
const ACCOUNTS: (&str, &str) = ("", "serviceaccounts");
const CRD_GROUP: &str = "apiextensions.k8s.io";
const CRDS: &str = "customresourcedefinitions";

/// The parts of an origin, whose text is `ACCOUNT[/EPOCH][~PERSON]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin<'a> {
    /// The name of the managed account.
    pub account: &'a str,
    epoch: Option<&'a str>,
    /// The user's name, if several people share the account.
    pub person: Option<&'a str>,
}

impl<'a> Origin<'a> {
    /// The annotation of a webhook or a token Secret that has its origin.
    pub const ANNOTATION: &'static str = ORIGIN;
    /// The origin of a webhook whose access has ended only because its cluster was deleted. No account has this name.
    pub const UNCLAIMED: &'static str = "unclaimed";

    /// Splits the text of an origin.
    pub fn parse(text: &'a str) -> Self {
        let split = |text: &'a str, separator| match text.split_once(separator) {
            Some((first, second)) => (first, Some(second)),
            None => (text, None),
        };
        // A user's name can contain both separators.
        let (rest, person) = split(text, '~');
        let (account, epoch) = split(rest, '/');
        Origin { account, epoch, person }
    }

    /// Returns whether the origin names the managed account with this metadata, and has not ended there.
    pub fn is_current_in(self, account: &Value) -> bool {
        let users = account.entry("annotations", USERS).unwrap_or_default();
        self.account == account.text("name")
            && self.epoch == account.entry("annotations", EPOCH)
            && Standing::in_list(users, self.person) != Standing::Ended
    }

    fn render(account: &str, epoch: Option<&str>) -> String {
        epoch.map_or_else(|| account.to_owned(), |epoch| format!("{account}/{epoch}"))
    }
}

/// A token with a valid signature and valid bound objects.
pub(super) struct PresentedToken<'a> {
    pub(super) claims: &'a Claims,
    /// The origin that the token names.
    pub(super) claimed: Option<BoundObject>,
    /// Whether the token has the claim [`LONG_LIVED`].
    pub(super) is_long_lived: bool,
    pub(super) person: Option<&'a Person>,
    pub(super) account: &'a StoredObject,
    pub(super) secret: Option<&'a StoredObject>,
    /// Whether the request came through the listener for Pods.
    pub(super) is_from_pod: bool,
}

/// The names of the managed accounts in every logical cluster.
///
/// An account with such a name is not managed if it has [`ORIGIN`]. A user created it, for example another platform.
#[derive(Debug)]
pub(crate) struct ManagedAccounts {
    pub(crate) namespace: &'static str,
    pub(crate) prefix: &'static str,
}

impl ManagedAccounts {
    fn matches(&self, namespace: &str, name: &str) -> bool {
        namespace == self.namespace && name.starts_with(self.prefix)
    }

    fn is_pod_account(&self, name: &str) -> bool {
        name.strip_prefix(self.prefix) == Some(POD_ACCOUNT)
    }

    fn pod_account(&self) -> String {
        format!("{}{POD_ACCOUNT}", self.prefix)
    }

    /// Retires the epoch of the Pod account, because the account `name` is about to lose access. Doing this first
    /// survives a crash, because the revocation is then repeated.
    async fn before_revocation(&self, cx: &Context, name: &str, dry_run: bool) -> Result<(), ApiError> {
        if dry_run || self.is_pod_account(name) {
            return Ok(());
        }
        Box::pin(pod_epochs::retire(cx, self.namespace, &self.pod_account())).await
    }

    /// Returns an origin's account, unless it is missing or terminating, or the epoch or the person's access has ended.
    async fn live_account(
        &self,
        server: &ApiServer,
        tenant: &TenantState,
        origin: &str,
    ) -> Result<Option<StoredObject>, TokenRejection> {
        let origin = Origin::parse(origin);
        // A user can create an account with any other name, such as that of an ended origin.
        if !origin.account.starts_with(self.prefix) {
            return Ok(None);
        }

        let account = get_object(server, tenant, "serviceaccounts", self.namespace, origin.account).await?;
        let Some(account) = account.filter(is_live) else { return Ok(None) };
        if account.annotation(EPOCH) != origin.epoch {
            // The tokens of a retired epoch of the Pod account work until its deadline.
            let Some(deadline) = retired_until(origin, &account) else { return Ok(None) };
            if deadline <= server.clock().now().as_second() {
                return Ok(None);
            }
        }
        if Standing::of(&account, origin.person) == Standing::Ended {
            return Ok(None);
        }
        Ok(Some(account))
    }
}

/// Returns the origin of a user's credential.
pub(super) fn of_user(user: &UserInfo) -> Option<BoundObject> {
    match user.extra.get(EXTRA_ORIGIN)?.as_slice() {
        [name, uid] => Some(BoundObject { name: name.clone(), uid: uid.clone() }),
        _ => None,
    }
}

/// Returns whether the caller's writes wake a cluster that sleeps until a visit.
pub(crate) async fn wakes_on_write(cx: &Context) -> Result<bool, ApiError> {
    let Some(managed) = cx.server.managed_accounts(&cx.tenant) else { return Ok(false) };
    let Some(origin) = of_user(&cx.user) else { return Ok(false) };
    let account = managed.live_account(&cx.server, &cx.tenant, &origin.name).await.map_err(lookup_failed)?;
    Ok(account.is_some_and(|account| account.annotation(WAKES) == Some("true")))
}

/// Returns the origin of a token that the caller requests. `is_for_pod` says whether the token is bound to a Pod.
pub(super) async fn of_new_token(cx: &Context, is_for_pod: bool) -> Result<Option<BoundObject>, ApiError> {
    let is_mounted = is_for_pod && cx.user.is_in_process() && cx.server.pod_host(&cx.tenant.tenant).is_some();
    if !is_mounted {
        return Ok(of_user(&cx.user));
    }
    let Some(managed) = cx.server.managed_accounts(&cx.tenant) else { return Ok(of_user(&cx.user)) };
    let namespace = managed.namespace;
    let name = managed.pod_account();
    let missing = || ApiError::unavailable(format!("ServiceAccount {namespace}/{name} does not exist yet"));
    of_pod_account(cx, namespace, &name).await?.ok_or_else(missing).map(Some)
}

/// Returns the time at which an origin's tokens end or are suspended without another write.
pub(super) async fn expiry(
    server: &ApiServer,
    tenant: &TenantState,
    origin: &str,
) -> Result<Option<Timestamp>, ApiError> {
    let Some(managed) = server.managed_accounts(tenant) else { return Ok(None) };
    let origin = Origin::parse(origin);
    let account = get_object(server, tenant, ACCOUNTS.1, managed.namespace, origin.account).await;
    let Some(account) = account.map_err(lookup_failed)? else { return Ok(None) };
    let deadline = match Standing::of(&account, origin.person) {
        Standing::Until(deadline) => Some(deadline),
        Standing::Active | Standing::Ended => retired_until(origin, &account),
    };
    Ok(deadline.and_then(|second| Timestamp::from_second(second).ok()))
}

fn retired_until(origin: Origin<'_>, account: &StoredObject) -> Option<i64> {
    pod_epochs::deadline(account, origin.epoch?)
}

/// Returns the origin of what a managed account creates now: `NAME`, or `NAME/EPOCH` if it has an epoch.
fn current_origin(name: &str, account: &StoredObject) -> String {
    Origin::render(name, account.annotation(EPOCH))
}

/// Returns the name of an object's origin.
pub(crate) fn of_object(object: &Map) -> Option<&str> {
    annotation(object, ORIGIN)
}

/// Returns the origin of a token, or rejects the token.
pub(super) async fn of_token(
    server: &ApiServer,
    tenant: &TenantState,
    token: PresentedToken<'_>,
) -> Result<Option<BoundObject>, TokenRejection> {
    let Some(managed) = server.managed_accounts(tenant) else { return Ok(None) };
    let now = server.clock().now().as_second();
    let bound = &token.claims.kubernetes;
    let is_accounts_own = token.claimed.is_none() || token.is_long_lived;
    if is_accounts_own && managed.matches(&bound.namespace, &bound.serviceaccount.name) {
        return of_managed_token(&token, now).map(Some);
    }
    // A legacy token may have its origin in its Secret. Every other token has it in a claim.
    let secret = if token.claims.is_legacy() { token.secret } else { None };
    // Only a token Secret records its origin, so a copy of the token in another Secret must not count.
    if secret.is_some_and(|secret| secret.text(&["type"]).as_deref() != Some(TOKEN_SECRET_TYPE)) {
        return Err(invalid("has been invalidated"));
    }
    let name = match &token.claimed {
        Some(claimed) => Some(claimed.name.as_str()),
        None => secret.and_then(|secret| secret.annotation(ORIGIN)),
    };
    let Some(name) = name else { return Ok(None) };
    let account = managed.live_account(server, tenant, name).await?;
    // An account that was recreated under the same name does not revive the tokens of the old one.
    let has_claimed_uid = |account: &StoredObject| token.claimed.as_ref().is_none_or(|it| it.uid == account.uid);
    let Some(account) = account.filter(has_claimed_uid) else {
        return Err(invalid("was obtained with access that has ended or was lowered"));
    };
    // A workload that mounts a token Secret keeps running while the person who installed it is away.
    let is_mounted = secret.is_some() && token.is_from_pod;
    if !is_mounted && Standing::of(&account, Origin::parse(name).person).is_suspended(now) {
        return Err(invalid(SUSPENDED));
    }
    Ok(Some(BoundObject { name: name.to_owned(), uid: account.uid }))
}

/// Returns the origin of a managed account's own token.
fn of_managed_token(token: &PresentedToken<'_>, now: i64) -> Result<BoundObject, TokenRejection> {
    let PresentedToken { claims, account, .. } = token;
    if !token.is_long_lived && claims.exp.saturating_sub(claims.iat) > MAX_MANAGED_LIFETIME_SECS {
        return Err(invalid("was not obtained by the platform"));
    }
    let person = token.person.filter(|person| person.shares_account).map(|person| person.name.as_str());
    let standing = Standing::of(account, person);
    if !is_live(account) || standing == Standing::Ended {
        return Err(invalid("has been revoked"));
    }
    // A personal token is itself the result of a recent sign-in.
    if token.person.is_none() && standing.is_suspended(now) {
        return Err(invalid(SUSPENDED));
    }
    let mut name = current_origin(&claims.kubernetes.serviceaccount.name, account);
    if let Some(person) = person {
        name = format!("{name}~{person}");
    }
    Ok(BoundObject { name, uid: account.uid.clone() })
}

fn invalid(cause: &str) -> TokenRejection {
    TokenRejection::Invalid(format!("service account token {cause}"))
}

/// Passes the requestor's origin to the user that it impersonates. Rejects the impersonation of a managed account.
pub(super) async fn inherit(
    server: &ApiServer,
    tenant: &TenantState,
    requestor: &UserInfo,
    impersonated: &mut UserInfo,
) -> Result<(), ApiError> {
    impersonated.extra.remove(EXTRA_ORIGIN);
    let Some(managed) = server.managed_accounts(tenant) else { return Ok(()) };
    if is_owner(requestor) {
        return Ok(());
    }
    if let Some((namespace, name)) = split_service_account(&impersonated.name)
        && managed.matches(namespace, name)
    {
        // The bindings of a deleted account still apply to its name.
        let account = get_object(server, tenant, "serviceaccounts", namespace, name).await.map_err(lookup_failed)?;
        if account.is_none_or(|account| account.annotation(ORIGIN).is_none()) {
            return Err(reserved(name, "impersonate it"));
        }
    }
    // Even an empty value distinguishes an impersonated `system:masters` from the owner.
    impersonated.extra.insert(EXTRA_ORIGIN.to_owned(), requestor.extra.get(EXTRA_ORIGIN).cloned().unwrap_or_default());
    Ok(())
}

/// Authorizes a TokenRequest. Returns whether the account is managed.
pub(super) fn check_token_request(cx: &Context, account: &StoredObject) -> Result<bool, ApiError> {
    let Some(managed) = cx.server.managed_accounts(&cx.tenant) else { return Ok(false) };
    // An account with an origin was created by a user, whatever its name is.
    if account.annotation(ORIGIN).is_some() || !managed.matches(&cx.info.namespace, &cx.info.name) {
        return Ok(false);
    }
    if !is_owner(&cx.user) {
        return Err(reserved(&cx.info.name, "get its tokens"));
    }
    Ok(true)
}

/// Admits an object that is about to be stored, and records its origin.
pub(crate) async fn admit(
    cx: &Context,
    kind: (&str, &str),
    object: &mut Map,
    old: Option<&Value>,
    dry_run: bool,
) -> Result<(), ApiError> {
    let Some(managed) = cx.server.managed_accounts(&cx.tenant) else { return Ok(()) };
    let old = old.and_then(Value::as_object);
    let name = metadata_str(object, "name").unwrap_or_default();
    let namespace = metadata_str(object, "namespace").unwrap_or_default();
    if kind == ACCOUNTS && managed.matches(namespace, name) {
        match old {
            // An account with an origin was created by a user, and is not managed.
            Some(old) if of_object(old).is_some() => {}
            // A finalizer or a missing label would block the revocation.
            Some(_) if !is_owner(&cx.user) => return Err(reserved(name, "change it")),
            Some(_) if dry_run => {}
            Some(old) => {
                if ends_access(old, object) {
                    managed.before_revocation(cx, name, dry_run).await?;
                }
                Box::pin(handover::run(cx, old, object)).await?;
            }
            None if is_owner(&cx.user) => {}
            None => {
                // The new account would get the roles that the owner has bound to its name.
                if managed.is_pod_account(name) || Box::pin(has_managed_binding(cx, name)).await? {
                    return Err(reserved(name, "create it"));
                }
            }
        }
    }
    record(cx, managed, kind, object, old)
}

/// Returns whether a change of a managed account ends its epoch, or the access of one of its users.
fn ends_access(old: &Map, new: &Map) -> bool {
    let [old_users, new_users] = [old, new].map(|account| annotation(account, USERS).unwrap_or_default());
    annotation(old, EPOCH) != annotation(new, EPOCH) || account_users::ends_a_person(old_users, new_users)
}

/// Admits the deletion of a stored object.
///
/// An account of a platform that imported the cluster under an earlier release has no origin, and so looks managed. That
/// platform can also delete ClusterRoleBindings, with which any user could end the same access.
pub(crate) async fn admit_deletion(
    cx: &Context,
    kind: (&str, &str),
    old: &Value,
    dry_run: bool,
) -> Result<(), ApiError> {
    if kind != ACCOUNTS {
        return Ok(());
    }
    let Some(managed) = cx.server.managed_accounts(&cx.tenant) else { return Ok(()) };
    let name = old.text("metadata.name");
    if !managed.matches(old.text("metadata.namespace"), name) || has_origin(old) {
        return Ok(());
    }
    let resource = "clusterrolebindings";
    let request = ResourceRequest { verb: "delete", api_group: RBAC_GROUP, resource, subresource: "", name };
    let action = Action { namespace: "", target: ActionTarget::Resource(request) };
    if !is_owner(&cx.user)
        && let Decision::NoOpinion { .. } = Box::pin(decide(&cx.server, &cx.tenant, &cx.user, &action)).await
    {
        return Err(reserved(name, "delete it"));
    }
    managed.before_revocation(cx, name, dry_run).await
}

/// Returns whether the owner has bound a role to the account `name`. Such a binding has the account's name.
async fn has_managed_binding(cx: &Context, name: &str) -> Result<bool, ApiError> {
    for plural in ["clusterrolebindings", "rolebindings"] {
        let scope =
            Scope { tenant: cx.tenant.tenant.clone(), resource: Resource::new(plural, RBAC_GROUP), namespace: None };
        let page = cx.server.store().list(ListQuery { scope, at: None, after: None, limit: 0 }).await;
        let page = page.map_err(|error| ApiError::internal(error.to_string()))?;
        let mut named = page.entries.iter().filter(|entry| *entry.name == *name);
        if named.any(|entry| !has_origin(&json::parse(&entry.body()).unwrap_or_default())) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Records the origin in an object that has a managed name, issues a token or receives other objects.
///
/// The origin is that of the last write that changed the relevant fields, or the annotation itself.
fn record(
    cx: &Context,
    managed: &ManagedAccounts,
    kind: (&str, &str),
    object: &mut Map,
    old: Option<&Map>,
) -> Result<(), ApiError> {
    let has_changed = |path: &[&str]| old.is_none_or(|old| field(old, path) != field(object, path));
    let namespace = metadata_str(object, "namespace").unwrap_or_default();
    let name = metadata_str(object, "name").unwrap_or_default();
    let has_managed_name = match kind {
        ACCOUNTS => managed.matches(namespace, name),
        (RBAC_GROUP, "clusterrolebindings" | "rolebindings") => name.starts_with(managed.prefix),
        _ => false,
    };
    let is_changed = match kind {
        _ if has_managed_name => old.is_none(),
        // The token controller fills a Secret on behalf of the user who wrote it.
        ("", "secrets") if is_token_secret(object) && !cx.user.is_in_process() => {
            let account = annotation(object, ACCOUNT_ANNOTATION).unwrap_or_default();
            let has_new_account = has_changed(&["metadata", "annotations", ACCOUNT_ANNOTATION]);
            if has_new_account && managed.matches(namespace, account) {
                return Err(reserved(account, "get its tokens"));
            }
            has_new_account || has_changed(&["data", "token"])
        }
        ("admissionregistration.k8s.io", "mutatingwebhookconfigurations" | "validatingwebhookconfigurations") => {
            has_changed(&["webhooks"])
        }
        (CRD_GROUP, CRDS) if field(object, &["spec", "conversion", "webhook"]).is_some() => {
            has_changed(&["spec", "conversion"])
        }
        _ => return Ok(()),
    };
    if is_changed || has_changed(&["metadata", "annotations", ORIGIN]) {
        let mut origin = of_user(&cx.user).map(|origin| origin.name);
        // A token from an earlier release has no origin, but its objects must not pass for the owner's.
        if origin.is_none() && has_managed_name && !is_owner(&cx.user) {
            origin = Some("unknown".to_owned());
        }
        set_origin(object, origin);
    }
    Ok(())
}

/// Returns why a webhook in the object `kind`/`name` must not be called, if the access of its origin has ended.
///
/// A webhook that calls the cluster's Pods belongs to the cluster, because a revocation leaves those Pods running.
pub(crate) async fn check_webhook(
    cx: &Context,
    (kind, name): (&str, &str),
    origin: Option<&str>,
    target: &Target,
) -> Result<Option<String>, ApiError> {
    let Some(managed) = cx.server.managed_accounts(&cx.tenant) else { return Ok(None) };
    let Some(origin) = origin else { return Ok(None) };
    let account = managed.live_account(&cx.server, &cx.tenant, origin).await.map_err(lookup_failed)?;
    if account.is_some() {
        return Ok(None);
    }

    let runs_pods = cx.server.pod_host(&cx.tenant.tenant).is_some();
    if runs_pods && target.is_in_cluster(cx).await? {
        return Ok(None);
    }
    Ok(Some(format!(
        "the access with which it was configured has ended; review {kind} {name}, then remove the webhook, or take \
         it over with `kubectl annotate {} {name} {ORIGIN}-`",
        kind.to_lowercase()
    )))
}

/// Like [`check_webhook`], for the conversion webhook of the CRD `name`.
pub(crate) async fn check_conversion_webhook(
    cx: &Context,
    name: &str,
    target: &Target,
) -> Result<Option<String>, ApiError> {
    if cx.server.managed_accounts(&cx.tenant).is_none() {
        return Ok(None);
    }
    let tenant = cx.tenant.tenant.clone();
    let resource = Resource::new(CRDS, CRD_GROUP);
    let entry = cx.server.store().get(&Key { tenant, resource, namespace: "".into(), name: name.into() }).await;
    let Some(entry) = entry.map_err(|error| ApiError::internal(error.to_string()))? else { return Ok(None) };
    let metadata = json::parse(stored_metadata(&entry.body()).unwrap_or_default());
    let metadata = metadata.map_err(|_| ApiError::internal("failed to decode a stored object"))?;
    let origin = metadata.entry("annotations", ORIGIN);
    check_webhook(cx, ("CustomResourceDefinition", name), origin, target).await
}

/// Returns whether the user is in this process, or has an administrator's client certificate.
fn is_owner(user: &UserInfo) -> bool {
    if user.is_in_process() {
        return true;
    }
    // Any other user who impersonates `system:masters` has this key; see `inherit`.
    user.is_in(GROUP_MASTERS) && !user.extra.contains_key(EXTRA_ORIGIN)
}

fn is_live(account: &StoredObject) -> bool {
    account.deleted_at.is_none() && account.annotation(ORIGIN).is_none()
}

fn has_origin(object: &Value) -> bool {
    object.as_object().and_then(of_object).is_some()
}

fn is_token_secret(secret: &Map) -> bool {
    secret.get("type").and_then(Value::as_str) == Some(TOKEN_SECRET_TYPE)
}

fn field<'a>(object: &'a Map, path: &[&str]) -> Option<&'a Value> {
    let (first, rest) = path.split_first()?;
    object.get(first)?.at(rest)
}

fn annotation<'a>(object: &'a Map, name: &str) -> Option<&'a str> {
    field(object, &["metadata", "annotations", name])?.as_str()
}

fn set_origin(object: &mut Map, origin: Option<String>) {
    if origin.is_none() && of_object(object).is_none() {
        return;
    }
    let Some(annotations) = metadata_mut(object).and_then(|metadata| metadata.object_mut("annotations")) else {
        return;
    };
    match origin {
        Some(origin) => annotations.insert(ORIGIN, origin),
        None => annotations.remove(ORIGIN),
    };
}

fn reserved(name: &str, action: &str) -> ApiError {
    let reason = format!(
        "this ServiceAccount is the identity of an AccessRequest or of the cluster's Pods, so only the platform can \
         {action}; use another ServiceAccount, or change the AccessRequest"
    );
    ApiError::forbidden(ErrorSubject { group: "", resource: "serviceaccounts", name }, &reason)
}

fn lookup_failed(rejection: TokenRejection) -> ApiError {
    ApiError::internal(rejection.to_review_error())
}
