/** Tests the forced poll against the event loop of the running version of Deno. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { afterPoll, forcePoll } from "../../../net/os/poll.ts";

const MESSAGE_COUNT = 8;
/** The length of a turn of work. It exceeds the interval between two forced polls. */
const TURN_MS = 11;

/**
 * Sends messages over loopback while the event loop is never idle, and returns the
 * number of calls of `turn` that each message has waited for.
 */
async function countTurns(turn: () => Promise<void>): Promise<number[]> {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const sender = connect({ host: "127.0.0.1", port, noDelay: true });
  const [[receiver]] = await Promise.all([
    once(server, "connection"),
    once(sender, "connect"),
  ]);
  let receivedCount = 0;
  receiver.on("data", () => receivedCount++);
  const counts: number[] = [];
  while (counts.length < MESSAGE_COUNT) {
    sender.write("x");
    let count = 0;
    for (; receivedCount === counts.length; count++) await turn();
    counts.push(count);
  }
  sender.end();
  await Promise.all([once(sender, "close"), once(server.close(), "close")]);
  return counts;
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1];
}

Deno.test("forcePoll() delivers a message within a turn of long work", async () => {
  const blocker = new Int32Array(new SharedArrayBuffer(4));
  const counts = await countTurns(() => {
    Atomics.wait(blocker, 0, 0, TURN_MS);
    return new Promise((resolve) => forcePoll(resolve));
  });
  assert.equal(median(counts), 1, `Adjust TURNS_PER_POLL: ${counts}`);
});

Deno.test("afterPoll() alone leaves a message waiting for many turns", async () => {
  const counts = await countTurns(() =>
    new Promise((resolve) => afterPoll(resolve))
  );
  assert.ok(median(counts) > 2, `This runtime needs no forcePoll(): ${counts}`);
});
