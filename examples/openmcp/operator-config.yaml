scheduler:
  purposeMappings:
    onboarding:
      template:
        metadata:
          # Keep the cluster, and all ControlPlanes in it, when no ClusterRequest refers to it.
          labels: {clusters.openmcp.cloud/delete-without-requests: "false"}
        spec: {profile: allotment.openmcp-onboarding, tenancy: Shared}
    mcp:
      template:
        spec: {profile: allotment.openmcp-control-plane, tenancy: Exclusive}
managedControlPlane:
  # Copy renewed tokens to the ControlPlanes' Secrets. By default, openmcp-operator never does.
  reconcileMCPEveryXDays: 1
  exposedEndpoints:
  - name: apiserver-external
