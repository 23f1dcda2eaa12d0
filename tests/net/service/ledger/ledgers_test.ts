import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { toCopy } from "../../../../net/service/ledger/types.ts";
import { withClient } from "../atomic_writes/fixture.ts";
import { TOPIC } from "../topic_records/topic_fixture.ts";

const { signal } = new AbortController();

/** Runs a test on a topic that has a ledger. `leader` returns the current Raft group. */
function withLedger(test) {
  return withClient(async (client, fixture) => {
    const leader = () => fixture.cluster.leader.group;
    const ownerId = leader().replica.logs.findId(TOPIC);
    await leader().ledgers.create(ownerId);
    const entry = (key, fields = {}) => ({
      ownerId,
      key,
      value: Uint8Array.of(7),
      ttlMs: Infinity,
      ...fields,
    });
    const get = (key) => leader().ledgers.get({ ownerId, key }, signal);
    await test({ client, fixture, leader, ownerId, entry, get });
  });
}

Deno.test("Ledgers.write() stamps offsets and expiry, which a copy and a new leader keep", () =>
  withLedger(async ({ fixture, leader, ownerId, entry, get }) => {
    const value = new Uint8Array(1);
    const records = encodeRecords([{ value }, { value }]);
    const appends = [{ position: 0, logId: ownerId, count: 2, records }];
    await leader().ledgers.write({ appends }, []);
    const result = await leader().ledgers.write({ appends }, [
      entry("ka", { stamp: "result", ttlMs: 6_000 }),
      entry("jb", { stamp: { append: 0, record: 1 } }),
    ]);
    assert.deepEqual(result, { kind: "applied", offsets: [2] });
    await fixture.changeLeader();
    await fixture.sleep(3_000);
    assert.deepEqual((await get("jb")).offsets, [3]);
    assert.equal(await get("jc"), undefined);
    await leader().ledgers.write({}, [toCopy(await get("ka"))]);
    const { offsets, isExpired, offset } = await get("ka");
    assert.deepEqual([offsets, isExpired, offset], [[2], false, 2]);
    await fixture.sleep(3_100);
    assert.equal((await get("ka")).isExpired, true);
    const recent = leader().ledgers.scanRecent(ownerId, 2, signal);
    assert.deepEqual(await Array.fromAsync(recent, ({ key }) => key), [
      "ka",
      "jb",
    ]);
  }));
