/** Tests `proglog copy --from kafka://`, with an agent as the source. */
import assert from "node:assert/strict";
import { initSecurityFiles } from "../../../../../net/auth/pki.ts";
import { GroupClient } from "../../../../net/gateway/kafka/support/group_client.ts";
import {
  agentOptions,
  tlsSecurity,
  withAgent,
} from "../../../../support/agent_in_process.ts";
import {
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../../support/kafka_client.ts";
import { TestCluster } from "../../../support/cluster.ts";
import { proglog } from "../../../support/proglog.ts";
import { openTranscript } from "../../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("copy from Kafka", async (t) => {
  await using source = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using target = await TestCluster.start();
  const url = `kafka://127.0.0.1:${source.kafkaPort}`;
  const copy = (path: string, ...args: string[]) =>
    target.run(["copy", "--from", url + path, ...args]);
  await source.create("orders", "a", "b", "c");
  await using kafka = await KafkaClient.connect(source.kafkaPort);
  const billing = new GroupClient(kafka, "billing");
  const member = await billing.join("orders");
  await billing.commit("orders", 2, member);
  await billing.leave(member);

  await t.step("rejects options and addresses that do not apply", async () => {
    const native = ["--from", "a", "--to", "b"];
    for (
      const [args, message] of [
        [["--from", "a"], /required option '--to <target>'/],
        [[...native, "--dry-run"], /--dry-run needs --from kafka:/],
        [[...native, "--include", "acls"], /--include needs --from kafka:/],
        [[...native, "--kafka-config", "x"], /--kafka-config needs/],
        [["--from", url, "--offset", "latest"], /--offset cannot be used/],
        [["--topic", url], /--topic cannot be used/],
        [["--from", url, "--include", "users"], /expected acls, quotas/],
        [[...native, "--exclude", "a"], /--exclude needs --from kafka:/],
        [["--from", url, "--to", "orders"], /not a context or HOST:PORT/],
        [["--from", "kafka://host"], /host:port/i],
      ]
    ) {
      const { code, err } = await target.run(["copy", ...args]);
      assert.match(err, message);
      assert.equal(code, 2, err);
    }
    const bare = await target.run([
      "copy",
      "--from",
      `127.0.0.1:${source.kafkaPort}/x`,
      "--to",
      "x",
      "--timeout",
      "1s",
    ]);
    assert.match(bare.err, /use --from kafka:/);
    const missing = await copy("", "--kafka-config", "missing");
    assert.match(
      missing.err,
      /file missing: .*not exist\.\n$/,
    );
    assert.match((await copy("/order")).err, /shows no topic "order"/);
    assert.match((await copy("/orders,x")).err, /shows no topic "x"/);
    await source.create("__transaction_state");
    assert.match((await copy("/__tr*")).err, /only Kafka's internal topics/);
    await source.client.topics.delete("__transaction_state");
    assert.match(
      (await copy("", "--exclude", "*")).err,
      /no topic "\*" .* excluded/,
    );
    const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const closed = `kafka://127.0.0.1:${listener.addr.port}`;
    listener.close();
    const refused = await target.run(["copy", "--from", closed]);
    assert.match(refused.err, /refused.*Check the brokers/);
    const self = await copy("", "--to", source.address);
    assert.match(self.err, /the source is the target/);
  });

  await t.step("changes nothing in a dry run", async () => {
    const { code, out } = await copy("/orders", "--dry-run");
    assert.match(
      out,
      /^TOPIC .*\norders +1 +3 .*B\nSpace on each node, estimated .*: .*B needed, .*B free\nGroups .*: billing\nNote: source: It is proglog.*\nNothing was changed\n$/,
    );
    assert.equal(code, 0);
    await assert.rejects(target.client.topics.describe("orders"));
  });

  await t.step("selects a list of topics", async () => {
    const { out } = await copy("/def*,orders", "--dry-run");
    assert.match(out, /^orders .*\ndefault /m);
  });

  await t.step("copies all topics, and ends with the verdict", async () => {
    const { code, out, err } = await copy("", "--exclude", "default,def*");
    assert.deepEqual([code, err], [0, ""]);
    assertText(
      "the verdict of a complete copy",
      out.replace(/(It is proglog).*/, "$1").split("\n"),
    );
    assert.deepEqual(await target.values("orders"), ["a", "b", "c"]);
    const { labels } = await target.client.logs.describe("orders");
    assert.deepEqual(Object.keys(labels), ["copy.kafka"]);
    // A dry run stores no offset, so only a real run lets a group move.
    const plan = await copy("/orders", "--dry-run");
    assert.match(plan.out, /^Groups that a real run would let move/m);
  });

  await t.step(
    "continues in a cluster that was restored from a backup",
    async () => {
      await using restored = await TestCluster.start();
      const file = `${target.directory}/backup`;
      assert.equal((await target.run(["backup", "take", file])).code, 0);
      assert.equal((await restored.run(["backup", "restore", file])).code, 0);
      await source.client.produce(["d"], { log: "orders" });
      await new GroupClient(kafka, "billing").commit("orders", 4);
      const { code, out } = await restored.run(["copy", "--from", url]);
      assert.match(out, /^Groups that can move now: billing$/m);
      assert.equal(code, 0);
      assert.deepEqual(await restored.values("orders"), ["a", "b", "c", "d"]);
    },
  );

  await t.step("names each missing grant, and needs no others", async () => {
    const directory = `${target.directory}/secured`;
    Deno.mkdirSync(directory);
    initSecurityFiles({ directory });
    const options = agentOptions(directory, tlsSecurity(directory));
    await withAgent(options, async ({ agent }) => {
      const env = {
        PROGLOG_CONFIG_DIR: directory,
        PROGLOG_ADDR: `127.0.0.1:${agent.rpcPort}`,
      };
      const run = (line: string) => proglog(line.split(" "), { env });
      const user = await run("users create mover --grant describe:orders");
      Deno.writeTextFileSync(`${directory}/token`, user.out);
      const line = `copy --from ${url}/orders --token-file ${directory}/token`;
      for (const action of ["create", "admin", "produce", "consume"]) {
        const remedy =
          `access grant --addr ${env.PROGLOG_ADDR} mover ${action}:orders`;
        for (const flag of [" --dry-run", ""]) {
          const { code, out, err } = await run(line + flag);
          assert.ok(out.includes(remedy), out + err);
          if (flag === "") assert.match(out, /needs .*,consume:orders/);
          assert.equal(code, 1);
        }
        await run(remedy);
      }
      const { code, out } = await run(line);
      assert.equal(code, 0, out);
    });
  });

  await t.step("names the target in the commands of a remedy", async () => {
    await using other = await TestCluster.start();
    await source.create("twin", "theirs");
    await target.create("twin", "healthy");
    const file = `${target.directory}/my contexts.yaml`;
    Deno.writeTextFileSync(
      file,
      `contexts:\n  other:\n    addr: ${other.address}\n    insecure: true\n`,
    );
    for (
      const [args, env] of [
        [["--to", other.address]],
        [["--addr", other.address]],
        [["--to", "other", "--config-file", file]],
        [[], { PROGLOG_ADDR: other.address }],
      ]
    ) {
      await other.create("twin", "ours");
      const line = ["copy", "--from", `${url}/twin`, ...args];
      const { out } = await target.run(line, env);
      const [, deletion] = /Run `proglog (topics delete .*?)`/.exec(out);
      const words = deletion.match(/'.*?'|\S+/g)
        .map((word) => word.replaceAll("'", ""));
      assert.equal((await target.run([...words, "--yes"])).code, 0, deletion);
      assert.deepEqual(await target.values("twin"), ["healthy"], deletion);
      await assert.rejects(other.client.topics.describe("twin"));
      for (const [command] of out.matchAll(/`proglog (?!backup).*?`/g)) {
        assert.ok(command.includes(`--addr ${other.address}`), command);
      }
    }
    await source.client.topics.delete("twin");
  });

  await t.step("ends although a producer keeps writing", async () => {
    await source.create("busy", "0");
    let isDone = false;
    const producing = (async () => {
      while (!isDone) await source.client.produce(["x"], { log: "busy" });
    })();
    const { code, out } = await copy("/busy", "--json");
    isDone = true;
    await producing;
    const { can_switch, pending_topics, problems } = JSON.parse(out);
    assert.deepEqual(
      [code, can_switch, pending_topics, problems.map(({ kind }) => kind)],
      [3, false, ["busy"], ["source"]],
    );
  });

  await t.step("summarizes many problems, and copies the rest", async () => {
    for (let n = 10; n < 25; n++) {
      await source.create(`t${n}`, "theirs");
      if (n > 10) await target.create(`t${n}`, "ours");
    }
    const { code, out } = await copy("/t*");
    assert.match(
      out,
      /^Verified 1 record.*\nProblem: each topic of t11, t12, t13 and 11 more: .*:\n( {2}- .*\n)+Note: .*\nProducers cannot switch.*\n$/,
    );
    assert.equal(code, 1);
    assert.deepEqual(await target.values("t10"), ["theirs"]);
  });
});
