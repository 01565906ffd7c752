# How many members run: 3 or 5; 1 for a try.
replicaCount: 3
# How many members found the cluster, at most replicaCount. Never change it after the installation.
foundingSize: 3
# Members leave the cluster when the StatefulSet gets smaller. Each may read this one object to find that out.
leaveOnScaleDown: true

image:
  repository: quorate
  tag: "" # the chart's appVersion
  digest: "" # sha256:..., wins over the tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Of each member. The current keys and values are in memory. A limit for the CPU would make leaders miss heartbeats.
resources:
  requests: { cpu: 250m, memory: 1Gi }
  limits: { memory: 1Gi }

# Kubernetes lets no upgrade change the first three.
persistence:
  size: 8Gi
  storageClass: "" # the cluster's default
  accessMode: ReadWriteOnce # ReadWriteOncePod where the driver has it: never two pods on one disk
  whenDeleted: Retain # Delete: the data goes with the release

# Of the Service for clients.
service:
  type: ClusterIP
  annotations: {}

# Secrets with tls.crt, tls.key and ca.crt, as cert-manager makes them. Empty: plain text.
tls:
  clientSecret: "" # for clients, at the name of the Service
  clientCertAuth: true # each client must show a certificate of ca.crt; false: TLS for passwords
  peerSecret: "" # for members, at *.NAME-headless

networkPolicy:
  enabled: true
  clients: [] # who may connect, as in a NetworkPolicy's `from`; empty: everybody

podDisruptionBudget:
  enabled: true
livenessProbe:
  enabled: true
# For the Prometheus operator: it scrapes the members. See docs/operations/monitoring.md.
serviceMonitor:
  enabled: false
  labels: {} # those by which your Prometheus chooses
# For the Prometheus operator: the alerts of deploy/monitoring. They cover all clusters that it scrapes: one installation with them is enough.
prometheusRule:
  enabled: false
  labels: {} # those by which your Prometheus chooses
# Pods with a lower number keep the old version. Go down from replicaCount to 0 to update in steps.
updatePartition: 0

nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: [] # empty: spread over nodes and zones where possible
priorityClassName: ""
podAnnotations: {}

extraArgs: [] # flags of `quorate --help`; they win over those of the chart
extraEnv: []
