apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: shootcertificates.core.gardener.cloud
spec:
  group: core.gardener.cloud
  names:
    kind: ShootCertificate
    plural: shootcertificates
    singular: shootcertificate
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.shootName
      name: Shoot
      type: string
    - jsonPath: .spec.username
      name: User
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A ShootCertificate requests an admin client certificate for a Shoot. Its author needs permission to create shoots/adminkubeconfig. The platform deletes the object after five minutes.
        properties:
          spec:
            description: The requested certificate. The spec is immutable.
            properties:
              expirationSeconds:
                description: Lifetime of the certificate, counted from the creation of this object.
                format: int64
                maximum: 86400.0
                minimum: 600.0
                type: integer
              publicKey:
                description: The client's ECDSA or RSA public key, as PEM.
                maxLength: 4096
                type: string
              shootName:
                description: Name of the Shoot in the same namespace.
                maxLength: 253
                pattern: ^[a-z0-9][-.a-z0-9]*$
                type: string
              shootUID:
                description: UID of the Shoot.
                maxLength: 63
                type: string
              username:
                description: The author's name, which becomes the certificate's common name. Admission sets it.
                type: string
            required:
            - expirationSeconds
            - publicKey
            - shootName
            - shootUID
            type: object
          status:
            description: The result of the request. It contains nothing secret.
            nullable: true
            properties:
              certificate:
                description: The client certificate, as PEM.
                nullable: true
                type: string
              certificateAuthority:
                description: The server's CA bundle, as PEM.
                nullable: true
                type: string
              conditions:
                description: 'Conditions: `Ready`, which is true if the certificate was issued. It does not change.'
                items:
                  description: Condition contains details for one aspect of the current state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: lastTransitionTime is the last time the condition transitioned from one status to another. This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: message is a human readable message indicating details about the transition. This may be an empty string.
                      type: string
                    observedGeneration:
                      description: observedGeneration represents the .metadata.generation that the condition was set based upon. For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date with respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: reason contains a programmatic identifier indicating the reason for the condition's last transition. Producers of specific condition types may define expected values and meanings for this field, and whether the values are considered a guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              server:
                description: The URL of the Shoot's API server.
                nullable: true
                type: string
              tlsServerName:
                description: The name in the server's certificate, if it differs from the URL's host.
                nullable: true
                type: string
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
