/** Records an agent's HTTP surface: JSON calls, streams, probes and metrics. */
import { join } from "node:path";
import type { AgentProcess } from "../../e2e/support/process.ts";
import type { Fact } from "./surface.ts";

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
export async function factsOfHttp(
  agent: AgentProcess,
  configDirectory: string,
): Promise<Fact[]> {
  const read = (file: string) =>
    Deno.readTextFileSync(join(configDirectory, file));
  using client = Deno.createHttpClient({
    cert: read("root-client.pem"),
    key: read("root-client-key.pem"),
    caCerts: [read("ca.pem")],
  });
  const facts: Fact[] = [];
  const base = `https://127.0.0.1:${agent.rpcPort}`;
  for (const request of REQUESTS) {
    facts.push(...await factsOf(base, request, client));
  }
  const [, probes = ""] = /http_addr=(\S+)/.exec(agent.log) ?? [];
  for (const path of ["/livez", "/readyz", "/readyz?verbose", "/nothing"]) {
    const request = { method: "GET", path };
    facts.push(...await factsOf(`http://${probes}`, request));
  }
  const metrics = await fetch(`http://${probes}/metrics`);
  facts.push(...factsOfMetrics(await metrics.text()));
  return facts;
}

/**
 * Makes a request and returns its status, content type, `stream-*` headers and
 * top-level JSON fields.
 */
async function factsOf(
  base: string,
  { method, path, body }: Request,
  client?: Deno.HttpClient,
): Promise<Fact[]> {
  const answer = await fetch(`${base}${path}`, {
    method,
    ...(body === undefined ? {} : { body }),
    headers: { "content-type": typeOf(path) },
    ...(client === undefined ? {} : { client }),
  });
  const type = answer.headers.get("content-type") ?? "no content";
  const text = await answer.text();
  const of = `${method} ${path}`;
  const headers = [...answer.headers.keys()]
    .filter((name) => name.startsWith("stream-"))
    .map((name): Fact => [of, `header ${name}`, "a text"]);
  const keys = type === "application/json"
    ? Object.entries(JSON.parse(text))
      .map(([key, value]): Fact => [of, `field ${key}`, typeof value])
    : [];
  return [[of, "answer", `${answer.status} ${type}`], ...headers, ...keys];
}

function typeOf(path: string): string {
  return path.startsWith("/v1/") ? "text/plain" : "application/json";
}

/**
 * Returns the names, types and labels of the metrics in a Prometheus
 * exposition.
 */
function factsOfMetrics(text: string): Fact[] {
  return text.split("\n").flatMap((line): Fact[] => {
    const [, name = "", type] = /^# TYPE (\S+) (\S+)/.exec(line) ?? [];
    if (type !== undefined) return [[name, "metric", type]];
    const [, series = "", labels = ""] = /^(\w+)\{(.*)\}/.exec(line) ?? [];
    return [...labels.matchAll(/(\w+)="/g)]
      .map(([, label]) => [series, `label ${label}`, "a text"]);
  });
}
