/**
 * A workload for additional logs that share the Raft group with "default". Each
 * log has its own retention and history checker. Each value names its log, so
 * readers detect a record that is in the wrong log, out of order, duplicated or
 * lost.
 */
import {
  encodeLogCommand,
  type LogChange,
  type LogCommand,
} from "../../../core/cluster/logs/log_commands.ts";
import { isProglogError, outcomeOf } from "../../../core/errors.ts";
import { offset } from "../../../core/ids.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { fail } from "../world/fail.ts";
import type { SimOptions } from "../world/options.ts";
import { SeededRandom } from "../world/random.ts";
import { HistoryChecker } from "../world/history_checker.ts";
import { createHistoryAudit, LogAuditor } from "./audits.ts";
import { checkRecords } from "./replica_checks.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import type { ReplicaNode } from "./replica_node.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

/**
 * How the simulated operator treats a log.
 *
 * - kept: has no limit, and is trimmed only by `trimFirstRecord`.
 * - trimmed: has the nodes' default limits and is trimmed occasionally.
 * - unlimited: starts with an age limit, which the operator later removes.
 * - deleted: has no limit, and the operator eventually deletes it.
 */
type Policy = "kept" | "trimmed" | "unlimited" | "deleted";

const POLICIES: readonly Policy[] = [
  "kept",
  "trimmed",
  "unlimited",
  "deleted",
  "trimmed",
];
const NO_LIMITS: LogChange = {
  retentionBytes: Infinity,
  retentionMs: Infinity,
};
const FIRST_AGE_MAX_MS = 1_200;
/** Mean time until the operator removes the limit of a log, or deletes one. */
const OPERATOR_EVERY_MS = 700;

interface ExtraLog {
  readonly name: string;
  readonly policy: Policy;
  readonly history: HistoryChecker;
  /** Progress of the request that removes its limit or deletes it. */
  change: "none" | "sent" | "acknowledged";
  readonly auditor: LogAuditor;
}

const utf8 = new TextEncoder();

/** Creates, writes, trims, alters and deletes the additional logs. */
export class ExtraLogs {
  readonly #cluster: ReplicaCluster;
  readonly #random: SeededRandom;
  readonly #everyMs: number;
  readonly #logs: readonly ExtraLog[];
  #sentCount = 0;

