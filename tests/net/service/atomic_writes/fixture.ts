/** Helpers for the tests of transactions, on three replicas in virtual time. */
import type { ProglogClient } from "../../../../net/client/mod.ts";
import { fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import { asProglogError } from "../../../../net/rpc/error_status.ts";
import { Transactions } from "../../../../net/rpc/gen/proglog/v1/transactions_pb.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";
import type { WorldOptions } from "../../../core/replica/support/replica_world.ts";
import { TopicFixture } from "../topic_records/topic_fixture.ts";

/** Runs a test on a cluster whose topic has three partitions. */
export function withClient(
  test: (client: ProglogClient, fixture: TopicFixture) => Promise<void>,
  options?: WorldOptions,
): Promise<void> {
  return TopicFixture.use(
    { partitionCount: 3 },
    (fixture) => test(fixture.client, fixture),
    options,
  );
}

/** Returns the value of a record as text. */
export function text({ value }: { readonly value: Uint8Array }): string {
  return new TextDecoder().decode(value);
}

/** Returns all values of a log, with a linearizable read. */
export function read(client: ProglogClient, log: string): Promise<string[]> {
  return Array.fromAsync(
    client.records({ log, consistency: "linearizable" }),
    text,
  );
}

/** Sends the JSON form of a request to a follower. */
export async function sendJson(
  { cluster }: TopicFixture,
  json,
  { method = Transactions.method.transact, subject = "bob" } = {},
) {
  const request = toBinary(method.input, fromJson(method.input, json));
  const response = await cluster.follower.grpcClient(subject)
    .unary(methodPath(method), request)
    .catch((error) => Promise.reject(asProglogError(error)));
  const { offsets, duplicate, existingIds } = fromBinary(
    method.output,
    response,
  );
  return {
    offsets: offsets.map(Number),
    duplicate,
    ...(existingIds.length > 0 && { existingIds }),
  };
}
