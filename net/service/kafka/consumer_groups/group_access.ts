/** The first steps of the operations on consumer groups and their offsets. */
import { parseEndpoint } from "../../../../core/address.ts";
import type { StoredMember } from "../../../../core/cluster/groups/consumer_group_types.ts";
import { isShareGroup } from "../../../../core/cluster/groups/generation_changes.ts";
import type { Topic } from "../../../../core/cluster/topics/topics.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { quoteName } from "../../../../core/names.ts";
import { ITEMS_PER_STEP, type Steps } from "../../../../core/timing/steps.ts";
import { leaderBarrier } from "../../barriers.ts";
import { leaderContext } from "../../leader_reads.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { checkStateComplete } from "../../replica.ts";
import type { Call, Caller } from "../../types.ts";
import type { Action } from "../../../../core/actions.ts";
import { isDenial } from "../../access/guard.ts";
import { findLiveTopic } from "../../logs/live_topics.ts";

/** A partition of a topic. */
export interface PartitionRef {
  readonly topic: string;
  /** The ID of the topic's first log. If it is set, `topic` is only a label. */
  readonly topicId?: number;
  readonly partition: number;
}

/**
 * Resolves when the state includes every acknowledged change, and the commits that
 * these groups had in flight. Rejects with `not_leader` or `unavailable`.
 */
export async function groupBarrier(
  raftGroup: RaftGroup,
  call: Call,
  groupIds: Iterable<string> = [],
): Promise<void> {
  const leaderTerm = raftGroup.leaderTerm.confirmed ??
    await raftGroup.leaderTerm.confirm();
  const writes: Promise<unknown>[] = [];
  let count = 0;
  for (const id of groupIds) {
    if (++count % ITEMS_PER_STEP === 0) await raftGroup.timeSlicer.yieldIfDue();
    const write = raftGroup.offsetWriter.pending(id);
    if (write !== undefined) writes.push(write);
    const transactionalWrite = raftGroup.transactions.waitForOffsets(id);
    if (transactionalWrite !== undefined) writes.push(transactionalWrite);
  }
  await Promise.all([leaderBarrier(raftGroup, call), ...writes]);
  leaderTerm.throwIfAborted();
  checkStateComplete(raftGroup);
}

/**
 * Lets a long scan yield to the event loop if that is due. Rejects if the request or
 * the leadership has ended meanwhile.
 */
export async function pauseScan(
  raftGroup: RaftGroup,
  call: Call,
): Promise<void> {
  const pause = raftGroup.timeSlicer.yieldIfDue();
  if (pause !== undefined) await pause;
  call.signal.throwIfAborted();
  leaderContext(raftGroup, call).recheck();
}

/**
 * Runs a scan in time slices, after `groupBarrier`. Rejects if the request, the term or
 * the caller's access ends meanwhile, because the remaining groups would appear to be missing.
 */
export async function runScan<T>(
  raftGroup: RaftGroup,
  call: Call,
  steps: Steps<T>,
): Promise<T> {
  const leaderTerm = raftGroup.leaderTerm.confirmed ??
    await raftGroup.leaderTerm.confirm();
  return await raftGroup.timeSlicer.run(steps, {
    throwIfAborted(): void {
      call.signal.throwIfAborted();
      leaderTerm.throwIfAborted();
      checkStateComplete(raftGroup);
      call.peer.verify?.();
    },
  });
}

/** Returns the current members of a group. */
export function currentMembers(
  raftGroup: RaftGroup,
  groupId: string,
): readonly StoredMember[] {
  const source = raftGroup.leaderTerm.confirmed === undefined
    ? raftGroup.replica.consumerGroups.get(groupId)?.generation
    : raftGroup.coordinator.describe(groupId);
  return source?.members ?? [];
}

/** Returns the logs in which a group has a position, or a share group has a queue. */
export function listGroupLogs(
  { replica }: RaftGroup,
  groupId: string,
): LogId[] {
  const stored = replica.consumerGroups.get(groupId);
  if (stored === undefined) return [];
  if (!isShareGroup(stored)) {
    const adoptable = replica.consumerGroups.listAdoptableLogs(stored);
    return [...stored.offsets.keys(), ...adoptable];
  }
  return [...replica.queues.values()]
    .filter(({ name }) => name === stored.cursorName)
    .map(({ logId }) => logId);
}

/** Returns the error for a group that does not exist. */
export function noSuchGroupError(groupId: string): ProglogError {
  const message = `There is no consumer group ${quoteName(groupId)}`;
  return new ProglogError("not_found", message);
}

/** Finds the logs of the partitions of one request. It authorizes each topic once. */
export class PartitionResolver {
  readonly #raftGroup: RaftGroup;
  readonly #caller: Caller;
  readonly #action: Action;
  readonly #topics = new Map<string, Topic | ProglogError | undefined>();
  #notFound: ProglogError | undefined;

  constructor(
    raftGroup: RaftGroup,
    caller: Caller,
    action: Action = "consume",
  ) {
    this.#action = action;
    this.#raftGroup = raftGroup;
    this.#caller = caller;
  }

  /**
   * Returns the log of a partition, a denial if the caller may not access the
   * topic, or `not_found`.
   */
  resolve(ref: PartitionRef): LogId | ProglogError {
    const name = this.findName(ref);
    if (name === undefined) return this.notFound;
    if (!this.#topics.has(name)) this.#topics.set(name, this.#open(name));
    const topic = this.#topics.get(name);
    if (topic instanceof ProglogError) return topic;
    return topic?.logIds[ref.partition] ?? this.notFound;
  }

  /** Returns the name of a partition's topic, or undefined if its ID is unknown. */
  findName({ topic, topicId }: PartitionRef): string | undefined {
    if (topicId === undefined) return topic;
    const found = this.#raftGroup.replica.topics.findByLog(topicId as LogId);
    return found?.partition === 0 ? found.topic.name : undefined;
  }

  /** The error for a partition that does not exist. */
  get notFound(): ProglogError {
    return this.#notFound ??= new ProglogError(
      "not_found",
      "There is no such topic or partition",
    );
  }

  #open(name: string): Topic | ProglogError | undefined {
    try {
      this.#raftGroup.guard.authorize(this.#caller, name, this.#action);
    } catch (error) {
      if (isDenial(error)) return error;
      throw error;
    }
    return findLiveTopic(this.#raftGroup, name);
  }
}

/** Returns the subject and the host by which a member is listed. */
export function identifyClient(
  { peer }: Call,
): { subject: string; clientHost: string } {
  const { subject = "", address } = peer;
  return { subject, clientHost: `/${parseEndpoint(address)?.host ?? address}` };
}
