# A Shoot that asks for a particular Seed.
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata:
  name: pinned
spec:
  cloudProfile:
    name: sample
  region: europe
  kubernetes:
    version: 1.36.2
  provider:
    type: sample
  seedName: zurich
