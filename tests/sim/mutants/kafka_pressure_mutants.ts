/** Mutants of how the Kafka port behaves under pressure and failures. */
import type { Edit, Mutant } from "./mutant.ts";

const WRITES = "net/service/kafka/partitions/write_partitions.ts";
const BLOCKS = "net/service/kafka/partitions/partition_blocks.ts";
const LANE = "net/service/kafka/partitions/write_lane.ts";
const PRODUCE = "net/gateway/kafka/produce.ts";
const CONNECTION = "net/protocol/kafka/connection.ts";
const ORDER_TEST = "tests/net/gateway/kafka/produce_order_test.ts";
const RETRY_TEST = "tests/net/gateway/kafka/produce_retry_test.ts";
const FLAPPING_TEST = "tests/sim/node/kafka_retries_test.ts";
const LIMITS = "net/service/limits/subject_limits.ts";
const QUOTA_TEST = "tests/net/gateway/kafka/quota_test.ts";
const CHARGES_TEST = "tests/net/service/limits/request_charges_test.ts";
const LIMITS_TEST = "tests/net/service/limits/subject_limits_test.ts";
const RAFT_TEST = "tests/core/raft/scenario_test.ts";
const BROKERS_TEST = "tests/net/agent/kafka_brokers_test.ts";
const CONNECTION_TEST = "tests/net/protocol/kafka/connection_test.ts";

