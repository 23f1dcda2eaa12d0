/**
 * Tests that an authenticated client cannot exhaust an agent's memory with
 * compression bombs, unfinished requests or unread responses.
 */
import assert from "node:assert/strict";
import {
  bytesField,
  concat,
  field,
  frame,
  grpcHeaders,
  gzipped,
  message,
  numberField,
  RawH2,
} from "./support/raw_h2.ts";
import {
  MEMORY_MAX_MB,
  pause,
  type Victim,
  WAIT_MAX_MS,
  withVictim,
} from "./support/victim.ts";

const MIB = 1024 * 1024;
const GZIP: [string, string][] = [["grpc-encoding", "gzip"]];
/**
 * A SETTINGS payload that sets INITIAL_WINDOW_SIZE to 0, which blocks all
 * response data.
 */
const WINDOW_0 = Uint8Array.of(0, 4, 0, 0, 0, 0);
const PRODUCE = "/log.v1.Log/Produce";
const REFLECT = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";

interface Attack {
  readonly name: string;
  readonly run: (victim: Victim) => Promise<RawH2>;
}

/**
 * Returns a compressed gRPC message that expands to an unknown field of `bytes`
 * bytes.
 */
function bomb(bytes: number): Uint8Array {
  const zeros = bytesField(99, new Uint8Array(bytes));
  return message(
    gzipped(concat([zeros, bytesField(7, new Uint8Array(0))])),
    true,
  );
}

const ATTACKS: readonly Attack[] = [
  {
    name: "1,000 unfinished calls with a gzip bomb each",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.nobody);
      const body = bomb(8 * MIB);
      const head = grpcHeaders(PRODUCE, GZIP);
      for (let n = 0; n < 1_000; n++) {
        raw.call({ streamId: 2 * n + 1, head, body, end: "left_open" });
      }
      return raw;
    },
  },
  {
    name: "300 finished calls with a gzip bomb each",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.nobody, WINDOW_0);
      const body = bomb(8 * MIB);
      const head = grpcHeaders(PRODUCE, GZIP);
      for (let n = 0; n < 300; n++) {
        raw.call({ streamId: 2 * n + 1, head, body, end: "ended" });
      }
      return raw;
    },
  },
  {
    name: "500 gzip messages in one call with blocked responses",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.nobody, WINDOW_0);
      const body = bomb(60_000);
      raw.send(frame(1, 4, 1, grpcHeaders(REFLECT, GZIP)));
      for (let n = 0; n < 500; n++) raw.send(frame(0, 0, 1, body));
      return raw;
    },
  },
  {
    name: "ten million empty messages in one call",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.nobody, WINDOW_0);
      raw.send(frame(1, 4, 1, grpcHeaders(REFLECT)));
      const many = new Uint8Array(5 * 3_200);
      for (let n = 0; n < 3_000 && raw.isOpen; n++) {
        raw.send(frame(0, 0, 1, many));
        if (n % 100 === 0) await pause(5);
      }
      return raw;
    },
  },
  {
    name: "unfinished messages of 8 MiB on 60 calls",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.nobody);
      const piece = new Uint8Array(16_384);
      const first = message(new Uint8Array(8 * MIB)).subarray(0, 16_384);
      for (let n = 0; n < 60 && raw.isOpen; n++) {
        const streamId = 2 * n + 1;
        raw.send(frame(1, 4, streamId, grpcHeaders(PRODUCE)));
        raw.send(frame(0, 0, streamId, first));
        for (let part = 0; part < 30; part++) {
          raw.send(frame(0, 0, streamId, piece));
        }
        await pause(10);
      }
      return raw;
    },
  },
  {
    name: "1,000 Consume calls with blocked responses",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.root, WINDOW_0);
      const body = message(
        concat([numberField(13, 1), numberField(11, 16 * MIB)]),
      );
      const head = grpcHeaders("/log.v1.Log/Consume");
      for (let n = 0; n < 1_000; n++) {
        raw.call({ streamId: 2 * n + 1, head, body, end: "ended" });
      }
      return raw;
    },
  },
  {
    name: "1,000 ConsumeStream calls with blocked responses",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.root, WINDOW_0);
      const body = message(
        concat([numberField(13, 1), numberField(11, 16 * MIB)]),
      );
      const head = grpcHeaders("/log.v1.Log/ConsumeStream");
      for (let n = 0; n < 1_000; n++) {
        raw.call({ streamId: 2 * n + 1, head, body, end: "ended" });
      }
      return raw;
    },
  },
  {
    name: "1,000 unfinished calls with 60 KB of headers each",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.nobody);
      const fields = Array.from(
        { length: 15 },
        (_, n): [string, string] => [`x-${n}`, "v".repeat(4_000)],
      );
      const head = grpcHeaders(PRODUCE, fields);
      for (let n = 0; n < 1_000 && raw.isOpen; n++) {
        const streamId = 2 * n + 1;
        const parts = [frame(1, 0, streamId, head.subarray(0, 16_000))];
        for (let at = 16_000; at < head.length; at += 16_000) {
          const isLast = at + 16_000 >= head.length;
          const part = head.subarray(at, at + 16_000);
          parts.push(frame(9, isLast ? 4 : 0, streamId, part));
        }
        raw.send(concat(parts));
      }
      return raw;
    },
  },
  {
    name: "300 gzip HTTP bodies that expand to 8 or 200 MiB",
    run: async ({ port, identities }) => {
      const raw = await RawH2.connect(port, identities.nobody, WINDOW_0);
      const bodies = [8 * MIB, 200 * MIB]
        .map((bytes) => gzipped(new Uint8Array(bytes)));
      const head = concat([
        field(":method", "POST"),
        field(":scheme", "https"),
        field(":path", PRODUCE),
        field("content-type", "application/proto"),
        field("content-encoding", "gzip"),
      ]);
      for (let n = 0; n < 300; n++) {
        const body = bodies[n % bodies.length]!;
        raw.call({ streamId: 2 * n + 1, head, body, end: "ended" });
      }
      return raw;
    },
  },
];

/**
 * The number of attacks per agent. Sharing an agent exposes memory that the
 * previous attack left behind.
 */
const ATTACKS_PER_AGENT = 2;

for (let n = 0; n < ATTACKS.length; n += ATTACKS_PER_AGENT) {
  const attacks = ATTACKS.slice(n, n + ATTACKS_PER_AGENT);
  const names = attacks.map(({ name }) => name).join(", then ");
  Deno.test(`an agent stays below ${MEMORY_MAX_MB} MB under ${names}`, async (t) => {
    await withVictim(async (victim) => {
      const link = await victim.dial(victim.identities.root);
      const record = bytesField(11, bytesField(1, new Uint8Array(MIB)));
      for (let n = 0; n < 3; n++) await link.client.unary(PRODUCE, record);
      link.close();
      for (const { name, run } of attacks) {
        await t.step(name, () => runAttack(victim, run));
      }
    });
  });
}

async function runAttack(victim: Victim, run: Attack["run"]): Promise<void> {
  const { residentMb, waitMs } = await victim.measure(async () => {
    const raw = await run(victim);
    await pause(1_500);
    raw.close();
  });
  console.log(
    `${residentMb.toFixed(0)} MB, longest wait ${waitMs.toFixed(0)} ms`,
  );
  assert.ok(residentMb < MEMORY_MAX_MB, `${residentMb} MB`);
  assert.ok(waitMs < WAIT_MAX_MS, `a client waited ${waitMs} ms`);
}
