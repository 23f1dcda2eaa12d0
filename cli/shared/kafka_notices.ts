/**
 * Describes Kafka listeners, waiting clients, and nodes that disagree on --kafka-defaults,
 * for `proglog status` and the console. These notices do not affect the cluster's status:
 * any client can cause a wait, and nodes disagree during a rolling restart.
 */
import { KAFKA_PROTOCOLS } from "../../core/membership/kafka_tags.ts";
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
  readonly listeners?: readonly Record<
    "name" | "protocol" | "address",
    string
  >[];
  readonly anonymousGrants?: readonly string[];
}

/** A node, with its status if it has responded. */
interface NodeReport {
  readonly status:
    | Readonly<
      { nodeName: string; tls: boolean; kafka?: KafkaStatus | undefined }
    >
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
    ...describeListeners(nodes),
    ...describeDisagreement(brokers),
    ...new Set(brokers.flatMap(describeWaits)),
  ];
}

/** Returns a line for each listener, unless there is only the default one. */
export function describeListeners(nodes: readonly NodeReport[]): string[] {
  const all = nodes.flatMap(({ status }) =>
    status?.kafka?.listeners?.map((it) => ({ ...status, ...it })) ?? []
  );
  if (all.every(({ name, tls }) => name === (tls ? "ssl" : "plaintext"))) {
    return [];
  }
  const groups = Map.groupBy(all, (it) => `${it.name} (${it.protocol})`);
  return Array.from(groups, ([label, same]) => {
    const { protocol, tls, kafka } = same[0]!;
    const addresses = same.map(({ address }) => address).join(", ");
    const start = `Kafka listener ${label} at ${addresses} is open to`;
    if (!tls) return `${start} anyone on its machine`;
    const line = `${start} ${
      KAFKA_PROTOCOLS[protocol as "ssl"] ?? "its clients"
    }`;
    const grants = kafka?.anonymousGrants?.join(", ") || "it has no grants";
    return protocol === "plaintext"
      ? `${line}: ${grants.replaceAll(" *anonymous", "")}`
      : line;
  });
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
