apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: widgets.example.com
spec:
  group: example.com
  names: {kind: Widget, plural: widgets}
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties:
                color: {type: string}
                size: {type: integer, format: int32, default: 1}
              x-kubernetes-validations:
                - rule: self.size <= 10
                  message: size must be at most 10
            status:
              type: object
              properties:
                observedGeneration: {type: integer, format: int64}
