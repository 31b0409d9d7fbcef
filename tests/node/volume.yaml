---
# The node has no provisioner, so init.sh creates volumes from this template. Unlike hostPath, local volumes apply fsGroup.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: local-NUMBER
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 100Gi}
  local: {path: /var/lib/volumes/NUMBER}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: kubernetes.io/hostname, operator: Exists}
