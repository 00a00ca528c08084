apiVersion: apps/v1
kind: Deployment
metadata:
  name: ringkv-archiver
  labels:
    app.kubernetes.io/name: ringkv-archiver
spec:
  # During an update two archivers run for a moment, which does no harm.
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: ringkv-archiver
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringkv-archiver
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
      # It has no probes: the cluster's health tells when the archive is behind.
      - name: archiver
        image: ringkv
        args: [archive, run, $(ARCHIVE_TARGET)]
        envFrom:
        - secretRef:
            name: ringkv-archive
        env:
        - name: RINGKV_NODES
          value: ringkv-0.ringkv-nodes:8080,ringkv-1.ringkv-nodes:8080,ringkv-2.ringkv-nodes:8080
        - name: RINGKV_TOKEN_FILE
          value: /run/secrets/token/archive.token
        - name: RINGKV_CA
          value: /run/secrets/token/ca.pem
        # The archiver finds this limit and stays within it. It suffices for a full backup of 3 TiB.
        resources:
          requests:
            cpu: 50m
            memory: 128Mi
          limits:
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: token
          mountPath: /run/secrets/token
          readOnly: true
        - name: archive
          mountPath: /run/secrets/archive
          readOnly: true
      volumes:
      # While this secret is missing, a new pod does not start, so an update leaves the running archiver in place.
      - name: token
        secret:
          secretName: ringkv-archive-token
          defaultMode: 0440
      - name: archive
        secret:
          secretName: ringkv-archive
          defaultMode: 0440
