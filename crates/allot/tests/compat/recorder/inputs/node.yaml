# The node of the host. It has no kubelet.
apiVersion: v1
kind: Node
metadata:
  name: first
status:
  addresses:
  - {type: InternalIP, address: 127.0.0.1}
  conditions:
  - {type: Ready, status: "True"}
