/**
 * The uniform assignor. It balances the number of partitions per member as far
 * as the subscriptions allow, and moves the fewest partitions that achieve this.
 * balance.ts computes the numbers, and this file selects the partitions.
 */
import { assert } from "../../assert.ts";
import { balance, type PoolQuotas, type Quota } from "./balance.ts";
import { type AssignorMember, NO_OWNER, type TopicPool } from "./types.ts";

/** Sets the owner of every partition in `pools`. */
export function assignUniformly(
  pools: readonly TopicPool[],
  members: readonly AssignorMember[],
): void {
  restoreOwners(pools, members);
  const counted = pools.map((pool) => ({ pool, ...countPartitions(pool) }));
  balance(counted);
  for (const { pool, quotas } of counted) {
    releaseSurplus(pool, quotas);
    assignUnowned(pool, quotas);
  }
}

/** Gives each partition to its previous owner, if that member still subscribes. */
function restoreOwners(
  pools: readonly TopicPool[],
  members: readonly AssignorMember[],
): void {
  const topics = new Map<string, { owners: number[]; eligible: Set<number> }>();
  for (const pool of pools) {
    const eligible = new Set(pool.subscribers);
    for (const { name, owners } of pool.topics) {
      topics.set(name, { owners, eligible });
    }
  }
  members.forEach(({ current }, member) => {
    for (const [name, partitions] of current) {
      const topic = topics.get(name);
      if (!topic?.eligible.has(member)) continue;
      for (const index of partitions) {
        if (topic.owners[index] === NO_OWNER) topic.owners[index] = member;
      }
    }
  });
}

function countPartitions({ topics, subscribers }: TopicPool): PoolQuotas {
  const counts = new Map<number, number>();
  for (const { owners } of topics) {
    for (const owner of owners) counts.set(owner, (counts.get(owner) ?? 0) + 1);
  }
  const quotas = subscribers.map((member) => {
    const previous = counts.get(member) ?? 0;
    return { member, previous, count: previous };
  });
  return { quotas, unowned: counts.get(NO_OWNER) ?? 0 };
}

/**
 * Takes partitions from the members that exceed their quota. They are taken at
 * even intervals, so that a member loses the same fraction of each topic.
 */
function releaseSurplus(pool: TopicPool, quotas: readonly Quota[]): void {
  const donors = new Map(
    quotas.filter(({ count, previous }) => count < previous)
      .map((quota, rank) => [
        quota.member,
        // Different phases keep the donors from all releasing the same topic.
        { quota, phase: rank % quota.previous },
      ]),
  );
  for (const { owners } of pool.topics) {
    owners.forEach((owner, partition) => {
      const donor = donors.get(owner);
      if (donor === undefined) return;
      const { previous, count } = donor.quota;
      donor.phase += previous - count;
      if (donor.phase < previous) return;
      donor.phase -= previous;
      owners[partition] = NO_OWNER;
    });
  }
}

/** Assigns the unowned partitions round-robin to the members below their quota. */
function assignUnowned(pool: TopicPool, quotas: readonly Quota[]): void {
  const queue = quotas.filter(({ count, previous }) => count > previous)
    .map(({ member, count, previous }) => ({
      member,
      missing: count - previous,
    }));
  let head = 0;
  for (const { owners } of pool.topics) {
    owners.forEach((owner, partition) => {
      if (owner !== NO_OWNER) return;
      const next = queue[head++];
      assert(next !== undefined, "the quotas cover every partition");
      owners[partition] = next.member;
      if (--next.missing > 0) queue.push(next);
    });
  }
}
