/**
 * Tests the project's gRPC client against a grpc-js server on Node, over mutual
 * TLS.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { GrpcClient } from "../../net/protocol/grpc/grpc_client.ts";
import { dialGrpc } from "../../net/protocol/grpc/dial.ts";
import { Metadata } from "../../net/protocol/grpc/metadata.ts";
import { STATUS, StatusError } from "../../net/protocol/grpc/status.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { startChild } from "../support/child.ts";
import { testWith } from "../support/requirements.ts";
import { makeTestCertificates } from "../support/test_certificates.ts";
import {
  grpcJsEnvironment,
  INTEROP_DIRECTORY,
  nodeGrpcJs,
} from "./programs.ts";

const methodPath = (name: string) => `/test.v1.Echo/${name}`;
const text = (value: string) => new TextEncoder().encode(value);
const read = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

async function expectStatusError(
  promise: Promise<unknown>,
): Promise<StatusError> {
  const error = await promise.then(() => undefined, (error: unknown) => error);
  assert.ok(error instanceof StatusError, String(error));
  return error;
}

const CHECKS: Record<string, (client: GrpcClient) => Promise<void>> = {
  async "unary call"(client) {
    assert.equal(
      read(await client.unary(methodPath("Unary"), text("hi"))),
      "hi",
    );
  },
  async "a message of 16 MiB"(client) {
    const message = new Uint8Array(16 * 1024 * 1024).fill(7);
    const response = await client.unary(methodPath("Unary"), message);
    assert.deepEqual(response.length, message.length);
  },
  async "gzip request"(client) {
    const message = new Uint8Array(100_000).fill(7);
    const compression = "gzip";
    const response = await client.unary(methodPath("Unary"), message, {
      compression,
    });
    assert.deepEqual(new Uint8Array(response), message);
  },
  async "error with message, details and trailers"(client) {
    const error = await expectStatusError(
      client.unary(methodPath("Fail"), text("")),
    );
    assert.equal(error.code, STATUS.FAILED_PRECONDITION);
    assert.equal(error.message, "no ä");
    assert.deepEqual(error.details, new Uint8Array([8, 9]));
    assert.equal(error.trailers.get("t"), "1");
  },
  async "binary metadata"(client) {
    const value = new Uint8Array([0, 255]);
    let head: Metadata | undefined;
    let trailers: Metadata | undefined;
    await client.unary(methodPath("Metadata"), text(""), {
      metadata: Metadata.of({ "k-bin": value }),
      onHead: (metadata) => head = metadata,
      onTrailers: (metadata) => trailers = metadata,
    });
    assert.equal(head?.get("head"), "1");
    assert.deepEqual(trailers?.getAllBinary("k-bin"), [value]);
  },
  async "unknown method"(client) {
    const error = await expectStatusError(
      client.unary(methodPath("None"), text("")),
    );
    assert.equal(error.code, STATUS.UNIMPLEMENTED);
  },
  async "deadline and cancel"(client) {
    const late = await expectStatusError(
      client.unary(methodPath("Never"), text(""), { timeoutMs: 50 }),
    );
    assert.equal(late.code, STATUS.DEADLINE_EXCEEDED);
    const signal = AbortSignal.timeout(20);
    const cancelled = await expectStatusError(
      client.unary(methodPath("Never"), text(""), { signal }),
    );
    assert.equal(cancelled.code, STATUS.CANCELLED);
  },
  async "server stream"(client) {
    let count = 0;
    const messages = client.serverStream(
      methodPath("ServerStream"),
      text("10000"),
    );
    for await (const message of messages) {
      const view = new DataView(message.buffer, message.byteOffset);
      assert.equal(view.getUint32(0), count++);
    }
    assert.equal(count, 10_000);
  },
  async "client stream"(client) {
    const call = client.bidi(methodPath("ClientStream"));
    for (let n = 0; n < 1_000; n++) {
      if (!call.requests.send(new Uint8Array(1_000))) {
        await call.requests.drained();
      }
    }
    call.requests.end();
    const { value } = await call.responses.next();
    assert.equal(read(value!), "1000000");
  },
  async "bidi stream"(client) {
    const call = client.bidi(methodPath("Bidi"));
    for (let n = 0; n < 1_000; n++) call.requests.send(text(String(n)));
    call.requests.end();
    let count = 0;
    for await (const message of call.responses) {
      assert.equal(read(message), String(count++));
    }
    assert.equal(count, 1_000);
  },
  async "1,000 concurrent calls"(client) {
    const calls = Array.from(
      { length: 1_000 },
      (_, n) => client.unary(methodPath("Unary"), text(String(n))),
    );
    const responses = await Promise.all(calls);
    assert.deepEqual(responses.map(read), calls.map((_, n) => String(n)));
  },
};

testWith(
  nodeGrpcJs(),
  "GrpcClient interoperates with a grpc-js server",
  async (context) => {
    const certificates = makeTestCertificates();
    const server = await startChild("node", {
      args: [
        join(INTEROP_DIRECTORY, "grpc_js/server.cjs"),
        certificates.directory,
      ],
      env: grpcJsEnvironment(),
    });
    const link = await dialGrpc({
      host: "127.0.0.1",
      port: server.port,
      tls: certificates.root,
      clock: createClock(),
      scheduler: createScheduler(),
      messageSizeMaxBytes: 64 * 1024 * 1024,
    });
    for (const [name, check] of Object.entries(CHECKS)) {
      await context.step(name, () => check(link.client));
    }
    link.close();
    await server.stop();
    certificates.remove();
  },
);
