/** Tests the mapping of errors to Kafka's codes. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { lostRecordsError } from "../../../../core/pack/lost_records.ts";
import { reportError } from "../../../../net/gateway/kafka/errors.ts";

Deno.test("reportError() lets a consumer retry damaged records, but not lost ones", () => {
  const errors = [
    new ProglogError("corrupt", "damaged"),
    lostRecordsError("log", { fromOffset: 1, endOffset: 2 }),
  ];
  const codes = errors.map((error) =>
    reportError({ reject: () => {} }, error).errorCode
  );
  // KAFKA_STORAGE_ERROR and CORRUPT_MESSAGE
  assert.deepEqual(codes, [56, 2]);
});
