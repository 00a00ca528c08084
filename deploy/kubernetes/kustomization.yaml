# Three nodes of ringkv, for Kubernetes 1.30 and later. They need a secret called ringkv:
#
#   ringkv secret cluster.secret
#   kubectl create secret generic ringkv --from-file=cluster.secret
#   kubectl apply -k deploy/kubernetes
#
# Set namespace, image, size and resources in a kustomization of your own that names this directory under resources. docs/kubernetes.md
# says how to add, remove and upgrade nodes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- services.yaml
- statefulset.yaml
- disruption.yaml
