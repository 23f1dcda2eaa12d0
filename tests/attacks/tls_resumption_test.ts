/**
 * Tests TLS session resumption after the client's certificate has expired or
 * its CA has been replaced. Deno resumes such sessions and reports them as
 * authorized, so the listener must check the certificate itself.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { readIdentity } from "../../certs/subject.ts";
import { createScheduler } from "../../net/os/clock.ts";
import { listen, listenerLimits } from "../../net/transport/listener.ts";
import {
  type AcceptedConnection,
  PROTOCOL_GRPC,
  PROTOCOL_RAFT,
} from "../../net/transport/types.ts";
import { PYTHON, python } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { makeTestCertificates } from "../support/test_certificates.ts";

const HERE = import.meta.dirname ?? ".";
const YEAR_AND_A_DAY_MS = 366 * 86_400_000;
/**
 * How long the listener may take to close connections that are no longer
 * trusted.
 */
const CLOSE_DELAY_MS = 1_500;

interface Attack {
  readonly name: string;
  readonly certificate: "root-client" | "peer";
  readonly protocol: string;
  readonly change: "none" | "expiry" | "authority";
}

const ATTACKS: readonly Attack[] = [
  {
    name: "a session with a valid certificate is resumed",
    certificate: "root-client",
    protocol: PROTOCOL_GRPC,
    change: "none",
  },
  {
    name: "a session with an expired certificate is rejected",
    certificate: "root-client",
    protocol: PROTOCOL_GRPC,
    change: "expiry",
  },
  {
    name: "a client session from a replaced CA is rejected",
    certificate: "root-client",
    protocol: PROTOCOL_GRPC,
    change: "authority",
  },
  {
    name: "a peer session from a replaced CA is rejected",
    certificate: "peer",
    protocol: PROTOCOL_RAFT,
    change: "authority",
  },
];

testWith(
  python(),
  "a resumed TLS session is accepted only while its certificate is valid",
  async (t) => {
    const observations = await Promise.all(ATTACKS.map(resume));
    for (const [n, { name, change }] of ATTACKS.entries()) {
      await t.step(name, () => {
        const lines = observations[n] ?? [];
        assert.equal(lines.length, 4, lines.join("\n"));
        for (const line of lines) {
          if (change === "none") assert.match(line, /resumed answered|open/);
          else assert.match(line, /closed|refused|ended/);
        }
      });
    }
  },
);

/**
 * Runs one scenario and returns the client's observations: for each TLS
 * version, one line about the resumed connection and one about the original.
 */
async function resume(attack: Attack): Promise<string[]> {
  const certificates = makeTestCertificates();
  const next = makeTestCertificates();
  const clockOffset = { ms: 0 };
  const protocols = new Map([PROTOCOL_GRPC, PROTOCOL_RAFT].map((protocol) => [
    protocol,
    respondToData,
  ]));
  const listener = await listen({
    host: "127.0.0.1",
    port: 0,
    tls: certificates.server,
    identify: readIdentity,
    protocols,
    clock: { wallMs: () => Date.now() + clockOffset.ms },
    scheduler: createScheduler(),
    limits: listenerLimits(10_000),
  });
  const child = new Deno.Command(PYTHON, {
    args: [
      join(HERE, "support/resume.py"),
      `${listener.port}`,
      certificates.directory,
      attack.certificate,
      attack.protocol,
    ],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  let text = (await reader.read()).value ?? "";
  if (attack.change === "expiry") clockOffset.ms = YEAR_AND_A_DAY_MS;
  if (attack.change === "authority") listener.setSecureContext(next.server);
  await new Promise((resolve) => setTimeout(resolve, CLOSE_DELAY_MS));
  const stdin = child.stdin.getWriter();
  await stdin.write(new TextEncoder().encode("go\n"));
  await stdin.close();
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    text += part.value;
  }
  await child.status;
  await listener.close({ drainMs: 0 });
  certificates.remove();
  next.remove();
  return text.trim().split("\n").slice(1);
}

/** A protocol handler that replies "hi" to any data. */
function respondToData({ socket }: AcceptedConnection) {
  socket.on("error", () => undefined);
  socket.on("data", () => socket.write("hi"));
  return {
    drain: () => void socket.end(),
    destroy: () => void socket.destroy(),
  };
}
