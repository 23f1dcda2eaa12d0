/** Tests the state file against torn writes and bit rot. */
import assert from "node:assert/strict";
import { makeDirectoryDurably } from "../../../../core/disk/directories.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { logIndex, type Term, term } from "../../../../core/ids.ts";
import {
  StateFile,
  type StoredState,
} from "../../../../core/replica/stored/state_file.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { fc } from "../../../support/property.ts";
import { ReplicaWorld } from "../support/replica_world.ts";

const DIRECTORY = "/data";
const OPENING = { directory: DIRECTORY, fsync: { kind: "always" } } as const;
const PATH = `${DIRECTORY}/state`;
const FILE_BYTES = 12_288;

async function newFile() {
  const disk = new MemoryDisk();
  await makeDirectoryDurably(disk, DIRECTORY);
  await StateFile.create(disk, { directory: DIRECTORY, nodeId: "node-1" });
  return { disk, file: await StateFile.open(disk, OPENING) };
}

const SYNC_MS = 5;
/** A random source that makes a crash lose all unsynced writes. */
const LOSE_UNSYNCED = { nextU32: () => 0 };

function nextTerm(current: Term): Term {
  return term(current + 1);
}

function vote(number: number) {
  return {
    term: term(number),
    votedFor: `candidate-${number}`,
    memory: "whole" as const,
  };
}

Deno.test("read() returns the old or the new state after a crash during save()", async () => {
  for (let seed = 1; seed <= 100; seed++) {
    const { disk, file } = await newFile();
    await file.save(vote(1));
    let saved = 1;
    file.save(vote(2)).then(() => saved = 2, () => undefined);
    for (let turn = seed % 7; turn > 0; turn--) await Promise.resolve();
    disk.crash(new SeededRandom(seed));
    const stored = StateFile.read(disk, DIRECTORY);
    const found = stored?.hardState.term ?? 0;
    assert(found === saved || found === 2, `seed ${seed}: term ${found}`);
    assert.equal(stored?.hardState.votedFor, `candidate-${found}`);
    assert.equal(stored?.nodeId, "node-1");
    await StateFile.open(disk, OPENING);
    disk.crash(new SeededRandom(seed + 1));
    const again = StateFile.read(disk, DIRECTORY)?.hardState.term;
    assert.equal(
      again,
      found,
      "a state that was read once is never rolled back",
    );
  }
});

/**
 * A single fault: a flipped bit, overwritten bytes, a lost write or a
 * truncation.
 */
const DAMAGE = fc.oneof(
  fc.record({
    kind: fc.constant("flip" as const),
    at: fc.nat({ max: FILE_BYTES - 1 }),
    bit: fc.nat({ max: 7 }),
  }),
  fc.record({
    kind: fc.constant("overwrite" as const),
    at: fc.nat({ max: FILE_BYTES - 1 }),
    bytes: fc.uint8Array({ minLength: 1, maxLength: 5_000 }),
  }),
  fc.record({
    kind: fc.constant("lost write" as const),
    at: fc.constantFrom(0, 512, 4_096, 4_608),
    length: fc.constantFrom(512, 1_024),
  }),
  fc.record({
    kind: fc.constant("cut" as const),
    at: fc.nat({ max: FILE_BYTES - 1 }),
  }),
);

type Damage = typeof DAMAGE extends fc.Arbitrary<infer T> ? T : never;

/** The duration of a sync, in microtasks. */
const SYNC_TURNS = 20;

async function passTurns(count: number): Promise<void> {
  for (let left = count; left > 0; left--) await Promise.resolve();
}

function damaged(
  intact: Uint8Array,
  damage: Damage,
  earlier: Uint8Array,
): Uint8Array {
  const bytes = intact.slice();
  const { kind, at } = damage;
  if (kind === "cut") return bytes.slice(0, at);
  if (kind === "flip") bytes[at] = (bytes[at] ?? 0) ^ (1 << damage.bit);
  else if (kind === "lost write") {
    bytes.set(earlier.subarray(at, at + damage.length), at);
  } else bytes.set(damage.bytes.subarray(0, bytes.length - at), at);
  return bytes;
}

