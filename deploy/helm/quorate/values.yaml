# The chart fails for a value that differs from its default and has no effect.

# Number of members: 3 or 5 in production, 1 for testing.
replicaCount: 3
# Number of initial members (--bootstrap-size), at most replicaCount. Never change it after installation.
bootstrapSize: 3
# Members leave the cluster automatically on scale-down. Gives the pods RBAC permission to read their StatefulSet.
leaveOnScaleDown: true
# Revisions of at most 14 digits, which Lua clients such as APISIX need. Set it before installation: revisions never get shorter.
smallRevisions: false
# Name of the StatefulSet, and prefix of all other names (NAME below). Never change it after installation: the volumes are named after it.
fullnameOverride: ""
# The label app.kubernetes.io/name in all selectors. Empty uses "quorate". Each cluster of a release needs its own. Immutable after installation.
selectorName: ""
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

image:
  repository: quorate # prefixed with global.imageRegistry, unless it starts with a registry
  tag: "" # defaults to the chart's appVersion
  digest: "" # sha256:...; instead of a tag
  pullPolicy: IfNotPresent
imagePullSecrets: [] # in addition to global.imagePullSecrets

# Resources of each member. All current keys and values must fit into memory: see docs/operations/sizing.md.
# Do not set a CPU limit, because a throttled leader misses heartbeats.
resources:
  requests: { cpu: 250m, memory: 1Gi }
  limits: { memory: 1Gi }
# Resources of the backup job and of `helm test`. Empty requests 50m CPU and 128Mi, with a limit of 256Mi.
helperResources: {}

# Volume of each member. Kubernetes does not allow an upgrade to change size, storageClass or accessMode.
persistence:
  size: 8Gi
  storageClass: "" # empty uses the default StorageClass; "-" uses none, for volumes that you create yourself
  accessMode: ReadWriteOnce # prefer ReadWriteOncePod if the driver supports it: it keeps two pods off one volume
  whenDeleted: Retain # with Delete, uninstalling the release deletes the data

# The Service that clients connect to.
service:
  type: ClusterIP # NodePort and LoadBalancer need auth.rootPasswordSecret, or client certificates on every client port
  allowUnauthenticated: false # permits these types without either, although anyone who reaches the Service can then erase all data
  annotations: {}

# Names of Secrets with tls.crt, tls.key and ca.crt, as cert-manager creates them. An empty name disables TLS on that port.
tls:
  clientSecret: "" # client port; the certificate must be valid for NAME, NAME.NAMESPACE.svc, *.NAME-headless and *.NAME-headless.NAMESPACE.svc.cluster.local
  clientCertAuth: true # require client certificates signed by ca.crt; set to false if clients use passwords
  # These two enable TLS on a running installation: see docs/operations/kubernetes.md.
  extraClientPort: 0 # a second client port with TLS, in the pods and both Services; 0 disables it
  keepPlaintext: false # port 2379 stays without TLS and without client certificates
  peerSecret: "" # peer port; the certificate must be valid for *.NAME-headless
  # The peer port accepts only certificates with one of these common names (--peer-cert-allowed-cn). Empty accepts any.
  # Set it unless the CA of peerSecret signs only peer certificates: otherwise another server's certificate passes as a member's.
  peerAllowedCommonNames: []
  # Requests a certificate from cert-manager for each port that has no Secret above, as NAME-client-tls and NAME-peer-tls.
  # The peer port always gets its own CA, so that no client certificate is valid there.
  certManager:
    enabled: false
    issuerRef: {} # issuer for the client port, which must provide ca.crt; empty creates a CA and the Issuer NAME-client-ca
    extraDnsNames: [] # more names for the client port, such as that of a load balancer

auth:
  # Secret with the key `password`. A new cluster starts with authentication enabled and this password for root.
  # In an existing cluster, enable authentication first: see docs/operations/kubernetes.md.
  # quoratectl in the pods, the backup job and `helm test` log in with it.
  rootPasswordSecret: ""

# The CronJob NAME-backup saves backups as quorate-TIME.db.
backup:
  claimName: "" # an existing PersistentVolumeClaim that no other release writes to; empty disables backups
  schedule: "0 3 * * *" # in UTC
  keep: 7 # after a successful backup, or if the volume is full, all but this many are deleted
  timeoutMinutes: 60 # a job that takes longer fails, so that it does not block the next one
  alertAfterHours: 26 # with prometheusRule.enabled, alert if no backup has succeeded for this long; must exceed the schedule's interval

restore:
  # A file on the volume backup.claimName. It replaces all data, once, before the members start: see docs/operations/kubernetes.md.
  # Helm must have access to the cluster, so `helm template` and Argo CD cannot use this value.
  file: ""
  # Added to the backup's revision (--bump-revision). It must exceed the number of revisions created since the backup.
  # null continues at a revision derived from the clock.
  bumpRevision: null
  # The restored member serves alone, instead of waiting for a majority of the bootstrapSize initial pods.
  allowMinority: false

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
# Creates PrometheusRules with the alerts of deploy/monitoring, and with an alert for this release's backups, which needs kube-state-metrics.
prometheusRule:
  enabled: false
  backupOnly: false # the alerts of deploy/monitoring cover all scraped clusters, so set this in all releases but one
  labels: {} # labels that your Prometheus selects on
# Pods with a lower ordinal keep the old version. For a staged upgrade, lower this value from replicaCount to 0.
updatePartition: 0

nodeSelector: {}
tolerations: []
affinity: {} # the members prefer separate nodes, unless you set podAntiAffinity or topologySpreadConstraints
topologySpreadConstraints: [] # empty spreads the pods over nodes and zones where possible
priorityClassName: ""
podAnnotations: {} # of the members
commonLabels: {} # of all objects and pods, but not of the claims that the StatefulSet creates
podLabels: {} # of all pods

# These fields override the chart's security contexts, which meet the Pod Security level `restricted` and run as user 65532.
podSecurityContext: {}
securityContext: {}
# Omits runAsUser, runAsGroup and fsGroup. Set it on OpenShift, which assigns them.
platformAssignsIds: false

extraArgs: [] # additional flags (see `quorate --help`); they override the chart's flags
# Variables, volumes and mounts of the members and of the restore job.
# They replace the chart's entries with the same name or mountPath: see docs/operations/kubernetes.md.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
