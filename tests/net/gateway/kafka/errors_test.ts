/** Tests the mapping of errors to Kafka's codes. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { lostRecordsError } from "../../../../core/pack/lost_records.ts";
import { reportError } from "../../../../net/gateway/kafka/errors.ts";
import { transactionError } from "../../../../net/service/kafka/transactions/errors.ts";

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

Deno.test("reportError() fails a producer at the limit of open transactions, but not a throttled one", () => {
  const codes = ["overloaded", "throttled"].map((rejection) =>
    reportError({ reject: () => {} }, transactionError(rejection, { id: "t" }))
      .errorCode
  );
  // POLICY_VIOLATION and NOT_ENOUGH_REPLICAS
  assert.deepEqual(codes, [44, 19]);
});
