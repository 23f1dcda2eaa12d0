/** Tests that a mistaken or repeated command loses nothing, and says what is the case. */
import assert from "node:assert/strict";
import { withSecureCluster } from "../support/secure_cluster.ts";

const FAILS = { code: 1 };
const USAGE = { code: 2 };

Deno.test("proglog handles mistaken and repeated commands", (t) =>
  withSecureCluster(async ({ root, run, expect, directory }) => {
    await t.step("a rewind needs consent only for a queue", async () => {
      await root.topics.create("t");
      await root.produce(["a", "b"], { log: "t" });
      await root.cursors.put({ log: "t", cursor: "c", offset: 2 });
      await root.queues.put({ log: "t", queue: "q" });
      await expect("groups reset q --to latest --yes", /^moved/);
      await expect("groups reset q --to earliest", /needs --yes/, FAILS);
      await expect("groups reset q --to earliest --yes", /^moved/);
      await expect("groups reset c --to earliest", /^moved/);
    });

    await t.step("a name with one reader is not called ambiguous", async () => {
      await expect("queues set mail", /set queue mail/);
      await expect(
        "groups delete mail --yes",
        /no group "mail".*--kind queue --topic mail/,
        FAILS,
      );
    });

    await t.step("a guessed variable does not select root", async () => {
      for (const name of ["PROGLOG_TOKEN", "PROGLOG_USER"]) {
        await expect("topics", /no effect.*PROGLOG_AUTH_TOKEN/, {
          ...USAGE,
          env: { [name]: "report" },
        });
      }
    });

    await t.step(
      "an unknown option gets advice, without its value",
      async () => {
        for (
          const [line, advice] of [
            [
              "topics --token=SECRET",
              /^(?!.*SECRET).*--token-file.*_AUTH_TOKEN/,
            ],
            ["topics -xSECRET", /^(?!.*SECRET).*'-x'/],
            ["topics set t --partitions 4", /`proglog topics grow`/],
            ["topics set t --retention 1d", /--retention-age/],
            ["topics trim t --older-than 1d", /options are: .*--before/],
            ["queues set t --attempts 3", /Did you mean --max-attempts\?/],
            ["queues set t --attempts-max 3", /Did you mean --max-attempts\?/],
          ]
        ) await expect(line, advice, USAGE);
      },
    );

    await t.step("a repeated creation keeps the token file", async () => {
      const path = `${directory}/shop.token`;
      const line =
        `users create shop --if-not-exists --token-out ${path} --grant consume:t`;
      await expect(`${line} --dry-run`, /would add/);
      assert.throws(() => Deno.statSync(path), Deno.errors.NotFound);
      assert.doesNotMatch(await expect(line, /wrote the token/), /proglog_/);
      assert.equal(Deno.statSync(path).mode & 0o777, 0o600);
      const { err } = await run(`${line} --grant produce:t`);
      assert.match(err, /not added: .*produce/);
      assert.doesNotMatch(err, /consume/);
      const consume = `consume -t t --token-file ${path}`;
      await expect(consume, /^a/);
      const first = Deno.readTextFileSync(path);
      await expect(`users token create shop --token-out ${path}`, /wrote/);
      assert.notEqual(Deno.readTextFileSync(path), first);
      await expect(consume, /^a/);
    });

    await t.step("only --force disables an unknown name", async () => {
      await expect("users disable shopp --yes", /add --force/, FAILS);
      await expect("users disable shopp --yes --force", /disabled/);
      await expect("users disable app --yes", /disabled/);
    });

    await t.step("--if-exists makes a deletion repeatable", async () => {
      await expect("queues set x", /created topic x/);
      assert.doesNotMatch((await run("queues set x")).err, /created/);
      const line = "topics delete x y --yes";
      await expect(line, /^(?!.*create it).*--if-exists/s, FAILS);
      await expect(`${line} --if-exists`, /^deleted topic "?x/);
      await expect(`${line} --if-exists`, /topic x does not exist/);
      await expect("users delete shop --yes --if-exists", /removed/);
      await expect("users delete shop --yes --if-exists", /shop/);
      await expect("users delete nobody --if-exists", /does not exist/);
    });
  }, { "policy.csv": "\np, app, other, consume\n" }));
