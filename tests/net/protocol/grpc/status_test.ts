// Tests the encoding of a gRPC status in trailers and the mapping of HTTP
// errors.

import assert from "node:assert/strict";
import {
  decodeMessage,
  encodeMessage,
  encodeStatus,
  httpStatusToCode,
  readStatus,
  resetErrorToCode,
  STATUS,
  StatusError,
  statusName,
} from "../../../../net/protocol/grpc/status.ts";
import { fc } from "../../../support/property.ts";

Deno.test("encodeMessage() escapes %, outer spaces and bytes outside printable ASCII", () => {
  assert.equal(encodeMessage("100% ä\n"), "100%25 %C3%A4%0A");
  assert.equal(encodeMessage("plain text ~"), "plain text ~");
  assert.equal(encodeMessage(" not  "), "%20not%20%20");
});

Deno.test("decodeMessage() reverses encodeMessage()", async () => {
  await fc.assert(fc.property(fc.string({ unit: "grapheme" }), (text) => {
    const encoded = encodeMessage(text);
    assert.match(encoded, /^[ -~]*$/);
    assert.equal(decodeMessage(encoded), text);
  }));
});

Deno.test("decodeMessage() leaves invalid escapes unchanged", () => {
  assert.equal(decodeMessage("50% %zz %4"), "50% %zz %4");
});

Deno.test("readStatus() recovers the code, message and details from encodeStatus()", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 16 }),
      fc.string(),
      fc.option(fc.uint8Array(), { nil: undefined }),
      (code, message, details) => {
        const sent = new StatusError(code as 5, message, { details });
        const status = readStatus(encodeStatus(sent));
        assert.ok(status instanceof StatusError);
        assert.equal(status.code, code);
        assert.equal(status.message, message);
        assert.deepEqual(
          status.details,
          details === undefined ? undefined : new Uint8Array(details),
        );
        assert.equal(status.outcome, "answered");
      },
    ),
  );
});

Deno.test("readStatus() maps a non-standard code to UNKNOWN and keeps it in wireCode", () => {
  const status = readStatus([["grpc-status", "404"], ["grpc-message", "m"]]);
  assert.ok(status instanceof StatusError);
  assert.equal(status.code, STATUS.UNKNOWN);
  assert.equal(status.wireCode, 404);
});

Deno.test("readStatus() distinguishes OK, a missing status and a malformed one", () => {
  assert.equal(readStatus([["grpc-status", "0"]]), undefined);
  assert.equal(readStatus([["x", "0"]]), "missing");
  const malformed = readStatus([
    ["grpc-status", "x"],
    ["grpc-status-details-bin", "!"],
  ]);
  assert.ok(malformed instanceof StatusError);
  assert.equal(malformed.code, STATUS.UNKNOWN);
  assert.equal(malformed.details, undefined);
});

Deno.test("httpStatusToCode() and resetErrorToCode() follow the gRPC mapping tables", () => {
  assert.equal(statusName(httpStatusToCode("404")), "UNIMPLEMENTED");
  assert.equal(statusName(httpStatusToCode("503")), "UNAVAILABLE");
  assert.equal(statusName(httpStatusToCode("200")), "UNKNOWN");
  assert.equal(statusName(resetErrorToCode(0x7)), "UNAVAILABLE");
  assert.equal(statusName(resetErrorToCode(0x8)), "CANCELLED");
  assert.equal(statusName(resetErrorToCode(0xb)), "RESOURCE_EXHAUSTED");
  assert.equal(statusName(resetErrorToCode(0x1)), "INTERNAL");
});

Deno.test("encodeStatus() truncates a long message and omits large details", () => {
  const message = "\x01".repeat(1 << 20);
  const details = new Uint8Array(1 << 20);
  const fields = encodeStatus(
    new StatusError(STATUS.INTERNAL, message, { details }),
  );
  const bytes = fields.reduce(
    (sum, [name, value]) => sum + name.length + value.length,
    0,
  );
  assert.ok(bytes < 4_096, `${bytes} bytes`);
});

Deno.test("an inspected StatusError omits its encoded details", () => {
  const details = new Uint8Array(400);
  const error = new StatusError(16, "The token has expired", { details });
  assert.equal(error.details, details);
  assert.doesNotMatch(Deno.inspect(error), /Uint8Array/);
});
