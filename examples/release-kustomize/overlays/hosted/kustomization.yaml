resources:
- ../../base
commonAnnotations:
  include.release.openshift.io/ibm-cloud-managed: "true"
patches:
- target:
    kind: Deployment
  patch: |
    - op: replace
      path: /spec/template/spec/nodeSelector
      value:
        node-role.kubernetes.io/worker: ""
