/** Runs `proglog console --login`, and sends it requests as a browser would. */
import assert from "node:assert/strict";
import type { Cluster } from "./cluster.ts";

/** Starts a shared console. By default it knows all nodes, and uses the server certificate. */
export async function startSharedConsole(
  cluster: Cluster,
  args: readonly string[] = cluster.addresses,
) {
  const child = cluster.workspace.spawn(["console", "--login", ...args]);
  const log = new Response(child.stderr).text();
  const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  const { value = "" } = await reader.read();
  const url = /https:\S+/.exec(value)?.[0] ?? assert.fail(await log);
  return {
    url,
    async [Symbol.asyncDispose]() {
      child.kill("SIGTERM");
      await reader.cancel();
      assert.equal((await child.status).code, 0, await log);
    },
  };
}

/** Creates a user with a password, and returns its token. */
export async function createPerson(
  cluster: Cluster,
  name: string,
  grants: readonly string[],
): Promise<string> {
  const flags = grants.flatMap((grant) => ["--grant", grant]);
  const token = await cluster.run("users", "create", name, ...flags);
  const { code, stderr } = await cluster.workspace.run(
    ["users", "password", "set", name, ...cluster.addresses],
    { stdin: `${name}'s pass phrase\n` },
  );
  assert.equal(code, 0, stderr);
  return token.trim();
}

/** An HTTP client with one cookie, which trusts the CA of a cluster. */
export class Visitor {
  cookie = "";
  readonly #client: Deno.HttpClient;

  constructor(cluster: Cluster) {
    const { ca } = cluster.workspace.readCredentials();
    this.#client = Deno.createHttpClient({ caCerts: [ca] });
  }

  /** Starts a request, with `json` as its body. */
  fetch(url: string, { json, method, headers } = {}): Promise<Response> {
    return fetch(url, {
      client: this.#client,
      method: method ?? (json === undefined ? "GET" : "POST"),
      body: JSON.stringify(json),
      headers: {
        "content-type": "application/json",
        cookie: this.cookie,
        ...headers,
      },
    });
  }

  /** Completes a request, and keeps the cookie that it sets. */
  async send(url: string, options = {}) {
    const response = await this.fetch(url, options);
    const { status, headers } = response;
    this.cookie = headers.get("set-cookie")?.split(";")[0] ?? this.cookie;
    return { status, headers, text: await response.text() };
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }
}
