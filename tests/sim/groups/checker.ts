/**
 * The invariants of a consumer group. The checker knows only what the consumers
 * sent and were told, and what reached the model of the store.
 */
import assert from "node:assert/strict";
import type { MemberClaim } from "../../../core/kafka/types.ts";
import { type Assignment, decode } from "./assignor.ts";
import type { SimCluster } from "./cluster.ts";
import { GROUP_ID, PARTITION_COUNT, type World } from "./options.ts";

/** A running consumer process. */
export interface Owner {
  readonly name: string;
  readonly claim: MemberClaim;
  /** The partitions that the process believes it owns. */
  readonly owned: readonly number[];
}

/** Checks the responses and the ownership of partitions. */
export class Checker {
  /** The number of joins that consumers have sent. */
  joinCount = 0;
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #planByGeneration = new Map<number, number>();
  /** The last process that asked for a member ID, by instance ID. */
  readonly #lastClaimants = new Map<string, Owner>();

  constructor(world: World, cluster: SimCluster) {
    this.#world = world;
    this.#cluster = cluster;
  }

  /** The number of generations whose assignments have reached a consumer. */
  get generationCount(): number {
    return this.#planByGeneration.size;
  }

  /** Records a join that has arrived at the coordinator. */
  joinArrived(process: Owner): void {
    const { memberId, instanceId } = process.claim;
    this.joinCount += 1;
    if (memberId === "" && instanceId !== undefined) {
      this.#lastClaimants.set(instanceId, process);
    }
  }

  /** Checks that no later coordinator can reuse a generation ID that was announced. */
  checkJoined(generationId: number): void {
    assert.ok(
      (this.#cluster.history.at(-1)?.id ?? 0) >= generationId,
      `Generation ${generationId} was announced before it was stored`,
    );
  }

  /** Checks that a static member is fenced only in favor of another process. */
  checkFenced(process: Owner): void {
    assert.ok(
      this.#lastClaimants.get(process.claim.instanceId!) !== process,
      `${process.name} is fenced, but it is the newest process of its instance`,
    );
  }

  /** Checks that an assignment is stored, and that its generation has no other plan. */
  checkAssignment(claim: MemberClaim, bytes: Uint8Array): void {
    const { generationId, memberId } = claim;
    const { planId } = decode<Assignment>(bytes);
    assert.equal(
      planId,
      this.#planByGeneration.get(generationId) ?? planId,
      `Generation ${generationId} has two different plans`,
    );
    this.#planByGeneration.set(generationId, planId);
    const stored = this.#cluster.history.findLast(({ id }) =>
      id === generationId
    );
    assert.deepEqual(
      stored?.members.find(({ id }) => id === memberId)?.assignment,
      bytes,
      `The assignment of ${memberId} in generation ${generationId} is not stored`,
    );
  }

  /** Checks that at most one of the owners of a partition may commit. */
  checkOwners(processes: readonly Owner[]): void {
    const { coordinator } = this.#cluster;
    for (let partition = 0; partition < PARTITION_COUNT; partition++) {
      const owners = processes.filter(({ owned }) => owned.includes(partition));
      // A commit extends a session, so the checker attempts one only if it must.
      if (owners.length < 2) continue;
      this.#world.note("stale_owner");
      const committers = owners.filter(({ claim }) =>
        coordinator.checkCommit(GROUP_ID, claim) === undefined
      );
      assert.ok(
        committers.length < 2,
        `${committers.map(({ name }) => name)} may commit ${partition}`,
      );
    }
  }

  /** Checks that the partitions are spread evenly, and that all owners may commit. */
  checkConverged(processes: readonly Owner[]): void {
    assert.deepEqual(
      processes.flatMap(({ owned }) => owned).sort((a, b) => a - b),
      Array.from({ length: PARTITION_COUNT }, (_, partition) => partition),
      "Not every partition has exactly one owner",
    );
    const share = Math.floor(PARTITION_COUNT / processes.length);
    for (const { name, claim, owned } of processes) {
      assert.ok(owned.length >= share, `${name} owns only [${owned}]`);
      const error = this.#cluster.coordinator.checkCommit(GROUP_ID, claim);
      assert.equal(error, undefined, `${name} may not commit: ${error}`);
    }
  }
}
