{{- if eq (toString .Values.enabled) "false" }}
  {{- fail (printf "enabled=false needs a parent chart that lists this dependency with `condition: %s.enabled`" .Chart.Name) }}
{{- end }}
{{- include "quorate.checkSelector" . }}
{{- $clientSecret := include "quorate.clientSecret" . }}
{{- $peerSecret := include "quorate.peerSecret" . }}
{{- /* The pod template must not depend on replicaCount or the chart version, because any change to it restarts every member. */}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
  {{- with include "quorate.restoreAnnotations" . }}
  annotations:
    {{- . | nindent 4 }}
  {{- end }}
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
        {{- include "quorate.podLabels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "quorate.fullname" . }}
      automountServiceAccountToken: {{ .Values.leaveOnScaleDown }}
      {{- include "quorate.podSettings" . | nindent 6 }}
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      {{- if not (or .Values.topologySpreadConstraints (hasKey $affinity "podAntiAffinity")) }}
        {{- /* The scheduler ignores both default spread constraints on nodes without a zone label. */}}
        {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.selector" . | fromYaml)) }}
        {{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) }}
      {{- end }}
      {{- with $affinity }}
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
      # quoratectl reaches its own member under this name. The wildcard certificate covers it, and unlike the pod's DNS
      # record it is never stale after a restart.
      hostAliases:
        - ip: 127.0.0.1
          hostnames: [localhost.{{ include "quorate.fullname" . }}-headless]
      # Covers the 5 s preStop sleep, up to 22 s to move the clients, and up to 50 s to leave the cluster and stop.
      terminationGracePeriodSeconds: 80
      containers:
        - name: quorate
          {{- include "quorate.containerSettings" . | nindent 10 }}
          args:
            - --peer-service={{ include "quorate.fullname" . }}-headless
            - --bootstrap-size={{ include "quorate.bootstrapSize" . }}
            {{- if .Values.leaveOnScaleDown }}
            - --leave-on-scale-down
            {{- end }}
            {{- if .Values.smallRevisions }}
            - --small-revisions
            {{- end }}
            - --listen-client-urls={{ include "quorate.clientScheme" . }}://0.0.0.0:2379{{ with include "quorate.extraClientPort" . }},https://0.0.0.0:{{ . }}{{ end }}
            - --listen-peer-urls={{ ternary "https" "http" (not (empty $peerSecret)) }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --auto-compaction-retention=24h
            # A subdirectory, because the volume's top directory is owned by root and may contain lost+found.
            - --data-dir=/var/lib/quorate/data
            {{- if $clientSecret }}
            - --cert-file=/etc/quorate/client/tls.crt
            - --key-file=/etc/quorate/client/tls.key
            {{- if .Values.tls.clientCertAuth }}
            - --trusted-ca-file=/etc/quorate/client/ca.crt
            {{- end }}
            {{- end }}
            {{- if $peerSecret }}
            - --peer-cert-file=/etc/quorate/peer/tls.crt
            - --peer-key-file=/etc/quorate/peer/tls.key
            - --peer-trusted-ca-file=/etc/quorate/peer/ca.crt
            {{- end }}
            {{- with include "quorate.peerAllowedCommonNames" . }}
            - {{ print "--peer-cert-allowed-cn=" . | quote }}
            {{- end }}
            {{- if (.Values.auth).rootPasswordSecret }}
            - --initial-root-password-file=/etc/quorate/root/password
            {{- end }}
            {{- with .Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            {{- include "quorate.mergeEnv" (list (include "quorate.memberEnv" .) .Values.extraEnv) | nindent 12 }}
          ports:
            - name: client
              containerPort: 2379
            {{- with include "quorate.extraClientPort" . }}
            - name: client-tls
              containerPort: {{ . }}
            {{- end }}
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
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            {{- include "quorate.mergeLists" (list "mountPath" (include "quorate.memberMounts" . | fromYamlArray) .Values.extraVolumeMounts) | nindent 12 }}
      {{- if or $clientSecret $peerSecret (.Values.auth).rootPasswordSecret .Values.extraVolumes }}
      volumes:
        {{- include "quorate.mergeLists" (list "name" (include "quorate.memberVolumes" . | fromYamlArray) .Values.extraVolumes) | nindent 8 }}
      {{- end }}
  volumeClaimTemplates:
    # The API server adds apiVersion and kind, so Argo CD would report their absence as drift.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "quorate.claimSpec" . | nindent 8 }}
