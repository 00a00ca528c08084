# Gives the key of an encrypted archive to the loader and to the Jobs. Name this directory after standby under components, and add
# --from-file=archive.key to the secret ringkv-standby.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Deployment, name: ringkv-standby}
  patch: |
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --key-file=/run/secrets/archive/archive.key
- target: {kind: CronJob, name: "ringkv-(promote|switchover)"}
  patch: |
    - op: add
      path: /spec/jobTemplate/spec/template/spec/containers/0/args/-
      value: --key-file=/run/secrets/archive/archive.key
