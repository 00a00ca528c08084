# Opens the Redis port: rediss://ringkv:6379 leads to any node that is ready, and the password is a token. Name this directory under
# components in your kustomization. docs/redis-reference.md has the commands.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |-
    apiVersion: apps/v1
    kind: StatefulSet
    metadata:
      name: ringkv
    spec:
      template:
        spec:
          containers:
          - name: ringkv
            env:
            - name: RINGKV_REDIS
              value: 0.0.0.0:6379
            ports:
            - name: redis
              containerPort: 6379
- patch: |-
    apiVersion: v1
    kind: Service
    metadata:
      name: ringkv
    spec:
      ports:
      - name: redis
        port: 6379
        targetPort: redis
