/** Tests how HTTP stream requests run as calls of the service. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { createRandom } from "../../../../net/os/random.ts";
import { streamsRouter } from "../../../../net/gateway/streams/service_router.ts";
import { CallCounts } from "../../../../net/protocol/grpc/call_times.ts";
import { STATUS } from "../../../../net/protocol/grpc/status.ts";
import { serviceHooks } from "../../../../net/gateway/grpc/server_hooks.ts";
import { CLIENT } from "../../../support/memory_cluster.ts";
import {
  createTestNode,
  createTestService,
} from "../../../support/test_service.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

/**
 * Sends a long poll to a node on which waiting for records fails for lack of a leader.
 * Returns the HTTP statuses, and the metrics of ConsumeStream.
 */
async function longPoll(fencedError?: ProglogError) {
  const time = new VirtualTime();
  const timers = { clock: time, scheduler: time };
  const node = { ...createTestNode("a", timers), fencedError };
  const service = createTestService(node, timers);
  const log = {
    name: "a",
    id: 1,
    lowestOffset: 0,
    nextOffset: 0,
    settings: { labels: { "stream.type": "text/plain" } },
  };
  Object.assign(service.logs, { describe: () => Promise.resolve(log) });
  Object.assign(service.records, {
    follow: () =>
      Promise.reject(new ProglogError("unavailable", "No leader is known")),
  });
  const counts = new CallCounts(time);
  const methods = new Map([["/log.v1.Log/ConsumeStream", { counts }]]);
  const route = streamsRouter({
    random: createRandom(),
    ...serviceHooks(service),
    ...timers,
    service,
    methods: () => methods as never,
    messageSizeMaxBytes: 1_000,
  })({
    method: "GET",
    path: "/v1/stream/a",
    query: "offset=now&live=long-poll",
    headers: [],
    peer: CLIENT,
  });
  const statuses: number[] = [];
  await route?.handle(new Uint8Array(0), {
    isClosed: false,
    signal: new AbortController().signal,
    start: (status) => void statuses.push(status),
    write: () => true,
    end: () => undefined,
  } as never);
  return { statuses, counts };
}

Deno.test("a long poll on a node that loses its leader ends with 204, and counts as one call", async () => {
  const { statuses, counts } = await longPoll();
  assert.deepEqual(statuses, [204]);
  assert.deepEqual([counts.started, counts.endedByCode[STATUS.OK]], [1, 1]);
});

Deno.test("a fenced node rejects a stream request", async () => {
  const { statuses, counts } = await longPoll(
    new ProglogError("unavailable", "The node is fenced"),
  );
  assert.deepEqual(statuses, [503]);
  assert.equal(counts.endedByCode[STATUS.UNAVAILABLE], 1);
});
