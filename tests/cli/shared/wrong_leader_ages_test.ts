/** Tests the ages and job states that commands show while the leader's clock is wrong. */
import assert from "node:assert/strict";
import { boundAge } from "../../../cli/shared/skewed_ages.ts";
import { DAY_MS, HOUR_MS } from "../../../core/timing/time.ts";
import { until, Workspace } from "../../e2e/support/process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../support/kafka_client.ts";
import { TransactionalProducer } from "../../support/transactional_producer.ts";
import { TestCluster } from "../support/cluster.ts";

Deno.test("boundAge() returns a lower bound that holds whichever clock has dated the start", () => {
  const age = { ageMs: DAY_MS };
  assert.deepEqual(boundAge(age, 0), age);
  assert.equal(boundAge(age, HOUR_MS).ageMinMs, 23 * HOUR_MS);
  assert.equal(boundAge(age, 2 * DAY_MS).ageMinMs, 0);
  assert.equal(boundAge(age, -HOUR_MS).ageMinMs, DAY_MS);
  assert.deepEqual(boundAge({ ageMs: 0 }, HOUR_MS), { ageMs: 0 });
});

Deno.test("listings do not count the error of the leader's clock as age", () =>
  Workspace.use(async (workspace) => {
    // Only the leader and the commands run in this process.
    await using leader = await TestCluster.start({
      nodeName: "a",
      bootstrap: true,
      kafkaAddress: KAFKA_LOOPBACK,
      bindAddress: { host: "127.0.0.1", port: 0 },
    });
    const run = async (line: string) => {
      const result = await leader.run(line.split(" "));
      assert.equal(result.code, 0, result.err);
      return result;
    };
    const [{ address }] = await leader.client.members();
    for (const name of ["b", "c"]) {
      await workspace.agent({ name, args: ["--insecure", "--join", address] });
    }
    await until(
      "three voters",
      async () => /3 of 3/.test((await leader.run(["status"])).out),
    );
    await run("queues set mail");
    await run("produce -t mail --delay 1d later");
    await run("produce -t mail now");
    await run("topics create orders");
    await using kafka = await KafkaClient.connect(leader.kafkaPort);
    const producer = await TransactionalProducer.start(kafka, "import");
    await producer.send({ topic: "orders" }, ["first"]);

    const { now } = Date;
    using cleanup = new DisposableStack();
    cleanup.defer(() => Date.now = now);
    Date.now = () => now() + 3 * DAY_MS;
    const { transactions } = JSON.parse(
      (await run("cluster transactions --json")).out,
    );
    assert.ok(transactions[0].age_min_ms < HOUR_MS);
    assert.ok(transactions[0].age_ms < HOUR_MS);
    const listings = [
      "queues",
      "groups",
      "groups describe mail",
      "status",
      "topics describe mail --partition 0",
    ];
    for (const line of listings) {
      const { out } = await run(line);
      const rows = out.split("\n").filter((row) => /mail|^lag/.test(row));
      assert.doesNotMatch(rows.join("\n"), /\b3 d(?! ahead)/, line);
    }
    for (const line of ["topics list", "topics describe mail"]) {
      assert.match((await run(line)).err, /ages may be wrong, because a leads/);
    }
    assert.match(
      (await run("status")).out,
      /ages may be wrong, because a leads/,
    );
    const { out, err } = await run("queues --json");
    assert.ok(JSON.parse(out).queues[0].oldest.age_min_ms < HOUR_MS);
    assert.match(err, /a leads and its clock is 3 d ahead/);
    for (const line of ["queues jobs mail", "queues show mail 0"]) {
      assert.match(
        (await run(line)).err,
        /start early.* a leads .* 3 d ahead/,
      );
    }

    assert.equal((await run("cluster transfer-leader --to b")).err, "");
    assert.match(
      (await run("cluster transfer-leader --to a")).err,
      /a now leads, but its clock is 3 d ahead/,
    );
  }, { commands: "process" }));
