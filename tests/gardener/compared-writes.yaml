# Edits of the objects in compared-objects.yaml, grouped by their outcome in Gardener and in the platform's own garden.
#
# An edit maps paths to values. A path starts at `at`, unless it starts with a slash. `-` appends, and null removes.
# Where the outcomes differ, the key is a row of the table in docs/integrations/gardener-manifests.md.
kind: Shoot
at: /spec
accepted:
- {}
- {purpose: production}
- {purpose: testing}
- {kubernetes/version: 1.36.3}
- {kubernetes/version: 1.32.9}
- {cloudProfile: {kind: NamespacedCloudProfile, name: team}}
- {accessRestrictions: [{name: eu-only}]}
- {region: us-east-1, provider/workers/0/zones: null}
- {tolerations: [{key: spot}]}
- {seedSelector: {matchLabels: {tier: gold}}}
- {controlPlane: {highAvailability: {failureTolerance: {type: node}}}}
- {maintenance: {autoUpdate: {kubernetesVersion: false}}}
- {maintenance: {timeWindow: {begin: 220000+0100, end: 230000+0100}}}
- {provider/workers/0/kubernetes: {version: 1.32.9}}
- {provider/workers/0/kubernetes: {version: 1.34.3}}
- {provider/workers/0/machine/image/version: 1.0.0}
- {provider/workers/0/machine/image/version: 2.0.0}
- {provider/workers/0/machine/type: large}
- {provider/workers/0/zones: [b]}
- {provider/workers/0/minimum: 3}
rejected:
- {region: null}
- {region: moon}
- {purpose: fun}
- {purpose: infrastructure}
- {cloudProfile/name: missing}
- {kubernetes/version: 1.34.9}
- {provider/type: other}
- {tolerations: [{key: unlisted}]}
- {accessRestrictions: [{name: unknown}]}
- {accessRestrictions: [{name: eu-only}], region: us-east-1, provider/workers/0/zones: null}
- {seedSelector: {matchExpressions: [{key: tier, operator: Near}]}}
- {controlPlane: {highAvailability: {failureTolerance: {type: planet}}}}
- {maintenance: {timeWindow: {begin: 220000+0100, end: 221000+0100}}}
- {seedName: missing}
- {provider/workers/0/kubernetes: {version: 1.35.4}}
- {provider/workers/0/kubernetes: {version: 1.32.9}, kubernetes/version: 1.36.3}
- {provider/workers/0/minimum: 4}
- {provider/workers/0/minimum: -1}
- {provider/workers/0/zones: [z]}
- {provider/workers/0/zones: [b], provider/workers/0/machine/type: large}
- {provider/workers/0/machine/type: retired}
- {provider/workers/0/machine/type: arm}
- {provider/workers/0/machine/image/version: 1.0.0, kubernetes/version: 1.35.4}
- {provider/workers/0/volume/size: 10Gi}
- {provider/workers/0/cri: {name: containerd, containerRuntimes: [{type: gvisor}]}}
onlyAllotmentAccepts:
  "Fields that the platform does not act on, such as credentials, networks, DNS, extensions and a pool's surge":
  - {credentialsBindingName: missing}
  - {networking: null}
  - {networking/pods: nonsense}
  - {extensions: [{type: unknown}]}
  - {hibernation: {schedules: [{start: nonsense}]}}
  - {provider/workers/0/maxSurge: 0, provider/workers/0/maxUnavailable: 0}
  - {provider/workers/0/maximum: null}
  "Names of Shoots, pools and Projects":
  - {/metadata/name: a-rather-long-shoot-name}
  - {/metadata/name: two--hyphens}
  - {provider/workers/0/name: a-rather-long-pool-name}
  "A Shoot outside a project":
  - {/metadata/namespace: default}
  "`cloudProfileName` from Kubernetes 1.34, or beside `cloudProfile`":
  - {cloudProfile: null, cloudProfileName: compared}
  - {cloudProfileName: compared, kubernetes/version: 1.33.4}
onlyGardenerAccepts:
  "A data volume of an unknown type, or a machine type without `cpu` or `memory`":
  - {provider/workers/0/dataVolumes: [{name: data, type: unknown, size: 30Gi}]}
storedDifferently:
  "A partial or omitted version":
  - {kubernetes/version: "1.35"}
  - {provider/workers/0/machine/image/version: "2"}
