/** Feeds seeded random input to the frame reader, the header and every request table. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { isProglogError } from "../../../../core/errors.ts";
import {
  encodeFrame,
  FrameReader,
} from "../../../../net/protocol/kafka/frame.ts";
import {
  decodeRequestBody,
  decodeRequestHeader,
  encodeResponse,
  toMessageVersion,
} from "../../../../net/protocol/kafka/header.ts";
import * as acls from "../../../../net/protocol/kafka/messages/acls.ts";
import * as admin from "../../../../net/protocol/kafka/messages/admin.ts";
import * as cluster from "../../../../net/protocol/kafka/messages/cluster.ts";
import * as connection from "../../../../net/protocol/kafka/messages/connection.ts";
import * as consumerGroups from "../../../../net/protocol/kafka/messages/consumer_groups.ts";
import * as groups from "../../../../net/protocol/kafka/messages/groups.ts";
import * as offsets from "../../../../net/protocol/kafka/messages/offsets.ts";
import * as records from "../../../../net/protocol/kafka/messages/records.ts";
import * as shareGroups from "../../../../net/protocol/kafka/messages/share_groups.ts";
import * as shareRecords from "../../../../net/protocol/kafka/messages/share_records.ts";
import * as topics from "../../../../net/protocol/kafka/messages/topics.ts";
import * as transactions from "../../../../net/protocol/kafka/messages/transactions.ts";
import { MessageReader } from "../../../../net/protocol/kafka/message_reader.ts";
import { MessageWriter } from "../../../../net/protocol/kafka/message_writer.ts";
import type { Api } from "../../../../net/protocol/kafka/schema.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { encodeRequest } from "../../../support/kafka_client.ts";
import { fc } from "../../../support/property.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";
import { takeMessage } from "../../../support/kafka_frames.ts";

const APIS: readonly Api[] = [
  acls,
  admin,
  cluster,
  connection,
  groups,
  consumerGroups,
  offsets,
  records,
  shareGroups,
  shareRecords,
  topics,
  transactions,
]
  .flatMap((module): Api[] => Object.values(module))
  .filter((value) => "key" in value);
/** The tagged fields of a fetched partition, which the fast encoder does not write. */
const TAGGED_FIELDS = ["currentLeader", "divergingEpoch"];
const SAMPLES_PER_VERSION = 5;
const MUTATIONS_PER_SAMPLE = 20;
const BOUNDARY_BYTES = [0, 1, 2, 0x7f, 0x80, 0xff];

/** A reader that invents its values, so that a table reads a random valid message. */
class InventingReader extends MessageReader {
  readonly #random: SeededRandom;

  constructor(version: number, random: SeededRandom) {
    super(new Uint8Array(0), { version, isFlexible: false });
    this.#random = random;
  }

  override int8 = (): number => this.#random.nextU32() >> 24;
  override int16 = (): number => this.#random.nextU32() >> 16;
  override int32 = (): number => this.#random.nextU32() | 0;
  override int64 = (): number => this.int32() * 2 ** 20;
  override bigInt64 = (): bigint => BigInt(this.int32()) << 32n;
  override length = (): number => this.#random.nextU32() % 4 - 1;
  override string = (): string | null =>
    this.length() < 0 ? null : `é${this.int8()}`;
  override raw = (count: number): Uint8Array =>
    Uint8Array.from({ length: count }, this.int8);
}

function decode(api: Api, message: Uint8Array): unknown {
  return decodeRequestBody(api, decodeRequestHeader(message), message);
}

function mutate(message: Uint8Array, random: SeededRandom): Uint8Array {
  const below = (bound: number) => random.nextU32() % bound;
  const copy = message.slice();
  for (let count = 1 + below(3); count > 0; count--) {
    copy[below(copy.length)] = BOUNDARY_BYTES[below(8)] ?? below(256);
  }
  return below(4) === 0 ? copy.subarray(0, below(copy.length)) : copy;
}

