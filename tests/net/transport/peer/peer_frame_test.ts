/** Tests the peer protocol's framing, send queue and handshake encoding. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { isProglogError } from "../../../../core/errors.ts";
import {
  encodeFrame,
  FrameReader,
  MessageAssembler,
} from "../../../../net/transport/peer/peer_frame.ts";
import {
  decodeHello,
  decodeWelcome,
  encodeHello,
  encodeWelcome,
  validateHello,
  validateWelcome,
} from "../../../../net/transport/peer/hello.ts";
import {
  FRAME_PAYLOAD_MAX_BYTES,
  LANES,
  MESSAGE_MAX_BYTES,
} from "../../../../net/transport/peer/link_limits.ts";
import { FrameQueue } from "../../../../net/transport/peer/frame_queue.ts";
import { fc } from "../../../support/property.ts";

/** Decodes chunks into the messages and pings that they contain. */
function read(chunks: readonly Uint8Array[]): (Uint8Array | "ping")[] {
  const reader = new FrameReader({ payloadMaxBytes: FRAME_PAYLOAD_MAX_BYTES });
  const assembler = new MessageAssembler({ sizeMaxBytes: MESSAGE_MAX_BYTES });
  const read: (Uint8Array | "ping")[] = [];
  for (const chunk of chunks) {
    reader.push(chunk, ({ kind, payload }) => {
      if (kind === "ping") read.push("ping");
      else if (kind === "part") assembler.addPart(payload);
      else read.push(assembler.finish(payload));
    });
  }
  return read;
}

function drain(queue: FrameQueue): Uint8Array[][] {
  const taken: Uint8Array[][] = [];
  for (let next = queue.take(); next.length > 0; next = queue.take()) {
    taken.push(next);
  }
  return taken;
}

function patternBytes(length: number): Uint8Array {
  return Uint8Array.from({ length }, (_, n) => n * 31 + (n >> 8));
}

Deno.test("messages survive framing and reassembly for any chunk size", async () => {
  const sizes = fc.oneof(
    fc.nat({ max: 300 }),
    fc.constantFrom(
      FRAME_PAYLOAD_MAX_BYTES - 1,
      FRAME_PAYLOAD_MAX_BYTES,
      FRAME_PAYLOAD_MAX_BYTES + 1,
      3 * FRAME_PAYLOAD_MAX_BYTES,
    ),
  );
  const messages = fc.array(fc.array(sizes, { maxLength: 4 }), {
    maxLength: 4,
  });
  await fc.assert(
    fc.property(messages, fc.integer({ min: 1, max: 70_000 }), (sizes, cut) => {
      const queue = new FrameQueue({ queuedMaxBytes: Infinity });
      const sent = sizes.map((pieces) => pieces.map(patternBytes));
      for (const pieces of sent) assert.equal(queue.push(pieces), "queued");
      const wire = concatBytes(drain(queue).flat());
      assert.equal(queue.queuedBytes, 0);
      const chunks: Uint8Array[] = [];
      for (let at = 0; at < wire.length; at += cut) {
        chunks.push(wire.subarray(at, at + cut));
      }
      const received = read(chunks);
      assert.deepEqual(received, sent.map(concatBytes));
    }),
    { numRuns: 25 },
  );
});

Deno.test("take() batches small buffers and returns large ones without copying", () => {
  const queue = new FrameQueue({ queuedMaxBytes: Infinity });
  const large = new Uint8Array(FRAME_PAYLOAD_MAX_BYTES);
  queue.push([patternBytes(10), patternBytes(20)]);
  queue.push([patternBytes(30)]);
  queue.push([large]);
  const taken = drain(queue);
  assert.deepEqual(taken.map((pieces) => pieces.map(({ length }) => length)), [
    [5, 10, 20, 5, 30, 5],
    [FRAME_PAYLOAD_MAX_BYTES],
  ]);
  assert.equal(taken[1]?.[0]?.buffer, large.buffer);
});

Deno.test("pushUrgent() inserts a frame only at a frame boundary", () => {
  const queue = new FrameQueue({ queuedMaxBytes: Infinity });
  queue.push([patternBytes(3 * FRAME_PAYLOAD_MAX_BYTES)]);
  const written = [queue.take()];
  queue.pushUrgent(encodeFrame("ping", new Uint8Array(0)));
  written.push(...drain(queue));
  const received = read(written.flat());
  assert.deepEqual(
    received.map((item) => item === "ping" ? item : item.length),
    [
      "ping",
      3 * FRAME_PAYLOAD_MAX_BYTES,
    ],
  );
});

