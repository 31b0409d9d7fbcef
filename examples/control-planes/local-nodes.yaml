# A local node for the control plane in demo.yaml. The platform needs --local-nodes and the process runtime.
apiVersion: controlplane.cluster.x-k8s.io/v1alpha4
kind: NodePool
metadata:
  name: demo
spec:
  controlPlane: demo
  replicas: 1
  source:
    local: {}
