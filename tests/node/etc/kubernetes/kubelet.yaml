apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication:
  x509: {clientCAFile: /etc/kubernetes/pki/ca.crt}
authorization: {mode: AlwaysAllow}
clusterDomain: cluster.local
clusterDNS: [10.244.0.1]
resolvConf: /etc/kubernetes/resolv.conf
# Accept the machine as it is.
failSwapOn: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
volumePluginDir: /var/lib/flex
# A nearly full disk must not evict Pods or remove images, which cannot be pulled again.
evictionHard: {memory.available: 50Mi}
imageGCHighThresholdPercent: 100
# A new etcd member exits until its DNS name exists. The default backoff would wait 10 s or more each time.
featureGates: {KubeletCrashLoopBackOffMax: true}
crashLoopBackOff: {maxContainerRestartPeriod: 2s}
