/**
 * Tests request smuggling over HTTP/2. An authorized client sends requests that
 * a proxy and the agent could interpret differently, and none of them may
 * append a record.
 */
import assert from "node:assert/strict";
import {
  bytesField,
  concat,
  field,
  frame,
  grpcHeaders,
  message,
  RawH2,
} from "./support/raw_h2.ts";
import { withTarget } from "./support/target.ts";

const END_HEADERS = 4;
const END_STREAM = 1;
const PRODUCE = "/log.v1.Log/Produce";
const HEAD = grpcHeaders(PRODUCE);
const text = (value: string) => new TextEncoder().encode(value);
const BODY = message(bytesField(1, bytesField(1, text("smuggled"))));

/**
 * Ambiguous or malformed header blocks for an otherwise valid `Produce` call.
 */
const HEADS: Record<string, Uint8Array> = {
  "two paths": concat([field(":path", "/x/y"), HEAD]),
  "a path after the regular fields": concat([HEAD, field(":path", PRODUCE)]),
  "a path with a dot-dot segment": grpcHeaders("/x/../log.v1.Log/Produce"),
  "a path without a leading slash": grpcHeaders("log.v1.Log/Produce"),
  "a path with a query": grpcHeaders(`${PRODUCE}?x`),
  "an absolute path": grpcHeaders(`https://x${PRODUCE}`),
  "a line feed in a value": grpcHeaders(PRODUCE, [["x", "a\r\nhost: b"]]),
  "a line feed in a name": grpcHeaders(PRODUCE, [["x\r\ny", "a"]]),
  "an upper-case field name": grpcHeaders(PRODUCE, [["Host", "b"]]),
  "transfer-encoding": grpcHeaders(PRODUCE, [["transfer-encoding", "chunked"]]),
  connection: grpcHeaders(PRODUCE, [["connection", "close"]]),
  upgrade: grpcHeaders(PRODUCE, [["upgrade", "h2c"]]),
  "a content-length that is too small": grpcHeaders(PRODUCE, [[
    "content-length",
    "3",
  ]]),
  "a content-length that is too large": grpcHeaders(PRODUCE, [[
    "content-length",
    "9999",
  ]]),
  "two content-length fields": grpcHeaders(PRODUCE, [
    ["content-length", `${BODY.length}`],
    ["content-length", "0"],
  ]),
};

function call(streamId: number, head: Uint8Array): Uint8Array {
  return concat([
    frame(1, END_HEADERS, streamId, head),
    frame(0, END_STREAM, streamId, BODY),
  ]);
}

/** A request whose trailers are the header block of a second request. */
const SECOND_HEAD = concat([
  frame(1, END_HEADERS, 1, HEAD),
  frame(0, 0, 1, BODY),
  frame(1, END_HEADERS | END_STREAM, 1, HEAD),
]);

Deno.test("smuggled requests append no records", async () => {
  await withTarget(async (target) => {
    const send = async (bytes: Uint8Array) => {
      const raw = await RawH2.connect(target.port, target.certificates.root);
      raw.send(bytes);
      await raw.untilStreamEnds(1);
      raw.close();
    };
    const smuggled = Object.values(HEADS).map((head) => call(1, head));
    for (const bytes of [...smuggled, SECOND_HEAD]) await send(bytes);
    const before = await target.status();
    await send(call(1, HEAD));
    const after = await target.status();
    // The valid request at the end proves that the same body can append a
    // record.
    assert.deepEqual([before.nextOffset, after.nextOffset], [0, 1]);
  });
});
