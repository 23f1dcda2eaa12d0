/**
 * Describes waiting Kafka clients, and nodes that disagree on --kafka-defaults, for
 * `proglog status` and the console. These notices do not affect the cluster's status:
 * any client can cause a wait, and nodes disagree during a rolling restart.
 */
import {
  describeWait,
  getWaitRemedy,
  type KafkaWait,
} from "../../core/text/kafka_waits.ts";

/** The fields of the message KafkaStatus. */
interface KafkaStatus {
  readonly hasDefaults: boolean;
  readonly waits: readonly KafkaWait[];
  readonly waitCount: number;
}

/** A node, with its status if it has responded. */
interface NodeReport {
  readonly status:
    | { readonly nodeName: string; readonly kafka?: KafkaStatus | undefined }
    | undefined;
}

/** The status of a node that serves Kafka clients. */
type BrokerStatus = KafkaStatus & { readonly name: string };

/** Returns one line per notice. A wait that several nodes report appears once. */
export function listKafkaNotices(nodes: readonly NodeReport[]): string[] {
  const brokers = nodes.flatMap(({ status }) =>
    status?.kafka ? [{ ...status.kafka, name: status.nodeName }] : []
  );
  return [
    ...describeDisagreement(brokers),
    ...new Set(brokers.flatMap(describeWaits)),
  ];
}

function describeDisagreement(brokers: readonly BrokerStatus[]): string[] {
  const [enabled, disabled] = [true, false].map((value) =>
    brokers.filter(({ hasDefaults }) => hasDefaults === value)
      .map(({ name }) => name).join(", ")
  );
  if (enabled === "" || disabled === "") return [];
  return [
    `--kafka-defaults is set on ${enabled} but not on ${disabled}, so topic creation and read_uncommitted depend on the node that serves a request. Set it on all nodes or on none`,
  ];
}

function describeWaits({ name, waits, waitCount }: BrokerStatus): string[] {
  const lines = waits.map((wait) =>
    `${describeWait(wait)}. ${getWaitRemedy(wait)}`
  );
  if (waitCount > waits.length) {
    lines.push(
      `${name}: only the longest ${waits.length} of ${waitCount} waits of Kafka clients are listed`,
    );
  }
  return lines;
}
