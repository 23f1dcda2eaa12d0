/**
 * Tests every service over Connect and gRPC-Web with the connect-es client,
 * against an agent with TLS.
 */
import assert from "node:assert/strict";
import type { DescMethod, DescMethodUnary } from "@bufbuild/protobuf";
import {
  type Client,
  Code,
  ConnectError,
  createClient,
  type Transport,
} from "@connectrpc/connect";
import {
  createConnectTransport,
  createGrpcWebTransport,
} from "@connectrpc/connect-web";
import { readCertificateFiles } from "../../../../net/auth/certificate_files.ts";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import { ErrorInfoSchema } from "../../../../net/rpc/gen/google/rpc/error_details_pb.ts";
import { AtEnd, Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Health } from "../../../../net/rpc/gen/grpc/health/v1/health_pb.ts";
import { Admin } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Backups } from "../../../../net/rpc/gen/proglog/v1/backups_pb.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";

const utf8 = new TextEncoder();

/**
 * Runs `test` against an agent. It gets a function that returns a transport per
 * protocol, codec and HTTP version, for a named client certificate.
 */
async function withTransports(
  test: (
    transports: (name: string) => Record<string, Transport>,
  ) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_connect_" });
  const clients: Deno.HttpClient[] = [];
  try {
    initSecurityFiles({ directory });
    await withAgent(
      agentOptions(directory, tlsSecurity(directory)),
      async ({ address }) => {
        await test((name) => {
          const { cert, key, ca } = readCertificateFiles(
            certificateFiles(directory, name),
          );
          const baseUrl = `https://${address}`;
          const transports: Record<string, Transport> = {};
          for (const version of ["HTTP/1.1", "HTTP/2"]) {
            const client = Deno.createHttpClient({
              cert,
              key,
              caCerts: [ca],
              http1: version === "HTTP/1.1",
              http2: version === "HTTP/2",
            });
            clients.push(client);
            const options = {
              baseUrl,
              fetch: (input: RequestInfo | URL, init?: RequestInit) =>
                fetch(input, { ...init, client }),
            };
            for (const useBinaryFormat of [true, false]) {
              const codec = useBinaryFormat ? "protobuf" : "JSON";
              transports[`Connect, ${codec}, ${version}`] =
                createConnectTransport({ ...options, useBinaryFormat });
            }
            transports[`gRPC-Web, ${version}`] = createGrpcWebTransport(
              options,
            );
          }
          return transports;
        });
        for (const client of clients) client.close();
      },
    );
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

async function readValues(log: Client<typeof Log>): Promise<string[]> {
  const values: string[] = [];
  const responses = log.consumeStream({
    atEnd: AtEnd.STOP,
    batchBytesMax: 1_000,
  });
  for await (const { records } of responses) {
    for (const { value } of records) {
      values.push(new TextDecoder().decode(value));
    }
  }
  return values;
}

async function expectFailure(promise: Promise<unknown>): Promise<ConnectError> {
  try {
    await promise;
  } catch (error) {
    assert.ok(error instanceof ConnectError, String(error));
    return error;
  }
  return assert.fail("The call did not fail");
}

Deno.test("connect-es makes unary and streaming calls in every format", (t) =>
  withTransports(async (transports) => {
    let count = 0;
    const unauthorizedTransports = transports("nobody-client");
    for (
      const [name, transport] of Object.entries(transports("root-client"))
    ) {
      await t.step(name, async () => {
        const log = createClient(Log, transport);
        const record = { value: utf8.encode(name) };
        const { offset } = await log.produce({ record });
        assert.equal(Number(offset), count++);
        const values = await readValues(log);
        assert.equal(values.length, count);
        assert.equal(values.at(-1), name);
        const admin = createClient(Admin, transport);
        const { version } = await admin.getStatus({});
        assert.notEqual(version, "");
        const trim = admin.trim({ beforeOffset: 1_767_225_600n });
        assert.equal((await expectFailure(trim)).code, Code.OutOfRange);

        const beyond = await expectFailure(log.consume({ offset: 999n }));
        assert.equal(beyond.code, Code.OutOfRange);
        const [info] = beyond.findDetails(ErrorInfoSchema);
        assert.equal(info?.reason, "OFFSET_OUT_OF_RANGE");
        assert.equal(info?.metadata["highest_offset"], `${count - 1}`);

        const unauthorized = createClient(Log, unauthorizedTransports[name]!);
        const denied = await expectFailure(unauthorized.produce({ record }));
        assert.equal(denied.code, Code.PermissionDenied);
        const stream = await expectFailure(readValues(unauthorized));
        assert.equal(stream.code, Code.PermissionDenied);
      });
    }
    await t.step("every method of every service has its handler", async () => {
      const transport = unauthorizedTransports["Connect, JSON, HTTP/1.1"]!;
      const services = [Log, Admin, Backups, Consumers, Logs, Health];
      const methods = services.flatMap(({ methods }) => methods as DescMethod[])
        .filter((method): method is DescMethodUnary =>
          method.methodKind === "unary"
        );
      for (const method of methods) {
        const call = transport.unary(method, undefined, 5_000, undefined, {});
        const code = await call.then(() => undefined, ({ code }) => code);
        assert.notEqual(code, Code.Unimplemented, method.name);
        assert.notEqual(code, Code.Unknown, method.name);
      }
    });
    await t.step(
      "a deadline ends a stream that waits for records",
      async () => {
        const all = Object.entries(transports("root-client"));
        for (const [name, transport] of all) {
          const log = createClient(Log, transport);
          const follow = async () => {
            const responses = log.consumeStream({}, { timeoutMs: 300 });
            for await (const _ of responses) continue;
          };
          assert.equal((await expectFailure(follow())).code, 4, name);
        }
      },
    );
  }));
