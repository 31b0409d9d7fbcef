//! Phases and reasons of nested control planes.

string_enums! {
    /// Values of `status.phase` in a NestedControlPlane or one of its components.
    ControlPlanePhase {
        /// Nothing runs yet. The `Ready` condition says what is missing.
        Pending,
        /// The workload is starting for the first time.
        Provisioning,
        /// The object is usable.
        Ready,
        /// The control plane was usable, but the object now has a problem.
        NotReady,
        /// The component, or a component of the control plane, has 0 replicas.
        Sleeping,
        /// The object is being deleted.
        Deleting,
    }

    /// Reasons for the conditions and Events of a NestedControlPlane or one of its components.
    ControlPlaneReason {
        /// The object is usable.
        Ready,
        /// The control plane lacks a reference to a component. Set the field that the message names.
        RefMissing,
        /// A referenced component does not exist. Create it.
        RefNotFound,
        /// A referenced component has another controller. Refer to a different component.
        ComponentAlreadyOwned,
        /// Another control plane uses the cluster name or an object that this one needs. Use a different name.
        NameConflict,
        /// The cluster name is not a DNS label of at most 33 characters that begins with a letter.
        NameInvalid,
        /// A supplied certificate is expired, does not match its key or is not a CA. Correct the Secret.
        CAInvalid,
        /// A supplied CA has no key. Supply the key or the leaf certificates.
        CAKeyMissing,
        /// A CA Secret was deleted. Restore it.
        CAMissing,
        /// At least one component is not ready.
        ComponentsNotReady,
        /// A component has 0 replicas.
        ComponentSleeping,
        /// No control plane owns the component, or its control plane cannot start.
        WaitingForControlPlane,
        /// The API server waits for etcd to become ready.
        WaitingForEtcd,
        /// The API server needs a client certificate for an external etcd. Supply it or the key of the etcd CA.
        WaitingForEtcdClientCert,
        /// The controller manager waits for the API server to become ready or to reach a compatible version.
        WaitingForAPIServer,
        /// The API server's update would leave the controller manager two minor versions behind. Update that first.
        WaitingForControllerManager,
        /// The version or channel has no template. List the templates with `allot controlplane templates`.
        TemplateNotFound,
        /// A patch matches nothing or changes a protected setting. Correct `spec.patches`.
        PatchInvalid,
        /// A program is not installed. Run `allot assets install`.
        ProgramNotFound,
        /// Another process listens on one of the component's ports. Stop that process.
        PortInUse,
        /// The runtime is unavailable or cannot work with an external component.
        RuntimeMismatch,
        /// A call to the runtime failed. The controller retries.
        RuntimeFailed,
        /// The workload is starting or being updated.
        Starting,
        /// The workload has exited or fails its readiness probe.
        ProbeFailed,
        /// The component has 0 replicas. Set `spec.replicas` to wake it.
        Sleeping,
        /// The object is being deleted.
        Deleting,
        /// All etcd members have lost their data. Restore a backup.
        DataLoss,
        /// The storage is at least 95% full. Delete objects or raise the limit.
        QuotaExceeded,
        /// The requested version is older than the running one.
        Downgrade,
        /// The requested version skips a minor version, or a patch release that etcd needs. Update in steps.
        SkippedMinor,
        /// The channel has a newer version. Set `spec.version` or `spec.updatePolicy` to use it.
        NewChannelHead,
        /// The runtime does not apply the fields that the message names.
        UnsupportedByRuntime,
        /// An annotation or the owning Cluster pauses reconciliation.
        Paused,
    }
}
