/** Tests that the typed settings of a topic have the effect that they have on a log. */
import assert from "node:assert/strict";
import type { LogInfo, TopicSettings } from "../../../net/client/mod.ts";
import { withClient } from "../service/atomic_writes/fixture.ts";

/** Returns the settings that are in effect. A compacted log inherits no limit. */
function toEffect(log: LogInfo): object {
  const toLimit = (limit: number | "default") =>
    log.compact && limit === "default" ? Infinity : limit;
  return {
    retentionMs: toLimit(log.retentionMs),
    retentionBytes: toLimit(log.retentionBytes),
    ...log.compact &&
      { tombstoneAgeMs: log.tombstoneAgeMs, compactLagMs: log.compactLagMs },
  };
}

/** Each row has the initial settings, and the changes that follow. */
const HISTORIES: TopicSettings[][] = [
  [{ retentionMs: 9e6 }, { retentionBytes: 9e9 }, { retentionMs: "default" }],
  [{ retentionMs: Infinity, retentionBytes: Infinity }],
  [{ retentionMs: 9e6, compact: true }, { retentionMs: Infinity }],
  [{ retentionMs: 9e6 }, { compact: true }],
  [
    { compact: true, tombstoneAgeMs: 9e8 },
    { retentionBytes: 9e9 },
    { compactLagMs: 5 },
  ],
  [{ compact: true }, { compact: false }],
];

Deno.test("Topics.create() and Topics.set() apply typed settings as the calls for logs do", () =>
  withClient(async ({ logs, topics }) => {
    for (const [n, [initial, ...changes]] of HISTORIES.entries()) {
      const [log, topic] = [`log${n}`, `topic${n}`];
      const compare = async (step: unknown) =>
        assert.deepEqual(
          toEffect(await logs.describe(`${topic}/1`)),
          toEffect(await logs.describe(log)),
          `${n}: ${JSON.stringify(step)}`,
        );
      await logs.create(log, initial);
      await topics.ensure(topic, { ...initial, partitions: 2 });
      await compare(initial);
      for (const change of changes) {
        await logs.alter(log, change);
        await topics.set(topic, change);
        await compare(change);
      }
    }
  }));

Deno.test("Topics.create() refuses a setting that is given twice or could have no effect", () =>
  withClient(async ({ topics }) => {
    for (
      const [argument, settings] of [
        ["partitions", { partitions: 2, partitionCount: 2 }],
        ["retentionMs", { retentionMs: 1, configs: { "retention.ms": "2" } }],
        ["retentionMs", {
          retentionMs: 1,
          configs: { "cleanup.policy": "compact" },
        }],
        ["compact", { compact: true, configs: { "cleanup.policy": "delete" } }],
        ["tombstoneAgeMs", { tombstoneAgeMs: 1 }],
      ] as const
    ) {
      await assert.rejects(topics.create("t", settings), {
        code: "invalid_argument",
        details: { argument },
      });
    }
  }));
