//! The paths and operations of a resource, independent of the OpenAPI version.

use super::names::{self, META};
use super::parameters::{
    DELETE, DELETE_COLLECTION, LIST, NAME, NAMESPACE, PATCH, PRETTY, Parameter, RESOURCE_VERSION, WRITE,
};
use crate::registry::{Kind, Version};

/// A path with its operations.
#[derive(Debug)]
pub(super) struct PathItem {
    /// `/api/v1/namespaces/{namespace}/configmaps`
    pub(super) path: String,
    pub(super) operations: Vec<Operation>,
}

/// The body of a request.
#[derive(Clone, Debug)]
pub(super) enum RequestBody {
    /// An object of this schema.
    Object(String),
    /// An optional options object of this schema.
    Options(String),
    /// A patch. Only built-in kinds support strategic merge patch.
    Patch { strategic: bool },
}

/// The kind that an operation acts on.
#[derive(Clone, Debug)]
pub(super) struct GroupVersionKind {
    pub(super) group: String,
    pub(super) version: String,
    pub(super) kind: String,
}

#[derive(Debug)]
pub(super) struct Operation {
    /// `get`, `put`, `post`, `delete`, `patch`
    pub(super) method: &'static str,
    /// `createCoreV1NamespacedConfigMap`
    pub(super) id: String,
    pub(super) description: String,
    /// `core_v1`
    pub(super) tag: String,
    /// `x-kubernetes-action` and `x-kubernetes-group-version-kind`. `None` for discovery.
    pub(super) target: Option<(&'static str, GroupVersionKind)>,
    /// All parameters, sorted by name.
    pub(super) parameters: Vec<Parameter>,
    pub(super) body: Option<RequestBody>,
    /// The success status codes and their descriptions.
    pub(super) success_codes: &'static [(u16, &'static str)],
    /// The name of the response schema, or `None` for a string.
    pub(super) response_schema: Option<String>,
    /// Whether the response can be a watch stream.
    pub(super) watches: bool,
    /// Whether the operation acts on a custom resource.
    pub(super) custom: bool,
    /// The response media type, if there is only one.
    pub(super) media: Option<&'static str>,
}

const OK: &[(u16, &str)] = &[(200, "OK")];
const OK_CREATED: &[(u16, &str)] = &[(200, "OK"), (201, "Created")];
const OK_CREATED_ACCEPTED: &[(u16, &str)] = &[(200, "OK"), (201, "Created"), (202, "Accepted")];
const OK_ACCEPTED: &[(u16, &str)] = &[(200, "OK"), (202, "Accepted")];

/// Returns the path item for a discovery endpoint.
pub(super) fn discovery(
    path: &str,
    id: &str,
    tag: &str,
    description: &str,
    response_schema: Option<String>,
    media: Option<&'static str>,
) -> PathItem {
    let operation = Operation {
        method: "get",
        id: id.to_owned(),
        description: description.to_owned(),
        tag: tag.to_owned(),
        target: None,
        parameters: Vec::new(),
        body: None,
        success_codes: OK,
        media,
        custom: false,
        response_schema,
        watches: false,
    };
    PathItem { path: path.to_owned(), operations: vec![operation] }
}

/// A kind in one version, with the names of its schemas.
pub(super) struct ResourceInfo<'a> {
    pub(super) kind: &'a Kind,
    pub(super) version: &'a Version,
    /// The schema of an object.
    pub(super) object: String,
    /// The schema of a list.
    pub(super) list: String,
}

/// The context that all operations of a resource share.
struct OperationBuilder<'a> {
    resource: &'a ResourceInfo<'a>,
    root: String,
    name: names::GroupVersionName,
}

