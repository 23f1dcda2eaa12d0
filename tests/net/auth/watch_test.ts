// Tests loading and reloading the ACL and certificate files.

import assert from "node:assert/strict";
import { join } from "node:path";
import { isProglogError } from "../../../core/errors.ts";
import {
  openAuthorizer,
  type ReloadResult,
  watchAcl,
} from "../../../net/auth/authorizer_reload.ts";
import {
  readCertificateFiles,
  readOwnCertificate,
} from "../../../net/auth/certificate_files.ts";
import { watchCertificate } from "../../../net/auth/certificate_watch.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { ManualScheduler } from "../../support/manual_scheduler.ts";

async function withFiles(run: (directory: string) => Promise<void> | void) {
  const directory = Deno.makeTempDirSync();
  try {
    initSecurityFiles({ directory });
    await run(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

function replaceAtomically(path: string, text: string): void {
  Deno.writeTextFileSync(`${path}.new`, text);
  Deno.renameSync(`${path}.new`, path);
}

async function watchedAcl(directory: string) {
  const files = {
    modelFile: join(directory, "model.conf"),
    policyFile: join(directory, "policy.csv"),
  };
  const scheduler = new ManualScheduler();
  const reports: ReloadResult[] = [];
  const authorizer = await openAuthorizer(files);
  const watch = watchAcl({
    files,
    authorizer,
    scheduler,
    onReload: (result) => reports.push(result),
  });
  const canRoot = () =>
    authorizer.authorize({
      subject: "root",
      object: "default",
      action: "produce",
    }).ok;
  return { ...files, scheduler, reports, watch, canRoot };
}

Deno.test("watchAcl() applies a policy that was replaced by a rename", () =>
  withFiles(async (directory) => {
    const { scheduler, policyFile, reports, canRoot } = await watchedAcl(
      directory,
    );
    await scheduler.fire();
    assert.equal(reports.length, 0);
    replaceAtomically(policyFile, "p, alice, *, *\n");
    await scheduler.fire();
    assert.equal(
      canRoot(),
      true,
      "the change is not applied until the file is stable",
    );
    await scheduler.fire();
    assert.equal(canRoot(), false);
    assert.deepEqual(reports, [{ ok: true, generation: 2 }]);
  }));

Deno.test("watchAcl() keeps the old policy while the file is invalid or missing", () =>
  withFiles(async (directory) => {
    const { scheduler, policyFile, reports, canRoot } = await watchedAcl(
      directory,
    );
    replaceAtomically(policyFile, "p, root\n");
    for (let i = 0; i < 4; i++) await scheduler.fire();
    assert.equal(canRoot(), true);
    assert.deepEqual(reports.map(({ ok }) => ok), [false], "reported once");
    Deno.removeSync(policyFile);
    for (let i = 0; i < 4; i++) await scheduler.fire();
    assert.equal(canRoot(), true);
    replaceAtomically(policyFile, "");
    for (let i = 0; i < 4; i++) await scheduler.fire();
    assert.equal(canRoot(), false);
    assert.deepEqual(reports.map(({ ok }) => ok), [false, false, true]);
  }));

Deno.test("watchAcl() cancels its timer when stopped", () =>
  withFiles(async (directory) => {
    const { scheduler, watch } = await watchedAcl(directory);
    await scheduler.fire();
    watch.stop();
    assert.equal(scheduler.pendingCount, 0);
  }));

function serverFiles(directory: string) {
  return {
    certFile: join(directory, "server.pem"),
    keyFile: join(directory, "server-key.pem"),
    caFile: join(directory, "ca.pem"),
  };
}

Deno.test("watchCertificate() waits until the certificate and the key match", () =>
  withFiles(async (directory) => {
    const other = Deno.makeTempDirSync();
    initSecurityFiles({ directory: other });
    const scheduler = new ManualScheduler();
    const changes: string[] = [];
    const broken: string[] = [];
    watchCertificate({
      files: serverFiles(directory),
      use: "server",
      clock: { wallMs: Date.now },
      scheduler,
      onChange: ({ cert }) => changes.push(cert),
      onError: (error) => broken.push(error.message),
    });
    const copy = (name: string) =>
      replaceAtomically(
        join(directory, name),
        Deno.readTextFileSync(join(other, name)),
      );
    copy("server.pem");
    for (let i = 0; i < 3; i++) await scheduler.fire();
    assert.deepEqual(changes, []);
    assert.equal(broken.length, 1);
    assert.match(broken[0] ?? "", /server-key\.pem is not the key of/);
    copy("server-key.pem");
    copy("ca.pem");
    for (let i = 0; i < 3; i++) await scheduler.fire();
    assert.deepEqual(changes, [
      Deno.readTextFileSync(join(other, "server.pem")),
    ]);
    Deno.removeSync(other, { recursive: true });
  }));

Deno.test("readCertificateFiles() returns PEM text and the expiry time", () =>
  withFiles((directory) => {
    const material = readCertificateFiles(serverFiles(directory));
    assert.match(material.cert, /BEGIN CERTIFICATE/);
    assert.match(material.key, /BEGIN PRIVATE KEY/);
    assert.ok(material.notAfterMs > Date.now());
  }));

Deno.test("readCertificateFiles() names a missing, malformed or mismatched file", () =>
  withFiles((directory) => {
    const files = serverFiles(directory);
    const rows: [string, Partial<typeof files>, string, RegExp][] = [
      [
        "missing",
        { certFile: join(directory, "x.pem") },
        "not_found",
        /x\.pem/,
      ],
      [
        "damaged",
        { caFile: join(directory, "policy.csv") },
        "invalid_argument",
        /policy\.csv/,
      ],
      [
        "mismatched key",
        { keyFile: join(directory, "peer-key.pem") },
        "invalid_argument",
        /peer-key/,
      ],
    ];
    for (const [name, change, code, message] of rows) {
      assert.throws(
        () => readCertificateFiles({ ...files, ...change }),
        (error) =>
          isProglogError(error) && error.code === code &&
          message.test(error.message),
        name,
      );
    }
  }));

const DAY_MS = 86_400_000;

for (
  const [name, file, use, days, reason] of [
    ["accepts a server certificate", "server", "server", 0, undefined],
    ["accepts a peer certificate", "peer", "peer", 0, undefined],
    ["accepts a client certificate", "root-client", "client", 0, undefined],
    [
      "rejects an expired server certificate",
      "server",
      "server",
      400,
      /expired on \d{4}-/,
    ],
    [
      "rejects a certificate that is not valid yet",
      "peer",
      "peer",
      -1,
      /not valid before \d{4}-/,
    ],
    [
      "rejects an expired client certificate",
      "root-client",
      "client",
      400,
      /expired on/,
    ],
    [
      "rejects a client certificate for a peer",
      "root-client",
      "peer",
      0,
      /no URI proglog:\/\/peer/,
    ],
    [
      "rejects a server certificate for a peer",
      "server",
      "peer",
      0,
      /other agents reject it/,
    ],
  ] as const
) {
  Deno.test(`readOwnCertificate() ${name}`, () =>
    withFiles((directory) => {
      const files = {
        certFile: join(directory, `${file}.pem`),
        keyFile: join(directory, `${file}-key.pem`),
        caFile: join(directory, "ca.pem"),
      };
      const nowMs = Date.now() + days * DAY_MS;
      const read = () => readOwnCertificate(files, { use, nowMs });
      if (reason === undefined) read();
      else assert.throws(read, reason);
      return Promise.resolve();
    }));
}
