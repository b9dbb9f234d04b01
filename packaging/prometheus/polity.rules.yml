# Alerts for Polity. docs/reference/metrics.md explains the metrics.
# After a change, run: promtool test rules polity.test.yml
groups:
  - name: polity-node
    rules:
      - alert: PolityNodeDown
        expr: up{job="polity"} == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The node does not answer scrapes"
          description: "On its machine, run: polity doctor"
      - alert: PolityNodeNotAdmitted
        expr: polity_admitted == 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The node is not a member of its network"
          description: "See why with: polity status"
      - alert: PolityDiskAlmostFull
        expr: polity_store_free_bytes < 2 * 1024 ^ 3
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The disk of the store has less than 2 GiB free"
          description: "Free space with: polity storage gc"

  - name: polity-ledger
    rules:
      - alert: PolityLedgerNoQuorum
        expr: polity_validators_connected < polity_validators_needed
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The node reaches too few validators for a block"
          description: "See which are missing with: polity validator list"
      - alert: PolityValidatorMissing
        expr: >-
          polity_validators_connected < polity_validators
          and polity_validators_connected >= polity_validators_needed
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A validator is missing, and the others still have a quorum"
          description: "See which one with: polity validator list"
      - alert: PolityLedgerStalled
        expr: polity_ledger_stalled == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The node gets no new blocks"
          description: "See why with: polity doctor"

  - name: polity-cluster
    rules:
      - alert: PolityClusterNoLeader
        expr: polity_cluster_has_leader == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no leader, so no job starts or ends"
          description: "See who is missing with: polity cluster status"
      - alert: PolityClusterVoterMissing
        expr: >-
          polity_cluster_voters_connected < polity_cluster_voters
          and polity_cluster_is_leader == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A voter of the cluster is missing"
          description: "See which one with: polity cluster status"
      - alert: PolityClusterFrequentElections
        expr: changes(polity_cluster_term[15m]) > 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster keeps electing leaders"
          description: "Check the disks and the links of its voters with: polity doctor"
      - alert: PolityClusterProblem
        expr: polity_cluster_problems > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Members of the cluster cannot work together"
          description: "See the remedy with: polity cluster status"

  - name: polity-jobs
    rules:
      - alert: PolityTasksNotStarting
        expr: >-
          sum without (priority) (polity_tasks_queued) > 0
          and polity_tasks_running == 0
          unless ignoring (state) polity_jobs{state="paused"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Tasks are waiting, and none is running"
          description: "See why with: polity job explain"
      - alert: PolityResultsDisputed
        expr: increase(polity_tasks_disputed_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Nodes gave different results for a task"
          description: "See the verdict with: polity ledger disputes"
      - alert: PolitySlurmAllocatorPaused
        expr: polity_slurm_allocators{state="paused"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A Slurm allocator is paused after repeated failures"
          description: "See why with: polity slurm list"
      - alert: PolitySlurmAllocatorBlocked
        expr: polity_slurm_allocators{state="blocked"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "A Slurm allocator cannot submit allocations"
          description: "See why with: polity slurm list"

  - name: polity-devices
    rules:
      - alert: PolityDevicesOffline
        expr: polity_devices{state="offline"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Devices of the kind {{ $labels.kind }} are offline"
          description: "See which with: polity node list, or: polity edge list"
      - alert: PolityCommandHalted
        expr: polity_commands{state="halted"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A command to devices has paused itself"
          description: "Find it with: polity job list"
      - alert: PolityCommandFailedOnDevices
        expr: delta(polity_command_failed_devices[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A command has failed on devices"
          description: "Find it with: polity job list"

  - name: polity-services
    rules:
      - alert: PolityServiceDown
        expr: polity_service_instances_wanted > 0 and polity_service_instances_running == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No instance of the service {{ $labels.service }} is running"
          description: "See why with: polity service explain {{ $labels.service }}"
      - alert: PolityServiceDegraded
        expr: >-
          (polity_service_instances_running < polity_service_instances_wanted or polity_service_instances_stuck > 0)
          and polity_service_instances_running > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The service {{ $labels.service }} lacks an instance or a child"
          description: "See why with: polity service explain {{ $labels.service }}"
      - alert: PolityServiceRestarting
        expr: changes(polity_service_starts[15m]) > 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The service {{ $labels.service }} keeps restarting"
          description: "See its output with: polity service logs {{ $labels.service }}"
      - alert: PolityServiceUpdateFailed
        expr: polity_service_update_failed == 1
        labels: { severity: warning }
        annotations:
          summary: "The last update of the service {{ $labels.service }} failed"
          description: "See its output with: polity service logs {{ $labels.service }} update"
      - alert: PolityServiceOrderExpiring
        expr: >-
          polity_service_order_expiry_timestamp_seconds - time() < 86400
          and polity_service_instances_wanted > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The order of the service {{ $labels.service }} ends within a day"
          description: "A running machine of the cluster needs owner.key to renew it"

  - name: polity-data
    rules:
      - alert: PolityFlowFailed
        expr: polity_flow_notices{level="failed"} > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A part of the flow {{ $labels.flow }} has failed"
          description: "See why with: polity stream explain {{ $labels.flow }}"
      - alert: PolityFlowRetrying
        expr: polity_flow_notices{level="retrying"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A part of the flow {{ $labels.flow }} keeps retrying"
          description: "See why with: polity stream explain {{ $labels.flow }}"
      - alert: PolitySnapshotFailing
        expr: polity_snapshot_schedule_failing == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The scheduled snapshot {{ $labels.snapshot }} has failed or is overdue"
          description: "See why with: polity snapshot schedule"
      - alert: PolitySnapshotSchedulesUnreadable
        expr: polity_snapshot_schedules_unreadable == 1
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The node cannot read its schedules, and takes no snapshots"
          description: "See which file with: polity snapshot schedule"
      - alert: PolityTierFailing
        expr: polity_tier_failing == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Requests to the {{ $labels.tier }} tier fail"
          description: "See why with: polity storage tier list"
      - alert: PolityTierDamaged
        expr: polity_tier_damaged_bundles > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.tier }} tier has lost content that the node needs"
          description: "Check it with: polity storage tier verify {{ $labels.tier }}"
      - alert: PolityBucketIndexBehind
        expr: polity_bucket_pending_bytes > 3 * 1024 ^ 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The changes to buckets are close to their limit of 4 MiB"
          description: "Check the disk of the cluster's leader with: polity doctor"
      - alert: PolityDatasetBudgetLow
        expr: polity_dataset_epsilon_left / polity_dataset_epsilon_budget < 0.1
        labels: { severity: info }
        annotations:
          summary: "The dataset {{ $labels.dataset }} has less than a tenth of its privacy budget left"
          description: "See who spent it with: polity dataset describe {{ $labels.dataset }}"

  - name: polity-owners
    rules:
      - alert: PolityOwnerRestricted
        expr: polity_trust_owners{level=~"quarantined|banned"} > 0
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "An owner is {{ $labels.level }}"
          description: "See why with: polity trust list"
      - alert: PolityBootCheckFailed
        expr: polity_trust_boot_nodes{state="failed"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A node has failed its boot check"
          description: "See which one with: polity trust boot list"
      - alert: PolityCreditExhausted
        expr: polity_account_credits{state="exhausted"} > 0
        for: 15m
        labels: { severity: info }
        annotations:
          summary: "An owner has used up the credit that you give"
          description: "See which one with: polity account list"
      - alert: PolityCreditLow
        expr: polity_account_credits_received{state="low"} > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "You have used nine tenths of your credit with an owner"
          description: "See which one with: polity account list"
      - alert: PolityKeyRotationFailing
        expr: polity_key_rotation_failing == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The key of the owner cannot be replaced on schedule"
          description: "See why with: polity key schedule"
      - alert: PolityCommitStuck
        expr: polity_kv_prepared_seconds > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "An unfinished commit keeps others from using its keys"
          description: "See why with: polity kv explain"
