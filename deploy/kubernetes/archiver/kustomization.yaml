# Keeps a continuous backup in a bucket, best one at another site: docs/archive.md. Name this directory under components in your
# kustomization, and create two secrets. The token can read all data through a backup, but cannot change it.
#
#   kubectl exec ringkv-0 -- /ringkv token create archiver --backup > archive.token
#   kubectl exec ringkv-0 -- /ringkv ca > ca.pem
#   kubectl create secret generic ringkv-archive-token --from-file=archive.token --from-file=ca.pem
#   kubectl create secret generic ringkv-archive \
#     --from-literal=ARCHIVE_TARGET='s3://bucket/path?endpoint=https://host&region=R' \
#     --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#
# To encrypt the archive, add --from-file=archive.key to the last command, and patch --key-file=/run/secrets/archive/archive.key into the
# args.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- deployment.yaml
