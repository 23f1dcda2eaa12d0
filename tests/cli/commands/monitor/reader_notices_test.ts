/** Tests the notices of `proglog doctor` about readers whose position is outside a partition. */
import assert from "node:assert/strict";
import { waitFor } from "../../../combinations/support/wait.ts";
import { GroupClient } from "../../../net/gateway/kafka/support/group_client.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TestCluster } from "../../support/cluster.ts";
import { replace } from "../../support/proglog.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

/** Runs `doctor`, checks that it succeeds, and returns its output on one line. */
async function runDoctor(cluster: TestCluster): Promise<string> {
  const { code, out } = await cluster.run(["doctor"]);
  assert.equal(code, 0, out);
  return out.replace(/\s+/g, " ");
}

/** Runs a command that must succeed. */
async function run(cluster: TestCluster, line: string): Promise<void> {
  const { code, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
}

Deno.test("doctor reports the groups and cursors that a trim has overtaken", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a", "b", "c");
  await run(cluster, "groups reset idle -t pay --to 0 --yes");
  await run(cluster, "groups reset current -t pay --to 3 --yes");
  await run(cluster, "consume -t pay --cursor slow -n 1");
  await run(cluster, "queues set pay");
  assert.doesNotMatch(await runDoctor(cluster), /committed/);

  await run(cluster, "topics trim pay --before latest --yes");
  const out = await runDoctor(cluster);
  assert.match(out, /-- group "idle": .* 3 records of topic pay /);
  assert.match(out, /-- cursor "slow": .* 2 records of topic pay /);
  assert.equal(out.match(/had not committed/g)?.length, 2);

  await run(cluster, "groups reset idle --to earliest --yes");
  await run(cluster, "groups reset slow --kind cursor --to earliest --yes");
  assert.doesNotMatch(await runDoctor(cluster), /committed/);
});

Deno.test("doctor names the readers that have lost the most, and counts the others", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", ..."abcdefgh");
  for (let n = 0; n < 7; n++) {
    const position = { topics: ["pay"], offset: 7 - n };
    await cluster.client.groups.reset(`g${n}`, position);
  }
  await run(cluster, "topics trim pay --before latest --yes");
  const out = await runDoctor(cluster);
  assert.deepEqual(out.match(/(?<=group ")g\d/g), [
    "g6",
    "g5",
    "g4",
    "g3",
    "g2",
  ]);
  assert.match(out, /2 more notices/);
});

Deno.test("doctor reports a group whose commit is beyond the end of a partition", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  await cluster.create("pay", "a", "b", "c");
  const group = new GroupClient(kafka, "g");
  assert.equal(await group.commit("pay", 3), 0);
  assert.doesNotMatch(await runDoctor(cluster), /beyond the end/);
  assert.equal(await group.commit("pay", 8), 0);
  assert.match(
    await runDoctor(cluster),
    /-- group "g": .*offset 8 .*beyond .*partition 0 of topic pay\D+3/,
  );
});

Deno.test("doctor reports a group that waits for a member to join again", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using first = await KafkaClient.connect(cluster.kafkaPort);
  await using second = await KafkaClient.connect(cluster.kafkaPort);
  await cluster.create("pay", "a");
  const group = new GroupClient(first, "g");
  const silent = await group.join("pay");
  assert.doesNotMatch(await runDoctor(cluster), /rebalancing/);
  const joining = new GroupClient(second, "g").join("pay");
  await waitFor(
    () => "the rebalance",
    async () => (await cluster.client.groups.describe("g")).state !== "Stable",
  );
  assert.match(await runDoctor(cluster), /-- group "g" is rebalancing/);
  await group.leave(silent);
  await joining;
});

Deno.test("doctor causes no denial for a user who may not see the readers", () =>
  withSecureCluster(async ({ expect, run, root }) => {
    await expect("topics create pay --partitions 2", /pay/);
    await expect("produce -t pay -p 1 a b", /1/);
    await root.groups.reset("idle", { topics: ["pay"], offset: 0 });
    await expect("consume -t pay --cursor slow -n 1", /a/);
    await expect("topics trim pay --before latest --yes", /./);
    await expect("doctor", /group "idle".*cursor "slow"/s);
    const token = await expect(
      "users create monitor --grant describe:cluster",
      /add/,
    );
    const user = { env: { PROGLOG_AUTH_TOKEN: token.trim() } };
    const out = await expect("doctor", /^no problems found/, user);
    assert.doesNotMatch(out, /idle|slow/);
    const history = await run("doctor history --events");
    assert.doesNotMatch(history.out, /denied a call/);
  }));

Deno.test("doctor reports a reader whose unread records retention will soon delete", async () => {
  await using cluster = await TestCluster.start();
  for (const [topic, limit] of [["pay", "20m"], ["mail", "2h"]]) {
    await cluster.create(topic, "a", "b");
    await run(cluster, `topics set ${topic} --retention-age ${limit} --yes`);
    await run(cluster, `groups reset g-${topic} -t ${topic} --to 0 --yes`);
  }
  assert.doesNotMatch(await runDoctor(cluster), /will delete/);

  const { now } = Date;
  await cluster.stop();
  using cleanup = new DisposableStack();
  cleanup.defer(replace(Date, "now", () => now() + 10 * 60_000));
  await cluster.resume();
  const out = await runDoctor(cluster);
  assert.match(
    out,
    /-- group "g-pay": .*will delete .*topic pay .* (9|10) min/,
  );
  assert.doesNotMatch(out, /g-mail/);
});
