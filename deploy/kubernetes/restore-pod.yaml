# Helper pod, not part of the installation. It mounts the first member's volume while the StatefulSet is scaled to 0.
# See "Restore a local file" in docs/operations/kubernetes.md.
apiVersion: v1
kind: Pod
metadata:
  name: quorate-restore
  labels:
    # The NetworkPolicy admits these labels to the peer port.
    app.kubernetes.io/name: quorate
    app.kubernetes.io/instance: quorate
    app.kubernetes.io/component: restore
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: restore
      image: quorate:0.12.0
      # Process 1 ignores SIGTERM unless it has a handler.
      command: [sh, -c, 'trap "exit 0" TERM; sleep infinity & wait']
      env:
        - name: QUORATE_NAME
          value: quorate-0
        - name: QUORATE_PEER_SERVICE
          value: quorate-headless
        # As in the StatefulSet. The restored member waits for a majority of this many pods.
        - name: QUORATE_BOOTSTRAP_SIZE
          value: "3"
        # Also right for members that use TLS.
        - name: QUORATE_LISTEN_PEER_URLS
          value: http://0.0.0.0:2380
        - name: QUORATE_DATA_DIR
          value: /var/lib/quorate/data
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: data
          mountPath: /var/lib/quorate
  volumes:
    - name: data
      persistentVolumeClaim:
        claimName: data-quorate-0
