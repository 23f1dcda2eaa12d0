import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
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
    assert.partialDeepStrictEqual(result, { kind: "applied", offsets: [2] });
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

Deno.test("Ledgers.get() sees a write that was rejected but is still committed", () =>
  withLedger(async ({ leader, entry, get }) => {
    await get("ka");
    const { atomicWriter } = leader().replica;
    atomicWriter.execute = (command) => {
      delete atomicWriter.execute;
      atomicWriter.execute(command);
      return Promise.reject(new ProglogError("unavailable", "Timed out"));
    };
    await assert.rejects(leader().ledgers.write({}, [entry("ka")]));
    assert.notEqual(await get("ka"), undefined);
  }));

Deno.test("Ledgers.write() rejects an entry whose key was locked in an earlier term", () =>
  withLedger(async ({ client, fixture, leader, entry, get }) => {
    const { ledgers } = leader();
    const { nodeId } = fixture.cluster.leader.replica;
    const write = ledgers.withLocks([entry("ka")], async () => {
      await fixture.changeLeader();
      while (leader().ledgers !== ledgers) {
        await client.transferLeader({ to: nodeId });
      }
      return await ledgers.write({}, [entry("ka")]);
    });
    await assert.rejects(write, { code: "not_leader" });
    assert.equal(await get("ka"), undefined);
  }));

Deno.test("Ledgers.get() sees an entry that an earlier leader has decided but not published", () =>
  withLedger(async ({ fixture, leader, entry, get }) => {
    const { ledgers, replica } = leader();
    replica.atomicWriter.publish = () => true;
    ledgers.write({}, [entry("ka")]).catch(() => undefined);
    while (replica.atomicWrites.partCount === 0) await fixture.sleep(1);
    const { world } = fixture.cluster;
    const writers = [...world.nodes.values()].map((n) =>
      n.replica.atomicWriter
    );
    for (const writer of writers) writer.publish = () => false;
    await fixture.changeLeader();
    const other = get("kb");
    await fixture.sleep(500);
    const found = get("ka");
    await fixture.sleep(500);
    for (const writer of writers) delete writer.publish;
    await leader().ledgers.write({}, []);
    assert.notEqual(await found, undefined);
    assert.equal(await other, undefined);
  }));

Deno.test("Ledgers.get() skips the search for new keys, and misses no key while its filter is rebuilt", () =>
  withLedger(async ({ fixture, leader, ownerId, entry, get }) => {
    const keys = Array.from({ length: 3_000 }, (_, index) => `k${index}`);
    for (let at = 0; at < keys.length; at += 300) {
      const batch = keys.slice(at, at + 300);
      const write = leader().ledgers.write({}, batch.map((key) => entry(key)));
      // This lookup starts a build while the write is in flight.
      await get("knew");
      await write;
      assert.notEqual(await get(batch[0]), undefined, batch[0]);
    }
    await fixture.changeLeader();
    await get("knew");
    await fixture.sleep(100);
    const { replica, ledgers, nodeBudget } = leader();
    const logById = replica.logById;
    let searchCount = 0;
    replica.logById = (id) => {
      searchCount += 1;
      return logById(id);
    };
    for (const key of keys) assert.equal(await get(`${key}-new`), undefined);
    assert.ok(searchCount < 30, `${searchCount}`);
    for (const key of keys) assert.equal((await get(key)).key, key);
    const measure = () =>
      nodeBudget.measure().find(({ name }) => name === "jobs").usedBytes;
    assert.equal(measure(), 9_000);
    await logById(ledgers.findId(ownerId)).trim(2_900);
    const { clock } = leader();
    leader().clock = {
      wallMs: () => clock.wallMs(),
      monotonicMs: () => clock.monotonicMs() + 61_000,
    };
    assert.notEqual(await get("k2999"), undefined);
    assert.equal(measure(), 1_536);
  }));

/** The states of a ledger's filter when a write starts. Each function leads to one. */
const FILTER_STATES = {
  "is complete": async ({ lookUp, sleep, write }) => {
    await lookUp();
    await sleep();
    await write();
  },
  "is being built": async ({ lookUp, replica, write }) => {
    // The write starts after the scan of the build has fixed its range.
    const { logById } = replica;
    const written = Promise.withResolvers();
    replica.logById = (id) => {
      replica.logById = logById;
      written.resolve(write());
      return logById(id);
    };
    await lookUp();
    await written.promise;
  },
  "is built during the write": ({ lookUp, write }) =>
    Promise.all([write(), lookUp()]),
};

for (const [state, writeInState] of Object.entries(FILTER_STATES)) {
  Deno.test(`Ledgers.get() finds the keys of a write's second ledger if its filter ${state}`, () =>
    withLedger(async ({ client, fixture, leader, entry }) => {
      const { ledgers, replica } = leader();
      await client.logs.create("second");
      const ownerId = replica.logs.findId("second");
      await ledgers.create(ownerId);
      const entries = [
        entry("ka"),
        ...["kb", "kc"].map((key) => entry(key, { ownerId })),
      ];
      const sleep = () => fixture.sleep(100);
      await writeInState({
        lookUp: () => ledgers.get({ ownerId, key: "knew" }, signal),
        write: () => ledgers.write({}, entries),
        replica,
        sleep,
      });
      await sleep();
      for (const written of entries) {
        assert.equal((await ledgers.get(written, signal))?.key, written.key);
      }
    }));
}

Deno.test("Ledgers.get() finds a key that another leader wrote between two of its terms", () =>
  withLedger(async ({ client, fixture, leader, entry, get }) => {
    const { ledgers } = leader();
    const { nodeId } = fixture.cluster.leader.replica;
    assert.equal(await get("ka"), undefined);
    await fixture.sleep(100);
    await fixture.changeLeader();
    await leader().ledgers.write({}, [entry("ka")]);
    while (leader().ledgers !== ledgers) {
      await client.transferLeader({ to: nodeId });
    }
    assert.equal((await get("ka"))?.key, "ka");
  }));
