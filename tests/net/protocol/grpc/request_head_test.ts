// Tests the validation of gRPC request headers.

import assert from "node:assert/strict";
import { parseRequestHead } from "../../../../net/protocol/grpc/request_head.ts";
import { STATUS } from "../../../../net/protocol/grpc/status.ts";
import type { HeaderField } from "../../../../net/protocol/http2/types.ts";

const HEAD: Record<string, string> = {
  ":method": "POST",
  ":path": "/a/B",
  "content-type": "application/grpc",
};

function readWith(changes: Record<string, string>) {
  const fields = Object.entries({ ...HEAD, ...changes });
  return parseRequestHead(fields as HeaderField[]);
}

for (
  const [name, changes, expected, statusName] of [
    ["a GET", { ":method": "GET" }, "405", "HTTP 405 Method Not Allowed"],
    [
      "JSON",
      { "content-type": "application/json" },
      "415",
      "HTTP 415 Unsupported Media Type",
    ],
    [
      "gRPC-Web",
      { "content-type": "application/grpc-web" },
      "415",
      "HTTP 415 Unsupported Media Type",
    ],
    [
      "unknown compression",
      { "grpc-encoding": "br" },
      STATUS.UNIMPLEMENTED,
      "UNIMPLEMENTED",
    ],
    [
      "a malformed timeout",
      { "grpc-timeout": "soon" },
      STATUS.INTERNAL,
      "INTERNAL",
    ],
  ] as const
) {
  Deno.test(`parseRequestHead() rejects ${name} with ${statusName}`, () => {
    const result = readWith(changes);
    assert.ok(!result.ok);
    const { rejection } = result;
    assert.equal(
      rejection.kind === "http" ? rejection.httpStatus : rejection.error.code,
      expected,
    );
  });
}

for (
  const contentType of [
    "application/grpc",
    "application/grpc+proto",
    "application/grpc; charset=utf-8",
  ]
) {
  Deno.test(`parseRequestHead() accepts content-type ${contentType}`, () => {
    const result = readWith({
      "content-type": contentType,
      "grpc-timeout": "2S",
      "grpc-encoding": "gzip",
      "grpc-accept-encoding": "gzip, identity",
    });
    assert.ok(result.ok);
    assert.deepEqual(
      { ...result.head, headerListBytes: 0 },
      {
        headerListBytes: 0,
        path: "/a/B",
        timeoutMs: 2_000,
        compression: "gzip",
        acceptsGzip: true,
      },
    );
  });
}
