# The content of a logical cluster.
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
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            x-kubernetes-validations:
            - rule: self.size > 0
            properties:
              size: {type: integer}
              color: {type: string, default: green}
---
apiVersion: example.com/v1
kind: Widget
metadata:
  name: first
spec:
  size: 3
---
apiVersion: v1
kind: Secret
metadata:
  name: password
stringData:
  password: correct horse
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: hello
data:
  from: dev
