/** Tests the error codes of an OffsetCommit that the service rejects as a whole. */
import assert from "node:assert/strict";
import { type ErrorCode, ProglogError } from "../../../../core/errors.ts";
import { offsetRoutes } from "../../../../net/gateway/kafka/offsets.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";

/** Returns the code of a commit that fails with `code` in the service. */
async function commitFailingWith(code: ErrorCode): Promise<number> {
  const commitOffsets = () => Promise.reject(new ProglogError(code, "Failed"));
  const context = { service: { consumerGroups: { commitOffsets } } } as never;
  const { handle } = offsetRoutes(context)
    .find(({ api }) => api === OFFSET_COMMIT)!;
  const partitions = [{ partitionIndex: 0, committedOffset: 1 }];
  const response = await handle({ reject: () => undefined } as never, {
    groupId: "billing",
    topics: [{ name: "orders", partitions }],
  });
  return response.topics[0].partitions[0].errorCode;
}

Deno.test("OffsetCommit on a full disk lets the client keep its coordinator", async () => {
  assert.equal(
    await commitFailingWith("disk_full"),
    KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
  );
});

Deno.test("OffsetCommit on a follower makes the client find the coordinator", async () => {
  assert.equal(
    await commitFailingWith("not_leader"),
    KAFKA_ERROR.NOT_COORDINATOR,
  );
});
