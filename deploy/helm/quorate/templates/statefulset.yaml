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
          {{- include "quorate.memberSettings" . | nindent 10 }}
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
