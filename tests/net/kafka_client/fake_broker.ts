/** A fake Kafka broker on loopback, and helpers that connect the client to a port. */
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import tls from "node:tls";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { connectKafka } from "../../../net/kafka_client/client.ts";
import { encodeFrame, FrameReader } from "../../../net/protocol/kafka/frame.ts";
import * as codec from "../../../net/protocol/kafka/header.ts";
import { METADATA } from "../../../net/protocol/kafka/messages/cluster.ts";
import * as session from "../../../net/protocol/kafka/messages/connection.ts";
import { FETCH } from "../../../net/protocol/kafka/messages/records.ts";
import { takeMessage } from "../../support/kafka_frames.ts";

const APIS = [METADATA, FETCH, ...Object.values(session)];

/** Returns the address of a port on loopback. */
export function loopback(port: number) {
  return { host: "127.0.0.1", port };
}

/** Listens on a free port. Disposing of the result closes all connections. */
export async function listen(
  serve: (socket: net.Socket) => void,
  material?: tls.TlsOptions,
) {
  const sockets = new Set<net.Socket>();
  const server = material
    ? tls.createServer(material, serve)
    : net.createServer(serve);
  server.on(
    "connection",
    (socket) => sockets.add(socket.on("error", () => {})),
  );
  server.on(
    "secureConnection",
    (socket) => sockets.add(socket.on("error", () => {})),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const disconnect = () => sockets.forEach((socket) => socket.destroy());
  return {
    port: (server.address() as net.AddressInfo).port,
    disconnect,
    async [Symbol.asyncDispose]() {
      disconnect();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}

/** Starts a broker. Tests replace its `handlers`, which return a response or raw bytes. */
export async function startFakeBroker(material?: tls.TlsOptions) {
  const requests = [];
  const handlers = {
    ApiVersions: () => ({
      apiKeys: APIS.map(({ key, versionMax }) => ({
        apiKey: key,
        maxVersion: Math.min(versionMax, broker.versionMax),
      })),
    }),
    Metadata: () => ({
      clusterId: broker.clusterId,
      brokers: [{ nodeId: 1, ...loopback(broker.advertisedPort) }],
      topics: broker.topics,
    }),
    Fetch: () => ({}),
    SaslHandshake: () => ({}),
    SaslAuthenticate: () => ({}),
  };
  const server = await listen((socket) => {
    const frames = new FrameReader();
    socket.on("data", async (chunk: Uint8Array) => {
      frames.push(chunk);
      const message = takeMessage(frames);
      if (message === undefined) return;
      const header = codec.decodeRequestHeader(message);
      const api = APIS.find(({ key }) => key === header.apiKey)!;
      const body = codec.decodeRequestBody(api, header, message);
      requests.push({ name: api.name, version: header.apiVersion, body });
      const response = await handlers[api.name](body, socket);
      if (socket.destroyed) return;
      const chunks = response instanceof Uint8Array
        ? [message.subarray(4, 8), response]
        : codec.encodeResponse(api, header, response);
      socket.write(concatBytes(encodeFrame(chunks)));
    });
  }, material);
  const broker = {
    ...server,
    requests,
    handlers,
    clusterId: "first",
    advertisedPort: server.port,
    versionMax: Infinity,
    topics: [] as object[],
    /** Returns the number of requests of an API. */
    count: (api: string) => requests.filter(({ name }) => name === api).length,
  };
  return broker;
}

/** Connects to ports on loopback, with the text of a properties file. */
export async function connect(
  ports: number | number[],
  properties = "",
  timeoutMs = 60_000,
) {
  const propertiesFile = Deno.makeTempFileSync({ suffix: ".properties" });
  Deno.writeTextFileSync(propertiesFile, properties);
  const addrs = [ports].flat().map(loopback);
  const client = await connectKafka({ addrs, propertiesFile, timeoutMs })
    .finally(() => Deno.removeSync(propertiesFile));
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.close() });
}

/** Returns the properties for a login, as the Java client's manual has them. */
export function login(
  protocol: string,
  mechanism: string,
  user: string,
  password: string,
) {
  return `security.protocol=${protocol}
    sasl.mechanism=${mechanism}
    sasl.jaas.config=org.apache.kafka.common.security.LoginModule required \\
      username="${user}" \\
      password="${password}";\n`;
}

/** Asserts an error's code and message, and that it has no password of the tests. */
export function assertFails(
  promise: Promise<unknown>,
  code: string,
  message: RegExp,
) {
  return assert.rejects(promise, (error) => {
    assert.match(error.message, message);
    assert.equal(error.code, code, error.message);
    assert.doesNotMatch(Deno.inspect(error), /s3cret/);
    return true;
  });
}
