/** Tests that `proglog doctor history` lists the requests that delete records. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("doctor history names the user who trimmed a topic or a partition", () =>
  withSecureCluster(async ({ expect }) => {
    for (const topic of ["all", "one", "kept"]) {
      await expect(`topics create ${topic} -p 2`, /created/);
    }
    await expect("topics trim all --before latest --yes", /all/);
    await expect("topics trim all --before 1h --yes", /all/);
    await expect("topics trim one --partition 1 --before 0 --yes", /one/);
    await expect("topics trim kept --before latest --dry-run", /kept/);
    const history = await expect(
      "doctor history",
      /a trim ran on topic all\n +because root .*, the last of 2 such requests/,
    );
    assert.match(
      history,
      /a trim ran on partition 1 of topic one\n +because root/,
    );
    assert.doesNotMatch(history, /kept|was trimmed/);
  }));

Deno.test("doctor history lists the changes that withdraw access", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("access grant shop consume:orders", /added/);
    await expect("access revoke shop consume:orders --yes", /removed/);
    await expect("access deny shop produce:orders --yes", /added/);
    const history = await expect(
      "doctor history",
      /withdrawn \(removed allow shop consume:orders\)\n +because root/,
    );
    assert.match(history, /withdrawn \(created deny shop produce:orders\)/);
    assert.doesNotMatch(history, /created allow/);
  }));

Deno.test("doctor history lists a disabled user, and no change that widens access", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("users create shop", /added/);
    await expect("users disable shop --yes", /disabled/);
    await expect("users disable ghost --yes", /disabled/);
    await expect("users enable shop", /changed/);
    await expect("access grants-only on --yes", /added/);
    await expect("access grants-only off --yes", /removed/);
    await expect("access quotas set shop logs=5", /added/);
    await expect("access quotas remove shop logs", /removed/);
    const history = await expect("doctor history", /withdrawn/);
    assert.deepEqual(history.match(/(?<=withdrawn \().*(?=\))/g), [
      "updated user shop disabled",
      "created user ghost disabled",
      "created setting grants-only",
    ]);
  }));