---
kind: Shoot
at: /spec
accepted:
- {cloudProfile: null, cloudProfileName: compared, kubernetes/version: 1.33.4}
- {cloudProfile: null, cloudProfileName: compared, kubernetes/version: 1.32.9}
---
kind: Shoot
isUpdate: true
at: /spec
accepted:
- {purpose: testing}
- {kubernetes/version: 1.35.4}
- {cloudProfile: {kind: NamespacedCloudProfile, name: team}}
- {accessRestrictions: [{name: eu-only}]}
- {provider/workers/0/kubernetes: {version: 1.34.3}}
- {provider/workers/0/machine/image/version: 2.0.0}
- {provider/workers/0/zones: [a, c]}
- {provider/workers/0/maximum: 5}
rejected:
- {region: eu-west-2, provider/workers/0/zones: null}
- {schedulerName: default-scheduler}
- {provider/type: other}
- {provider/workers/0/kubernetes: {version: 1.33.4}}
- {provider/workers/0/minimum: 4}
onlyAllotmentAccepts:
  "A downgrade or a skipped minor version":
  - {kubernetes/version: 1.33.4}
  - {kubernetes/version: 1.36.3}
  "Fields that the platform does not act on, such as credentials, networks, DNS, extensions and a pool's surge":
  - {networking/type: cilium}
---
kind: CloudProfile
at: /spec
accepted:
- {}
- {kubernetes/versions/-: {version: 1.33.1, classification: deprecated}}
- {kubernetes/versions/-: {version: 1.33.3, lifecycle: [{classification: preview}, {classification: supported, startTime: "2090-01-01T00:00:00Z"}]}}
- {machineImages/0/versions/-: {version: v3.0.0}}
- {machineImages/0/versions/-: {version: "15.4"}}
- {machineImages/0/versions/-: {version: 18.04.201906170}}
- {machineImages/0/versions/-: {version: 4.0.0, kubeletVersionConstraint: "~1.34 || >= 1.35.x"}}
- {machineImages/0/updateStrategy: patch}
- {machineTypes/0/storage: {class: standard, type: disk, size: 20Gi}}
- {regions/-: {name: ap-south-1, labels: {area: asia}}}
- {seedSelector: {matchLabels: {tier: gold}, providerTypes: ["*"]}}
- {limits: {maxNodesTotal: 100}}
- {bastion: {machineType: {name: small}}}
rejected:
- {type: null}
- {regions/-: {name: us-east-1}}
- {kubernetes/versions/-: {version: 1.34.3}}
- {kubernetes/versions/-: {version: "1.31"}}
- {kubernetes/versions/2/classification: stable}
- {kubernetes/versions/2/lifecycle: [{classification: preview}, {classification: supported}]}
- {machineImages/0/versions/-: {version: latest}}
- {machineImages/0/versions/-: {version: 4.0.0, kubeletVersionConstraint: nonsense}}
- {machineImages/0/versions/-: {version: 4.0.0, architectures: [s390x]}}
- {machineImages/0/updateStrategy: never}
- {machineTypes/0/cpu: "-1"}
- {volumeTypes/-: {name: classless}}
- {caBundle: nonsense}
- {limits: {maxNodesTotal: 0}}
- {bastion: {machineImage: {name: missing}}}
onlyAllotmentAccepts:
  "A profile without regions, versions, images or machine types":
  - {regions: null}
  - {kubernetes/versions: []}
  - {machineImages: null}
  - {machineTypes: null}
  "Two `supported` patch releases of one minor version, or a date on the newest version":
  - {kubernetes/versions/2/classification: supported}
  - {kubernetes/versions/0/expirationDate: "2090-01-01T00:00:00Z"}
  "Names in a profile that are no label values":
  - {type: Not A Label}
  - {machineTypes/0/name: has space}
onlyGardenerAccepts:
  "A data volume of an unknown type, or a machine type without `cpu` or `memory`":
  - {machineTypes/-: {name: bare}}
storedDifferently:
  "A quantity such as `0.5`":
  - {machineTypes/0/cpu: 0.5}
  "An expired or unavailable version in a new CloudProfile":
  - {kubernetes/versions/2/classification: unavailable}
  - {kubernetes/versions/2/classification: expired}
  - {kubernetes/versions/2/expirationDate: "2020-01-01T00:00:00Z"}
---
kind: CloudProfile
isUpdate: true
at: /spec
accepted:
- {kubernetes/versions/3/expirationDate: "2020-01-01T00:00:00Z"}
- {kubernetes/versions/-: {version: 1.34.4}}
- {machineTypes/0/usable: false}
- {limits: {maxNodesTotal: 100}}
rejected:
- {kubernetes/versions/3: null}
- {machineImages/0/versions/1: null}
onlyGardenerAccepts:
  "Another `type` of a stored CloudProfile":
  - {type: other}
