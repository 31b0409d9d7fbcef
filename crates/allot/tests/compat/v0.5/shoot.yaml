# A Shoot that uses the central CloudProfile.
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata:
  name: shop
  namespace: team-green
spec:
  cloudProfile:
    kind: CloudProfile
    name: central
  region: europe-central-1
  kubernetes:
    version: 1.34.7
  provider:
    type: example
    workers:
    - name: pool
      machine:
        type: m5.large
        image:
          name: suse-chost
          version: "16.4"
      zones: [europe-central-1a]