impl OperationBuilder<'_> {
    fn supports(&self, verb: &str) -> bool {
        self.resource.version.verbs.contains(&verb)
    }

    /// Returns whether to list the watch media types. kube-apiserver lists them only for built-in kinds.
    fn watches(&self) -> bool {
        self.supports("watch") && !self.resource.kind.custom
    }

    fn gvk(&self) -> GroupVersionKind {
        GroupVersionKind {
            group: self.resource.kind.group.clone(),
            version: self.resource.version.name.clone(),
            kind: self.resource.kind.kind.clone(),
        }
    }

    /// Returns `query` together with the path parameters and `pretty`.
    fn parameters(&self, query: &[Parameter], named: bool, in_namespace: bool) -> Vec<Parameter> {
        let mut parameters = query.to_vec();
        parameters.push(PRETTY);
        parameters.extend(named.then_some(NAME));
        parameters.extend(in_namespace.then_some(NAMESPACE));
        parameters.sort_by_key(|parameter| parameter.name);
        parameters
    }

    fn namespaced(&self) -> bool {
        self.resource.kind.namespaced
    }

    fn operation(&self, method: &'static str, verb: &str, action: &'static str, suffix: &str) -> Operation {
        let in_namespace = if self.namespaced() { "Namespaced" } else { "" };
        let middle = if action == "deletecollection" { "Collection" } else { "" };
        Operation {
            method,
            id: format!("{verb}{}{middle}{in_namespace}{}{suffix}", self.name.id, self.resource.kind.kind),
            description: String::new(),
            tag: self.name.tag.clone(),
            target: Some((action, self.gvk())),
            parameters: Vec::new(),
            body: None,
            success_codes: OK,
            response_schema: Some(self.resource.object.clone()),
            watches: false,
            media: None,
            custom: self.resource.kind.custom,
        }
    }

    /// Returns the GET, PUT and PATCH operations of an object or subresource.
    fn object_operations(
        &self,
        sub: &str,
        schema: &str,
        target: &GroupVersionKind,
        verbs: [bool; 3],
    ) -> Vec<Operation> {
        let suffix = names::identifier(sub, true);
        let noun =
            if sub.is_empty() { target.kind.clone() } else { format!("{sub} of one {}", self.resource.kind.kind) };
        let article = if sub.is_empty() { "one " } else { "the " };
        let parameters_with = |query: &[Parameter]| self.parameters(query, true, self.namespaced());
        let common = |operation: Operation, text: String, action: &'static str| Operation {
            description: text,
            target: Some((action, target.clone())),
            response_schema: Some(schema.to_owned()),
            ..operation
        };
        let [get, put, patch] = verbs;
        let mut operations = Vec::new();
        if get {
            let operation = self.operation("get", "read", "get", &suffix);
            let text = format!("Read {article}{noun}.");
            // kube-apiserver lists this parameter only for custom resources.
            let query = if self.resource.kind.custom { &[RESOURCE_VERSION][..] } else { &[] };
            operations.push(Operation { parameters: parameters_with(query), ..common(operation, text, "get") });
        }
        if put {
            operations.push(Operation {
                parameters: parameters_with(WRITE),
                body: Some(RequestBody::Object(schema.to_owned())),
                success_codes: OK_CREATED,
                ..common(self.operation("put", "replace", "put", &suffix), format!("Replace {article}{noun}."), "put")
            });
        }
        if patch {
            let operation = self.operation("patch", "patch", "patch", &suffix);
            operations.push(Operation {
                parameters: parameters_with(PATCH),
                body: Some(RequestBody::Patch { strategic: !self.resource.kind.custom }),
                success_codes: if self.resource.kind.custom { OK } else { OK_CREATED },
                ..common(operation, format!("Partially update {article}{noun}."), "patch")
            });
        }
        operations
    }

    fn collection(&self) -> Vec<Operation> {
        let kind = &self.resource.kind.kind;
        let parameters_with = |query: &[Parameter]| self.parameters(query, false, self.namespaced());
        let mut operations = Vec::new();
        if self.supports("list") {
            operations.push(Operation {
                description: format!("List or watch objects of kind {kind}."),
                parameters: parameters_with(LIST),
                response_schema: Some(self.resource.list.clone()),
                watches: self.watches(),
                ..self.operation("get", "list", "list", "")
            });
        }
        if self.supports("create") {
            operations.push(Operation {
                description: format!("Create one {kind}."),
                parameters: parameters_with(WRITE),
                body: Some(RequestBody::Object(self.resource.object.clone())),
                success_codes: OK_CREATED_ACCEPTED,
                ..self.operation("post", "create", "post", "")
            });
        }
        if self.supports("deletecollection") {
            let options = RequestBody::Options(format!("{META}.DeleteOptions"));
            let custom = self.resource.kind.custom;
            operations.push(Operation {
                description: format!("Delete objects of kind {kind}."),
                parameters: parameters_with(if custom { LIST } else { DELETE_COLLECTION }),
                body: (!custom).then_some(options),
                response_schema: Some(format!("{META}.Status")),
                ..self.operation("delete", "delete", "deletecollection", "")
            });
        }
        operations
    }

    fn object(&self) -> Vec<Operation> {
        let verbs = [self.supports("get"), self.supports("update"), self.supports("patch")];
        let mut operations = self.object_operations("", &self.resource.object, &self.gvk(), verbs);
        if self.supports("delete") {
            let returns_object = self.resource.kind.strategy.delete_answers_object();
            operations.push(Operation {
                description: format!("Delete one {}.", self.resource.kind.kind),
                parameters: self.parameters(DELETE, true, self.namespaced()),
                body: Some(RequestBody::Options(format!("{META}.DeleteOptions"))),
                success_codes: OK_ACCEPTED,
                response_schema: Some(if returns_object {
                    self.resource.object.clone()
                } else {
                    format!("{META}.Status")
                }),
                ..self.operation("delete", "delete", "delete", "")
            });
        }
        operations
    }

    /// Returns the list operation across all namespaces.
    fn list_all_namespaces(&self) -> Operation {
        let kind = &self.resource.kind.kind;
        Operation {
            id: format!("list{}{kind}ForAllNamespaces", self.name.id),
            description: format!("List or watch objects of kind {kind} in all namespaces."),
            parameters: self.parameters(LIST, false, false),
            response_schema: Some(self.resource.list.clone()),
            watches: self.watches(),
            ..self.operation("get", "list", "list", "")
        }
    }

    fn subresources(&self) -> Vec<(&'static str, Vec<Operation>)> {
        let all_verbs = [true, true, true];
        let subresources = &self.resource.version.subresources;
        let mut by_name = Vec::new();
        if subresources.status {
            by_name.push(("status", self.object_operations("status", &self.resource.object, &self.gvk(), all_verbs)));
        }
        if subresources.scale.is_some() {
            let target = if self.resource.kind.custom {
                self.gvk()
            } else {
                GroupVersionKind { group: "autoscaling".into(), version: "v1".into(), kind: "Scale".into() }
            };
            let schema = names::builtin_schema("autoscaling/v1.Scale");
            by_name.push(("scale", self.object_operations("scale", &schema, &target, all_verbs)));
        }
        // Streaming subresources have no request or response schema.
        for subresource in subresources.others.iter().filter(|subresource| !subresource.streams()) {
            let parent = (self.resource.kind.group.as_str(), self.resource.version.name.as_str());
            let (group, version) = subresource.group_version.unwrap_or(parent);
            let target = GroupVersionKind {
                group: group.to_owned(),
                version: version.to_owned(),
                kind: subresource.kind.to_owned(),
            };
            let schema = subresource_schema(self.resource, subresource);
            let has = |verb: &str| subresource.verbs.contains(&verb);
            let mut operations =
                self.object_operations(subresource.name, &schema, &target, [has("get"), has("update"), has("patch")]);
            if has("create") {
                let suffix = names::identifier(subresource.name, true);
                operations.push(Operation {
                    description: format!("Create the {} of one {}.", subresource.name, self.resource.kind.kind),
                    target: Some(("post", target)),
                    parameters: self.parameters(WRITE, true, self.namespaced()),
                    body: Some(RequestBody::Object(schema.clone())),
                    success_codes: OK_CREATED_ACCEPTED,
                    response_schema: Some(schema),
                    ..self.operation("post", "create", "post", &suffix)
                });
            }
            by_name.push((subresource.name, operations));
        }
        by_name
    }
}

