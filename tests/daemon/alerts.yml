# Input of `promtool test rules`. A healthy fleet fires no alert. Each alert fires when its fault persists.
# documents.rs runs it beside copies of the rules; operator.yml is the spec of the operator's PrometheusRule.
rule_files: [daemons.yml, operator.yml]
evaluation_interval: 1m

tests:
  # Three daemons, a primary with two replicas, and one failover after 10 minutes. Only VedetteFailover fires.
  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="a",instance="1"}', values: '1x10 stale _x79'}
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="b",instance="1"}', values: '_x10 1x80'}
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="a",instance="2"}', values: '1x10 stale _x79'}
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="b",instance="2"}', values: '_x10 1x80'}
      - {series: 'redis_sentinel_master_ckquorum_status{master_name="m",instance="1"}', values: '1x90'}
      - {series: 'redis_sentinel_master_ok_slaves{master_name="m",instance="1"}', values: '2x9 1x2 2x79'}
      - {series: 'redis_sentinel_master_sentinels{master_name="m",instance="1"}', values: '3x90'}
      - {series: 'redis_sentinel_master_ok_sentinels{master_name="m",instance="1"}', values: '3x90'}
      - {series: 'redis_sentinel_master_config_epoch{master_name="m",instance="1"}', values: '4x10 5x80'}
      - {series: 'redis_connected_slave_lag_seconds{master_name="m",instance="a",slave_port="1"}', values: '0x9 30x2 1x79'}
      - {series: 'redis_connected_slave_lag_seconds{master_name="m",instance="a",slave_port="65536"}', values: '30x90'}
      - {series: 'vedette_backup_restorable_timestamp_seconds{master_name="m",instance="1"}', values: '0+60x90'}
      - {series: 'vedette_backup_follower_start_timestamp_seconds{master_name="m",instance="1"}', values: '0x90'}
      - {series: 'vedette_group_paused{master_name="m",instance="1"}', values: '0x90'}
      - {series: 'vedette_group_healthy{master_name="m",instance="1"}', values: '1x9 0 1x79'}
      - {series: 'vedette_group_writable{master_name="m",instance="1"}', values: '1x9 0 1x79'}
      - {series: 'vedette_group_can_fail_over{master_name="m",instance="1"}', values: '1x9 0 1x79'}
      - {series: 'redis_sentinel_master_slaves{master_name="m",instance="1"}', values: '2x90'}
      - {series: 'vedette_group_failover_timestamp_seconds{master_name="m",reason="down",instance="1"}', values: '0x10 610x80'}
      - {series: 'redis_sentinel_tilt{instance="1"}', values: '0x90'}
      - {series: 'vedette_failovers_total{reason="down",result="switched",instance="1"}', values: '0x10 1x80'}
      - {series: 'vedette_failovers_total{reason="down",result="not_elected",instance="1"}', values: '0x90'}
      - {series: 'vedette_config_writes_total{result="error",instance="1"}', values: '0x90'}
      - {series: 'vedette_history_waiting{instance="1"}', values: '0x10 1x1 0x79'}
      - {series: 'vedette_loop_lateness_seconds_count{instance="1"}', values: '0+900x90'}
      - {series: 'vedette_loop_lateness_seconds_bucket{le="0.25",instance="1"}', values: '0+900x90'}
      - {series: 'vedette_build_info{version="1",instance="1"}', values: '1x90'}
      - {series: 'vedette_build_info{version="1",instance="2"}', values: '1x90'}
      - {series: 'up{job="vedette",instance="1"}', values: '1x90'}
    promql_expr_test:
      - {eval_time: 9m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 13m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteFailover"}', value: 1}]}
      - {eval_time: 13m, expr: 'count by (master_name, reason) (ALERTS{alertname="VedetteFailover"})', exp_samples: [{labels: '{master_name="m",reason="down"}', value: 1}]}
      - {eval_time: 85m, expr: *firing, exp_samples: []}

  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="a",instance="1"}', values: '1 0x9'}
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="a",instance="2"}', values: '1x10'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 3m, expr: *firing, exp_samples: [{labels: '{alertname="VedettePrimaryDown"}', value: 1}]}

  # A full primary.
  - interval: 1m
    input_series:
      - {series: 'vedette_group_writable{master_name="m",instance="1"}', values: '0x9'}
      - {series: 'vedette_group_healthy{master_name="m",instance="1"}', values: '0x9'}
      - {series: 'redis_sentinel_master_status{master_name="m",instance="1"}', values: '1x9'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteWritesRefused"}', value: 1}]}
      - {eval_time: 8m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteWritesRefused"}', value: 1}]}

  # The next primary would refuse writes.
  - interval: 1m
    input_series:
      - {series: 'vedette_group_can_fail_over{master_name="m",instance="1"}', values: '0x9'}
      - {series: 'vedette_group_healthy{master_name="m",instance="1"}', values: '0x9'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 8m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteCannotFailOver"}', value: 1}]}

  # Any other reason for the exit status 1.
  - interval: 1m
    input_series:
      - {series: 'vedette_group_can_fail_over{master_name="m",instance="1"}', values: '1x9'}
      - {series: 'vedette_group_writable{master_name="m",instance="1"}', values: '1x9'}
      - {series: 'vedette_group_healthy{master_name="m",instance="1"}', values: '0x9'}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteNeedsAttention"}', value: 1}]}

  # One of two replicas is down.
  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_slaves{master_name="m",instance="1"}', values: '2x9'}
      - {series: 'redis_sentinel_master_ok_slaves{master_name="m",instance="1"}', values: '1x9'}
    promql_expr_test:
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteDataNodeDown"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_ckquorum_status{master_name="m",instance="1"}', values: '0x9'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteQuorumLost"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_ok_slaves{master_name="m",instance="1"}', values: '0x9'}
    promql_expr_test:
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteFewReplicas"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'redis_connected_slave_lag_seconds{master_name="m",instance="a",slave_port="1"}', values: '5+10x9'}
    promql_expr_test:
      - {eval_time: 7m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteReplicaBehind"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_sentinels{master_name="m",instance="1"}', values: '3x9'}
      - {series: 'redis_sentinel_master_ok_sentinels{master_name="m",instance="1"}', values: '2x9'}
    promql_expr_test:
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteDaemonMissing"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="a",instance="1"}', values: '1x9'}
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="b",instance="2"}', values: '1x9'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteDisagreement"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_tilt{instance="1"}', values: '1x9'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteTilt"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'vedette_failovers_total{reason="down",result="no_good_replica",instance="1"}', values: '0x2 1x9'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteFailoverFailed"}', value: 1}]}

  # The primary changes every ten minutes, and with it the label of its address.
  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_config_epoch{master_name="m",master_address="a",instance="1"}', values: '1x9 stale _x8 3x9 stale'}
      - {series: 'redis_sentinel_master_config_epoch{master_name="m",master_address="b",instance="1"}', values: '_x9 2x9 stale _x8 4x9'}
    promql_expr_test:
      - {eval_time: 25m, expr: *firing, exp_samples: []}
      - {eval_time: 38m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteFlapping"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'vedette_config_writes_total{result="error",instance="1"}', values: '0x2 1x9'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteConfigNotSaved"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'vedette_history_waiting{instance="1"}', values: '1x20'}
    promql_expr_test:
      - {eval_time: 11m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteHistoryNotSaved"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'vedette_loop_lateness_seconds_count{instance="1"}', values: '0+900x20'}
      - {series: 'vedette_loop_lateness_seconds_bucket{le="0.25",instance="1"}', values: '0+800x20'}
    promql_expr_test:
      - {eval_time: 12m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteLate"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'vedette_build_info{version="1",instance="1"}', values: '1x90'}
      - {series: 'vedette_build_info{version="2",instance="2"}', values: '1x90'}
    promql_expr_test:
      - {eval_time: 50m, expr: *firing, exp_samples: []}
      - {eval_time: 61m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteVersionSkew"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'up{job="vedette",instance="1"}', values: '0x9'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteGone"}', value: 1}]}

  - interval: 1m
    input_series:
      - {series: 'vedette_group_paused{master_name="m",instance="1"}', values: '1x4 0x4'}
      - {series: 'vedette_group_paused{master_name="m",instance="2"}', values: '0x9'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="VedettePaused"}', value: 1}]}
      - {eval_time: 6m, expr: *firing, exp_samples: []}

  - interval: 1m
    input_series:
      - {series: 'vedette_group_strict_protected{master_name="m",instance="1"}', values: '0x7 1x4'}
      - {series: 'vedette_group_strict_protected{master_name="m",instance="2"}', values: '1x12'}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - {eval_time: 6m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteNotProtected"}', value: 1}]}
      - {eval_time: 9m, expr: *firing, exp_samples: []}

  # The daemon restarts after 20 hours, and has no report until the next backup after 30 hours. The group "gone" is
  # removed.
  - interval: 30m
    input_series:
      - {series: 'vedette_backup_snapshot_timestamp_seconds{master_name="m",instance="1"}', values: '0x40 stale _x18 108000x4'}
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="a",instance="1"}', values: '1x64'}
      - {series: 'vedette_backup_snapshot_timestamp_seconds{master_name="gone",instance="1"}', values: '0x4'}
      - {series: 'redis_sentinel_master_status{master_name="gone",master_address="b",instance="1"}', values: '1x4'}
    promql_expr_test:
      - {eval_time: 25h, expr: *firing, exp_samples: []}
      - {eval_time: 27h, expr: *firing, exp_samples: [{labels: '{alertname="VedetteBackupOld"}', value: 1}]}
      - {eval_time: 31h, expr: *firing, exp_samples: []}

  # The very first backup fails. Daemon 1 restarts, and daemon 2 misses the report of the next success.
  - interval: 1m
    input_series:
      - {series: 'vedette_backup_failure_timestamp_seconds{master_name="m",command="take",instance="1"}', values: '_x2 100x2 stale'}
      - {series: 'vedette_backup_failure_timestamp_seconds{master_name="m",command="take",instance="2"}', values: '_x2 100x2 stale _x4 100x20'}
      - {series: 'vedette_backup_success_timestamp_seconds{master_name="m",command="verify",instance="1"}', values: '_x7 400x20'}
      - {series: 'vedette_backup_success_timestamp_seconds{master_name="m",command="take",instance="1"}', values: '_x15 900x10'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 3m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteBackupFailed"}', value: 1}]}
      - {eval_time: 8m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteBackupFailed"}', value: 1}]}
      - {eval_time: 17m, expr: *firing, exp_samples: []}

  # Daemon 2 misses the report of the next snapshot. A group with few keys doesn't count.
  - interval: 1m
    input_series:
      - {series: 'vedette_backup_snapshot_keys{master_name="m",instance="1"}', values: '0x4 900x4'}
      - {series: 'vedette_backup_previous_snapshot_keys{master_name="m",instance="1"}', values: '1000x4 0x4'}
      - {series: 'vedette_backup_snapshot_timestamp_seconds{master_name="m",instance="1"}', values: '0x4 300x4'}
      - {series: 'vedette_backup_snapshot_keys{master_name="m",instance="2"}', values: '0x9'}
      - {series: 'vedette_backup_previous_snapshot_keys{master_name="m",instance="2"}', values: '1000x9'}
      - {series: 'vedette_backup_snapshot_timestamp_seconds{master_name="m",instance="2"}', values: '0x9'}
      - {series: 'vedette_backup_snapshot_keys{master_name="few",instance="1"}', values: '1x9'}
      - {series: 'vedette_backup_previous_snapshot_keys{master_name="few",instance="1"}', values: '99x9'}
      - {series: 'vedette_backup_snapshot_timestamp_seconds{master_name="few",instance="1"}', values: '0x9'}
    promql_expr_test:
      - {eval_time: 2m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteBackupShrank"}', value: 1}]}
      - {eval_time: 7m, expr: *firing, exp_samples: []}

  # The follower dies after 10 minutes, and the daemon restarts. The alert lasts until a follower reports a new time.
  - interval: 1m
    input_series:
      - {series: 'vedette_backup_restorable_timestamp_seconds{master_name="m",instance="1"}', values: '0+60x10 600x1 stale _x86 6000+60x10'}
      - {series: 'redis_sentinel_master_status{master_name="m",master_address="a",instance="1"}', values: '1x110'}
    promql_expr_test:
      - {eval_time: 15m, expr: *firing, exp_samples: []}
      - {eval_time: 16m, expr: *firing, exp_samples: &behind [{labels: '{alertname="VedetteBackupBehind"}', value: 1}]}
      - {eval_time: 95m, expr: *firing, exp_samples: *behind}
      - {eval_time: 105m, expr: *firing, exp_samples: []}

  # The follower of a Redis Cluster dies with its metrics. The alert of a group that was removed ends.
  - interval: 1m
    input_series:
      - {series: 'vedette_backup_restorable_timestamp_seconds{master_name="cluster",instance="f"}', values: '0+60x10 stale'}
      - {series: 'vedette_backup_restorable_timestamp_seconds{master_name="gone",instance="1"}', values: '0+60x10 stale'}
      - {series: 'redis_sentinel_master_status{master_name="gone",master_address="a",instance="1"}', values: '1x10 stale'}
      - {series: 'vedette_backup_restorable_timestamp_seconds{master_name="cluster",namespace="runs"}', values: '0+60x100'}
      - {series: 'vedette_backup_restorable_timestamp_seconds{master_name="cluster",namespace="deleted"}', values: '0+60x10 stale'}
      - {series: 'redis_up{master_name="cluster",namespace="deleted",shard="0"}', values: '1x10 stale'}
    promql_expr_test:
      - {eval_time: 95m, expr: 'count by (namespace, master_name) (ALERTS)', exp_samples: [{labels: '{master_name="cluster"}', value: 1}]}

  # A follower restarts again and again, and never has a restorable time.
  - interval: 1m
    input_series:
      - {series: 'vedette_backup_follower_start_timestamp_seconds{master_name="m",instance="1"}', values: '0+60x10'}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - {eval_time: 7m, expr: *firing, exp_samples: *behind}

  # A gap is an alert for an hour, also while the daemon restarts, and not again after that.
  - interval: 1m
    input_series:
      - {series: 'vedette_backup_gap_timestamp_seconds{master_name="m",instance="1"}', values: '_x10 600x5 stale _x60 600x10'}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: []}
      - {eval_time: 30m, expr: *firing, exp_samples: [{labels: '{alertname="VedetteBackupGap"}', value: 1}]}
      - {eval_time: 80m, expr: *firing, exp_samples: []}

  # A failover in a cluster is no alert. A shard that stays away is one.
  - interval: 1m
    input_series:
      - {series: 'vedette_operator_slots_served{group_namespace="n",group="c"}', values: '16384 10923 16384x3 10923x5 16384x3'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 3m, expr: *firing, exp_samples: []}
      - {eval_time: 9m, expr: *firing, exp_samples: [{labels: '{alertname="RedisClusterSlotsNotServed"}', value: 1}]}
      - {eval_time: 14m, expr: *firing, exp_samples: []}

  # Shard 1 loses its replica. A group with one instance in each shard has none to lose.
  - interval: 1m
    input_series:
      - {series: 'vedette_operator_shard_replicas_in_sync{group_namespace="n",group="c",shard="0"}', values: '1x20'}
      - {series: 'vedette_operator_shard_instances{group_namespace="n",group="c",shard="0"}', values: '2x20'}
      - {series: 'vedette_operator_shard_replicas_in_sync{group_namespace="n",group="c",shard="1"}', values: '1 0x14 1x4'}
      - {series: 'vedette_operator_shard_instances{group_namespace="n",group="c",shard="1"}', values: '2x20'}
      - {series: 'vedette_operator_shard_replicas_in_sync{group_namespace="n",group="single",shard="0"}', values: '0x20'}
      - {series: 'vedette_operator_shard_instances{group_namespace="n",group="single",shard="0"}', values: '1x20'}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - {eval_time: 13m, expr: *firing, exp_samples: [{labels: '{alertname="RedisClusterShardWithoutReplica"}', value: 1}]}
      - {eval_time: 18m, expr: *firing, exp_samples: []}

  # Slots move for 20 minutes, then none for 20 minutes, and then the rest.
  - interval: 1m
    input_series:
      - {series: 'vedette_operator_slots_to_move{group_namespace="n",group="c"}', values: '4000-100x20 2000x20 0x20'}
    promql_expr_test:
      - {eval_time: 19m, expr: *firing, exp_samples: []}
      - {eval_time: 30m, expr: *firing, exp_samples: []}
      - {eval_time: 38m, expr: *firing, exp_samples: [{labels: '{alertname="RedisClusterMoveStuck"}', value: 1}]}
      - {eval_time: 60m, expr: *firing, exp_samples: []}

  # Two namespaces have a group of one name. Only one has a new backup.
  - interval: 1m
    input_series:
      - {series: 'redis_sentinel_master_status{namespace="prod",master_name="m",master_address="a"}', values: '1x5'}
      - {series: 'redis_sentinel_master_status{namespace="test",master_name="m",master_address="b"}', values: '1x5'}
      - {series: 'vedette_backup_snapshot_timestamp_seconds{namespace="prod",master_name="m"}', values: '-100000x5'}
      - {series: 'vedette_backup_snapshot_timestamp_seconds{namespace="test",master_name="m"}', values: '0x5'}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count by (alertname, namespace) (ALERTS)', exp_samples: [{labels: '{alertname="VedetteBackupOld",namespace="prod"}', value: 1}]}

  # A quota refuses the Pod of the only replica.
  - interval: 1m
    input_series:
      - {series: 'vedette_operator_shard_replicas_in_sync{group_namespace="n",group="c",shard="0"}', values: '0x20'}
      - {series: 'vedette_operator_shard_instances{group_namespace="n",group="c",shard="0"}', values: '1x20'}
      - {series: 'vedette_operator_wanted_instances{group_namespace="n",group="c"}', values: '2x20'}
    promql_expr_test:
      - {eval_time: 11m, expr: *firing, exp_samples: [{labels: '{alertname="RedisClusterShardWithoutReplica"}', value: 1}]}

  # One fault after the other. A group that waits for its first backup has none.
  - interval: 1m
    input_series:
      - {series: 'vedette_operator_group_reason{group_namespace="n",group="c",condition="Available",reason="WritesRefused"}', values: '1x3 stale'}
      - {series: 'vedette_operator_group_condition{group_namespace="n",group="c",condition="BackedUp"}', values: '0x8 1x12'}
      - {series: 'vedette_operator_group_condition{group_namespace="n",group="c",condition="Stalled"}', values: '1x20'}
      - {series: 'vedette_operator_group_condition{group_namespace="new",group="c",condition="BackedUp"}', values: '0x20'}
      - {series: 'vedette_operator_group_reason{group_namespace="new",group="c",condition="BackedUp",reason="NoBackupYet"}', values: '1x20'}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 3m, expr: *firing, exp_samples: [{labels: '{alertname="RedisGroupWritesRefused"}', value: 1}]}
      - {eval_time: 7m, expr: *firing, exp_samples: [{labels: '{alertname="RedisGroupBackupFailed"}', value: 1}]}
      - {eval_time: 17m, expr: *firing, exp_samples: [{labels: '{alertname="RedisGroupStalled"}', value: 1}]}

  # A paused group isn't known to need more.
  - interval: 1m
    input_series:
      - {series: 'vedette_operator_group_condition{group_namespace="n",group="c",condition="CanGrow"}', values: '0x20'}
      - {series: 'vedette_operator_group_reason{group_namespace="n",group="c",condition="CanGrow",reason="LoadUnknown"}', values: '1x9 stale'}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - {eval_time: 17m, expr: *firing, exp_samples: [{labels: '{alertname="RedisGroupCannotGrow"}', value: 1}]}
