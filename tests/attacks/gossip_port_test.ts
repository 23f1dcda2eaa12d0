/**
 * Tests that a client without the gossip key cannot keep nodes from joining by
 * filling the gossip port with idle TCP connections.
 */
import assert from "node:assert/strict";
import net, { type Socket } from "node:net";
import { TIMINGS_LAN } from "../../core/swim/swim_timings.ts";
import { createGossipListener } from "../../net/gossip/socket_transport.ts";
import { until } from "../e2e/support/process.ts";
import { realEnvironment, TestNode } from "../support/gossip_env.ts";
import { VirtualTime } from "../support/virtual_time.ts";

const CONNECTIONS = 200;
/** Maximum number of inbound streams that the gossip listener keeps open. */
const STREAMS_MAX = 96;
/** A long timeout that serves only to detect a hang. */
const TIMEOUT_MS = 60_000;

Deno.test("the gossip listener evicts the oldest idle connections, so that a node can still join", async () => {
  const first = new TestNode({
    name: "first",
    timings: { ...TIMINGS_LAN, streamTimeoutMs: TIMEOUT_MS },
  }, {
    ...realEnvironment,
    // The listener's clock never advances, so no silent stream times out.
    listen: createGossipListener({
      scheduler: new VirtualTime(),
      onError: (reason) => assert.fail(reason),
    }),
  });
  const second = new TestNode({ name: "second" });
  await first.node.start();
  await second.node.start();
  const { host, port } = first.node.local;
  const idle: IdleConnection[] = [];
  for (let n = 0; n < CONNECTIONS; n++) {
    idle.push(await openIdleConnection({ host, port }));
  }
  const outcome = await second.node.join([first.address], {
    timeoutMs: TIMEOUT_MS,
  });
  assert.ok(outcome.ok, "the second node could not join");
  const listOpen = () => idle.flatMap(({ isOpen }, n) => isOpen() ? [n] : []);
  await until("the oldest connections are closed", () => {
    const open = listOpen();
    return open.length <= STREAMS_MAX && open[0] === CONNECTIONS - open.length;
  });
  const open = listOpen();
  // Each new connection, including that of the join, evicts only one old
  // connection.
  assert.ok(open.length >= STREAMS_MAX - 5, `${open.length} are open`);
  for (const { socket } of idle) socket.destroy();
  await second.node.stop();
  await first.node.stop();
});

interface IdleConnection {
  readonly socket: Socket;
  readonly isOpen: () => boolean;
}

function openIdleConnection(
  to: { host: string; port: number },
): Promise<IdleConnection> {
  return new Promise((resolve) => {
    let isOpen = true;
    const socket = net.connect(
      to,
      () => resolve({ socket, isOpen: () => isOpen }),
    );
    socket.resume();
    socket.on("error", () => undefined);
    socket.on("end", () => isOpen = false);
    socket.on("close", () => isOpen = false);
  });
}
