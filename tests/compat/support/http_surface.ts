/** Records an agent's HTTP surface: JSON calls, streams, probes and metrics. */
import { join } from "node:path";
import type { AgentProcess } from "../../e2e/support/process.ts";
import type { SurfaceEntry } from "./surface.ts";

interface Request {
  readonly method: string;
  readonly path: string;
  readonly body?: string;
}

const STREAM = "/v1/stream/shop/http";

/** The requests to make, in order. They delete the stream that they create. */
const REQUESTS: readonly Request[] = [
  { method: "PUT", path: STREAM, body: "" },
  { method: "POST", path: STREAM, body: "hello" },
  { method: "HEAD", path: STREAM },
  { method: "GET", path: `${STREAM}?offset=-1` },
  {
    method: "POST",
    path: "/log.v1.Log/Produce",
    body: '{"log":"shop/http","record":{"value":"aGVsbG8="}}',
  },
  {
    method: "POST",
    path: "/log.v1.Log/Consume",
    body: '{"log":"shop/http","offset":1}',
  },
  {
    method: "POST",
    path: "/log.v1.Log/ConsumeStream",
    body: '{"log":"shop/http","at_end":"AT_END_STOP"}',
  },
  { method: "POST", path: "/log.v1.Log/GetServers", body: "{}" },
  { method: "DELETE", path: STREAM },
  { method: "GET", path: STREAM },
];

/**
 * Returns the HTTP surface of an agent, using the certificates in
 * `configDirectory`.
 */
export async function collectHttpSurface(
  agent: AgentProcess,
  configDirectory: string,
): Promise<SurfaceEntry[]> {
  const read = (file: string) =>
    Deno.readTextFileSync(join(configDirectory, file));
  using client = Deno.createHttpClient({
    cert: read("root-client.pem"),
    key: read("root-client-key.pem"),
    caCerts: [read("ca.pem")],
  });
  const entries: SurfaceEntry[] = [];
  const base = `https://127.0.0.1:${agent.rpcPort}`;
  for (const request of REQUESTS) {
    entries.push(...await collectResponseSurface(base, request, client));
  }
  const [, probes = ""] = /http_addr=(\S+)/.exec(agent.log) ?? [];
  for (const path of ["/livez", "/readyz", "/readyz?verbose", "/nothing"]) {
    const request = { method: "GET", path };
    entries.push(...await collectResponseSurface(`http://${probes}`, request));
  }
  const metrics = await fetch(`http://${probes}/metrics`);
  entries.push(...parseMetricsSurface(await metrics.text()));
  return entries;
}

/**
 * Makes a request and returns its status, content type, `stream-*` headers and
 * top-level JSON fields.
 */
async function collectResponseSurface(
  base: string,
  { method, path, body }: Request,
  client?: Deno.HttpClient,
): Promise<SurfaceEntry[]> {
  const response = await fetch(`${base}${path}`, {
    method,
    ...(body === undefined ? {} : { body }),
    headers: { "content-type": contentTypeFor(path) },
    ...(client === undefined ? {} : { client }),
  });
  const type = response.headers.get("content-type") ?? "no content";
  const text = await response.text();
  const endpoint = `${method} ${path}`;
  const headers = [...response.headers.keys()]
    .filter((name) => name.startsWith("stream-"))
    .map((name): SurfaceEntry => [endpoint, `header ${name}`, "a text"]);
  const keys = type === "application/json"
    ? Object.entries(JSON.parse(text))
      .map((
        [key, value],
      ): SurfaceEntry => [endpoint, `field ${key}`, typeof value])
    : [];
  return [
    [endpoint, "answer", `${response.status} ${type}`],
    ...headers,
    ...keys,
  ];
}

function contentTypeFor(path: string): string {
  return path.startsWith("/v1/") ? "text/plain" : "application/json";
}

/**
 * Returns the names, types and labels of the metrics in a Prometheus
 * exposition.
 */
function parseMetricsSurface(text: string): SurfaceEntry[] {
  return text.split("\n").flatMap((line): SurfaceEntry[] => {
    const [, name = "", type] = /^# TYPE (\S+) (\S+)/.exec(line) ?? [];
    if (type !== undefined) return [[name, "metric", type]];
    const [, series = "", labels = ""] = /^(\w+)\{(.*)\}/.exec(line) ?? [];
    return [...labels.matchAll(/(\w+)="/g)]
      .map(([, label]) => [series, `label ${label}`, "a text"]);
  });
}
