/** Tests the error codes of administrative requests. */
import assert from "node:assert/strict";
import { reportAdminError } from "../../../../net/gateway/kafka/admin_results.ts";
import { STATUS, StatusError } from "../../../../net/protocol/grpc/status.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { fromStatusError } from "../../../../net/rpc/error_status.ts";

Deno.test("reportAdminError() does not report a missing topic if the leader is too old for the request", () => {
  const error = fromStatusError(
    new StatusError(
      STATUS.UNIMPLEMENTED,
      "Unknown method /proglog.v1.Topics/Delete",
    ),
  );
  const call = { reject: () => undefined } as never;
  const { errorCode, errorMessage } = reportAdminError(call, error);
  assert.equal(errorCode, KAFKA_ERROR.POLICY_VIOLATION);
  assert.match(errorMessage, /runs an older version/);
});
