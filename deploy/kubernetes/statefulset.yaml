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
  # With that policy a rolling update would delete ringkv-2 while ringkv-0 is down, and so take the majority away. docs/kubernetes.md
  # has the loop that replaces the pods safely.
  updateStrategy:
    type: OnDelete
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringkv
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 35 # preStop takes 5 s, and a node hands its leaderships over within 20 s
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # The pods spread evenly over the machines that they may run on, and over zones if possible. With fewer machines than pods they
      # share one; the component own-machines forbids that.
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor
        labelSelector: &nodes
          matchLabels:
            app.kubernetes.io/name: ringkv
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        nodeTaintsPolicy: Honor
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
        # Clients learn this name, so it must resolve in every namespace.
        - name: RINGKV_ADVERTISE
          value: $(RINGKV_NAME).ringkv-nodes.$(POD_NAMESPACE).svc
        # Kubernetes 1.35 and later copy this label from the machine to the pod. Without the label the node has no zone.
        - name: RINGKV_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        # The nodes that form the cluster. Leave both as they are when you add nodes.
        - name: RINGKV_JOIN
          value: ringkv-0.ringkv-nodes:7946,ringkv-1.ringkv-nodes:7946,ringkv-2.ringkv-nodes:7946
        - name: RINGKV_EXPECT
          value: "3"
        - name: RINGKV_SECRET_FILE
          value: /run/secrets/ringkv/cluster.secret
        - name: RINGKV_TLS_NAME
          value: ringkv,ringkv.$(POD_NAMESPACE),ringkv.$(POD_NAMESPACE).svc,ringkv.$(POD_NAMESPACE).svc.cluster.local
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
        # The Service sends requests to a pod for a moment after its deletion. The node serves them before it gets SIGTERM.
        lifecycle:
          preStop:
            sleep:
              seconds: 5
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
        # "ringkv import -" keeps its input here, to check all of it before it writes.
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: tmp
        emptyDir: {}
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
