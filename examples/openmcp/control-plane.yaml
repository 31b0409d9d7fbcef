# A ControlPlane of team-a. Apply it to the onboarding cluster.
apiVersion: v1
kind: Namespace
metadata:
  name: team-a
---
apiVersion: core.open-control-plane.io/v2alpha1
kind: ControlPlane
metadata:
  name: shop
  namespace: team-a
spec:
  iam:
    tokens:
    - name: admin
      roleRefs:
      - {kind: ClusterRole, name: cluster-admin}
    # The team creates this ClusterRole in its cluster.
    - name: deployer
      roleRefs:
      - {kind: ClusterRole, name: deployer}
