/**
 * Fuzzes a real agent with mutated gRPC calls from authorized and unauthorized
 * clients. The agent may respond, reject a call or close the connection, but
 * must keep running. `ATTACK_SECONDS` sets the duration and `TEST_SEED` the
 * seed.
 */
import assert from "node:assert/strict";
import type { Random } from "../../core/env.ts";
import { randomBelow } from "../../core/swim/random.ts";
import { Log } from "../../net/rpc/gen/log/v1/log_pb.ts";
import { Admin } from "../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Backups } from "../../net/rpc/gen/proglog/v1/backups_pb.ts";
import { Consumers } from "../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { methodPath } from "../../net/rpc/protobuf.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { SEED } from "../support/seed.ts";
import {
  bytesField,
  concat,
  frame,
  grpcHeaders,
  message,
  numberField,
  RawH2,
} from "./support/raw_h2.ts";
import { MEMORY_MAX_MB, pause, withVictim } from "./support/victim.ts";

const SECONDS = Number(Deno.env.get("ATTACK_SECONDS") ?? 6);
/**
 * The methods to call. `Drain` is left out, because a drained node would reject
 * calls before they reach their handlers.
 */
const PATHS = [
  ...[Log, Logs, Consumers, Admin, Backups]
    .flatMap(({ methods }) => methods)
    .filter((method) => method !== Admin.method.drain)
    .map(methodPath),
  "/grpc.health.v1.Health/Check",
  "/grpc.health.v1.Health/Watch",
  "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
];
const NUMBERS = [0, 1, 127, 2 ** 14, 2 ** 31, 2 ** 32, 2 ** 53 - 1];
const FIELDS = [1, 2, 3, 4, 7, 10, 11, 12, 13, 14, 99];
const TEXTS = ["default", "", "*", "é", "../x", "__proto__", "a".repeat(300)];

function pick<T>(random: Random, all: readonly T[]): T {
  return all[randomBelow(random, all.length)]!;
}

/** Returns a protobuf message with random, possibly nested fields. */
function randomRequest(random: Random, depth = 0): Uint8Array {
  const fields: Uint8Array[] = [];
  for (let n = randomBelow(random, 6); n > 0; n--) {
    const number = pick(random, FIELDS);
    switch (randomBelow(random, depth < 4 ? 3 : 2)) {
      case 0:
        fields.push(numberField(number, pick(random, NUMBERS)));
        break;
      case 1: {
        const text = new TextEncoder().encode(pick(random, TEXTS));
        fields.push(bytesField(number, text));
        break;
      }
      default:
        fields.push(bytesField(number, randomRequest(random, depth + 1)));
    }
  }
  return concat(fields);
}

/**
 * Truncates `bytes` or overwrites one byte, with the given probability in
 * percent.
 */
function mutate(
  random: Random,
  bytes: Uint8Array,
  percent: number,
): Uint8Array {
  if (bytes.length === 0 || randomBelow(random, 100) >= percent) return bytes;
  const changed = bytes.slice();
  const at = randomBelow(random, bytes.length);
  if (randomBelow(random, 3) === 0) return changed.subarray(0, at);
  changed[at] = random.nextU32() & 0xff;
  return changed;
}

/** Returns the frames of a random number of calls, some of them corrupted. */
function randomCalls(random: Random): Uint8Array {
  const calls: Uint8Array[] = [];
  for (let n = 0; n <= randomBelow(random, 30); n++) {
    const streamId = 2 * n + 1;
    const head = grpcHeaders(pick(random, PATHS), [["grpc-timeout", "200m"]]);
    const body = mutate(random, message(randomRequest(random)), 30);
    const endFlag = randomBelow(random, 5) === 0 ? 0 : 1;
    const call = concat([
      frame(1, 4, streamId, mutate(random, head, 10)),
      frame(0, endFlag, streamId, body),
    ]);
    calls.push(mutate(random, call, 15));
  }
  return concat(calls);
}

Deno.test(`an agent survives ${SECONDS} s of mutated calls (seed ${SEED})`, async () => {
  await withVictim(async (victim) => {
    const random = new SeededRandom(SEED);
    let count = 0;
    const usage = await victim.measure(async () => {
      const endMs = performance.now() + SECONDS * 1_000;
      const { root, nobody } = victim.identities;
      while (performance.now() < endMs) {
        const raw = await RawH2.connect(
          victim.port,
          pick(random, [root, nobody]),
        );
        raw.send(randomCalls(random));
        await raw.waitForEnd(30);
        raw.close();
        count++;
      }
      await pause(300);
    });
    console.log(`${count} connections, ${usage.residentMb.toFixed(0)} MB`);
    assert.ok(usage.residentMb < MEMORY_MAX_MB);
    assert.ok(!victim.agent.log.includes("a handler failed"), victim.agent.log);
  });
});
