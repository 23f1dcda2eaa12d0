/** Tests requests for chunks over slow and lossy links. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { ChunkRequests } from "../../../../core/replica/packs/chunk_requests.ts";
import { decodeRepairMessage } from "../../../../core/replica/repair/messages.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const TIMEOUT_MS = 500;
const CHUNK = { name: "pack", position: 0, length: 1_000 };

/**
 * Returns requests over a link that delivers responses in order, each after
 * `chunkMs` per full chunk, and loses the first `lostCount` requests for one.
 */
function createLink({ chunkMs = 1, lostCount = 0 }) {
  const time = new VirtualTime();
  const link = { chunkCount: 0, busyUntilMs: 0 };
  const sendRepair = (_to, parts) => {
    const { from, to, length, ...request } = decodeRepairMessage(
      concatBytes(parts),
    );
    if (length === CHUNK.length && ++link.chunkCount <= lostCount) return;
    const nowMs = time.monotonicMs();
    link.busyUntilMs = Math.max(link.busyUntilMs, nowMs) +
      chunkMs * length / CHUNK.length;
    const bytes = new Uint8Array(length);
    time.after(link.busyUntilMs - nowMs, () => {
      requests.receive({ ...request, from: to, to: from, bytes });
    });
  };
  const requests = new ChunkRequests({
    nodeId: "a",
    group: "0",
    raft: { electionTimeoutMs: TIMEOUT_MS },
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    network: { sendRepair },
  });
  const request = (shouldWait = () => true) =>
    time.settled(requests.request("b", CHUNK, shouldWait), 60_000);
  return { time, link, requests, request };
}

Deno.test("each lost chunk request costs one election timeout", async () => {
  const { time, link, request } = createLink({ lostCount: 3 });
  assert.equal((await request())?.bytes.length, CHUNK.length);
  assert.equal(link.chunkCount, 4);
  assert.equal(Math.floor(time.monotonicMs() / TIMEOUT_MS), 3);
});

Deno.test("a chunk on a slow link is requested once", async () => {
  const { link, request } = createLink({ chunkMs: 15.5 * TIMEOUT_MS });
  assert.equal((await request())?.bytes.length, CHUNK.length);
  assert.equal(link.chunkCount, 1);
});

Deno.test("a chunk request ends after 20 election timeouts", async () => {
  const { time, request } = createLink({ lostCount: Infinity });
  assert.equal(await request(), undefined);
  assert.equal(Math.floor(time.monotonicMs() / TIMEOUT_MS), 20);
  assert.equal(time.timerCount, 0);
});

Deno.test("a late chunk request ends if the caller no longer waits", async () => {
  const { time, request } = createLink({ lostCount: 1 });
  assert.equal(await request(() => false), undefined);
  assert.equal(time.monotonicMs(), TIMEOUT_MS);
});

Deno.test("ChunkRequests.stop() fails a request in flight and cancels its timer", async () => {
  const { time, requests, request } = createLink({ lostCount: 1 });
  time.after(1, () => requests.stop());
  await assert.rejects(request(), { code: "unavailable" });
  assert.equal(time.timerCount, 0);
});
