/** Tests bearer tokens over HTTP and gRPC, and the CORS policy. */
import assert from "node:assert/strict";
import { join } from "node:path";
import tls from "node:tls";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import { issueToken, revokeTokens } from "../../../../net/auth/tokens.ts";
import { dialGrpc } from "../../../../net/protocol/grpc/dial.ts";
import { Metadata } from "../../../../net/protocol/grpc/metadata.ts";
import { StatusError } from "../../../../net/protocol/grpc/status.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { PROTOCOL_RAFT } from "../../../../net/transport/types.ts";
import {
  agentOptions,
  type RunningAgent,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";

const ORIGIN = "https://app.example.net";
const HOUR_MS = 3_600_000;

interface Fixture extends RunningAgent {
  readonly ca: string;
  readonly tokensFile: string;
  /** The tokens that were in the file when the agent started. */
  readonly tokens: Record<"root" | "nobody" | "expired", string>;
  /** Calls a method over HTTP without a client certificate. */
  call(
    method: string,
    headers: Record<string, string>,
    init?: RequestInit,
  ): Promise<{ status: number; text: string; headers: Headers }>;
}

async function withTokens(test: (fixture: Fixture) => Promise<void>) {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_tokens_" });
  try {
    initSecurityFiles({ directory });
    const tokensFile = join(directory, "tokens");
    Deno.writeTextFileSync(tokensFile, "");
    const untilMs = Date.now() + HOUR_MS;
    const tokens = {
      root: issueToken(tokensFile, { subject: "root", untilMs }),
      nobody: issueToken(tokensFile, { subject: "nobody", untilMs }),
      expired: issueToken(tokensFile, { subject: "root", untilMs: 1 }),
    };
    const ca = Deno.readTextFileSync(join(directory, "ca.pem"));
    const options = {
      ...agentOptions(directory, { ...tlsSecurity(directory), tokensFile }),
      corsOrigins: [ORIGIN],
    };
    using client = Deno.createHttpClient({ caCerts: [ca] });
    await withAgent(options, async (running) => {
      const call: Fixture["call"] = async (method, headers, init = {}) => {
        const response = await fetch(
          `https://${running.address}/log.v1.Log/${method}`,
          {
            client,
            method: "POST",
            body: "{}",
            headers: { "content-type": "application/json", ...headers },
            ...init,
          },
        );
        const text = await response.text();
        return { status: response.status, text, headers: response.headers };
      };
      await test({ ...running, ca, tokensFile, tokens, call });
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/**
 * Polls until a token gets a status. The agent takes up to four seconds to
 * reload the file.
 */
async function untilStatus(
  fixture: Fixture,
  token: string,
  status: number,
): Promise<void> {
  const headers = { authorization: `Bearer ${token}` };
  for (let n = 0; n < 100; n++) {
    if ((await fixture.call("GetServers", headers)).status === status) return;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  assert.fail(`The status did not become ${status}`);
}

Deno.test("a token authenticates its subject until it expires or is revoked", () =>
  withTokens(async (fixture) => {
    const { tokensFile, tokens: { root, nobody, expired }, call } = fixture;
    assert.ok(!Deno.readTextFileSync(tokensFile).includes(root));
    const produce = (token: string) =>
      call(
        "Produce",
        { authorization: `Bearer ${token}` },
        { body: '{"record":{"value":"aGk="}}' },
      );
    assert.equal((await produce(root)).status, 200);
    assert.equal((await produce(nobody)).status, 403);
    assert.equal((await produce(expired)).status, 401);
    assert.equal((await produce(`${root}x`)).status, 401);
    assert.equal((await call("GetServers", {})).status, 401);
    const stream = call("ConsumeStream", { authorization: `Bearer ${root}` });
    revokeTokens(tokensFile, "root");
    const untilMs = Date.now() + HOUR_MS;
    const next = issueToken(tokensFile, { subject: "root", untilMs });
    await untilStatus(fixture, next, 200);
    assert.equal((await produce(root)).status, 401);
    assert.equal((await produce(next)).status, 200);
    const { text } = await stream;
    assert.match(text, /unauthenticated/);
    assert.equal(text.split("aGk=").length - 1, 1);
  }));

Deno.test("a token works for gRPC, but a Raft connection needs a certificate", () =>
  withTokens(async (fixture) => {
    const { tokens, address, ca, lines } = fixture;
    const [host = "", port = ""] = address.split(":");
    const socket = tls.connect({
      host,
      port: Number(port),
      ca,
      ALPNProtocols: [PROTOCOL_RAFT],
    });
    const closed = new Promise((resolve) => socket.once("close", resolve));
    socket.on("error", () => undefined);
    await closed;
    assert.ok(lines.some((line) => line.includes("presented no certificate")));
    const call = (authorization: string) =>
      callOverGrpc({ host, port: Number(port), ca, authorization });
    assert.ok((await call(`Bearer ${tokens.root}`)).length > 0);
    await assert.rejects(
      call("Bearer x"),
      (error) => error instanceof StatusError && error.code === 16,
    );
  }));

async function callOverGrpc(
  { host, port, ca, authorization }: {
    host: string;
    port: number;
    ca: string;
    authorization: string;
  },
): Promise<Uint8Array> {
  const link = await dialGrpc({
    host,
    port,
    tls: { ca } as never,
    clock: createClock(),
    scheduler: createScheduler(),
  });
  try {
    return await link.client.unary(
      "/log.v1.Log/GetServers",
      new Uint8Array(0),
      { metadata: Metadata.of({ authorization }) },
    );
  } finally {
    link.close();
  }
}

Deno.test("only the configured origins may call from a browser", () =>
  withTokens(async ({ call }) => {
    const preflight = { method: "OPTIONS", body: null };
    const allowed = await call("Produce", { origin: ORIGIN }, preflight);
    assert.equal(allowed.status, 204);
    assert.equal(allowed.headers.get("access-control-allow-origin"), ORIGIN);
    assert.match(
      allowed.headers.get("access-control-allow-headers") ?? "",
      /authorization/,
    );
    const type = { "content-type": "text/csv" };
    const errors: [number, string, Record<string, string>, RequestInit][] = [
      [401, "GetServers", {}, {}],
      [404, "Missing", {}, {}],
      [405, "Produce", {}, { method: "PATCH" }],
      [413, "GetServers", {}, { body: " ".repeat(100_000) }],
      [415, "Produce", type, {}],
    ];
    for (const [status, method, headers, init] of errors) {
      const response = await call(method, { origin: ORIGIN, ...headers }, init);
      const { headers: head } = response;
      assert.equal(response.status, status);
      assert.equal(head.get("access-control-allow-origin"), ORIGIN, method);
      assert.equal(head.has("www-authenticate"), status === 401);
    }
    const options = await call("Produce", {}, preflight);
    assert.deepEqual(
      [options.status, options.headers.get("allow")?.includes("POST")],
      [204, true],
    );
    const otherOrigin = { origin: "https://stranger.example" };
    const forbidden = await call("Produce", otherOrigin, preflight);
    assert.equal(forbidden.status, 403);
    assert.equal(forbidden.headers.get("access-control-allow-origin"), null);
    const form = { "content-type": "application/x-www-form-urlencoded" };
    const forged = await call("Produce", { ...otherOrigin, ...form });
    assert.equal(forged.status, 403);
    // With DNS rebinding, a browser treats the request as same-origin and sends
    // no preflight.
    const rebound = await call("Produce", otherOrigin);
    assert.equal(rebound.status, 403);
    assert.match(rebound.text, /origin is not allowed/);
  }));
