import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { CredentialSource } from "../../../net/client/credential_source.ts";
import { installCertificate } from "../../support/private_ca.ts";
import { certificateFiles } from "../../support/agent_in_process.ts";

/** Creates a source with a certificate for 10 days, and renewed files for 100 days. */
function setUp() {
  const root = Deno.makeTempDirSync({ prefix: "proglog_credentials_" });
  const [tls, renewed] = [10, 100].map((validityDays) => {
    const directory = `${root}/${validityDays}`;
    initSecurityFiles({ directory, validityDays });
    return certificateFiles(directory, "root-client");
  });
  let nowMs = Date.now();
  const source = new CredentialSource(
    { tls },
    { wallMs: () => nowMs, monotonicMs: () => nowMs },
  );
  return {
    source,
    directory: `${root}/10`,
    advance: (delayMs: number) => nowMs += delayMs,
    /** Replaces a file with the first `length` characters of its renewed version. */
    renew: (name: string, length = Infinity) =>
      Deno.writeTextFileSync(
        tls[name],
        Deno.readTextFileSync(renewed[name]).slice(0, length),
      ),
    connectAfter(delayMs: number, dial = (tls) => Promise.resolve(tls)) {
      nowMs += delayMs;
      return source.connect(dial);
    },
    [Symbol.dispose]: () => Deno.removeSync(root, { recursive: true }),
  };
}

Deno.test("CredentialSource keeps the previous certificate until a rotation is complete", async () => {
  using files = setUp();
  const previous = await files.connectAfter(0);
  for (
    const [name, length] of [
      ["certFile", 0],
      ["certFile", 200],
      ["certFile"],
      ["caFile"],
      ["keyFile", 50],
    ]
  ) {
    files.renew(name, length);
    const { cert, key } = await files.connectAfter(1_000);
    assert.deepEqual([cert, key], [previous.cert, previous.key]);
  }
  files.renew("keyFile");
  const current = await files.connectAfter(20 * DAY_MS);
  for (const name of ["cert", "key", "ca"]) {
    assert.notEqual(current[name], previous[name]);
  }
});

Deno.test("CredentialSource reports an expired certificate, and recovers after its renewal", async () => {
  using files = setUp();
  const message = /certificate expired on .*root-client.pem/;
  await assert.rejects(files.connectAfter(11 * DAY_MS), {
    code: "unauthenticated",
    message,
  });
  for (const name of ["certFile", "keyFile"]) files.renew(name);
  await files.connectAfter(1_000);
});

Deno.test("CredentialSource makes a rejected handshake retryable only just after a change", async () => {
  using files = setUp();
  const reject = () =>
    Promise.reject(new ProglogError("unauthenticated", "unknown CA"));
  await assert.rejects(files.connectAfter(1_000, reject), {
    code: "unauthenticated",
  });
  files.renew("caFile");
  await assert.rejects(files.connectAfter(1_000, reject), {
    code: "unavailable",
  });
  await assert.rejects(files.connectAfter(5_000, reject), {
    code: "unauthenticated",
  });
});

Deno.test("CredentialSource notices a renewal without a new connection", async () => {
  using files = setUp();
  const tls = await files.connectAfter(0);
  files.advance(1_000);
  assert.equal(files.source.isReplaced(tls), false);
  for (const name of ["certFile", "keyFile"]) files.renew(name);
  files.advance(1_000);
  assert.equal(files.source.isReplaced(tls), true);
});

Deno.test("CredentialSource ends the use of a connection whose CA was replaced", async () => {
  using files = setUp();
  const tls = await files.connectAfter(0);
  const check = () => {
    files.advance(1_000);
    return [files.source.isReplaced(tls), files.source.hasLostCa(tls)];
  };
  files.renew("caFile");
  assert.deepEqual(check(), [true, true]);
  Deno.writeTextFileSync(`${files.directory}/ca.pem`, tls.ca, { append: true });
  assert.deepEqual(check(), [true, false]);
});

Deno.test("CredentialSource names its expired intermediate CA if the server closes the handshake", async () => {
  using files = setUp();
  installCertificate(files.directory, "root-client", { issuerDays: 1 });
  const details = { kind: "handshake_closed" };
  const close = () =>
    Promise.reject(new ProglogError("unavailable", "Closed", { details }));
  await assert.rejects(files.connectAfter(1_000, close), { message: "Closed" });
  await assert.rejects(files.connectAfter(2 * DAY_MS, close), {
    code: "unauthenticated",
    message: /its CA .*CN=Issuing CA expired on/,
  });
});

Deno.test("CredentialSource drops a removed CA although the key file is unusable", async () => {
  using files = setUp();
  const tls = await files.connectAfter(0);
  files.renew("keyFile", 50);
  files.advance(1_000);
  assert.equal(files.source.isReplaced(tls), false);
  files.renew("caFile");
  files.advance(1_000);
  assert.ok(files.source.isReplaced(tls) && files.source.hasLostCa(tls));
  assert.notEqual((await files.connectAfter(0)).ca, tls.ca);
});
