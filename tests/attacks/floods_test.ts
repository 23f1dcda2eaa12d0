/**
 * Tests HTTP/2 frame floods and protocol violations that are cheap for a client
 * and expensive for a server. The agent must stay responsive and within its
 * memory limit.
 */
import assert from "node:assert/strict";
import {
  concat,
  type ConnectionEnd,
  field,
  frame,
  RawH2,
} from "./support/raw_h2.ts";
import { grpcHeaders } from "./support/raw_h2.ts";
import { MEMORY_MAX_MB, WAIT_MAX_MS, withVictim } from "./support/victim.ts";

const ENHANCE_YOUR_CALM = 11;
const HEAD = grpcHeaders("/log.v1.Log/Consume");

function repeatBytes(count: number, part: Uint8Array): Uint8Array {
  const all = new Uint8Array(count * part.length);
  for (let n = 0; n < count; n++) all.set(part, n * part.length);
  return all;
}

function generateBytes(
  count: number,
  make: (n: number) => Uint8Array,
): Uint8Array {
  return concat(Array.from({ length: count }, (_, n) => make(n)));
}

const OPEN = frame(1, 4, 1, HEAD);
const FLOODS: readonly [
  name: string,
  bytes: Uint8Array,
  end: ConnectionEnd["kind"],
][] = [
  [
    "rapid reset",
    generateBytes(
      20_000,
      (n) =>
        concat([
          frame(1, 4, 2 * n + 1, HEAD),
          frame(3, 0, 2 * n + 1, [0, 0, 0, 8]),
        ]),
    ),
    "goaway",
  ],
  [
    "CONTINUATION",
    concat([frame(1, 0, 1, [0]), repeatBytes(20_000, frame(9, 0, 1))]),
    "goaway",
  ],
  ["SETTINGS", repeatBytes(5_000, frame(4, 0, 0)), "goaway"],
  ["PING", repeatBytes(25_000, frame(6, 0, 0, new Uint8Array(8))), "goaway"],
  ["empty DATA", concat([OPEN, repeatBytes(12_000, frame(0, 0, 1))]), "goaway"],
  [
    "WINDOW_UPDATE",
    concat([OPEN, repeatBytes(60_000, frame(8, 0, 1, [0, 0, 0, 1]))]),
    "goaway",
  ],
  ["PRIORITY", repeatBytes(60_000, frame(2, 0, 1, [0, 0, 0, 0, 16])), "goaway"],
  ["unknown frames", repeatBytes(60_000, frame(0x77, 0, 1)), "goaway"],
  [
    "window overflow",
    repeatBytes(2, frame(8, 0, 0, [127, 255, 255, 255])),
    "goaway",
  ],
  [
    "a 16 MiB frame",
    Uint8Array.of(255, 255, 255, 0, 0, 0, 0, 0, 1),
    "goaway",
  ],
  ["HEADERS on an even stream", frame(1, 5, 2, HEAD), "goaway"],
  ["PUSH_PROMISE", frame(5, 4, 1, [0, 0, 0, 2]), "goaway"],
  ["HPACK index 0", frame(1, 5, 1, [0x80]), "goaway"],
  [
    "an unterminated HPACK integer",
    frame(1, 5, 1, [127, ...new Array(20).fill(255)]),
    "goaway",
  ],
  [
    "300 header fields",
    frame(
      1,
      5,
      1,
      concat([HEAD, generateBytes(300, (n) => field(`x${n}`, ""))]),
    ),
    "open",
  ],
  [
    "2,000 open calls",
    generateBytes(2_000, (n) => frame(1, 4, 2 * n + 1, HEAD)),
    "open",
  ],
  [
    "unknown frames of 512 KiB",
    repeatBytes(10, frame(0x77, 0, 1, new Uint8Array(1 << 19))),
    "open",
  ],
];

Deno.test("HTTP/2 floods are cut off or absorbed without delaying other clients", async (t) => {
  await withVictim(async (victim) => {
    for (const [name, bytes, expected] of FLOODS) {
      await t.step(name, async () => {
        const { residentMb, waitMs } = await victim.measure(async () => {
          const raw = await RawH2.connect(
            victim.port,
            victim.identities.nobody,
          );
          raw.send(bytes);
          const end = await raw.waitForEnd(
            expected === "open" ? 300 : WAIT_MAX_MS,
          );
          // Accept a plain close too: closing a socket with unread data may
          // discard the GOAWAY.
          const isClosed = end.kind !== "open";
          assert.equal(isClosed, expected !== "open", JSON.stringify(end));
          if (end.kind === "goaway") {
            assert.ok(end.code <= ENHANCE_YOUR_CALM + 2);
          }
          raw.close();
        });
        assert.ok(residentMb < MEMORY_MAX_MB, `${residentMb} MB`);
        assert.ok(waitMs < WAIT_MAX_MS, `waited ${waitMs} ms`);
      });
    }
  });
});
