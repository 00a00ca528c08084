# Alerts for ringkv: the problems that the dashboard and "ringkv status" show, in the same words. The runbook of each says what it
# means for clients, and what to do. What is an outage there is critical here.
#
# Every cluster needs a job of its own, with "ringkv" in its name: see prometheus.yml.
groups:
  - name: ringkv
    rules:
      - alert: RingkvNoNodeAnswers
        expr: max by (job) (up{job=~".*ringkv.*"}) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: No node of {{ $labels.job }} answers.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#no-node-answers

      - alert: RingkvNoQuorum
        expr: |
          min by (job) (ringkv_partitions_without_leader) > 0
            and on (job) max by (job) (ringkv_partitions_without_quorum) > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $value }} of {{ range printf "max(ringkv_cluster_partitions{job=%q})" $labels.job | query }}{{ . | value }}{{ end }}
            partitions {{ if eq $value 1.0 }}is{{ else }}are{{ end }} unavailable because
            {{ $down := printf "sort_desc(max by (member) (ringkv_member_up{job=%q}) == 0)" $labels.job | query | sortByLabel "member" -}}
            {{ range $i, $n := $down }}{{ if $i }}{{ if eq (len (slice $down $i)) 1 }} and {{ else }}, {{ end }}{{ end }}{{ $n | label "member" }}{{ end }}
            {{- if not $down }}nodes with replicas were replaced{{ else if eq (len $down) 1 }} is down{{ else }} are down{{ end }}.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#partitions-without-a-majority

      # A node that is cut off says so too, so all nodes must agree.
      - alert: RingkvNoMetadataQuorum
        expr: min by (job) (ringkv_metadata_without_quorum) > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: The metadata group has no majority.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#the-metadata-group-has-no-majority

      - alert: RingkvNoLeader
        expr: |
          min by (job) (ringkv_partitions_without_leader) > 0
            unless on (job) max by (job) (ringkv_partitions_without_quorum) > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $value }} of {{ range printf "max(ringkv_cluster_partitions{job=%q})" $labels.job | query }}{{ . | value }}{{ end }}
            partitions {{ if eq $value 1.0 }}has{{ else }}have{{ end }} no leader right now.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#partitions-without-a-leader

      - alert: RingkvRestoring
        expr: max by (job) (ringkv_restoring) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A backup is being restored.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-restore-is-not-complete

      - alert: RingkvSuspended
        expr: max by (job) (ringkv_suspended) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The cluster is suspended.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#the-cluster-is-suspended

      - alert: RingkvNodeDown
        expr: max by (job, member) (ringkv_member_up) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.member }} is down.
            {{- range printf "min(ringkv_partitions_without_leader{job=%q}) == 0 unless max(ringkv_damaged_replicas{job=%q}) > 0" $labels.job $labels.job | query }} All keys are available and no data is lost.{{ end }}
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-node-is-down

      # Other nodes reach it, but Prometheus gets no metrics. The name is that of the last day's metrics from this address.
      - alert: RingkvNodeSilent
        expr: |
          max by (job, instance, member) (last_over_time(ringkv_build_info{member!=""}[1d]))
            and on (job, instance) up == 0
            and on (job, member) max by (job, member) (ringkv_member_up) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} does not answer in time."
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-node-does-not-answer

      - alert: RingkvNoConnection
        expr: ringkv_members_unreached > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reach a node that runs."
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#two-nodes-cannot-reach-each-other

      - alert: RingkvFewReplicas
        expr: |
          sum by (job) (ringkv_partitions_with_missing_replicas) > 0
            unless on (job) max by (job, member) (ringkv_member_up) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $value }} {{ if eq $value 1.0 }}partition has{{ else }}partitions have{{ end }} fewer than
            {{ range printf "max(ringkv_cluster_replicas{job=%q})" $labels.job | query }}{{ . | value }}{{ end }} replicas.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#missing-replicas

      # While a node is down, its groups depend on the other zones. RingkvNodeDown reports that.
      - alert: RingkvVitalZone
        expr: |
          sum by (job) (ringkv_groups_with_vital_zone) > 0
            unless on (job) max by (job, member) (ringkv_member_up) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $value }} raft {{ if eq $value 1.0 }}group depends{{ else }}groups depend{{ end }} on one zone. "ringkv status" says why.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#groups-depend-on-one-zone

      - alert: RingkvMissingZone
        expr: max by (job) (ringkv_members_without_zone) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} {{ if eq $value 1.0 }}node has{{ else }}nodes have{{ end }} no zone, but other nodes have one."
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-node-has-no-zone

      - alert: RingkvDiskNearlyFull
        expr: |
          (ringkv_disk_free_bytes and on (job, instance) ringkv_disk_fullness > 0)
            * on (job, instance) group_left (member) ringkv_build_info
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            The disk of {{ $labels.member }} is nearly full: {{ $value | humanize | reReplaceAll "([a-zA-Z]?)$" " ${1}B" }} are free.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-disk-fills-up

      - alert: RingkvRefusesPuts
        expr: max by (job) (ringkv_partitions_without_space) > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: >-
            Puts to {{ $value }} of {{ range printf "max(ringkv_cluster_partitions{job=%q})" $labels.job | query }}{{ . | value }}{{ end }}
            partitions are refused, because too few of their nodes have space.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-disk-fills-up

      # The seconds until only the reserve is left, at the pace of the last hour. Less than a thousandth of the space is noise.
      # The alert looks three days ahead, but only two hours for a node without an hour of samples.
      - alert: RingkvDiskFillsUp
        expr: |
          (
            (ringkv_disk_free_bytes - ringkv_disk_reserve_bytes > 0)
              / -(deriv(ringkv_disk_free_bytes[1h]) < 0)
              < (3 * 24 * 3600 + 0 * ringkv_disk_free_bytes offset 1h or 2 * 3600 + 0 * ringkv_disk_free_bytes)
            and ringkv_disk_free_bytes < 0.999 * max_over_time(ringkv_disk_free_bytes[1h])
          ) * on (job, instance) group_left (member) ringkv_build_info
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.member }} will be full in about {{ $value | humanizeDuration }}.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-disk-fills-up

      - alert: RingkvSlowFsync
        expr: |
          (
            histogram_quantile(0.99, rate(ringkv_raftlog_fsync_seconds_bucket[1m])) > 0.1
            and increase(ringkv_raftlog_fsync_seconds_count[1m]) >= 5
          ) * on (job, instance) group_left (member) ringkv_build_info
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} is slow: its fsyncs take up to {{ $value | humanizeDuration }}."
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#slow-fsyncs

      - alert: RingkvCPUThrottled
        expr: |
          (ringkv_cpu_throttled_ratio >= 0.25)
            * on (job, instance) group_left (member) ringkv_build_info
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} is throttled by its CPU quota."
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-cpu-quota-throttles-a-node

      # A node that loses packets seems to be down now and then, and is left out of the metric meanwhile.
      - alert: RingkvNodeSick
        expr: max by (job, member, cause) (max_over_time(ringkv_member_sick[30s])) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.member }} is degraded by
            {{ if eq $labels.cause "slow_fsync" }}a slow disk{{ else if eq $labels.cause "lossy_network" }}a lossy network{{ else }}lost elections{{ end }},
            and transfers its leaderships.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-node-is-degraded

      - alert: RingkvRefusedWrites
        expr: |
          (increase(ringkv_refused_writes_total[1m]) > 0)
            * on (job, instance) group_left (member) ringkv_build_info
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.member }} refused {{ $value | printf "%.0f" }} {{ if lt $value 1.5 }}write{{ else }}writes{{ end }} in the last minute.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#refused-writes

      - alert: RingkvRefusedConnections
        expr: |
          (increase(ringkv_http_refused_connections_total[1m]) > 0)
            * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} refused connections to a client."
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#refused-connections

      - alert: RingkvRedisHangUps
        expr: |
          (increase(ringkv_redis_hangups_total[10m]) > 0)
            * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: warning
        annotations:
          summary: A Redis client of {{ $labels.member }} hung up on executed writes.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-redis-client-hung-up

      - alert: RingkvCertificateExpires
        expr: |
          (ringkv_https_certificate_expiry_seconds - time() > 0 < 14 * 24 * 3600)
            * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: warning
        annotations:
          summary: The HTTPS certificate of {{ $labels.member }} expires in {{ $value | humanizeDuration }}.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-certificate-expires

      - alert: RingkvCertificateExpired
        expr: |
          (ringkv_https_certificate_expiry_seconds - time() <= 0)
            * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: critical
        annotations:
          summary: The HTTPS certificate of {{ $labels.member }} has expired.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-certificate-expires

      # A node whose metadata are behind has an older report, so the lowest lag counts.
      - alert: RingkvArchiveBehind
        expr: min by (job, archive) (ringkv_archive_lag_seconds) > max by (job, archive) (ringkv_archive_max_lag_seconds)
        labels:
          severity: warning
        annotations:
          summary: The archive {{ $labels.archive }} is {{ $value | humanizeDuration }} behind.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-archive-is-behind

      # Most nodes decide, since one whose metadata are behind has an older report.
      - alert: RingkvArchiveFailing
        expr: avg by (job, archive) (ringkv_archive_failing) >= 0.5
        labels:
          severity: warning
        annotations:
          summary: The archive {{ $labels.archive }} keeps failing. "ringkv status" says why.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-archive-keeps-failing

      # As for archives, the lowest lag counts, and most nodes decide.
      - alert: RingkvConsumerGroupBehind
        expr: min by (job, group) (ringkv_consumer_group_lag_seconds) > max by (job, group) (ringkv_consumer_group_max_lag_seconds)
        labels:
          severity: warning
        annotations:
          summary: The consumer group {{ $labels.group }} is {{ $value | humanizeDuration }} behind.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-consumer-group-is-behind

      - alert: RingkvConsumerGroupStopped
        expr: avg by (job, group) (ringkv_consumer_group_stopped_journals > bool 0) >= 0.5
        labels:
          severity: warning
        annotations:
          summary: The consumer group {{ $labels.group }} has stopped journals.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-consumer-group-has-stopped-journals

      # The lag is infinite until the first restore point is loaded.
      - alert: RingkvStandbyBehind
        expr: min by (job) (ringkv_standby_lag_seconds and ringkv_standby == 1) > max by (job) (ringkv_standby_max_lag_seconds)
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ if lt $value 1e12 }}The data of the standby is {{ $value | humanizeDuration }} old.
            {{- else }}The standby has no complete restore point yet.{{ end }}
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-behind-or-failing

      - alert: RingkvStandbyFailing
        expr: avg by (job) (ringkv_standby_failing and ringkv_standby == 1) >= 0.5
        labels:
          severity: warning
        annotations:
          summary: The standby keeps failing. "ringkv status" says why.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-behind-or-failing

      # A cluster cannot know that it should be a standby, so its job says that, with "standby" in its name. Rename the job after a promotion.
      - alert: RingkvStandbyMissing
        expr: max by (job) (ringkv_standby{job=~".*standby.*"}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster of {{ $labels.job }} is no standby.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-missing

      - alert: RingkvJobFailing
        expr: |
          (ringkv_job_failing_seconds > 0)
            * on (job, instance) group_left (member) ringkv_build_info
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The background job {{ $labels.name }} keeps failing on {{ $labels.member }} ({{ $labels.cause }}).
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-background-job-keeps-failing

      - alert: RingkvMixedVersions
        expr: count by (job) (count by (job, version) (ringkv_build_info)) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $others := printf "ringkv_build_info{job=%q} unless on (version) topk(1, count by (version) (ringkv_build_info{job=%q}))" $labels.job $labels.job | query | sortByLabel "member" -}}
            {{ range $i, $n := $others }}{{ if $i }}{{ if eq (len (slice $others $i)) 1 }} and {{ else }}, {{ end }}{{ end }}{{ $n | label "member" }}{{ end }}
            {{ if eq (len $others) 1 }}runs{{ else }}run{{ end }} another version of ringkv than the other nodes.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#mixed-versions

      - alert: RingkvUnequalReplicas
        expr: count by (job) (max by (job, partition) (ringkv_replicas_unequal) > 0)
        labels:
          severity: warning
        annotations:
          summary: The replicas of {{ $value }} {{ if eq $value 1.0 }}partition{{ else }}partitions{{ end }} are not equal.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#unequal-replicas

      # A difference that is repaired within seconds shows only here, perhaps before the first scrape after a start.
      - alert: RingkvReplacedReplicas
        expr: |
          (
            increase(ringkv_replicas_replaced_total[1h]) > 0
            or (ringkv_replicas_replaced_total > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
          ) * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.member }} has replaced {{ $value | printf "%.0f" }} {{ if lt $value 1.5 }}replica{{ else }}replicas{{ end }}
            that differed from the others.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#unequal-replicas

      - alert: RingkvDamagedReplicas
        expr: |
          (ringkv_damaged_replicas > 0)
            * on (job, instance) group_left (member) ringkv_build_info
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.member }} has damaged {{ $value }} {{ if eq $value 1.0 }}replica{{ else }}replicas{{ end }}.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#damaged-replicas
