//! Conditions and reasons of the hosts of virtual clusters.

string_enums! {
    /// Condition types in a ProviderConfig of the provider `virtual`.
    HostCondition {
        /// New clusters can use the host.
        Ready,
        /// The platform can use the host's API server, and listens for its Pods.
        Connected,
        /// A probe Pod on the host reached the platform.
        PlatformReachable,
        /// The host enforces NetworkPolicies.
        NetworkIsolated,
        /// The host can schedule new Pods. Its Clusters stay healthy if it cannot.
        Schedulable,
        /// The host keeps volumes whose cluster or claim is gone. The condition exists only while it is true.
        VolumesKept,
        /// A probe Pod got a response from the nodes' DNS server under the platform's NetworkPolicy.
        Dns,
        /// The host did not lower the resource limits of a probe Pod.
        LimitsKept,
        /// Every Service in `spec.sharedServices` exists, and has an external name, or a cluster IP and a selector.
        SharedServices,
        /// Claims of virtual clusters have a StorageClass.
        Volumes,
        /// The host serves the resource usage of Pods, for `kubectl top` and autoscalers.
        Metrics,
        /// The host obeys the disruption budgets of virtual clusters.
        DisruptionBudgets,
        /// The platform can attach HTTPRoutes to the host's Gateways.
        Routes,
        /// Every Secret in `spec.imagePullSecrets` exists, and holds the credentials of a registry.
        PullSecrets,
        /// The host's local nodes enforce the limits of Pods. The condition exists only while it is false.
        LimitsEnforced,
        /// The host's local nodes run as root. The condition exists only while it is false.
        Shareable,
        /// The add-ons and the outbound access of the host's local nodes work. The condition exists only while it is false.
        AddOns,
        /// The host's clusters have exactly the freedoms that `spec.owner` gives them. Only an owner's host has the condition.
        Freedoms,
        /// The platform can attach GRPCRoutes to the host's Gateways. The condition needs a true `Routes`.
        GrpcRoutes,
        /// A visit can wake the host's clusters. Only a host with `spec.ingress` has the condition.
        Visits,
        /// The platform can read every shared Secret and ConfigMap and use every identity, and each named team exists.
        Offers,
    }

    /// Values of the label `virtual.allotment.dev/network-policies` on the namespace `kube-system` of a virtual cluster.
    NetworkPolicyMode {
        /// The host enforces the cluster's NetworkPolicies. It also does without the label.
        Enforced,
        /// The cluster's NetworkPolicies have no effect.
        Ignored,
    }

    /// Reasons for the conditions in a ProviderConfig of the provider `virtual`.
    HostReason {
        /// The check passed.
        Passed,
        /// The check has not finished.
        Checking,
        /// The spec or the credentials are invalid.
        InvalidConfig,
        /// The host's API server does not respond, or rejects the platform's credentials.
        HostUnavailable,
        /// The platform lacks permissions on the host.
        MissingPermissions,
        /// No ready and schedulable node matches the node selector.
        NoNodes,
        /// The platform cannot listen on the address for the host's Pods.
        ListenFailed,
        /// The probe Pods did not run to completion.
        ProbeFailed,
        /// A probe Pod could not connect to the platform.
        PlatformUnreachable,
        /// A probe Pod made a connection that a NetworkPolicy denies.
        NotEnforced,
        /// Another instance of the platform holds the host, or may hold it. See `allot take-over`.
        Taken,
        /// The host cannot schedule a probe Pod, or has evicted it.
        Unschedulable,
        /// No node has room for some Pods of the host's clusters.
        PodsPending,
        /// A deletion may predate a restore or a takeover, so the volumes stay until a deadline.
        Retained,
        /// The host lacks the program or the API that an optional feature needs.
        NotInstalled,
        /// A probe Pod got no response from the nodes' DNS servers.
        DnsUnreachable,
        /// The host's admission lowers the resource limits of Pods.
        LimitsLowered,
        /// The NodePool of the host's Cluster reports a problem.
        NodesDegraded,
        /// The host's local nodes are starting without an error.
        Starting,
        /// The host serves only the owner of the platform's machine, with every freedom.
        OwnerOnly,
        /// The host serves other people too, and has only the freedoms that its owner has kept. Also an Event.
        ServesTenants,
        /// The platform is still withdrawing freedoms from the host's clusters.
        Withdrawing,
        /// The Pods of clusters can reach the port for visits, so one cluster could wake another.
        VisitPortOpen,
        /// A request through an IngressClass or a Gateway did not reach the listener for visits.
        NotRouted,
    }
}
