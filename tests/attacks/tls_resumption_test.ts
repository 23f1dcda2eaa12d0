/**
 * A client or a former peer keeps a TLS session and resumes it after its
 * certificate has expired or its authority was replaced. This runtime resumes
 * whatever it is told, and calls the resumed connection authorized.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { identityOf } from "../../certs/subject.ts";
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
/** By then connections that are not trusted any more have ended. */
const ENDED_AFTER_MS = 1_500;

interface Attack {
  readonly name: string;
  readonly certificate: "root-client" | "peer";
  readonly protocol: string;
  readonly change: "none" | "expiry" | "authority";
}

const ATTACKS: readonly Attack[] = [
  {
    name: "the session of a certificate that is still good is resumed",
    certificate: "root-client",
    protocol: PROTOCOL_GRPC,
    change: "none",
  },
  {
    name: "the session of an expired certificate is worth nothing",
    certificate: "root-client",
    protocol: PROTOCOL_GRPC,
    change: "expiry",
  },
  {
    name: "the session of a client whose authority is gone is worth nothing",
    certificate: "root-client",
    protocol: PROTOCOL_GRPC,
    change: "authority",
  },
  {
    name: "the session of a former peer is worth nothing",
    certificate: "peer",
    protocol: PROTOCOL_RAFT,
    change: "authority",
  },
];

testWith(
  python(),
  "a session that is resumed is worth what its certificate is worth now",
  async (t) => {
    const seen = await Promise.all(ATTACKS.map(resume));
    for (const [n, { name, change }] of ATTACKS.entries()) {
      await t.step(name, () => {
        const lines = seen[n] ?? [];
        assert.equal(lines.length, 4, lines.join("\n"));
        for (const line of lines) {
          if (change === "none") assert.match(line, /resumed answered|open/);
          else assert.match(line, /closed|refused|ended/);
        }
      });
    }
  },
);

/** What the client saw: for each version of TLS, a new connection and the old. */
async function resume(attack: Attack): Promise<string[]> {
  const certificates = makeTestCertificates();
  const next = makeTestCertificates();
  const ahead = { ms: 0 };
  const protocols = new Map([PROTOCOL_GRPC, PROTOCOL_RAFT].map((protocol) => [
    protocol,
    answering,
  ]));
  const listener = await listen({
    host: "127.0.0.1",
    port: 0,
    tls: certificates.server,
    identify: identityOf,
    protocols,
    clock: { wallMs: () => Date.now() + ahead.ms },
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
  if (attack.change === "expiry") ahead.ms = YEAR_AND_A_DAY_MS;
  if (attack.change === "authority") listener.setSecureContext(next.server);
  await new Promise((resolve) => setTimeout(resolve, ENDED_AFTER_MS));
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

function answering({ socket }: AcceptedConnection) {
  socket.on("error", () => undefined);
  socket.on("data", () => socket.write("hi"));
  return {
    drain: () => void socket.end(),
    destroy: () => void socket.destroy(),
  };
}
