/** Collects the mutants of all subsystems. */
import { ACCESS_MUTANTS } from "./access_mutants.ts";
import { ACCESS_STATE_MUTANTS } from "./access_state_mutants.ts";
import { ARCHIVE_MUTANTS } from "./archive_mutants.ts";
import { CACHE_MUTANTS } from "./cache_mutants.ts";
import { MIGRATION_MUTANTS } from "./migration_mutants.ts";
import { CLIENT_MUTANTS } from "./client_mutants.ts";
import { CLOCK_MUTANTS } from "./clock_mutants.ts";
import { COLD_WAIT_MUTANTS } from "./cold_wait_mutants.ts";
import { COMPACTION_MUTANTS } from "./compaction_mutants.ts";
import { CONSUMER_COORDINATOR_MUTANTS } from "./consumer_coordinator_mutants.ts";
import { CONSUMER_GROUP_MUTANTS } from "./consumer_group_mutants.ts";
import { CONSUMER_PROTOCOL_MUTANTS } from "./consumer_protocol_mutants.ts";
import { CONSUMER_MUTANTS } from "./consumer_mutants.ts";
import { DELETION_MUTANTS } from "./deletion_mutants.ts";
import { UPGRADE_MUTANTS } from "./upgrade_mutants.ts";
import { DISK_MUTANTS } from "./disk_mutants.ts";
import { FORECAST_MUTANTS } from "./forecast_mutants.ts";
import { GAP_MUTANTS } from "./gap_mutants.ts";
import { GROUP_SETTING_MUTANTS } from "./group_setting_mutants.ts";
import { IDENTITY_MUTANTS } from "./identity_mutants.ts";
import { FETCH_MUTANTS } from "./fetch_mutants.ts";
import { IMPORT_MUTANTS } from "./import_mutants.ts";
import { JOB_MODEL_MUTANTS } from "./job_model_mutants.ts";
import { JOB_STORE_MUTANTS } from "./job_store_mutants.ts";
import { SHARE_MODEL_MUTANTS } from "./share_model_mutants.ts";
import { INPUT_MUTANTS } from "./input_mutants.ts";
import { INVITATION_MUTANTS } from "./invitation_mutants.ts";
import { KAFKA_ACL_MUTANTS } from "./kafka_acls.ts";
import { KAFKA_DEFAULTS_MUTANTS } from "./kafka_defaults_mutants.ts";
import { SNAPSHOT_MUTANTS } from "./snapshot_mutants.ts";
import { STEP_MUTANTS } from "./step_mutants.ts";
import { TOPIC_CONFIG_MUTANTS } from "./topic_config_mutants.ts";
import { KAFKA_PRESSURE_MUTANTS } from "./kafka_pressure_mutants.ts";
import { SASL_MUTANTS } from "./sasl_mutants.ts";
import { LEADER_EPOCH_MUTANTS } from "./leader_epoch_mutants.ts";
import { KEY_CONDITION_MUTANTS } from "./key_condition_mutants.ts";
import { KEY_MUTANTS } from "./key_mutants.ts";
import { ATOMIC_WRITE_MUTANTS } from "./atomic_write_mutants.ts";
import { TOPIC_RECORD_MUTANTS } from "./topic_record_mutants.ts";
import { COMPRESSED_BATCH_MUTANTS } from "./compressed_batch_mutants.ts";
import { TOPIC_SETTING_MUTANTS } from "./topic_setting_mutants.ts";
import { LOG_END_MUTANTS } from "./log_end_mutants.ts";
import { LOG_MUTANTS } from "./log_mutants.ts";
import { LOST_ENTRIES_MUTANTS } from "./lost_entries_mutants.ts";
import { ELECTION_MUTANTS } from "./election_mutants.ts";
import { TORN_TAIL_MUTANTS } from "./torn_tail_mutants.ts";
import { MEMBERSHIP_MUTANTS } from "./membership_mutants.ts";
import type { Mutant } from "./mutant.ts";
import { MANIFEST_MUTANTS } from "./manifest_mutants.ts";
import { MANY_LOGS_MUTANTS } from "./many_logs_mutants.ts";
import { OWNERSHIP_MUTANTS } from "./ownership_mutants.ts";
import { PACK_MUTANTS } from "./pack_mutants.ts";
import { MEMORY_MUTANTS } from "./memory_mutants.ts";
import { QUEUE_MUTANTS } from "./queue_mutants.ts";
import { RECOVERY_FENCE_MUTANTS } from "./recovery_fence_mutants.ts";
import { RAFT_MUTANTS } from "./raft_mutants.ts";
import { REPAIR_MUTANTS } from "./repair_mutants.ts";
import { REPLICA_MUTANTS } from "./replica_mutants.ts";
import { RESTORE_MUTANTS } from "./restore_mutants.ts";
import { RESTORED_DATA_MUTANTS } from "./restored_data_mutants.ts";
import { TOPIC_RESTORE_MUTANTS } from "./topic_restore_mutants.ts";
import { LAG_MUTANTS } from "./lag_mutants.ts";
import { ACCESS_CHANGE_MUTANTS } from "./access_changes.ts";
import { SHARE_MEMBER_MUTANTS } from "./share_member_mutants.ts";
import { SHIFT_MUTANTS } from "./shift_mutants.ts";
import { REVOCATION_MUTANTS } from "./revocation_mutants.ts";
import { SCHEDULE_MUTANTS } from "./schedule_mutants.ts";
import { SCOPE_MUTANTS } from "./scope_mutants.ts";
import { TRANSACTION_TOOL_MUTANTS } from "./transaction_tool_mutants.ts";
import { SECOND_ITEM_MUTANTS } from "./second_item_mutants.ts";
import { SEED_MUTANTS } from "./seed_mutants.ts";
import { TRANSACTION_STORAGE_MUTANTS } from "./transaction_storage_mutants.ts";
import { STORE_MUTANTS } from "./store_mutants.ts";
import { STREAM_MUTANTS } from "./stream_mutants.ts";
import { TASK_MUTANTS } from "./task_mutants.ts";
import { SWEEPER_MUTANTS } from "./sweeper_mutants.ts";
import { TABLE_MUTANTS } from "./table_mutants.ts";
import { TRANSACTION_COORDINATOR_MUTANTS } from "./transaction_coordinator_mutants.ts";
import { TRANSACTIONAL_ID_MUTANTS } from "./transactional_id_mutants.ts";
import { TRANSACTION_SEED_MUTANTS } from "./transaction_seed_mutants.ts";
import { WORKER_MUTANTS } from "./worker_mutants.ts";
import { TRANSACTION_STATE_MUTANTS } from "./transaction_state_mutants.ts";
import { TLS_MUTANTS } from "./tls_mutants.ts";