function checkSample(api: Api, version: number, random: SeededRandom): void {
  const context = `${api.name} version ${version}. ${REPLAY_HINT}`;
  const request = api.request.read(new InventingReader(version, random));
  const message = encodeRequest(
    api,
    { version, clientId: "c" },
    request as never,
  );
  const padded = concatBytes([message, Uint8Array.of(1, 2, 3)]);
  assert.deepEqual(decode(api, message), request, context);
  assert.deepEqual(decode(api, padded), request, context);
  assert.throws(
    () => decode(api, message.subarray(0, -1)),
    { code: "corrupt" },
    context,
  );
  for (let n = 0; n < MUTATIONS_PER_SAMPLE; n++) {
    try {
      decode(api, mutate(message, random));
    } catch (error) {
      assert.ok(isProglogError(error, "corrupt"), `${error}: ${context}`);
    }
  }
}

/** Returns a copy of a message that omits some of its fields. */
function omitFields(value, random: SeededRandom) {
  if (Array.isArray(value)) return value.map((it) => omitFields(it, random));
  if (value?.constructor !== Object) return value;
  return Object.fromEntries(
    Object.entries(value)
      .filter(([name]) =>
        !TAGGED_FIELDS.includes(name) && random.nextU32() % 4 > 0
      )
      .map(([name, field]) => [name, omitFields(field, random)]),
  );
}

Deno.test("the responses of Produce and Fetch are encoded as their tables define", () => {
  const random = new SeededRandom(SEED);
  for (const api of [records.PRODUCE, records.FETCH]) {
    for (let version = api.versionMin; version <= api.versionMax; version++) {
      for (let n = 0; n < 50; n++) {
        const { nodeEndpoints: _, ...response } = omitFields(
          api.response.read(new InventingReader(version, random)),
          random,
        );
        const expected = new MessageWriter(toMessageVersion(api, version));
        expected.int32(7);
        expected.endStruct();
        api.response.write(expected, response);
        const header = { apiVersion: version, correlationId: 7 };
        assert.deepEqual(
          concatBytes(encodeResponse(api, header, response)),
          concatBytes(expected.finish()),
          `${api.name} version ${version}. ${REPLAY_HINT}`,
        );
      }
    }
  }
});

Deno.test("every request survives a round trip, and a damaged one fails only as corrupt", () => {
  const random = new SeededRandom(SEED);
  for (const api of APIS) {
    for (let version = api.versionMin; version <= api.versionMax; version++) {
      for (let n = 0; n < SAMPLES_PER_VERSION; n++) {
        checkSample(api, version, random);
      }
    }
  }
});

Deno.test("FrameReader returns the same messages however the stream is split", async () => {
  const messages = fc.array(fc.uint8Array({ maxLength: 300, size: "max" }));
  const steps = fc.array(
    fc.tuple(fc.integer({ min: 1, max: 400 }), fc.boolean()),
  );
  await fc.assert(fc.property(messages, steps, (sent, steps) => {
    let stream: Uint8Array = concatBytes(
      sent.flatMap((message) => encodeFrame([message])),
    );
    const reader = new FrameReader();
    const received: Uint8Array[] = [];
    for (const [size, takes] of [...steps, [Infinity, true] as const]) {
      reader.push(stream.slice(0, size));
      stream = stream.subarray(size);
      for (let message; takes && (message = takeMessage(reader));) {
        received.push(message);
      }
    }
    assert.deepEqual(received, sent);
    assert.equal(reader.bufferedBytes, 0);
  }));
});

Deno.test("FrameReader rejects a negative or excessive size before the message arrives", async () => {
  const sizes = fc.oneof(fc.integer({ max: -1 }), fc.integer({ min: 301 }));
  await fc.assert(fc.property(sizes, (size) => {
    const reader = new FrameReader();
    reader.push(Uint8Array.of(size >> 24, size >> 16, size >> 8, size));
    assert.throws(() => reader.peekPartial(300), { code: "too_large" });
  }));
});
