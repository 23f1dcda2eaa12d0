/**
 * An operator who resets, describes, lists and deletes a consumer group without
 * members through the production client, and compares it with Kafka's OffsetFetch.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { fail } from "../../world/fail.ts";
import { MAIN_TOPIC } from "../model/cluster_model.ts";
import type { LogModel } from "../model/log_model.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

/** The errors that are a statement about the group or the request, and not a fault. */
const REJECTIONS: readonly string[] = [
  "not_found",
  "conflict",
  "invalid_argument",
  "offset_out_of_range",
  "permission_denied",
];

/** The workload of the operator, who is the only client of its group. */
export class GroupOperator implements Workload {
  readonly name = "the group operator";
  readonly pauseMaxMs = 1_000;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  #groupCount = 0;
  /** The group's offset in each partition. The group exists if it has one. */
  readonly #offsets = new Map<number, number>();

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#session = new KafkaSession(context.machine, "root");
  }

  async step(): Promise<boolean> {
    const { model, machine: { random, world } } = this.#context;
    const partitions = model.getPartitions(MAIN_TOPIC);
    if (partitions.length === 0) return false;
    const log = random.pick(partitions);
    const mode = random.chance(0.2) ? "dry_run" : "do";
    const deletes = this.#offsets.size > 0 && random.chance(0.3);
    try {
      await (deletes ? this.#delete(mode) : this.#reset(log, mode));
    } catch (error) {
      // Exemption: a change of unknown outcome may take effect at any later time, so
      // the operator continues with another group.
      if (this.#checkFault(error) !== "not_done") {
        this.#groupCount += 1;
        this.#offsets.clear();
      }
      return false;
    }
    try {
      await this.#describe(log);
      await this.#list();
    } catch (error) {
      this.#checkFault(error);
      return false;
    }
    world.countEvent("group_described");
    return await this.#fetchOffset(log);
  }

  close(): void {
    this.#session.close();
  }

  get #groupId(): string {
    return `audit-${this.#groupCount}`;
  }

  async #reset(log: LogModel, mode: "do" | "dry_run"): Promise<void> {
    const { client, random, world } = this.#context.machine;
    const { partition, history } = log;
    const offset = random.below(history.acknowledgedEnd + 1);
    const target = { topics: [MAIN_TOPIC], partitions: [partition], offset };
    const reset = (mode) => client.groups.reset(this.#groupId, target, mode);
    // Nobody else moves the group, so no leader may refuse the plan of a former one.
    const isConfirmed = mode === "do" && offset % 2 === 1;
    const { moves } = await reset(isConfirmed ? await reset("dry_run") : mode);
    this.#expect("the number of moves", moves.length, 1);
    const [{ fromOffset, toOffset }] = moves;
    this.#expect("the old offset", fromOffset, this.#offsets.get(partition));
    if (toOffset > offset) log.checkStart(toOffset, this.name);
    else this.#expect("the new offset", toOffset, offset);
    if (mode === "dry_run") return;
    this.#offsets.set(partition, toOffset);
    world.countEvent("group_reset");
  }

  async #delete(mode: "do" | "dry_run"): Promise<void> {
    const { client, world } = this.#context.machine;
    const filter = { names: [this.#groupId] };
    const { deleted } = await client.groups.delete(filter, mode);
    this.#expect("the deleted group", deleted.join(), this.#groupId);
    if (mode === "dry_run") return;
    this.#offsets.clear();
    world.countEvent("group_deleted");
  }

  async #describe({ partition, history }: LogModel): Promise<void> {
    const { acknowledgedEnd } = history;
    const { groups } = this.#context.machine.client;
    const group = await groups.describe(this.#groupId).catch((error) => {
      if (!isProglogError(error, "not_found")) throw error;
    });
    this.#expect("the existence", group !== undefined, this.#offsets.size > 0);
    if (group === undefined) return;
    const [{ partitions }] = group.topics;
    if (partitions[partition].nextOffset < acknowledgedEnd) {
      fail(`Groups: partition ${partition} ends before ${acknowledgedEnd}`);
    }
    for (const [n, info] of partitions.entries()) {
      const offset = this.#offsets.get(n);
      this.#expect(`the offset in ${n}`, info.committedOffset, offset);
      const unread = info.lag.records + info.lag.lostRecords;
      const expected = offset === undefined ? 0 : info.nextOffset - offset;
      this.#expect(`the lag in ${n}`, unread, expected);
    }
  }

  async #list(): Promise<void> {
    const { groups } = this.#context.machine.client;
    const listed = await Array.fromAsync(groups.list({ topic: MAIN_TOPIC }));
    const isListed = listed.some(({ name }) => name === this.#groupId);
    this.#expect("the presence in the list", isListed, this.#offsets.size > 0);
  }

  async #fetchOffset({ partition }: LogModel): Promise<boolean> {
    const response = await this.#session.request(OFFSET_FETCH, 7, {
      groupId: this.#groupId,
      topics: [{ name: MAIN_TOPIC, partitionIndexes: [partition] }],
    });
    const result = response?.topics[0]?.partitions[0];
    if ((response?.errorCode || result?.errorCode) !== KAFKA_ERROR.NONE) {
      this.#session.forgetLeader();
      return false;
    }
    const expected = this.#offsets.get(partition) ?? -1;
    this.#expect("the fetched offset", result!.committedOffset, expected);
    return true;
  }

  /** Returns the outcome of a request that a fault can explain, and fails otherwise. */
  #checkFault(error: unknown): string | undefined {
    if (!isProglogError(error)) throw error;
    const text = `a request for ${this.#groupId} failed: ${error.message}`;
    if (REJECTIONS.includes(error.code)) fail(`Groups: ${text}`);
    this.#context.machine.addTrace(text);
    return error.outcome;
  }

  #expect(what: string, actual: unknown, expected: unknown): void {
    if (actual === expected) return;
    fail(`Groups: ${what} of ${this.#groupId} is ${actual}, not ${expected}`);
  }
}
