// Tests that trailers are trimmed to the peer's header list size limit.

import assert from "node:assert/strict";
import { getHeaderListSize } from "../../../../net/protocol/grpc/request_head.ts";
import { fitTrailers } from "../../../../net/protocol/grpc/server_stream.ts";
import type { HeaderList } from "../../../../net/protocol/http2/mod.ts";

const LIST: HeaderList = [
  [":status", "200"],
  ["grpc-status", "5"],
  ["grpc-message", "m".repeat(1_000)],
  ["grpc-status-details-bin", "d".repeat(20_000)],
  ["x-own", "v".repeat(10)],
];

Deno.test("fitTrailers() drops the longest fields until the list fits", () => {
  const names = (bytesMax: number) =>
    fitTrailers(LIST, bytesMax).map(([name]) => name);
  assert.equal(fitTrailers(LIST, Infinity), LIST);
  assert.equal(fitTrailers(LIST, getHeaderListSize(LIST)), LIST);
  assert.deepEqual(names(8_192), [
    ":status",
    "grpc-status",
    "grpc-message",
    "x-own",
  ]);
  assert.deepEqual(names(300), [":status", "grpc-status", "x-own"]);
  assert.deepEqual(names(0), [":status", "grpc-status"]);
});
