/** Tests parsing of W3C Trace Context headers. */

import assert from "node:assert/strict";
import { readTraceContext, serverFields } from "../../core/trace.ts";

const TRACE = "0af7651916cd43dd8448eb211c80319c";
const SPAN = "b7ad6b7169203331";
const NO_TRACE = "0".repeat(32);
const NO_SPAN = "0".repeat(16);

const CASES: [name: string, header: string, isSampled: boolean | undefined][] =
  [
    ["a sampled trace", `00-${TRACE}-${SPAN}-01`, true],
    ["an unsampled trace", `00-${TRACE}-${SPAN}-00`, false],
    ["unknown flags", `00-${TRACE}-${SPAN}-03`, true],
    [
      "a later version with an extra field",
      `cc-${TRACE}-${SPAN}-01-more`,
      true,
    ],
    [
      "version 00 with an extra field",
      `00-${TRACE}-${SPAN}-01-more`,
      undefined,
    ],
    [
      "a later version with trailing characters in the flags",
      `cc-${TRACE}-${SPAN}-01x`,
      undefined,
    ],
    ["version ff", `ff-${TRACE}-${SPAN}-01`, undefined],
    ["an all-zero trace ID", `00-${NO_TRACE}-${SPAN}-01`, undefined],
    ["an all-zero span ID", `00-${TRACE}-${NO_SPAN}-01`, undefined],
    ["uppercase hex digits", `00-${TRACE.toUpperCase()}-${SPAN}-01`, undefined],
    ["an empty header", "", undefined],
  ];

for (const [name, header, isSampled] of CASES) {
  Deno.test(`readTraceContext() handles ${name}`, () => {
    assert.equal(readTraceContext(header)?.isSampled, isSampled);
  });
}

Deno.test("readTraceContext() keeps a tracestate only if it and the traceparent are valid", () => {
  const header = `00-${TRACE}-${SPAN}-01`;
  const parseState = (text: string, traceparent = header) =>
    readTraceContext(traceparent, text)?.tracestate;
  assert.equal(parseState("vendor=1,other=a b"), "vendor=1,other=a b");
  assert.equal(parseState("vendor=\u00e9"), "");
  assert.equal(parseState("x".repeat(513)), "");
  assert.equal(parseState("vendor=1", "rubbish"), undefined);
});

Deno.test("serverFields() splits an address into host and port", () => {
  const fields = { "server.address": "::1", "server.port": 8400 };
  assert.deepEqual(serverFields("[::1]:8400"), fields);
});
