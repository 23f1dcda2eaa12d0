/**
 * Tests that server-sent events deliver intact text wherever the writer split
 * it.
 */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { formatOffset } from "../../../../net/gateway/streams/headers.ts";
import { streamsRoute } from "../../../../net/gateway/streams/router.ts";
import { CLIENT } from "../../../support/memory_cluster.ts";
import { fc } from "../../../support/property.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const encode = (text) => new TextEncoder().encode(text);

/**
 * Reads a closed stream as a client does, one message for each event. With
 * `reconnects`, the server ends the response after each event.
 */
async function receive(messages, { reconnects }) {
  const stream = {
    id: "1",
    contentType: "text/plain",
    lowestOffset: 0,
    stableOffset: messages.length,
    endOffset: messages.length,
    isClosed: true,
  };
  const time = new VirtualTime();
  let text = "";
  let control = { streamNextOffset: formatOffset(0) };
  const write = (bytes) => {
    const [event, ...lines] = new TextDecoder().decode(bytes).slice(0, -2)
      .split("\n");
    const data = lines.map((line) => line.replace(/^data: ?/, "")).join("\n");
    if (event === "event: control") control = JSON.parse(data);
    else text += data;
  };
  while (!control.streamClosed) {
    const query = `offset=${control.streamNextOffset}&live=sse`;
    const head = {
      method: "GET",
      path: "/v1/stream/a",
      query,
      headers: [],
      peer: CLIENT,
    };
    const route = streamsRoute(head, {
      withStore: (_, serve) =>
        serve({
          find: () => Promise.resolve(stream),
          read: (_, { from }) =>
            Promise.resolve({
              messages: [messages[from]],
              nextOffset: from + 1,
            }),
          follow: (_, { from, signal }, sink) => {
            do {
              const buffer = encodeRecords([{ value: messages[from] }]);
              sink.send({
                batch: {
                  baseOffset: from++,
                  count: 1,
                  appendTimeMs: 0,
                  buffer,
                  recordsStart: 0,
                },
                stableOffset: messages.length,
                logId: 1,
              });
            } while (!signal.aborted && !reconnects);
            return Promise.resolve();
          },
        }),
      bodyBytesMax: 0,
      pollTimeoutMs: 1_000,
      clock: time,
      scheduler: time,
      eventStreamMaxMs: 1_000,
    });
    const ignore = () => Promise.resolve();
    await route.handle(new Uint8Array(0), {
      write,
      signal: new AbortController().signal,
      start: ignore,
      drained: ignore,
      end: ignore,
    });
  }
  return text;
}

Deno.test("text arrives intact however it is split, also across reconnects", async () => {
  const pieces = fc.constantFrom(
    "5",
    " ",
    "é",
    "€",
    "😀",
    "\ufeff",
    "\n",
    "\r",
    "\r\n",
  );
  await fc.assert(
    fc.property(
      fc.array(pieces, { maxLength: 12 }),
      fc.iterator(fc.integer({ min: 1, max: 4 }), { minLength: Infinity }),
      fc.boolean(),
      async (parts, sizes, reconnects) => {
        const text = `a${parts.join("")}`;
        const messages = [];
        for (let rest = encode(text); rest.length > 0;) {
          const size = sizes.next().value;
          messages.push(rest.slice(0, size));
          rest = rest.slice(size);
        }
        // The event format has only one kind of line break.
        assert.equal(
          await receive(messages, { reconnects }),
          text.replace(/\r\n?/g, "\n"),
        );
      },
    ),
    { numRuns: 300 },
  );
});

Deno.test("a stream that ends within a character ends with one replacement character", async () => {
  const messages = [encode("5 "), Uint8Array.of(0xe2), Uint8Array.of(0x82)];
  for (const reconnects of [false, true]) {
    assert.equal(await receive(messages, { reconnects }), "5 \ufffd");
  }
});
