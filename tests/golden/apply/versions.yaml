scenarios:
  - name: autoscaler-conflict-across-versions
    area: apply
    why: "A field of autoscaling/v1 keeps its owner when another manager applies v2."
    managedFields: true
    steps:
      - do:
          method: PATCH
          path: "/apis/autoscaling/v1/namespaces/${ns}/horizontalpodautoscalers/a?fieldManager=m1"
          headers: {Content-Type: "application/apply-patch+yaml"}
          body:
            apiVersion: autoscaling/v1
            kind: HorizontalPodAutoscaler
            metadata: {name: a}
            spec:
              scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
              maxReplicas: 3
              targetCPUUtilizationPercentage: 50
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: HorizontalPodAutoscaler
            apiVersion: autoscaling/v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
              managedFields:
                - manager: m1
                  operation: Apply
                  apiVersion: autoscaling/v1
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1:
                    "f:spec": {"f:maxReplicas": {}, "f:scaleTargetRef": {}, "f:targetCPUUtilizationPercentage": {}}
            spec:
              scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
              minReplicas: 1
              maxReplicas: 3
              targetCPUUtilizationPercentage: 50
            status: {currentReplicas: 0, desiredReplicas: 0}
      - do:
          method: PATCH
          path: "/apis/autoscaling/v2/namespaces/${ns}/horizontalpodautoscalers/a?fieldManager=m2"
          headers: {Content-Type: "application/apply-patch+yaml"}
          body:
            apiVersion: autoscaling/v2
            kind: HorizontalPodAutoscaler
            metadata: {name: a}
            spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, maxReplicas: 4}
        expect:
          status: 409
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "Apply failed with 1 conflict: conflict with \"m1\": .spec.maxReplicas"
            reason: Conflict
            details:
              causes: [{reason: FieldManagerConflict, message: "conflict with \"m1\"", field: ".spec.maxReplicas"}]
            code: 409
      - do:
          method: PATCH
          path: "/apis/autoscaling/v2/namespaces/${ns}/horizontalpodautoscalers/a?fieldManager=m2"
          headers: {Content-Type: "application/apply-patch+yaml"}
          body:
            apiVersion: autoscaling/v2
            kind: HorizontalPodAutoscaler
            metadata: {name: a}
            spec:
              scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
              maxReplicas: 3
              metrics:
                - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 60}}}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: HorizontalPodAutoscaler
            apiVersion: autoscaling/v2
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
              managedFields:
                - manager: m1
                  operation: Apply
                  apiVersion: autoscaling/v1
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1: {"f:spec": {"f:maxReplicas": {}, "f:scaleTargetRef": {}}}
                - manager: m2
                  operation: Apply
                  apiVersion: autoscaling/v2
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1:
                    "f:spec":
                      "f:maxReplicas": {}
                      "f:metrics": {}
                      "f:scaleTargetRef": {"f:apiVersion": {}, "f:kind": {}, "f:name": {}}
            spec:
              scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
              minReplicas: 1
              maxReplicas: 3
              metrics:
                - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 60}}}
            status: {desiredReplicas: 0, currentMetrics: null}
      - do:
          method: PATCH
          path: "/apis/autoscaling/v2/namespaces/${ns}/horizontalpodautoscalers/a?fieldManager=m2&force=true"
          headers: {Content-Type: "application/apply-patch+yaml"}
          body:
            apiVersion: autoscaling/v2
            kind: HorizontalPodAutoscaler
            metadata: {name: a}
            spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, maxReplicas: 4}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: HorizontalPodAutoscaler
            apiVersion: autoscaling/v2
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:3>"
              creationTimestamp: "<time>"
              managedFields:
                - manager: m1
                  operation: Apply
                  apiVersion: autoscaling/v1
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1: {"f:spec": {"f:scaleTargetRef": {}}}
                - manager: m2
                  operation: Apply
                  apiVersion: autoscaling/v2
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1:
                    "f:spec":
                      "f:maxReplicas": {}
                      "f:scaleTargetRef": {"f:apiVersion": {}, "f:kind": {}, "f:name": {}}
            spec:
              scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
              minReplicas: 1
              maxReplicas: 4
              metrics:
                - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 60}}}
            status: {desiredReplicas: 0, currentMetrics: null}

  - name: autoscaler-prunes-across-versions
    area: apply
    why: "An apply removes what its manager set through the other version, also after a status write."
    managedFields: true
    steps:
      - do:
          method: PATCH
          path: "/apis/autoscaling/v1/namespaces/${ns}/horizontalpodautoscalers/a?fieldManager=m1"
          headers: {Content-Type: "application/apply-patch+yaml"}
          body:
            apiVersion: autoscaling/v1
            kind: HorizontalPodAutoscaler
            metadata: {name: a}
            spec:
              scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
              minReplicas: 2
              maxReplicas: 3
              targetCPUUtilizationPercentage: 50
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: HorizontalPodAutoscaler
            apiVersion: autoscaling/v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
              managedFields:
                - manager: m1
                  operation: Apply
                  apiVersion: autoscaling/v1
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1:
                    "f:spec":
                      "f:maxReplicas": {}
                      "f:minReplicas": {}
                      "f:scaleTargetRef": {}
                      "f:targetCPUUtilizationPercentage": {}
            spec:
              scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
              minReplicas: 2
              maxReplicas: 3
              targetCPUUtilizationPercentage: 50
            status: {currentReplicas: 0, desiredReplicas: 0}
      - do:
          method: PATCH
          path: "/apis/autoscaling/v2/namespaces/${ns}/horizontalpodautoscalers/a/status?fieldManager=controller"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {status: {desiredReplicas: 2}}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: HorizontalPodAutoscaler
            apiVersion: autoscaling/v2
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
              managedFields:
                - manager: controller
                  operation: Update
                  apiVersion: autoscaling/v2
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1: {"f:status": {"f:desiredReplicas": {}}}
                  subresource: status
                - manager: m1
                  operation: Apply
                  apiVersion: autoscaling/v1
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1:
                    "f:spec":
                      "f:maxReplicas": {}
                      "f:minReplicas": {}
                      "f:scaleTargetRef": {}
                      "f:targetCPUUtilizationPercentage": {}
            spec:
              scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
              minReplicas: 2
              maxReplicas: 3
              metrics:
                - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
            status: {desiredReplicas: 2, currentMetrics: null}
      - do:
          method: PATCH
          path: "/apis/autoscaling/v2/namespaces/${ns}/horizontalpodautoscalers/a?fieldManager=m1"
          headers: {Content-Type: "application/apply-patch+yaml"}
          body:
            apiVersion: autoscaling/v2
            kind: HorizontalPodAutoscaler
            metadata: {name: a}
            spec:
              scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
              maxReplicas: 3
              metrics:
                - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 60}}}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: HorizontalPodAutoscaler
            apiVersion: autoscaling/v2
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:3>"
              creationTimestamp: "<time>"
              managedFields:
                - manager: controller
                  operation: Update
                  apiVersion: autoscaling/v2
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1: {"f:status": {"f:desiredReplicas": {}}}
                  subresource: status
                - manager: m1
                  operation: Apply
                  apiVersion: autoscaling/v2
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1:
                    "f:spec":
                      "f:maxReplicas": {}
                      "f:metrics": {}
                      "f:scaleTargetRef": {"f:apiVersion": {}, "f:kind": {}, "f:name": {}}
            spec:
              scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
              minReplicas: 1
              maxReplicas: 3
              metrics:
                - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 60}}}
            status: {desiredReplicas: 2, currentMetrics: null}
      - do:
          method: PATCH
          path: "/apis/autoscaling/v1/namespaces/${ns}/horizontalpodautoscalers/a?fieldManager=m1"
          headers: {Content-Type: "application/apply-patch+yaml"}
          body:
            apiVersion: autoscaling/v1
            kind: HorizontalPodAutoscaler
            metadata: {name: a}
            spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, maxReplicas: 5}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: HorizontalPodAutoscaler
            apiVersion: autoscaling/v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:4>"
              creationTimestamp: "<time>"
              annotations:
                autoscaling.alpha.kubernetes.io/metrics: "[{\"type\":\"Resource\",\"resource\":{\"name\":\"memory\",\"targetAverageUtilization\":60}}]"
              managedFields:
                - manager: controller
                  operation: Update
                  apiVersion: autoscaling/v2
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1: {"f:status": {"f:desiredReplicas": {}}}
                  subresource: status
                - manager: m1
                  operation: Apply
                  apiVersion: autoscaling/v1
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1: {"f:spec": {"f:maxReplicas": {}, "f:scaleTargetRef": {}}}
            spec:
              scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
              minReplicas: 1
              maxReplicas: 5
            status: {currentReplicas: 0, desiredReplicas: 2}