Deno.test("push() drops an entire message that does not fit", () => {
  const queue = new FrameQueue({ queuedMaxBytes: 100 });
  assert.equal(queue.push([patternBytes(60)]), "queued");
  assert.equal(queue.push([patternBytes(60)]), "dropped");
  assert.equal(queue.push([patternBytes(30)]), "queued");
  assert.deepEqual(
    read(drain(queue).flat()).map((item) => item.length),
    [60, 30],
  );
});

Deno.test("clear() discards the rest of a partly written frame", () => {
  const queue = new FrameQueue({ queuedMaxBytes: Infinity });
  queue.push([patternBytes(2 * FRAME_PAYLOAD_MAX_BYTES)]);
  queue.take();
  queue.clear();
  queue.push([patternBytes(3)]);
  assert.deepEqual(read(drain(queue).flat()), [patternBytes(3)]);
});

for (
  const [name, bytes] of [
    ["a frame that is too long", [0, 16, 0, 0, 5]],
    ["an unknown kind", [0, 0, 0, 0, 9]],
    ["kind 0", [0, 0, 0, 0, 0]],
  ] as const
) {
  Deno.test(`FrameReader rejects ${name} by its header alone`, () => {
    assert.throws(() => read([Uint8Array.from(bytes)]), { code: "corrupt" });
  });
}

Deno.test("MessageAssembler rejects a message above the size limit", () => {
  const assembler = new MessageAssembler({ sizeMaxBytes: 10 });
  assembler.addPart(patternBytes(6));
  assert.throws(() => assembler.addPart(patternBytes(6)), { code: "corrupt" });
});

Deno.test("FrameReader throws only `corrupt` for arbitrary input", async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 40 })), (chunks) => {
      try {
        read(chunks);
      } catch (error) {
        assert.ok(isProglogError(error, "corrupt"), String(error));
      }
    }),
  );
});

Deno.test("decodeHello() reverses encodeHello() and rejects truncated input", async () => {
  const text = fc.string({ unit: "grapheme", maxLength: 30 });
  const hello = fc.record(
    {
      lane: fc.constantFrom(...LANES),
      clusterId: text,
      from: text,
      to: text,
      processId: text,
      address: text,
    },
    { noNullPrototype: true },
  );
  await fc.assert(
    fc.property(hello, fc.nat(), (hello, cut) => {
      const bytes = encodeHello(hello);
      assert.deepEqual(decodeHello(bytes), hello);
      const shorter = bytes.subarray(0, cut % bytes.length);
      assert.throws(() => decodeHello(shorter), { code: "corrupt" });
    }),
  );
  const welcome = { clusterId: "c", from: "a" };
  assert.deepEqual(decodeWelcome(encodeWelcome(welcome)), welcome);
});

Deno.test("decodeHello() names the node to upgrade if the versions differ", () => {
  const bytes = encodeHello({
    lane: "control",
    clusterId: "c",
    from: "a",
    to: "b",
    processId: "1",
    address: "a:1",
  });
  for (const [version, older] of [[1, "a"], [200, "b"]] as const) {
    const message = `nodes a and b run incompatible versions: upgrade ${older}`;
    assert.throws(() => decodeHello(bytes.with(0, version)), { message });
  }
});

Deno.test("validateHello() and validateWelcome() reject the wrong node or cluster", () => {
  const self = { id: "b", clusterId: () => "blue" };
  const hello = { lane: "bulk", clusterId: "", from: "a", to: "b" } as const;
  assert.equal(validateHello(hello, self), undefined);
  assert.equal(validateHello({ ...hello, clusterId: "blue" }, self), undefined);
  assert.match(validateHello({ ...hello, to: "c" }, self) ?? "", /not c/);
  assert.match(
    validateHello({ ...hello, from: "b" }, self) ?? "",
    /another node/,
  );
  assert.match(
    validateHello({ ...hello, from: "" }, self) ?? "",
    /another node/,
  );
  assert.match(
    validateHello({ ...hello, clusterId: "green" }, self) ?? "",
    /not to green/,
  );
  assert.match(
    validateWelcome({ clusterId: "", from: "c" }, { self, to: "b" }) ?? "",
    /node c and not b/,
  );
});
