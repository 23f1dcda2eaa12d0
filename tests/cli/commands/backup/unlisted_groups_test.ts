/** Tests the restore of a topic by a user who has no grant on its groups. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("restore --topic names the groups whose offsets it may not store", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("topics create team-a", /team-a/);
    await expect("produce --topic team-a x y", /0/);
    await expect("groups reset billing --topic team-a --to 1 --yes", /billing/);
    assert.equal((await run("backup take $D/f")).code, 0);
    const token = await expect("users create team --grant all:team-*", /added/);
    const env = { PROGLOG_AUTH_TOKEN: token.trim() };
    const limited = await run("backup restore $D/f --topic team-a=team-b", {
      env,
    });
    assert.match(limited.err, /resume at their positions.*"billing"/);
    const full = await run("backup restore $D/f --topic team-a=team-c");
    assert.doesNotMatch(full.err, /resume at their positions/);
  }));

Deno.test("a group lists and deletes the positions that a restore could not store as offsets", () =>
  withSecureCluster(async ({ expect, run }) => {
    await expect("topics create team-a", /team-a/);
    await expect("produce --topic team-a x y z", /0/);
    await expect("consume --topic team-a --group billing -n 1", /x/);
    assert.equal((await run("backup take $D/f")).code, 0);
    const token = await expect("users create team --grant all:team-*", /added/);
    const env = { PROGLOG_AUTH_TOKEN: token.trim() };
    assert.equal((await run("topics delete team-a --yes")).code, 0);
    const restore = await run("backup restore $D/f --topic team-a", { env });
    assert.equal(restore.code, 0, restore.err);

    await expect("groups", /billing .*team-a/);
    await expect("groups describe billing", /lag +2 records/);
    await expect("groups delete billing --yes", /deleted 1 group/);
    await expect("consume --topic team-a --group billing -n 1", /^x/);
  }));

Deno.test("the deletion of a group keeps a position in a topic that the caller may not consume", () =>
  withSecureCluster(async ({ expect, run }) => {
    for (const topic of ["team-a", "other"]) {
      await expect(`topics create ${topic}`, /created/);
      await expect(`produce --topic ${topic} x y z`, /0/);
    }
    const createUser = async (line: string) => ({
      PROGLOG_AUTH_TOKEN: (await expect(`users create ${line}`, /added/))
        .trim(),
    });
    const team = await createUser("team --grant all:team-*");
    const reader = await createUser(
      "reader --grant all:other --grant all:group:billing",
    );
    await expect("consume --topic team-a --group billing -n 1", /x/);
    assert.equal((await run("backup take $D/f")).code, 0);
    await run("backup restore $D/f --topic team-a=team-b", { env: team });
    const deletion = await run("groups delete billing --yes", { env: reader });
    assert.equal(deletion.code, 0, deletion.err);
    await expect("consume --topic team-b --group billing -n 1", /^y/);
  }));

Deno.test("restore --topic stores the offsets of a group that holds back retention", () =>
  withSecureCluster(async ({ expect, run, root }) => {
    await expect("topics create pay", /created/);
    await expect("produce --topic pay x y z", /0/);
    await expect("consume --topic pay --group billing -n 1", /x/);
    const hold = { cursor: "kafka/billing", holdBytesMax: 1_000 };
    await root.cursors.put({ ...hold, log: "pay" });
    await expect("backup take $D/f", /records/);
    await expect("groups delete billing --yes", /deleted 1 group/);
    const { err } = await run("backup restore $D/f --topic pay=copy");
    assert.doesNotMatch(err, /needs a grant/);
    await expect("groups describe billing", /lag +2 records/);
    const cursor = await root.cursors.get({ log: "copy", cursor: hold.cursor });
    assert.deepEqual([cursor.nextOffset, cursor.holdBytesMax], [1, 1_000]);
  }));
