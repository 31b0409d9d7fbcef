# A Shoot for any project. The scheduler chooses its Seed.
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata:
  name: app
spec:
  cloudProfile:
    name: sample
  region: europe
  kubernetes:
    version: 1.36.2
  provider:
    type: sample
