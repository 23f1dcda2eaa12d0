/** Tests that the payloads of key queries match Serf's encoding. */
import assert from "node:assert/strict";
import {
  decodeKeyRequest,
  decodeKeyResponse,
  encodeKeyRequest,
  encodeKeyResponse,
  findKeyOperation,
  KEY_QUERIES,
} from "../../../../core/swim/wire/serf_keys.ts";

const KEY = new Uint8Array(16).fill(1);

Deno.test("encodeKeyRequest() writes type 7 and the raw key", () => {
  const payload = encodeKeyRequest(KEY);
  assert.equal(payload.toHex(), `0781a34b6579b0${"01".repeat(16)}`);
  assert.deepEqual(decodeKeyRequest(payload), KEY);
});

Deno.test("decodeKeyRequest() rejects an overlong key, a missing key and other types", () => {
  assert.equal(
    decodeKeyRequest(encodeKeyRequest(new Uint8Array(33))),
    undefined,
  );
  assert.equal(decodeKeyRequest(Uint8Array.of(8, 0x80)), undefined);
  assert.equal(decodeKeyRequest(Uint8Array.of(7, 0x80)), undefined);
});

Deno.test("decodeKeyResponse() round-trips a response and accepts one without a primary key", () => {
  const response = {
    isSuccess: true,
    message: "",
    keys: ["AQ==", "Ag=="],
    primaryKey: "AQ==",
  };
  assert.deepEqual(decodeKeyResponse(encodeKeyResponse(response)), response);
  const older = Uint8Array.fromHex(
    "0882a6526573756c74c3a74d657373616765a26e6f",
  );
  assert.deepEqual(decodeKeyResponse(older), {
    isSuccess: true,
    message: "no",
    keys: [],
    primaryKey: "",
  });
});

Deno.test("findKeyOperation() recognizes only the four key queries", () => {
  for (const [operation, name] of Object.entries(KEY_QUERIES)) {
    assert.equal(findKeyOperation(name), operation);
  }
  assert.equal(findKeyOperation("_serf_ping"), undefined);
});