/// Returns the schema name of a subresource other than `status` and `scale`.
fn subresource_schema(resource: &ResourceInfo<'_>, subresource: &crate::registry::Subresource) -> String {
    match subresource.group_version {
        None if subresource.kind == resource.kind.kind => resource.object.clone(),
        None => subresource_message(&resource.kind.group, &resource.version.name, subresource.kind),
        Some((group, version)) => subresource_message(group, version, subresource.kind),
    }
}

fn subresource_message(group: &str, version: &str, kind: &str) -> String {
    let api_version = if group.is_empty() { version.to_owned() } else { format!("{group}/{version}") };
    crate::builtin::message_for_kind(&api_version, kind)
        .map_or_else(String::new, |message| names::builtin_schema(message.name))
}

/// Returns the paths of a resource below `base`, its group version path such as `/apis/apps/v1`.
pub(super) fn resource_paths(resource: &ResourceInfo<'_>, base: &str) -> Vec<PathItem> {
    let plural = &resource.kind.plural;
    let root = if resource.kind.namespaced {
        format!("{base}/namespaces/{{namespace}}/{plural}")
    } else {
        format!("{base}/{plural}")
    };
    let builder =
        OperationBuilder { resource, root, name: names::group_version(&resource.kind.group, &resource.version.name) };
    let mut paths = Vec::new();
    if resource.kind.namespaced && builder.supports("list") {
        paths.push(PathItem { path: format!("{base}/{plural}"), operations: vec![builder.list_all_namespaces()] });
    }
    paths.push(PathItem { path: builder.root.clone(), operations: builder.collection() });
    paths.push(PathItem { path: format!("{}/{{name}}", builder.root), operations: builder.object() });
    let subresources = builder.subresources();
    paths.extend(
        subresources
            .into_iter()
            .map(|(name, operations)| PathItem { path: format!("{}/{{name}}/{name}", builder.root), operations }),
    );
    paths.retain(|item| !item.operations.is_empty());
    paths
}
