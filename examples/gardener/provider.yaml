# A provider that creates Shoots in project ledger, with a machine type that only this project has. Once binding.yaml
# reserves a Seed for the project's group, it serves only the requests from that group's projects.
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata:
  name: ledger
  namespace: garden-ledger
spec:
  parent: sandbox
  machineTypes:
  - {name: confidential, cpu: "8", gpu: "0", memory: 32Gi}
---
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterProvider
metadata:
  name: gardener
spec:
  package: builtin:gardener
---
apiVersion: gardener.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: ledger
spec:
  providerRef: gardener
  # Serve only the requests that ask for the trait infrastructure/vendor/sandbox.
  optIn: true
  shootTemplate:
    metadata:
      namespace: garden-ledger
      annotations:
        example.com/cluster: ${CLUSTER_NAMESPACE}/${CLUSTER_NAME}
    spec:
      cloudProfile: {kind: PrivateCloudProfile, name: ledger}
      region: lab
      provider:
        type: sandbox
        workers:
        - name: pool
          minimum: 1
          maximum: 3
          machine:
            type: confidential
            image: {name: linux, version: "1.0"}