export const KAFKA_PRESSURE_MUTANTS: readonly Mutant[] = [
  killedBy(ORDER_TEST, "reject_a_kafka_batch_when_the_queue_is_full", {
    file: WRITES,
    find: "isFlowControlled: true",
    replace: "isFlowControlled: false",
  }),
  killedBy(ORDER_TEST, "decode_kafka_batches_without_a_limit", {
    file: "net/service/kafka/partitions/write_window.ts",
    find: "this.#inFlightBytes >= this.#bytesMax",
    replace: "false",
  }),
  killedBy(ORDER_TEST, "append_a_kafka_batch_after_a_failed_one", {
    file: WRITES,
    find: "lane.blocks.check(write, task.arrival)",
    replace: "undefined",
  }),
  killedBy(ORDER_TEST, "unblock_a_partition_before_its_response", {
    file: BLOCKS,
    find: "const [oldest = Infinity] = this.#pending.keys();",
    replace: "const oldest = Infinity;",
  }),
  killedBy(ORDER_TEST, "unblock_a_partition_with_buffered_requests", {
    file: CONNECTION,
    find: "if (!hasBacklog) this",
    replace: "this",
  }),
  killedBy(ORDER_TEST, "append_a_batch_that_crosses_an_error", {
    file: BLOCKS,
    find: "ROUND_TRIP_MAX_MS = 50",
    replace: "ROUND_TRIP_MAX_MS = 0",
  }),
  killedBy(FLAPPING_TEST, "report_a_sequence_error_behind_a_failure", {
    file: WRITES,
    find: "retriable ?? error",
    replace: "error",
  }),
  killedBy(FLAPPING_TEST, "close_the_connection_of_a_former_leader", {
    file: PRODUCE,
    find: "if (outcomes instanceof ProglogError) return;",
    replace:
      'if (outcomes instanceof ProglogError) return connection.finish("");',
  }),
  killedBy(RETRY_TEST, "resolve_a_failure_with_an_earlier_batch", {
    file: LANE,
    find: "if (failedArrival <= arrival) this",
    replace: "this",
  }),
  killedBy(RETRY_TEST, "hide_a_gap_in_the_sequence_forever", {
    file: LANE,
    find: "return stepBack < SEQUENCE_COUNT / 2;",
    replace: "return false;",
  }),
  killedBy(ORDER_TEST, "close_for_any_unacknowledged_failure", {
    file: PRODUCE,
    find: 'getScope(outcome) === "node"',
    replace: "true",
  }),
  {
    name: "close_the_connection_for_a_missing_topic",
    edits: [{
      file: PRODUCE,
      find: 'UNKNOWN_TOPIC_OR_PARTITION, "partition"',
      replace: 'UNKNOWN_TOPIC_OR_PARTITION, "node"',
    }],
    killers: [{ kind: "seeds", simulator: "node", seedsMax: 40 }],
  },
  killedBy(
    "tests/net/gateway/kafka/fetch_by_id_test.ts",
    "fetch_the_successor_of_a_topic_id",
    {
      file: "net/service/kafka/partition_lookup.ts",
      find: "topic?.logId !== topicId",
      replace: "topic === undefined",
    },
  ),
  killedBy(
    "tests/net/protocol/kafka/records/batch_test.ts",
    "keep_a_batch_before_1970_compressed",
    {
      file: "core/log/kafka/record_decoder.ts",
      find: "this.isPortable = false;\n    return NO_TIMESTAMP_FLAG;",
      replace: "return NO_TIMESTAMP_FLAG;",
    },
  ),
  killedBy(ORDER_TEST, "pipeline_kafka_batches_across_a_deletion", {
    file: WRITES,
    find: "  if (drained !== undefined) await drained;\n",
    replace: "",
  }),
  killedBy(QUOTA_TEST, "reject_a_kafka_request_above_its_quota", {
    file: "net/gateway/kafka/session.ts",
    find: "isPrepaid = true",
    replace: "isPrepaid = false",
  }),
  killedBy(QUOTA_TEST, "charge_a_kafka_batch_as_sent", {
    file: WRITES,
    find: "decodedBytes - write.encoded.length",
    replace: "0",
  }),
  killedBy(QUOTA_TEST, "pipeline_kafka_requests_ahead_of_their_charges", {
    file: CONNECTION,
    find: "handler.waitForCharges()",
    replace: "undefined",
  }),
  killedBy(QUOTA_TEST, "keep_a_delay_when_an_earlier_batch_expands", {
    file: LIMITS,
    find: "bytesDueMs + addedMs",
    replace: "bytesDueMs",
  }),
  killedBy(QUOTA_TEST, "queue_a_throttled_fetch_again", {
    file: "net/gateway/kafka/fetch.ts",
    find: "delays.get(call.connection)",
    replace: "undefined",
  }),
  killedBy(CHARGES_TEST, "apply_the_byte_rate_to_every_operation", {
    file: "net/service/requests/dispatcher.ts",
    find: "spec.responseBytes === undefined ? undefined : 0",
    replace: "0",
  }),
  killedBy(LIMITS_TEST, "count_no_connection_with_a_token", {
    file: LIMITS,
    find: "caller.connectionPeer ?? caller",
    replace: "caller",
  }),
  killedBy(ORDER_TEST, "share_the_disk_by_connection", {
    file: WRITES,
    find: 'window.lock(call.peer.subject ?? "")',
    replace: 'window.lock("")',
  }),
  killedBy(CONNECTION_TEST, "read_a_kafka_request_without_memory", {
    file: CONNECTION,
    find: "if (!reservation?.isGranted) return true;",
    replace: "if (reservation === undefined) return true;",
  }),
  killedBy(RAFT_TEST, "step_down_for_the_disk_without_a_successor", {
    file: "core/raft/leader.ts",
    find: "supporters.length >= majority(voterIds.length)",
    replace: "true",
  }),
  killedBy(RAFT_TEST, "lead_with_a_stalled_disk_during_a_snapshot", {
    file: "core/raft/leader.ts",
    find: "progress.snapshot !== undefined",
    replace: "false",
  }),
  killedBy(RAFT_TEST, "step_down_for_equally_slow_followers", {
    file: "core/raft/leader.ts",
    find: "SPEED_RATIO_MIN * writeLatencyMs",
    replace: "writeLatencyMs",
  }),
  killedBy(BROKERS_TEST, "describe_the_cluster_without_a_leader", {
    file: "net/agent/kafka_brokers.ts",
    find: "if (isCutOff(reading.sources)) {",
    replace: "if (false) {",
  }),
  killedBy(BROKERS_TEST, "accept_kafka_connections_while_cut_off", {
    file: "net/agent/kafka_brokers.ts",
    find: "if (!this.#wasCutOffRecently) return false;",
    replace: "return false;",
  }),
  killedBy(
    "tests/net/transport/socket_reader_test.ts",
    "keep_reading_a_paused_tls_socket",
    {
      file: "net/transport/socket_reader.ts",
      find: "else handle.readStop();",
      replace: "",
    },
  ),
  {
    name: "ignore_expansion_in_the_quota",
    edits: [{ file: LIMITS, find: "bytes <= 0", replace: "true" }],
    killers: [{ kind: "seeds", simulator: "node", seedsMax: 40 }],
  },
];

function killedBy(file: string, name: string, edit: Edit): Mutant {
  return { name, edits: [edit], killers: [{ kind: "test", file }] };
}
