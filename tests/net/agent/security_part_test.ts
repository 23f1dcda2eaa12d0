/** Tests the reloading of certificates and the ACL when their files change. */
import { DAY_MS } from "../../../core/timing/time.ts";
import assert from "node:assert/strict";
import { SecurityPart } from "../../../net/agent/security_part.ts";
import { createHost } from "../../../net/agent/host.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { renewCertificates } from "../../support/renewal.ts";
import { createCertificate } from "../../../certs/x509.ts";
import { installCertificate } from "../../support/private_ca.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { agentOptions, tlsSecurity } from "../../support/agent_in_process.ts";
import { ManualScheduler } from "../../support/manual_scheduler.ts";

const SILENT = createLogger({ level: "error", format: "text", write() {} });

interface Running {
  readonly part: SecurityPart;
  readonly directory: string;
  readonly lines: readonly string[];
  /** Polls the files often enough for a change to be detected and applied. */
  poll(): Promise<void>;
  /** Advances the clock, and runs the daily timers once. */
  passDays(days: number): Promise<void>;
}

/**
 * Runs a test against a started `SecurityPart` whose initial certificates are
 * valid for `validityDays`.
 */
async function withSecurity(
  { validityDays, ...overrides }: { readonly validityDays: number },
  test: (running: Running) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_security_" });
  const lines: string[] = [];
  const scheduler = new ManualScheduler();
  const daily = new ManualScheduler();
  let skewMs = 0;
  const logger = createLogger({
    level: "debug",
    format: "text",
    write: (line) => lines.push(line),
  });
  const host = {
    ...createHost(logger, (cause) => {
      throw cause;
    }),
    clock: {
      wallMs: () => Date.now() + skewMs,
      monotonicMs: () => performance.now(),
    },
    scheduler: {
      after: (ms, callback) =>
        (ms === DAY_MS ? daily : scheduler).after(ms, callback),
    },
  };
  initSecurityFiles({ directory, validityDays });
  const options = agentOptions(directory, tlsSecurity(directory));
  const part = new SecurityPart({ ...options, ...overrides }, host);
  try {
    await part.start();
    const poll = async () => {
      for (let times = 0; times < 3; times++) await scheduler.fire();
    };
    const passDays = (days) => {
      skewMs += days * DAY_MS;
      return daily.fire();
    };
    await test({ part, directory, lines, poll, passDays });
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

Deno.test("SecurityPart warns about a certificate of another CA, and reloads none that cannot be checked", async () => {
  await withSecurity({ validityDays: 90 }, async (running) => {
    const { part, directory, lines, poll } = running;
    const copy = (from: string, to: string) => {
      const source = new URL(`../transport/tls/${from}`, import.meta.url);
      Deno.writeFileSync(`${directory}/${to}`, Deno.readFileSync(source));
    };
    assert.equal(countLines(lines, "will reject this certificate"), 0);
    copy("leaf-key.pem", "server-key.pem");
    copy("chains/p384_sha256.pem", "server.pem");
    await poll();
    assert.equal(countLines(lines, "will reject this certificate"), 1);
    const before = part.tls?.cert;
    copy("chains/unsupported_sha1.pem", "server.pem");
    const chain = Deno.readTextFileSync(`${directory}/server.pem`);
    Deno.writeTextFileSync(`${directory}/ca.pem`, chain, { append: true });
    await poll();
    assert.equal(part.tls?.cert, before);
    assert.ok(lines.some((line) => /kept the old .*SHA-1/.test(line)));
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

Deno.test("SecurityPart warns daily about a certificate that ages while it runs", async () => {
  await withSecurity({ validityDays: 90 }, async ({ lines, passDays }) => {
    for (const [days, warnings] of [[50, 0], [20, 2], [1, 4]]) {
      await passDays(days);
      assert.equal(countLines(lines, "a certificate expires soon"), warnings);
    }
    await passDays(30);
    assert.equal(countLines(lines, "a certificate has expired"), 2);
  });
});

Deno.test("SecurityPart tracks the CA that signed its certificates, and no other of that name", async () => {
  await withSecurity(
    { validityDays: 90 },
    async ({ part, directory, lines, poll, passDays }) => {
      const before = part.digests;
      initSecurityFiles({
        directory: `${directory}/old`,
        nowMs: Date.now() - 3_640 * DAY_MS,
      });
      initSecurityFiles({
        directory: `${directory}/new`,
        nowMs: Date.now() + 100 * DAY_MS,
      });
      for (const name of ["old", "new"]) {
        Deno.writeTextFileSync(
          `${directory}/ca.pem`,
          Deno.readTextFileSync(`${directory}/${name}/ca.pem`),
          { append: true },
        );
      }
      await poll();
      assert.notEqual(part.digests.ca, before.ca);
      assert.equal(
        Math.round((part.chainExpiries.get("ca")! - Date.now()) / DAY_MS),
        3_650,
      );
      assert.equal(countLines(lines, "replace the CA"), 0);
      await passDays(3_640);
      assert.equal(countLines(lines, "replace the CA"), 2);
    },
  );
});

Deno.test("the digest of a policy follows the loaded rules, not their layout", async () => {
  await withSecurity(
    { validityDays: 90 },
    async ({ part, directory, poll }) => {
      const load = async (text) => {
        Deno.writeTextFileSync(`${directory}/policy.csv`, text);
        await poll();
        return part.digests.policy;
      };
      const digest = await load("p, a, x, consume\np, b, y, produce\n");
      assert.equal(
        await load("\ufeff# note\r\np,b,y,produce\r\np,a,x,consume"),
        digest,
      );
      assert.equal(await load("p, invalid\n"), digest);
      assert.notEqual(await load("p, a, x, consume\n"), digest);
    },
  );
});

Deno.test("SecurityPart takes the expiry of a certificate from its intermediate CA", async () => {
  await withSecurity(
    { validityDays: 90 },
    async ({ part, directory, lines, poll }) => {
      const endMs = installCertificate(directory, "server", { issuerDays: 1 });
      await poll();
      assert.equal(part.expiryMs, endMs);
      assert.equal(countLines(lines, new Date(endMs).toISOString()), 1);
      installCertificate(directory, "server", { issuerDays: -1 });
      const options = agentOptions(directory, tlsSecurity(directory));
      const restarted = new SecurityPart(
        options,
        createHost(SILENT, assert.fail),
      );
      await assert.rejects(
        restarted.start(),
        /its CA .*CN=Issuing CA expired on/,
      );
    },
  );
});

Deno.test("SecurityPart rejects and reports a new peer certificate that other agents would reject", async () => {
  await withSecurity(
    { validityDays: 90 },
    async ({ part, directory, poll }) => {
      const before = part.peerTls.cert;
      initSecurityFiles({ directory: `${directory}/next` });
      for (
        const [options, problem] of [
          [{ isForClients: false }, /lacks the purpose clientAuth/],
          [{ caDirectory: `${directory}/next` }, /not signed by the given CA/],
        ]
      ) {
        installCertificate(directory, "peer", options);
        await poll();
        assert.equal(part.peerTls.cert, before);
        assert.match(part.certificateProblem, problem);
      }
      // The certificate has arrived before its CA.
      const nextCa = Deno.readTextFileSync(`${directory}/next/ca.pem`);
      Deno.writeTextFileSync(`${directory}/ca.pem`, nextCa, { append: true });
      await poll();
      assert.notEqual(part.peerTls.cert, before);
      assert.equal(part.certificateProblem, undefined);
    },
  );
});

Deno.test("SecurityPart stops trusting the CA of its own peer certificate, and reports that", async () => {
  await withSecurity(
    { validityDays: 90 },
    async ({ part, directory, poll }) => {
      const before = part.peerTls.ca;
      initSecurityFiles({ directory: `${directory}/next` });
      Deno.copyFileSync(`${directory}/next/ca.pem`, `${directory}/ca.pem`);
      await poll();
      assert.notEqual(part.peerTls.ca, before);
      assert.match(
        part.certificateProblem,
        /peer certificate.*not signed by the given CA/,
      );
    },
  );
});

const WRONG_HOST = { hosts: ["other.example"] };

for (
  const [name, certificate, problem] of [
    ["for another host", WRONG_HOST, /does not name 127.0.0.1/],
    ["for clients only", { isForServers: false }, /purpose serverAuth/],
  ]
) {
  Deno.test(`SecurityPart with peers keeps its server certificate if the new one is ${name}`, async () => {
    await withSecurity(
      { validityDays: 90, bootstrapExpect: 3 },
      async ({ part, directory, poll }) => {
        const before = part.tls.cert;
        installCertificate(directory, "server", certificate);
        await poll();
        assert.equal(part.tls.cert, before);
        assert.match(part.certificateProblem, problem);
        installCertificate(directory, "server");
        await poll();
        assert.notEqual(part.tls.cert, before);
        assert.equal(part.certificateProblem, undefined);
      },
    );
  });
}

Deno.test("SecurityPart without peers reloads a server certificate for another host", async () => {
  await withSecurity({ validityDays: 90 }, async (running) => {
    const { part, directory, poll } = running;
    const before = part.tls.cert;
    installCertificate(directory, "server", WRONG_HOST);
    await poll();
    assert.notEqual(part.tls.cert, before);
    assert.equal(part.certificateProblem, undefined);
  });
});

Deno.test("SecurityPart with peers keeps its server certificate until it trusts the CA of the new one", async () => {
  await withSecurity(
    { validityDays: 90, bootstrapExpect: 3 },
    async ({ part, directory, poll }) => {
      const before = part.tls.cert;
      const caDirectory = `${directory}/next`;
      initSecurityFiles({ directory: caDirectory });
      installCertificate(directory, "server", { caDirectory });
      await poll();
      assert.equal(part.tls.cert, before);
      assert.match(part.certificateProblem, /not signed by the given CA/);
      const nextCa = Deno.readTextFileSync(`${caDirectory}/ca.pem`);
      Deno.writeTextFileSync(`${directory}/ca.pem`, nextCa, { append: true });
      await poll();
      assert.notEqual(part.tls.cert, before);
    },
  );
});

Deno.test("SecurityPart loads a certificate soon after it has become valid", async () => {
  await withSecurity({ validityDays: 90 }, async (running) => {
    const { part, directory, poll, passDays } = running;
    const before = part.tls.cert;
    renewCertificates({ directory, nowMs: Date.now() + DAY_MS });
    await poll();
    assert.match(part.certificateProblem, /is not valid before/);
    await passDays(1);
    await poll();
    assert.notEqual(part.tls.cert, before);
  });
});
