# Enables TLS on both ports, with the Secrets quorate-clients and quorate-members. See "TLS" in docs/operations/kubernetes.md.
# The CA in quorate-members must sign only peer certificates. With a shared CA, another server's certificate passes as a member's.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: statefulset-patch.yaml
    target: { kind: StatefulSet, name: quorate }
