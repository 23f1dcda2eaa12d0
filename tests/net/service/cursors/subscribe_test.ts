/** Tests the commits of a subscription whose reader fetches the records elsewhere. */
import assert from "node:assert/strict";
import { isRetriable } from "../../../../core/outcomes.ts";
import { asProglogError } from "../../../../net/rpc/error_status.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import {
  Consumers,
  SubscribeRequestSchema,
  SubscribeResponseSchema,
} from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import {
  create,
  fromBinary,
  type MessageInitShape,
  methodPath,
  toBinary,
} from "../../../../net/rpc/protobuf.ts";
import type { AccessCluster } from "../access/cluster.ts";
import { startCluster } from "../access/operation.ts";
import { rpc } from "../access/requests.ts";

Deno.test("subscribe() on a deposed leader fails with a retryable error if a commit is beyond its log", async () => {
  const cluster = await startCluster();
  const commit = await acquireLease(cluster);
  const error = await cluster.withDeposedLeader(async (deposed) => {
    const successor = ["a", "b", "c"].map((id) => cluster.node(id))
      .find((node) => node !== deposed && node.replica.isLeader)!;
    const record = { value: btoa("fourth") };
    const [produce] = rpc(Log.method.produce, { log: "orders", record }).forms;
    assert.equal((await produce!.send(successor, "bob")).status, "OK");
    assert.ok(deposed.replica.isLeader);
    return await commit(4).then(
      () => assert.fail("The commit succeeded"),
      asProglogError,
    );
  });
  assert.ok(isRetriable(error, "client"), `${error.code}: ${error.message}`);
  await cluster.stop();
});

Deno.test("subscribe() on the current leader rejects a commit beyond the end of the log", async () => {
  const cluster = await startCluster();
  const commit = await acquireLease(cluster);
  assert.equal(await cluster.settled(commit(3)), 3);
  await assert.rejects(
    cluster.settled(commit(4)),
    (error) => asProglogError(error).code === "offset_out_of_range",
  );
  await cluster.stop();
});

/**
 * Acquires the lease of a cursor of "orders" on the leader. Returns a function that
 * commits an offset on the same stream, and resolves to the confirmed offset.
 */
async function acquireLease(
  cluster: AccessCluster,
): Promise<(nextOffset: number) => Promise<number>> {
  const { requests, responses } = cluster.leader.grpcClient("bob")
    .bidi(methodPath(Consumers.method.subscribe));
  const exchange = async (
    fields: MessageInitShape<typeof SubscribeRequestSchema>,
  ) => {
    const request = create(SubscribeRequestSchema, fields);
    requests.send(toBinary(SubscribeRequestSchema, request));
    return fromBinary(SubscribeResponseSchema, (await responses.next()).value!);
  };
  const open = { log: "orders", cursor: "c", clientId: "r", leaseOnly: true };
  assert.ok((await cluster.settled(exchange({ open }))).lease);
  return async (nextOffset) => {
    const commit = { nextOffset: BigInt(nextOffset), durable: true };
    return Number((await exchange({ commit })).committedOffset);
  };
}
