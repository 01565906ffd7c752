# Alert rules for Quorate. They are sufficient on their own, and can be combined with the published etcd alerts.
# The first five rules select members by job name, which must contain "etcd" or "quorate".
# The labels namespace (which may be absent) and job identify a cluster.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoLeader
        # Fires if no member reports a leader, or if too few members are up for a quorum. Members that are down export no metrics.
        expr: |
          max by (namespace, job) (etcd_server_has_leader{job=~".*(etcd|quorate).*"}) == 0
            or sum by (namespace, job) (up{job=~".*(etcd|quorate).*"}) <= count by (namespace, job) (up{job=~".*(etcd|quorate).*"}) / 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has no leader or has lost its quorum. Writes, reads and locks are blocked.
          description: "Run `quoratectl doctor` to find the missing members, and restart them with their data. No acknowledged write is lost."
      - alert: QuorateMemberDown
        expr: up{job=~".*(etcd|quorate).*"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} is down.
          description: Check the member's process and log, and restart it. `quoratectl doctor` shows how many more failures the cluster tolerates.
      - alert: QuorateMemberMissing
        # Covers members that are no scrape target, such as one without a pod. QuorateMemberDown reports targets that are down.
        expr: |
          sum by (namespace, job) ((1 - etcd_network_active_peers{job=~".*(etcd|quorate).*"}) and on (namespace, job, instance) etcd_server_is_leader == 1)
            > sum by (namespace, job) (1 - up{job=~".*(etcd|quorate).*"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The leader of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} cannot reach {{ $value }} of its peers. Unreachable voters still count toward the quorum.
          description: "`quoratectl doctor` names the members. Start them, or remove them with `quoratectl members remove`."
      - alert: QuorateMemberCutOff
        expr: |
          etcd_server_has_leader{job=~".*(etcd|quorate).*"} == 0
            and on (namespace, job) max by (namespace, job) (etcd_server_has_leader{job=~".*(etcd|quorate).*"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} has no leader, although other members have one. Its clients block or fail over.
          description: Check the member's log. `quoratectl doctor` shows which peers the member cannot reach.
      - alert: QuorateDiskSlow
        # The threshold is half of the default election timeout of 1 s.
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(etcd|quorate).*"}[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The p99 fsync latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}. This can trigger leader elections.
          description: Check whether other programs write to the disk, or the member lacks CPU. `quoratectl doctor` distinguishes the two.
      - alert: QuorateLockAwaitedLong
        # Elections are excluded, because candidates wait for as long as another candidate leads. Adjust the threshold to your locks.
        expr: max by (namespace, job, kind) (quorate_grant_oldest_wait_seconds{kind!="election"}) > 600
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A client has been waiting for a {{ $labels.kind }} for {{ $value | humanizeDuration }}.
          description: "`quoratectl locks ls --older 10m --waiting` lists these locks, and `quoratectl locks show NAME` shows the holder."
      - alert: QuorateLockHeldLong
        # Adjust the threshold to your locks.
        expr: max by (namespace, job, kind) (quorate_grant_oldest_hold_seconds{kind!="election"}) > 86400
        for: 1m
        labels: { severity: info }
        annotations:
          summary: A client has held a {{ $labels.kind }} for {{ $value | humanizeDuration }}.
          description: "`quoratectl locks ls --older 24h` lists these locks. No action is needed if they are meant to be long-lived."
      - alert: QuorateGrantsLost
        expr: sum by (namespace, job) (increase(quorate_grants_ended_total{cause="expired"}[10m])) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Clients are losing locks because their leases expire ({{ $value | humanize }} in 10 minutes).
          description: Check for paused, overloaded or partitioned clients. They may still be running the work that the locks protected.
      - alert: QuorateLeasesRenewedLate
        expr: histogram_quantile(0.1, sum by (namespace, job, le) (rate(quorate_lease_margin_ratio_bucket[10m]))) < 0.3
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: One lease renewal in ten arrives with only {{ $value | humanizePercentage }} of the TTL left. Clients may soon lose locks.
          description: Check for overloaded clients and slow networks. `quoratectl doctor` shows whether a member is slow.
      - alert: QuorateFenceRefused
        expr: sum by (namespace, job, by) (increase(quorate_fence_refusals_total[10m])) > 0
        labels: { severity: info }
        annotations:
          summary: Fencing rejected a request from a client that no longer held its lock.
          description: No immediate action is needed. If this happens often, find out why clients lose their locks.
      - alert: QuorateNoSpace
        # Covers the quota, the disk and the heap. The first condition fires even if no client is writing.
        expr: |
          max by (namespace, job) (quorate_members_without_space) > 0
            or sum by (namespace, job) (increase(quorate_requests_refused_total{reason="no_space"}[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: The cluster rejects puts because a member is out of space. Delete keys and compact.
          description: "`quoratectl doctor` shows the member and the exhausted resource. Puts resume as soon as there is space."
      - alert: QuorateSpaceRunsOut
        # QuorateMemoryFull covers memory. History that the member compacts by itself does not count.
        expr: |
          (quorate_space_used_ratio{kind!="memory"} - quorate_space_reclaimable_ratio
            or quorate_space_used_ratio{kind!="memory"}) > 0.75
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            The {{ $labels.kind }} of member {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its limit. At 100%, the
            cluster rejects puts.
          description: Delete keys and compact, or give all members more space. `quoratectl doctor` shows how much is left.
      - alert: QuorateMemoryFull
        expr: |
          (quorate_space_used_ratio{kind="memory"} - quorate_space_reclaimable_ratio
            or quorate_space_used_ratio{kind="memory"}) > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The memory of member {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its limit. At 100%, the cluster rejects puts.
          description: >-
            Delete keys and compact, or restart the members one at a time with a larger heap. With Quorate's image, raise the
            container's memory limit. Otherwise, set `NODE_OPTIONS=--max-old-space-size=MEBIBYTES`.
      - alert: QuorateCertificateEnds
        # Keep the threshold below the lifetime that your certificates have left at renewal.
        # last_over_time is needed because an expired certificate can also make the scrape fail.
        expr: last_over_time(quorate_certificate_end_time_seconds[1d]) - time() < 7 * 86400
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            The certificate of {{ $labels.instance }} for its {{ $labels.port }} port
            {{ if lt $value 0.0 }}has expired. New connections fail.{{ else }}expires in {{ $value | humanizeDuration }}. New connections will then fail.{{ end }}
          description: "Renew the certificate, or its CA if that expires first. The member reloads the files automatically."
      - alert: QuorateCertificateChanges
        expr: quorate_certificate_advisory{problem="certificate-changes"} == 1
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} will present a new generated certificate.
          description: "If clients trust a copy of its cert.pem, replace the copy. `quoratectl doctor` shows the date."
      - alert: QuorateProcessBusy
        # The threshold is half of the default heartbeat interval.
        expr: histogram_quantile(0.99, rate(quorate_event_loop_delay_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} is overloaded. Its p99 event loop delay is {{ $value | humanizeDuration }}.
          description: Give the member more CPU. `quoratectl top` shows where the load comes from.
      - alert: QuorateFollowerFallsBehind
        expr: min_over_time(quorate_follower_lag_entries[5m]) > 1000 and delta(quorate_follower_lag_entries[10m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          # The leader reports only the follower's ID. The query finds the instance in the follower's own etcd_server_id.
          summary: >-
            Member {{ with query (printf "last_over_time(etcd_server_id{namespace=%q,job=%q,server_id=%q}[1h])" $labels.namespace $labels.job $labels.To) }}
            {{- . | first | label "instance" }}{{ else }}{{ $labels.To }}{{ end }} is {{ $value | humanize }} log entries behind, and the lag is growing.
          description: Check the follower's disk and its network connection to the leader. `quoratectl members ls` shows which member has the ID {{ $labels.To }}.
      - alert: QuorateWatcherBehind
        expr: quorate_watchers_behind > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} watchers at {{ $labels.instance }} lag behind because their clients read too slowly."
          description: Check for clients that are paused, or that process each event slowly.
      - alert: QuorateClusterProvisional
        expr: quorate_cluster_provisional == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} serves a restored cluster that a majority of its members has not joined.
          description: "`quoratectl doctor` names the members. Add them, and make sure that they do not run the old cluster."
      - alert: QuorateClusterConflict
        expr: quorate_cluster_conflict == 1
        labels: { severity: critical }
        annotations:
          summary: Member {{ $labels.instance }} has found a second cluster or another history among its peers. A lock may have had two holders.
          description: The member's log shows whether the member has stopped, and how to keep one of the two.
      - alert: QuorateMemberCannotRestart
        expr: quorate_restart_files_damaged == 1
        labels: { severity: critical }
        annotations:
          summary: Member {{ $labels.instance }} serves, but a file that it needs for a restart is missing, short or inaccessible.
          description: "Do not stop it. Save a backup now with `quoratectl snapshot save`, and undo the change or replace the member. `quoratectl doctor` names the file."
      # Only the leader reports stuck work. The maximum over the members keeps an alert firing when the leader changes.
      - alert: QuorateScheduleFailing
        expr: max by (namespace, job) (quorate_work_stuck{problem="schedule-failing"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has schedules whose last three runs or more failed: {{ $value }}."
          description: "`quoratectl doctor` names the schedules and their last error."
      - alert: QuorateScheduleOverdue
        expr: max by (namespace, job) (quorate_work_stuck{problem="schedule-overdue"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has schedules that no instance runs: {{ $value }}."
          description: "`quoratectl doctor` names the schedules. Start an instance, or remove a schedule that is no longer used."
      - alert: QuorateRunHung
        expr: max by (namespace, job) (quorate_work_stuck{problem="run-hung"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has schedules with a run that seems to hang: {{ $value }}."
          description: "`quoratectl doctor` names the schedules and the clients. Restart a client whose job hangs."
      - alert: QuorateDeadLetters
        expr: max by (namespace, job) (quorate_work_stuck{problem="dead-letters"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has queues with dead letters: {{ $value }}."
          description: "`quoratectl doctor` names the queues. Fix the cause, then retry or discard the dead letters."
      - alert: QuorateGroupsBlocked
        expr: max by (namespace, job) (quorate_work_stuck{problem="groups-blocked"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has queues in which a dead letter or a failing job blocks a group: {{ $value }}."
          description: "`quoratectl doctor` names the groups and the errors. Fix the cause, then retry or discard the blocking jobs."
      - alert: QuorateQueueWithoutConsumer
        expr: max by (namespace, job) (quorate_work_stuck{problem="no-consumer"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has queues with waiting jobs and no consumer: {{ $value }}."
          description: "`quoratectl doctor` names the queues. Start a consumer, or remove a queue that is no longer used."
      - alert: QuorateQueueSchedulesOverdue
        expr: max by (namespace, job) (quorate_work_stuck{problem="queue-schedules-overdue"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has queues with overdue schedules: {{ $value }}."
          description: "`quoratectl doctor` names the schedules and why they add no job."
      - alert: QuorateFeedStalled
        expr: max by (namespace, job) (quorate_work_stuck{problem="feed-stalled"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has stalled feeds: {{ $value }}."
          description: "`quoratectl doctor` names the feeds and their consumers. Start or restart the consumer."
      - alert: QuorateOutboxHeld
        expr: max by (namespace, job) (quorate_work_stuck{problem="outbox-held"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has outboxes with held rows: {{ $value }}."
          description: "`quoratectl doctor` names the outboxes and an error of each. Remove the cause, or delete the rows."
      - alert: QuoratePartitionsUnowned
        expr: max by (namespace, job) (quorate_work_stuck{problem="partitions-unowned"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has partition sets with unowned partitions: {{ $value }}."
          description: "`quoratectl doctor` names the sets. Check their workers."
      - alert: QuoratePartitionsFailing
        expr: max by (namespace, job) (quorate_work_stuck{problem="partitions-failing"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has partition sets whose runs keep failing: {{ $value }}."
          description: "`quoratectl doctor` names the partitions, a worker and its error."
      - alert: QuorateItemsUnowned
        expr: max by (namespace, job) (quorate_work_stuck{problem="items-unowned"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has work sets whose items have no worker: {{ $value }}."
          description: "`quoratectl doctor` names the sets. Start a worker, or raise `maxKeys` or `maxBytes`."
      - alert: QuorateItemsFailing
        expr: max by (namespace, job) (quorate_work_stuck{problem="items-failing"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has work sets whose items keep failing: {{ $value }}."
          description: "`quoratectl doctor` names the items and their errors."
      - alert: QuorateWorkerSuspect
        expr: max by (namespace, job) (quorate_work_stuck{problem="worker-suspect"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has workers that lose the items of their work set: {{ $value }}."
          description: "`quoratectl doctor` names the workers. Repair or restart them."
      - alert: QuorateElectionFailing
        expr: max by (namespace, job) (quorate_work_stuck{problem="election-failing"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has elections whose terms keep failing: {{ $value }}."
          description: "`quoratectl doctor` names the elections and their last error."
      - alert: QuorateLockBlocked
        expr: max by (namespace, job) (quorate_work_stuck{problem="lock-blocked"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has locks whose requests keep timing out behind one holder: {{ $value }}."
          description: "`quoratectl doctor` names the locks and their holders. Check whether a holder still makes progress, and restart it only if it hangs."
      - alert: QuorateWorkStalled
        expr: max by (namespace, job) (quorate_work_stuck{problem="work-stalled"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has locks, queues or sets whose callback stalled in the last ten minutes: {{ $value }}."
          description: "`quoratectl doctor` names the work and the client. Restart a client whose callback still hangs."
