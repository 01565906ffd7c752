# Helper pod, not part of the installation. It mounts the first member's volume while the StatefulSet is scaled to 0.
# See "Restore a backup" in docs/operations/kubernetes.md.
apiVersion: v1
kind: Pod
metadata:
  name: quorate-restore
  labels:
    app.kubernetes.io/name: quorate-restore
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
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
      image: quorate:0.2.0
      command: [sleep, infinity]
      env:
        - name: QUORATE_NAME
          value: quorate-0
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
