image:
  # No image is published. Build one with `cargo xtask image` and push it to your registry.
  repository: allot
  # Defaults to the chart's appVersion.
  tag: ""
  # Takes precedence over the tag, as in "sha256:…".
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# More than one replica needs storage.type=etcd.
replicas: 1
# A standby replaces a crashed leader after this many seconds, plus a few more.
leaseSeconds: 15

# Where the logical clusters are stored. The platform's own objects are always stored in the cluster's API server.
storage:
  # "volume" or "etcd". Changing it does not move any data.
  type: volume
  volume:
    size: 10Gi
    # Defaults to the cluster's default StorageClass.
    storageClassName: ""
    # A PersistentVolumeClaim to use instead of the chart's.
    existingClaim: ""
  etcd:
    # Client URLs, such as https://etcd-0.etcd.example:2379.
    servers: []
    # The prefix of all keys. Defaults to /allotment.
    prefix: ""
    tls:
      # A Secret with etcd's CA and a client certificate. The default keys are those that cert-manager writes.
      secretName: ""
      caKey: ca.crt
      # Leave both empty if etcd needs no client certificate.
      certKey: tls.crt
      keyKey: tls.key

# Encrypts the Secrets in logical clusters at rest.
encryption:
  # A Secret that contains a file from `allot store new-key`. Empty disables encryption.
  secretName: ""
  key: keys

# Backups of the whole platform, which are encrypted if the store is.
backup:
  # A CronJob's schedule, such as "30 2 * * *". Empty disables the backups.
  schedule: ""
  # A PersistentVolumeClaim in allot-system for the files. Its storage must outlive this cluster.
  claimName: ""
  # The number of files to keep. An old one is deleted only after a new one has been verified.
  keep: 7
  # The age of the last backup at which AllotmentBackupStale fires.
  maxAge: 26h
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 512Mi}

# The Service in front of the logical clusters.
clusters:
  # The URL in issued kubeconfigs. The default works only inside the cluster. Proxies must pass TLS through.
  # With etcd, the Pods must be able to reach it.
  url: https://allot-clusters.allot-system.svc
  service:
    type: ClusterIP
    annotations: {}

# The URL at which users reach this cluster's API server. Without it, `allot login` works only in Pods.
platformURL: ""

# Turning a feature off removes its permissions, and the controllers start without it.
features:
  # CloudProfiles, private profiles and Shoots. Turn it off on a cluster where Gardener serves them.
  catalog: true
  # Projects, groups, Seeds and Shoot placement. They need the catalog.
  projects: true
  # Nested control planes and the `nested` provider.
  controlPlanes: true
  # The `gardener` provider.
  gardener: true
  # The `virtual` provider, whose clusters run Pods. It does nothing until you add a host.
  virtualClusters: true

# Makes this cluster the host `in-cluster`, so that `allot create cluster --pods` works. Users' Pods then share its nodes.
inClusterHost: false
# Settings of that host, as the flags of `allot create host`. Null keeps a setting, and "" or [] removes it.
host:
  # Publishes Ingresses and routes below this domain. The controllers find the IngressClass or the Gateway.
  domain: null
  # What this cluster offers to virtual clusters. Each entry is a value of the flag, such as data/db,for=garden-shop.
  sharedServices: null
  sharedRanges: null
  sharedSecrets: null
  sharedConfigMaps: null
  identities: null
  # The keys of the labels and annotations that users' Pods keep in this cluster.
  passedLabels: null
  passedAnnotations: null
  # The annotations of every published Ingress, as KEY=VALUE.
  forcedAnnotations: null
  # Secrets in the namespace allot-planes, with which the nodes pull the images of users' Pods.
  imagePullSecrets: null
  # Further flags, such as --ingress-class=traefik or --load-balancers=2.
  extraArgs: []

# A web console for all users, with OIDC login. The cluster's API server must accept the issuer's ID tokens.
console:
  enabled: false
  # The URL at which browsers reach it, such as https://allot.example.com. Register URL/auth/callback at the issuer.
  url: ""
  oidc:
    issuerURL: ""
    # The API server must accept this ID as an audience.
    clientID: ""
    # A Secret with the client's secret. A public client needs none.
    clientSecret: {secretName: "", key: client-secret}
    # A ConfigMap with the CAs that verify the issuer. Defaults to the image's CAs.
    ca: {configMapName: "", key: ca.crt}
    # Scopes in addition to openid. Many issuers need `groups` for groups, and `offline_access` to renew tokens.
    scopes: [email]
  # Without the Ingress, route HTTPS traffic for the URL to port 80 of the Service allot-console yourself.
  ingress:
    enabled: true
    className: ""
    annotations: {}
    # A Secret with the certificate. Defaults to that of the ingress controller.
    tlsSecretName: ""
  # Further flags of `allot console`, such as --session-lifetime=8h.
  extraArgs: []
  extraEnv: []
  podAnnotations: {}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}

# /metrics needs the token of a user who may get that path.
metrics:
  # ServiceAccounts that get this permission, such as {namespace: monitoring, name: prometheus-k8s}.
  readers: []
  # A ServiceMonitor for the Prometheus Operator. It sends the token of Prometheus and does not verify the certificate.
  serviceMonitor:
    enabled: false
    labels: {}

# Helm hooks that let administrators delete Allotment's objects after an uninstall. Set this to false unless Helm itself
# installs the chart: kubectl would apply the hooks over the running webhooks, and Argo CD cannot run them.
uninstallHooks: true

# Further flags of `allot controllers`, such as --tenant-max-bytes=1Gi.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 2Gi}

podDisruptionBudget:
  enabled: true
  # With one replica, 0 blocks every drain of its node.
  maxUnavailable: 1

# Set the IDs to null where the cluster assigns them, as OpenShift does.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # By default, the kubelet makes the private keys group-accessible on every mount.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints:
- topologyKey: kubernetes.io/hostname
  maxSkew: 1
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels: {app: allot-controllers}
