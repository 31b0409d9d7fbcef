# Stand-ins for OpenMCP's CRDs, to try the provider without openmcp-operator. Do not apply them over the real ones.
# They validate and prune the fields that the provider reads and writes, as the real ones do.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterprofiles.clusters.openmcp.cloud
spec:
  group: clusters.openmcp.cloud
  names: {kind: ClusterProfile, plural: clusterprofiles}
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [providerRef, providerConfigRef, supportedVersions]
            properties:
              providerRef: {type: object, properties: {name: {type: string}}}
              providerConfigRef: {type: object, properties: {name: {type: string}}}
              supportedVersions:
                type: array
                items:
                  type: object
                  required: [version]
                  properties:
                    version: {type: string, minLength: 5}
                    deprecated: {type: boolean}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusterrequests.clusters.openmcp.cloud
spec:
  group: clusters.openmcp.cloud
  names: {kind: ClusterRequest, plural: clusterrequests}
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [purpose]
            x-kubernetes-validations: [{rule: self == oldSelf, message: cannot change}]
            properties:
              purpose: {type: string, minLength: 1}
              waitForClusterDeletion: {type: boolean}
          status:
            type: object
            required: [observedGeneration, phase]
            properties:
              observedGeneration: {type: integer}
              phase: {type: string}
              cluster:
                type: object
                required: [name, namespace]
                properties: {name: {type: string}, namespace: {type: string}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: clusters.clusters.openmcp.cloud
spec:
  group: clusters.openmcp.cloud
  names: {kind: Cluster, plural: clusters}
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [profile, tenancy]
            properties:
              profile:
                type: string
                x-kubernetes-validations: [{rule: self == oldSelf, message: cannot change}]
              tenancy: {type: string, enum: [Exclusive, Shared]}
              purposes: {type: array, minItems: 1, items: {type: string}}
              kubernetes: {type: object, properties: {version: {type: string}}}
              clusterConfigs: {type: array, items: {type: object, properties: {name: {type: string}}}}
          status:
            type: object
            required: [observedGeneration, phase]
            properties:
              observedGeneration: {type: integer}
              phase: {type: string}
              endpoints:
                type: array
                items:
                  type: object
                  required: [name, url]
                  properties: {name: {type: string}, url: {type: string}}
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
                items:
                  type: object
                  required: [type, status, reason, message, lastTransitionTime]
                  properties:
                    type: {type: string}
                    status: {type: string, enum: ["True", "False", Unknown]}
                    reason: {type: string, maxLength: 1024, pattern: "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$"}
                    message: {type: string, maxLength: 32768}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: accessrequests.clusters.openmcp.cloud
spec:
  group: clusters.openmcp.cloud
  names: {kind: AccessRequest, plural: accessrequests}
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            x-kubernetes-validations:
            - {rule: has(self.token) != has(self.oidc), message: set either token or oidc}
            - {rule: "has(self.clusterRef) || !has(oldSelf.clusterRef)", message: clusterRef must stay}
            - {rule: "has(self.requestRef) || !has(oldSelf.requestRef)", message: requestRef must stay}
            properties:
              clusterRef: &reference
                type: object
                required: [name, namespace]
                x-kubernetes-validations: [{rule: self == oldSelf, message: cannot change}]
                properties: {name: {type: string}, namespace: {type: string}}
              requestRef: *reference
              ttl: {type: string}
              token:
                type: object
                properties:
                  permissions: &roles
                    type: array
                    items:
                      type: object
                      required: [rules]
                      properties:
                        name: {type: string}
                        namespace: {type: string}
                        disableAutomaticNamespaceCreation: {type: boolean}
                        rules:
                          type: array
                          items:
                            type: object
                            required: [verbs]
                            properties:
                              apiGroups: {type: array, items: {type: string}}
                              resources: {type: array, items: {type: string}}
                              resourceNames: {type: array, items: {type: string}}
                              nonResourceURLs: {type: array, items: {type: string}}
                              verbs: {type: array, items: {type: string}}
                  roleRefs: &roleRefs
                    type: array
                    items:
                      type: object
                      required: [kind, name]
                      properties:
                        kind: {type: string, enum: [Role, ClusterRole]}
                        name: {type: string, minLength: 1}
                        namespace: {type: string}
              oidc:
                type: object
                required: [name, issuer, clientID, roleBindings]
                properties:
                  name: {type: string, minLength: 1}
                  issuer: {type: string, pattern: "^https?://"}
                  clientID: {type: string, minLength: 1}
                  extraScopes: {type: array, items: {type: string}}
                  usernameClaim: {type: string, default: sub}
                  usernamePrefix: {type: string}
                  groupsClaim: {type: string, default: groups}
                  groupsPrefix: {type: string}
                  roles: *roles
                  roleBindings:
                    type: array
                    items:
                      type: object
                      required: [subjects, roleRefs]
                      properties:
                        roleRefs: *roleRefs
                        subjects:
                          type: array
                          items:
                            type: object
                            required: [kind, name]
                            properties:
                              apiGroup: {type: string}
                              kind: {type: string}
                              name: {type: string}
                              namespace: {type: string}
          status:
            type: object
            required: [observedGeneration, phase]
            properties:
              observedGeneration: {type: integer}
              phase: {type: string}
              secretRef: {type: object, properties: {name: {type: string}}}
              conditions:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
                items:
                  type: object
                  required: [type, status, reason, message, lastTransitionTime]
                  properties:
                    type: {type: string}
                    status: {type: string, enum: ["True", "False", Unknown]}
                    reason: {type: string, maxLength: 1024, pattern: "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$"}
                    message: {type: string, maxLength: 32768}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer}
