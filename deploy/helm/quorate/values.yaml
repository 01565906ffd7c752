# Number of members: 3 or 5 in production, 1 for testing.
replicaCount: 3
# Number of initial members (--bootstrap-size), at most replicaCount. Never change it after installation.
foundingSize: 3
# Members leave the cluster automatically on scale-down. Gives the pods RBAC permission to read their StatefulSet.
leaveOnScaleDown: true

image:
  repository: quorate
  tag: "" # defaults to the chart's appVersion
  digest: "" # sha256:...; overrides the tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Resources of each member. All current keys and values must fit into memory: see docs/operations/sizing.md.
# Do not set a CPU limit, because a throttled leader misses heartbeats.
resources:
  requests: { cpu: 250m, memory: 1Gi }
  limits: { memory: 1Gi }

# Volume of each member. Kubernetes does not allow an upgrade to change size, storageClass or accessMode.
persistence:
  size: 8Gi
  storageClass: "" # empty uses the default StorageClass
  accessMode: ReadWriteOnce # prefer ReadWriteOncePod if the driver supports it: it keeps two pods off one volume
  whenDeleted: Retain # with Delete, uninstalling the release deletes the data

# The Service that clients connect to.
service:
  type: ClusterIP
  annotations: {}

# Names of Secrets with tls.crt, tls.key and ca.crt, as cert-manager creates them. An empty name disables TLS on that port.
tls:
  clientSecret: "" # client port; the certificate must be valid for the Service name and *.NAME-headless
  clientCertAuth: true # require client certificates signed by ca.crt; set to false if clients use passwords
  peerSecret: "" # peer port; the certificate must be valid for *.NAME-headless

networkPolicy:
  enabled: true
  clients: [] # sources that may reach the client port, as in a NetworkPolicy's `from`; empty allows all

podDisruptionBudget:
  enabled: true
livenessProbe:
  enabled: true
# Creates a ServiceMonitor for the Prometheus Operator. See docs/operations/monitoring.md.
serviceMonitor:
  enabled: false
  labels: {} # labels that your Prometheus selects on
# Creates a PrometheusRule with the alerts of deploy/monitoring. The rules cover all scraped clusters, so enable them in one release only.
prometheusRule:
  enabled: false
  labels: {} # labels that your Prometheus selects on
# Pods with a lower ordinal keep the old version. For a staged upgrade, lower this value from replicaCount to 0.
updatePartition: 0

nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: [] # empty spreads the pods over nodes and zones where possible
priorityClassName: ""
podAnnotations: {}

extraArgs: [] # additional flags (see `quorate --help`); they override the chart's flags
extraEnv: []
