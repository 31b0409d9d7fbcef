scenarios:
  - name: escalation-forms
    area: rbac
    why: "Wildcards, subresources, names and several rules in roles that are too much."
    steps:
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: maker}
            rules:
              - {apiGroups: [rbac.authorization.k8s.io], resources: [roles, rolebindings], verbs: ["*"]}
              - {apiGroups: [""], resources: [configmaps], verbs: [get, list]}
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: maker}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: maker}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "${user}"}]
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: [configmaps], verbs: [get]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: [configmaps]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: [configmaps], verbs: ["*"]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: ["*"], apiGroups: [""], resources: [configmaps]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: ["*"], resources: [configmaps], verbs: [get]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: ["*"], resources: [configmaps]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: ["*"], verbs: [get]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: ["*"]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: [configmaps/status], verbs: [get]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: [configmaps/status]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: ["*/status"], verbs: [get]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: ["*/status"]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: ["", apps], resources: [configmaps, secrets], verbs: [get, list, watch]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get, list, watch], apiGroups: ["", apps], resources: [configmaps, secrets]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: [configmaps], verbs: [get], resourceNames: [a, b]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: [configmaps], resourceNames: [a, b]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [a, b]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: [secrets], resourceNames: [a, b]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [rbac.authorization.k8s.io], resources: [roles], verbs: [bind]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [bind], apiGroups: [rbac.authorization.k8s.io], resources: [roles]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules:
              - {apiGroups: [""], resources: [configmaps], verbs: [get]}
              - {apiGroups: [""], resources: [pods], verbs: [get]}
              - {apiGroups: [""], resources: [configmaps], verbs: [delete]}
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules:
              - {verbs: [get], apiGroups: [""], resources: [configmaps]}
              - {verbs: [get], apiGroups: [""], resources: [pods]}
              - {verbs: [delete], apiGroups: [""], resources: [configmaps]}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body: {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: x}, rules: []}
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body: {kind: Role, apiVersion: rbac.authorization.k8s.io/v1, rules: null}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body: {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: x}}
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body: {kind: Role, apiVersion: rbac.authorization.k8s.io/v1, rules: null}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
          user: "${user}"
          groups: [g1, "system:masters"]
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: [pods]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: x}
            rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
          user: "${user}"
          groups: [g1, g2]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            metadata: {name: x, namespace: "g-${r}", uid: "<uid:1>", creationTimestamp: "<time>"}
            rules: [{verbs: [get], apiGroups: [""], resources: [pods]}]
      - do:
          method: PUT
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/fresh"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: fresh}
            rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
          user: "${user}"
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            metadata:
              name: fresh
              namespace: "g-${r}"
              uid: "<uid:2>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
            rules: [{verbs: [get], apiGroups: [""], resources: [pods]}]
      - do:
          method: PATCH
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/maker"
          headers: {Content-Type: "application/json-patch+json"}
          body: [{op: add, path: /rules/-, value: {apiGroups: [""], resources: [pods], verbs: [get]}}]
          user: "${user}"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            metadata:
              name: maker
              namespace: "g-${r}"
              uid: "<uid:3>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
            rules:
              - {verbs: ["*"], apiGroups: [rbac.authorization.k8s.io], resources: [roles, rolebindings]}
              - {verbs: [get, list], apiGroups: [""], resources: [configmaps]}
              - {verbs: [get], apiGroups: [""], resources: [pods]}
      - do:
          method: PATCH
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/maker"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {metadata: {labels: {a: b}}}
          user: "${user}"
        select: [$.metadata.labels]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.metadata.labels: {a: b}}}

  - name: binding-forms
    area: rbac
    why: "Bindings to roles that one may not give, are absent, or change."
    steps:
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: maker}
            rules:
              - {apiGroups: [rbac.authorization.k8s.io], resources: [roles, rolebindings], verbs: ["*"]}
              - {apiGroups: [""], resources: [configmaps], verbs: [get, list]}
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: maker}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: maker}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "${user}"}]
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: strong}
            rules: [{apiGroups: [""], resources: [secrets], verbs: [get]}]
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: weak}
            rules: [{apiGroups: [""], resources: [configmaps], verbs: [get]}]
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: x}]
          user: "${user}"
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            metadata: {name: b, namespace: "g-${r}", uid: "<uid:1>", creationTimestamp: "<time>"}
            subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: x}]
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weak}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: x}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: x}]
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weak}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: absent}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: x}]
          user: "${user}"
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            metadata: {name: b, namespace: "g-${r}", uid: "<uid:2>", creationTimestamp: "<time>"}
            subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: x}]
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: absent}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: x}]
          user: "${user}"
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "rolebindings.rbac.authorization.k8s.io \"b\" is forbidden: user \"user-${r}\" (groups=[\"system:authenticated\"]) is attempting to grant RBAC permissions not currently held:\n{APIGroups:[\"*\"], Resources:[\"*\"], Verbs:[\"*\"]}\n{NonResourceURLs:[\"*\"], Verbs:[\"*\"]}"
            reason: Forbidden
            details: {name: b, group: rbac.authorization.k8s.io, kind: rolebindings}
            code: 403
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: x}]
          user: "${user}"
        select: [$.code, $.reason]
        expect: {status: 403, headers: {Content-Type: application/json}, select: {$.code: 403, $.reason: Forbidden}}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: absent}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: x}]
          user: "${user}"
        expect:
          status: 404
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "rolebindings.rbac.authorization.k8s.io \"absent\" not found"
            reason: NotFound
            details: {name: absent, group: rbac.authorization.k8s.io, kind: rolebindings}
            code: 404
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: sb}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: x}]
        setup: true
        expect: {status: 201}
      - do:
          method: PATCH
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings/sb"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "y"}]}
          user: "${user}"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            metadata:
              name: sb
              namespace: "g-${r}"
              uid: "<uid:3>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
            subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: "y"}]
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
      - do:
          method: PATCH
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings/sb"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {metadata: {labels: {q: r}}}
          user: "${user}"
        select: [$.message, $.metadata.labels]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.message: "<absent>", $.metadata.labels: {q: r}}
      - do:
          method: PATCH
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings/sb"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {roleRef: {name: weak}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"sb\" is invalid: roleRef: Invalid value: {\"APIGroup\":\"rbac.authorization.k8s.io\",\"Kind\":\"Role\",\"Name\":\"weak\"}: cannot change roleRef"
            reason: Invalid
            details:
              name: sb
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: {\"APIGroup\":\"rbac.authorization.k8s.io\",\"Kind\":\"Role\",\"Name\":\"weak\"}: cannot change roleRef"
                  field: roleRef
            code: 422
      - do:
          method: PUT
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings/new"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: new}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: x}]
          user: "${user}"
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            metadata:
              name: new
              namespace: "g-${r}"
              uid: "<uid:4>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
            subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: x}]
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
            subjects: []
          user: "${user}"
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            metadata:
              name: b
              namespace: "g-${r}"
              uid: "<uid:5>"
              resourceVersion: "<rv:3>"
              creationTimestamp: "<time>"
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
            subjects: null
        ignore: [$.metadata]
        expect:
          status: 409
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "rolebindings.rbac.authorization.k8s.io \"b\" already exists"
            reason: AlreadyExists
            details: {name: b, group: rbac.authorization.k8s.io, kind: rolebindings}
            code: 409
      - do:
          method: DELETE
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings/sb"
          user: "${user}"
        select: [$.status]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.status: Success}}

  - name: cluster-escalation
    area: rbac
    why: "ClusterRoles: paths, aggregation rules, and bindings of them."
    steps:
      - do:
          method: POST
          path: /apis/rbac.authorization.k8s.io/v1/clusterroles
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "m-${r}"}
            rules:
              - apiGroups: [rbac.authorization.k8s.io]
                resources: [clusterroles, clusterrolebindings]
                verbs: [create, update, patch, get]
              - {nonResourceURLs: [/healthz, "/api/*"], verbs: [get]}
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: "m-${r}"}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "m-${r}"}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: "${user}"}]
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "x-${r}"}
            rules: [{nonResourceURLs: [/healthz], verbs: [get]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: ClusterRole
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], nonResourceURLs: [/healthz]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "x-${r}"}
            rules: [{nonResourceURLs: [/healthz/x], verbs: [get]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "clusterroles.rbac.authorization.k8s.io \"x-${r}\" is forbidden: user \"user-${r}\" (groups=[\"system:authenticated\"]) is attempting to grant RBAC permissions not currently held:\n{NonResourceURLs:[\"/healthz/x\"], Verbs:[\"get\"]}"
            reason: Forbidden
            details: {name: "x-${r}", group: rbac.authorization.k8s.io, kind: clusterroles}
            code: 403
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "x-${r}"}
            rules: [{nonResourceURLs: [/api/v1], verbs: [get, post]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "clusterroles.rbac.authorization.k8s.io \"x-${r}\" is forbidden: user \"user-${r}\" (groups=[\"system:authenticated\"]) is attempting to grant RBAC permissions not currently held:\n{NonResourceURLs:[\"/api/v1\"], Verbs:[\"post\"]}"
            reason: Forbidden
            details: {name: "x-${r}", group: rbac.authorization.k8s.io, kind: clusterroles}
            code: 403
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "x-${r}"}
            rules: [{nonResourceURLs: ["*"], verbs: ["*"]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "clusterroles.rbac.authorization.k8s.io \"x-${r}\" is forbidden: user \"user-${r}\" (groups=[\"system:authenticated\"]) is attempting to grant RBAC permissions not currently held:\n{NonResourceURLs:[\"*\"], Verbs:[\"*\"]}"
            reason: Forbidden
            details: {name: "x-${r}", group: rbac.authorization.k8s.io, kind: clusterroles}
            code: 403
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "x-${r}"}
            rules: [{nonResourceURLs: ["/api/*"], verbs: [get]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: ClusterRole
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], nonResourceURLs: ["/api/*"]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "x-${r}"}
            rules: [{apiGroups: ["*"], resources: ["*"], verbs: ["*"]}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "clusterroles.rbac.authorization.k8s.io \"x-${r}\" is forbidden: user \"user-${r}\" (groups=[\"system:authenticated\"]) is attempting to grant RBAC permissions not currently held:\n{APIGroups:[\"*\"], Resources:[\"*\"], Verbs:[\"*\"]}"
            reason: Forbidden
            details: {name: "x-${r}", group: rbac.authorization.k8s.io, kind: clusterroles}
            code: 403
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "x-${r}"}
            rules: null
            aggregationRule: {clusterRoleSelectors: [{matchLabels: {a: b}}]}
          user: "${user}"
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "clusterroles.rbac.authorization.k8s.io \"x-${r}\" is forbidden: must have cluster-admin privileges to use the aggregationRule"
            reason: Forbidden
            details: {name: "x-${r}", group: rbac.authorization.k8s.io, kind: clusterroles}
            code: 403
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: "x-${r}"}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "m-${r}"}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: q}]
          user: "${user}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: ClusterRoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: q}]
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "m-${r}"}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: "x-${r}"}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: q}]
          user: "${user}"
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "clusterrolebindings.rbac.authorization.k8s.io \"x-${r}\" is forbidden: user \"user-${r}\" (groups=[\"system:authenticated\"]) is attempting to grant RBAC permissions not currently held:\n{APIGroups:[\"*\"], Resources:[\"*\"], Verbs:[\"*\"]}\n{NonResourceURLs:[\"*\"], Verbs:[\"*\"]}"
            reason: Forbidden
            details: {name: "x-${r}", group: rbac.authorization.k8s.io, kind: clusterrolebindings}
            code: 403
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: "x-${r}"}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: absent}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: q}]
          user: "${user}"
        expect:
          status: 404
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "clusterrolebindings.rbac.authorization.k8s.io \"absent\" not found"
            reason: NotFound
            details: {name: absent, group: rbac.authorization.k8s.io, kind: clusterrolebindings}
            code: 404

  - name: aggregation-live
    area: rbac
    why: "An aggregated role gains and loses rules with the roles that its selectors match."
    steps:
      - do:
          method: POST
          path: /apis/rbac.authorization.k8s.io/v1/clusterroles
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "agg-${r}"}
            rules: null
            aggregationRule:
              clusterRoleSelectors:
                - {matchLabels: {to: "${r}"}}
                - {matchExpressions: [{key: to2, operator: In, values: ["${r}"]}]}
        ignore: [$.metadata.managedFields]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: ClusterRole
            apiVersion: rbac.authorization.k8s.io/v1
            metadata: {name: "agg-${r}", uid: "<uid:1>", resourceVersion: "<rv:1>", creationTimestamp: "<time>"}
            rules: null
            aggregationRule:
              clusterRoleSelectors:
                - {matchLabels: {to: "${r}"}}
                - {matchExpressions: [{key: to2, operator: In, values: ["${r}"]}]}
      - do:
          method: POST
          path: /apis/rbac.authorization.k8s.io/v1/clusterroles
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "p1-${r}", labels: {to: "${r}"}}
            rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: /apis/rbac.authorization.k8s.io/v1/clusterroles
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "p2-${r}", labels: {to2: "${r}"}}
            rules:
              - {apiGroups: [""], resources: [pods], verbs: [get]}
              - {apiGroups: [""], resources: [secrets], verbs: [get]}
        setup: true
        expect: {status: 201}
      - do: {method: GET, path: "/apis/rbac.authorization.k8s.io/v1/clusterroles/agg-${r}"}
        until: {"$.rules[1]": "<present>"}
        select: [$.rules]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.rules:
              - {verbs: [get], apiGroups: [""], resources: [pods]}
              - {verbs: [get], apiGroups: [""], resources: [secrets]}
      - do:
          method: PATCH
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles/p1-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {metadata: {labels: {to: null}}}
        setup: true
        expect: {status: 200}
      - do: {method: DELETE, path: "/apis/rbac.authorization.k8s.io/v1/clusterroles/p2-${r}"}
        setup: true
        expect: {status: 200}
      - do: {method: GET, path: "/apis/rbac.authorization.k8s.io/v1/clusterroles/agg-${r}"}
        until: {"$.rules[0]": "<absent>"}
        select: [$.rules]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.rules: null}}
      - do:
          method: POST
          path: /apis/rbac.authorization.k8s.io/v1/clusterroles
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "bad-${r}"}
            rules: null
            aggregationRule: {clusterRoleSelectors: [{matchExpressions: [{key: a, operator: Foo}]}]}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ClusterRole.rbac.authorization.k8s.io \"bad-${r}\" is invalid: [aggregationRule.clusterRoleSelectors[0].matchExpressions[0].operator: Invalid value: \"Foo\": not a valid selector operator, aggregationRule.clusterRoleSelectors[0]: Invalid value: null: invalid label selector.]"
            reason: Invalid
            details:
              name: "bad-${r}"
              group: rbac.authorization.k8s.io
              kind: ClusterRole
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: null: invalid label selector."
                  field: "aggregationRule.clusterRoleSelectors[0]"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"Foo\": not a valid selector operator"
                  field: "aggregationRule.clusterRoleSelectors[0].matchExpressions[0].operator"
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterroles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "bad-${r}"}
            rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
            aggregationRule: {}
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "ClusterRole.rbac.authorization.k8s.io \"bad-${r}\" is invalid: aggregationRule.clusterRoleSelectors: Required value: at least one clusterRoleSelector required if aggregationRule is non-nil"
            reason: Invalid
            details:
              name: "bad-${r}"
              group: rbac.authorization.k8s.io
              kind: ClusterRole
              causes:
                - reason: FieldValueRequired
                  message: "Required value: at least one clusterRoleSelector required if aggregationRule is non-nil"
                  field: aggregationRule.clusterRoleSelectors
            code: 422

  - name: impersonation-rights
    area: rbac
    why: "Each right that it takes to be somebody else, and what is answered without."
    serial: true
    steps:
      - do:
          method: POST
          path: /apis/rbac.authorization.k8s.io/v1/clusterroles
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: "imp-${r}"}
            rules:
              - {apiGroups: [""], resources: [users], verbs: [impersonate], resourceNames: [bob]}
              - {apiGroups: [""], resources: [groups], verbs: [impersonate], resourceNames: [devs]}
              - apiGroups: [authentication.k8s.io]
                resources: [userextras/scopes]
                verbs: [impersonate]
                resourceNames: [a]
              - {apiGroups: [authentication.k8s.io], resources: [uids], verbs: [impersonate], resourceNames: [u1]}
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: "imp-${r}"}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "imp-${r}"}
            subjects: [{kind: ServiceAccount, name: default, namespace: "${ns}"}]
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/api/v1/namespaces/${ns}/serviceaccounts/default/token"
          body: {apiVersion: authentication.k8s.io/v1, kind: TokenRequest, spec: {}}
        capture: {tok: $.status.token}
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status: {userInfo: {username: bob, groups: ["system:authenticated"]}}
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: eve}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "users \"eve\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"users\" in API group \"\" at the cluster scope"
            reason: Forbidden
            details: {name: eve, kind: users}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob, Impersonate-Group: devs}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status: {userInfo: {username: bob, groups: [devs, "system:authenticated"]}}
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob, Impersonate-Group: ops}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "groups \"ops\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"groups\" in API group \"\" at the cluster scope"
            reason: Forbidden
            details: {name: ops, kind: groups}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob, Impersonate-Extra-Scopes: a}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status: {userInfo: {username: bob, groups: ["system:authenticated"], extra: {scopes: [a]}}}
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob, Impersonate-Extra-Scopes: b}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "userextras.authentication.k8s.io \"b\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"userextras/scopes\" in API group \"authentication.k8s.io\" at the cluster scope"
            reason: Forbidden
            details: {name: b, group: authentication.k8s.io, kind: userextras}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob, Impersonate-Extra-Other: a}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "userextras.authentication.k8s.io \"a\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"userextras/other\" in API group \"authentication.k8s.io\" at the cluster scope"
            reason: Forbidden
            details: {name: a, group: authentication.k8s.io, kind: userextras}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob, Impersonate-Uid: u1}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status: {userInfo: {username: bob, uid: u1, groups: ["system:authenticated"]}}
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob, Impersonate-Uid: u2}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "uids.authentication.k8s.io \"u2\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"uids\" in API group \"authentication.k8s.io\" at the cluster scope"
            reason: Forbidden
            details: {name: u2, group: authentication.k8s.io, kind: uids}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: "system:serviceaccount:x:y"}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "serviceaccounts \"y\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"serviceaccounts\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: "y", kind: serviceaccounts}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: "system:node:n"}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "users \"system:node:n\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"users\" in API group \"\" at the cluster scope"
            reason: Forbidden
            details: {name: "system:node:n", kind: users}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: "system:anonymous"}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "users \"system:anonymous\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"users\" in API group \"\" at the cluster scope"
            reason: Forbidden
            details: {name: "system:anonymous", kind: users}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: bob, "Impersonate-Extra-a%2fb": x}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "userextras.authentication.k8s.io \"x\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"userextras/a/b\" in API group \"authentication.k8s.io\" at the cluster scope"
            reason: Forbidden
            details: {name: x, group: authentication.k8s.io, kind: userextras}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: "system:serviceaccount:x"}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "users \"system:serviceaccount:x\" is forbidden: User \"system:serviceaccount:g-${r}:default\" cannot impersonate resource \"users\" in API group \"\" at the cluster scope"
            reason: Forbidden
            details: {name: "system:serviceaccount:x", kind: users}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: ""}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status:
              userInfo:
                username: "system:serviceaccount:g-${r}:default"
                uid: "<uid:1>"
                groups: ["system:serviceaccounts", "system:serviceaccounts:g-${r}", "system:authenticated"]
                extra: {authentication.kubernetes.io/credential-id: ["JTI=<uid:2>"]}
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-Group: devs}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
          token: "${tok}"
        ignore: [$.metadata]
        expect:
          status: 400
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "requested &user.DefaultInfo{Name:\"\", UID:\"\", Groups:[]string{\"devs\"}, Extra:map[string][]string(nil)} without impersonating a user name"
            reason: BadRequest
            code: 400
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: x, "Impersonate-Extra-Foo.Bar%2FBaz": v, Impersonate-Uid: u}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status: {userInfo: {username: x, uid: u, groups: ["system:authenticated"], extra: {foo.bar/baz: [v]}}}
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: "system:serviceaccount:ns:name"}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status:
              userInfo:
                username: "system:serviceaccount:ns:name"
                groups: ["system:serviceaccounts", "system:serviceaccounts:ns", "system:authenticated"]
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: "system:serviceaccount:ns:name", Impersonate-Group: x}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status: {userInfo: {username: "system:serviceaccount:ns:name", groups: [x, "system:authenticated"]}}
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: "system:anonymous"}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "selfsubjectreviews.authentication.k8s.io is forbidden: User \"system:anonymous\" cannot create resource \"selfsubjectreviews\" in API group \"authentication.k8s.io\" at the cluster scope"
            reason: Forbidden
            details: {group: authentication.k8s.io, kind: selfsubjectreviews}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: x, Impersonate-Group: "system:unauthenticated"}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
        ignore: [$.metadata]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "selfsubjectreviews.authentication.k8s.io is forbidden: User \"x\" cannot create resource \"selfsubjectreviews\" in API group \"authentication.k8s.io\" at the cluster scope"
            reason: Forbidden
            details: {group: authentication.k8s.io, kind: selfsubjectreviews}
            code: 403
      - do:
          method: POST
          path: /apis/authentication.k8s.io/v1/selfsubjectreviews
          headers: {Impersonate-User: "system:node:n"}
          body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: SelfSubjectReview
            apiVersion: authentication.k8s.io/v1
            status: {userInfo: {username: "system:node:n", groups: ["system:authenticated"]}}

  - name: forbidden-texts
    area: rbac
    why: "Texts of 403 for odd paths, names, verbs and users."
    steps:
      - do: {method: GET, path: /apis/foo.example.com/v1/bars, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "bars.foo.example.com is forbidden: User \"u\" cannot list resource \"bars\" in API group \"foo.example.com\" at the cluster scope"
            reason: Forbidden
            details: {group: foo.example.com, kind: bars}
            code: 403
      - do: {method: GET, path: /api/v1/namespaces/x/pods/y/log, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "pods \"y\" is forbidden: User \"u\" cannot get resource \"pods/log\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: "y", kind: pods}
            code: 403
      - do: {method: DELETE, path: /api/v1/namespaces/x/configmaps, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "configmaps is forbidden: User \"u\" cannot deletecollection resource \"configmaps\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {kind: configmaps}
            code: 403
      - do: {method: DELETE, path: /api/v1/namespaces/x, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "namespaces \"x\" is forbidden: User \"u\" cannot delete resource \"namespaces\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: x, kind: namespaces}
            code: 403
      - do: {method: PATCH, path: /api/v1/namespaces/x/status, body: {}, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "namespaces \"x\" is forbidden: User \"u\" cannot patch resource \"namespaces/status\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: x, kind: namespaces}
            code: 403
      - do: {method: GET, path: "/api/v1/namespaces/x?watch=1", user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "namespaces \"x\" is forbidden: User \"u\" cannot get resource \"namespaces\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: x, kind: namespaces}
            code: 403
      - do: {method: GET, path: "/api/v1/namespaces/x/configmaps?watch=1", user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "configmaps is forbidden: User \"u\" cannot watch resource \"configmaps\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {kind: configmaps}
            code: 403
      - do: {method: GET, path: "/api/v1/namespaces/x/configmaps?fieldSelector=metadata.name%3Dq", user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "configmaps \"q\" is forbidden: User \"u\" cannot list resource \"configmaps\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: q, kind: configmaps}
            code: 403
      - do: {method: POST, path: /api/v1/namespaces/x/serviceaccounts/y/token, body: {}, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "serviceaccounts \"y\" is forbidden: User \"u\" cannot create resource \"serviceaccounts/token\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: "y", kind: serviceaccounts}
            code: 403
      - do: {method: GET, path: /metrics, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "forbidden: User \"u\" cannot get path \"/metrics\""
            reason: Forbidden
            details: {}
            code: 403
      - do: {method: GET, path: /logs/x, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "forbidden: User \"u\" cannot get path \"/logs/x\""
            reason: Forbidden
            details: {}
            code: 403
      - do: {method: POST, path: /foo, body: {}, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "forbidden: User \"u\" cannot post path \"/foo\""
            reason: Forbidden
            details: {}
            code: 403
      - do: {method: GET, path: "/a%3Cb%3E", user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "forbidden: User \"u\" cannot get path \"/a&lt;b&gt;\""
            reason: Forbidden
            details: {}
            code: 403
      - do: {method: GET, path: "/api/v1/namespaces/x/configmaps/%3Ca%3E", user: "u\"x<y>"}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "configmaps \"<a>\" is forbidden: User \"u\\\"x&lt;y&gt;\" cannot get resource \"configmaps\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: "<a>", kind: configmaps}
            code: 403
      - do: {method: HEAD, path: /api/v1/namespaces/x/configmaps/y, user: u}
        expect: {status: 403, headers: {Content-Type: application/json}}
      - do: {method: PUT, path: /api/v1/namespaces/x/finalize, body: {}, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "namespaces \"x\" is forbidden: User \"u\" cannot update resource \"namespaces/finalize\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: x, kind: namespaces}
            code: 403
      - do: {method: GET, path: /api/v1/watch/namespaces/x/configmaps, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "configmaps is forbidden: User \"u\" cannot watch resource \"configmaps\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {kind: configmaps}
            code: 403
      - do: {method: GET, path: /api/v1/watch/namespaces, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "namespaces is forbidden: User \"u\" cannot watch resource \"namespaces\" in API group \"\" at the cluster scope"
            reason: Forbidden
            details: {kind: namespaces}
            code: 403
      - do: {method: GET, path: /apis/apps/v1/namespaces/x/deployments/d/scale, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "deployments.apps \"d\" is forbidden: User \"u\" cannot get resource \"deployments/scale\" in API group \"apps\" in the namespace \"x\""
            reason: Forbidden
            details: {name: d, group: apps, kind: deployments}
            code: 403
      - do: {method: OPTIONS, path: /api/v1/namespaces, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "namespaces is forbidden: User \"u\" cannot  resource \"namespaces\" in API group \"\" at the cluster scope"
            reason: Forbidden
            details: {kind: namespaces}
            code: 403
      - do: {method: GET, path: /api/v1/nodes/n/proxy/a/b, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "nodes \"n\" is forbidden: User \"u\" cannot get resource \"nodes/proxy\" in API group \"\" at the cluster scope"
            reason: Forbidden
            details: {name: "n", kind: nodes}
            code: 403
      - do: {method: POST, path: /api/v1/namespaces/x/pods/p/exec, body: {}, user: u}
        expect:
          status: 403
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "pods \"p\" is forbidden: User \"u\" cannot create resource \"pods/exec\" in API group \"\" in the namespace \"x\""
            reason: Forbidden
            details: {name: p, kind: pods}
            code: 403

  - name: paths-public
    area: rbac
    why: "What everybody who is known may read, and what not."
    steps:
      - do: {method: GET, path: /version, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.kind: "<absent>", $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /livez, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: "text/plain;charset=utf-8"}
          select: {$.kind: "<absent>", $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /readyz, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: "text/plain;charset=utf-8"}
          select: {$.kind: "<absent>", $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /healthz, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: "text/plain;charset=utf-8"}
          select: {$.kind: "<absent>", $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /api, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.kind: APIVersions, $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /apis, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.kind: APIGroupList, $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /api/v1, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.kind: APIResourceList, $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /openapi/v3, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: "text/plain;charset=utf-8"}
          select: {$.kind: "<absent>", $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /.well-known/openid-configuration, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.kind: Status
            $.code: 403
            $.message: "forbidden: User \"u\" cannot get path \"/.well-known/openid-configuration\""
      - do: {method: GET, path: /openid/v1/jwks, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select:
            $.kind: Status
            $.code: 403
            $.message: "forbidden: User \"u\" cannot get path \"/openid/v1/jwks\""
      - do: {method: GET, path: /livez/ping, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select: {$.kind: Status, $.code: 403, $.message: "forbidden: User \"u\" cannot get path \"/livez/ping\""}
      - do: {method: GET, path: /readyz/etcd, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 403
          headers: {Content-Type: application/json}
          select: {$.kind: Status, $.code: 403, $.message: "forbidden: User \"u\" cannot get path \"/readyz/etcd\""}
      - do: {method: GET, path: /version/, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.kind: "<absent>", $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /apis/, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.kind: APIGroupList, $.code: "<absent>", $.message: "<absent>"}
      - do: {method: GET, path: /openapi/v2x, user: u}
        select: [$.kind, $.code, $.message]
        expect:
          status: 404
          headers: {Content-Type: "text/plain;charset=utf-8"}
          select: {$.kind: "<absent>", $.code: "<absent>", $.message: "<absent>"}

  - name: invalid-objects
    area: rbac
    why: "Roles and bindings that are not right."
    steps:
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body: {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: a}, rules: [{verbs: []}]}
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "Role.rbac.authorization.k8s.io \"a\" is invalid: [rules[0].apiGroups: Required value: resource rules must supply at least one api group, rules[0].resources: Required value: resource rules must supply at least one resource, rules[0].verbs: Required value: verbs must contain at least one value]"
            reason: Invalid
            details:
              name: a
              group: rbac.authorization.k8s.io
              kind: Role
              causes:
                - reason: FieldValueRequired
                  message: "Required value: resource rules must supply at least one api group"
                  field: "rules[0].apiGroups"
                - reason: FieldValueRequired
                  message: "Required value: resource rules must supply at least one resource"
                  field: "rules[0].resources"
                - reason: FieldValueRequired
                  message: "Required value: verbs must contain at least one value"
                  field: "rules[0].verbs"
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: a}
            rules: [{verbs: [get], nonResourceURLs: [/x]}]
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "Role.rbac.authorization.k8s.io \"a\" is invalid: rules[0].nonResourceURLs: Invalid value: [\"/x\"]: namespaced rules cannot apply to non-resource URLs"
            reason: Invalid
            details:
              name: a
              group: rbac.authorization.k8s.io
              kind: Role
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: [\"/x\"]: namespaced rules cannot apply to non-resource URLs"
                  field: "rules[0].nonResourceURLs"
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: a}
            rules: [{verbs: [get], apiGroups: [""]}]
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "Role.rbac.authorization.k8s.io \"a\" is invalid: rules[0].resources: Required value: resource rules must supply at least one resource"
            reason: Invalid
            details:
              name: a
              group: rbac.authorization.k8s.io
              kind: Role
              causes:
                - reason: FieldValueRequired
                  message: "Required value: resource rules must supply at least one resource"
                  field: "rules[0].resources"
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: a}
            rules: [{verbs: [get], resources: [pods]}]
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "Role.rbac.authorization.k8s.io \"a\" is invalid: rules[0].apiGroups: Required value: resource rules must supply at least one api group"
            reason: Invalid
            details:
              name: a
              group: rbac.authorization.k8s.io
              kind: Role
              causes:
                - reason: FieldValueRequired
                  message: "Required value: resource rules must supply at least one api group"
                  field: "rules[0].apiGroups"
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: "a:b"}
            rules: [{verbs: [get], apiGroups: [""], resources: [pods], resourceNames: [""]}]
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: [pods], resourceNames: [""]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body: {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: a/b}, rules: []}
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "Role.rbac.authorization.k8s.io \"a/b\" is invalid: metadata.name: Invalid value: \"a/b\": may not contain '/'"
            reason: Invalid
            details:
              name: a/b
              group: rbac.authorization.k8s.io
              kind: Role
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"a/b\": may not contain '/'"
                  field: metadata.name
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body: {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: A}, rules: []}
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body: {kind: Role, apiVersion: rbac.authorization.k8s.io/v1, rules: null}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: a}
            rules: [{verbs: [""], apiGroups: [""], resources: [""]}]
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [""], apiGroups: [""], resources: [""]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body: {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: a}, rules: x}
        ignore: [$.metadata]
        soft: [$.message, "$.details.causes[*].message"]
        expect:
          status: 400
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "Role in version \"v1\" cannot be handled as a Role: json: cannot unmarshal string into Go struct field Role.rules of type []v1.PolicyRule"
            reason: BadRequest
            code: 400
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: Role
            metadata: {name: a}
            rules: [{foo: 1, verbs: [get], apiGroups: [""], resources: [pods]}]
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json, Warning: ["299 - \"unknown field \\\"rules[0].foo\\\"\""]}
          body:
            kind: Role
            apiVersion: rbac.authorization.k8s.io/v1
            rules: [{verbs: [get], apiGroups: [""], resources: [pods]}]
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {}
            subjects: []
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: [roleRef.kind: Unsupported value: \"\": supported values: \"Role\", \"ClusterRole\", roleRef.name: Required value]"
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes:
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"\": supported values: \"Role\", \"ClusterRole\""
                  field: roleRef.kind
                - {reason: FieldValueRequired, message: "Required value", field: roleRef.name}
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {kind: Role, name: x}
            subjects: []
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: foo, kind: Role, name: x}
            subjects: []
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: roleRef.apiGroup: Unsupported value: \"foo\": supported values: \"rbac.authorization.k8s.io\""
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes:
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"foo\": supported values: \"rbac.authorization.k8s.io\""
                  field: roleRef.apiGroup
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Foo, name: x}
            subjects: []
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: roleRef.kind: Unsupported value: \"Foo\": supported values: \"Role\", \"ClusterRole\""
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes:
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"Foo\": supported values: \"Role\", \"ClusterRole\""
                  field: roleRef.kind
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ""}
            subjects: []
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: roleRef.name: Required value"
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes: [{reason: FieldValueRequired, message: "Required value", field: roleRef.name}]
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
            subjects: [{kind: User}]
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: subjects[0].name: Required value"
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes: [{reason: FieldValueRequired, message: "Required value", field: "subjects[0].name"}]
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
            subjects: [{kind: User, name: u, namespace: "n"}]
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: u, namespace: "n"}]
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
            subjects: [{kind: ServiceAccount, name: u}]
        ignore: [$.metadata]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: RoleBinding
            apiVersion: rbac.authorization.k8s.io/v1
            subjects: [{kind: ServiceAccount, name: u}]
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
            subjects: [{kind: ServiceAccount, name: U_, namespace: "n", apiGroup: x}]
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: [subjects[0].apiGroup: Unsupported value: \"x\": supported values: \"\", subjects[0].name: Invalid value: \"U_\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')]"
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes:
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"x\": supported values: \"\""
                  field: "subjects[0].apiGroup"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"U_\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
                  field: "subjects[0].name"
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
            subjects: [{kind: Foo, name: u}]
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: subjects[0].kind: Unsupported value: \"Foo\": supported values: \"ServiceAccount\", \"User\", \"Group\""
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes:
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"Foo\": supported values: \"ServiceAccount\", \"User\", \"Group\""
                  field: "subjects[0].kind"
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: a/b}
            subjects: [{kind: Group, name: u, apiGroup: foo}]
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: [roleRef.name: Invalid value: \"a/b\": may not contain '/', subjects[0].apiGroup: Unsupported value: \"foo\": supported values: \"rbac.authorization.k8s.io\"]"
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"a/b\": may not contain '/'"
                  field: roleRef.name
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"foo\": supported values: \"rbac.authorization.k8s.io\""
                  field: "subjects[0].apiGroup"
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/rolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: RoleBinding
            metadata: {name: b}
            roleRef: null
            subjects: null
        ignore: [$.metadata]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            status: Failure
            message: "RoleBinding.rbac.authorization.k8s.io \"b\" is invalid: [roleRef.kind: Unsupported value: \"\": supported values: \"Role\", \"ClusterRole\", roleRef.name: Required value]"
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: RoleBinding
              causes:
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"\": supported values: \"Role\", \"ClusterRole\""
                  field: roleRef.kind
                - {reason: FieldValueRequired, message: "Required value", field: roleRef.name}
            code: 422
      - do:
          method: POST
          path: "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings?dryRun=All"
          body:
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: b}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: x}
            subjects: [{kind: ServiceAccount, name: u}]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ClusterRoleBinding.rbac.authorization.k8s.io \"b\" is invalid: [roleRef.kind: Unsupported value: \"Role\": supported values: \"ClusterRole\", subjects[0].namespace: Required value]"
            reason: Invalid
            details:
              name: b
              group: rbac.authorization.k8s.io
              kind: ClusterRoleBinding
              causes:
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"Role\": supported values: \"ClusterRole\""
                  field: roleRef.kind
                - {reason: FieldValueRequired, message: "Required value", field: "subjects[0].namespace"}
            code: 422
      - do: {method: GET, path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/absent"}
        expect:
          status: 404
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "roles.rbac.authorization.k8s.io \"absent\" not found"
            reason: NotFound
            details: {name: absent, group: rbac.authorization.k8s.io, kind: roles}
            code: 404
      - do:
          method: PATCH
          path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/roles/absent"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {}
        expect:
          status: 404
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "roles.rbac.authorization.k8s.io \"absent\" not found"
            reason: NotFound
            details: {name: absent, group: rbac.authorization.k8s.io, kind: roles}
            code: 404
      - do: {method: GET, path: "/apis/rbac.authorization.k8s.io/v1/namespaces/${ns}/clusterroles"}
        expect:
          status: 404
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "the server could not find the requested resource"
            reason: NotFound
            details: {}
            code: 404
      - do: {method: GET, path: /apis/rbac.authorization.k8s.io/v1/roles}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: RoleList}}
