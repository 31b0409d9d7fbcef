# Tools such as Tilt find the registry here (KEP-1755).
apiVersion: v1
kind: ConfigMap
metadata:
  name: local-registry-hosting
  namespace: kube-public
data:
  localRegistryHosting.v1: ${REGISTRY_HOSTING}
