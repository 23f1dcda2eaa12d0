/**
 * Tests what the byte vectors do not cover: msgpack variants, limits and
 * chunked input.
 */
import assert from "node:assert/strict";
import {
  decodeMessage,
  encodeIndirectPing,
} from "../../../../core/swim/wire/swim_messages.ts";
import { formatIp, parseIp } from "../../../../core/swim/wire/ip.ts";
import { lzwCompress, lzwDecompress } from "../../../../core/swim/wire/lzw.ts";
import { MsgpackReader } from "../../../../core/swim/wire/msgpack_reader.ts";
import { MsgpackWriter } from "../../../../core/swim/wire/msgpack_writer.ts";
import { encodeCompressed } from "../../../../core/swim/wire/compress.ts";
import { encodeCompound } from "../../../../core/swim/wire/compound.ts";
import {
  decodePacket,
  encodePacket,
} from "../../../../core/swim/wire/packet.ts";
import {
  encodePushPull,
  type PushPullNode,
} from "../../../../core/swim/wire/push_pull_codec.ts";
import { StreamReader } from "../../../../core/swim/wire/stream_reader.ts";
import { fc } from "../../../support/property.ts";
import { encodeUserStream } from "./user_stream.ts";

const PLAIN = {
  label: new Uint8Array(0),
  cipher: undefined,
  plainInput: "accepted",
} as const;
const VERSIONS = Uint8Array.of(1, 5, 2, 2, 5, 5);

Deno.test("MsgpackReader reads the integer encodings of newer Go libraries", () => {
  const forms: [string, number][] = [
    ["7f", 127],
    ["cc80", 128],
    ["d10080", 128],
    ["d20001e240", 123456],
    ["d3000000000001e240", 123456],
    ["cf001ffffffffffffe", Number.MAX_SAFE_INTEGER - 1],
  ];
  for (const [hex, value] of forms) {
    const reader = new MsgpackReader(Uint8Array.fromHex(hex));
    assert.equal(reader.unsigned(Number.MAX_SAFE_INTEGER), value, hex);
    assert.equal(reader.failure, "none", hex);
  }
});

Deno.test("MsgpackReader rejects integers above 2^53", () => {
  const reader = new MsgpackReader(Uint8Array.fromHex("cf0020000000000001"));
  reader.unsigned(Number.MAX_SAFE_INTEGER);
  assert.equal(reader.failure, "corrupt");
});

Deno.test("MsgpackReader reads text in raw, str8 and bin form", () => {
  for (const hex of ["a26e31", "d9026e31", "c4026e31", "da00026e31"]) {
    assert.equal(new MsgpackReader(Uint8Array.fromHex(hex)).text(), "n1", hex);
  }
});

Deno.test("MsgpackReader rejects deeply nested values when skipping", () => {
  const deep = new Uint8Array(1000).fill(0x91);
  const reader = new MsgpackReader(deep);
  reader.skip();
  assert.equal(reader.failure, "corrupt");
});

Deno.test("MsgpackReader reports any truncated input as incomplete", () => {
  const encoded = new MsgpackWriter().map(2).text("a").array(2).integer(70_000)
    .float(1.5).text("b").raw(new Uint8Array(300)).finish();
  for (let length = 0; length < encoded.length; length++) {
    const reader = new MsgpackReader(encoded.subarray(0, length));
    reader.skip();
    assert.equal(reader.failure, "incomplete", `truncated at ${length}`);
  }
});

Deno.test("decodeMessage() skips unknown keys", () => {
  const future = new MsgpackWriter().byte(11).map(2)
    .text("Zone").map(1).text("x").array(1).nil()
    .text("SeqNo").integer(9).finish();
  assert.deepEqual(decodeMessage(future), { kind: "nack", seqNo: 9 });
});

Deno.test("decodeMessage() round-trips an indirect ping", () => {
  const ping = {
    seqNo: 70_000,
    target: Uint8Array.of(10, 0, 0, 1),
    port: 7946,
    node: "n2",
    wantsNack: true,
    source: { address: Uint8Array.of(10, 0, 0, 2), port: 1, name: "n0" },
  };
  assert.deepEqual(decodeMessage(encodeIndirectPing(ping)), {
    kind: "indirect_ping",
    ...ping,
  });
});

Deno.test("lzwDecompress() round-trips any input", async () => {
  // Small alphabets produce long dictionary entries, and long inputs clear the
  // dictionary.
  const input = fc.integer({ min: 1, max: 255 }).chain((maxByte) =>
    fc.uint8Array({ maxLength: 40_000, size: "max", max: maxByte })
  );
  await fc.assert(
    fc.property(input, (plain) => {
      const back = lzwDecompress(lzwCompress(plain), plain.length);
      assert.deepEqual(back, new Uint8Array(plain));
    }),
    { numRuns: 60 },
  );
});

