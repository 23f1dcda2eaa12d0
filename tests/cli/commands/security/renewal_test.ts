/** Tests that new keys keep the registrations and revocations of the old ones. */
import assert from "node:assert/strict";
import { createCertificate } from "../../../../certs/x509.ts";
import { until } from "../../../e2e/support/process.ts";
import {
  type SecureCluster,
  withSecureCluster,
} from "../../support/secure_cluster.ts";

/** Makes root a recreated user, and revokes the certificate of nobody by its key ID. */
async function prepare({ expect }: SecureCluster): Promise<void> {
  await expect("users create root --credential none", /added/);
  await expect("users delete root --force --yes", /removed/);
  await expect("access recover", /root-client.pem/);
  await expect(
    "users create nobody --certificate $D/nobody-client.pem",
    /added/,
  );
  const [keyId] = /[0-9a-f]{64}/.exec(
    await expect("users show nobody", /certificate/),
  );
  await expect(`users cert revoke nobody --key-id ${keyId} --yes`, /removed/);
}

async function checkAccess({ expect }: SecureCluster): Promise<void> {
  await expect("users list", /root +enabled/);
  await expect("cluster servers --as nobody", /revoked/, { code: 1 });
}

Deno.test("certs renew keeps a recovered root and a revocation, or warns", () =>
  withSecureCluster(async (cluster) => {
    const { expect, run } = cluster;
    await prepare(cluster);
    const { err } = await run("certs renew");
    await checkAccess(cluster);
    assert.match(err, /nobody-client.pem is revoked/);
    assert.doesNotMatch(err, /warning/);
    await expect(
      "certs renew --validity-days 3651",
      /the CA expires .*rotate-ca/,
    );
    await expect("certs renew", /cannot check .*access recover/, {
      env: { PROGLOG_AS: "nobody" },
    });
  }));

Deno.test("certs rotate-ca keeps a recovered root and a revocation", () =>
  withSecureCluster(async (cluster) => {
    await prepare(cluster);
    for (const step of [1, 2, 3]) {
      await checkAccess(cluster);
      // A step fails until the agent has reloaded the files of the previous one.
      await until(
        `step ${step}`,
        async () =>
          (await cluster.run("certs rotate-ca")).out.startsWith(`Step ${step}`),
      );
    }
    await cluster.expect("users list", /root +enabled/);
  }));

Deno.test("certs rotate-ca warns that it replaces a CA that proglog did not create", async () => {
  const { certificatePem } = createCertificate({
    ...{ commonName: "Company CA", use: { kind: "ca" }, hosts: [], uris: [] },
    notBeforeMs: Date.now() - 1_000,
    notAfterMs: Date.now() + 86_400_000,
  });
  await withSecureCluster(async ({ run }) => {
    const { out, err } = await run("certs rotate-ca");
    assert.match(out, /^Step 1/);
    assert.match(
      err,
      /^proglog: warning: .* replaces your own CA ".*Company CA"[^\n]*\n$/,
    );
  }, { "ca.pem": certificatePem });
});

Deno.test("certs rotate-ca warns that a machine without the CA's key starts its own rotation", () =>
  withSecureCluster(async ({ directory, expect }) => {
    Deno.removeSync(`${directory}/ca-key.pem`);
    await expect("certs rotate-ca", /^Step 1[^]*warning: .* no ca-key\.pem/);
  }));
