/**
 * Runs the seeds of a generated migration against one agent. `MIGRATION_SEEDS` sets the
 * number of seeds, which start at `TEST_SEED`.
 */
import assert from "node:assert/strict";
import { forEachConcurrently } from "../../../../../core/timing/concurrency.ts";
import { SeededRandom } from "../../../../sim/world/random.ts";
import {
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../../support/kafka_client.ts";
import { scale } from "../../../../support/scale.ts";
import { SEED } from "../../../../support/seed.ts";
import { TestCluster } from "../../../support/cluster.ts";

const SEED_COUNT = Number(
  Deno.env.get("MIGRATION_SEEDS") ?? scale({ small: 12, full: 500 }),
);
const ACTION_COUNT = 30;

/** Returns the name of a random action. Each entry starts with its weight, a multiple of 0.5. */
export function pickAction(random, actions): string {
  const names = Object.entries(actions)
    .flatMap(([name, [weight]]) => Array(2 * weight).fill(name));
  return names[random.below(names.length)];
}

/**
 * Creates a migration for each seed, takes its steps, and ends it with a copy. The names of
 * its topics and groups must start with its `prefix`.
 */
export async function checkSeeds(create, otherCounts = {}): Promise<void> {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const { client } = cluster;
  const counts = { verdicts: 0, refusals: 0, ...otherCounts };
  const failures = [];
  const seeds = Array.from({ length: SEED_COUNT }, (_, n) => SEED + n);
  await forEachConcurrently(seeds, 4, async (seed) => {
    await using kafka = await KafkaClient.connect(cluster.kafkaPort);
    const [random, prefix] = [new SeededRandom(seed), `s${seed}-`];
    const migration = create({ client, kafka, random, prefix, counts });
    try {
      for (let step = 0; step < ACTION_COUNT; step++) await migration.step();
      await migration.copy();
    } catch (error) {
      const replay = `TEST_SEED=${seed} MIGRATION_SEEDS=1`;
      failures.push([replay, ...migration.trace, error.stack].join("\n"));
    }
    for await (const { name } of client.topics.list({ prefix })) {
      await client.topics.delete(name);
    }
    await client.groups.delete({ prefix });
  });
  assert.equal(
    failures.length,
    0,
    `${failures.length} seeds failed:\n${failures.slice(0, 5).join("\n\n")}`,
  );
  // A few seeds may miss a rare case, but many miss it only if the test cannot reach it.
  const expected = SEED_COUNT < 200 ? [counts.verdicts] : Object.values(counts);
  assert.ok(expected.every((count) => count > 0), JSON.stringify(counts));
  console.log(counts);
}