---
kind: NamespacedCloudProfile
at: /spec
accepted:
- {}
- {machineTypes: [{name: huge, cpu: "64", gpu: "1", memory: 256Gi}]}
- {machineTypes: [{name: small, cpu: "4", gpu: "0", memory: 16Gi}]}
- {volumeTypes: [{name: fast, class: premium}]}
- {kubernetes: {versions: [{version: 1.33.4, expirationDate: "2091-01-01T00:00:00Z"}]}}
- {machineImages: [{name: linux, versions: [{version: 1.0.0, expirationDate: "2091-01-01T00:00:00Z"}]}]}
- {machineImages: [{name: linux, versions: [{version: 1.2.0, architectures: [amd64], cri: [{name: containerd}]}]}]}
- {machineImages: [{name: linux, updateStrategy: patch}]}
- {limits: {maxNodesTotal: 10}}
rejected:
- {parent/name: missing}
- {parent/kind: NamespacedCloudProfile}
- {caBundle: nonsense}
- {kubernetes: {versions: [{version: 1.33.9, expirationDate: "2091-01-01T00:00:00Z"}]}}
- {kubernetes: {versions: [{version: 1.33.4, expirationDate: "2091-01-01T00:00:00Z", classification: preview}]}}
- {machineImages: [{name: linux, versions: [{version: 1.1.0, expirationDate: "2091-01-01T00:00:00Z", architectures: [arm64]}]}]}
- {machineImages: [{name: linux, versions: [{version: 1.1.0, expirationDate: "2091-01-01T00:00:00Z", cri: [{name: containerd}]}]}]}
- {machineImages: [{name: linux, versions: [{version: 1.1.0, expirationDate: "2091-01-01T00:00:00Z", classification: deprecated}]}]}
onlyAllotmentAccepts:
  "A NamespacedCloudProfile with a version of the parent but no date, or without `parent.kind`, `cri`, `architectures` or `updateStrategy`":
  - {kubernetes: {versions: [{version: 1.33.4}]}}
  - {parent/kind: null}
  - {machineImages: [{name: linux, versions: [{version: 1.2.0}]}]}
  - {machineImages: [{name: own, versions: [{version: 1.0.0, architectures: [amd64], cri: [{name: containerd}]}]}]}
storedDifferently:
  "`regions` in a NamespacedCloudProfile":
  - {regions: [{name: moon}]}
  "A `lifecycle` with only a future stage `expired`":
  - {kubernetes: {versions: [{version: 1.33.4, lifecycle: [{classification: expired, startTime: "2091-01-01T00:00:00Z"}]}]}}
---
kind: Project
at: /spec
accepted:
- {}
- {description: A team}
- {namespace: garden}
- {members: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: ann, role: admin, roles: [uam]}]}
- {members: [{kind: Group, apiGroup: rbac.authorization.k8s.io, name: auditors, role: viewer}]}
- {tolerations: {defaults: [{key: spot}], whitelist: [{key: spot}]}}
rejected:
- {namespace: other}
- {namespace: garden-dev}
- {members: [{kind: User, name: ann, role: boss}]}
- {members: [{kind: ServiceAccount, name: robot, role: admin}]}
- {owner: {kind: Robot, name: ann}}
- {tolerations: {defaults: [{key: spot}]}}
onlyAllotmentAccepts:
  "Names of Shoots, pools and Projects":
  - {/metadata/name: a-long-project}
  "Several owners of a Project, a repeated member, the role `creator`, or any text as description":
  - {members: [{kind: User, name: ann, role: owner}, {kind: User, name: bob, role: owner}]}
  - {members: [{kind: User, name: ann, role: admin}, {kind: User, name: ann, role: viewer}]}
  - {members: [{kind: User, name: ann, role: creator}]}
  - {description: "R&D <new>"}
onlyGardenerAccepts:
  "A dot in a Project's name, a member without a role, or a Seed's region or taint that is no valid label":
  - {/metadata/name: a.b}
  - {members: [{kind: User, name: ann, role: ""}]}
storedDifferently:
  "The default namespace of a Project":
  - {namespace: null}
---
kind: Seed
at: /spec
accepted:
- {}
- {provider/zones: [a, b]}
- {taints: [{key: spot}, {key: team, value: a}]}
- {accessRestrictions: [{name: eu-only}]}
- {settings: {scheduling: {visible: false}}}
rejected:
- {provider/region: null}
- {provider/zones: [a, a]}
- {taints: [{key: spot}, {key: spot}]}
onlyAllotmentAccepts:
  "Fields that the platform does not act on, such as credentials, networks, DNS, extensions and a pool's surge":
  - {networks: null}
  - {dns: null}
onlyGardenerAccepts:
  "A Seed with two values for one taint key":
  - {taints: [{key: team, value: a}, {key: team, value: b}]}
  "A dot in a Project's name, a member without a role, or a Seed's region or taint that is no valid label":
  - {provider/region: Not A Label}
  - {taints: [{key: bad key}]}
