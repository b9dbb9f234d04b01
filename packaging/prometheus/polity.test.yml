# Each alert fires for the node `faulty` after its delay, and never for the node `healthy`.
rule_files: [polity.rules.yml]
evaluation_interval: 1m
tests:
  - name: PolityNodeDown
    interval: 1m
    input_series:
      - { series: 'up{job="polity",instance="healthy"}', values: 1+0x40 }
      - { series: 'up{job="polity",instance="faulty"}', values: 0+0x40 }
    alert_rule_test:
      - { alertname: PolityNodeDown, eval_time: 4m }
      - alertname: PolityNodeDown
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical, job: polity }
            exp_annotations:
              summary: "The node does not answer scrapes"
              description: "On its machine, run: polity doctor"

  - name: PolityNodeNotAdmitted
    interval: 1m
    input_series:
      - { series: 'polity_admitted{instance="healthy"}', values: 1+0x40 }
      - { series: 'polity_admitted{instance="faulty"}', values: 0+0x40 }
    alert_rule_test:
      - { alertname: PolityNodeNotAdmitted, eval_time: 14m }
      - alertname: PolityNodeNotAdmitted
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical }
            exp_annotations:
              summary: "The node is not a member of its network"
              description: "See why with: polity status"

  - name: PolityDiskAlmostFull
    interval: 1m
    input_series:
      - { series: 'polity_store_free_bytes{instance="healthy"}', values: 3000000000+0x40 }
      - { series: 'polity_store_free_bytes{instance="faulty"}', values: 2000000000+0x40 }
    alert_rule_test:
      - { alertname: PolityDiskAlmostFull, eval_time: 14m }
      - alertname: PolityDiskAlmostFull
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "The disk of the store has less than 2 GiB free"
              description: "Free space with: polity storage gc"

  - name: PolityLedgerNoQuorum
    interval: 1m
    input_series:
      - { series: 'polity_validators{instance="healthy"}', values: 4+0x40 }
      - { series: 'polity_validators{instance="faulty"}', values: 4+0x40 }
      - { series: 'polity_validators_needed{instance="healthy"}', values: 3+0x40 }
      - { series: 'polity_validators_needed{instance="faulty"}', values: 3+0x40 }
      - { series: 'polity_validators_connected{instance="healthy"}', values: 3+0x40 }
      - { series: 'polity_validators_connected{instance="faulty"}', values: 2+0x40 }
    alert_rule_test:
      - { alertname: PolityLedgerNoQuorum, eval_time: 1m }
      - alertname: PolityLedgerNoQuorum
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical }
            exp_annotations:
              summary: "The node reaches too few validators for a block"
              description: "See which are missing with: polity validator list"

  - name: PolityValidatorMissing
    interval: 1m
    input_series:
      - { series: 'polity_validators{instance="healthy"}', values: 4+0x40 }
      - { series: 'polity_validators{instance="faulty"}', values: 4+0x40 }
      - { series: 'polity_validators_needed{instance="healthy"}', values: 3+0x40 }
      - { series: 'polity_validators_needed{instance="faulty"}', values: 3+0x40 }
      - { series: 'polity_validators_connected{instance="healthy"}', values: 4+0x40 }
      - { series: 'polity_validators_connected{instance="faulty"}', values: 3+0x40 }
    alert_rule_test:
      - { alertname: PolityValidatorMissing, eval_time: 14m }
      - alertname: PolityValidatorMissing
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "A validator is missing, and the others still have a quorum"
              description: "See which one with: polity validator list"

  - name: PolityLedgerStalled
    interval: 1m
    input_series:
      - { series: 'polity_ledger_stalled{instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_ledger_stalled{instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityLedgerStalled, eval_time: 1m }
      - alertname: PolityLedgerStalled
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical }
            exp_annotations:
              summary: "The node gets no new blocks"
              description: "See why with: polity doctor"

  - name: PolityClusterNoLeader
    interval: 1m
    input_series:
      - { series: 'polity_cluster_has_leader{instance="healthy"}', values: 1+0x40 }
      - { series: 'polity_cluster_has_leader{instance="faulty"}', values: 0+0x40 }
    alert_rule_test:
      - { alertname: PolityClusterNoLeader, eval_time: 1m }
      - alertname: PolityClusterNoLeader
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical }
            exp_annotations:
              summary: "The cluster has no leader, so no job starts or ends"
              description: "See who is missing with: polity cluster status"

  - name: PolityClusterVoterMissing
    interval: 1m
    input_series:
      - { series: 'polity_cluster_voters{instance="healthy"}', values: 3+0x40 }
      - { series: 'polity_cluster_voters{instance="faulty"}', values: 3+0x40 }
      - { series: 'polity_cluster_is_leader{instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_cluster_is_leader{instance="faulty"}', values: 1+0x40 }
      - { series: 'polity_cluster_voters_connected{instance="healthy"}', values: 2+0x40 }
      - { series: 'polity_cluster_voters_connected{instance="faulty"}', values: 2+0x40 }
    alert_rule_test:
      - { alertname: PolityClusterVoterMissing, eval_time: 14m }
      - alertname: PolityClusterVoterMissing
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "A voter of the cluster is missing"
              description: "See which one with: polity cluster status"

  - name: PolityClusterFrequentElections
    interval: 1m
    input_series:
      - { series: 'polity_cluster_term{instance="healthy"}', values: 7+0x40 }
      - { series: 'polity_cluster_term{instance="faulty"}', values: 7+1x40 }
    alert_rule_test:
      - { alertname: PolityClusterFrequentElections, eval_time: 4m }
      - alertname: PolityClusterFrequentElections
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "The cluster keeps electing leaders"
              description: "Check the disks and the links of its voters with: polity doctor"

  - name: PolityClusterProblem
    interval: 1m
    input_series:
      - { series: 'polity_cluster_problems{instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_cluster_problems{instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityClusterProblem, eval_time: 9m }
      - alertname: PolityClusterProblem
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "Members of the cluster cannot work together"
              description: "See the remedy with: polity cluster status"

  - name: PolityTasksNotStarting
    interval: 1m
    input_series:
      - { series: 'polity_tasks_queued{priority="normal",instance="healthy"}', values: 5+0x40 }
      - { series: 'polity_tasks_queued{priority="normal",instance="faulty"}', values: 5+0x40 }
      - { series: 'polity_tasks_running{instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_tasks_running{instance="faulty"}', values: 0+0x40 }
      - { series: 'polity_jobs{state="paused",instance="healthy"}', values: 1+0x40 }
      - { series: 'polity_jobs{state="paused",instance="faulty"}', values: 0+0x40 }
    alert_rule_test:
      - { alertname: PolityTasksNotStarting, eval_time: 29m }
      - alertname: PolityTasksNotStarting
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "Tasks are waiting, and none is running"
              description: "See why with: polity job explain"

  - name: PolityResultsDisputed
    interval: 1m
    input_series:
      - { series: 'polity_tasks_disputed_total{instance="healthy"}', values: 3+0x40 }
      - { series: 'polity_tasks_disputed_total{instance="faulty"}', values: 3+1x40 }
    alert_rule_test:
      - alertname: PolityResultsDisputed
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "Nodes gave different results for a task"
              description: "See the verdict with: polity ledger disputes"

  - name: PolitySlurmAllocatorPaused
    interval: 1m
    input_series:
      - { series: 'polity_slurm_allocators{state="active",instance="healthy"}', values: 1+0x40 }
      - { series: 'polity_slurm_allocators{state="paused",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_slurm_allocators{state="paused",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolitySlurmAllocatorPaused, eval_time: 1m }
      - alertname: PolitySlurmAllocatorPaused
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, state: paused }
            exp_annotations:
              summary: "A Slurm allocator is paused after repeated failures"
              description: "See why with: polity slurm list"

  - name: PolitySlurmAllocatorBlocked
    interval: 1m
    input_series:
      - { series: 'polity_slurm_allocators{state="active",instance="healthy"}', values: 1+0x40 }
      - { series: 'polity_slurm_allocators{state="blocked",instance="healthy"}', values: 1+0x20 0 1+0x18 }
      - { series: 'polity_slurm_allocators{state="blocked",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolitySlurmAllocatorBlocked, eval_time: 29m }
      - alertname: PolitySlurmAllocatorBlocked
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, state: blocked }
            exp_annotations:
              summary: "A Slurm allocator cannot submit allocations"
              description: "See why with: polity slurm list"

  - name: PolityDevicesOffline
    interval: 1m
    input_series:
      - { series: 'polity_devices{kind="edge",state="offline",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_devices{kind="edge",state="offline",instance="faulty"}', values: 2+0x40 }
    alert_rule_test:
      - { alertname: PolityDevicesOffline, eval_time: 29m }
      - alertname: PolityDevicesOffline
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, kind: edge, state: offline }
            exp_annotations:
              summary: "Devices of the kind edge are offline"
              description: "See which with: polity node list, or: polity edge list"

  - name: PolityCommandHalted
    interval: 1m
    input_series:
      - { series: 'polity_commands{state="halted",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_commands{state="halted",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityCommandHalted, eval_time: 4m }
      - alertname: PolityCommandHalted
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, state: halted }
            exp_annotations:
              summary: "A command to devices has paused itself"
              description: "Find it with: polity job list"

  - name: PolityCommandFailedOnDevices
    interval: 1m
    input_series:
      - { series: 'polity_command_failed_devices{instance="healthy"}', values: 4+0x40 }
      - { series: 'polity_command_failed_devices{instance="faulty"}', values: 4+1x40 }
    alert_rule_test:
      - alertname: PolityCommandFailedOnDevices
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "A command has failed on devices"
              description: "Find it with: polity job list"

  - name: PolityServiceDown
    interval: 1m
    input_series:
      - { series: 'polity_service_instances_wanted{service="shop",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_service_instances_wanted{service="shop",instance="faulty"}', values: 2+0x40 }
      - { series: 'polity_service_instances_running{service="shop",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_service_instances_running{service="shop",instance="faulty"}', values: 0+0x40 }
    alert_rule_test:
      - { alertname: PolityServiceDown, eval_time: 4m }
      - alertname: PolityServiceDown
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical, service: shop }
            exp_annotations:
              summary: "No instance of the service shop is running"
              description: "See why with: polity service explain shop"

  - name: PolityServiceDegraded
    interval: 1m
    input_series:
      - { series: 'polity_service_instances_wanted{service="shop",instance="healthy"}', values: 2+0x40 }
      - { series: 'polity_service_instances_wanted{service="shop",instance="faulty"}', values: 2+0x40 }
      - { series: 'polity_service_instances_stuck{service="shop",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_service_instances_stuck{service="shop",instance="faulty"}', values: 0+0x40 }
      - { series: 'polity_service_instances_running{service="shop",instance="healthy"}', values: 2+0x40 }
      - { series: 'polity_service_instances_running{service="shop",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityServiceDegraded, eval_time: 14m }
      - alertname: PolityServiceDegraded
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, service: shop }
            exp_annotations:
              summary: "The service shop lacks an instance or a child"
              description: "See why with: polity service explain shop"

  - name: PolityServiceRestarting
    interval: 1m
    input_series:
      - { series: 'polity_service_starts{service="shop",instance="healthy"}', values: 9+0x40 }
      - { series: 'polity_service_starts{service="shop",instance="faulty"}', values: 9+1x40 }
    alert_rule_test:
      - { alertname: PolityServiceRestarting, eval_time: 4m }
      - alertname: PolityServiceRestarting
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, service: shop }
            exp_annotations:
              summary: "The service shop keeps restarting"
              description: "See its output with: polity service logs shop"

  - name: PolityServiceUpdateFailed
    interval: 1m
    input_series:
      - { series: 'polity_service_update_failed{service="shop",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_service_update_failed{service="shop",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - alertname: PolityServiceUpdateFailed
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, service: shop }
            exp_annotations:
              summary: "The last update of the service shop failed"
              description: "See its output with: polity service logs shop update"

  - name: PolityServiceOrderExpiring
    interval: 1m
    input_series:
      - { series: 'polity_service_instances_wanted{service="shop",instance="healthy"}', values: 1+0x40 }
      - { series: 'polity_service_instances_wanted{service="shop",instance="faulty"}', values: 1+0x40 }
      - { series: 'polity_service_order_expiry_timestamp_seconds{service="shop",instance="healthy"}', values: 400000+0x40 }
      - { series: 'polity_service_order_expiry_timestamp_seconds{service="shop",instance="faulty"}', values: 80000+0x40 }
    alert_rule_test:
      - { alertname: PolityServiceOrderExpiring, eval_time: 14m }
      - alertname: PolityServiceOrderExpiring
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, service: shop }
            exp_annotations:
              summary: "The order of the service shop ends within a day"
              description: "A running machine of the cluster needs owner.key to renew it"

  - name: PolityFlowFailed
    interval: 1m
    input_series:
      - { series: 'polity_flow_notices{flow="trades",level="failed",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_flow_notices{flow="trades",level="failed",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityFlowFailed, eval_time: 4m }
      - alertname: PolityFlowFailed
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical, flow: trades, level: failed }
            exp_annotations:
              summary: "A part of the flow trades has failed"
              description: "See why with: polity stream explain trades"

  - name: PolityFlowRetrying
    interval: 1m
    input_series:
      - { series: 'polity_flow_notices{flow="trades",level="retrying",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_flow_notices{flow="trades",level="retrying",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityFlowRetrying, eval_time: 14m }
      - alertname: PolityFlowRetrying
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, flow: trades, level: retrying }
            exp_annotations:
              summary: "A part of the flow trades keeps retrying"
              description: "See why with: polity stream explain trades"

  - name: PolitySnapshotFailing
    interval: 1m
    input_series:
      - { series: 'polity_snapshot_schedule_failing{snapshot="db",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_snapshot_schedule_failing{snapshot="db",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolitySnapshotFailing, eval_time: 14m }
      - alertname: PolitySnapshotFailing
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, snapshot: db }
            exp_annotations:
              summary: "The scheduled snapshot db has failed or is overdue"
              description: "See why with: polity snapshot schedule"

  - name: PolitySnapshotSchedulesUnreadable
    interval: 1m
    input_series:
      - { series: 'polity_snapshot_schedules_unreadable{instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_snapshot_schedules_unreadable{instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolitySnapshotSchedulesUnreadable, eval_time: 14m }
      - alertname: PolitySnapshotSchedulesUnreadable
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical }
            exp_annotations:
              summary: "The node cannot read its schedules, and takes no snapshots"
              description: "See which file with: polity snapshot schedule"

  - name: PolityTierFailing
    interval: 1m
    input_series:
      - { series: 'polity_tier_failing{tier="cold",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_tier_failing{tier="cold",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityTierFailing, eval_time: 14m }
      - alertname: PolityTierFailing
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, tier: cold }
            exp_annotations:
              summary: "Requests to the cold tier fail"
              description: "See why with: polity storage tier list"

  - name: PolityTierDamaged
    interval: 1m
    input_series:
      - { series: 'polity_tier_damaged_bundles{tier="cold",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_tier_damaged_bundles{tier="cold",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityTierDamaged, eval_time: 4m }
      - alertname: PolityTierDamaged
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: critical, tier: cold }
            exp_annotations:
              summary: "The cold tier has lost content that the node needs"
              description: "Check it with: polity storage tier verify cold"

  - name: PolityBucketIndexBehind
    interval: 1m
    input_series:
      - { series: 'polity_bucket_pending_bytes{instance="healthy"}', values: 3000000+0x40 }
      - { series: 'polity_bucket_pending_bytes{instance="faulty"}', values: 4000000+0x40 }
    alert_rule_test:
      - { alertname: PolityBucketIndexBehind, eval_time: 9m }
      - alertname: PolityBucketIndexBehind
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "The changes to buckets are close to their limit of 4 MiB"
              description: "Check the disk of the cluster's leader with: polity doctor"

  - name: PolityDatasetBudgetLow
    interval: 1m
    input_series:
      - { series: 'polity_dataset_epsilon_budget{dataset="ward",instance="healthy"}', values: 10+0x40 }
      - { series: 'polity_dataset_epsilon_budget{dataset="ward",instance="faulty"}', values: 10+0x40 }
      - { series: 'polity_dataset_epsilon_left{dataset="ward",instance="healthy"}', values: 2+0x40 }
      - { series: 'polity_dataset_epsilon_left{dataset="ward",instance="faulty"}', values: 0.5+0x40 }
    alert_rule_test:
      - alertname: PolityDatasetBudgetLow
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: info, dataset: ward }
            exp_annotations:
              summary: "The dataset ward has less than a tenth of its privacy budget left"
              description: "See who spent it with: polity dataset describe ward"

  - name: PolityOwnerRestricted
    interval: 1m
    input_series:
      - { series: 'polity_trust_owners{level="banned",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_trust_owners{level="banned",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityOwnerRestricted, eval_time: 4m }
      - alertname: PolityOwnerRestricted
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: info, level: banned }
            exp_annotations:
              summary: "An owner is banned"
              description: "See why with: polity trust list"

  - name: PolityBootCheckFailed
    interval: 1m
    input_series:
      - { series: 'polity_trust_boot_nodes{state="failed",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_trust_boot_nodes{state="failed",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityBootCheckFailed, eval_time: 14m }
      - alertname: PolityBootCheckFailed
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, state: failed }
            exp_annotations:
              summary: "A node has failed its boot check"
              description: "See which one with: polity trust boot list"

  - name: PolityCreditExhausted
    interval: 1m
    input_series:
      - { series: 'polity_account_credits{state="exhausted",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_account_credits{state="exhausted",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityCreditExhausted, eval_time: 14m }
      - alertname: PolityCreditExhausted
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: info, state: exhausted }
            exp_annotations:
              summary: "An owner has used up the credit that you give"
              description: "See which one with: polity account list"

  - name: PolityCreditLow
    interval: 1m
    input_series:
      - { series: 'polity_account_credits_received{state="low",instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_account_credits_received{state="low",instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityCreditLow, eval_time: 14m }
      - alertname: PolityCreditLow
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning, state: low }
            exp_annotations:
              summary: "You have used nine tenths of your credit with an owner"
              description: "See which one with: polity account list"

  - name: PolityKeyRotationFailing
    interval: 1m
    input_series:
      - { series: 'polity_key_rotation_failing{instance="healthy"}', values: 0+0x40 }
      - { series: 'polity_key_rotation_failing{instance="faulty"}', values: 1+0x40 }
    alert_rule_test:
      - { alertname: PolityKeyRotationFailing, eval_time: 29m }
      - alertname: PolityKeyRotationFailing
        eval_time: 35m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "The key of the owner cannot be replaced on schedule"
              description: "See why with: polity key schedule"

  - name: PolityCommitStuck
    interval: 1m
    input_series:
      - { series: 'polity_kv_prepared_seconds{instance="healthy"}', values: 1+0x40 }
      - { series: 'polity_kv_prepared_seconds{instance="faulty"}', values: 0+60x40 }
    alert_rule_test:
      - { alertname: PolityCommitStuck, eval_time: 3m }
      - alertname: PolityCommitStuck
        eval_time: 5m
        exp_alerts:
          - exp_labels: { instance: faulty, severity: warning }
            exp_annotations:
              summary: "An unfinished commit keeps others from using its keys"
              description: "See why with: polity kv explain"
