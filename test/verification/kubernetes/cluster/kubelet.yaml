apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
oomScoreAdj: 0
maxOpenFiles: 10000
failSwapOn: false
makeIPTablesUtilChains: false
clusterDNS: [192.168.77.1]
clusterDomain: cluster.local
resolvConf: ""
authentication:
  x509: { clientCAFile: /run/cluster/ca.crt }
volumePluginDir: /run/cluster/plugins
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 100Mi }
