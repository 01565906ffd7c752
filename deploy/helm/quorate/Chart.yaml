apiVersion: v2
name: quorate
description: Coordination service for Node.js that speaks etcd's v3 API
type: application
version: 0.12.0
appVersion: 0.12.0
# The preStop sleep action, which needs no shell in the image, requires Kubernetes 1.30.
kubeVersion: ">=1.30.0-0"
