/** Tests the restore of a schedule whose author has lost its access. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("restore --topic omits a schedule whose author may no longer write", () =>
  withSecureCluster(async ({ expect, run, directory }) => {
    await expect("topics create mail", /created/);
    const token = await expect("users create u --grant produce:mail", /token/);
    Deno.writeTextFileSync(`${directory}/u.token`, token);
    await expect(
      "queues schedule mail spam x --every 1h --token-file $D/u.token",
      /set/,
    );
    await expect("backup take $D/f", /records/);
    const restore = "backup restore $D/f --topic mail=copy --dry-run";
    assert.doesNotMatch((await run(restore)).err, /no longer/);
    await expect("users disable u --yes", /disabled/);
    await expect(restore, /"spam" is omitted/);
    await expect("backup restore $D/f --topic mail=copy", /"spam" is omitted/);
    await expect("queues schedule copy", /no schedules/);
  }));