/** All mutants. */
export const MUTANTS: readonly Mutant[] = [
  ...RAFT_MUTANTS,
  ...LOST_ENTRIES_MUTANTS,
  ...TORN_TAIL_MUTANTS,
  ...ELECTION_MUTANTS,
  ...REPLICA_MUTANTS,
  ...LOG_MUTANTS,
  ...LOG_END_MUTANTS,
  ...REPAIR_MUTANTS,
  ...GROUP_SETTING_MUTANTS,
  ...IDENTITY_MUTANTS,
  ...INVITATION_MUTANTS,
  ...MEMBERSHIP_MUTANTS,
  ...ACCESS_MUTANTS,
  ...TRANSACTION_COORDINATOR_MUTANTS,
  ...CACHE_MUTANTS,
  ...MIGRATION_MUTANTS,
  ...CLIENT_MUTANTS,
  ...CONSUMER_MUTANTS,
  ...CONSUMER_COORDINATOR_MUTANTS,
  ...CONSUMER_GROUP_MUTANTS,
  ...CONSUMER_PROTOCOL_MUTANTS,
  ...SHARE_MEMBER_MUTANTS,
  ...FETCH_MUTANTS,
  ...TOPIC_CONFIG_MUTANTS,
  ...KAFKA_PRESSURE_MUTANTS,
  ...SASL_MUTANTS,
  ...LEADER_EPOCH_MUTANTS,
  ...MANY_LOGS_MUTANTS,
  ...DELETION_MUTANTS,
  ...RESTORE_MUTANTS,
  ...RESTORED_DATA_MUTANTS,
  ...TOPIC_RESTORE_MUTANTS,
  ...KEY_CONDITION_MUTANTS,
  ...KEY_MUTANTS,
  ...ATOMIC_WRITE_MUTANTS,
  ...TOPIC_RECORD_MUTANTS,
  ...COMPRESSED_BATCH_MUTANTS,
  ...INPUT_MUTANTS,
  ...TOPIC_SETTING_MUTANTS,
  ...COMPACTION_MUTANTS,
  ...WORKER_MUTANTS,
  ...FORECAST_MUTANTS,
  ...MANIFEST_MUTANTS,
  ...DISK_MUTANTS,
  ...GAP_MUTANTS,
  ...TRANSACTION_STATE_MUTANTS,
  ...PACK_MUTANTS,
  ...TRANSACTION_STORAGE_MUTANTS,
  ...ARCHIVE_MUTANTS,
  ...TABLE_MUTANTS,
  ...JOB_MODEL_MUTANTS,
  ...SHARE_MODEL_MUTANTS,
  ...TASK_MUTANTS,
  ...OWNERSHIP_MUTANTS,
  ...QUEUE_MUTANTS,
  ...JOB_STORE_MUTANTS,
  ...MEMORY_MUTANTS,
  ...CLOCK_MUTANTS,
  ...COLD_WAIT_MUTANTS,
  ...STREAM_MUTANTS,
  ...STORE_MUTANTS,
  ...REVOCATION_MUTANTS,
  ...SCOPE_MUTANTS,
  ...ACCESS_CHANGE_MUTANTS,
  ...SHIFT_MUTANTS,
  ...SNAPSHOT_MUTANTS,
  ...LAG_MUTANTS,
  ...STEP_MUTANTS,
  ...SECOND_ITEM_MUTANTS,
  ...TRANSACTION_TOOL_MUTANTS,
  ...KAFKA_ACL_MUTANTS,
  ...KAFKA_DEFAULTS_MUTANTS,
  ...RECOVERY_FENCE_MUTANTS,
  ...UPGRADE_MUTANTS,
  ...ACCESS_STATE_MUTANTS,
  ...SEED_MUTANTS,
  ...TRANSACTIONAL_ID_MUTANTS,
  ...TRANSACTION_SEED_MUTANTS,
  ...IMPORT_MUTANTS,
  ...SWEEPER_MUTANTS,
  ...SCHEDULE_MUTANTS,
  ...TLS_MUTANTS,
];
