apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringkv
  labels:
    app.kubernetes.io/name: ringkv
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ringkv
  serviceName: ringkv-nodes
  replicas: 3
  # Nodes of a new cluster need each other to become ready, so none may wait for the one before.
  podManagementPolicy: Parallel
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringkv
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30 # a node hands its leaderships over within 20 s
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # Never two nodes on one machine while another has fewer, and zones as evenly as possible.
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        labelSelector: &nodes
          matchLabels:
            app.kubernetes.io/name: ringkv
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: *nodes
      containers:
      - name: ringkv
        image: ringkv
        args: [serve]
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: RINGKV_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: RINGKV_ADVERTISE
          value: $(RINGKV_NAME).ringkv-nodes
        # The nodes that form the cluster. Leave both as they are when you add nodes.
        - name: RINGKV_JOIN
          value: ringkv-0.ringkv-nodes:7946,ringkv-1.ringkv-nodes:7946,ringkv-2.ringkv-nodes:7946
        - name: RINGKV_EXPECT
          value: "3"
        - name: RINGKV_SECRET_FILE
          value: /run/secrets/ringkv/cluster.secret
        - name: RINGKV_TLS_NAME
          value: ringkv,ringkv.$(POD_NAMESPACE),ringkv.$(POD_NAMESPACE).svc,ringkv.$(POD_NAMESPACE).svc.cluster.local
        # Go reads no memory limit from the cgroup. Keep this at four fifths of the limit below.
        - name: GOMEMLIMIT
          value: 1600MiB
        ports:
        - name: https
          containerPort: 8080
        - name: peer
          containerPort: 7947
        - name: gossip
          containerPort: 7946
        - name: gossip-udp
          containerPort: 7946
          protocol: UDP
        # The first start waits for the pod's name, and later ones verify the raft log.
        startupProbe:
          httpGet: &alive
            path: /healthz
            port: https
            scheme: HTTPS
          periodSeconds: 2
          failureThreshold: 300
        livenessProbe:
          httpGet: *alive
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet:
            path: /readyz
            port: https
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          requests:
            cpu: 500m
            memory: 1Gi
          limits:
            memory: 2Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: data
          mountPath: /data
        - name: secret
          mountPath: /run/secrets/ringkv
          readOnly: true
      volumes:
      - name: secret
        secret:
          secretName: ringkv
          defaultMode: 0440
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 20Gi
