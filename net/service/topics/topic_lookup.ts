/**
 * Describes topics from the local replica, so that every node can tell clients
 * where the partitions are, even during an election.
 */
import type { Action } from "../../../core/actions.ts";
import type { Scheduler } from "../../../core/env.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  collectInSteps,
  filterInSteps,
  mapInSteps,
  type Steps,
} from "../../../core/timing/steps.ts";
import { logNameBarrier } from "../barriers.ts";
import type { RaftGroup } from "../raft_group.ts";
import { authorizeAny, isPermitted, VIEW_ACTIONS } from "../logs/log_access.ts";
import type { Node } from "../node.ts";
import type { Call } from "../types.ts";
import {
  checkTopicName,
  describeTopic,
  type TopicInfo,
} from "./topic_changes.ts";
import { getTopicEpoch } from "./topic_epochs.ts";
import { findLiveTopic, noSuchTopicError } from "../logs/live_topics.ts";
import { checkNotRestoring } from "../logs/restore_gate.ts";

/** The name of a topic, or the ID of its first log. */
export type TopicRef = string | number;

/** The description of a requested topic, or the reason why there is none. */
export type LookupResult = TopicInfo | ProglogError;

/** How long a lookup waits for the read barrier before it uses the local state. */
const BARRIER_WAIT_MS = 1_000;

/** Finds the topics that a caller may see. */
export class TopicLookup {
  readonly #node: Node;
  readonly #scheduler: Scheduler;

  constructor(node: Node, scheduler: Scheduler) {
    this.#node = node;
    this.#scheduler = scheduler;
  }

  /**
   * Returns one result for each topic. A missing topic is `not_found` only if this
   * node is known to be up to date, and `unavailable` otherwise.
   */
  async find(
    call: Call,
    refs: readonly TopicRef[],
    actions: readonly Action[] = VIEW_ACTIONS,
  ): Promise<LookupResult[]> {
    const { raftGroup } = this.#node;
    const isCurrent = refs.length > 0 && await this.catchUp(raftGroup);
    const steps = mapInSteps(refs, (ref): LookupResult => {
      try {
        return describeRef(raftGroup, call, ref, actions);
      } catch (error) {
        if (!isProglogError(error)) throw error;
        const isUncertain = error.code === "not_found" && !isCurrent;
        return isUncertain ? staleStateError() : error;
      }
    });
    return await raftGroup.timeSlicer.run(steps, call.signal);
  }

  /** Returns the visible topics whose names have no "/", which Kafka forbids. */
  async list(call: Call): Promise<TopicInfo[]> {
    const { raftGroup } = this.#node;
    await this.catchUp(raftGroup);
    return await raftGroup.timeSlicer.run(
      describeAll(raftGroup, call),
      call.signal,
    );
  }

  /** Returns the size in bytes of each partition, or none if the topic is deleted. */
  getPartitionSizes({ id }: TopicInfo): number[] {
    const { logs, topics } = this.#node.raftGroup.replica;
    const logIds = topics.findByLog(id as LogId)?.topic.logIds ?? [];
    return logIds.map((logId) => logs.get(logId)!.sizeBytes);
  }

  /** Returns an error if a topic is being restored, and so may still lack partitions. */
  checkNotRestoring({ id }: Pick<TopicInfo, "id">): ProglogError | undefined {
    return checkNotRestoring(this.#node.raftGroup.replica, id as LogId);
  }

  /** Returns the epoch of a topic. */
  getEpoch({ id }: Pick<TopicInfo, "id">): number {
    return getTopicEpoch(this.#node.raftGroup.replica, id as LogId);
  }

  /**
   * Waits at a read barrier, and reports whether the local state is current. It
   * does so for known topics too, because a stale partition count would make a
   * producer send keys to the wrong partitions.
   */
  async catchUp(raftGroup: RaftGroup): Promise<boolean> {
    if (raftGroup.forwarder.leaders.leader() === undefined) return false;
    const timeout = new AbortController();
    const cancel = this.#scheduler.after(
      BARRIER_WAIT_MS,
      () => timeout.abort(staleStateError()),
    );
    try {
      await logNameBarrier(raftGroup, timeout.signal);
      return !raftGroup.replica.isSkippingCommands;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return false;
    } finally {
      cancel();
    }
  }
}

function* describeAll(raftGroup: RaftGroup, call: Call): Steps<TopicInfo[]> {
  const names = yield* filterInSteps(
    [...raftGroup.replica.logs.names()],
    (name) => !name.includes("/"),
  );
  return yield* collectInSteps(names, (log) => {
    const topic = findLiveTopic(raftGroup, log);
    const access = { log, actions: VIEW_ACTIONS };
    return topic && isPermitted(raftGroup.guard, call.peer, access)
      ? describeTopic(raftGroup, topic)
      : undefined;
  });
}

function describeRef(
  raftGroup: RaftGroup,
  call: Call,
  ref: TopicRef,
  actions: readonly Action[],
): TopicInfo {
  const name = typeof ref === "string" ? ref : findName(raftGroup, ref);
  checkTopicName(name);
  authorizeAny(raftGroup.guard, call.peer, { log: name, actions });
  const topic = findLiveTopic(raftGroup, name);
  if (topic === undefined) throw noSuchTopicError(name);
  return describeTopic(raftGroup, topic);
}

function findName({ replica }: RaftGroup, id: number): string {
  const found = replica.topics.findByLog(id as LogId);
  if (found?.partition === 0) return found.topic.name;
  throw new ProglogError("not_found", "There is no topic with this ID");
}

function staleStateError(): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot tell whether the topic exists: this node may be out of date",
    { outcome: "not_done" },
  );
}
