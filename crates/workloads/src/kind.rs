//! The kinds that the workload controllers and the syncer read or write.

macro_rules! kinds {
    ($($kind:ident $api_version:literal $plural:literal $namespaced:literal,)*) => {
        /// A built-in kind, or one of the Gateway API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $($kind,)*
        }

        impl Kind {
            /// All kinds.
            pub const ALL: &[Kind] = &[$(Kind::$kind,)*];

            fn with_plural(plural: &str) -> Option<Kind> {
                match plural {
                    $($plural => Some(Kind::$kind),)*
                    _ => None,
                }
            }

            fn facts(self) -> (&'static str, &'static str, &'static str, bool) {
                match self {
                    $(Kind::$kind => (stringify!($kind), $api_version, $plural, $namespaced),)*
                }
            }
        }
    };
}

kinds! {
    ClusterRole "rbac.authorization.k8s.io/v1" "clusterroles" false,
    ClusterRoleBinding "rbac.authorization.k8s.io/v1" "clusterrolebindings" false,
    ConfigMap "v1" "configmaps" true,
    ControllerRevision "apps/v1" "controllerrevisions" true,
    CronJob "batch/v1" "cronjobs" true,
    DaemonSet "apps/v1" "daemonsets" true,
    Deployment "apps/v1" "deployments" true,
    EndpointSlice "discovery.k8s.io/v1" "endpointslices" true,
    Endpoints "v1" "endpoints" true,
    Event "v1" "events" true,
    GRPCRoute "gateway.networking.k8s.io/v1" "grpcroutes" true,
    Gateway "gateway.networking.k8s.io/v1" "gateways" true,
    HTTPRoute "gateway.networking.k8s.io/v1" "httproutes" true,
    HorizontalPodAutoscaler "autoscaling/v2" "horizontalpodautoscalers" true,
    Ingress "networking.k8s.io/v1" "ingresses" true,
    IngressClass "networking.k8s.io/v1" "ingressclasses" false,
    Job "batch/v1" "jobs" true,
    LimitRange "v1" "limitranges" true,
    Namespace "v1" "namespaces" false,
    NetworkPolicy "networking.k8s.io/v1" "networkpolicies" true,
    Node "v1" "nodes" false,
    PersistentVolume "v1" "persistentvolumes" false,
    PersistentVolumeClaim "v1" "persistentvolumeclaims" true,
    Pod "v1" "pods" true,
    PodDisruptionBudget "policy/v1" "poddisruptionbudgets" true,
    ReferenceGrant "gateway.networking.k8s.io/v1beta1" "referencegrants" true,
    ReplicaSet "apps/v1" "replicasets" true,
    ReplicationController "v1" "replicationcontrollers" true,
    ResourceQuota "v1" "resourcequotas" true,
    RoleBinding "rbac.authorization.k8s.io/v1" "rolebindings" true,
    Secret "v1" "secrets" true,
    Service "v1" "services" true,
    ServiceAccount "v1" "serviceaccounts" true,
    ServiceCIDR "networking.k8s.io/v1" "servicecidrs" false,
    StatefulSet "apps/v1" "statefulsets" true,
    StorageClass "storage.k8s.io/v1" "storageclasses" false,
    TCPRoute "gateway.networking.k8s.io/v1alpha2" "tcproutes" true,
    TLSRoute "gateway.networking.k8s.io/v1" "tlsroutes" true,
    UDPRoute "gateway.networking.k8s.io/v1alpha2" "udproutes" true,
}

impl Kind {
    /// Returns the kind of a resource.
    pub fn of(group: &str, plural: &str) -> Option<Kind> {
        Kind::with_plural(plural).filter(|kind| kind.group() == group)
    }

    /// Returns the kind of a qualified resource name, such as `pods` or `jobs.batch`.
    pub fn of_resource(resource: &str) -> Option<Kind> {
        let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
        Kind::of(group, plural)
    }

    /// Returns the kind whose objects have this `kind` field.
    pub fn named(name: &str) -> Option<Kind> {
        Kind::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Returns the value of an object's `kind` field.
    pub fn name(self) -> &'static str {
        self.facts().0
    }

    pub fn api_version(self) -> &'static str {
        self.facts().1
    }

    /// Returns the API group, which is empty for the core group.
    pub fn group(self) -> &'static str {
        self.api_version().split_once('/').map_or("", |(group, _)| group)
    }

    pub fn plural(self) -> &'static str {
        self.facts().2
    }

    pub fn is_namespaced(self) -> bool {
        self.facts().3
    }

    /// Returns the URL path of an object. An empty `name` selects the collection, and an empty `namespace` all of them.
    pub fn path(self, namespace: &str, name: &str) -> String {
        let mut path = format!("/{}/{}", if self.group().is_empty() { "api" } else { "apis" }, self.api_version());
        if self.is_namespaced() && !namespace.is_empty() {
            path.extend(["/namespaces/", namespace]);
        }
        path.extend(["/", self.plural()]);
        if !name.is_empty() {
            path.extend(["/", name]);
        }
        path
    }
}
