# A Seed with local machines, and a provider whose Shoots get one node there. Apply landscape.yaml first, to a platform
# that runs with --local-nodes.
apiVersion: core.gardener.cloud/v1beta1
kind: Seed
metadata:
  name: workshop
spec:
  clusterRef: {name: vault, namespace: allot-clusters}
  provider: {type: sandbox, region: lab}
  settings: {controlPlaneRuntime: process}
  machines:
    source:
      local: {}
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
  name: blog
spec:
  providerRef: gardener
  optIn: true
  shootTemplate:
    metadata:
      namespace: garden-blog
    spec:
      cloudProfile: {name: sandbox}
      region: lab
      seedSelector:
        matchLabels: {seed.allotment.dev/machines: local}
      provider:
        type: sandbox
        workers:
        - name: pool
          minimum: 1
          maximum: 1
          labels: {example.com/tier: web}
          machine:
            type: small
            image: {name: linux, version: "1.0"}
