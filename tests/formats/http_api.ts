/** A client of an agent's HTTP API. */
import assert from "node:assert/strict";
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import {
  type AgentProcess,
  until,
  type Workspace,
} from "../e2e/support/process.ts";

const SERVICE_UNAVAILABLE = 503;

/** Sends requests to one agent over TLS. */
export class HttpApi implements Disposable {
  readonly #baseUrl: string;
  readonly #client: Deno.HttpClient;
  readonly #headers: Record<string, string> = {};

  /** Creates a client that uses a token if there is one, and else the subject's certificate. */
  constructor(
    workspace: Workspace,
    agent: AgentProcess,
    { subject = "root", token }: { subject?: string; token?: string } = {},
  ) {
    const { ca, cert, key } = workspace.readCredentials(subject);
    this.#baseUrl = `https://127.0.0.1:${agent.rpcPort}`;
    if (token !== undefined) this.#headers.authorization = `Bearer ${token}`;
    const identity = token === undefined ? { cert, key } : {};
    this.#client = Deno.createHttpClient({ caCerts: [ca], ...identity });
  }

  /** Sends a request and reads the whole response. */
  async request(path: string, init: RequestInit = {}) {
    const response = await fetch(`${this.#baseUrl}/${path}`, {
      ...init,
      headers: { ...this.#headers, ...init.headers },
      client: this.#client,
    });
    const { status, headers } = response;
    return {
      status,
      headers: Object.fromEntries(headers),
      text: await response.text(),
    };
  }

  /** Calls a unary method, such as "proglog.v1.Queues/TakeJobs", with JSON. */
  async call(method: string, request: object) {
    const { status, text } = await this.post(method, request);
    assert.equal(status, 200, `${method}: ${text}`);
    return JSON.parse(text);
  }

  /** Waits until the agent has a leader, without which it cannot check stored rules. */
  untilAvailable(): Promise<unknown> {
    return until("the agent serves requests", async () => {
      const { status } = await this.post("proglog.v1.Access/List", {});
      return status !== SERVICE_UNAVAILABLE;
    });
  }

  /** Waits until the agent has applied the raise to the current feature level. */
  async untilUpgraded(): Promise<void> {
    await this.untilAvailable();
    await until(`the agent is at level ${SUPPORTED_LEVEL}`, async () => {
      const { featureLevel } = await this.call(
        "proglog.v1.Admin/GetStatus",
        {},
      );
      return featureLevel.level === SUPPORTED_LEVEL;
    });
  }

  /** Sends a call, and returns its response even if it is an error. */
  post(method: string, request: object) {
    return this.request(method, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(request),
    });
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }
}
