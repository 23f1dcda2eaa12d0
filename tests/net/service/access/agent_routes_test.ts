/**
 * The table of the routes that an agent serves in addition to the operations of
 * its service. None needs a permission. The expected values are those of
 * docs/security.md and docs/monitoring.md.
 *
 * The agent's subsystems assemble these routes, so the test runs a real agent.
 */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import { createToken, issueToken } from "../../../../net/auth/tokens.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { dialGrpc } from "../../../../net/protocol/grpc/dial.ts";
import {
  StatusError,
  statusName,
} from "../../../../net/protocol/grpc/status.ts";
import {
  agentOptions,
  certificateFiles,
  type RunningAgent,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { ACCESS_OPERATIONS, SESSION_ROUTES } from "./access_operations.ts";
import { SECRET } from "./operation.ts";
import { RPC_OPERATIONS } from "./rpc_operations.ts";

/** Who may use a route. "authenticated" needs a certificate or a token. */
type Access = "anyone" | "authenticated";

const GRPC_METHODS: Record<string, Access> = {
  "/grpc.health.v1.Health/Check": "authenticated",
  "/grpc.health.v1.Health/Watch": "authenticated",
  "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": "authenticated",
  "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo":
    "authenticated",
};

/** The HTTP routes of the main port. */
const MAIN_ROUTES: Record<string, Access> = {
  "GET /": "anyone",
  "HEAD /": "anyone",
  "OPTIONS /v1/stream/default": "anyone",
  "POST /grpc.health.v1.Health/Check": "authenticated",
};

/** The paths of `--http-addr`, which anyone may request with GET or HEAD. */
const PROBE_PATHS = ["/livez", "/metrics", "/readyz"];

/** The functions that route the main port's HTTP requests, each of which has rows. */
const ROUTERS = [
  "routeConnect",
  "routeHomePage",
  "routeKeyLookup",
  "routePreflight",
  "routeStreams",
];

const AGENT_SOURCE = new URL("../../../../net/agent/", import.meta.url);

/** A client's credentials. */
interface Caller {
  readonly name: string;
  readonly isAuthenticated: boolean;
  readonly tls: { ca: string; cert?: string; key?: string };
  readonly token?: string;
}

Deno.test("the table of agent routes covers every HTTP path and router of the agent", () => {
  const source = readdirSync(AGENT_SOURCE)
    .filter((name) => name.endsWith(".ts"))
    .map((name) => Deno.readTextFileSync(new URL(name, AGENT_SOURCE)))
    .filter((text) => /\b(HttpHead|HttpRequest)\b/.test(text))
    .join("");
  const find = (pattern: RegExp) => new Set(source.match(pattern));
  assert.deepEqual(
    find(/(?<=")\/[^"\s]*(?=")/g),
    new Set(["/", ...PROBE_PATHS]),
  );
  assert.deepEqual(find(/\broute[A-Z]\w*/g), new Set(ROUTERS));
});

Deno.test("an agent with tokens", async (t) => {
  await withTokenAgent(async (running, callers) => {
    const probeUrl = `http://127.0.0.1:${running.agent.httpPort}`;

    await t.step("has a row for every gRPC method", async () => {
      const metrics = await (await fetch(`${probeUrl}/metrics`)).text();
      const served = metrics
        .matchAll(/grpc_service="([^_].*?)",grpc_method="(.*?)"/g)
        .map(([, service, method]) => `/${service}/${method}`);
      const rows = [...RPC_OPERATIONS, ...ACCESS_OPERATIONS].map((
        { request },
      ) => request.route)
        .concat(Object.keys(GRPC_METHODS), SESSION_ROUTES);
      assert.deepEqual(new Set(rows), new Set(served));
    });

    for (const caller of callers) {
      await t.step(
        `gives a caller with ${caller.name} its access`,
        async () => {
          await checkGrpcMethods(running, caller);
          await checkMainRoutes(running, caller);
        },
      );
    }

    await t.step("serves only probes and metrics at --http-addr", async () => {
      const getStatus = (method: string, path: string) =>
        sendHttp(probeUrl + path, { method });
      for (const path of PROBE_PATHS) {
        assert.equal(await getStatus("GET", `${path}?verbose`), 200, path);
        assert.equal(await getStatus("HEAD", path), 200, path);
        assert.equal(await getStatus("POST", path), 405, path);
      }
      for (const path of ["/", "/v1/stream/default", "/v1/key/default"]) {
        assert.equal(await getStatus("GET", path), 404, path);
      }
    });
  });
});

/** Runs `test` against an agent that has one record. No caller has a permission. */
async function withTokenAgent(
  test: (running: RunningAgent, callers: readonly Caller[]) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_routes_" });
  try {
    initSecurityFiles({ directory });
    const tokensFile = join(directory, "tokens");
    const untilMs = Date.now() + 3_600_000;
    const token = issueToken(tokensFile, { subject: "nobody", untilMs });
    const { caFile, certFile, keyFile } = certificateFiles(
      directory,
      "nobody-client",
    );
    const [ca, cert, key] = [caFile, certFile, keyFile]
      .map((path) => Deno.readTextFileSync(path));
    const anonymous = { isAuthenticated: false, tls: { ca } };
    const callers = [
      { ...anonymous, name: "no credentials" },
      { ...anonymous, name: "an unknown token", token: createToken() },
      { name: "a token", isAuthenticated: true, tls: { ca }, token },
      { name: "a certificate", isAuthenticated: true, tls: { ca, cert, key } },
    ];
    await withAgent({
      ...agentOptions(directory, { ...tlsSecurity(directory), tokensFile }),
      httpAddress: { host: "127.0.0.1", port: 0, ifPortInUse: "fail" },
    }, async (running) => {
      await running.client(certificateFiles(directory, "root-client"))
        .produce(SECRET);
      await test(running, callers);
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/** Sends an empty request to each method, and waits for its first response. */
async function checkGrpcMethods(
  { agent }: RunningAgent,
  { tls, token, isAuthenticated }: Caller,
): Promise<void> {
  const link = await dialGrpc({
    host: "127.0.0.1",
    port: agent.rpcPort,
    tls,
    getToken: () => token,
    clock: createClock(),
    scheduler: createScheduler(),
  });
  const getStatus = async (path: string): Promise<string> => {
    const { requests, responses } = link.client.bidi(path);
    requests.send(new Uint8Array());
    requests.end();
    try {
      for await (const _ of responses) return "OK";
      return "no response";
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      return statusName(error.code);
    }
  };
  try {
    for (const [path, access] of Object.entries(GRPC_METHODS)) {
      const isServed = isAuthenticated || access === "anyone";
      const expected = isServed ? "OK" : "UNAUTHENTICATED";
      assert.equal(await getStatus(path), expected, path);
    }
  } finally {
    link.close();
  }
}

async function checkMainRoutes(
  { address }: RunningAgent,
  { tls: { ca, cert, key }, token, isAuthenticated }: Caller,
): Promise<void> {
  using client = Deno.createHttpClient({ caCerts: [ca], cert, key });
  const headers = {
    "content-type": "application/json",
    ...(token && { authorization: `Bearer ${token}` }),
  };
  for (const [route, access] of Object.entries(MAIN_ROUTES)) {
    const [method, path] = route.split(" ");
    const body = method === "POST" ? "{}" : null;
    const request = { client, method, headers, body };
    const status = await sendHttp(`https://${address}${path}`, request);
    const isServed = isAuthenticated || access === "anyone";
    const success = method === "OPTIONS" ? 204 : 200;
    assert.equal(status, isServed ? success : 401, route);
  }
}

/** Returns the status of a request. Throws if the response contains the record. */
async function sendHttp(url: string, request: RequestInit): Promise<number> {
  const response = await fetch(url, request);
  const body = await response.text();
  assert.ok(!body.includes(SECRET) && !body.includes(btoa(SECRET)), url);
  return response.status;
}
