# A provider that creates Shoots in the project dev of a Gardener installation. The Secret allot-system/garden has the
# kubeconfig of a project member.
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
  name: dev
spec:
  providerRef: gardener
  gardenKubeconfigRef: {type: Secret, name: garden}
  # Serve only the requests that ask for the trait infrastructure/vendor/lab.
  optIn: true
  shootTemplate:
    metadata:
      namespace: garden-dev
    spec:
      # Take these values from a Shoot that works in your project.
      cloudProfile: {kind: CloudProfile, name: lab}
      credentialsBindingName: lab
      region: lab
      networking: {type: calico, nodes: 10.250.0.0/16}
      provider:
        type: lab
        workers:
        - name: pool
          minimum: 1
          maximum: 3
          machine:
            type: small
            image: {name: linux, version: 1.0.0}
