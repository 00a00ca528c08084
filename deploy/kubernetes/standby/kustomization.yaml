# Makes this cluster a standby of another one, whose archive is in a bucket at this site: docs/standby.md. Give the secret ringkv the other
# cluster's cluster.secret. Name this directory under components in your kustomization, and create the secret ringkv-standby:
#
#   kubectl create secret generic ringkv-standby \
#     --from-literal=STANDBY_TARGET='s3://bucket/path?endpoint=https://host&region=R' \
#     --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#
# For an encrypted archive, add --from-file=archive.key, and patch --key-file=/run/secrets/archive/archive.key into the args.
#
# To fail over, run the first command, and repeat it if it is interrupted. Then replace this component by archiver, with a new target.
#
#   kubectl exec -it deployment/ringkv-standby -- /ringkv standby promote 's3://bucket/path?endpoint=https://host&region=R'
#   kubectl delete deployment ringkv-standby
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- deployment.yaml
