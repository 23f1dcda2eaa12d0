/**
 * The unauthenticated HTTP port, which serves only /livez, /readyz and
 * /metrics. It starts before and stops after all other subsystems of the agent,
 * so that probes can see the agent starting and stopping.
 */
import { formatEndpoint } from "../../core/address.ts";
import { getErrorMessage, isProglogError } from "../../core/errors.ts";
import {
  CONTENT_TYPES,
  formatMetrics,
  type Metric,
  negotiateFormat,
  type ScrapedMetric,
  scrapeMetrics,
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

/** The dependencies of an `HttpPart`. */
export interface HttpPartOptions {
  readonly options: Pick<AgentOptions, "httpAddress">;
  readonly host: Pick<
    Host,
    "clock" | "scheduler" | "timeSlicer" | "logger" | "fail"
  >;
  readonly checks: () => readonly Check[];
  readonly metrics: readonly Metric[];
}

/** The agent subsystem that serves health probes and metrics. */
export class HttpPart implements Part {
  readonly name = "http";
  readonly #options: HttpPartOptions;
  #listener: HttpPort | undefined;
  /** The scrape in progress, which concurrent requests share. */
  #scrape: Promise<ScrapedMetric[]> | undefined;

  constructor(options: HttpPartOptions) {
    this.#options = options;
  }

  /** The listening port, or undefined if the part is not listening. */
  get port(): number | undefined {
    return this.#listener?.port;
  }

  async start(): Promise<void> {
    const { options: { httpAddress }, host } = this.#options;
    if (httpAddress === undefined) return;
    try {
      this.#listener = await HttpPort.open({
        ...httpAddress,
        scheduler: host.scheduler,
        handle: (request) => this.#respond(request),
        onError: (reason) =>
          host.logger.error("error on the health and metrics port", {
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
    const { port } = this.#listener;
    host.logger.info("health and metrics", {
      http_addr: formatEndpoint({ ...httpAddress, port }),
    });
  }

  async stop(): Promise<void> {
    await this.#listener?.close();
  }

  async #respond(
    { path, query, accept }: HttpRequest,
  ): Promise<HttpPortResponse> {
    try {
      switch (path) {
        case "/livez":
          return textResponse(200, "ok\n");
        case "/readyz":
          return readinessResponse(this.#options.checks(), query);
        case "/metrics":
          return await this.#metricsResponse(accept);
        default:
          return textResponse(
            404,
            "Not found. This port serves /livez, /readyz and /metrics\n",
          );
      }
    } catch (error) {
      // A `ProglogError` comes from a failing disk. Anything else is a bug, and
      // stops the node.
      if (!isProglogError(error)) this.#options.host.fail(error);
      return textResponse(
        500,
        `${getErrorMessage(error)}\n`,
      );
    }
  }

  async #metricsResponse(accept: string): Promise<HttpPortResponse> {
    const format = negotiateFormat(accept);
    const { metrics, host: { timeSlicer } } = this.#options;
    this.#scrape ??= scrapeMetrics(metrics, timeSlicer).finally(
      () => this.#scrape = undefined,
    );
    const body = await timeSlicer.run(
      formatMetrics(await this.#scrape, format),
    );
    return { status: 200, type: CONTENT_TYPES[format], body };
  }
}

/**
 * Returns the readiness response in the format of etcd and Kubernetes. It lists
 * all checks if the node is not ready or `verbose` is set.
 */
function readinessResponse(
  checks: readonly Check[],
  query: string,
): HttpPortResponse {
  const isServing = isReady(checks);
  const isVerbose = new URLSearchParams(query).has("verbose");
  if (isServing && !isVerbose) return textResponse(200, "ok\n");
  const lines = checks.map(({ name, problem }) =>
    problem === undefined ? `[+]${name} ok` : `[-]${name} failed: ${problem}`
  );
  const allPass = checks.every(({ problem }) => problem === undefined);
  const summary = isServing
    ? `readyz check passed${
      allPass ? "" : ", calls are served despite the failures"
    }`
    : "readyz check failed";
  return textResponse(
    isServing ? 200 : 503,
    [...lines, summary, ""].join("\n"),
  );
}

function textResponse(
  status: HttpPortResponse["status"],
  body: string,
): HttpPortResponse {
  return { status, type: "text/plain; charset=utf-8", body };
}
