# A private profile that adds a machine type and a region for one team.
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata:
  name: own
  namespace: team-green
spec:
  parent: central
  machineTypes:
  - name: m5.xlarge
    cpu: "8"
    gpu: "0"
    memory: 16Gi
  regions:
  - name: europe-special
    zones:
    - name: europe-special-1a
