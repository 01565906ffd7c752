{{- /* `helm upgrade --reuse-values` may pass the values of an older chart that had no tls key. */}}
{{- $tls := .Values.tls | default dict }}
{{- /* The pod template must not depend on replicaCount or the chart version, because any change to it restarts every member. */}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ include "quorate.fullname" . }}-headless
  # OrderedReady would deadlock: the first pod cannot become ready without a quorum.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: {{ .Values.updatePartition }}
  # With whenScaled: Delete, scaling to 0 by mistake would delete all data.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.persistence.whenDeleted }}
    whenScaled: Retain
  template:
    metadata:
      labels:
        {{- include "quorate.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "quorate.fullname" . }}
      automountServiceAccountToken: {{ .Values.leaveOnScaleDown }}
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "quorate.selector" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      # Covers the 5 s preStop sleep and the up to 50 s that a member needs to leave the cluster.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # The default policy would change the ownership of every file in the volume at each start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: quorate
          image: {{ include "quorate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - --peer-service={{ include "quorate.fullname" . }}-headless
            - --bootstrap-size={{ .Values.foundingSize }}
            {{- if .Values.leaveOnScaleDown }}
            - --leave-on-scale-down
            {{- end }}
            - --listen-client-urls={{ ternary "https" "http" (not (empty $tls.clientSecret)) }}://0.0.0.0:2379
            - --listen-peer-urls={{ ternary "https" "http" (not (empty $tls.peerSecret)) }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --auto-compaction-retention=24h
            # A subdirectory, because the volume's top directory is owned by root and may contain lost+found.
            - --data-dir=/var/lib/quorate/data
            {{- if $tls.clientSecret }}
            - --cert-file=/etc/quorate/client/tls.crt
            - --key-file=/etc/quorate/client/tls.key
            {{- if $tls.clientCertAuth }}
            - --trusted-ca-file=/etc/quorate/client/ca.crt
            {{- end }}
            {{- end }}
            {{- if $tls.peerSecret }}
            - --peer-cert-file=/etc/quorate/peer/tls.crt
            - --peer-key-file=/etc/quorate/peer/tls.key
            - --peer-trusted-ca-file=/etc/quorate/peer/ca.crt
            {{- end }}
            {{- with .Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: QUORATE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
          {{- if .Values.livenessProbe.enabled }}
          # Restarts only a hung process. Quorum loss does not fail this probe, because restarts would prevent recovery.
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          {{- end }}
          # Tolerates two failures in a row, so that a leader election does not remove all members from the Service.
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 3
          # Keeps the member serving until Kubernetes has removed the pod from the Service's endpoints.
          lifecycle:
            preStop:
              sleep:
                seconds: 5
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/quorate
            {{- if $tls.clientSecret }}
            - name: client-certificate
              mountPath: /etc/quorate/client
              readOnly: true
            {{- end }}
            {{- if $tls.peerSecret }}
            - name: peer-certificate
              mountPath: /etc/quorate/peer
              readOnly: true
            {{- end }}
      {{- if or $tls.clientSecret $tls.peerSecret }}
      volumes:
        {{- with $tls.clientSecret }}
        - name: client-certificate
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with $tls.peerSecret }}
        - name: peer-certificate
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - {{ .Values.persistence.accessMode }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
