# The objects of a cluster, and what its copies have: `same`, `omitted`, or the changed object. A UID equals the name.
runsPods: false
cases:
  - {key: events/a/e, copy: omitted}
  - {key: leases.coordination.k8s.io/a/lease, copy: omitted}
  - {key: certificatesigningrequests.certificates.k8s.io//csr, copy: omitted}
  - {key: configmaps/a/kube-root-ca.crt, copy: omitted}
  - {key: configmaps/kube-system/extension-apiserver-authentication, copy: omitted}
  - {key: services/default/kubernetes, copy: omitted}
  - {key: secrets/allot-access/platform, source: {type: kubernetes.io/service-account-token}, copy: omitted}
  - {key: secrets/kube-system/join, source: {type: bootstrap.kubernetes.io/token}, copy: omitted}
  - key: secrets/a/token
    source:
      type: kubernetes.io/service-account-token
      metadata:
        annotations:
          allotment.dev/access: access-1
          example.com/original: "token: dG9rZW4="
          kubectl.kubernetes.io/last-applied-configuration: '{"stringData":{"token":"earlier"}}'
          kubernetes.io/service-account.name: app
      data: {token: dG9rZW4=, ca.crt: Y2E=, own: Yg==}
    copy:
      type: kubernetes.io/service-account-token
      metadata: {annotations: {kubernetes.io/service-account.name: app}}
      data: {own: Yg==}
  - key: secrets/a/revoked
    source: {type: kubernetes.io/service-account-token, metadata: {annotations: {allotment.dev/access: access-9}}}
    copy: {type: kubernetes.io/service-account-token}
  - {key: secrets/a/password, source: {type: Opaque, data: {a: Yg==}}, copy: same}
  - {key: nodes//fixture, copy: same}
  - {key: services/a/web, source: {spec: {clusterIP: 10.96.0.9}}, copy: same}
  - {key: events.example.com/a/custom, copy: same}
  - {key: namespaces//kube-system, source: {metadata: {labels: {a: b}}}, copy: same}
  - {key: namespaces//going, source: {metadata: {deletionTimestamp: "2026-01-01T00:00:00Z"}}, copy: same}
  - key: configmaps/a/owned
    source: {metadata: {ownerReferences: [{uid: lease}, {uid: web}, {uid: kube-system}]}}
    copy: {metadata: {ownerReferences: [{uid: web}]}}

  - {key: namespaces//allot-access, copy: omitted}
  - {key: namespaces//requested, source: {metadata: {labels: {cluster.openmcp.cloud/access-request: u}}}, copy: {}}
  - {key: serviceaccounts/allot-access/access-1, copy: omitted}
  - key: serviceaccounts/allot-access/access-2
    source: {metadata: {annotations: {allotment.dev/access-epoch: "3", allotment.dev/access-users: "70 ann\nended a/bo"}}}
    copy: omitted
  - key: clusterroles.rbac.authorization.k8s.io//access-1
    source: {metadata: {labels: {cluster.openmcp.cloud/access-request: u}}}
    copy: omitted
  - key: rolebindings.rbac.authorization.k8s.io/a/outside
    source:
      subjects:
        - {kind: User, name: dev@example.com}
        - {kind: Group, name: "system:unauthenticated"}
        - {kind: Group, name: "system:serviceaccounts:allot-access"}
        - {kind: ServiceAccount, namespace: allot-access, name: access-1}
    copy: omitted
  - key: clusterrolebindings.rbac.authorization.k8s.io//mixed
    source:
      subjects: [{kind: Group, name: team}, {kind: ServiceAccount, name: app}, {kind: Group, name: "system:authenticated"}]
    copy:
      subjects: [{kind: ServiceAccount, name: app}, {kind: Group, name: "system:serviceaccounts"}]

  - key: validatingwebhookconfigurations.admissionregistration.k8s.io//live
    source: {metadata: {annotations: {allotment.dev/access: access-1}}}
    copy: {}
  - key: customresourcedefinitions.apiextensions.k8s.io//current-epoch
    source: {metadata: {annotations: {allotment.dev/access: access-2/3}}}
    copy: {}
  - key: validatingwebhookconfigurations.admissionregistration.k8s.io//of-group-member
    source: {metadata: {annotations: {allotment.dev/access: access-2/3~ann}}}
    copy: {}
  - key: validatingwebhookconfigurations.admissionregistration.k8s.io//of-blocked-member
    source: {metadata: {annotations: {allotment.dev/access: access-2/3~a/bo}}}
    copy: {metadata: {annotations: {allotment.dev/access: access-2/ended}}}
  - key: validatingwebhookconfigurations.admissionregistration.k8s.io//undeleted
    source: {metadata: {annotations: {allotment.dev/access: unclaimed}}}
    copy: {}
  - key: mutatingwebhookconfigurations.admissionregistration.k8s.io//lowered
    source: {metadata: {annotations: {allotment.dev/access: access-2}}}
    copy: {metadata: {annotations: {allotment.dev/access: access-2/ended}}}
---
runsPods: true
cases:
  - {key: nodes//worker, copy: omitted}
  - {key: persistentvolumes//volume, copy: omitted}
  - {key: services/kube-system/kube-dns, copy: omitted}
  - {key: endpoints/a/pods, source: {subsets: [{notReadyAddresses: [{targetRef: {kind: Pod}}]}]}, copy: omitted}
  - {key: endpointslices.discovery.k8s.io/a/pods, source: {endpoints: [{targetRef: {kind: Pod}}]}, copy: omitted}
  - {key: endpoints/a/manual, source: {subsets: [{addresses: [{ip: 192.0.2.1}]}]}, copy: same}
  - {key: pods/a/going, source: {metadata: {deletionTimestamp: "2026-01-01T00:00:00Z"}}, copy: omitted}
  - key: pods/a/uncounted
    source: {metadata: {deletionTimestamp: "2026-01-01T00:00:00Z"}, status: {phase: Succeeded}}
    copy: same
  - key: pods/a/running
    source: {spec: {nodeName: worker}, status: {phase: Running, qosClass: Burstable, startTime: "2026-01-01T00:00:00Z"}}
    copy: {spec: {}, status: {phase: Pending, qosClass: Burstable, reason: AwaitingQuota, message: the Pod waits for room in a quota}}
  - key: pods/a/finished
    source: {spec: {nodeName: worker}, status: {phase: Succeeded, podIP: 10.0.0.1}}
    copy: {spec: {}, status: {phase: Succeeded}}
  - {key: services/a/headless, source: {spec: {clusterIP: None}, status: {loadBalancer: {}}}, copy: same}
  - key: services/a/exposed
    source:
      spec: {clusterIP: 10.96.0.9, clusterIPs: [10.96.0.9], healthCheckNodePort: 30001, ports: [{port: 80, nodePort: 30000}]}
      status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}
    copy: {spec: {ports: [{port: 80}]}, status: {loadBalancer: {}}}
  - key: persistentvolumeclaims/a/data
    source:
      metadata: {annotations: {a: b, pv.kubernetes.io/bind-completed: "yes"}}
      spec: {volumeName: volume}
      status: {phase: Bound, capacity: {storage: 1Gi}}
    copy: {metadata: {annotations: {a: b, virtual.allotment.dev/awaits-quota: "true"}}, spec: {}, status: {phase: Pending}}
  - key: statefulsets.apps/a/db
    source: {status: {observedGeneration: 1, readyReplicas: 1, availableReplicas: 1, currentRevision: db-1}}
    copy: {status: {availableReplicas: 0, currentRevision: db-1}}
