# Makes this cluster a standby of another one, whose archive is in a bucket at this site: docs/standby.md. Give the secret ringkv the other
# cluster's cluster.secret. Name this directory under components in your kustomization, and create the secret ringkv-standby:
#
#   kubectl create secret generic ringkv-standby \
#     --from-literal=STANDBY_TARGET='s3://bucket/path?endpoint=https://host&region=R' \
#     --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
#
# For an encrypted archive, add --from-file=archive.key, and the component standby-encrypted.
#
# A Job promotes, so the loader need not run. To fail over (docs/failover.md), stop the source's clients, and run:
#
#   kubectl create job promote-1 --from cronjob/ringkv-promote --dry-run=client -o yaml |
#     kubectl set env --local -f - -o yaml MODE=--yes REQUESTED_AT="$(date -u +%FT%TZ)" | kubectl create -f -
#   kubectl logs -f job/promote-1 | tee promote-1.log
#
# promote.yaml has the other variables, and switchover.yaml is for a source that still runs. A failed Job is not retried: create another
# one, with a new name. After the promotion, replace this component by archiver, with its secrets and a new target, and run these commands.
# The CronJobs own the Jobs, so --cascade=orphan keeps their logs:
#
#   kubectl delete deployment/ringkv-standby
#   kubectl delete cronjob/ringkv-promote cronjob/ringkv-switchover --cascade=orphan
#
# "ringkv restore --undo" deletes the standby's keys, so use it only while the source runs. Kubernetes restarts the loader after any
# exit, and it would load an emptied cluster again. So run this first, and wait until its pod is gone:
#
#   kubectl scale deployment ringkv-standby --replicas 0
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- deployment.yaml
- promote.yaml
- switchover.yaml
