apiVersion: apps/v1
kind: Deployment
metadata:
  name: ringkv-standby
  labels:
    app.kubernetes.io/name: ringkv-standby
spec:
  # During an update two pods run briefly, which does no harm.
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ringkv-standby
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringkv-standby
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      # It has no probes: the cluster's health tells when the standby is behind, and the alert RingkvStandbyMissing if it never began.
      - name: standby
        image: ringkv
        args: [standby, run, $(STANDBY_TARGET)]
        envFrom:
        - secretRef:
            name: ringkv-standby
        env:
        - name: RINGKV_NODES
          value: ringkv-0.ringkv-nodes:8080,ringkv-1.ringkv-nodes:8080,ringkv-2.ringkv-nodes:8080
        - name: RINGKV_SECRET_FILE
          value: /run/secrets/ringkv/cluster.secret
        # The first load and a gap in the archive need more memory with more keys: docs/limitations.md#restoring-an-archive-needs-memory
        resources:
          requests:
            cpu: 50m
            memory: 128Mi
          limits:
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: secret
          mountPath: /run/secrets/ringkv
          readOnly: true
        - name: archive
          mountPath: /run/secrets/archive
          readOnly: true
      volumes:
      - name: secret
        secret:
          secretName: ringkv
          defaultMode: 0440
      - name: archive
        secret:
          secretName: ringkv-standby
          defaultMode: 0440
