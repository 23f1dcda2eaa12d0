/** Three replicas in virtual time, each with a sweeper of ledgers. */
import assert from "node:assert/strict";
import { LedgerSweeper } from "../../../../net/service/ledger/sweeper.ts";
import { withClient } from "../atomic_writes/fixture.ts";
import { TOPIC } from "../topic_records/topic_fixture.ts";

const { signal } = new AbortController();
const HOUR_MS = 3_600_000;
/** The time in which the sweeper makes one pass. */
export const PASS_MS = 16_000;

/** Runs a test on a topic that has a ledger, with a sweeper on each node. */
export function withSweepers(test, options = {}) {
  return withClient(async (client, fixture) => {
    const leader = () => fixture.cluster.leader.group;
    const ownerId = leader().replica.logs.findId(TOPIC);
    await leader().ledgers.create(ownerId);
    const id = leader().ledgers.findId(ownerId);
    const groups = ["a", "b", "c"].map((id) => fixture.cluster.node(id).group);
    const world = {
      client,
      fixture,
      leader,
      ownerId,
      id,
      isInUse: ({ key }) => Promise.resolve(key === "open"),
      write: (...entries) =>
        leader().ledgers.write(
          {},
          entries.map(([key, value, ttlMs = Infinity]) => (
            { ownerId, key, value: Uint8Array.of(value), ttlMs }
          )),
        ),
      /** Makes the entries so far old enough to be swept. */
      async age() {
        await fixture.sleep(100);
        const cutoffMs = leader().clock.wallMs();
        for (const { replica } of groups) {
          replica.expiryClock.nowMs = () => cutoffMs + 25 * HOUR_MS;
        }
      },
      list: () =>
        Array.fromAsync(
          leader().ledgers.scan(ownerId, { from: 0, end: 2 ** 40 }, signal),
          ({ key, value }) => `${key}=${value}`,
        ),
    };
    const failures = [];
    const sweepers = groups.map((raftGroup) =>
      new LedgerSweeper({
        raftGroup,
        isInUse: (entry) => world.isInUse(entry),
        fail: (cause) => failures.push(cause),
      })
    );
    try {
      await test(world);
    } finally {
      for (const sweeper of sweepers) sweeper.stop();
    }
    assert.deepEqual(failures, []);
  }, options);
}
