// Tests of `proglog consume` with a list of topics or a prefix.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { TestCluster } from "../../support/cluster.ts";
import { proglog } from "../../support/proglog.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("consume reads several topics", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  const run = (words: string) => cluster.run(["consume", ...words.split(" ")]);
  const output = async (words: string): Promise<string> => {
    const { code, out, err } = await run(words);
    assert.equal(code, 0, err);
    return out;
  };
  await client.topics.create("orders-eu", { partitionCount: 2 });
  await client.topics.create("orders-us");
  await client.topics.create("refunds");
  const logs = [
    "orders-us",
    "orders-eu/1",
    "refunds",
    "orders-eu",
    "orders-us",
  ];
  for (const [n, log] of logs.entries()) {
    await client.produce({ key: `k${n % 2}`, value: `${n}` }, { log });
    // Each record needs its own append time.
    await sleep(3);
  }

  await t.step("once each, in the order of append times", async () => {
    assert.equal(await output("-t orders-* --raw"), "0134");
    assert.equal(await output("-t refunds,orders-*,orders-us --raw"), "01234");
  });

  await t.step("with limits and filters", async () => {
    assert.equal(await output("-t * --raw -n 3"), "012");
    assert.equal(await output("-t * --raw -k k1"), "13");
    assert.equal(await output("-t orders-* --raw -o -1"), "34");
    const timeMs = Number(await output("-t refunds --format %T"));
    const time = new Date(timeMs).toISOString();
    assert.equal(await output(`-t * --raw --since ${time}`), "234");
    assert.equal(await output(`-t * --raw --until ${time}`), "012");
    const followed = await output(`-t * --raw --until ${time} --follow`);
    assert.deepEqual([...followed].sort(), ["0", "1", "2"]);
  });

  await t.step("and names the topic", async () => {
    assert.equal(
      await output("-t orders-* -n 2 --format %n:%p;"),
      "orders-us:0;orders-eu:1;",
    );
    assert.match(
      await output("-t orders-* --table"),
      /^TOPIC +PARTITION.*\norders-us +0 /,
    );
    const json = await output("-t orders-* -n 1 --json");
    assert.equal(JSON.parse(json).topic, "orders-us");
    assert.equal(
      JSON.parse(await output("-t refunds --json")).topic,
      undefined,
    );
    await cluster.run(["produce", "--json-input"], {}, json);
    assert.deepEqual(await cluster.values("default"), ["0"]);
  });

  await t.step("but a repeated --topic is refused", async () => {
    const { code, out, err } = await run("-t orders-us -t refunds");
    assert.deepEqual([code, out], [2, ""]);
    assert.match(err, /conflicts with --topic "refunds"/);
  });

  await t.step("or says why it cannot", async () => {
    const cases: [string, number, RegExp][] = [
      ["-t orders-* --cursor c", 2, /--cursor requires one topic/],
      ["-t a,b --group g", 2, /--group requires one topic/],
      ["-t a,b -p 0", 2, /--partition requires one topic/],
      ["-t *-eu", 2, /invalid topic "\*-eu"/],
      ["-t refunds,", 2, /invalid topic ""/],
      ["-t refunds,missing", 1, /"missing"/],
      ["-t none-*", 1, /No topic matches "none-\*"/],
      ["-t refunds,none-*", 0, /no topic matches "none-\*"/],
    ];
    for (const [words, code, message] of cases) {
      const result = await run(words);
      assert.equal(result.code, code, words);
      assert.match(result.err, message);
    }
  });

  await t.step("and follows those that are created later", async () => {
    const firstOutput = Promise.withResolvers<void>();
    const words = "consume -t orders-* -o -1 --follow -n 5 --raw --insecure";
    const following = proglog(
      [...words.split(" "), "--addr", cluster.address],
      {
        env: { PROGLOG_CONFIG_DIR: cluster.directory },
        onOutput: (_, bytes) => bytes.includes(0x34) && firstOutput.resolve(),
      },
    );
    await firstOutput.promise;
    await client.topics.delete("orders-us");
    await cluster.create("orders-us", "a");
    await cluster.create("orders-asia", "b", "c");
    const { code, out, err } = await following;
    assert.equal(code, 0, err);
    assert.equal([...out].sort().join(""), "34abc");
    assert.match(err, /skipping topic orders-us/);
  });
});

Deno.test("consume says that permissions filter a prefix, and names nothing hidden", () =>
  withSecureCluster(async ({ expect, run }) => {
    for (const topic of ["shop-a", "shop-b", "shop-secret"]) {
      await expect(`topics create ${topic}`, /created/);
      await expect(`produce -t ${topic} ${topic}`, /0/);
    }
    const token = await expect(
      "users create a --grant consume:shop-a --grant produce:shop-b",
      /add/,
    );
    const user = { env: { PROGLOG_AUTH_TOKEN: token.trim() } };
    const denied = await run("consume -t shop-a,shop-secret", user);
    assert.deepEqual([denied.code, denied.out], [1, ""]);
    assert.match(denied.err, /grant a consume:shop-secret/);
    const { code, out, err } = await run("consume -t shop-*", user);
    assert.deepEqual([code, out], [0, "shop-a\n"]);
    assert.match(err, /may be incomplete.*consume:shop-\*/);
    assert.match(err, /skipping topic shop-b/);
    assert.doesNotMatch(err, /secret/);
    const failing = { ...user, code: 1 };
    await expect(
      "consume -t shop-s*",
      /No topic that you are permitted to see/,
      failing,
    );
    await expect("consume -t shop-a,shop-b", /not permitted/, failing);
  }));