Deno.test("formatIp() and parseIp() are inverses", async () => {
  const address = fc.oneof(
    fc.uint8Array({ minLength: 4, maxLength: 4 }),
    fc.uint8Array({ minLength: 16, maxLength: 16 }),
  );
  await fc.assert(fc.property(address, (bytes) => {
    const text = formatIp(bytes)!;
    assert.equal(formatIp(parseIp(text)!), text);
    if (bytes.length === 4) assert.deepEqual(parseIp(text), bytes);
  }));
});

Deno.test("formatIp() formats an IPv4-mapped address as IPv4", () => {
  const mapped = Uint8Array.fromHex("00000000000000000000ffff7f000001");
  assert.equal(formatIp(mapped), "127.0.0.1");
});

Deno.test("decodePacket() drops a packet whose checksum is wrong", () => {
  const packet = encodePacket(Uint8Array.of(11, 0x80), {
    envelope: PLAIN,
    checksum: "with",
  });
  assert.equal(decodePacket(packet, PLAIN).messages.length, 1);
  packet[packet.length - 1]! ^= 1;
  assert.deepEqual(decodePacket(packet, PLAIN).errors, ["checksum"]);
});

Deno.test("decodePacket() drops a packet with another label", () => {
  const red = { ...PLAIN, label: new TextEncoder().encode("red") };
  const blue = { ...PLAIN, label: new TextEncoder().encode("blue") };
  const packet = encodePacket(Uint8Array.of(11, 0x80), {
    envelope: red,
    checksum: "without",
  });
  assert.equal(decodePacket(packet, red).messages.length, 1);
  assert.deepEqual(decodePacket(packet, blue).errors, ["label"]);
  assert.deepEqual(decodePacket(packet, PLAIN).errors, ["label"]);
});

Deno.test("decodePacket() enforces the message limit across nested compound messages", () => {
  let packet: Uint8Array = Uint8Array.of(11, 0x80);
  for (let depth = 0; depth < 3; depth++) {
    packet = encodeCompound(new Array(30).fill(packet));
  }
  const opened = decodePacket(packet, PLAIN);
  assert.equal(opened.messages.length, 1024);
  assert.ok(opened.errors.includes("limit"));
});

Deno.test("decodePacket() rejects a decompression bomb", () => {
  const bomb = encodeCompressed(new Uint8Array(10_000_000));
  assert.ok(bomb.length < 65_536);
  assert.deepEqual(decodePacket(bomb, PLAIN).errors, ["compression"]);
});

const node: fc.Arbitrary<PushPullNode> = fc.record(
  {
    name: fc.string({ minLength: 1, maxLength: 20 }),
    address: fc.uint8Array({ minLength: 4, maxLength: 4 }),
    port: fc.nat(65_535),
    meta: fc.uint8Array({ maxLength: 60 }),
    incarnation: fc.nat(2 ** 32 - 1),
    status: fc.constantFrom("alive", "suspect", "dead", "left"),
    versions: fc.constant(VERSIONS),
  },
  { noNullPrototype: true },
);

Deno.test("StreamReader reads a push/pull in chunks of any size", async () => {
  const parts = fc.record({
    isJoin: fc.boolean(),
    nodes: fc.array(node, { maxLength: 20 }),
    userState: fc.uint8Array({ maxLength: 500 }),
    form: fc.constantFrom("plain", "compressed"),
    chunkBytes: fc.integer({ min: 1, max: 400 }),
  });
  await fc.assert(fc.property(parts, ({ form, chunkBytes, ...state }) => {
    const plain = encodePushPull(state);
    const bytes = form === "plain" ? plain : encodeCompressed(plain);
    const reader = new StreamReader(PLAIN, "dialled_by_peer");
    for (let at = 0; at < bytes.length; at += chunkBytes) {
      const progress = reader.push(bytes.subarray(at, at + chunkBytes));
      if (at + chunkBytes < bytes.length) {
        assert.equal(progress.kind, "incomplete");
        continue;
      }
      assert.deepEqual(progress, {
        kind: "message",
        message: { kind: "push_pull", ...state },
      });
    }
  }));
});

Deno.test("StreamReader reads a length-prefixed user message", () => {
  const payload = Uint8Array.of(1, 2, 3);
  const reader = new StreamReader(PLAIN, "dialled_by_peer");
  assert.deepEqual(reader.push(encodeUserStream(payload)), {
    kind: "message",
    message: { kind: "user", payload },
  });
});

Deno.test("StreamReader rejects a header that announces too many nodes", () => {
  const bytes = new MsgpackWriter().byte(6).map(1)
    .text("Nodes").integer(1_000_000).finish();
  const reader = new StreamReader(PLAIN, "dialled_by_peer");
  assert.equal(reader.push(bytes).kind, "rejected");
});
