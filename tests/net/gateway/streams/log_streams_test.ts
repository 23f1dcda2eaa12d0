/**
 * Tests `LogStreamStore` against a real agent. tests/interop checks the protocol
 * itself.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { dialGrpc } from "../../../../net/protocol/grpc/dial.ts";
import type { GrpcClient } from "../../../../net/protocol/grpc/grpc_client.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { asProglogError } from "../../../../net/rpc/error_status.ts";
import { StateCache } from "../../../../net/service/streams/state_cache.ts";
import { LogStreamStore } from "../../../../net/gateway/streams/log_streams.ts";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import type { LogCalls } from "../../../../net/gateway/streams/log_calls.ts";
import { getCodec } from "../../../../net/gateway/grpc/codecs.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import {
  decodeConsumeBatch,
  encodeConsumeRequest,
} from "../../../../net/rpc/log_messages.ts";
import { methodPath } from "../../../../net/rpc/protobuf.ts";

const TEXT = { contentType: "text/plain" };
const NOTHING = { messages: [], closesStream: false };

const bytes = (text: string) => new TextEncoder().encode(text);
const message = (text: string) => ({ ...NOTHING, messages: [bytes(text)] });

/** Returns the operations of an agent as calls over a gRPC connection. */
function callsOverGrpc(client: GrpcClient): LogCalls {
  const send = (method, message) =>
    client.unary(methodPath(method), message).catch((error) => {
      throw asProglogError(error);
    });
  const bind = (method) => async (request) => {
    const codec = getCodec<unknown, never>(method);
    return codec.decodeResponse(
      await send(method, codec.encodeRequest(request)),
    );
  };
  return {
    create: bind(Logs.method.create),
    describe: bind(Logs.method.describe),
    alter: bind(Logs.method.alter),
    delete: bind(Logs.method.delete),
    append: bind(Logs.method.appendToStream),
    authorize: () => undefined,
    createToken: () => crypto.randomUUID().slice(-12),
    localEnd: () => undefined,
    fetch: async (request) => {
      const { records, nextOffset, logId, ...batch } = decodeConsumeBatch(
        await send(Log.method.consume, encodeConsumeRequest(request)),
      );
      return {
        batch: { ...batch, buffer: records, recordsStart: 0 },
        stableOffset: nextOffset,
        logId,
      };
    },
    follow: () => Promise.reject(new Error("These tests never wait")),
    waitForRecord: () => Promise.reject(new Error("These tests never wait")),
  };
}

