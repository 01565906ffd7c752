# Enables TLS on both ports, with the Secrets quorate-clients and quorate-members. See "TLS" in docs/operations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: statefulset-patch.yaml
    target: { kind: StatefulSet, name: quorate }
