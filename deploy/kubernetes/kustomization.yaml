# kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - service-account.yaml
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
  - network-policy.yaml
# Set newName and newTag to the image in your registry, here or in an overlay.
images:
  - name: quorate
    newTag: 0.12.0
