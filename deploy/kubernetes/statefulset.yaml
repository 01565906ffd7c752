# The pod template does not depend on the number of replicas, so scaling restarts no pod.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/component: member
spec:
  replicas: 3
  serviceName: quorate-headless
  # OrderedReady would deadlock: the first pod cannot become ready without a quorum.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/instance: quorate
      app.kubernetes.io/component: member
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: 0
  # With whenScaled: Delete, scaling to 0 by mistake would delete all data.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
        app.kubernetes.io/instance: quorate
        app.kubernetes.io/component: member
    spec:
      serviceAccountName: quorate
      automountServiceAccountToken: true
      enableServiceLinks: false
      # quoratectl reaches its own member under this name. The wildcard certificate covers it, and unlike the pod's DNS
      # record it is never stale after a restart.
      hostAliases:
        - ip: 127.0.0.1
          hostnames: [localhost.quorate-headless]
      # Covers the 5 s preStop sleep, up to 22 s to move the clients, and up to 50 s to leave the cluster and stop.
      terminationGracePeriodSeconds: 80
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # The default policy would change the ownership of every file in the volume at each start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # The scheduler ignores both spread constraints below on nodes without a zone label.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: quorate
                    app.kubernetes.io/instance: quorate
                    app.kubernetes.io/component: member
      # Soft constraints, so that three members can still start on a single node.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quorate
              app.kubernetes.io/instance: quorate
              app.kubernetes.io/component: member
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quorate
              app.kubernetes.io/instance: quorate
              app.kubernetes.io/component: member
      containers:
        - name: quorate
          image: quorate
          imagePullPolicy: IfNotPresent
          args:
            - --peer-service=quorate-headless
            # Number of initial members. Do not change it when you scale.
            - --bootstrap-size=3
            - --leave-on-scale-down
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --auto-compaction-retention=24h
            # A subdirectory, because the volume's top directory is owned by root and may contain lost+found.
            - --data-dir=/var/lib/quorate/data
          env:
            - name: QUORATE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # Settings of quoratectl, for `kubectl exec`.
            - name: QUORATE_ENDPOINTS
              value: http://localhost.quorate-headless:2379
            - name: QUORATE_ADVERTISE_CLIENT_DOMAIN
              value: $(POD_NAMESPACE).svc.cluster.local
            # Overlays patch the variables by position, so a new one goes last.
            - name: POD_NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          # Allows 15 minutes to load the data. The period is short because readiness probes start only after this probe succeeds.
          startupProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 2
            failureThreshold: 450
          # Restarts only a hung process. Quorum loss does not fail this probe, because restarts would prevent recovery.
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # Tolerates two failures in a row, so that a leader election does not remove all members from the Service.
          # Ignores a CORRUPT alarm, which would remove all members at once although they still serve reads and renew leases.
          readinessProbe:
            httpGet:
              path: /readyz?exclude=data_corruption
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 3
          # Keeps the member serving until Kubernetes has removed the pod from the Service's endpoints.
          lifecycle:
            preStop:
              sleep:
                seconds: 5
          # No CPU limit, because a throttled leader misses heartbeats.
          resources:
            requests:
              cpu: 250m
              memory: 1Gi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/quorate
  volumeClaimTemplates:
    # The API server adds apiVersion and kind, so Argo CD would report their absence as drift.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 8Gi
