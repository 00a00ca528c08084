# promtool test rules ringkv.test.yml: the expressions and windows of ringkv.rules.yml, with invented series.
# TestAlerts in internal/test/systemtest has Prometheus watch real nodes with real faults.
rule_files: [ringkv.rules.yml]
evaluation_interval: 15s

tests:
  - name: a cluster without problems
    interval: 15s
    input_series:
      - {series: 'up{job="ringkv", instance="a"}', values: 1x600}
      - {series: 'up{job="ringkv", instance="b"}', values: 1x600}
      - {series: 'up{job="ringkv", instance="c"}', values: 1x600}
      - {series: 'ringkv_build_info{job="ringkv", instance="a", member="n1", version="v1"}', values: 1x600}
      - {series: 'ringkv_build_info{job="ringkv", instance="b", member="n2", version="v1"}', values: 1x600}
      - {series: 'ringkv_build_info{job="ringkv", instance="c", member="n3", version="v1"}', values: 1x600}
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n1"}', values: 1x600}
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n2"}', values: 1x600}
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n3"}', values: 1x600}
      - {series: 'ringkv_cluster_partitions{job="ringkv", instance="a"}', values: 64x600}
      - {series: 'ringkv_cluster_replicas{job="ringkv", instance="a"}', values: 3x600}
      - {series: 'ringkv_partitions_without_leader{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_partitions_without_quorum{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_partitions_with_missing_replicas{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_partitions_without_space{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_groups_with_vital_zone{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_members_without_zone{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_members_unreached{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_disk_free_bytes{job="ringkv", instance="a"}', values: 60000000000x600} # no change
      - {series: 'ringkv_disk_free_bytes{job="ringkv", instance="b"}', values: 60000000000-1000x600} # noise
      - {series: 'ringkv_disk_reserve_bytes{job="ringkv", instance="a"}', values: 500000000x600}
      - {series: 'ringkv_disk_reserve_bytes{job="ringkv", instance="b"}', values: 500000000x600}
      - {series: 'ringkv_disk_fullness{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_raftlog_fsync_seconds_bucket{job="ringkv", instance="a", le="0.01"}', values: 0+30x600}
      - {series: 'ringkv_raftlog_fsync_seconds_bucket{job="ringkv", instance="a", le="+Inf"}', values: 0+30x600}
      - {series: 'ringkv_raftlog_fsync_seconds_count{job="ringkv", instance="a"}', values: 0+30x600}
      - {series: 'ringkv_refused_writes_total{job="ringkv", instance="a"}', values: 7x600}
      - {series: 'ringkv_https_certificate_expiry_seconds{job="ringkv", instance="a"}', values: 5000000x600}
      - {series: 'ringkv_replicas_unequal{job="ringkv", instance="a", partition="7"}', values: 0x600}
      - {series: 'ringkv_replicas_replaced_total{job="ringkv", instance="a"}', values: 0x600}
      - {series: 'ringkv_damaged_replicas{job="ringkv", instance="a"}', values: 0x600}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 20m, exp_samples: []}
      - {expr: 'ALERTS', eval_time: 2h, exp_samples: []}

  - name: two of three nodes are down
    interval: 15s
    input_series:
      - {series: 'up{job="ringkv", instance="a"}', values: 1x20}
      - {series: 'ringkv_cluster_partitions{job="ringkv", instance="a"}', values: 64x20}
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n1"}', values: 1x20}
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n2"}', values: 0x20}
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n3"}', values: 0x20}
      - {series: 'ringkv_partitions_without_leader{job="ringkv", instance="a"}', values: 64x20}
      - {series: 'ringkv_partitions_without_quorum{job="ringkv", instance="a"}', values: 64x20}
    alert_rule_test:
      - alertname: RingkvNoQuorum
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: critical}
            exp_annotations:
              summary: 64 of 64 partitions are unavailable because n2 and n3 are down.
              description: >-
                Start the nodes that "ringkv status" names, with their own data directories. Do not remove them or empty their directories,
                because the newest writes may exist only there.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#partitions-without-a-majority
      - {alertname: RingkvNoLeader, eval_time: 2m, exp_alerts: []}

  - name: a node was replaced by force, and none is down
    interval: 15s
    input_series:
      - {series: 'ringkv_cluster_partitions{job="ringkv", instance="a"}', values: 64x20}
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n1"}', values: 1x20}
      - {series: 'ringkv_partitions_without_leader{job="ringkv", instance="a"}', values: 5x20}
      - {series: 'ringkv_partitions_without_quorum{job="ringkv", instance="a"}', values: 5x20}
    alert_rule_test:
      - alertname: RingkvNoQuorum
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: critical}
            exp_annotations:
              summary: 5 of 64 partitions are unavailable because nodes with replicas were replaced.
              description: >-
                Start the nodes that "ringkv status" names, with their own data directories. Do not remove them or empty their directories,
                because the newest writes may exist only there.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#partitions-without-a-majority

  - name: the metadata group of one cluster has no majority; in the other cluster one node is cut off
    interval: 15s
    input_series:
      - {series: 'ringkv_metadata_without_quorum{job="ringkv", instance="a"}', values: 1x20}
      - {series: 'ringkv_metadata_without_quorum{job="ringkv", instance="b"}', values: 1x20}
      - {series: 'ringkv_metadata_without_quorum{job="other-ringkv", instance="c"}', values: 1x20}
      - {series: 'ringkv_metadata_without_quorum{job="other-ringkv", instance="d"}', values: 0x20}
    alert_rule_test:
      - alertname: RingkvNoMetadataQuorum
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: critical}
            exp_annotations:
              summary: The metadata group has no majority.
              description: >-
                Start the voters that "ringkv status" names, with their own data directories. Do not restart other nodes meanwhile.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#the-metadata-group-has-no-majority

  - name: one node of two clusters is down, and seen by nodes that Prometheus reaches
    interval: 15s
    input_series:
      - {series: 'up{job="ringkv", instance="c"}', values: 0x20}
      - {series: 'ringkv_build_info{job="ringkv", instance="c", member="n3", version="v1"}', values: '1 1 stale'}
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n3"}', values: 0x20}
      - {series: 'ringkv_member_up{job="ringkv", instance="b", member="n3"}', values: 0x20}
      - {series: 'ringkv_member_up{job="other-ringkv", instance="d", member="n3"}', values: 1x20}
      - {series: 'ringkv_partitions_without_leader{job="ringkv", instance="a"}', values: 0x20}
      - {series: 'ringkv_partitions_without_leader{job="ringkv", instance="b"}', values: 12x20} # it has not heard of the election
    alert_rule_test:
      - alertname: RingkvNodeDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ringkv, member: n3, severity: warning}
            exp_annotations:
              summary: n3 is down. All keys are available and no data is lost.
              description: Read the end of the node's log, and start it with its own data directory. Do not stop another node meanwhile.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-node-is-down
      - {alertname: RingkvNodeSilent, eval_time: 3m, exp_alerts: []}
      - {alertname: RingkvNoLeader, eval_time: 3m, exp_alerts: []}

  - name: a disk that is full in two days, at the pace of the last hour
    interval: 1m
    input_series:
      - {series: 'ringkv_build_info{job="ringkv", instance="b", member="n2", version="v1"}', values: 1x200}
      - {series: 'ringkv_disk_reserve_bytes{job="ringkv", instance="b"}', values: 500000000x200}
      - {series: 'ringkv_disk_free_bytes{job="ringkv", instance="b"}', values: 60500000000-20000000x200}
    alert_rule_test:
      - {alertname: RingkvDiskFillsUp, eval_time: 45m, exp_alerts: []}
      - alertname: RingkvDiskFillsUp
        eval_time: 2h
        exp_alerts:
          - exp_labels: {job: ringkv, instance: b, member: n2, severity: warning}
            exp_annotations:
              summary: The disk of n2 will be full in about 2d 0h 0m 0s.
              description: >-
                Run "ringkv du" to see which keys take the space, and look for files of other programs. Enlarge the disk before it is full.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-disk-fills-up

  - name: an upgrade that was not finished
    interval: 1m
    input_series:
      - {series: 'ringkv_build_info{job="ringkv", instance="a", member="n1", version="v2"}', values: 1x200}
      - {series: 'ringkv_build_info{job="ringkv", instance="b", member="n2", version="v2"}', values: 1x200}
      - {series: 'ringkv_build_info{job="ringkv", instance="c", member="n3", version="v1"}', values: 1x200}
    alert_rule_test:
      - {alertname: RingkvMixedVersions, eval_time: 50m, exp_alerts: []}
      - alertname: RingkvMixedVersions
        eval_time: 2h
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: n3 runs another version of ringkv than the other nodes.
              description: >-
                Run "ringkv upgrade", which shows the build of each node. Upgrade the older nodes one at a time, while all others run.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#mixed-versions

  - name: an archiver stops after five minutes
    interval: 15s
    input_series:
      - {series: 'ringkv_archive_lag_seconds{job="ringkv", instance="a", archive="default"}', values: 2x20 15+15x20}
      - {series: 'ringkv_archive_lag_seconds{job="ringkv", instance="b", archive="default"}', values: 2+15x40} # it is cut off
      - {series: 'ringkv_archive_lag_seconds{job="ringkv", instance="a", archive="hourly"}', values: 2+15x40}
      - {series: 'ringkv_archive_max_lag_seconds{job="ringkv", instance="a", archive="default"}', values: 60x40}
      - {series: 'ringkv_archive_max_lag_seconds{job="ringkv", instance="b", archive="default"}', values: 60x40}
      - {series: 'ringkv_archive_max_lag_seconds{job="ringkv", instance="a", archive="hourly"}', values: 7200x40}
    alert_rule_test:
      - {alertname: RingkvArchiveBehind, eval_time: 6m, exp_alerts: []}
      - alertname: RingkvArchiveBehind
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: ringkv, archive: default, severity: warning}
            exp_annotations:
              summary: The archive default is 2m 0s behind.
              description: >-
                Run "ringkv status", which names the target. Check that its "ringkv archive run" is running, and read the log of that
                command.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-archive-is-behind

  - name: full backups fail for five minutes, and two nodes are cut off in turn
    interval: 1m
    input_series:
      - {series: 'ringkv_archive_failing{job="ringkv", instance="a", archive="default"}', values: 0x4 1x4 0x5}
      - {series: 'ringkv_archive_failing{job="ringkv", instance="b", archive="default"}', values: 0x4 1x10}
      - {series: 'ringkv_archive_failing{job="ringkv", instance="c", archive="default"}', values: 0x15}
    alert_rule_test:
      - {alertname: RingkvArchiveFailing, eval_time: 4m, exp_alerts: []}
      - alertname: RingkvArchiveFailing
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: ringkv, archive: default, severity: warning}
            exp_annotations:
              summary: The archive default keeps failing. "ringkv status" says why.
              description: Fix the error in the log of "ringkv archive run", and start it again if it has exited.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-archive-keeps-failing
      - {alertname: RingkvArchiveFailing, eval_time: 12m, exp_alerts: []}

  - name: a vacuum fails, and a node that is cut off does not learn that the next one succeeds
    interval: 1m
    input_series:
      - {series: 'ringkv_vacuum_failed{job="ringkv", instance="a"}', values: 0x4 1x4 0x5}
      - {series: 'ringkv_vacuum_failed{job="ringkv", instance="b"}', values: 0x4 1x4 0x5}
      - {series: 'ringkv_vacuum_failed{job="ringkv", instance="c"}', values: 0x4 1x10}
    alert_rule_test:
      - {alertname: RingkvVacuumFailed, eval_time: 4m, exp_alerts: []}
      - alertname: RingkvVacuumFailed
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: A vacuum has failed or was refused. "ringkv status" says why.
              description: Run "ringkv status", resolve the cause that it names, and run the vacuum again.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-vacuum-has-failed
      - {alertname: RingkvVacuumFailed, eval_time: 12m, exp_alerts: []}

  - name: the workers of a consumer group stop after five minutes
    interval: 15s
    input_series:
      - {series: 'ringkv_consumer_group_lag_seconds{job="ringkv", instance="a", group="points/at/"}', values: 2x20 15+15x20}
      - {series: 'ringkv_consumer_group_lag_seconds{job="ringkv", instance="b", group="points/at/"}', values: 2+15x40} # it is cut off
      - {series: 'ringkv_consumer_group_lag_seconds{job="ringkv", instance="a", group="mail/at/"}', values: 2+15x40}
      - {series: 'ringkv_consumer_group_max_lag_seconds{job="ringkv", instance="a", group="points/at/"}', values: 60x40}
      - {series: 'ringkv_consumer_group_max_lag_seconds{job="ringkv", instance="b", group="points/at/"}', values: 60x40}
      - {series: 'ringkv_consumer_group_max_lag_seconds{job="ringkv", instance="a", group="mail/at/"}', values: 7200x40}
    alert_rule_test:
      - {alertname: RingkvConsumerGroupBehind, eval_time: 6m, exp_alerts: []}
      - alertname: RingkvConsumerGroupBehind
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: ringkv, group: points/at/, severity: warning}
            exp_annotations:
              summary: The consumer group points/at/ is 2m 0s behind.
              description: >-
                Run "ringkv journal list PREFIX --positions P --problems", which shows the journals that wait, and why. Start the workers if
                none runs. "ringkv group list" shows the group's journals and its state.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-consumer-group-is-behind

  - name: three journals stop for five minutes, and two nodes are cut off in turn
    interval: 1m
    input_series:
      - {series: 'ringkv_consumer_group_stopped_journals{job="ringkv", instance="a", group="points/at/"}', values: 0x4 3x4 0x5}
      - {series: 'ringkv_consumer_group_stopped_journals{job="ringkv", instance="b", group="points/at/"}', values: 0x4 3x10}
      - {series: 'ringkv_consumer_group_stopped_journals{job="ringkv", instance="c", group="points/at/"}', values: 0x15}
    alert_rule_test:
      - {alertname: RingkvConsumerGroupStopped, eval_time: 4m, exp_alerts: []}
      - alertname: RingkvConsumerGroupStopped
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: ringkv, group: points/at/, severity: warning}
            exp_annotations:
              summary: The consumer group points/at/ has stopped journals.
              description: >-
                Run "ringkv journal list PREFIX --positions P --problems", which names the journals and the cause. Restore missing
                entries if you can. Otherwise use "ringkv group rollback" or "ringkv group skip".
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-consumer-group-has-stopped-journals
      - {alertname: RingkvConsumerGroupStopped, eval_time: 12m, exp_alerts: []}

  - name: a leader hands over, and later the refusing leadership moves between two nodes, all beside a first build
    interval: 15s
    input_series:
      - {series: 'ringkv_leaders{job="ringkv", instance="a"}', values: 2x20}
      - {series: 'ringkv_leaders{job="ringkv", instance="b"}', values: 2x20}
      - {series: 'ringkv_index_refusing{job="ringkv", instance="a", index="due"}', values: 0 1 0x5 1 0 1 0 0x8}
      - {series: 'ringkv_index_refusing{job="ringkv", instance="b", index="due"}', values: 0 0 0x5 0 1 0 1 0x8}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="a", index="due"}', values: 0x20}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="b", index="due"}', values: 0x20}
      - {series: 'ringkv_index_refusing{job="ringkv", instance="a", index="new"}', values: 1x20}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="a", index="new"}', values: 1x20}
      - {series: 'ringkv_index_refusing{job="ringkv", instance="b", index="new"}', values: 1x20}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="b", index="new"}', values: 1x20}
    alert_rule_test:
      - {alertname: RingkvIndexUnavailable, eval_time: 1m, exp_alerts: []}
      - alertname: RingkvIndexUnavailable
        eval_time: 2m45s
        exp_alerts:
          - exp_labels: {job: ringkv, index: due, severity: warning}
            exp_annotations:
              summary: The index due refuses queries.
              description: >-
                Run "ringkv status", which names the nodes that lack the index, and the cause. Do not drop the index, because a new one must
                be built on all nodes.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-index-refuses-queries
      - {alertname: RingkvIndexUnavailable, eval_time: 4m, exp_alerts: []}

  - name: a node has missed a create and a drop, and leads after three minutes
    interval: 1m
    input_series:
      - {series: 'ringkv_leaders{job="ringkv", instance="a"}', values: 2x5}
      - {series: 'ringkv_leaders{job="ringkv", instance="b"}', values: 2x5}
      - {series: 'ringkv_leaders{job="ringkv", instance="c"}', values: 0x2 1x2}
      - {series: 'ringkv_index_refusing{job="ringkv", instance="a", index="due"}', values: 0x5}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="a", index="due"}', values: 0x5}
      - {series: 'ringkv_index_refusing{job="ringkv", instance="b", index="due"}', values: 0x5}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="b", index="due"}', values: 0x5}
      - {series: 'ringkv_index_refusing{job="ringkv", instance="c", index="dropped"}', values: 0x5}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="c", index="dropped"}', values: 0x5}
    alert_rule_test:
      - {alertname: RingkvIndexUnavailable, eval_time: 2m, exp_alerts: []}
      - alertname: RingkvIndexUnavailable
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: ringkv, index: due, severity: warning}
            exp_annotations:
              summary: The index due refuses queries.
              description: >-
                Run "ringkv status", which names the nodes that lack the index, and the cause. Do not drop the index, because a new one must
                be built on all nodes.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#an-index-refuses-queries

  - name: a node with a full disk lacks a new index and a ready one for seven minutes
    interval: 1m
    input_series:
      - {series: 'ringkv_index_stalled_seconds{job="ringkv", instance="a", index="new"}', values: 0+60x7 0x2}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="a", index="new"}', values: 1x10}
      - {series: 'ringkv_index_stalled_seconds{job="ringkv", instance="a", index="due"}', values: 0+60x7 0x2}
      - {series: 'ringkv_index_first_build{job="ringkv", instance="a", index="due"}', values: 0x10}
    alert_rule_test:
      - {alertname: RingkvIndexStalled, eval_time: 4m, exp_alerts: []}
      - alertname: RingkvIndexStalled
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: ringkv, index: new, severity: warning}
            exp_annotations:
              summary: The first build of the index new has stalled.
              description: Run "ringkv status", which names the nodes and the cause. If their disks are nearly full, enlarge them.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#the-build-of-an-index-has-stalled
      - {alertname: RingkvIndexStalled, eval_time: 9m, exp_alerts: []}

  - name: a standby loads, follows, and falls behind
    interval: 1m
    input_series:
      - {series: 'ringkv_standby_lag_seconds{job="ringkv", instance="a"}', values: Inf Inf 3 2 62 122}
      - {series: 'ringkv_standby{job="ringkv", instance="a"}', values: 1x5}
      - {series: 'ringkv_standby{job="ringkv", instance="b"}', values: 0x5} # it has no replica
      - {series: 'ringkv_standby_lag_seconds{job="ringkv", instance="b"}', values: 0x5}
      - {series: 'ringkv_standby_max_lag_seconds{job="ringkv", instance="a"}', values: 60x5}
      - {series: 'ringkv_standby_failing{job="ringkv", instance="a"}', values: 0 0 0 0 0 1}
    alert_rule_test:
      - alertname: RingkvStandbyBehind
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: The standby has no complete restore point yet.
              description: >-
                If the source is lost, run "ringkv status" at the standby, which says how to promote it. Do not empty the standby, because
                it may have the only copy. If the source runs, read the logs of "ringkv standby run" and of the archiver.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-behind-or-failing
      - {alertname: RingkvStandbyBehind, eval_time: 3m, exp_alerts: []}
      - {alertname: RingkvStandbyFailing, eval_time: 3m, exp_alerts: []}
      - alertname: RingkvStandbyBehind
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: The data of the standby is 2m 2s old.
              description: >-
                If the source is lost, run "ringkv status" at the standby, which says how to promote it. Do not empty the standby, because
                it may have the only copy. If the source runs, read the logs of "ringkv standby run" and of the archiver.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-behind-or-failing
      - alertname: RingkvStandbyFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: The standby keeps failing. "ringkv status" says why.
              description: >-
                If the source is lost, run "ringkv status" at the standby, which says how to promote it. Do not empty the standby, because
                it may have the only copy. If the source runs, follow the steps that "ringkv status" gives for the cause.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-behind-or-failing

  - name: a standby begins late, and is promoted; then its job is renamed
    interval: 1m
    input_series:
      - {series: 'ringkv_standby{job="ringkv-standby", instance="a"}', values: 0x7 1x9 0x7 stale}
      - {series: 'ringkv_standby{job="ringkv-standby", instance="b"}', values: 0x25 stale} # it has no replica
      - {series: 'ringkv_standby{job="ringkv-b", instance="a"}', values: _x26 0x10}
      - {series: 'ringkv_standby{job="ringkv", instance="c"}', values: 0x36} # the source
    alert_rule_test:
      - {alertname: RingkvStandbyMissing, eval_time: 4m, exp_alerts: []}
      - alertname: RingkvStandbyMissing
        eval_time: 6m
        exp_alerts: &missing
          - exp_labels: {job: ringkv-standby, severity: warning}
            exp_annotations:
              summary: The cluster of ringkv-standby is no standby.
              description: >-
                If the cluster was promoted, rename its job in Prometheus. Otherwise start "ringkv standby run", or correct the target that
                its log names.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-standby-is-missing
      - {alertname: RingkvStandbyMissing, eval_time: 16m, exp_alerts: []}
      - {alertname: RingkvStandbyMissing, eval_time: 24m, exp_alerts: *missing}
      - {alertname: RingkvStandbyMissing, eval_time: 35m, exp_alerts: []}

  - name: a suspension that lasts
    interval: 1m
    input_series:
      - {series: 'ringkv_suspended{job="ringkv", instance="a"}', values: 1x10}
    alert_rule_test:
      - {alertname: RingkvSuspended, eval_time: 4m, exp_alerts: []}
      - alertname: RingkvSuspended
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: critical}
            exp_annotations:
              summary: The cluster is suspended.
              description: >-
                Run "ringkv status" at each standby. If one was promoted, stop this cluster. Only if no standby has taken over, finish the
                switchover with "ringkv switchover".
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#the-cluster-is-suspended

  - name: a restore that was interrupted
    interval: 15s
    input_series:
      - {series: 'ringkv_restoring{job="ringkv", instance="a"}', values: 1x60}
      - {series: 'ringkv_restoring{job="ringkv", instance="b"}', values: 0x60} # it has no replica with a part of it
    alert_rule_test:
      - {alertname: RingkvRestoring, eval_time: 4m, exp_alerts: []}
      - alertname: RingkvRestoring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: critical}
            exp_annotations:
              summary: A backup is being restored.
              description: Wait until "ringkv restore" ends. If it was interrupted, run it again with the same backup.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-restore-is-not-complete

  - name: two of three disks are full
    interval: 15s
    input_series:
      - {series: 'ringkv_build_info{job="ringkv", instance="a", member="n1", version="v1"}', values: 1x20}
      - {series: 'ringkv_disk_free_bytes{job="ringkv", instance="a"}', values: 200000000x20}
      - {series: 'ringkv_disk_fullness{job="ringkv", instance="a"}', values: 2x20}
      - {series: 'ringkv_cluster_partitions{job="ringkv", instance="a"}', values: 64x20}
      - {series: 'ringkv_partitions_without_space{job="ringkv", instance="a"}', values: 0x4 64x16}
      - {series: 'ringkv_partitions_without_space{job="ringkv", instance="b"}', values: 0x20}
    alert_rule_test:
      - {alertname: RingkvRefusesPuts, eval_time: 1m, exp_alerts: []}
      - alertname: RingkvRefusesPuts
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: critical}
            exp_annotations:
              summary: Puts to 64 of 64 partitions are refused, because too few of their nodes have space.
              description: >-
                Run "ringkv status", which names the nodes that lack space, and enlarge their disks. Do not delete files in their data
                directories.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-disk-fills-up
      - alertname: RingkvDiskNearlyFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ringkv, instance: a, member: n1, severity: warning}
            exp_annotations:
              summary: "The disk of n1 is nearly full: 200 MB are free."
              description: >-
                Enlarge the disk, or move files of other programs off it. Do not delete files in the data directory. "ringkv status" says
                whether another node would help.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-disk-fills-up

  - name: sick nodes
    interval: 15s
    input_series:
      - {series: 'ringkv_member_sick{job="ringkv", instance="a", member="n3", cause="lossy_network"}', values: '1x4 stale 1x14 stale'}
      - {series: 'ringkv_member_sick{job="ringkv", instance="a", member="n4", cause="slow_fsync"}', values: '1x20 stale'}
      - {series: 'ringkv_member_sick{job="ringkv", instance="b", member="n4", cause="slow_fsync"}', values: '1x20 stale'}
      - {series: 'ringkv_member_sick{job="ringkv", instance="a", member="n5", cause="slow_fsync"}', values: '_x4 1x3 stale'} # a short one
    alert_rule_test:
      - {alertname: RingkvNodeSick, eval_time: 90s, exp_alerts: []}
      - alertname: RingkvNodeSick
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ringkv, member: n3, cause: lossy_network, severity: warning}
            exp_annotations:
              summary: n3 is degraded by a lossy network, and transfers its leaderships.
              description: &sickStep >-
                Take the node out of your load balancer, and fix the cause. Run "ringkv status". Drain the node only if "ringkv status"
                suggests it.
              runbook_url: &sick https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-node-is-degraded
          - exp_labels: {job: ringkv, member: n4, cause: slow_fsync, severity: warning}
            exp_annotations:
              summary: 'n4 is degraded by a slow disk, and transfers its leaderships.'
              description: *sickStep
              runbook_url: *sick
      - {alertname: RingkvNodeSick, eval_time: 6m, exp_alerts: []}

  - name: a node that is throttled for minutes, one in bursts, and one a little
    interval: 1m
    input_series:
      - {series: 'ringkv_build_info{job="ringkv", instance="a", member="n1", version="v1"}', values: 1x10}
      - {series: 'ringkv_build_info{job="ringkv", instance="b", member="n2", version="v1"}', values: 1x10}
      - {series: 'ringkv_build_info{job="ringkv", instance="c", member="n3", version="v1"}', values: 1x10}
      - {series: 'ringkv_cpu_throttled_ratio{job="ringkv", instance="a"}', values: 1 1 0 1 1 0 1 1 0}
      - {series: 'ringkv_cpu_throttled_ratio{job="ringkv", instance="b"}', values: 0.8x5 0x4}
      - {series: 'ringkv_cpu_throttled_ratio{job="ringkv", instance="c"}', values: 0.2x10}
    alert_rule_test:
      - {alertname: RingkvCPUThrottled, eval_time: 1m, exp_alerts: []}
      - alertname: RingkvCPUThrottled
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: ringkv, instance: b, member: n2, severity: warning}
            exp_annotations:
              summary: n2 is throttled by its CPU quota.
              description: >-
                Raise the node's CPU quota, or lower the load. If that needs a restart, first check with "ringkv status" that all other
                nodes run.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-cpu-quota-throttles-a-node
      - {alertname: RingkvCPUThrottled, eval_time: 7m, exp_alerts: []}

  - name: a client is refused connections for a minute
    interval: 15s
    input_series:
      - {series: 'ringkv_build_info{job="ringkv", instance="b", member="n2", version="v1"}', values: 1x24}
      - {series: 'ringkv_http_refused_connections_total{job="ringkv", instance="b"}', values: 0x8 1 2 3 4x12}
    alert_rule_test:
      - {alertname: RingkvRefusedConnections, eval_time: 2m, exp_alerts: []}
      - alertname: RingkvRefusedConnections
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ringkv, instance: b, member: n2, severity: warning}
            exp_annotations:
              summary: n2 refused connections to a client.
              description: Run "ringkv status", which names the client with the most connections, and limit that client's pool.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#refused-connections
      - {alertname: RingkvRefusedConnections, eval_time: 5m, exp_alerts: []}

  - name: a Redis client hangs up once
    interval: 1m
    input_series:
      - {series: 'ringkv_build_info{job="ringkv", instance="b", member="n2", version="v1"}', values: 1x20}
      - {series: 'ringkv_redis_hangups_total{job="ringkv", instance="b"}', values: 0 0 0 1x17}
    alert_rule_test:
      - {alertname: RingkvRedisHangUps, eval_time: 2m, exp_alerts: []}
      - alertname: RingkvRedisHangUps
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: ringkv, instance: b, member: n2, severity: warning}
            exp_annotations:
              summary: A Redis client of n2 hung up on executed writes.
              description: >-
                Run "ringkv status", which names the client. Check that program's data for writes that were applied twice, and turn its
                retries off.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-redis-client-hung-up
      - {alertname: RingkvRedisHangUps, eval_time: 15m, exp_alerts: []}

  - name: a request meets misfits once
    interval: 1m
    input_series:
      - {series: 'ringkv_misfits_met_total{job="ringkv", instance="a"}', values: 0x20}
      - {series: 'ringkv_misfits_met_total{job="ringkv", instance="b"}', values: 0 0 0 1x17}
    alert_rule_test:
      - {alertname: RingkvMisfitsMet, eval_time: 2m, exp_alerts: []}
      - alertname: RingkvMisfitsMet
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: Requests have met misfits, so they have failed or their results may lack records.
              description: Run "ringkv status", which names the index. List its misfits with "ringkv query NAME --misfits", and correct them.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#requests-have-met-misfits
      - {alertname: RingkvMisfitsMet, eval_time: 15m, exp_alerts: []}

  - name: a background job that keeps failing, and one that recovers
    interval: 1m
    input_series:
      - {series: 'ringkv_build_info{job="ringkv", instance="b", member="n2", version="v1"}', values: 1x20}
      - {series: 'ringkv_job_failing_seconds{job="ringkv", instance="b", name="scrub", cause="disk_error"}', values: '60+60x10 stale'}
      - {series: 'ringkv_job_failing_seconds{job="ringkv", instance="b", name="merge", cause="no_space"}', values: '60+60x2 stale'}
    alert_rule_test:
      - {alertname: RingkvJobFailing, eval_time: 2m, exp_alerts: []}
      - alertname: RingkvJobFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ringkv, instance: b, member: n2, name: scrub, cause: disk_error, severity: warning}
            exp_annotations:
              summary: The background job scrub keeps failing on n2 (disk_error).
              description: >-
                Fix the error in the node's log line "a background job keeps failing". Do not restart the node first, because it may not
                start again.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-background-job-keeps-failing
      - {alertname: RingkvJobFailing, eval_time: 12m, exp_alerts: []}

  - name: replicas that differ
    interval: 1m
    input_series:
      - {series: 'ringkv_build_info{job="ringkv", instance="b", member="n2", version="v1"}', values: 1x20}
      - {series: 'ringkv_replicas_unequal{job="ringkv", instance="a", partition="7"}', values: 1x20}
      - {series: 'ringkv_replicas_unequal{job="ringkv", instance="c", partition="7"}', values: 1x20} # it led before
      - {series: 'ringkv_replicas_unequal{job="ringkv", instance="a", partition="8"}', values: 0x20}
      - {series: 'ringkv_replicas_replaced_total{job="ringkv", instance="b"}', values: '0x10 1x10'}
      - {series: 'ringkv_build_info{job="ringkv", instance="c", member="n3", version="v1"}', values: '_x12 1x8'} # it has just begun
      - {series: 'process_start_time_seconds{job="ringkv", instance="c"}', values: '_x12 700x8'}
      - {series: 'ringkv_replicas_replaced_total{job="ringkv", instance="c"}', values: '_x12 2x8'}
    alert_rule_test:
      - alertname: RingkvUnequalReplicas
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: The replicas of 1 partition are not equal.
              description: >-
                Keep the data directories of all nodes as they are. Run "ringkv doctor" for a bug report, and search the logs for "the
                replicas of a partition differ".
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#unequal-replicas
      - {alertname: RingkvReplacedReplicas, eval_time: 5m, exp_alerts: []}
      - alertname: RingkvReplacedReplicas
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: ringkv, instance: b, member: n2, severity: warning}
            exp_annotations:
              summary: n2 has replaced 1 replica that differed from the others.
              description: &unequalStep >-
                Keep the node's directory replaced/, and run "ringkv doctor" for a bug report. If the same node differs again, test its
                memory and disk.
              runbook_url: &unequal https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#unequal-replicas
          - exp_labels: {job: ringkv, instance: c, member: n3, severity: warning}
            exp_annotations:
              summary: n3 has replaced 2 replicas that differed from the others.
              description: *unequalStep
              runbook_url: *unequal

  - name: a node misses another one that runs, for a moment and then for good
    interval: 1m
    input_series:
      - {series: 'ringkv_members_unreached{job="ringkv", instance="a"}', values: '1 0 0 1x5'}
    alert_rule_test:
      - {alertname: RingkvNoConnection, eval_time: 2m, exp_alerts: []}
      - alertname: RingkvNoConnection
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: ringkv, instance: a, severity: warning}
            exp_annotations:
              summary: a cannot reach a node that runs.
              description: Run "ringkv status", which names the two nodes, and check the network between their peer ports.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#two-nodes-cannot-reach-each-other

  - name: a zone is down for 10 minutes, and one of its nodes returns without a zone
    interval: 1m
    input_series:
      - {series: 'ringkv_member_up{job="ringkv", instance="a", member="n3"}', values: '0x9 1x10'}
      - {series: 'ringkv_groups_with_vital_zone{job="ringkv", instance="a"}', values: 9x20}
      - {series: 'ringkv_groups_with_vital_zone{job="ringkv", instance="b"}', values: 8x20}
      - {series: 'ringkv_members_without_zone{job="ringkv", instance="a"}', values: '0x9 1x10'}
      - {series: 'ringkv_members_without_zone{job="ringkv", instance="b"}', values: '0x9 1x10'}
    alert_rule_test:
      - {alertname: RingkvVitalZone, eval_time: 9m, exp_alerts: []}
      - {alertname: RingkvVitalZone, eval_time: 14m, exp_alerts: []}
      - alertname: RingkvVitalZone
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: 17 raft groups depend on one zone. "ringkv status" says why.
              description: Run "ringkv status", which names the zone, the cause and the remedy. Stop no node of that zone meanwhile.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#groups-depend-on-one-zone
      - {alertname: RingkvMissingZone, eval_time: 14m, exp_alerts: []}
      - alertname: RingkvMissingZone
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: ringkv, severity: warning}
            exp_annotations:
              summary: 1 node has no zone, but other nodes have one.
              description: Run "ringkv status", which names the nodes. If all other nodes run, restart them with --zone, one at a time.
              runbook_url: https://github.com/ringkv/ringkv/blob/main/docs/troubleshooting.md#a-node-has-no-zone
