/** Tests the warnings of `proglog access grant`. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("access grant warns if a denial overrides the grant", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("users create shop", /added/);
    await expect("access deny shop produce:pay* --yes", /added/);
    for (const flags of [" --dry-run", "", ""]) {
      await expect(
        `access grant shop produce:payments${flags}`,
        /produce:payments .*denied to shop.*"deny shop produce:pay\*"/,
      );
    }
    for (const permission of ["produce:orders", "consume:pay*"]) {
      const { code, err } = await run(`access grant shop ${permission}`);
      assert.deepEqual([code, err], [0, ""]);
    }
  }));

Deno.test("access revoke names a denial that it leaves in place", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("users create shop --grant produce:pay", /added/);
    await expect("access deny shop produce:pay --yes", /added/);
    const revoke = "access revoke shop produce:pay --yes";
    const note = /"deny shop produce:pay" stays.* --denial/;
    await expect(revoke, note);
    await expect(revoke, note, { code: 1 });
    assert.doesNotMatch((await run(`${revoke} --denial`)).err, note);
    assert.doesNotMatch((await run(revoke)).err, note);
  }));