Deno.test("read() never returns an outdated vote after a crash and a single fault", async () => {
  const outcomes = { newest: 0, unpromised: 0, refused: 0 };
  await fc.assert(
    fc.property(
      fc.nat({ max: 60 }),
      fc.nat(),
      DAMAGE,
      async (turns, seed, damage) => {
        const { disk, file } = await newFile();
        disk.beforeSync = () => passTurns(SYNC_TURNS);
        await file.save(vote(1));
        const earlier = disk.contentOf(PATH).slice();
        let promised = 1;
        file.save(vote(2)).then(() => promised = 2, () => undefined);
        await passTurns(turns);
        disk.crash(new SeededRandom(seed));
        disk.put(PATH, damaged(disk.contentOf(PATH), damage, earlier));
        let found: StoredState | undefined;
        try {
          found = StateFile.read(disk, DIRECTORY);
        } catch (error) {
          assert.ok(isProglogError(error, "corrupt"), String(error));
          outcomes.refused += 1;
          return;
        }
        const { term = 0, votedFor } = found?.hardState ?? {};
        assert.ok(
          term >= promised,
          `term ${term} after ${promised} was promised`,
        );
        assert.equal(votedFor, `candidate-${term}`);
        assert.equal(found?.nodeId, "node-1");
        if (term > promised) outcomes.unpromised += 1;
        else outcomes.newest += 1;
      },
    ),
    { numRuns: 2_000 },
  );
  for (const [outcome, count] of Object.entries(outcomes)) {
    assert.ok(count > 10, `${outcome}: ${count}`);
  }
});

Deno.test("open() repairs a damaged slot and is safe against a crash at any point", async () => {
  for (const slot of [0, 4_096]) {
    for (let turns = 0; turns < 12; turns++) {
      const { disk, file } = await newFile();
      await file.save(vote(5));
      const bytes = disk.contentOf(PATH).slice();
      bytes[slot + 20] = 0xff;
      disk.put(PATH, bytes);
      StateFile.open(disk, OPENING).catch(() => undefined);
      for (let turn = turns; turn > 0; turn--) await Promise.resolve();
      disk.crash(new SeededRandom(turns + 1));
      assert.deepEqual(StateFile.read(disk, DIRECTORY)?.hardState, vote(5));
      await StateFile.open(disk, OPENING);
      const again = disk.contentOf(PATH).slice();
      again[4_096 - slot + 20] = 0xff;
      disk.put(PATH, again);
      assert.deepEqual(StateFile.read(disk, DIRECTORY)?.hardState, vote(5));
    }
  }
});

Deno.test("save() rejects if the sync of either slot fails", async () => {
  for (const nth of [1, 2]) {
    const { disk, file } = await newFile();
    disk.countedKinds = ["sync"];
    disk.operationCount = 0;
    disk.failOperation = nth;
    await assert.rejects(file.save(vote(1)), { code: "disk_failed" });
  }
});

Deno.test("a replica does not vote twice in a term if one slot is corrupted right after a vote", async () => {
  for (const slot of [0, 4_096]) {
    const world = await ReplicaWorld.create(["a", "b", "c"]);
    const leader = await world.leader();
    await world.converge();
    const [voter, other] = world.getFollowers(leader);
    assert.ok(voter && other);
    const { term, lastIndex } = voter.replica.status();
    const responses: string[] = [];
    voter.disk.beforeSync = () =>
      new Promise((resolve) => world.time.after(SYNC_MS, resolve));
    // Record the vote responses and drop all messages.
    world.filter = (message) => {
      if (message.kind === "vote_response" && message.from === voter.id) {
        responses.push(`${message.to} ${message.term} ${message.vote}`);
      }
      return false;
    };
    const requestVote = (from: string) => {
      const head = { group: "0", from, to: voter.id };
      const last = { lastIndex, lastTerm: term };
      voter.replica.receive({
        ...head,
        kind: "vote_request",
        term: nextTerm(term),
        cause: "transfer",
        ...last,
      });
    };
    requestVote(leader.id);
    await world.time.until(() => responses.length > 0);
    world.crash(voter.id, LOSE_UNSYNCED);
    const bytes = voter.disk.contentOf("/data/default/state").slice();
    bytes[slot + 21] = 0xff;
    voter.disk.put("/data/default/state", bytes);
    await world.open(voter.id);
    requestVote(other.id);
    await world.time.run(50);
    assert.deepEqual(responses, [
      `${leader.id} ${term + 1} granted`,
      `${other.id} ${term + 1} refused`,
    ]);
    await world.stopAll();
  }
});

Deno.test("read() reports a newer format only if both slots have it", async () => {
  const { disk, file } = await newFile();
  await file.save(vote(5));
  await file.close();
  const bytes = disk.contentOf(PATH);
  bytes[3] = 3;
  disk.put(PATH, bytes);
  assert.deepEqual(StateFile.read(disk, DIRECTORY)?.hardState, vote(5));
  bytes[4_096 + 3] = 3;
  disk.put(PATH, bytes);
  assert.throws(() => StateFile.read(disk, DIRECTORY), {
    message: /a newer proglog wrote it \(format 3\)/,
  });
});

