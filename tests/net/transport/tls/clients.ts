/**
 * Every client of the product that opens TLS connections. Each sends a request to a port
 * of localhost, and returns the message of the failure that follows.
 */
import { once } from "node:events";
import * as http from "node:http";
import net from "node:net";
import { createClient } from "../../../../net/client/mod.ts";
import { connectKafka } from "../../../../net/kafka_client/client.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { OtlpExporter } from "../../../../net/telemetry/otlp.ts";
import { PeerLinks } from "../../../../net/transport/peer/peer_links.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { openMockStore, STATIC_KEYS } from "../../store/mock_server.ts";

/** The server to call, and the file of the CAs to trust. */
export interface Target {
  readonly port: number;
  readonly caFile: string;
}

/** A timeout that only detects a hang. */
const HANG_MS = 60_000;

/** Returns the message with which a promise rejects. */
export function toFailure(promise: Promise<unknown>): Promise<string> {
  return promise.then(() => "no failure", (error) => error.message);
}

/** Calls the server with the native client, which the CLI also uses. */
async function callAsClient({ port, caFile }: Target): Promise<string> {
  const unreachable = Promise.withResolvers<never>();
  const client = createClient({
    addrs: [`localhost:${port}`],
    tls: { caFile },
    token: "secret-token",
    timeoutMs: HANG_MS,
    onUnreachable: unreachable.reject,
  });
  const call = Promise.race([client.servers(), unreachable.promise]);
  return await toFailure(call).finally(() => client.close());
}

async function callAsPeer({ port, caFile }: Target): Promise<string> {
  const notice = Promise.withResolvers<string>();
  const ignore = () => undefined;
  const links = new PeerLinks({
    self: { id: "a", clusterId: () => "", processId: "1", address: () => "" },
    tls: () => ({ ca: Deno.readTextFileSync(caFile) }),
    clock: createClock(),
    scheduler: createScheduler(),
    random: new SeededRandom(1),
    onMessage: ignore,
    onLinkState: ignore,
    onPeerExited: ignore,
    onNotice: (it) => notice.resolve(JSON.stringify(it)),
  });
  links.setPeers(new Map([["b", [`localhost:${port}`]]]));
  return await notice.promise.finally(() => links.stop());
}

function callAsKafkaCopy({ port, caFile }: Target): Promise<string> {
  const propertiesFile = `${caFile}.properties`;
  Deno.writeTextFileSync(
    propertiesFile,
    `security.protocol=SSL\nssl.ca.location=${caFile}\n`,
  );
  const addrs = [{ host: "localhost", port }];
  return toFailure(connectKafka({ addrs, propertiesFile, timeoutMs: HANG_MS }));
}

let doctor: Worker | undefined;

function callAsDoctor({ port, caFile }: Target): Promise<string> {
  const url = new URL("doctor_worker.ts", import.meta.url);
  doctor ??= new Worker(url, { type: "module" });
  const bearer = { token: "secret-token" };
  const options = { tls: { caFile }, bearer, timeoutMs: HANG_MS };
  doctor.postMessage({ address: `localhost:${port}`, options });
  return new Promise((resolve) =>
    doctor.onmessage = ({ data }) => resolve(data)
  );
}

/** Ends the threads that the clients have started. */
export function stopClients(): void {
  doctor?.terminate();
  doctor = undefined;
}

/** Reads an object from the S3 server at a port, with the given variables. */
export async function callS3(port: number, variables = {}): Promise<string> {
  const env = { ...STATIC_KEYS, ...variables };
  using store = openMockStore(`https://localhost:${port}`, env);
  return await toFailure(store.get("object"));
}

/** Runs `call` with the URL of a proxy that tunnels to one port of loopback. */
export async function withProxy<T>(
  port: number,
  call: (url: string, requests: http.IncomingMessage[]) => Promise<T>,
): Promise<T> {
  const requests: http.IncomingMessage[] = [];
  const sockets: net.Socket[] = [];
  const proxy = http.createServer().on("connect", (request, client) => {
    requests.push(request);
    const server = net.connect(port, "127.0.0.1", () => {
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      client.pipe(server).pipe(client);
    });
    sockets.push(client, server);
    for (const socket of [client, server]) socket.on("error", () => undefined);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  try {
    return await call(`http://127.0.0.1:${proxy.address().port}`, requests);
  } finally {
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => proxy.close(resolve));
  }
}

/** Exports a span to a collector, with the given variables. */
export async function callCollector(
  endpoint: string,
  variables: Record<string, string> = {},
): Promise<string> {
  const names = ["https_proxy", "http_proxy", "no_proxy"];
  const all = {
    ...Object.fromEntries(names.map((name) => [name, ""])),
    ...Object.fromEntries(names.map((name) => [name.toUpperCase(), ""])),
    NODE_EXTRA_CA_CERTS: "",
    ...variables,
  };
  const saved = Object.keys(all).map((name) => [name, Deno.env.get(name)]);
  for (const [name, value] of Object.entries(all)) Deno.env.set(name, value);
  let failure = "no failure";
  const exporter = new OtlpExporter({
    endpoint,
    resource: {},
    scheduler: { after: () => () => undefined },
    onError: (reason) => failure = reason,
  });
  exporter.enqueue({
    traceId: "1".repeat(32),
    id: "2".repeat(16),
    parentId: "",
    tracestate: "",
    name: "a",
    kind: "server",
    startMs: 0,
    endMs: 1,
    attributes: {},
    links: [],
  });
  await exporter.stop();
  for (const [name, value] of saved) {
    if (value === undefined) Deno.env.delete(name);
    else Deno.env.set(name, value);
  }
  return failure;
}

/** The clients that are given their CAs, by name. */
export const CLIENTS: Record<string, (target: Target) => Promise<string>> = {
  "the native client": callAsClient,
  "a peer": callAsPeer,
  "the copy from Kafka": callAsKafkaCopy,
  "the gRPC library of doctor": callAsDoctor,
  "the S3 client": ({ port, caFile }) =>
    callS3(port, { AWS_CA_BUNDLE: caFile, NODE_TLS_REJECT_UNAUTHORIZED: "0" }),
  "the S3 client behind a proxy": ({ port, caFile }) =>
    withProxy(
      port,
      (url) => callS3(port, { AWS_CA_BUNDLE: caFile, HTTPS_PROXY: url }),
    ),
  "the S3 client, as the client of a proxy": ({ port, caFile }) =>
    callS3(port, {
      AWS_CA_BUNDLE: caFile,
      HTTPS_PROXY: `https://user:secret@localhost:${port}`,
    }),
  "the exporter of traces": ({ port, caFile }) =>
    callCollector(`https://localhost:${port}`, {
      OTEL_EXPORTER_OTLP_CERTIFICATE: caFile,
    }),
};
