# The default StorageClass and the settings of local-path-provisioner, which runs outside a Pod.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: local-path
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
    # Unlike hostPath, local volumes apply fsGroup.
    defaultVolumeType: local
provisioner: rancher.io/local-path
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: v1
kind: Namespace
metadata: {name: local-path-storage}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: local-path-provisioner-service-account, namespace: local-path-storage}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: local-path-config, namespace: local-path-storage}
data:
  config.json: |
    {
      "nodePathMap": [{"node": "DEFAULT_PATH_FOR_NON_LISTED_NODES", "paths": ["/var/lib/local-path"]}],
      "setupCommand": "volume-helper.sh",
      "teardownCommand": "volume-helper.sh"
    }
  helperPod.yaml: |
    metadata: {name: helper}
    spec:
      containers: [{name: helper-pod, image: "volume-helper:test"}]
