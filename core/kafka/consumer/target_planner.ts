/** Runs the assignor of a group, and keeps its result small enough to be stored. */
import { assign, type AssignorName } from "../assignors/assign.ts";
import { assignmentBytes, leavesReserve } from "./capacity.ts";
import type { MemberRecord } from "./member_record.ts";
import { groupByTopic } from "./partitions.ts";
import type { TopicInfo } from "./types.ts";

/** The partitions of each member, by member ID and topic. */
type Targets = ReadonlyMap<string, ReadonlyMap<string, readonly number[]>>;

/** The input of `TargetPlanner.plan`. */
export interface PlanRequest {
  readonly assignor: AssignorName;
  readonly members: Iterable<MemberRecord>;
  /** The subscribed topics that exist. */
  readonly topics: ReadonlyMap<string, TopicInfo>;
  /** The stored size of the members without their partitions. */
  readonly settingsBytes: number;
}

/** The partitions that a group has assigned, which it keeps if more do not fit. */
export class TargetPlanner {
  #assigned: AssignedPartitions;
  #isPartial = false;

  /** Continues from the targets of `members`. */
  constructor(members: readonly MemberRecord[]) {
    this.#assigned = countPartitions(
      new Map(members.map((member) => [member.id, getTarget(member)])),
    );
  }

  /** The approximate stored size of the last plan. */
  get sizeBytes(): number {
    return this.#assigned.sizeBytes;
  }

  /** Whether the last plan omits partitions. */
  get isPartial(): boolean {
    return this.#isPartial;
  }

  /** Returns the number of partitions of a topic in the last plan. */
  countAssigned(topic: string): number {
    return this.#assigned.counts.get(topic) ?? 0;
  }

  /** Assigns all partitions or, if they do not fit, those of the last plan. */
  plan({ assignor, members, topics, settingsBytes }: PlanRequest): Targets {
    const subscribers = Array.from(members, (member) => ({
      id: member.id,
      instanceId: member.instanceId,
      topics: member.settings.topics,
      current: getTarget(member),
    }));
    const all = new Map<string, number>();
    const kept = new Map<string, number>();
    let hasGrown = false;
    for (const [name, { partitionCount }] of topics) {
      const count = Math.min(this.countAssigned(name), partitionCount);
      all.set(name, partitionCount);
      if (count > 0) kept.set(name, count);
      hasGrown ||= count < partitionCount;
    }
    let targets = assign(assignor, subscribers, all);
    this.#assigned = countPartitions(targets);
    this.#isPartial = hasGrown && kept.size > 0 &&
      !leavesReserve(settingsBytes + this.sizeBytes);
    if (this.#isPartial) {
      targets = assign(assignor, subscribers, kept);
      this.#assigned = countPartitions(targets);
    }
    return targets;
  }
}

/** The number of assigned partitions by topic, and their approximate stored size. */
interface AssignedPartitions {
  readonly counts: ReadonlyMap<string, number>;
  readonly sizeBytes: number;
}

function countPartitions(targets: Targets): AssignedPartitions {
  const counts = new Map<string, number>();
  let sizeBytes = 0;
  for (const byTopic of targets.values()) {
    for (const [topic, { length }] of byTopic) {
      counts.set(topic, (counts.get(topic) ?? 0) + length);
      sizeBytes += assignmentBytes(topic, length);
    }
  }
  return { counts, sizeBytes };
}

function getTarget({ progress }: MemberRecord): Map<string, readonly number[]> {
  return new Map(
    groupByTopic(progress.target.values())
      .map(({ topic, partitions }) => [topic, partitions]),
  );
}
