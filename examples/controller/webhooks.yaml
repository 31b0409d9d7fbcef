# The webhooks of the tenant with the prefix widgets-. Replace WEBHOOK_URL, and CA_BUNDLE with a certificate in base64.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: widgets-tenant-webhooks
webhooks:
- name: defaults.widgets.example.com
  clientConfig:
    url: WEBHOOK_URL/mutate
    caBundle: CA_BUNDLE
  rules:
  - apiGroups: [widgets.example.com]
    apiVersions: [v1]
    resources: [widgets]
    operations: [CREATE]
  sideEffects: None
  admissionReviewVersions: [v1]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: widgets-tenant-webhooks
webhooks:
- name: colors.widgets.example.com
  clientConfig:
    url: WEBHOOK_URL/validate
    caBundle: CA_BUNDLE
  rules:
  - apiGroups: [widgets.example.com]
    apiVersions: [v1]
    resources: [widgets]
    operations: [CREATE, UPDATE]
  sideEffects: None
  admissionReviewVersions: [v1]
