# The template of the Job that switches over to the standby: docs/standby-reference.md has the commands. Like promote.yaml, it never runs by
# itself. Without SOURCE it does nothing.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: ringkv-switchover
  labels:
    app.kubernetes.io/name: ringkv-switchover
spec:
  suspend: true
  schedule: "@yearly"
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      # A failed attempt has resumed the source, and a retry would suspend it again while nobody is watching.
      backoffLimit: 0
      # There is no activeDeadlineSeconds: the time for loading grows with the data, and a deadline could end every attempt inside a
      # restore point. REQUESTED_AT keeps a pod that was pending from promoting late.
      template:
        metadata:
          labels:
            app.kubernetes.io/name: ringkv-switchover
        spec:
          restartPolicy: Never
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
          - name: switchover
            image: ringkv
            args: [switchover, $(STANDBY_TARGET), --from=$(SOURCE), --dry-run=$(DRY_RUN), --requested-at=$(REQUESTED_AT)]
            envFrom:
            - secretRef:
                name: ringkv-standby
            env:
            - name: SOURCE # host:port of nodes of the source, separated by commas
              value: ""
            - name: DRY_RUN # true only rehearses
              value: "false"
            - name: REQUESTED_AT # set it to when you create the Job; a pod that starts more than 10 minutes later promotes nothing
              value: now
            - name: RINGKV_NODES
              value: ringkv-0.ringkv-nodes:8080,ringkv-1.ringkv-nodes:8080,ringkv-2.ringkv-nodes:8080
            - name: RINGKV_SECRET_FILE
              value: /run/secrets/ringkv/cluster.secret
            # It loads the remaining steps, so it needs the memory of deployment.yaml.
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