Deno.test("read() tolerates a damaged byte in one slot, but not in both", async () => {
  const { disk, file } = await newFile();
  await file.save(vote(5));
  await file.close();
  const intact = disk.contentOf(PATH);
  for (let at = 0; at < 1_024; at += 13) {
    for (const slot of [0, 4_096]) {
      const bytes = intact.slice();
      bytes[slot + at] = (bytes[slot + at] ?? 0) ^ 0x10;
      disk.put(PATH, bytes);
      assert.deepEqual(StateFile.read(disk, DIRECTORY)?.hardState, vote(5));
    }
  }
  const bytes = intact.slice();
  bytes[20] = 0xff;
  bytes[4_096 + 20] = 0xff;
  disk.put(PATH, bytes);
  assert.throws(() => StateFile.read(disk, DIRECTORY), {
    code: "corrupt",
    details: { file: PATH, position: 0 },
  });
});

Deno.test("read() rejects a term above the limit and explains the remedy", async () => {
  const { disk, file } = await newFile();
  await file.save(vote(2 ** 48));
  assert.deepEqual(StateFile.read(disk, DIRECTORY)?.hardState, vote(2 ** 48));
  await file.save(vote(Number.MAX_SAFE_INTEGER - 1));
  assert.throws(() => StateFile.read(disk, DIRECTORY), {
    code: "corrupt",
    message: /maximum is \d+; .* empty data directory/,
  });
});

Deno.test("save() needs no free disk space", async () => {
  const { disk, file } = await newFile();
  disk.setFreeBytes(0);
  await file.save(vote(3));
  assert.deepEqual(StateFile.read(disk, DIRECTORY)?.hardState, vote(3));
});

Deno.test("read() ignores a damaged commit hint", async () => {
  const { disk, file } = await newFile();
  file.writeCommitHint(logIndex(77));
  assert.equal(StateFile.read(disk, DIRECTORY)?.commitHint, 77);
  const bytes = disk.contentOf(PATH);
  bytes[8_192 + 15] = 0;
  disk.put(PATH, bytes);
  assert.equal(StateFile.read(disk, DIRECTORY)?.commitHint, 0);
});

Deno.test("read() returns the saved commit index after a crash tears a later hint", async () => {
  const found = new Set<number | undefined>();
  for (let seed = 1; seed <= 100; seed++) {
    const { disk, file } = await newFile();
    file.writeCommitHint(logIndex(77));
    await file.saveCommitIndex(logIndex(77));
    file.writeCommitHint(logIndex(99));
    disk.crash(new SeededRandom(seed));
    found.add(StateFile.read(disk, DIRECTORY)?.commitHint);
  }
  assert.deepEqual(found, new Set([77, 99]));
});

Deno.test("open() and save() keep the saved commit index", async () => {
  const { disk, file } = await newFile();
  await file.saveCommitIndex(logIndex(77));
  await file.saveCommitIndex(logIndex(5));
  file.close();
  await (await StateFile.open(disk, OPENING)).save(vote(1));
  assert.equal(StateFile.read(disk, DIRECTORY)?.commitHint, 77);
});

Deno.test("saveCommitIndex() and save() survive a crash while they overlap", async () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= 1_000; seed++) {
    const random = new SeededRandom(seed);
    const { disk, file } = await newFile();
    const runTurns = async (to: number) => {
      for (let n = random.between({ from: 0, to }); n > 0; n--) await undefined;
    };
    const saved = { term: 0, commitIndex: 0 };
    const saving = file.saveCommitIndex(logIndex(77))
      .then(() => saved.commitIndex = 77);
    await runTurns(10);
    const voting = file.save(vote(1)).then(() => saved.term = 1);
    const settled = Promise.allSettled([saving, voting]);
    await runTurns(60);
    const expected = { ...saved };
    disk.crash(random);
    await settled;
    const { hardState, commitHint } = StateFile.read(disk, DIRECTORY)!;
    assert.ok(hardState.term >= expected.term, `seed ${seed}`);
    assert.ok(commitHint >= expected.commitIndex, `seed ${seed}`);
    outcomes.add(`${expected.commitIndex} ${expected.term}`);
  }
  assert.deepEqual(outcomes, new Set(["0 0", "77 0", "77 1"]));
});

Deno.test("Replica.open() rejects a log that has lost committed entries", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const a = await world.leader();
  for (let n = 0; n < 5; n++) await world.produce(a, [`v${n}`]);
  await world.stop("a");
  for (const path of a.disk.paths()) {
    if (path.includes("/log/")) a.disk.remove(path);
  }
  await assert.rejects(world.open("a"), { code: "corrupt" });
});

Deno.test("Replica.open() rejects a log without a state file", async () => {
  const world = await ReplicaWorld.create(["a"]);
  await world.produce(await world.leader(), ["x"]);
  await world.stop("a");
  world.node("a").disk.remove("/data/default/state");
  await assert.rejects(world.open("a"), { code: "corrupt" });
});
