import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { finishSteps } from "../../../../core/timing/steps.ts";
import { mapLazily } from "../../../../net/protocol/kafka/elements.ts";
import {
  encodeResponse,
  encodeResponseInSteps,
} from "../../../../net/protocol/kafka/header.ts";
import { MessageReader } from "../../../../net/protocol/kafka/message_reader.ts";
import { METADATA } from "../../../../net/protocol/kafka/messages/cluster.ts";
import { fc } from "../../../support/property.ts";

function createTopic(length: number, n: number) {
  const partitions = Array.from(
    { length },
    (_, partitionIndex) => ({ partitionIndex, replicaNodes: [n, 1, 2] }),
  );
  return { name: `topic-${n}`, partitions, topicAuthorizedOperations: n };
}

Deno.test("encodeResponseInSteps() writes the same bytes as encodeResponse()", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat(200)),
      fc.nat(METADATA.versionMax),
      (counts, apiVersion) => {
        const header = { apiVersion, correlationId: 7 };
        const steps = encodeResponseInSteps(METADATA, header, {
          topics: mapLazily(counts, createTopic),
        });
        assert.deepEqual(
          concatBytes(finishSteps(steps)),
          concatBytes(
            encodeResponse(METADATA, header, {
              topics: counts.map(createTopic),
            }),
          ),
        );
      },
    ),
    { numRuns: 30 },
  );
});

Deno.test("encodeResponseInSteps() ignores changes to an array whose length it has written", () => {
  const header = { apiVersion: 12, correlationId: 7 };
  const topics = [createTopic(500, 0), createTopic(1, 1)];
  const expected = concatBytes(encodeResponse(METADATA, header, { topics }));
  const steps = encodeResponseInSteps(METADATA, header, { topics });
  topics.pop();
  assert.deepEqual(concatBytes(finishSteps(steps)), expected);
});

Deno.test("readInSteps() agrees with read(), and rejects a truncated message", () => {
  for (const version of [1, 12]) {
    const topics = [300, 0, 2].map(createTopic);
    const isFlexible = version >= METADATA.flexibleVersionMin;
    const message = concatBytes(
      encodeResponse(
        METADATA,
        { apiVersion: version, correlationId: 7 },
        { topics },
      ),
    );
    const open = (end?: number) =>
      new MessageReader(message.subarray(isFlexible ? 5 : 4, end), {
        version,
        isFlexible,
      });
    const { read, readInSteps } = METADATA.response;
    assert.deepEqual(finishSteps(readInSteps!(open())), read(open()));
    assert.throws(() => finishSteps(readInSteps!(open(-1))), {
      code: "corrupt",
    });
  }
});
