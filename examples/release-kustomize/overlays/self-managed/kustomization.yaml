resources:
- ../../base
commonAnnotations:
  include.release.openshift.io/self-managed-high-availability: "true"