async function withCalls(test: (calls: LogCalls) => Promise<void>) {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_streams_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ address }) => {
      const [host = "", port] = address.split(":");
      const link = await dialGrpc({
        host,
        port: Number(port),
        tls: undefined,
        clock: createClock(),
        scheduler: createScheduler(),
      });
      try {
        await test(callsOverGrpc(link.client));
      } finally {
        link.close();
      }
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

async function readTexts(
  streams: LogStreamStore,
  name: string,
): Promise<string[]> {
  const texts: string[] = [];
  for (let from = 0;;) {
    const { messages } = await streams.read(name, { from, bytesMax: 1 << 20 });
    if (messages.length === 0) return texts;
    texts.push(...messages.map((one) => new TextDecoder().decode(one)));
    from += messages.length;
  }
}

Deno.test("appends through two nodes are stored once and in order despite lost responses", () =>
  withCalls(async (calls) => {
    const random = new SeededRandom(5);
    const lossy: LogCalls = {
      ...calls,
      append: async (request) => {
        const isLost = random.chance(0.3);
        const isDone = random.chance(0.5);
        if (!isLost) return await calls.append(request);
        if (isDone) await calls.append(request);
        throw new ProglogError("outcome_unknown", "The response was lost");
      },
    };
    const nodes = [1, 2].map(() => new LogStreamStore(lossy, new StateCache()));
    await nodes[0]!.create("s", TEXT, NOTHING);
    await Promise.all(nodes.map(async (node, at) => {
      for (let n = 0; n < 15; n++) {
        const result = await node.append("s", message(`${at}:${n}`));
        assert.equal(result.kind, "appended");
      }
    }));
    const texts = await readTexts(nodes[0]!, "s");
    assert.equal(texts.length, 30);
    for (const at of [0, 1]) {
      const own = texts.filter((text) => text.startsWith(`${at}:`));
      assert.deepEqual(own, own.map((_, n) => `${at}:${n}`));
    }
  }));

Deno.test("concurrent appends never follow the close of a stream", () =>
  withCalls(async (calls) => {
    const [one, other] = [1, 2].map(() =>
      new LogStreamStore(calls, new StateCache())
    ) as [LogStreamStore, LogStreamStore];
    await one.create("s", TEXT, message("first"));
    const appends = Array.from(
      { length: 20 },
      (_, n) => other.append("s", message(`${n}`)),
    );
    const end = await one.append("s", { messages: [], closesStream: true });
    const results = await Promise.all(appends);
    assert.equal(end.kind, "appended");
    const done = results.filter(({ kind }) => kind === "appended").length;
    assert.ok(results.every(({ kind }) => /appended|closed/.test(kind)));
    assert.equal((await readTexts(other, "s")).length, 1 + done);
    const stream = await other.find("s", "inspect");
    assert.deepEqual(
      [stream?.isClosed, stream?.stableOffset],
      [true, 1 + done],
    );
  }));

Deno.test("a plain log accepts appends only after it is turned into a stream", () =>
  withCalls(async (calls) => {
    const streams = new LogStreamStore(calls, new StateCache());
    await assert.rejects(
      streams.append("default", message("x")),
      /not a stream yet: PUT makes it one/,
    );
    await streams.create("default", TEXT, NOTHING);
    await streams.append("default", message("x"));
    assert.deepEqual(await readTexts(streams, "default"), ["x"]);
  }));

Deno.test("create() stores its first append exactly once, however it is retried", () =>
  withCalls(async (calls) => {
    const streams = new LogStreamStore(calls, new StateCache());
    const full = new ProglogError("disk_full", "The disk is full");
    const failing = new LogStreamStore(
      { ...calls, append: () => Promise.reject(full) },
      new StateCache(),
    );
    const fail = (name: string, append = message("x")) =>
      assert.rejects(failing.create(name, TEXT, append), full);
    const retry = (name: string) => streams.create(name, TEXT, message("x"));

    await fail("a");
    await streams.create("a", TEXT, message("another request"));
    await Promise.all([retry("a"), retry("a")]);
    await streams.append("a", message("y"));
    await retry("a");
    assert.deepEqual(await readTexts(streams, "a"), ["x", "y"]);

    await Promise.all([retry("racing"), retry("racing")]);
    assert.deepEqual(await readTexts(streams, "racing"), ["x"]);

    await fail("overtaken");
    await streams.append("overtaken", message("y"));
    await assert.rejects(retry("overtaken"), { code: "conflict" });

    const close = { ...NOTHING, closesStream: true };
    await fail("closed", close);
    const { stream } = await streams.create("closed", TEXT, close);
    assert.equal(stream.isClosed, true);

    // A log that becomes a stream gets the append too.
    await retry("default");
    assert.deepEqual(await readTexts(streams, "default"), ["x"]);
  }));

Deno.test("a request does not modify a stream that replaces its target just before the write", (t) =>
  withCalls(async (calls) => {
    const other = new LogStreamStore(calls, new StateCache());
    const owner = (generation: string) => ({ generation, timeoutMs: 0 });
    const close = { messages: [], closesStream: true, generation: "old" };
    const cases = {
      "an append": [
        "append",
        (streams) =>
          streams.append("s", { ...message("x"), generation: "old" }),
      ],
      "a close": ["append", (streams) => streams.append("s", close)],
      "the label of a close": [
        "alter",
        (streams) => streams.append("s", close),
      ],
      "a deletion": [
        "delete",
        (streams) => streams.delete("s"),
      ],
    } as const;
    for (const [name, [lastCall, request]] of Object.entries(cases)) {
      await t.step(name, async () => {
        await other.acquire("s", TEXT, owner("old"));
        let isReplaced = false;
        const replacing: LogCalls = {
          ...calls,
          [lastCall]: async (body) => {
            // The leader never stores an append without a position.
            if (!isReplaced && (lastCall !== "append" || body.since)) {
              isReplaced = true;
              await other.delete("s");
              await other.acquire("s", TEXT, owner("new"));
            }
            return await calls[lastCall](body);
          },
        };
        await request(new LogStreamStore(replacing, new StateCache()));
        const stream = await other.find("s", "inspect");
        await other.delete("s");
        assert.deepEqual(
          [stream?.generation, stream?.stableOffset, stream?.isClosed],
          ["new", 0, false],
        );
      });
    }
  }));

Deno.test("find() returns if the stream is replaced while its last record is read", () =>
  withCalls(async (calls) => {
    const other = new LogStreamStore(calls, new StateCache());
    await other.create("s", TEXT, message("x"));
    let readCount = 0;
    const replacing: LogCalls = {
      ...calls,
      fetch: async (request) => {
        if (readCount++ === 0) {
          await other.delete("s");
          await other.create("s", TEXT, NOTHING);
        }
        assert.ok(readCount < 10, "the same offset is read again and again");
        return await calls.fetch(request);
      },
    };
    const stream = await new LogStreamStore(replacing, new StateCache()).find(
      "s",
      "inspect",
    );
    assert.equal(await other.exists("s", stream.id), false);
  }));
