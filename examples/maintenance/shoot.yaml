# A Shoot that gets the defaults for spec.maintenance.
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata:
  name: shop
  namespace: team-blue
spec:
  cloudProfile: {kind: CloudProfile, name: patched}
  region: west
  kubernetes:
    version: 1.36.2
  provider:
    type: example
    workers:
    - name: web
      machine:
        type: small
        image: {name: linux, version: 1.4.0}
