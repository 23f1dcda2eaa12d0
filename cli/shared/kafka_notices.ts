/**
 * Describes Kafka listeners, waiting clients, open transactions, and nodes that disagree on --kafka-defaults,
 * for `proglog status` and the console. These notices do not affect the cluster's status:
 * any client can cause a wait, and nodes disagree during a rolling restart.
 */
import { KAFKA_PROTOCOLS } from "../../core/membership/kafka_tags.ts";
import {
  describeWait,
  getWaitRemedy,
  type KafkaWait,
} from "../../core/text/kafka_waits.ts";
import {
  type ArchiveLocation,
  formatRestoreCommand,
} from "../text/command_line.ts";
import {
  describeOpenTransaction,
  isOverdue,
  type OpenTransaction,
} from "./node_problems.ts";

/** The age from which a transaction that withholds records is mentioned. */
const TRANSACTION_NOTICE_AGE_MS = 10_000;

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
      {
        nodeName: string;
        tls: boolean;
        kafka?: KafkaStatus | undefined;
        storage?:
          | { readonly archive?: ArchiveLocation | undefined }
          | undefined;
        oldestTransaction?: OpenTransaction | undefined;
      }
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
  const [archive] = nodes.flatMap(({ status }) =>
    status?.storage?.archive ?? []
  );
  return [
    ...describeListeners(nodes),
    ...describeDisagreement(brokers),
    ...describeWaits(brokers, formatRestoreCommand(archive)),
    ...nodes.flatMap(({ status }) =>
      describeWithholding(status?.oldestTransaction)
    ),
  ];
}

/** The summary of the condition that `hasWaitingClients` reports. */
export const WAITING_CLIENTS = "clients wait for a topic or a transaction";

/** Reports whether clients wait for a missing topic, or for a transaction that stays open. */
export function hasWaitingClients(nodes: readonly NodeReport[]): boolean {
  return nodes.some(({ status }) =>
    Boolean(status?.kafka?.waitCount) ||
    describeWithholding(status?.oldestTransaction).length > 0
  );
}

/**
 * Describes a transaction that stops readers, but is not yet a problem of the cluster:
 * applications such as Flink keep one open between two checkpoints.
 */
function describeWithholding(
  transaction: OpenTransaction | undefined,
): string[] {
  if (
    transaction === undefined || isOverdue(transaction) ||
    Number(transaction.ageMs) < TRANSACTION_NOTICE_AGE_MS ||
    Number(transaction.withheldRecords) === 0
  ) return [];
  const { summary, detail } = describeOpenTransaction(transaction);
  return [
    `${summary}: ${detail}. If its producer is not running, see \`proglog cluster transactions\``,
  ];
}

/** Returns a line for each listener, unless there is only the default one. */
export function describeListeners(nodes: readonly NodeReport[]): string[] {
  const all = nodes.flatMap(({ status }) => {
    const { listeners = [], anonymousGrants = [] } = status?.kafka ?? {};
    return listeners.map((listener) => ({
      ...listener,
      hasTls: status!.tls,
      anonymousGrants,
    }));
  });
  const isDefault = all.every(({ name, hasTls }) =>
    name === (hasTls ? "ssl" : "plaintext")
  );
  if (isDefault) return [];
  const groups = Map.groupBy(
    all,
    ({ name, protocol }) => `${name} (${protocol})`,
  );
  return Array.from(groups, ([label, same]) => {
    const { protocol, hasTls, anonymousGrants } = same[0]!;
    const addresses = same.map(({ address }) => address).join(", ");
    const audience = hasTls
      ? describeAudience(protocol, anonymousGrants)
      : "anyone on its machine";
    return `Kafka listener ${label} at ${addresses} is open to ${audience}`;
  });
}

/** Describes the clients that a protocol admits on a node with access control. */
function describeAudience(protocol: string, grants: readonly string[]): string {
  const audiences: Readonly<Record<string, string>> = KAFKA_PROTOCOLS;
  const audience = audiences[protocol] ?? "its clients";
  if (protocol !== "plaintext") return audience;
  const rules = grants.map((grant) => grant.replace(" *anonymous", ""));
  return `${audience}: ${rules.join(", ") || "it has no grants"}`;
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

function describeWaits(
  brokers: readonly BrokerStatus[],
  restoreCommand: string,
): string[] {
  // The producer and the consumer of one application often have the same client ID.
  const byText = Map.groupBy(
    brokers.flatMap(({ waits }) => waits),
    describeWait,
  );
  const lines = Array.from(
    byText,
    ([text, [wait]]) => `${text}. ${getWaitRemedy(wait!, restoreCommand)}`,
  );
  const omissions = brokers.filter(({ waits, waitCount }) =>
    waitCount > waits.length
  )
    .map(({ name, waits, waitCount }) =>
      `${name}: only the longest ${waits.length} of ${waitCount} waits of Kafka clients are listed`
    );
  return [...lines, ...omissions];
}