  constructor(cluster: ReplicaCluster, options: SimOptions) {
    this.#cluster = cluster;
    this.#random = new SeededRandom(options.seed ^ 0x10c5);
    this.#everyMs = options.proposeEveryMs;
    // Live records keep old segments from being dropped, so some runs have no
    // additional log.
    const count = this.#random.pick([0, 2, 3, 5]);
    this.#logs = POLICIES.slice(0, count).map((policy, n) =>
      this.#define(`side/${n}`, policy)
    );
  }

  #define(name: string, policy: Policy): ExtraLog {
    const history = new HistoryChecker();
    const { limits } = this.#cluster;
    if (policy === "trimmed") history.deletions.setLimits(limits);
    if (policy === "unlimited") {
      const own = { bytesMax: Infinity, ageMaxMs: FIRST_AGE_MAX_MS };
      history.deletions.setLimits({ ...limits, ...own });
    }
    const audit = createHistoryAudit(history, `${name}:`);
    const auditor = new LogAuditor(this.#cluster, name, audit);
    return { name, policy, history, change: "none", auditor };
  }

  /** Schedules requests until the safety phase ends. */
  start(): void {
    if (this.#logs.length === 0) return;
    const every = (
      meanMs: number,
      run: (replica: Replica, log: ExtraLog) => Promise<void>,
    ) => this.#cluster.every(meanMs, () => this.#request(run));
    every(this.#everyMs, (replica, log) => this.#produce(replica, log));
    every(this.#everyMs * 8, (replica, log) => this.#trim(replica, log));
    every(
      OPERATOR_EVERY_MS / this.#logs.length,
      (replica, log) => this.#change(replica, log),
    );
    this.#cluster.every(this.#everyMs * 4, () => {
      const node = this.#random.pick([...this.#cluster.nodes.values()]);
      for (const { auditor } of this.#logs) auditor.start(node);
    });
  }

  /** Deletes the first record of the kept log, if there is one. */
  async trimFirstRecord(leader: Replica): Promise<void> {
    const kept = this.#logs.find(({ policy }) => policy === "kept");
    if (kept === undefined || kept.history.knownEnd === 0) return;
    const log = leader.findLog(kept.name) ??
      fail(`Logs: the leader has no log ${kept.name}`);
    await trim(log, kept.history, 1);
  }

  /** Returns the values whose deletion was acknowledged. */
  getDeletedValues(): string[] {
    return this.#logs.flatMap(({ policy, change, history }) =>
      policy === "deleted" && change === "acknowledged"
        ? history.getValuesBefore(Infinity)
        : history.getValuesBefore()
    );
  }

  /** Checks all logs of a member that has caught up. */
  async check(node: ReplicaNode): Promise<void> {
    for (const { name, history, policy, change } of this.#logs) {
      const log = node.replica?.findLog(name);
      const deletion = policy === "deleted" ? change : "none";
      if (log !== undefined && deletion === "acknowledged") {
        fail(`Logs: ${node.id} has the deleted log ${name}`);
      }
      if (log !== undefined) {
        await checkRecords(history, node, log);
      } else if (history.knownEnd > 0 && deletion === "none") {
        fail(`Logs: ${node.id} has no log ${name}`);
      }
    }
  }

  /** Runs a request for a random log on a random server. */
  #request(run: (replica: Replica, log: ExtraLog) => Promise<void>): void {
    const random = this.#random;
    this.#cluster.request(random, (it) => run(it, random.pick(this.#logs)));
  }

  async #produce(replica: Replica, extra: ExtraLog): Promise<void> {
    const { name, history } = extra;
    const log = replica.findLog(name);
    if (log === undefined) return await this.#create(replica, extra);
    const count = this.#random.between({ from: 1, to: 3 });
    const values = Array.from(
      { length: count },
      () => `${name}:${++this.#sentCount}`,
    );
    const records = encodeRecords(
      values.map((value) => ({ value: utf8.encode(value) })),
    );
    const floor = history.acknowledgedEnd;
    history.deletions.recordProduce(values);
    try {
      const accepted = await log.propose({ records, count });
      this.#cluster.countEvent("log_produced");
      history.recordAcknowledgement(values, accepted, floor);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (outcomeOf(error) !== "not_done") return;
      for (const value of values) history.recordRejection(value);
    }
  }

  async #create(replica: Replica, log: ExtraLog): Promise<void> {
    const { name, policy } = log;
    if (log.change !== "none") return;
    const change = policy === "trimmed"
      ? {}
      : policy === "unlimited"
      ? { ...NO_LIMITS, retentionMs: FIRST_AGE_MAX_MS }
      : NO_LIMITS;
    const command = { kind: "create", name, createdBy: "", change } as const;
    const isCreated = await execute(replica, command);
    this.#cluster.countEvent(isCreated ? "log_created" : "log_known");
  }

  async #trim(replica: Replica, extra: ExtraLog): Promise<void> {
    const { name, policy, history } = extra;
    const log = replica.findLog(name);
    if (policy !== "trimmed" || log === undefined) return;
    const before = this.#random.between({ from: 0, to: history.knownEnd });
    await trim(log, history, before);
    this.#cluster.countEvent("log_trimmed");
  }

  /** Removes the limit of a log or deletes the log, according to its policy. */
  async #change(replica: Replica, log: ExtraLog): Promise<void> {
    const { name, policy, history } = log;
    const id = replica.sections.logs.findId(name);
    const isChanged = policy === "unlimited" || policy === "deleted";
    if (!isChanged || id === undefined || log.change === "acknowledged") return;
    // Once a record is known, no create request can take effect any more.
    if (history.knownEnd === 0) return;
    log.change = "sent";
    const command: LogCommand = policy === "deleted"
      ? { kind: "delete", id }
      : { kind: "alter", id, change: NO_LIMITS };
    if (!await execute(replica, command)) return;
    log.change = "acknowledged";
    history.deletions.recordLimitsRemoved(this.#sentCount);
    this.#cluster.countEvent(`log_${policy}`);
  }
}

/** Trims a log, and records the request and its success in the history. */
async function trim(
  log: Pick<Replica, "trim">,
  { deletions }: HistoryChecker,
  before: number,
): Promise<void> {
  deletions.recordTrimRequest(before);
  await log.trim(offset(before));
  deletions.recordTrimSuccess(before);
}

async function execute(replica: Replica, command: LogCommand) {
  const bytes = encodeLogCommand(command);
  const { ok } = await replica.execute({ section: LOGS, bytes });
  return ok;
}
