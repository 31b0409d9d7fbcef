# kube-router enforces NetworkPolicies. Its router and its Service proxy are off.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: allot-network-policies
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: allotment:network-policies
rules:
- {apiGroups: [""], resources: [endpoints, namespaces, nodes, pods, services], verbs: [get, list, watch]}
- {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
- {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: allotment:network-policies
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "allotment:network-policies"}
subjects:
- {kind: ServiceAccount, name: allot-network-policies, namespace: kube-system}
---
# These scripts adapt how kube-router writes its rules:
# - It learns the address of a new Pod late. A dropped packet is sent again, where a rejected one would fail the Pod's first connection.
# - It accepts every ping before it checks the policies. Without that rule, a ping needs a policy that allows all ports.
# - Its rules for bridges would make the kernel load br_netfilter, which affects the whole machine. The Pod network has no bridge.
# - Without root, a transaction must fit a socket's default buffer, which holds the rules of about 15 Pods.
# - It only logs a failure, so the result is recorded for the readiness probe.
apiVersion: v1
kind: ConfigMap
metadata:
  name: allot-network-policies
  namespace: kube-system
data:
  iptables: |
    #!/bin/sh
    export PATH=/usr/sbin:/usr/bin:/sbin:/bin
    case "$*" in *" echo-request -j ACCEPT"*) exit 0 ;; esac
    exec iptables "$@"
  iptables-restore: |
    #!/bin/sh
    export PATH=/usr/sbin:/usr/bin:/sbin:/bin
    case "$*" in *filter*) ;; *) exec iptables-restore "$@" ;; esac
    sed '/^-A KUBE-POD-FW-/s/-j REJECT.*/-j DROP/; /^-A [^ ]* -m physdev /d; /^-A KUBE-NWPLCY-COMMON .*--icmp-type 8 /d' > /run/desired
    iptables-restore "$@" < /run/desired 2> /dev/null || {
        iptables-save -t filter > /run/current &&
            awk -f /opt/allot/split.awk /run/current /run/desired > /run/steps && iptables-restore --wait --noflush < /run/steps
    } && : > /run/enforced || { rm -f /run/enforced; exit 1; }
  split.awk: |
    # Prints small transactions that turn the current table into the desired one. The old rules apply until the new ones are complete.
    function commit() { print "COMMIT\n*filter"; pending = 0 }
    function emit(line) { if (pending++ >= 150) commit(); print line }
    function append(chain,    lines, count, i) {
        count = split(after[chain], lines, "\n")
        for (i = 1; i < count; i++) emit(lines[i])
    }
    FILENAME == "/run/current" {
        if (/^:/) old[substr($1, 2)] = 0
        if ($1 == "-A") { old[$2]++; before[$2] = before[$2] $0 "\n" }
        next
    }
    /^:/ { new[substr($1, 2)] = 1 }
    $1 == "-A" { after[$2] = after[$2] $0 "\n" }
    $1 == "-I" { chain = $2; sub(/^-I [^ ]+ 1/, "-A " chain); after[chain] = $0 "\n" after[chain] }
    END {
        print "*filter"
        for (chain in new) if (!(chain in old)) emit(":" chain " - [0:0]"); else if (before[chain] != after[chain]) changed[chain] = 1
        for (chain in new) if (!(chain in old)) append(chain)
        for (chain in changed) append(chain)
        commit()
        # The last old rule accepts what the earlier ones have marked, so it goes first.
        for (chain in changed) for (number = old[chain]; number > 0; number--) emit("-D " chain " " number)
        for (chain in old) if (!(chain in new)) emit("-F " chain)
        for (chain in old) if (!(chain in new)) emit("-X " chain)
        print "COMMIT"
    }
  probe: |
    #!/bin/sh
    [ -e /run/enforced ] || { echo "The rules are not applied. The Pod's log has the cause." && exit 1; }
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: allot-network-policies
  namespace: kube-system
spec:
  selector:
    matchLabels: {k8s-app: allot-network-policies}
  template:
    metadata:
      labels: {k8s-app: allot-network-policies}
      # kube-router looks for its programs only when it starts, so a new script must replace the Pods.
      annotations: {controlplane.allotment.dev/ca: "${TRUST_DIGEST}", controlplane.allotment.dev/scripts: "2"}
    spec:
      serviceAccountName: allot-network-policies
      priorityClassName: system-node-critical
      hostNetwork: true
      tolerations: [{operator: Exists}]
      containers:
      - name: kube-router
        image: ${IMAGE}
        terminationMessagePolicy: FallbackToLogsOnError
        args:
        - --run-firewall=true
        - --run-router=false
        - --run-service-proxy=false
        - --enable-cni=false
        - --service-cluster-ip-range=${SERVICE_CIDR}
        env:
        - {name: PATH, value: "/opt/allot:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
        - name: NODE_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        - {name: KUBERNETES_SERVICE_HOST, value: "${API_ADDRESS}"}
        - {name: KUBERNETES_SERVICE_PORT, value: "${API_PORT}"}
        readinessProbe:
          exec: {command: [/opt/allot/probe]}
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 1
        resources:
          requests: {cpu: 10m, memory: 32Mi}
        securityContext: {privileged: true, runAsUser: 0}
        volumeMounts:
        - {name: lock, mountPath: /run/xtables.lock}
        - {name: scripts, mountPath: /opt/allot}
      volumes:
      - name: scripts
        configMap: {name: allot-network-policies, defaultMode: 493}
      - name: lock
        hostPath: {path: /run/xtables.lock, type: FileOrCreate}
