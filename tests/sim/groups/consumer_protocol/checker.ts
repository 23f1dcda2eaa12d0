/** The invariants of the consumer protocol. Ownership is what the processes believe. */
import assert from "node:assert/strict";
import type { Generation } from "../../../../core/cluster/groups/consumer_group_types.ts";
import { isConsumerGeneration } from "../../../../core/cluster/groups/generation_changes.ts";
import { decodeMembers } from "../../../../core/kafka/consumer/member_record.ts";
import { findSubscribedTopics } from "../../../../core/kafka/consumer_protocol.ts";
import { GENERATION_BYTES_MAX } from "../../../../core/limits.ts";
import type { MemberClaim } from "../../../../core/kafka/types.ts";
import type { SimCluster } from "../cluster.ts";
import { GROUP_ID } from "../options.ts";
import {
  type Environment,
  listPartitions,
  type Partition,
  type Process,
  toKey,
} from "./process.ts";

/** Checks the ownership of partitions. */
export class Checker {
  readonly #environment: Environment;
  /** The last process that owned each partition alone, with its claim at that time. */
  readonly #lastOwners = new Map<
    string,
    { process: Process; claim: MemberClaim }
  >();

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /**
   * Checks that no partition has two owners. Unless the run is strict, a process
   * may not know yet that it has timed out, but then it must be unable to commit.
   */
  checkOwners(processes: readonly Process[]): void {
    const { cluster, world } = this.#environment;
    const holdings = processes.flatMap((process) =>
      process.owned
        .filter(({ topic, topicId }) =>
          cluster.topics.get(topic)?.id === topicId
        )
        .map((partition) => ({ process, partition }))
    );
    for (
      const [key, list] of Map.groupBy(holdings, (it) => toKey(it.partition))
    ) {
      const [{ process, partition }] = list;
      if (list.length === 1) {
        this.#checkHandover(process, partition);
        continue;
      }
      const names = list.map(({ process }) => process.name).join(" and ");
      assert.ok(!world.options.isStrict, `${names} own ${key}`);
      world.note("stale_owner");
      // Exemption: a classic group checks only the generation, as in Kafka, so
      // a client must not commit between JoinGroup and SyncGroup.
      const isClassic = !cluster.coordinator.describe(GROUP_ID)?.consumer;
      const committers = list.filter(({ process }) =>
        !(isClassic && process.awaitsAssignment) &&
        mayCommit(cluster, process.claim, [partition])
      );
      assert.ok(committers.length < 2, `${names} may commit ${key}`);
    }
  }

  /** Checks that each subscribed partition has one owner, which may commit. */
  checkSettled(processes: readonly Process[]): void {
    const { cluster, world: { options } } = this.#environment;
    const all = listPartitions(
      cluster,
      processes.flatMap(({ topics }) => topics),
    );
    assert.deepEqual(
      processes.flatMap(({ owned }) => owned).map(toKey).sort(),
      all.map(toKey).sort(),
      "Not every partition has exactly one owner",
    );
    for (const { name, claim, owned, topics } of processes) {
      assert.ok(
        owned.every(({ topic }) => topics.includes(topic)),
        `${name} owns a partition of a topic to which it does not subscribe`,
      );
      assert.ok(mayCommit(cluster, claim, owned), `${name} may not commit`);
    }
    assert.equal(cluster.coordinator.describe(GROUP_ID)?.state, "Stable");
    if (!options.hasEqualSubscriptions || options.assignor === "range") return;
    const loads = processes.map(({ owned }) => owned.length);
    assert.ok(
      Math.max(...loads) - Math.min(...loads) <= 1,
      `The loads ${loads} are unbalanced`,
    );
  }

  /** Checks that a change can be stored, and notes whether it shares lists. */
  checkStore(change: Generation, result: Generation): void {
    const { world } = this.#environment;
    const bytes = change.members.reduce(
      (sum, { metadata, assignment }) =>
        sum + metadata.length + assignment.length,
      0,
    );
    assert.ok(bytes <= GENERATION_BYTES_MAX, `A store has ${bytes} bytes`);
    if (!world.options.hasPattern || !isConsumerGeneration(result)) return;
    // A full group may admit a member without topics. Unlike a member that borrows
    // its lists, that one can be decoded without the others.
    const omitsTopics = result.members.some((member) =>
      member.metadata.length < 1_000 &&
      findSubscribedTopics([member])?.size === 0 &&
      decodeMembers([member]).length === 0
    );
    if (omitsTopics) world.note("lists_shared");
  }

  /** Checks that a delayed commit of a partition's previous owner is rejected. */
  #checkHandover(process: Process, partition: Partition): void {
    const { cluster, world } = this.#environment;
    const key = toKey(partition);
    const last = this.#lastOwners.get(key);
    this.#lastOwners.set(key, { process, claim: process.claim });
    if (last === undefined || last.process === process) return;
    if (!mayCommit(cluster, process.claim, [partition])) return;
    world.note("handover");
    assert.ok(
      !mayCommit(cluster, last.claim, [partition]),
      `${last.process.name} may commit ${key} in epoch ${last.claim.generationId}, but ${process.name} owns it`,
    );
  }
}

function mayCommit(
  { coordinator }: SimCluster,
  claim: MemberClaim,
  offsets: readonly Partition[],
): boolean {
  return coordinator.checkCommit(GROUP_ID, claim, { offsets }) === undefined;
}
