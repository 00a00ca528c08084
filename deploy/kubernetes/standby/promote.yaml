# The template of the Job that fails over to the standby. kustomization.yaml has the commands. It is a CronJob because "kubectl create job" copies
# only that kind. It never runs by itself, and without a change of MODE it promotes nothing.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: ringkv-promote
  labels:
    app.kubernetes.io/name: ringkv-promote
spec:
  suspend: true
  schedule: "@yearly"
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      # A retry could promote after the operator has given up, and has returned to the source.
      backoffLimit: 0
      # There is no activeDeadlineSeconds: the time for loading grows with the data, and a deadline could end every attempt inside a
      # restore point. REQUESTED_AT keeps a pod that was pending from promoting late.
      template:
        metadata:
          labels:
            app.kubernetes.io/name: ringkv-promote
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
          - name: promote
            image: ringkv
            args: [standby, promote, $(FROM), --dry-run=$(DRY_RUN), $(MODE), --force=$(FORCE), --requested-at=$(REQUESTED_AT)]
            envFrom:
            - secretRef:
                name: ringkv-standby
            env:
            - name: FROM # or --without-archive
              value: $(STANDBY_TARGET)
            - name: MODE # --yes for a failover, because a Job has no terminal
              value: --dry-run
            - name: DRY_RUN # true makes any MODE a dry run
              value: "false"
            - name: REQUESTED_AT # set it to when you create the Job; a pod that starts more than 10 minutes later promotes nothing
              value: now
            - name: FORCE
              value: "false"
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
