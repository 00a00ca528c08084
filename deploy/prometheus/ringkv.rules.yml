# Alerts for ringkv: the problems that the dashboard and "ringkv status" show, in the same words. What is an outage there is
# critical here. The description of each is its first step, which is safe to follow.
#
# docs/troubleshooting.md has the further steps. The project has no public address, so each runbook_url only names its section. To make the
# links work, replace https://github.com/ringkv/ringkv/blob/main by the address of your copy.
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
          description: >-
            Request /healthz of a node from another machine. If it responds, fix Prometheus or its token. Otherwise start the nodes with
            their own data directories.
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
          description: >-
            Start the nodes that "ringkv status" names, with their own data directories. Do not remove them or empty their directories,
            because the newest writes may exist only there.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#partitions-without-a-majority

      # A node that is cut off says so too, so all nodes must agree.
      - alert: RingkvNoMetadataQuorum
        expr: min by (job) (ringkv_metadata_without_quorum) > 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: The metadata group has no majority.
          description: Start the voters that "ringkv status" names, with their own data directories. Do not restart other nodes meanwhile.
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
          description: Run "ringkv status". Check that all nodes reach each other at their peer ports, and look for a node that hangs.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#partitions-without-a-leader

      - alert: RingkvRestoring
        expr: max by (job) (ringkv_restoring) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A backup is being restored.
          description: Wait until "ringkv restore" ends. If it was interrupted, run it again with the same backup.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-restore-is-not-complete

      - alert: RingkvSuspended
        expr: max by (job) (ringkv_suspended) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The cluster is suspended.
          description: >-
            Run "ringkv status" at each standby. If one was promoted, stop this cluster. Only if no standby has taken over, finish the
            switchover with "ringkv switchover".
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
          description: Read the end of the node's log, and start it with its own data directory. Do not stop another node meanwhile.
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
          description: Check the node's load, disk and log, and that Prometheus reaches its HTTP port with a valid token.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-node-does-not-answer

      - alert: RingkvNoConnection
        expr: ringkv_members_unreached > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reach a node that runs."
          description: Run "ringkv status", which names the two nodes, and check the network between their peer ports.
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
          description: Run "ringkv status". It shows whether replicas are being copied, or where a node must be added.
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
          description: Run "ringkv status", which names the zone, the cause and the remedy. Stop no node of that zone meanwhile.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#groups-depend-on-one-zone

      - alert: RingkvMissingZone
        expr: max by (job) (ringkv_members_without_zone) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} {{ if eq $value 1.0 }}node has{{ else }}nodes have{{ end }} no zone, but other nodes have one."
          description: Run "ringkv status", which names the nodes. If all other nodes run, restart them with --zone, one at a time.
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
          description: >-
            Enlarge the disk, or move files of other programs off it. Do not delete files in the data directory. "ringkv status" says
            whether another node would help.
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
          description: >-
            Run "ringkv status", which names the nodes that lack space, and enlarge their disks. Do not delete files in their data
            directories.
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
          description: >-
            Run "ringkv du" to see which keys take the space, and look for files of other programs. Enlarge the disk before it is full.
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
          description: >-
            Find out what else uses the disk, and whether it is failing or throttled. Run "ringkv status". Drain the node only if "ringkv
            status" suggests it.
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
          description: >-
            Raise the node's CPU quota, or lower the load. If that needs a restart, first check with "ringkv status" that all other nodes
            run.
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
          description: >-
            Take the node out of your load balancer, and fix the cause. Run "ringkv status". Drain the node only if "ringkv status" suggests
            it.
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
          description: >-
            Run "ringkv status", and solve any other problem first. If there is none, "ringkv top" names the busiest clients and keys.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#refused-writes

      - alert: RingkvRefusedConnections
        expr: |
          (increase(ringkv_http_refused_connections_total[1m]) > 0)
            * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} refused connections to a client."
          description: Run "ringkv status", which names the client with the most connections, and limit that client's pool.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#refused-connections

      - alert: RingkvRedisHangUps
        expr: |
          (increase(ringkv_redis_hangups_total[10m]) > 0)
            * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: warning
        annotations:
          summary: A Redis client of {{ $labels.member }} hung up on executed writes.
          description: >-
            Run "ringkv status", which names the client. Check that program's data for writes that were applied twice, and turn its retries
            off.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-redis-client-hung-up

      - alert: RingkvCertificateExpires
        expr: |
          (ringkv_https_certificate_expiry_seconds - time() > 0 < 14 * 24 * 3600)
            * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: warning
        annotations:
          summary: The HTTPS certificate of {{ $labels.member }} expires in {{ $value | humanizeDuration }}.
          description: Replace the files of --tls-cert and --tls-key. The node rereads them without a restart.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-certificate-expires

      - alert: RingkvCertificateExpired
        expr: |
          (ringkv_https_certificate_expiry_seconds - time() <= 0)
            * on (job, instance) group_left (member) ringkv_build_info
        labels:
          severity: critical
        annotations:
          summary: The HTTPS certificate of {{ $labels.member }} has expired.
          description: Replace the files of --tls-cert and --tls-key. The node rereads them without a restart.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-certificate-expires

      # A node whose metadata are behind has an older report, so the lowest lag counts.
      - alert: RingkvArchiveBehind
        expr: min by (job, archive) (ringkv_archive_lag_seconds) > max by (job, archive) (ringkv_archive_max_lag_seconds)
        labels:
          severity: warning
        annotations:
          summary: The archive {{ $labels.archive }} is {{ $value | humanizeDuration }} behind.
          description: >-
            Run "ringkv status", which names the target. Check that its "ringkv archive run" is running, and read the log of that command.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-archive-is-behind

      # Most nodes decide, since one whose metadata are behind has an older report.
      - alert: RingkvArchiveFailing
        expr: avg by (job, archive) (ringkv_archive_failing) >= 0.5
        labels:
          severity: warning
        annotations:
          summary: The archive {{ $labels.archive }} keeps failing. "ringkv status" says why.
          description: Fix the error in the log of "ringkv archive run", and start it again if it has exited.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-archive-keeps-failing

      - alert: RingkvVacuumFailed
        expr: avg by (job) (ringkv_vacuum_failed) >= 0.5
        labels:
          severity: warning
        annotations:
          summary: A vacuum has failed or was refused. "ringkv status" says why.
          description: Run "ringkv status", resolve the cause that it names, and run the vacuum again.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-vacuum-has-failed

      # The cluster cannot know of a scheduler that does not reach it. The rule begins with the first completed vacuum. Remove it if you
      # do not vacuum every week.
      - alert: RingkvVacuumOverdue
        expr: time() - (max by (job) (ringkv_vacuum_last_start_seconds{form="full"}) > 0) > 9 * 24 * 3600
        labels:
          severity: warning
        annotations:
          summary: The last completed vacuum started {{ $value | humanizeDuration }} ago.
          description: Run "ringkv status". If it shows no later vacuum, read the log of ringkv-vacuum.service or of your own scheduler.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-vacuum-is-overdue

      # As for archives, the lowest lag counts, and most nodes decide.
      - alert: RingkvConsumerGroupBehind
        expr: min by (job, group) (ringkv_consumer_group_lag_seconds) > max by (job, group) (ringkv_consumer_group_max_lag_seconds)
        labels:
          severity: warning
        annotations:
          summary: The consumer group {{ $labels.group }} is {{ $value | humanizeDuration }} behind.
          description: >-
            Run "ringkv journal list PREFIX --positions P --problems", which shows the journals that wait, and why. Start the workers if
            none runs. "ringkv group list" shows the group's journals and its state.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-consumer-group-is-behind

      - alert: RingkvConsumerGroupStopped
        expr: avg by (job, group) (ringkv_consumer_group_stopped_journals > bool 0) >= 0.5
        labels:
          severity: warning
        annotations:
          summary: The consumer group {{ $labels.group }} has stopped journals.
          description: >-
            Run "ringkv journal list PREFIX --positions P --problems", which names the journals and the cause. Restore missing
            entries if you can. Otherwise use "ringkv group rollback" or "ringkv group skip".
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-consumer-group-has-stopped-journals

      # Any leader may refuse, since the leadership can move. A leader without the series has not heard of the index. Most nodes must know
      # that the first build has ended, since one whose metadata are behind may still have a dropped index.
      - alert: RingkvIndexUnavailable
        expr: |
          (
            max by (job, index) (ringkv_index_refusing) > 0
            or count by (job, index) (ringkv_index_refusing and on (job, instance) ringkv_leaders > 0)
              < on (job) group_left count by (job) (ringkv_leaders > 0)
          ) and count by (job, index) (ringkv_index_first_build == 0) >= on (job) group_left count by (job) (ringkv_leaders) / 2
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: The index {{ $labels.index }} refuses queries.
          description: >-
            Run "ringkv status", which names the nodes that lack the index, and the cause. Do not drop the index, because a new one must be
            built on all nodes.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-index-refuses-queries

      - alert: RingkvIndexStalled
        expr: max by (job, index) (ringkv_index_stalled_seconds and ringkv_index_first_build == 1) >= 5 * 60
        labels:
          severity: warning
        annotations:
          summary: The first build of the index {{ $labels.index }} has stalled.
          description: Run "ringkv status", which names the nodes and the cause. If their disks are nearly full, enlarge them.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#the-build-of-an-index-has-stalled

      - alert: RingkvMisfitsMet
        expr: sum by (job) (increase(ringkv_misfits_met_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Requests have met misfits, so they have failed or their results may lack records.
          description: Run "ringkv status", which names the index. List its misfits with "ringkv query NAME --misfits", and correct them.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#requests-have-met-misfits

      # The lag is infinite until the first restore point is loaded.
      - alert: RingkvStandbyBehind
        expr: min by (job) (ringkv_standby_lag_seconds and ringkv_standby == 1) > max by (job) (ringkv_standby_max_lag_seconds)
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ if lt $value 1e12 }}The data of the standby is {{ $value | humanizeDuration }} old.
            {{- else }}The standby has no complete restore point yet.{{ end }}
          description: >-
            If the source is lost, run "ringkv status" at the standby, which says how to promote it. Do not empty the standby, because it
            may have the only copy. If the source runs, read the logs of "ringkv standby run" and of the archiver.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-behind-or-failing

      - alert: RingkvStandbyFailing
        expr: avg by (job) (ringkv_standby_failing and ringkv_standby == 1) >= 0.5
        labels:
          severity: warning
        annotations:
          summary: The standby keeps failing. "ringkv status" says why.
          description: >-
            If the source is lost, run "ringkv status" at the standby, which says how to promote it. Do not empty the standby, because it
            may have the only copy. If the source runs, follow the steps that "ringkv status" gives for the cause.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-behind-or-failing

      # A cluster cannot know that it should be a standby, so its job says that, with "standby" in its name. Rename the job after a promotion.
      - alert: RingkvStandbyMissing
        expr: max by (job) (ringkv_standby{job=~".*standby.*"}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster of {{ $labels.job }} is no standby.
          description: >-
            If the cluster was promoted, rename its job in Prometheus. Otherwise start "ringkv standby run", or correct the target that its
            log names.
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
          description: >-
            Fix the error in the node's log line "a background job keeps failing". Do not restart the node first, because it may not start
            again.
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
          description: >-
            Run "ringkv upgrade", which shows the build of each node. Upgrade the older nodes one at a time, while all others run.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#mixed-versions

      - alert: RingkvUnequalReplicas
        expr: count by (job) (max by (job, partition) (ringkv_replicas_unequal) > 0)
        labels:
          severity: warning
        annotations:
          summary: The replicas of {{ $value }} {{ if eq $value 1.0 }}partition{{ else }}partitions{{ end }} are not equal.
          description: >-
            Keep the data directories of all nodes as they are. Run "ringkv doctor" for a bug report, and search the logs for "the replicas
            of a partition differ".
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
          description: >-
            Keep the node's directory replaced/, and run "ringkv doctor" for a bug report. If the same node differs again, test its memory
            and disk.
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
          description: >-
            Start all nodes that are down, because they may have a healthy replica, and run "ringkv status". Do not empty a data directory
            or remove a node meanwhile.
          runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#damaged-replicas
