/** The final checks of transactions, on live and on restored nodes. */
import { Buffer } from "node:buffer";
import { toCursorName } from "../../../net/group_cursor_names.ts";
import { fail } from "../world/fail.ts";
import { scanLog, type SimRecord } from "../world/log_reads.ts";
import {
  type CapturePeriod,
  checkAtomicity,
  type LogContents,
  type ObservedState,
} from "./model/atomicity.ts";
import type { ClusterModel } from "./model/cluster_model.ts";
import type { LogModel } from "./model/log_model.ts";
import type { Consumer } from "./model/transaction.ts";
import type { TransactionModel } from "./model/transaction_model.ts";
import type { NodeWorld } from "./node_world.ts";
import type { SimNode } from "./sim_node.ts";
import { checkSurvivingProducers } from "./surviving_producers.ts";

/** The time within which abandoned transactions end. It exceeds their timeouts. */
export const TRANSACTION_END_MAX_MS = 12_000;

/** Describes a transaction that is still in progress on a node, if there is one. */
export function findUnfinishedTransaction(
  nodes: readonly SimNode[],
): string | undefined {
  for (const { id, replica } of nodes) {
    if (replica === undefined) return `${id} is not up`;
    const { transactions, atomicWrites } = replica.sections;
    if (transactions.open.size > 0) {
      return `${id} has an open transaction`;
    }
    if (atomicWrites.unpublishedBytes > 0) {
      return `${id} has unpublished records`;
    }
  }
  return undefined;
}

/** Describes an aborted range that a node remembers although records follow it. */
export function findUnforgottenRange(
  model: TransactionModel,
  nodes: readonly SimNode[],
): string | undefined {
  for (const { id, replica } of nodes) {
    if (replica === undefined) return `${id} is not up`;
    const { logs, transactions } = replica.sections;
    for (const { name } of model.kafkaLogs) {
      const log = logs.get(logs.findId(name)!)!;
      const range = transactions.listAborted(log.id)
        .find(({ end }) => end < log.nextOffset);
      if (range === undefined) continue;
      return `${id} has not forgotten the aborted range before offset ${range.end} of ${name}`;
    }
  }
  return undefined;
}

/** Checks the transactions on a node that has caught up, which settles their outcomes. */
export async function checkLiveTransactions(
  { transactions, liveLogs }: ClusterModel,
  node: SimNode,
): Promise<void> {
  const state = await readState(transactions, node, {
    name: node.id,
    period: { fromMs: Infinity, toMs: Infinity },
    sharedLogs: liveLogs,
  });
  for (const transaction of checkAtomicity(transactions, state)) {
    transaction.recordAbort(`${node.id} lacks its records`);
  }
  checkPacks(
    transactions,
    node.disk.paths().map((path) => [path, node.disk.contentOf(path)]),
  );
}

/** The origin of a node's state, and the shared logs that it includes. */
interface StateSource {
  readonly name: string;
  readonly period: CapturePeriod;
  readonly sharedLogs: readonly LogModel[];
}

/** Checks the transactions and their producers on the only node of a restored cluster. */
export async function checkRestoredTransactions(
  model: TransactionModel,
  world: NodeWorld,
  source: StateSource,
): Promise<void> {
  const [node] = world.nodes.values();
  const endMs = world.events.nowMs + TRANSACTION_END_MAX_MS;
  while (findUnfinishedTransaction([node]) && await world.step(endMs));
  const problem = findUnfinishedTransaction([node]);
  if (problem) throw world.violation ?? fail(`Restore: ${problem}`);
  await world.runChecks([
    readState(model, node, source).then((it) => checkAtomicity(model, it)),
  ]);
  await world.runChecks([checkSurvivingProducers(world, model.producers)]);
}

/** Fails if one of the files is a pack that holds an aborted value. */
export function checkPacks(
  model: TransactionModel,
  files: Iterable<readonly [string, Uint8Array]>,
): void {
  const values = model.all.filter(({ outcome }) => outcome === "aborted")
    .flatMap(({ writes }) => writes).flatMap(({ values }) => values);
  for (const [path, content] of files) {
    if (!path.includes("/packs/")) continue;
    const bytes = Buffer.from(content);
    const value = values.find((it) => bytes.includes(it));
    if (value) fail(`Packs: the aborted value ${value} is in ${path}`);
  }
}

/** Reads all records of a node, and checks each against the history of its log. */
async function readState(
  model: TransactionModel,
  node: SimNode,
  { name, period, sharedLogs }: StateSource,
): Promise<ObservedState> {
  const logs = new Map<LogModel, LogContents>();
  for (const logModel of [...model.logs, ...sharedLogs]) {
    const log = node.replica!.findLog(logModel.name);
    const records: SimRecord[] = [];
    if (log !== undefined) {
      const mayHaveGaps = model.kafkaLogs.includes(logModel);
      await scanLog(
        { disk: node.disk, log, mayHaveGaps, mayEndInGap: mayHaveGaps },
        { onRecord: (record) => records.push(record) },
      );
    }
    for (const record of records) logModel.recordRead(record, name);
    const start = log?.lowestOffset ?? 0;
    logModel.checkStart(start, name);
    logs.set(logModel, { start, records });
  }
  return {
    name,
    period,
    logs,
    isProcessed: (consumer, offset) => isProcessed(node, consumer, offset),
  };
}

function isProcessed(
  { replica }: SimNode,
  { kind, name, log }: Consumer,
  offset: number,
): boolean {
  const { logs, cursors, queues } = replica!.sections;
  const ref = {
    logId: logs.findId(log.name)!,
    name: kind === "group" ? toCursorName(name) : name,
  };
  return kind === "queue"
    ? queues.get(ref)?.finished.has(offset) ?? false
    : offset < (cursors.get(ref)?.offset ?? 0);
}
