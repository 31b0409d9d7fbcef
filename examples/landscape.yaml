# A landscape for `allot bootstrap`, whose platform Cluster is an existing cluster. It needs a second file with that
# cluster's admin kubeconfig, which must be self-contained:
#
#   (umask 077; kubectl create secret generic platform -n allot-planes --from-file=kubeconfig=platform.kubeconfig \
#     --dry-run=client -o yaml > secret.yaml)
#   allot bootstrap -f secret.yaml -f examples/landscape.yaml
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterProvider
metadata:
  name: existing
spec:
  package: builtin:existing
---
apiVersion: existing.cluster.openmcp.cloud/v1alpha1
kind: ProviderConfig
metadata:
  name: platform
spec:
  providerRef: existing
  kubeconfigRef:
    name: platform
  traits: [infrastructure/vendor/example]
---
apiVersion: v1
kind: Namespace
metadata:
  name: landscape
---
# The landscape moves to the Cluster of this request. Without the trait, the provider `local` could serve it, and a
# logical cluster cannot move.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterRequest
metadata:
  name: platform
  namespace: landscape
spec:
  purposes: [platform, onboarding]
  traits:
  - trait: infrastructure/vendor/example
---
# This request shares the platform Cluster.
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterRequest
metadata:
  name: onboarding
  namespace: landscape
spec:
  purposes: [onboarding]
  prefix: shop-
  traits:
  - trait: infrastructure/vendor/example
