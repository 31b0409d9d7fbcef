scenarios:
  - name: api-service
    area: workloads
    why: "APIServices: defaults, validation and the Available condition."
    steps:
      - do:
          method: POST
          path: "/apis/apiregistration.k8s.io/v1/apiservices?dryRun=All"
          body:
            metadata: {name: "v1.${g}"}
            spec: {group: "${g}", version: v1, groupPriorityMinimum: 100, versionPriority: 10}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: APIService
            apiVersion: apiregistration.k8s.io/v1
            metadata: {name: "v1.${r}.example.com", uid: "<uid:1>", creationTimestamp: "<time>"}
            spec: {group: "${r}.example.com", version: v1, groupPriorityMinimum: 100, versionPriority: 10}
            status:
              conditions:
                - type: Available
                  status: "True"
                  lastTransitionTime: "<time>"
                  reason: Local
                  message: "Local APIServices are always available"
      - do:
          method: POST
          path: "/apis/apiregistration.k8s.io/v1/apiservices?dryRun=All"
          body:
            metadata: {name: "v1.${g}"}
            spec:
              group: "${g}"
              version: v1
              groupPriorityMinimum: 100
              versionPriority: 10
              service: {namespace: "${ns}", name: s}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: APIService
            apiVersion: apiregistration.k8s.io/v1
            metadata: {name: "v1.${r}.example.com", uid: "<uid:2>", creationTimestamp: "<time>"}
            spec:
              service: {namespace: "g-${r}", name: s, port: 443}
              group: "${r}.example.com"
              version: v1
              groupPriorityMinimum: 100
              versionPriority: 10
            status: {}
      - do:
          method: POST
          path: /apis/apiregistration.k8s.io/v1/apiservices
          body:
            metadata: {name: wrong}
            spec: {group: "${g}", version: V1, caBundle: "YQ==", insecureSkipTLSVerify: true}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "APIService.apiregistration.k8s.io \"wrong\" is invalid: [metadata.name: Invalid value: \"wrong\": must be `spec.version+\".\"+spec.group`: \"V1.${r}.example.com\", spec.caBundle: Invalid value: \"1 bytes\": local APIServices may not have a caBundle, spec.groupPriorityMinimum: Invalid value: 0: must be positive and less than 20000, spec.insecureSkipTLSVerify: Invalid value: true: local APIServices may not have insecureSkipTLSVerify, spec.version: Invalid value: \"V1\": a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?'), spec.versionPriority: Invalid value: 0: must be positive and less than 1000]"
            reason: Invalid
            details:
              name: wrong
              group: apiregistration.k8s.io
              kind: APIService
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"wrong\": must be `spec.version+\".\"+spec.group`: \"V1.${r}.example.com\""
                  field: metadata.name
                - reason: FieldValueInvalid
                  message: "Invalid value: \"1 bytes\": local APIServices may not have a caBundle"
                  field: spec.caBundle
                - reason: FieldValueInvalid
                  message: "Invalid value: 0: must be positive and less than 20000"
                  field: spec.groupPriorityMinimum
                - reason: FieldValueInvalid
                  message: "Invalid value: true: local APIServices may not have insecureSkipTLSVerify"
                  field: spec.insecureSkipTLSVerify
                - reason: FieldValueInvalid
                  message: "Invalid value: \"V1\": a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')"
                  field: spec.version
                - reason: FieldValueInvalid
                  message: "Invalid value: 0: must be positive and less than 1000"
                  field: spec.versionPriority
            code: 422
      - do:
          method: POST
          path: /apis/apiregistration.k8s.io/v1/apiservices
          body:
            metadata: {name: "v1.${g}"}
            spec:
              group: "${g}"
              version: v1
              groupPriorityMinimum: 100
              versionPriority: 10
              service: {port: 0}
              caBundle: "YQ=="
              insecureSkipTLSVerify: true
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "APIService.apiregistration.k8s.io \"v1.${r}.example.com\" is invalid: [spec.insecureSkipTLSVerify: Invalid value: true: may not be true if caBundle is present, spec.service.name: Required value, spec.service.namespace: Required value, spec.service.port: Invalid value: 0: port is not valid: must be between 1 and 65535, inclusive]"
            reason: Invalid
            details:
              name: "v1.${r}.example.com"
              group: apiregistration.k8s.io
              kind: APIService
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: true: may not be true if caBundle is present"
                  field: spec.insecureSkipTLSVerify
                - {reason: FieldValueRequired, message: "Required value", field: spec.service.name}
                - {reason: FieldValueRequired, message: "Required value", field: spec.service.namespace}
                - reason: FieldValueInvalid
                  message: "Invalid value: 0: port is not valid: must be between 1 and 65535, inclusive"
                  field: spec.service.port
            code: 422
      - do:
          method: POST
          path: /apis/apiregistration.k8s.io/v1/apiservices
          body:
            metadata: {name: "v1.${g}"}
            spec: {group: "${g}", version: v1, groupPriorityMinimum: 100, versionPriority: 10}
        setup: true
        expect: {status: 201}
      - do:
          method: GET
          path: "/apis/apiregistration.k8s.io/v1/apiservices/v1.${g}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
          - "$.rows[0].cells[2]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, Service, Available, Age]
            "$.columnDefinitions[*].type": [string, string, string, string]
            "$.rows[0].cells[0]": "v1.${r}.example.com"
            "$.rows[0].cells[1]": Local
            "$.rows[0].cells[2]": "True"
      - do: {method: DELETE, path: "/apis/apiregistration.k8s.io/v1/apiservices/v1.${g}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: Status}}

  - name: signing-request
    area: workloads
    why: "CertificateSigningRequests: validation, approval and status."
    steps:
      - do:
          method: POST
          path: /apis/certificates.k8s.io/v1/certificatesigningrequests
          body:
            metadata: {name: "x-${r}"}
            spec:
              request: "LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIV01IOENBUUF3SFRFTk1Bc0dBMVVFQ2d3RWRHVmhiVEVNTUFvR0ExVUVBd3dEWVdSaE1Ga3dFd1lIS29aSQp6ajBDQVFZSUtvWkl6ajBEQVFjRFFnQUVIeDlVVDRIeXR2MFZiZEdOYVRVdXBqd0FxMFhscG5qVUp6OGxIUS9mCkNOQXJXZ2MySVk0TDJ5M0UvclZaRm5KWWNkemZpVnRYWURuSXpJdVRJMG42YTZBQU1Bb0dDQ3FHU000OUJBTUMKQTBjQU1FUUNJQ3dDRGxNUXVOcXovTkRSMnpZVUs5ZklFVVR6V1ZrVVJBY0owS3p3cUhOc0FpQm13RmZnQWZtawpabEp2YlF3NzJtSldmZm5pK1h5Qm9hYXp4VnJWVnkybUxRPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg=="
              signerName: Example/a_b
              usages: [any, any, fly]
              expirationSeconds: 5
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CertificateSigningRequest.certificates.k8s.io \"x-${r}\" is invalid: [spec.expirationSeconds: Invalid value: 5: may not specify a duration less than 600 seconds (10 minutes), spec.signerName: Invalid value: \"Example\": should be a domain with at least two segments separated by dots, spec.signerName: Invalid value: \"Example\": validating label \"Example\": a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?'), spec.signerName: Invalid value: \"a_b\": validating label \"a_b\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*'), spec.usages[1]: Duplicate value: \"any\", spec.usages[2]: Unsupported value: \"fly\": supported values: \"any\", \"cert sign\", \"client auth\", \"code signing\", \"content commitment\", \"crl sign\", \"data encipherment\", \"decipher only\", \"digital signature\", \"email protection\", \"encipher only\", \"ipsec end system\", \"ipsec tunnel\", \"ipsec user\", \"key agreement\", \"key encipherment\", \"microsoft sgc\", \"netscape sgc\", \"ocsp signing\", \"s/mime\", \"server auth\", \"signing\", \"timestamping\"]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: certificates.k8s.io
              kind: CertificateSigningRequest
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: 5: may not specify a duration less than 600 seconds (10 minutes)"
                  field: spec.expirationSeconds
                - reason: FieldValueInvalid
                  message: "Invalid value: \"Example\": should be a domain with at least two segments separated by dots"
                  field: spec.signerName
                - reason: FieldValueInvalid
                  message: "Invalid value: \"Example\": validating label \"Example\": a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')"
                  field: spec.signerName
                - reason: FieldValueInvalid
                  message: "Invalid value: \"a_b\": validating label \"a_b\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
                  field: spec.signerName
                - {reason: FieldValueDuplicate, message: "Duplicate value: \"any\"", field: "spec.usages[1]"}
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"fly\": supported values: \"any\", \"cert sign\", \"client auth\", \"code signing\", \"content commitment\", \"crl sign\", \"data encipherment\", \"decipher only\", \"digital signature\", \"email protection\", \"encipher only\", \"ipsec end system\", \"ipsec tunnel\", \"ipsec user\", \"key agreement\", \"key encipherment\", \"microsoft sgc\", \"netscape sgc\", \"ocsp signing\", \"s/mime\", \"server auth\", \"signing\", \"timestamping\""
                  field: "spec.usages[2]"
            code: 422
      - do:
          method: POST
          path: /apis/certificates.k8s.io/v1/certificatesigningrequests
          body: {metadata: {name: "x-${r}"}, spec: {request: "YQ==", signerName: kubernetes.io/legacy-unknown}}
        select: [$.reason, "$.details.causes[*].field", "$.details.causes[*].reason"]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.reason: Invalid
            "$.details.causes[*].field": [spec.request, spec.usages, spec.signerName]
            "$.details.causes[*].reason": [FieldValueInvalid, FieldValueRequired, FieldValueInvalid]
      - do:
          method: POST
          path: /apis/certificates.k8s.io/v1/certificatesigningrequests
          body:
            metadata: {name: "x-${r}"}
            spec:
              request: "LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIV01IOENBUUF3SFRFTk1Bc0dBMVVFQ2d3RWRHVmhiVEVNTUFvR0ExVUVBd3dEWVdSaE1Ga3dFd1lIS29aSQp6ajBDQVFZSUtvWkl6ajBEQVFjRFFnQUVIeDlVVDRIeXR2MFZiZEdOYVRVdXBqd0FxMFhscG5qVUp6OGxIUS9mCkNOQXJXZ2MySVk0TDJ5M0UvclZaRm5KWWNkemZpVnRYWURuSXpJdVRJMG42YTZBQU1Bb0dDQ3FHU000OUJBTUMKQTBjQU1FUUNJQ3dDRGxNUXVOcXovTkRSMnpZVUs5ZklFVVR6V1ZrVVJBY0owS3p3cUhOc0FpQm13RmZnQWZtawpabEp2YlF3NzJtSldmZm5pK1h5Qm9hYXp4VnJWVnkybUxRPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg=="
              signerName: example.com/a
              usages: [any]
              expirationSeconds: 3600
              username: x
            status: {certificate: "YQ=="}
        select: [$.spec.username, $.spec.groups, $.status]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          select:
            $.spec.username: "${admin}"
            $.spec.groups: ["system:masters", "system:authenticated"]
            $.status: {}
      - do:
          method: PATCH
          path: "/apis/certificates.k8s.io/v1/certificatesigningrequests/x-${r}/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {status: {conditions: [{type: Approved, status: "True"}]}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CertificateSigningRequest.certificates.k8s.io \"x-${r}\" is invalid: status.conditions: Forbidden: updates may not add a condition of type \"Approved\""
            reason: Invalid
            details:
              name: "x-${r}"
              group: certificates.k8s.io
              kind: CertificateSigningRequest
              causes:
                - reason: FieldValueForbidden
                  message: "Forbidden: updates may not add a condition of type \"Approved\""
                  field: status.conditions
            code: 422
      - do:
          method: PATCH
          path: "/apis/certificates.k8s.io/v1/certificatesigningrequests/x-${r}/approval"
          headers: {Content-Type: "application/merge-patch+json"}
          body:
            status: {conditions: [{type: Approved, status: "False"}, {type: Other}, {type: Other, status: "True"}]}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CertificateSigningRequest.certificates.k8s.io \"x-${r}\" is invalid: [status.conditions[0].status: Unsupported value: \"False\": supported values: \"True\", status.conditions[1].status: Required value, status.conditions[2].type: Duplicate value: \"Other\"]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: certificates.k8s.io
              kind: CertificateSigningRequest
              causes:
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"False\": supported values: \"True\""
                  field: "status.conditions[0].status"
                - {reason: FieldValueRequired, message: "Required value", field: "status.conditions[1].status"}
                - reason: FieldValueDuplicate
                  message: "Duplicate value: \"Other\""
                  field: "status.conditions[2].type"
            code: 422
      - do:
          method: PATCH
          path: "/apis/certificates.k8s.io/v1/certificatesigningrequests/x-${r}/approval"
          headers: {Content-Type: "application/merge-patch+json"}
          body:
            metadata: {labels: {a: b}}
            spec: {usages: [signing]}
            status: {conditions: [{type: Approved, status: "True"}]}
        select: [$.metadata.labels, $.spec.usages, $.status]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.metadata.labels: {a: b}
            $.spec.usages: [any]
            $.status:
              conditions: [{type: Approved, status: "True", lastUpdateTime: "<time>", lastTransitionTime: "<time>"}]
      - do:
          method: PATCH
          path: "/apis/certificates.k8s.io/v1/certificatesigningrequests/x-${r}/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body:
            status:
              conditions: [{type: Approved, status: "True", reason: Changed}, {type: Failed, status: "True"}]
        select: [$.status]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.status:
              conditions:
                - {type: Approved, status: "True", lastUpdateTime: "<time>", lastTransitionTime: "<time>"}
                - {type: Failed, status: "True", lastUpdateTime: "<time>", lastTransitionTime: "<time>"}
      - do:
          method: PATCH
          path: "/apis/certificates.k8s.io/v1/certificatesigningrequests/x-${r}/approval"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {status: {conditions: [{type: Denied, status: "True"}]}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CertificateSigningRequest.certificates.k8s.io \"x-${r}\" is invalid: [status.conditions: Forbidden: updates may not remove a condition of type \"Approved\", status.conditions: Forbidden: updates may not remove a condition of type \"Failed\"]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: certificates.k8s.io
              kind: CertificateSigningRequest
              causes:
                - reason: FieldValueForbidden
                  message: "Forbidden: updates may not remove a condition of type \"Approved\""
                  field: status.conditions
                - reason: FieldValueForbidden
                  message: "Forbidden: updates may not remove a condition of type \"Failed\""
                  field: status.conditions
            code: 422
      - do:
          method: PATCH
          path: "/apis/certificates.k8s.io/v1/certificatesigningrequests/x-${r}/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {status: {certificate: "YQ=="}}
        select: [$.reason, "$.details.causes[*].field", "$.details.causes[*].reason"]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.reason: Invalid
            "$.details.causes[*].field": [status.certificate]
            "$.details.causes[*].reason": [FieldValueInvalid]
      - do:
          method: GET
          path: "/apis/certificates.k8s.io/v1/certificatesigningrequests/x-${r}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[2]"
          - "$.rows[0].cells[3]"
          - "$.rows[0].cells[4]"
          - "$.rows[0].cells[5]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, Age, SignerName, Requestor, RequestedDuration, Condition]
            "$.columnDefinitions[*].type": [string, string, string, string, string, string]
            "$.rows[0].cells[0]": "x-${r}"
            "$.rows[0].cells[2]": example.com/a
            "$.rows[0].cells[3]": "${admin}"
            "$.rows[0].cells[4]": "60m"
            "$.rows[0].cells[5]": "Approved,Failed"
      - do:
          method: GET
          path: "/apis/certificates.k8s.io/v1/certificatesigningrequests?fieldSelector=spec.signerName%3Dexample.com/a,metadata.name%3Dx-${r}"
        select: ["$.items[*].metadata.name"]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {"$.items[*].metadata.name": ["x-${r}"]}
      - do: {method: DELETE, path: "/apis/certificates.k8s.io/v1/certificatesigningrequests/x-${r}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: Status}}

  - name: flow-schema
    area: workloads
    why: "FlowSchemas: defaults, validation and status."
    steps:
      - do:
          method: POST
          path: "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas?dryRun=All"
          body: {metadata: {name: "x-${r}"}, spec: {priorityLevelConfiguration: {name: a}}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: FlowSchema
            apiVersion: flowcontrol.apiserver.k8s.io/v1
            metadata: {name: "x-${r}", uid: "<uid:1>", generation: 1, creationTimestamp: "<time>"}
            spec: {priorityLevelConfiguration: {name: a}, matchingPrecedence: 1000}
            status: {}
      - do:
          method: POST
          path: /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas
          body:
            metadata: {name: "x-${r}"}
            spec:
              matchingPrecedence: 1
              rules:
                - {}
                - subjects:
                    - {kind: User, group: {name: g}}
                    - {kind: ServiceAccount, serviceAccount: {name: "*"}}
                    - {kind: Robot}
                  resourceRules:
                    - {verbs: ["*", get], apiGroups: ["*", a]}
                    - {verbs: [fly], apiGroups: [""], resources: ["*"], namespaces: [A]}
                  nonResourceRules: [{verbs: [get], nonResourceURLs: [a, "/a*", "/a/*"]}]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "FlowSchema.flowcontrol.apiserver.k8s.io \"x-${r}\" is invalid: [spec.matchingPrecedence: Invalid value: 1: only the schema named 'exempt' may have matchingPrecedence 1, spec.priorityLevelConfiguration.name: Required value: must reference a priority level, spec.rules[0].subjects: Required value: subjects must contain at least one value, spec.rules[0]: Required value: at least one of resourceRules and nonResourceRules has to be non-empty, spec.rules[1].nonResourceRules[0].nonResourceURLs[0]: Invalid value: \"a\": must start with slash, spec.rules[1].nonResourceRules[0].nonResourceURLs[1]: Invalid value: \"/a*\": wildcard can only do suffix matching, spec.rules[1].resourceRules[0].apiGroups: Invalid value: [\"*\",\"a\"]: if '*' is present, must not specify other api groups, spec.rules[1].resourceRules[0].namespaces: Required value: resource rules that are not cluster scoped must supply at least one namespace, spec.rules[1].resourceRules[0].resources: Required value: resource rules must supply at least one resource, spec.rules[1].resourceRules[0].verbs: Invalid value: [\"*\",\"get\"]: if '*' is present, must not specify other verbs, spec.rules[1].resourceRules[1].namespaces[0]: Invalid value: \"A\": each member of this list must be '*' or a DNS-1123 label; a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?'), spec.rules[1].resourceRules[1].verbs: Unsupported value: [\"fly\"]: supported values: \"create\", \"delete\", \"deletecollection\", \"get\", \"list\", \"patch\", \"proxy\", \"update\", \"watch\", spec.rules[1].subjects[0].group: Forbidden: group is forbidden when subject kind is not 'Group', spec.rules[1].subjects[0].user: Required value: user is required when subject kind is 'User', spec.rules[1].subjects[1].serviceAccount.namespace: Required value: must specify namespace for service account, spec.rules[1].subjects[2].kind: Unsupported value: \"Robot\": supported values: \"Group\", \"ServiceAccount\", \"User\"]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: flowcontrol.apiserver.k8s.io
              kind: FlowSchema
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: 1: only the schema named 'exempt' may have matchingPrecedence 1"
                  field: spec.matchingPrecedence
                - reason: FieldValueRequired
                  message: "Required value: must reference a priority level"
                  field: spec.priorityLevelConfiguration.name
                - reason: FieldValueRequired
                  message: "Required value: at least one of resourceRules and nonResourceRules has to be non-empty"
                  field: "spec.rules[0]"
                - reason: FieldValueRequired
                  message: "Required value: subjects must contain at least one value"
                  field: "spec.rules[0].subjects"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"a\": must start with slash"
                  field: "spec.rules[1].nonResourceRules[0].nonResourceURLs[0]"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"/a*\": wildcard can only do suffix matching"
                  field: "spec.rules[1].nonResourceRules[0].nonResourceURLs[1]"
                - reason: FieldValueInvalid
                  message: "Invalid value: [\"*\",\"a\"]: if '*' is present, must not specify other api groups"
                  field: "spec.rules[1].resourceRules[0].apiGroups"
                - reason: FieldValueRequired
                  message: "Required value: resource rules that are not cluster scoped must supply at least one namespace"
                  field: "spec.rules[1].resourceRules[0].namespaces"
                - reason: FieldValueRequired
                  message: "Required value: resource rules must supply at least one resource"
                  field: "spec.rules[1].resourceRules[0].resources"
                - reason: FieldValueInvalid
                  message: "Invalid value: [\"*\",\"get\"]: if '*' is present, must not specify other verbs"
                  field: "spec.rules[1].resourceRules[0].verbs"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"A\": each member of this list must be '*' or a DNS-1123 label; a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')"
                  field: "spec.rules[1].resourceRules[1].namespaces[0]"
                - reason: FieldValueNotSupported
                  message: "Unsupported value: [\"fly\"]: supported values: \"create\", \"delete\", \"deletecollection\", \"get\", \"list\", \"patch\", \"proxy\", \"update\", \"watch\""
                  field: "spec.rules[1].resourceRules[1].verbs"
                - reason: FieldValueForbidden
                  message: "Forbidden: group is forbidden when subject kind is not 'Group'"
                  field: "spec.rules[1].subjects[0].group"
                - reason: FieldValueRequired
                  message: "Required value: user is required when subject kind is 'User'"
                  field: "spec.rules[1].subjects[0].user"
                - reason: FieldValueRequired
                  message: "Required value: must specify namespace for service account"
                  field: "spec.rules[1].subjects[1].serviceAccount.namespace"
                - reason: FieldValueNotSupported
                  message: "Unsupported value: \"Robot\": supported values: \"Group\", \"ServiceAccount\", \"User\""
                  field: "spec.rules[1].subjects[2].kind"
            code: 422
      - do:
          method: POST
          path: /apis/flowcontrol.apiserver.k8s.io/v1/flowschemas
          body:
            metadata: {name: "x-${r}"}
            spec: {priorityLevelConfiguration: {name: a}, distinguisherMethod: {type: ByUser}}
        setup: true
        expect: {status: 201}
      - do:
          method: PATCH
          path: "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/x-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {matchingPrecedence: 900}}
        select: [$.metadata.generation, $.spec]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.metadata.generation: 2
            $.spec:
              priorityLevelConfiguration: {name: a}
              matchingPrecedence: 900
              distinguisherMethod: {type: ByUser}
      - do:
          method: PATCH
          path: "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/x-${r}/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {metadata: {labels: {a: b}}, status: {conditions: [{type: Other}]}}
        select: [$.metadata.labels, "$.status.conditions[type=Other]"]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.metadata.labels: "<absent>"
            "$.status.conditions[type=Other]": {type: Other, lastTransitionTime: null}
      - do:
          method: GET
          path: "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/x-${r}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
          - "$.rows[0].cells[2]"
          - "$.rows[0].cells[3]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name":
              - Name
              - PriorityLevel
              - MatchingPrecedence
              - DistinguisherMethod
              - Age
              - MissingPL
            "$.columnDefinitions[*].type": [string, string, string, string, string, string]
            "$.rows[0].cells[0]": "x-${r}"
            "$.rows[0].cells[1]": a
            "$.rows[0].cells[2]": 900
            "$.rows[0].cells[3]": ByUser
      - do: {method: DELETE, path: "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/x-${r}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: Status}}

  - name: priority-level
    area: workloads
    why: "PriorityLevelConfigurations: defaults and validation."
    steps:
      - do:
          method: POST
          path: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations
          body: {metadata: {name: "x-${r}"}, spec: {type: Exempt, limited: {limitResponse: {type: Reject}}}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "PriorityLevelConfiguration.flowcontrol.apiserver.k8s.io \"x-${r}\" is invalid: [spec.limited: Forbidden: must be nil if the type is not Limited, spec.type: Invalid value: \"Exempt\": must be 'Exempt' if and only if `name` is 'exempt']"
            reason: Invalid
            details:
              name: "x-${r}"
              group: flowcontrol.apiserver.k8s.io
              kind: PriorityLevelConfiguration
              causes:
                - reason: FieldValueForbidden
                  message: "Forbidden: must be nil if the type is not Limited"
                  field: spec.limited
                - reason: FieldValueInvalid
                  message: "Invalid value: \"Exempt\": must be 'Exempt' if and only if `name` is 'exempt'"
                  field: spec.type
            code: 422
      - do:
          method: POST
          path: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations
          body:
            metadata: {name: "x-${r}"}
            spec:
              type: Limited
              limited:
                lendablePercent: 101
                borrowingLimitPercent: -1
                limitResponse: {type: Queue, queuing: {queues: 512, handSize: 7, queueLengthLimit: -1}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "PriorityLevelConfiguration.flowcontrol.apiserver.k8s.io \"x-${r}\" is invalid: [spec.limited.borrowingLimitPercent: Invalid value: -1: if specified, must be a non-negative integer, spec.limited.lendablePercent: Invalid value: 101: must be between 0 and 100, inclusive, spec.limited.limitResponse.queuing.handSize: Invalid value: 7: required entropy bits of deckSize 512 and handSize 7 should not be greater than 60, spec.limited.limitResponse.queuing.queueLengthLimit: Invalid value: -1: must be positive]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: flowcontrol.apiserver.k8s.io
              kind: PriorityLevelConfiguration
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: -1: if specified, must be a non-negative integer"
                  field: spec.limited.borrowingLimitPercent
                - reason: FieldValueInvalid
                  message: "Invalid value: 101: must be between 0 and 100, inclusive"
                  field: spec.limited.lendablePercent
                - reason: FieldValueInvalid
                  message: "Invalid value: 7: required entropy bits of deckSize 512 and handSize 7 should not be greater than 60"
                  field: spec.limited.limitResponse.queuing.handSize
                - reason: FieldValueInvalid
                  message: "Invalid value: -1: must be positive"
                  field: spec.limited.limitResponse.queuing.queueLengthLimit
            code: 422
      - do:
          method: POST
          path: /apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations
          body:
            metadata: {name: "x-${r}"}
            spec: {type: Limited, limited: {limitResponse: {type: Queue, queuing: {}}}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: PriorityLevelConfiguration
            apiVersion: flowcontrol.apiserver.k8s.io/v1
            metadata:
              name: "x-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              generation: 1
              creationTimestamp: "<time>"
            spec:
              type: Limited
              limited:
                nominalConcurrencyShares: 30
                limitResponse: {type: Queue, queuing: {queues: 64, handSize: 8, queueLengthLimit: 50}}
                lendablePercent: 0
            status: {}
      - do:
          method: GET
          path: "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations/x-${r}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
          - "$.rows[0].cells[2]"
          - "$.rows[0].cells[3]"
          - "$.rows[0].cells[4]"
          - "$.rows[0].cells[5]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name":
              - Name
              - Type
              - NominalConcurrencyShares
              - Queues
              - HandSize
              - QueueLengthLimit
              - Age
            "$.columnDefinitions[*].type": [string, string, string, string, string, string, string]
            "$.rows[0].cells[0]": "x-${r}"
            "$.rows[0].cells[1]": Limited
            "$.rows[0].cells[2]": 30
            "$.rows[0].cells[3]": 64
            "$.rows[0].cells[4]": 8
            "$.rows[0].cells[5]": 50
      - do: {method: DELETE, path: "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations/x-${r}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: Status}}

  - name: service-cidr
    area: workloads
    why: "ServiceCIDRs: the default range and validation."
    steps:
      - do: {method: GET, path: /apis/networking.k8s.io/v1/servicecidrs/kubernetes}
        select: [$.spec, $.status]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.spec: {cidrs: ["10.0.0.0/16"]}
            $.status:
              conditions:
                - type: Ready
                  status: "True"
                  lastTransitionTime: "<time>"
                  reason: ""
                  message: "Kubernetes default Service CIDR is ready"
      - do:
          method: GET
          path: /apis/networking.k8s.io/v1/servicecidrs/kubernetes
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, CIDRs, Age]
            "$.columnDefinitions[*].type": [string, string, string]
            "$.rows[0].cells[0]": kubernetes
            "$.rows[0].cells[1]": "10.0.0.0/16"
      - do:
          method: POST
          path: /apis/networking.k8s.io/v1/servicecidrs
          body: {metadata: {name: "x-${r}"}, spec: {}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ServiceCIDR.networking.k8s.io \"x-${r}\" is invalid: spec.cidrs: Required value: at least one CIDR required"
            reason: Invalid
            details:
              name: "x-${r}"
              group: networking.k8s.io
              kind: ServiceCIDR
              causes:
                - reason: FieldValueRequired
                  message: "Required value: at least one CIDR required"
                  field: spec.cidrs
            code: 422
      - do:
          method: POST
          path: /apis/networking.k8s.io/v1/servicecidrs
          body: {metadata: {name: "x-${r}"}, spec: {cidrs: ["10.1.0.1/24", "10.2.0.0/24"]}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ServiceCIDR.networking.k8s.io \"x-${r}\" is invalid: [spec.cidrs: Invalid value: [\"10.1.0.1/24\",\"10.2.0.0/24\"]: may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64, spec.cidrs[0]: Invalid value: \"10.1.0.1/24\": must not have bits set beyond the prefix length]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: networking.k8s.io
              kind: ServiceCIDR
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: [\"10.1.0.1/24\",\"10.2.0.0/24\"]: may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
                  field: spec.cidrs
                - reason: FieldValueInvalid
                  message: "Invalid value: \"10.1.0.1/24\": must not have bits set beyond the prefix length"
                  field: "spec.cidrs[0]"
            code: 422
      - do:
          method: POST
          path: /apis/networking.k8s.io/v1/servicecidrs
          body: {metadata: {name: "x-${r}"}, spec: {cidrs: ["2001:DB8::/64"]}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ServiceCIDR.networking.k8s.io \"x-${r}\" is invalid: spec.cidrs[0]: Invalid value: \"2001:DB8::/64\": must be in canonical form (\"2001:db8::/64\")"
            reason: Invalid
            details:
              name: "x-${r}"
              group: networking.k8s.io
              kind: ServiceCIDR
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"2001:DB8::/64\": must be in canonical form (\"2001:db8::/64\")"
                  field: "spec.cidrs[0]"
            code: 422
      - do:
          method: PATCH
          path: "/apis/networking.k8s.io/v1/servicecidrs/kubernetes?dryRun=All"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {cidrs: ["10.1.0.0/16"]}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ServiceCIDR.networking.k8s.io \"kubernetes\" is invalid: spec.cidrs[0]: Invalid value: \"10.1.0.0/16\": field is immutable"
            reason: Invalid
            details:
              name: kubernetes
              group: networking.k8s.io
              kind: ServiceCIDR
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"10.1.0.0/16\": field is immutable"
                  field: "spec.cidrs[0]"
            code: 422

  - name: ip-address
    area: workloads
    why: "IPAddresses: names and the immutable parent."
    steps:
      - do:
          method: POST
          path: /apis/networking.k8s.io/v1/ipaddresses
          body: {metadata: {name: "2001:db8:0::7"}, spec: {}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "IPAddress.networking.k8s.io \"2001:db8:0::7\" is invalid: [metadata.name: Invalid value: \"2001:db8:0::7\": must be in canonical form (\"2001:db8::7\"), spec.parentRef: Required value]"
            reason: Invalid
            details:
              name: "2001:db8:0::7"
              group: networking.k8s.io
              kind: IPAddress
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"2001:db8:0::7\": must be in canonical form (\"2001:db8::7\")"
                  field: metadata.name
                - {reason: FieldValueRequired, message: "Required value", field: spec.parentRef}
            code: 422
      - do:
          method: POST
          path: /apis/networking.k8s.io/v1/ipaddresses
          body: {metadata: {name: host}, spec: {parentRef: {group: A}}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "IPAddress.networking.k8s.io \"host\" is invalid: [metadata.name: Invalid value: \"host\": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff), spec.parentRef.group: Invalid value: \"A\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*'), spec.parentRef.name: Required value, spec.parentRef.resource: Required value]"
            reason: Invalid
            details:
              name: host
              group: networking.k8s.io
              kind: IPAddress
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"host\": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
                  field: metadata.name
                - reason: FieldValueInvalid
                  message: "Invalid value: \"A\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
                  field: spec.parentRef.group
                - {reason: FieldValueRequired, message: "Required value", field: spec.parentRef.name}
                - {reason: FieldValueRequired, message: "Required value", field: spec.parentRef.resource}
            code: 422
      - do:
          method: POST
          path: /apis/networking.k8s.io/v1/ipaddresses
          body:
            metadata: {name: "2001:db8::7"}
            spec: {parentRef: {group: example.com, resource: things, namespace: "n", name: a}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: IPAddress
            apiVersion: networking.k8s.io/v1
            metadata: {name: "2001:db8::7", uid: "<uid:1>", resourceVersion: "<rv:1>", creationTimestamp: "<time>"}
            spec: {parentRef: {group: example.com, resource: things, namespace: "n", name: a}}
      - do:
          method: PATCH
          path: "/apis/networking.k8s.io/v1/ipaddresses/2001:db8::7"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {parentRef: {name: b}}}
        select: [$.reason, "$.details.causes[*].field", "$.details.causes[*].reason"]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.reason: Invalid
            "$.details.causes[*].field": [spec.parentRef]
            "$.details.causes[*].reason": [FieldValueInvalid]
      - do:
          method: GET
          path: "/apis/networking.k8s.io/v1/ipaddresses/2001:db8::7"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, ParentRef]
            "$.columnDefinitions[*].type": [string, string]
            "$.rows[0].cells[0]": "2001:db8::7"
            "$.rows[0].cells[1]": things.example.com/n/a
      - do: {method: DELETE, path: "/apis/networking.k8s.io/v1/ipaddresses/2001:db8::7"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: Status}}

  - name: csi-node
    area: workloads
    why: "CSINodes: validation and immutable drivers."
    steps:
      - do:
          method: POST
          path: /apis/storage.k8s.io/v1/csinodes
          body:
            metadata: {name: "x-${r}"}
            spec: {drivers: [{name: a, topologyKeys: [k, k], allocatable: {count: -1}}, {name: a, nodeID: "n"}]}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CSINode.storage.k8s.io \"x-${r}\" is invalid: [spec.drivers[0].allocatable.count: Invalid value: -1: must be greater than or equal to 0, spec.drivers[0].nodeID: Required value, spec.drivers[0]: Duplicate value: \"k\", spec.drivers[1].name: Duplicate value: \"a\"]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: storage.k8s.io
              kind: CSINode
              causes:
                - {reason: FieldValueDuplicate, message: "Duplicate value: \"k\"", field: "spec.drivers[0]"}
                - reason: FieldValueInvalid
                  message: "Invalid value: -1: must be greater than or equal to 0"
                  field: "spec.drivers[0].allocatable.count"
                - {reason: FieldValueRequired, message: "Required value", field: "spec.drivers[0].nodeID"}
                - {reason: FieldValueDuplicate, message: "Duplicate value: \"a\"", field: "spec.drivers[1].name"}
            code: 422
      - do:
          method: POST
          path: /apis/storage.k8s.io/v1/csinodes
          body: {metadata: {name: "x-${r}"}, spec: {drivers: [{name: a, nodeID: "n"}]}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: CSINode
            apiVersion: storage.k8s.io/v1
            metadata: {name: "x-${r}", uid: "<uid:1>", resourceVersion: "<rv:1>", creationTimestamp: "<time>"}
            spec: {drivers: [{name: a, nodeID: "n", topologyKeys: null}]}
      - do:
          method: PATCH
          path: "/apis/storage.k8s.io/v1/csinodes/x-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {drivers: [{name: a, nodeID: "n", allocatable: {count: 1}}]}}
        select: [$.spec]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.spec: {drivers: [{name: a, nodeID: "n", topologyKeys: null, allocatable: {count: 1}}]}}
      - do:
          method: PATCH
          path: "/apis/storage.k8s.io/v1/csinodes/x-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {drivers: [{name: a, nodeID: m}]}}
        select: [$.reason, "$.details.causes[*].field", "$.details.causes[*].reason"]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.reason: Invalid
            "$.details.causes[*].field": [spec.drivers]
            "$.details.causes[*].reason": [FieldValueInvalid]
      - do:
          method: GET
          path: "/apis/storage.k8s.io/v1/csinodes/x-${r}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, Drivers, Age]
            "$.columnDefinitions[*].type": [string, integer, string]
            "$.rows[0].cells[0]": "x-${r}"
            "$.rows[0].cells[1]": 1
      - do: {method: DELETE, path: "/apis/storage.k8s.io/v1/csinodes/x-${r}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: CSINode}}

  - name: csi-storage-capacity
    area: workloads
    why: "CSIStorageCapacities: validation and immutable fields."
    steps:
      - do:
          method: POST
          path: "/apis/storage.k8s.io/v1/namespaces/${ns}/csistoragecapacities"
          body: {metadata: {name: c}, storageClassName: A, capacity: "-1"}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CSIStorageCapacity.storage.k8s.io \"c\" is invalid: [capacity: Invalid value: \"-1\": must be greater than or equal to 0, storageClassName: Invalid value: \"A\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')]"
            reason: Invalid
            details:
              name: c
              group: storage.k8s.io
              kind: CSIStorageCapacity
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"-1\": must be greater than or equal to 0"
                  field: capacity
                - reason: FieldValueInvalid
                  message: "Invalid value: \"A\": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
                  field: storageClassName
            code: 422
      - do:
          method: POST
          path: "/apis/storage.k8s.io/v1/namespaces/${ns}/csistoragecapacities"
          body: {metadata: {name: c}, storageClassName: a, capacity: "1024Mi"}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: CSIStorageCapacity
            apiVersion: storage.k8s.io/v1
            metadata:
              name: c
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
            storageClassName: a
            capacity: "1Gi"
      - do:
          method: PATCH
          path: "/apis/storage.k8s.io/v1/namespaces/${ns}/csistoragecapacities/c"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {storageClassName: b}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "CSIStorageCapacity.storage.k8s.io \"c\" is invalid: storageClassName: Invalid value: \"b\": field is immutable"
            reason: Invalid
            details:
              name: c
              group: storage.k8s.io
              kind: CSIStorageCapacity
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"b\": field is immutable"
                  field: storageClassName
            code: 422
      - do:
          method: GET
          path: "/apis/storage.k8s.io/v1/namespaces/${ns}/csistoragecapacities/c"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select: ["$.columnDefinitions[*].name", "$.columnDefinitions[*].type", "$.rows[0].cells[0]"]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, "Created At"]
            "$.columnDefinitions[*].type": [string, date]
            "$.rows[0].cells[0]": c
      - do: {method: DELETE, path: "/apis/storage.k8s.io/v1/namespaces/${ns}/csistoragecapacities/c"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: Status}}

  - name: volume-attachment
    area: workloads
    why: "VolumeAttachments: validation and status."
    steps:
      - do:
          method: POST
          path: /apis/storage.k8s.io/v1/volumeattachments
          body: {metadata: {name: "x-${r}"}, spec: {nodeName: "n"}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "VolumeAttachment.storage.k8s.io \"x-${r}\" is invalid: [spec.attacher: Required value, spec.source: Required value: must specify exactly one of inlineVolumeSpec and persistentVolumeName]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: storage.k8s.io
              kind: VolumeAttachment
              causes:
                - {reason: FieldValueRequired, message: "Required value", field: spec.attacher}
                - reason: FieldValueRequired
                  message: "Required value: must specify exactly one of inlineVolumeSpec and persistentVolumeName"
                  field: spec.source
            code: 422
      - do:
          method: POST
          path: /apis/storage.k8s.io/v1/volumeattachments
          body:
            metadata: {name: "x-${r}"}
            spec: {attacher: a, nodeName: "n", source: {persistentVolumeName: v}}
            status: {attached: true}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: VolumeAttachment
            apiVersion: storage.k8s.io/v1
            metadata: {name: "x-${r}", uid: "<uid:1>", resourceVersion: "<rv:1>", creationTimestamp: "<time>"}
            spec: {attacher: a, source: {persistentVolumeName: v}, nodeName: "n"}
            status: {attached: false}
      - do:
          method: PATCH
          path: "/apis/storage.k8s.io/v1/volumeattachments/x-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {nodeName: m}}
        select: [$.reason, "$.details.causes[*].field", "$.details.causes[*].reason"]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.reason: Invalid
            "$.details.causes[*].field": [spec]
            "$.details.causes[*].reason": [FieldValueInvalid]
      - do:
          method: PATCH
          path: "/apis/storage.k8s.io/v1/volumeattachments/x-${r}/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {metadata: {labels: {a: b}}, status: {attached: true}}
        select: [$.metadata.labels, $.status]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {$.metadata.labels: "<absent>", $.status: {attached: true}}
      - do:
          method: GET
          path: "/apis/storage.k8s.io/v1/volumeattachments/x-${r}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
          - "$.rows[0].cells[2]"
          - "$.rows[0].cells[3]"
          - "$.rows[0].cells[4]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, Attacher, PV, Node, Attached, Age]
            "$.columnDefinitions[*].type": [string, string, string, string, boolean, string]
            "$.rows[0].cells[0]": "x-${r}"
            "$.rows[0].cells[1]": a
            "$.rows[0].cells[2]": v
            "$.rows[0].cells[3]": "n"
            "$.rows[0].cells[4]": true
      - do: {method: DELETE, path: "/apis/storage.k8s.io/v1/volumeattachments/x-${r}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: VolumeAttachment}}

  - name: volume-attributes-class
    area: workloads
    why: "VolumeAttributesClasses: validation."
    steps:
      - do:
          method: POST
          path: /apis/storage.k8s.io/v1/volumeattributesclasses
          body: {metadata: {name: "x-${r}"}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "VolumeAttributesClass.storage.k8s.io \"x-${r}\" is invalid: [driverName: Required value, parameters: Required value: must contain at least one key/value pair]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: storage.k8s.io
              kind: VolumeAttributesClass
              causes:
                - {reason: FieldValueRequired, message: "Required value", field: driverName}
                - reason: FieldValueRequired
                  message: "Required value: must contain at least one key/value pair"
                  field: parameters
            code: 422
      - do:
          method: POST
          path: /apis/storage.k8s.io/v1/volumeattributesclasses
          body: {metadata: {name: "x-${r}"}, driverName: a, parameters: {"": v}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "VolumeAttributesClass.storage.k8s.io \"x-${r}\" is invalid: parameters: Invalid value: \"\": field can not be empty."
            reason: Invalid
            details:
              name: "x-${r}"
              group: storage.k8s.io
              kind: VolumeAttributesClass
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"\": field can not be empty."
                  field: parameters
            code: 422
      - do:
          method: POST
          path: /apis/storage.k8s.io/v1/volumeattributesclasses
          body: {metadata: {name: "x-${r}"}, driverName: a, parameters: {k: v}}
        ignore: [$.metadata.finalizers]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: VolumeAttributesClass
            apiVersion: storage.k8s.io/v1
            metadata: {name: "x-${r}", uid: "<uid:1>", resourceVersion: "<rv:1>", creationTimestamp: "<time>"}
            driverName: a
            parameters: {k: v}
      - do:
          method: PATCH
          path: "/apis/storage.k8s.io/v1/volumeattributesclasses/x-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {parameters: {k: w}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "VolumeAttributesClass.storage.k8s.io \"x-${r}\" is invalid: parameters: Forbidden: updates to parameters are forbidden."
            reason: Invalid
            details:
              name: "x-${r}"
              group: storage.k8s.io
              kind: VolumeAttributesClass
              causes:
                - reason: FieldValueForbidden
                  message: "Forbidden: updates to parameters are forbidden."
                  field: parameters
            code: 422
      - do:
          method: GET
          path: "/apis/storage.k8s.io/v1/volumeattributesclasses/x-${r}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, DriverName, Age]
            "$.columnDefinitions[*].type": [string, string, string]
            "$.rows[0].cells[0]": "x-${r}"
            "$.rows[0].cells[1]": a
      - do:
          method: PATCH
          path: "/apis/storage.k8s.io/v1/volumeattributesclasses/x-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {metadata: {finalizers: null}}
        setup: true
        expect: {status: 200}
      - do: {method: DELETE, path: "/apis/storage.k8s.io/v1/volumeattributesclasses/x-${r}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: VolumeAttributesClass}}

  - name: device-class
    area: workloads
    why: "DeviceClasses: validation and generation."
    steps:
      - do:
          method: POST
          path: /apis/resource.k8s.io/v1/deviceclasses
          body:
            metadata: {name: "x-${r}"}
            spec: {selectors: [{}], config: [{}, {opaque: {driver: a, parameters: [1]}}], extendedResourceName: gpu}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "DeviceClass.resource.k8s.io \"x-${r}\" is invalid: [spec.config[0].opaque: Required value, spec.config[1].opaque.parameters: Invalid value: \"<value omitted>\": must be a valid JSON object, spec.extendedResourceName: Invalid value: \"gpu\": must be a valid extended resource name, spec.selectors[0].cel: Required value]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: resource.k8s.io
              kind: DeviceClass
              causes:
                - {reason: FieldValueRequired, message: "Required value", field: "spec.config[0].opaque"}
                - reason: FieldValueInvalid
                  message: "Invalid value: \"<value omitted>\": must be a valid JSON object"
                  field: "spec.config[1].opaque.parameters"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"gpu\": must be a valid extended resource name"
                  field: spec.extendedResourceName
                - {reason: FieldValueRequired, message: "Required value", field: "spec.selectors[0].cel"}
            code: 422
      - do:
          method: POST
          path: /apis/resource.k8s.io/v1/deviceclasses
          body: {metadata: {name: "x-${r}"}, spec: {config: [{opaque: {driver: a, parameters: {k: 1}}}]}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: DeviceClass
            apiVersion: resource.k8s.io/v1
            metadata:
              name: "x-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              generation: 1
              creationTimestamp: "<time>"
            spec: {config: [{opaque: {driver: a, parameters: {k: 1}}}]}
      - do:
          method: PATCH
          path: "/apis/resource.k8s.io/v1/deviceclasses/x-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {selectors: [{cel: {expression: "true"}}]}}
        select: [$.metadata.generation]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.metadata.generation: 2}}
      - do:
          method: GET
          path: "/apis/resource.k8s.io/v1/deviceclasses/x-${r}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select: ["$.columnDefinitions[*].name", "$.columnDefinitions[*].type", "$.rows[0].cells[0]"]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, Age]
            "$.columnDefinitions[*].type": [string, string]
            "$.rows[0].cells[0]": "x-${r}"
      - do: {method: DELETE, path: "/apis/resource.k8s.io/v1/deviceclasses/x-${r}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: DeviceClass}}

  - name: resource-claim
    area: workloads
    why: "ResourceClaims and their templates: defaults, validation, admin access and allocation."
    steps:
      - do:
          method: POST
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims"
          body:
            metadata: {name: c}
            spec:
              devices:
                requests: [{name: a}, {name: a, exactly: {count: -1}}]
                constraints: [{requests: [x], matchAttribute: model}]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ResourceClaim.resource.k8s.io \"c\" is invalid: [spec.devices.constraints[0].matchAttribute: Invalid value: \"model\": a fully qualified name must be a domain and a name separated by a slash, spec.devices.constraints[0].requests[0]: Invalid value: \"x\": must be the name of a request in the claim or the name of a request and a subrequest separated by '/', spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required, spec.devices.requests[1].exactly.count: Invalid value: -1: must be greater than zero, spec.devices.requests[1].exactly.deviceClassName: Required value, spec.devices.requests[1]: Duplicate value: \"a\"]"
            reason: Invalid
            details:
              name: c
              group: resource.k8s.io
              kind: ResourceClaim
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"model\": a fully qualified name must be a domain and a name separated by a slash"
                  field: "spec.devices.constraints[0].matchAttribute"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"x\": must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
                  field: "spec.devices.constraints[0].requests[0]"
                - reason: FieldValueRequired
                  message: "Required value: exactly one of `exactly` or `firstAvailable` is required"
                  field: "spec.devices.requests[0]"
                - reason: FieldValueDuplicate
                  message: "Duplicate value: \"a\""
                  field: "spec.devices.requests[1]"
                - reason: FieldValueInvalid
                  message: "Invalid value: -1: must be greater than zero"
                  field: "spec.devices.requests[1].exactly.count"
                - reason: FieldValueRequired
                  message: "Required value"
                  field: "spec.devices.requests[1].exactly.deviceClassName"
            code: 422
      - do:
          method: POST
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims"
          body:
            metadata: {name: admin}
            spec: {devices: {requests: [{name: a, exactly: {deviceClassName: c, adminAccess: true}}]}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ResourceClaim.resource.k8s.io \"admin\" is invalid: spec.devices.requests[0].adminAccess: Forbidden: admin access to devices requires the `resource.kubernetes.io/admin-access: true` label on the containing namespace"
            reason: Invalid
            details:
              name: "admin"
              group: resource.k8s.io
              kind: ResourceClaim
              causes:
                - reason: FieldValueForbidden
                  message: "Forbidden: admin access to devices requires the `resource.kubernetes.io/admin-access: true` label on the containing namespace"
                  field: "spec.devices.requests[0].adminAccess"
            code: 422
      - do:
          method: POST
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaimtemplates"
          body:
            metadata: {name: admin}
            spec: {spec: {devices: {requests: [{name: a, exactly: {deviceClassName: c, adminAccess: true}}]}}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ResourceClaimTemplate.resource.k8s.io \"admin\" is invalid: spec.devices.requests[0].adminAccess: Forbidden: admin access to devices requires the `resource.kubernetes.io/admin-access: true` label on the containing namespace"
            reason: Invalid
            details:
              name: "admin"
              group: resource.k8s.io
              kind: ResourceClaimTemplate
              causes:
                - reason: FieldValueForbidden
                  message: "Forbidden: admin access to devices requires the `resource.kubernetes.io/admin-access: true` label on the containing namespace"
                  field: "spec.devices.requests[0].adminAccess"
            code: 422
      - do:
          method: PATCH
          path: "/api/v1/namespaces/${ns}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {metadata: {labels: {resource.kubernetes.io/admin-access: "true"}}}
        setup: true
        expect: {status: 200}
      - do:
          method: POST
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims"
          body:
            metadata: {name: admin}
            spec: {devices: {requests: [{name: a, exactly: {deviceClassName: c, adminAccess: true}}]}}
        setup: true
        expect: {status: 201}
      - do:
          method: POST
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims"
          body:
            metadata: {name: c}
            spec:
              devices:
                requests:
                  - {name: a, exactly: {deviceClassName: c, tolerations: [{key: k}]}}
                  - {name: b, firstAvailable: [{name: s, deviceClassName: c, allocationMode: All}]}
                constraints: [{requests: [a, b/s], matchAttribute: example.com/model}]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: ResourceClaim
            apiVersion: resource.k8s.io/v1
            metadata:
              name: c
              namespace: "g-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              creationTimestamp: "<time>"
            spec:
              devices:
                requests:
                  - name: a
                    exactly:
                      deviceClassName: c
                      allocationMode: ExactCount
                      count: 1
                      tolerations: [{key: k, operator: Equal}]
                  - {name: b, firstAvailable: [{name: s, deviceClassName: c, allocationMode: All}]}
                constraints: [{requests: [a, b/s], matchAttribute: example.com/model}]
            status: {}
      - do:
          method: PATCH
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims/c"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {devices: {constraints: null}}}
        select: [$.reason, "$.details.causes[*].field", "$.details.causes[*].reason"]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.reason: Invalid
            "$.details.causes[*].field": [spec]
            "$.details.causes[*].reason": [FieldValueInvalid]
      - do:
          method: PATCH
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims/c/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {status: {reservedFor: [{resource: pods, name: p, uid: u}]}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ResourceClaim.resource.k8s.io \"c\" is invalid: status.reservedFor: Forbidden: may not be specified when `allocated` is not set"
            reason: Invalid
            details:
              name: c
              group: resource.k8s.io
              kind: ResourceClaim
              causes:
                - reason: FieldValueForbidden
                  message: "Forbidden: may not be specified when `allocated` is not set"
                  field: status.reservedFor
            code: 422
      - do:
          method: PATCH
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims/c/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {status: {allocation: {devices: {results: [{request: x, driver: a, pool: p, device: d}]}}}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ResourceClaim.resource.k8s.io \"c\" is invalid: status.allocation.devices.results[0].request: Invalid value: \"x\": must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
            reason: Invalid
            details:
              name: c
              group: resource.k8s.io
              kind: ResourceClaim
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"x\": must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
                  field: "status.allocation.devices.results[0].request"
            code: 422
      - do:
          method: PATCH
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims/c/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body:
            status:
              allocation: {devices: {results: [{request: b/s, driver: a, pool: p, device: d}]}}
              reservedFor: [{resource: pods, name: p, uid: u}]
        select: [$.status]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            $.status:
              allocation: {devices: {results: [{request: b/s, driver: a, pool: p, device: d}]}}
              reservedFor: [{resource: pods, name: p, uid: u}]
      - do:
          method: PATCH
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims/c/status"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {status: {allocation: {devices: {results: [{request: b/s, driver: a, pool: p, device: e}]}}}}
        select: [$.reason, "$.details.causes[*].field", "$.details.causes[*].reason"]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.reason: Invalid
            "$.details.causes[*].field": [status.allocation]
            "$.details.causes[*].reason": [FieldValueInvalid]
      - do:
          method: GET
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims/c"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, State, Age]
            "$.columnDefinitions[*].type": [string, string, string]
            "$.rows[0].cells[0]": c
            "$.rows[0].cells[1]": "allocated,reserved"
      - do: {method: DELETE, path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaims/c"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: ResourceClaim}}
      - do:
          method: POST
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaimtemplates"
          body:
            metadata: {name: t}
            spec:
              metadata: {labels: {a: b}}
              spec: {devices: {requests: [{name: a, exactly: {deviceClassName: c}}]}}
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: ResourceClaimTemplate
            apiVersion: resource.k8s.io/v1
            metadata:
              name: t
              namespace: "g-${r}"
              uid: "<uid:2>"
              resourceVersion: "<rv:2>"
              creationTimestamp: "<time>"
            spec:
              metadata: {labels: {a: b}}
              spec:
                devices:
                  requests: [{name: a, exactly: {deviceClassName: c, allocationMode: ExactCount, count: 1}}]
      - do:
          method: PATCH
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaimtemplates/t"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {metadata: {labels: null}}}
        select: [$.reason, "$.details.causes[*].field", "$.details.causes[*].reason"]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          select:
            $.reason: Invalid
            "$.details.causes[*].field": [spec]
            "$.details.causes[*].reason": [FieldValueInvalid]
      - do:
          method: GET
          path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaimtemplates/t"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select: ["$.columnDefinitions[*].name", "$.columnDefinitions[*].type", "$.rows[0].cells[0]"]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, Age]
            "$.columnDefinitions[*].type": [string, string]
            "$.rows[0].cells[0]": t
      - do: {method: DELETE, path: "/apis/resource.k8s.io/v1/namespaces/${ns}/resourceclaimtemplates/t"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: ResourceClaimTemplate}}

  - name: resource-slice
    area: workloads
    why: "ResourceSlices: defaults, validation and field selectors."
    steps:
      - do:
          method: POST
          path: /apis/resource.k8s.io/v1/resourceslices
          body: {metadata: {name: "x-${r}"}, spec: {pool: {}}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ResourceSlice.resource.k8s.io \"x-${r}\" is invalid: [spec.driver: Required value, spec.pool.name: Required value, spec.pool.resourceSliceCount: Invalid value: 0: must be greater than zero, spec: Required value: exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: resource.k8s.io
              kind: ResourceSlice
              causes:
                - reason: FieldValueRequired
                  message: "Required value: exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"
                  field: spec
                - {reason: FieldValueRequired, message: "Required value", field: spec.driver}
                - {reason: FieldValueRequired, message: "Required value", field: spec.pool.name}
                - reason: FieldValueInvalid
                  message: "Invalid value: 0: must be greater than zero"
                  field: spec.pool.resourceSliceCount
            code: 422
      - do:
          method: POST
          path: /apis/resource.k8s.io/v1/resourceslices
          body:
            metadata: {name: "x-${r}"}
            spec:
              driver: a
              pool: {name: p, resourceSliceCount: 1}
              nodeName: "n"
              allNodes: true
              devices: [{name: d, nodeName: "n", attributes: {a-b: {int: 1}, c: {}}, taints: [{key: k}]}]
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ResourceSlice.resource.k8s.io \"x-${r}\" is invalid: [spec.devices[0].attributes: Invalid value: \"a-b\": a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for validation is '[A-Za-z_][A-Za-z0-9_]*'), spec.devices[0].attributes[c]: Invalid value: \"\": exactly one value must be specified, spec.devices[0].taints[0].effect: Required value, spec.devices[0]: Invalid value: null: `nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec, spec: Invalid value: \"{`nodeName`, `allNodes`}\": exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required, but multiple fields are set]"
            reason: Invalid
            details:
              name: "x-${r}"
              group: resource.k8s.io
              kind: ResourceSlice
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"{`nodeName`, `allNodes`}\": exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required, but multiple fields are set"
                  field: spec
                - reason: FieldValueInvalid
                  message: "Invalid value: null: `nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec"
                  field: "spec.devices[0]"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"a-b\": a valid C identifier must start with alphabetic character or '_', followed by a string of alphanumeric characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for validation is '[A-Za-z_][A-Za-z0-9_]*')"
                  field: "spec.devices[0].attributes"
                - reason: FieldValueInvalid
                  message: "Invalid value: \"\": exactly one value must be specified"
                  field: "spec.devices[0].attributes[c]"
                - reason: FieldValueRequired
                  message: "Required value"
                  field: "spec.devices[0].taints[0].effect"
            code: 422
      - do:
          method: POST
          path: /apis/resource.k8s.io/v1/resourceslices
          body:
            metadata: {name: "x-${r}"}
            spec:
              driver: "${g}"
              pool: {name: p, resourceSliceCount: 1}
              nodeName: "n"
              devices:
                - name: d
                  attributes: {a: {int: 1, ints: [1]}}
                  capacity: {memory: {value: "1024Mi"}}
                  taints: [{key: k, effect: None}]
        expect:
          status: 201
          headers: {Content-Type: application/json}
          body:
            kind: ResourceSlice
            apiVersion: resource.k8s.io/v1
            metadata:
              name: "x-${r}"
              uid: "<uid:1>"
              resourceVersion: "<rv:1>"
              generation: 1
              creationTimestamp: "<time>"
            spec:
              driver: "${r}.example.com"
              pool: {name: p, generation: 0, resourceSliceCount: 1}
              nodeName: "n"
              devices:
                - name: d
                  attributes: {a: {int: 1}}
                  capacity: {memory: {value: "1Gi"}}
                  taints: [{key: k, effect: None, timeAdded: "<time>"}]
      - do:
          method: PATCH
          path: "/apis/resource.k8s.io/v1/resourceslices/x-${r}"
          headers: {Content-Type: "application/merge-patch+json"}
          body: {spec: {nodeName: m}}
        expect:
          status: 422
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "ResourceSlice.resource.k8s.io \"x-${r}\" is invalid: spec.nodeName: Invalid value: \"m\": field is immutable"
            reason: Invalid
            details:
              name: "x-${r}"
              group: resource.k8s.io
              kind: ResourceSlice
              causes:
                - reason: FieldValueInvalid
                  message: "Invalid value: \"m\": field is immutable"
                  field: spec.nodeName
            code: 422
      - do: {method: GET, path: "/apis/resource.k8s.io/v1/resourceslices?fieldSelector=spec.driver%3D${g}"}
        select: ["$.items[*].metadata.name"]
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select: {"$.items[*].metadata.name": ["x-${r}"]}
      - do: {method: GET, path: "/apis/resource.k8s.io/v1/resourceslices?fieldSelector=spec.pool%3Dp"}
        expect:
          status: 400
          headers: {Content-Type: application/json}
          body:
            kind: Status
            apiVersion: v1
            metadata: {}
            status: Failure
            message: "field label not supported for resource.k8s.io/v1, Kind=ResourceSlice: spec.pool"
            reason: BadRequest
            code: 400
      - do:
          method: GET
          path: "/apis/resource.k8s.io/v1/resourceslices/x-${r}"
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
        select:
          - "$.columnDefinitions[*].name"
          - "$.columnDefinitions[*].type"
          - "$.rows[0].cells[0]"
          - "$.rows[0].cells[1]"
          - "$.rows[0].cells[2]"
          - "$.rows[0].cells[3]"
        expect:
          status: 200
          headers: {Content-Type: application/json}
          select:
            "$.columnDefinitions[*].name": [Name, Node, Driver, Pool, Age]
            "$.columnDefinitions[*].type": [string, string, string, string, string]
            "$.rows[0].cells[0]": "x-${r}"
            "$.rows[0].cells[1]": "n"
            "$.rows[0].cells[2]": "${r}.example.com"
            "$.rows[0].cells[3]": p
      - do: {method: DELETE, path: "/apis/resource.k8s.io/v1/resourceslices/x-${r}"}
        select: [$.kind]
        expect: {status: 200, headers: {Content-Type: application/json}, select: {$.kind: ResourceSlice}}

  - name: review-as-table
    area: workloads
    why: "A review has no Table form."
    steps:
      - do:
          method: POST
          path: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
          headers: {Accept: "application/json;as=Table;v=v1;g=meta.k8s.io"}
          body: {spec: {nonResourceAttributes: {path: /, verb: get}}}
        select: [$.reason]
        expect: {status: 406, headers: {Content-Type: application/json}, select: {$.reason: NotAcceptable}}
