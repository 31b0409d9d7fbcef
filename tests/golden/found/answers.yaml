scenarios:
  - name: initial-end
    area: found
    why: "The bookmark that ends initial events is an object of the kind of which nothing is set. A watch of the newest state that wants bookmarks gets it without asking."
    steps:
      - do:
          method: GET
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&timeoutSeconds=5"
          watch: {events: 1, timeout: 4, settle: 0.2}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          events:
            - type: BOOKMARK
              object:
                kind: Role
                apiVersion: rbac.authorization.k8s.io/v1
                metadata: {resourceVersion: "<rv>", annotations: {k8s.io/initial-events-end: "true"}}
                rules: null
      - do:
          method: GET
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?watch=1&allowWatchBookmarks=true&timeoutSeconds=5"
          watch: {events: 1, timeout: 4, settle: 0.2}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          events:
            - type: BOOKMARK
              object:
                kind: RoleBinding
                apiVersion: rbac.authorization.k8s.io/v1
                metadata: {resourceVersion: "<rv>", annotations: {k8s.io/initial-events-end: "true"}}
                roleRef: {apiGroup: "", kind: "", name: ""}
      - do:
          method: GET
          path: "/apis/coordination.k8s.io/v1/namespaces/${ns}/leases?watch=1&allowWatchBookmarks=true&timeoutSeconds=5"
          watch: {events: 1, timeout: 4, settle: 0.2}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          events:
            - type: BOOKMARK
              object:
                kind: Lease
                apiVersion: coordination.k8s.io/v1
                metadata: {resourceVersion: "<rv>", annotations: {k8s.io/initial-events-end: "true"}}
                spec: {}
      - do:
          method: GET
          path: "/apis/events.k8s.io/v1/namespaces/${ns}/events?watch=1&allowWatchBookmarks=true&timeoutSeconds=5"
          watch: {events: 1, timeout: 4, settle: 0.2}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          events:
            - type: BOOKMARK
              object:
                kind: Event
                apiVersion: events.k8s.io/v1
                metadata: {resourceVersion: "<rv>", annotations: {k8s.io/initial-events-end: "true"}}
                eventTime: null
                regarding: {}
                deprecatedSource: {}
                deprecatedFirstTimestamp: null
                deprecatedLastTimestamp: null

  - name: put-creates-deleting
    area: found
    why: "A PUT that creates keeps what it says of its deletion; a POST does not. What is wrong with its UID comes before what is wrong with its version."
    steps:
      - do:
          method: PUT
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/a"
          body: {metadata: {name: a, deletionGracePeriodSeconds: 0, selfLink: /x}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
              deletionGracePeriodSeconds: 0
            rules: null
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles"
          body: {metadata: {name: b, deletionGracePeriodSeconds: 5, selfLink: /x}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            metadata:
              name: b
              namespace: "g-${r}"
              uid: "<uid:2>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
            rules: null
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body: {metadata: {name: c, resourceVersion: "7"}}
        ignore: [$.metadata.uid]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            metadata: {name: c, namespace: "g-${r}", resourceVersion: "<rv:3?>", creationTimestamp: "<time>"}
            rules: null
      - do:
          method: PUT
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/d?dryRun=All"
          body: {metadata: {name: d, resourceVersion: "7"}}
        ignore: [$.metadata.uid]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            metadata: {name: d, namespace: "g-${r}", resourceVersion: "<rv:3?>", creationTimestamp: "<time>"}
            rules: null
      - do:
          method: PUT
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/e"
          body: {metadata: {name: e, resourceVersion: x}}
        soft: [$.message, "$.details.causes[*].message"]
        expect:
          status: 500
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "strconv.ParseUint: parsing \"x\": invalid syntax"
            code: 500

  - name: strategic-null
    area: found
    why: "A strategic merge patch of null changes nothing; a merge patch of null is none."
    steps:
      - do: {method: POST, path: "/api/v1/namespaces/${ns}/configmaps", body: {metadata: {name: a}, data: {k: v}}}
        setup: true
        expect: {status: 201}
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/configmaps/a"
          headers: {Content-Type: "application/strategic-merge-patch+json"}
          raw: "null"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: ConfigMap
            apiVersion: v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
            data: {k: v}
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/configmaps/a"
          headers: {Content-Type: "application/merge-patch+json"}
          raw: "null"
        expect:
          status: 400
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "Invalid JSON Patch"
            reason: BadRequest
            code: 400

  - name: events-of-two-groups
    area: found
    why: "A series without a count has none in the core group and zero in the other. What was written through the one group is owned by nobody once it is written through the other."
    steps:
      - do:
          method: PUT
          path: "/api/v1/namespaces/${ns}/events/a"
          body: {metadata: {name: a}, involvedObject: {namespace: "${ns}"}, series: {}}
        managedFields: true
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Event
            apiVersion: v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
              managedFields:
                - manager: golden
                  operation: Update
                  apiVersion: v1
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1: {"f:involvedObject": {}, "f:series": {".": {}, "f:lastObservedTime": {}}}
            involvedObject: {namespace: "g-${r}"}
            source: {}
            firstTimestamp: null
            lastTimestamp: null
            eventTime: null
            series: {lastObservedTime: null}
            reportingComponent: ""
            reportingInstance: ""
      - do: {method: GET, path: "/apis/events.k8s.io/v1/namespaces/${ns}/events/a"}
        managedFields: true
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: Event
            apiVersion: events.k8s.io/v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
              managedFields:
                - manager: golden
                  operation: Update
                  apiVersion: v1
                  time: "<time>"
                  fieldsType: FieldsV1
                  fieldsV1: {"f:involvedObject": {}, "f:series": {".": {}, "f:lastObservedTime": {}}}
            eventTime: null
            series: {count: 0, lastObservedTime: null}
            regarding: {namespace: "g-${r}"}
            deprecatedSource: {}
            deprecatedFirstTimestamp: null
            deprecatedLastTimestamp: null
      - do:
          method: PATCH
          path: "/apis/events.k8s.io/v1/namespaces/${ns}/events/a"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {}
        managedFields: true
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: Event
            apiVersion: events.k8s.io/v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
            eventTime: null
            series: {count: 0, lastObservedTime: null}
            regarding: {namespace: "g-${r}"}
            deprecatedSource: {}
            deprecatedFirstTimestamp: null
            deprecatedLastTimestamp: null

  - name: unknown-twice
    area: found
    why: "A field that is unknown and stands twice is told of twice by a custom kind, once by a built-in one."
    steps:
      - do:
          method: POST
          path: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
          body:
            apiVersion: apiextensions.k8s.io/v1
            kind: CustomResourceDefinition
            metadata: {name: "things.${g}"}
            spec:
              group: "${g}"
              names: {kind: Thing, plural: things}
              scope: Namespaced
              versions:
                - name: v1
                  served: true
                  storage: true
                  schema: {openAPIV3Schema: {type: object, properties: {ratio: {type: number, multipleOf: 0.1}}}}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/apis/${g}/v1/namespaces/${ns}/things"}
        until: {status: 200}
        setup: true
        expect: {status: 200}
      - do:
          method: POST
          path: "/apis/${g}/v1/namespaces/${ns}/things"
          raw: "{\"apiVersion\":\"${g}/v1\",\"kind\":\"Thing\",\"metadata\":{\"name\":\"a\"},\"odd\":1,\"odd\":2}"
        expect:
          status: 201
          headers:
            Content-Type: application/json
            Warning: ["299 - \"duplicate field \\\"odd\\\"\"", "299 - \"unknown field \\\"odd\\\"\""]
          body:
            apiVersion: "${r}.example.com/v1"
            kind: Thing
            metadata:
              creationTimestamp: "<time>"
              generation: 1
              name: a
              namespace: "g-${r}"
              resourceVersion: "<rv:1>"
              uid: "<uid:1>"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/configmaps"
          raw: "{\"metadata\":{\"name\":\"a\"},\"odd\":1,\"odd\":2}"
        expect:
          status: 201
          headers: {Content-Type: application/json, Warning: ["299 - \"unknown field \\\"odd\\\"\""]}
          body:
            kind: ConfigMap
            apiVersion: v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:2>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
      - do:
          method: POST
          path: "/apis/${g}/v1/namespaces/${ns}/things"
          body: {apiVersion: "${g}/v1", kind: Thing, metadata: {name: b}, ratio: 0.3}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            apiVersion: "${r}.example.com/v1"
            kind: Thing
            metadata:
              creationTimestamp: "<time>"
              generation: 1
              name: b
              namespace: "g-${r}"
              resourceVersion: "<rv:3>"
              uid: "<uid:3>"
            ratio: 0.3
      - do:
          method: POST
          path: "/apis/${g}/v1/namespaces/${ns}/things"
          body: {apiVersion: "${g}/v1", kind: Thing, metadata: {name: c}, ratio: 0.35}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "Thing.${r}.example.com \"c\" is invalid: ratio: Invalid value: 0.35: ratio in body should be a multiple of 0.1"
            reason: Invalid
            details:
              name: c
              group: "${r}.example.com"
              kind: Thing
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: 0.35: ratio in body should be a multiple of 0.1"
                  field: ratio
            code: 422

  - name: definition-of-nothing
    area: found
    why: "A definition without versions has null for them, not an empty list."
    steps:
      - do: {method: POST, path: /apis/apiextensions.k8s.io/v1/customresourcedefinitions, body: {}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CustomResourceDefinition.apiextensions.k8s.io \"\" is invalid: [metadata.name: Required value: name or generateName is required, spec.group: Required value, spec.names.kind: Required value, spec.names.listKind: Required value, spec.names.plural: Required value, spec.names.singular: Required value, spec.scope: Required value, spec.versions: Invalid value: null: must have exactly one version marked as storage version, status.storedVersions: Invalid value: null: must have at least one stored version]"
            reason: Invalid
            details:
              group: apiextensions.k8s.io
              kind: CustomResourceDefinition
              causes:
                - reason: FieldValueRequired
                  message: "Required value: name or generateName is required"
                  field: metadata.name
                - {reason: FieldValueRequired, message: "Required value", field: spec.group}
                - {reason: FieldValueRequired, message: "Required value", field: spec.names.kind}
                - {reason: FieldValueRequired, message: "Required value", field: spec.names.listKind}
                - {reason: FieldValueRequired, message: "Required value", field: spec.names.plural}
                - {reason: FieldValueRequired, message: "Required value", field: spec.names.singular}
                - {reason: FieldValueRequired, message: "Required value", field: spec.scope}
                - reason: FieldValueInvalid
                  message: "Invalid value: null: must have exactly one version marked as storage version"
                  field: spec.versions
                - reason: FieldValueInvalid
                  message: "Invalid value: null: must have at least one stored version"
                  field: status.storedVersions
            code: 422
      - do:
          method: POST
          path: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
          body: {metadata: {name: "things.${g}"}, spec: {versions: []}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CustomResourceDefinition.apiextensions.k8s.io \"things.${r}.example.com\" is invalid: [metadata.name: Invalid value: \"things.${r}.example.com\": must be spec.names.plural+\".\"+spec.group, spec.group: Required value, spec.names.kind: Required value, spec.names.listKind: Required value, spec.names.plural: Required value, spec.names.singular: Required value, spec.scope: Required value, spec.versions: Invalid value: []: must have exactly one version marked as storage version, status.storedVersions: Invalid value: null: must have at least one stored version]"
            reason: Invalid
            details:
              name: "things.${r}.example.com"
              group: apiextensions.k8s.io
              kind: CustomResourceDefinition
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"things.${r}.example.com\": must be spec.names.plural+\".\"+spec.group"
                  field: metadata.name
                - {reason: FieldValueRequired, message: "Required value", field: spec.group}
                - {reason: FieldValueRequired, message: "Required value", field: spec.names.kind}
                - {reason: FieldValueRequired, message: "Required value", field: spec.names.listKind}
                - {reason: FieldValueRequired, message: "Required value", field: spec.names.plural}
                - {reason: FieldValueRequired, message: "Required value", field: spec.names.singular}
                - {reason: FieldValueRequired, message: "Required value", field: spec.scope}
                - reason: FieldValueInvalid
                  message: "Invalid value: []: must have exactly one version marked as storage version"
                  field: spec.versions
                - reason: FieldValueInvalid
                  message: "Invalid value: null: must have at least one stored version"
                  field: status.storedVersions
            code: 422

  - name: binding-row
    area: found
    why: "Service accounts stand in a binding's row behind their namespace, though there is none."
    steps:
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings"
          body:
            metadata: {name: a}
            roleRef: {kind: ClusterRole, name: view, apiGroup: rbac.authorization.k8s.io}
            subjects: [{kind: ServiceAccount, name: x}, {kind: ServiceAccount, name: x, namespace: "y"}]
        setup: true
        expect: {status: 201}
      - do:
          method: GET
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings/a"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        ignore: ["$.rows[0].cells[2]"]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: Table
            apiVersion: meta.k8s.io/v1
            metadata: {resourceVersion: "<rv>"}
            columnDefinitions:
              - name: Name
                type: string
                format: name
                description: "Name must be unique within a namespace. Is required when creating resources, although some resources may allow a client to request the generation of an appropriate name automatically. Name is primarily intended for creation idempotence and configuration definition. Cannot be updated. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names#names"
                priority: 0
              - name: Role
                type: string
                format: ""
                description: "RoleRef can reference a Role in the current namespace or a ClusterRole in the global namespace. If the RoleRef cannot be resolved, the Authorizer must return an error."
                priority: 0
              - name: Age
                type: string
                format: ""
                description: "CreationTimestamp is a timestamp representing the server time when this object was created. It is not guaranteed to be set in happens-before order across separate operations. Clients may not set this value. It is represented in RFC3339 form and is in UTC.\n\nPopulated by the system. Read-only. Null for lists. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#metadata"
                priority: 0
              - {name: Users, type: string, format: "", description: "Users in the roleBinding", priority: 1}
              - {name: Groups, type: string, format: "", description: "Groups in the roleBinding", priority: 1}
              - name: ServiceAccounts
                type: string
                format: ""
                description: "ServiceAccounts in the roleBinding"
                priority: 1
            rows:
              - cells: [a, ClusterRole/view, "0s", "", "", "/x, y/x"]
                object:
                  kind: PartialObjectMetadata
                  apiVersion: meta.k8s.io/v1
                  metadata:
                    name: a
                    namespace: "g-${r}"
                    uid: "<uid:1>"
                    resourceVersion: "<rv:1>"
                    creationTimestamp: "<time>"

  - name: name-not-generated
    area: found
    why: "A name that is taken is told of in other words where one was to be generated, though a name was given."
    steps:
      - do: {method: POST, path: "/api/v1/namespaces/${ns}/configmaps", body: {metadata: {name: a}}}
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/configmaps"
          body: {metadata: {name: a, generateName: x-}}
        expect:
          status: 409
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "configmaps \"a\" already exists, the server was not able to generate a unique name for the object"
            reason: AlreadyExists
            details: {name: a, kind: configmaps, retryAfterSeconds: 1}
            code: 409

  - name: rare-writes
    area: found
    why: "A strategic merge patch cannot change the type, bytes may be a list of numbers, a version that is none is none, events count below zero, a dry run has another key."
    steps:
      - do: {method: POST, path: "/api/v1/namespaces/${ns}/configmaps", body: {metadata: {name: a}}}
        setup: true
        expect: {status: 201}
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}/configmaps/a"
          headers: {Content-Type: "application/strategic-merge-patch+json"}
          body: {kind: Other, apiVersion: v9}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: ConfigMap
            apiVersion: v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
      - do:
          method: PUT
          path: "/api/v1/namespaces/${ns}/configmaps/a"
          body: {metadata: {name: a}, binaryData: {k: [104, 105]}}
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: ConfigMap
            apiVersion: v1
            metadata:
              name: a
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
            binaryData: {k: "aGk="}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/configmaps"
          body: {metadata: {name: b, resourceVersion: x}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: ConfigMap
            apiVersion: v1
            metadata:
              name: b
              namespace: "g-${r}"
              uid: "<uid:2>"
              resourceVersion: "<rv:3>"
              creationTimestamp: "<time>"
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/events"
          body: {metadata: {name: c}, involvedObject: {namespace: "${ns}"}, count: -1}
        setup: true
        expect: {status: 201}
      - do:
          method: GET
          path: "/api/v1/namespaces/${ns}/events/c"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        ignore: [$.columnDefinitions]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: Table
            apiVersion: meta.k8s.io/v1
            metadata: {resourceVersion: "<rv>"}
            rows:
              - cells: ["<unknown>", "", "", "", "", "", "", "<unknown>", -1, c]
                object:
                  kind: PartialObjectMetadata
                  apiVersion: meta.k8s.io/v1
                  metadata:
                    name: c
                    namespace: "g-${r}"
                    uid: "<uid:3>"
                    resourceVersion: "<rv:4>"
                    creationTimestamp: "<time>"
      - do:
          method: PUT
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/d?dryRun=All"
          body: {metadata: {name: d, uid: x}}
        expect:
          status: 409
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "Operation cannot be fulfilled on roles.rbac.authorization.k8s.io \"d\": StorageError: invalid object, Code: 4, Key: /roles/g-${r}/d, ResourceVersion: 0, AdditionalErrorMsg: Precondition failed: UID in precondition: x, UID in object meta: "
            reason: Conflict
            details: {name: d, group: rbac.authorization.k8s.io, kind: roles}
            code: 409
