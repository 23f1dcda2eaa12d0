/** Callers without a certificate: by a token, over HTTP and gRPC, and never as a peer. */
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

interface Given extends RunningAgent {
  readonly ca: string;
  readonly tokensFile: string;
  /** Those of the file that the agent has read at its start. */
  readonly tokens: Record<"root" | "nobody" | "late", string>;
  /** Asks without a certificate, and gives status and body. */
  ask(
    method: string,
    headers: Record<string, string>,
    init?: RequestInit,
  ): Promise<{ status: number; text: string; headers: Headers }>;
}

async function withTokens(test: (given: Given) => Promise<void>) {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_tokens_" });
  try {
    initSecurityFiles({ directory });
    const tokensFile = join(directory, "tokens");
    Deno.writeTextFileSync(tokensFile, "");
    const untilMs = Date.now() + HOUR_MS;
    const tokens = {
      root: issueToken(tokensFile, { subject: "root", untilMs }),
      nobody: issueToken(tokensFile, { subject: "nobody", untilMs }),
      late: issueToken(tokensFile, { subject: "root", untilMs: 1 }),
    };
    const ca = Deno.readTextFileSync(join(directory, "ca.pem"));
    const options = {
      ...agentOptions(directory, { ...tlsSecurity(directory), tokensFile }),
      corsOrigins: [ORIGIN],
    };
    using client = Deno.createHttpClient({ caCerts: [ca] });
    await withAgent(options, async (running) => {
      const ask: Given["ask"] = async (method, headers, init = {}) => {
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
      await test({ ...running, ca, tokensFile, tokens, ask });
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/** An agent looks at the file every two seconds, twice. */
async function untilStatus(
  given: Given,
  token: string,
  status: number,
): Promise<void> {
  const headers = { authorization: `Bearer ${token}` };
  for (let n = 0; n < 100; n++) {
    if ((await given.ask("GetServers", headers)).status === status) return;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  assert.fail(`The status did not become ${status}`);
}

Deno.test("a token makes its owner the subject of the policy, until it is revoked", () =>
  withTokens(async (given) => {
    const { tokensFile, tokens: { root, nobody, late }, ask } = given;
    assert.ok(!Deno.readTextFileSync(tokensFile).includes(root));
    const produce = (token: string) =>
      ask("Produce", { authorization: `Bearer ${token}` }, {
        body: '{"record":{"value":"aGk="}}',
      });
    assert.equal((await produce(root)).status, 200);
    assert.equal((await produce(nobody)).status, 403);
    assert.equal((await produce(late)).status, 401);
    assert.equal((await produce(`${root}x`)).status, 401);
    assert.equal((await ask("GetServers", {})).status, 401);
    const stream = ask("ConsumeStream", { authorization: `Bearer ${root}` });
    revokeTokens(tokensFile, "root");
    const untilMs = Date.now() + HOUR_MS;
    const next = issueToken(tokensFile, { subject: "root", untilMs });
    await untilStatus(given, next, 200);
    assert.equal((await produce(root)).status, 401);
    assert.equal((await produce(next)).status, 200);
    const { text } = await stream;
    assert.match(text, /unauthenticated/);
    assert.equal(text.split("aGk=").length - 1, 1);
  }));

Deno.test("gRPC takes tokens too, and no token speaks Raft", () =>
  withTokens(async (given) => {
    const { tokens, address, ca, lines } = given;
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
    const ask = (authorization: string) =>
      askByGrpc({ host, port: Number(port), ca, authorization });
    assert.ok((await ask(`Bearer ${tokens.root}`)).length > 0);
    await assert.rejects(
      ask("Bearer x"),
      (error) => error instanceof StatusError && error.code === 16,
    );
  }));

async function askByGrpc(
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

Deno.test("a browser is told which pages may call", () =>
  withTokens(async ({ ask }) => {
    const preflight = { method: "OPTIONS", body: null };
    const ours = await ask("Produce", { origin: ORIGIN }, preflight);
    assert.equal(ours.status, 204);
    assert.equal(ours.headers.get("access-control-allow-origin"), ORIGIN);
    assert.match(
      ours.headers.get("access-control-allow-headers") ?? "",
      /authorization/,
    );
    const type = { "content-type": "text/csv" };
    const refusals: [number, string, Record<string, string>, RequestInit][] = [
      [401, "GetServers", {}, {}],
      [404, "Missing", {}, {}],
      [405, "Produce", {}, { method: "PATCH" }],
      [413, "GetServers", {}, { body: " ".repeat(100_000) }],
      [415, "Produce", type, {}],
    ];
    for (const [status, method, headers, init] of refusals) {
      const refused = await ask(method, { origin: ORIGIN, ...headers }, init);
      const { headers: head } = refused;
      assert.equal(refused.status, status);
      assert.equal(head.get("access-control-allow-origin"), ORIGIN, method);
      assert.equal(head.has("www-authenticate"), status === 401);
    }
    const asked = await ask("Produce", {}, preflight);
    assert.deepEqual(
      [asked.status, asked.headers.get("allow")?.includes("POST")],
      [204, true],
    );
    const stranger = { origin: "https://stranger.example" };
    const theirs = await ask("Produce", stranger, preflight);
    assert.equal(theirs.status, 403);
    assert.equal(theirs.headers.get("access-control-allow-origin"), null);
    const form = { "content-type": "application/x-www-form-urlencoded" };
    const forged = await ask("Produce", { ...stranger, ...form });
    assert.equal(forged.status, 403);
    // A page whose own name was made to lead to us is no other site to a browser.
    const rebound = await ask("Produce", stranger);
    assert.equal(rebound.status, 403);
    assert.match(rebound.text, /origin may not call/);
  }));
