/**
 * Probes and metrics for who has no certificate: /livez, /readyz, /metrics, and
 * nothing else, whatever the address. Starts first and stops last of all parts,
 * so that it can say that the agent starts or stops.
 */
import { formatEndpoint } from "../../core/address.ts";
import { isProglogError } from "../../core/errors.ts";
import {
  CONTENT_TYPES,
  formatMetrics,
  type Metric,
  negotiateFormat,
} from "../telemetry/metrics.ts";
import {
  HttpPort,
  type HttpPortResponse,
  type HttpRequest,
} from "../transport/http_port.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";
import { type Check, isReady } from "./readiness.ts";

export interface HttpPartOptions {
  readonly options: Pick<AgentOptions, "httpAddress">;
  readonly host: Pick<Host, "scheduler" | "logger" | "fail">;
  readonly checks: () => readonly Check[];
  readonly metrics: readonly Metric[];
}

export class HttpPart implements Part {
  readonly name = "http";
  readonly #part: HttpPartOptions;
  #port: HttpPort | undefined;

  constructor(part: HttpPartOptions) {
    this.#part = part;
  }

  /** Where it listens; undefined where it does not. */
  get port(): number | undefined {
    return this.#port?.port;
  }

  async start(): Promise<void> {
    const { options: { httpAddress }, host } = this.#part;
    if (httpAddress === undefined) return;
    try {
      this.#port = await HttpPort.open({
        ...httpAddress,
        scheduler: host.scheduler,
        handle: (request) => this.#answer(request),
        onError: (reason) =>
          host.logger.error("trouble with the port for health and metrics", {
            reason,
          }),
      });
    } catch (error) {
      const isOptional = httpAddress.ifPortInUse === "skip";
      if (!isOptional || !isProglogError(error, "unavailable")) throw error;
      host.logger.warn(
        "no health and metrics over HTTP: give this agent an --http-addr of its own",
        { reason: error.message },
      );
      return;
    }
    const { port } = this.#port;
    host.logger.info("health and metrics", {
      http_addr: formatEndpoint({ ...httpAddress, port }),
    });
  }

  async stop(): Promise<void> {
    await this.#port?.close();
  }

  #answer({ path, query, accept }: HttpRequest): HttpPortResponse {
    try {
      switch (path) {
        case "/livez":
          return plain(200, "ok\n");
        case "/readyz":
          return readyz(this.#part.checks(), query);
        case "/metrics":
          return this.#metrics(accept);
        default:
          return plain(404, "There are /livez, /readyz and /metrics\n");
      }
    } catch (error) {
      // A disk that does not answer; anything else is a bug, and ends the node.
      if (!isProglogError(error)) this.#part.host.fail(error);
      return plain(500, `${error instanceof Error ? error.message : error}\n`);
    }
  }

  #metrics(accept: string): HttpPortResponse {
    const format = negotiateFormat(accept);
    const body = formatMetrics(this.#part.metrics, format);
    return { status: 200, type: CONTENT_TYPES[format], body };
  }
}

/** As etcd and Kubernetes do: one line a check, if they are asked for or decide. */
function readyz(checks: readonly Check[], query: string): HttpPortResponse {
  const serves = isReady(checks);
  const isVerbose = new URLSearchParams(query).has("verbose");
  if (serves && !isVerbose) return plain(200, "ok\n");
  const lines = checks.map(({ name, problem }) =>
    problem === undefined ? `[+]${name} ok` : `[-]${name} failed: ${problem}`
  );
  const isWell = checks.every(({ problem }) => problem === undefined);
  const end = serves
    ? `readyz check passed${isWell ? "" : ", calls are served in spite of it"}`
    : "readyz check failed";
  return plain(serves ? 200 : 503, [...lines, end, ""].join("\n"));
}

function plain(
  status: HttpPortResponse["status"],
  body: string,
): HttpPortResponse {
  return { status, type: "text/plain; charset=utf-8", body };
}
