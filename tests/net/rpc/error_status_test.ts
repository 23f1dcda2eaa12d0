// Tests the conversion between errors and gRPC statuses.

import assert from "node:assert/strict";
import { ProglogError, unknownOutcomeError } from "../../../core/errors.ts";
import { STATUS, StatusError } from "../../../net/protocol/grpc/status.ts";
import { isRetriable, toCallerError } from "../../../core/outcomes.ts";
import { StatusSchema } from "../../../net/rpc/gen/google/rpc/status_pb.ts";
import { decodeResponse } from "../../../net/rpc/protobuf.ts";
import {
  fromStatusError,
  toStatusError,
} from "../../../net/rpc/error_status.ts";

Deno.test("fromStatusError() maps a bare RESOURCE_EXHAUSTED to too_large if the server responded, and else to overloaded", () => {
  const bare = new StatusError(
    STATUS.RESOURCE_EXHAUSTED,
    "The message is larger than allowed",
  );
  assert.equal(fromStatusError(bare).code, "too_large");
  const full = new StatusError(STATUS.RESOURCE_EXHAUSTED, "Too many calls", {
    outcome: "not_done",
  });
  assert.equal(fromStatusError(full).code, "overloaded");
});

Deno.test("fromStatusError() restores the exact error code", () => {
  for (const code of ["overloaded", "too_large", "not_leader"] as const) {
    const status = toStatusError(new ProglogError(code, "words"));
    assert.equal(fromStatusError(status).code, code);
  }
});

Deno.test("fromStatusError() reports an unknown method as an older agent, which is not retriable", () => {
  const message = "Unknown method /proglog.v1.Logs/Compact";
  const status = new StatusError(STATUS.UNIMPLEMENTED, message);
  const error = fromStatusError(status);
  assert.match(
    error.message,
    /does not have the call proglog.v1.Logs\/Compact/,
  );
  assert.equal(isRetriable(error, "client"), false);
  assert.equal(isRetriable(error, "node"), false);
  const forwarded = fromStatusError(toStatusError(error));
  assert.deepEqual(forwarded.details, error.details);
});

Deno.test("decodeResponse() reports a malformed response as a version mismatch", () => {
  const truncated = Uint8Array.of(10, 200);
  assert.throws(() => decodeResponse(StatusSchema, truncated), {
    code: "corrupt",
    outcome: "unknown",
    message: /google.rpc.Status: its version differs/,
  });
});

Deno.test("fromStatusError() restores the outcome", () => {
  for (const outcome of ["not_done", "unknown", undefined] as const) {
    const error = new ProglogError("unavailable", "words", { outcome });
    assert.equal(fromStatusError(toStatusError(error)).outcome, outcome);
  }
  const broken = new StatusError(STATUS.INTERNAL, "broke", {
    outcome: "unknown",
  });
  assert.equal(fromStatusError(broken).outcome, "unknown");
});

Deno.test("toCallerError() gives a non-idempotent write with an unknown outcome a status that is not retried", () => {
  const error = unknownOutcomeError("the leader is gone");
  const codeFor = (isRepeatable: "yes" | "no") =>
    toStatusError(toCallerError(error, isRepeatable)).code;
  assert.equal(codeFor("yes"), STATUS.UNAVAILABLE);
  assert.equal(codeFor("no"), STATUS.UNKNOWN);
  const rejection = new ProglogError("unavailable", "stopping", {
    outcome: "not_done",
  });
  assert.equal(toCallerError(rejection, "no"), rejection);
});
