/** Tests the services of a real machine together. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { setImmediate } from "node:timers/promises";
import { connect, createServer } from "node:net";
import { createHost } from "../../../net/agent/host.ts";

const TURNS = 130;
const TURN_MS = 3;

for (const kind of ["decode", "key_search"]) {
  Deno.test(`the sockets are read between the turns of the work "${kind}"`, async () => {
    const { timeSlicer } = createHost(undefined, assert.fail);
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const client = connect(server.address().port, "127.0.0.1").setNoDelay();
    const [[peer]] = await Promise.all([
      once(server, "connection"),
      once(client, "connect"),
    ]);
    let readCount = 0;
    peer.on("data", () => readCount++);
    // Reads of cached files keep the event loop from waiting.
    let isReading = true;
    const reading = (async () => {
      while (isReading) await setImmediate();
    })();
    for (let turn = 0; turn < TURNS; turn++) {
      client.write("x");
      const nextTurn = timeSlicer.nextTurn(kind);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TURN_MS);
      await nextTurn;
    }
    isReading = false;
    await reading;
    timeSlicer.resumeAll();
    for (const socket of [client, peer]) socket.destroy();
    await once(server.close(), "close");
    assert.ok(readCount > TURNS / 8, `${readCount} reads in ${TURNS} turns`);
  });
}
