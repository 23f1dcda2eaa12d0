/** Tests how a client chooses and opens connections. */
import assert from "node:assert/strict";
import {
  Connections,
  tryWithHedging,
} from "../../../net/client/connections.ts";
import type { PooledConnection } from "../../../net/protocol/grpc/connection_pool.ts";
import { makeGrpcPair } from "../../support/grpc_pair.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

Deno.test("Connections.get() opens a second connection when the first is full, and reuses the first later", async () => {
  const handle = () => new Promise<never>(() => undefined);
  const methods = new Map([["/t/M", { kind: "unary" as const, handle }]]);
  const dialled: PooledConnection[] = [];
  const time = new VirtualTime();
  const connections = new Connections({
    clock: time,
    scheduler: time,
    dial: () => {
      const { client } = makeGrpcPair({ methods });
      dialled.push({ client, close: () => undefined });
      return Promise.resolve(dialled.at(-1)!);
    },
  });
  const firstCalls = new AbortController();
  const startCall = async (signal: AbortSignal) => {
    const { client } = await connections.get("a");
    client.unary("/t/M", new Uint8Array(), { signal }).catch(() => undefined);
    return client;
  };
  for (let n = 0; n < 1_000; n++) await startCall(firstCalls.signal);
  const second = await startCall(new AbortController().signal);
  assert.equal(dialled.length, 2);
  assert.equal(second, dialled[1]?.client);
  for (let n = 0; n < 999; n++) await startCall(new AbortController().signal);
  firstCalls.abort();
  const { client } = await connections.get("a");
  assert.equal(client, dialled[0]?.client);
  connections.close();
});

Deno.test("tryWithHedging() returns at once if there is no address", async () => {
  const time = new VirtualTime();
  const startMs = time.monotonicMs();
  const result = tryWithHedging([], time, () => assert.fail("An attempt ran"));
  assert.equal(await time.settled(result), undefined);
  assert.equal(time.monotonicMs(), startMs);
});
