/** Tests the reloading of certificates and the ACL when their files change. */
import assert from "node:assert/strict";
import { SecurityPart } from "../../../net/agent/security_part.ts";
import { createHost } from "../../../net/agent/host.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { renewCertificates } from "../../../net/auth/renew.ts";
import { createCertificate } from "../../../certs/x509.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { agentOptions, tlsSecurity } from "../../support/agent_in_process.ts";
import { ManualScheduler } from "../../support/manual_scheduler.ts";

interface Running {
  readonly part: SecurityPart;
  readonly directory: string;
  readonly lines: readonly string[];
  /** Polls the files often enough for a change to be detected and applied. */
  poll(): Promise<void>;
}

/**
 * Runs a test against a started `SecurityPart` whose initial certificates are
 * valid for `validityDays`.
 */
async function withSecurity(
  { validityDays }: { readonly validityDays: number },
  test: (running: Running) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_security_" });
  const lines: string[] = [];
  const scheduler = new ManualScheduler();
  const logger = createLogger({
    level: "debug",
    format: "text",
    write: (line) => lines.push(line),
  });
  const host = {
    ...createHost(logger, (cause) => {
      throw cause;
    }),
    scheduler,
  };
  initSecurityFiles({ directory, validityDays });
  const options = agentOptions(directory, tlsSecurity(directory));
  const part = new SecurityPart(options, host);
  try {
    await part.start();
    const poll = async () => {
      for (let times = 0; times < 3; times++) await scheduler.fire();
    };
    await test({ part, directory, lines, poll });
  } finally {
    await part.stop();
    Deno.removeSync(directory, { recursive: true });
  }
}

const countLines = (lines: readonly string[], text: string) =>
  lines.filter((line) => line.includes(text)).length;

Deno.test("SecurityPart reloads renewed certificates and notifies listeners", async () => {
  await withSecurity({ validityDays: 10 }, async (running) => {
    const { part, directory, lines, poll } = running;
    assert.equal(countLines(lines, "a certificate expires soon"), 2);
    const before = { server: part.tls?.cert, peer: part.peerTls?.cert };
    const rotated: string[] = [];
    part.onRotation(({ cert }) => rotated.push(cert));
    renewCertificates({ directory, validityDays: 90 });
    await poll();
    assert.notEqual(part.tls?.cert, before.server);
    assert.notEqual(part.peerTls?.cert, before.peer);
    assert.deepEqual(rotated, [part.tls?.cert]);
    assert.equal(countLines(lines, "reloaded the certificates"), 2);
  });
});

Deno.test("SecurityPart warns about an expired CA in a certificate file", async () => {
  await withSecurity({ validityDays: 90 }, async (running) => {
    const { part, directory, lines, poll } = running;
    const expiredMs = Date.now() - 86_400_000;
    const { certificatePem } = createCertificate({
      commonName: "Issuing CA",
      use: { kind: "ca" },
      hosts: [],
      uris: [],
      notBeforeMs: expiredMs - 86_400_000,
      notAfterMs: expiredMs,
    });
    const path = `${directory}/server.pem`;
    Deno.writeTextFileSync(path, certificatePem, { append: true });
    await poll();
    assert.equal(countLines(lines, "a CA in a certificate file has exp"), 1);
    assert.equal(countLines(lines, "CN=Issuing CA"), 1);
    assert.ok(part.chainExpiries.get("server")! <= expiredMs);
    assert.ok(part.expiryMs! > Date.now());
  });
});

Deno.test("SecurityPart keeps the old certificates if the new ones are invalid", async () => {
  await withSecurity({ validityDays: 90 }, async (running) => {
    const { part, directory, lines, poll } = running;
    const before = part.tls?.cert;
    Deno.writeTextFileSync(`${directory}/server.pem`, "no certificate\n");
    await poll();
    assert.equal(part.tls?.cert, before);
    assert.equal(countLines(lines, "kept the old certificates"), 1);
  });
});

Deno.test("SecurityPart reloads a valid policy, ignores an invalid one, and warns about patterns compared literally", async () => {
  await withSecurity({ validityDays: 90 }, async (running) => {
    const { part, directory, lines, poll } = running;
    const { generation } = part.guard;
    const policy = `${directory}/policy.csv`;
    const text = Deno.readTextFileSync(policy);
    Deno.writeTextFileSync(policy, `${text}\np, nobody, default, produce\n`);
    await poll();
    assert.equal(part.guard.generation, generation + 1);
    assert.equal(countLines(lines, "reloaded the policy"), 1);
    Deno.writeTextFileSync(policy, "p, nobody\n");
    await poll();
    assert.equal(part.guard.generation, generation + 1);
    assert.equal(countLines(lines, "kept the old policy"), 1);
    const model = `${directory}/model.conf`;
    const literal = Deno.readTextFileSync(model)
      .replace(
        /^m = .*$/m,
        "m = r.sub == p.sub && r.obj == p.obj && r.act == p.act",
      );
    Deno.writeTextFileSync(model, literal);
    Deno.writeTextFileSync(policy, text);
    await poll();
    assert.equal(countLines(lines, "compares literally"), 1);
  });
});
