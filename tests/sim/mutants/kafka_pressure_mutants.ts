/** Mutants of how the Kafka port behaves under pressure and failures. */
import type { Edit, Mutant } from "./mutant.ts";

const WRITES = "net/service/partitions/write_partitions.ts";
const CONNECTION = "net/protocol/kafka/connection.ts";
const ORDER_TEST = "tests/net/gateway/kafka/produce_order_test.ts";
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
    file: "net/service/partitions/write_window.ts",
    find: "this.#inFlightBytes >= WRITE_WINDOW_BYTES",
    replace: "false",
  }),
  killedBy(ORDER_TEST, "append_a_kafka_batch_after_a_failed_one", {
    file: WRITES,
    find: "lane.checkBlocked(write) ?? ",
    replace: "",
  }),
  killedBy(ORDER_TEST, "pipeline_kafka_batches_across_a_deletion", {
    file: WRITES,
    find: "  if (drained !== undefined) await drained;\n",
    replace: "",
  }),
  killedBy(ORDER_TEST, "reject_a_kafka_batch_above_its_quota", {
    file: "net/service/partitions/partition_operations.ts",
    find: "isPrepaid: true",
    replace: "isPrepaid: false",
  }),
  killedBy(CONNECTION_TEST, "read_a_kafka_request_without_memory", {
    file: CONNECTION,
    find: "if (!reservation?.isGranted) return true;",
    replace: "if (reservation === undefined) return true;",
  }),
  killedBy(RAFT_TEST, "step_down_for_the_disk_without_a_successor", {
    file: "core/raft/disk_stall.ts",
    find: "fasterIds.length >= majority(voterIds.length)",
    replace: "true",
  }),
  killedBy(RAFT_TEST, "step_down_for_equally_slow_followers", {
    file: "core/raft/disk_stall.ts",
    find: "SPEED_RATIO_MIN * writeLatencyMs",
    replace: "writeLatencyMs",
  }),
  killedBy(BROKERS_TEST, "describe_the_cluster_without_a_leader", {
    file: "net/agent/kafka_brokers.ts",
    find: "if (isCutOff(reading.sources)) {",
    replace: "if (false) {",
  }),
];

function killedBy(file: string, name: string, edit: Edit): Mutant {
  return { name, edits: [edit], killers: [{ kind: "test", file }] };
}
