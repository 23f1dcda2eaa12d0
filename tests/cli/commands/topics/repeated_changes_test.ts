/** Tests that a repeated command does not claim an effect that it did not have. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../../support/secure_cluster.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("topics trim says that it deleted records only if it did", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create t", /created/);
    await expect("produce -t t a b", /1/);
    for (const before of ["1", "latest"]) {
      const trim = `topics trim t --before ${before} --yes`;
      await expect(trim, /^deleted the records of topic t/);
      await expect(trim, /^deleted no records of topic t/);
      await expect(`${trim} --dry-run`, /^would delete no records of topic t/);
      await expect(`${trim} --json`, /"change": ?"delete the records of/);
    }
  }));

Deno.test("groups reset says that it moved a cursor or a queue only if it did", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create t", /created/);
    await expect("queues set t", /t/);
    await expect("produce -t t a b", /1/);
    await expect("consume -t t --cursor c -n 1", /a/);
    for (const [kind, name] of [["cursor", "c"], ["queue", "t"]]) {
      const reset = `groups reset ${name} --kind ${kind} --to latest --yes`;
      await expect(reset, /^moved /);
      await expect(reset, /^did not need to move /);
      await expect(`${reset} --dry-run`, /^would not need to move /);
    }
  }));

Deno.test("doctor history omits a pause or a resumption that changed no queue", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    await expect("queues resume mail", /is not paused/);
    await expect("queues pause mail", /^paused/);
    await expect("queues pause mail", /already paused/);
    const history = await expect("doctor history", /because root/);
    assert.deepEqual(history.match(/queue mail was \w+/g), [
      "queue mail was paused",
    ]);
  }));

Deno.test("topics set says that it changed a topic only if it did", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create t -p 2", /created/);
    for (
      const options of [
        "--retention-age 1d",
        "--label team=shop",
        "--retention-age 1d --label team=web",
        "--retention-age 2d --label team=web",
        "--config max.message.bytes=2000000",
        "--unset max.message.bytes",
        "--partition 1 --retention-age 3d",
        // Only partition 1 differs.
        "--retention-age 2d",
        "--compact",
      ]
    ) {
      const set = `topics set t ${options}`;
      await expect(set, /^changed the /m);
      await expect(set, /^did not need to change the /m);
      await expect(`${set} --dry-run`, /^would not need to change the /);
      const json = await expect(`${set} --json`, /"change": ?"change the /);
      assert.doesNotMatch(json, /unchanged/i);
    }
  }));

Deno.test("groups set says that it changed a group only if it did", () =>
  withSecureCluster(async ({ expect }) => {
    for (const value of ["earliest", ""]) {
      const set = `groups set g share.auto.offset.reset=${value}`;
      await expect(set, /^changed group "g"/);
      await expect(set, /^did not need to change group "g"/);
      await expect(`${set} --dry-run`, /^would not need to change group "g"/);
    }
  }));

Deno.test("doctor history says that a reader was reset only if it moved", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create t", /created/);
    await expect("produce -t t a b", /1/);
    await expect("consume -t t --cursor c -n 1", /a/);
    for (const reader of ["g -t t", "c --kind cursor"]) {
      await expect(`groups reset ${reader} --to latest --yes`, /./);
      await expect(`groups reset ${reader} --to latest`, /./);
    }
    const history = await expect("doctor history", /because root/);
    assertText(
      "resets that did and did not move a reader",
      history.match(/.*(was reset|did not move).*/g).map(
        (line) => /(group g|cursor or|a reset).*/.exec(line)[0],
      ).sort(),
    );
  }));
