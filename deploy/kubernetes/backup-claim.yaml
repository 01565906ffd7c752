# Volume for the backups of the Helm chart (backup.claimName). It is not part of a release, so the backups outlive the release.
# The restore job mounts it together with the first member's volume, so one node must be able to attach both.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: quorate-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      # Must hold one backup more than backup.keep.
      storage: 8Gi
