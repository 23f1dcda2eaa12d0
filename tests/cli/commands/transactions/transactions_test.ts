/** Tests `proglog cluster transactions`, and what `health` and the metrics report of transactions. */
import assert from "node:assert/strict";
import { readCodeBlocks } from "../../../support/code_blocks.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";
import { replace } from "../../support/proglog.ts";

const INVALID_PRODUCER_EPOCH = 47;
const ORDERS = { topic: "orders" };

/** Starts an agent whose log "orders" has one record. */
async function start() {
  const stack = new AsyncDisposableStack();
  const auditFile = stack.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  const cluster = stack.use(
    await TestCluster.start({
      kafkaAddress: KAFKA_LOOPBACK,
      httpAddress: { host: "127.0.0.1", port: 0, ifPortInUse: "fail" },
      auditFile,
    }),
  );
  const kafka = stack.use(await KafkaClient.connect(cluster.kafkaPort));
  await cluster.create("orders", "before");
  return Object.assign(stack, {
    cluster,
    auditFile,
    run: (line: string) => cluster.run(line.split(" ")),
    list: () => Array.fromAsync(cluster.client.transactions.list()),
    scrape: async () =>
      await (await fetch(`http://127.0.0.1:${cluster.httpPort}/metrics`))
        .text(),
    startProducer: (id: string) => TransactionalProducer.start(kafka, id),
  });
}

Deno.test("docs/runbook.md: an abort releases the readers, fences the producer and is audited", async () => {
  await using fixture = await start();
  const { cluster, run, scrape } = fixture;
  const { code } = (await readCodeBlocks("docs/runbook.md")).find(({ name }) =>
    name === "open-transactions"
  )!;
  const [list, dryRun, abort] = code.replaceAll("proglog ", "").replaceAll(
    "ID",
    "billing",
  ).split("\n");
  assert.equal((await run(list)).out, "no open transactions\n");
  const producer = await fixture.startProducer("billing");
  await producer.send(ORDERS, ["a", "b"]);
  await cluster.client.produce("after", { log: "orders" });

  assert.match(
    (await run(list)).out,
    /^billing +- .* 15 ?m\w* +2 +3 +orders +-$/m,
  );
  assert.match(
    (await run(dryRun)).out,
    /^would abort transaction "billing"\n.* 2 records\n/,
  );
  assert.deepEqual(await cluster.values("orders"), ["before"]);
  assert.match(await scrape(), /^proglog_transactions_open 1$/m);

  assert.match((await run(abort)).out, /^aborted transaction "billing"/);
  assert.deepEqual(await cluster.values("orders"), ["before", "after"]);
  assert.equal(await producer.commit(), INVALID_PRODUCER_EPOCH);
  assert.equal(
    Deno.readTextFileSync(fixture.auditFile).match(/AbortTransaction.*billing/g)
      ?.length,
    1,
  );
  assert.match(
    await scrape(),
    /^proglog_transactions_ended_total\{outcome="operator"\} 1$/m,
  );
  assert.match((await run(abort)).err, /it is aborted, not open/);
  assert.match(
    (await run("cluster transactions abort other")).err,
    /no such transactional ID/,
  );
});

Deno.test("transactions.abort() does not abort a later transaction than the listed one", async () => {
  await using fixture = await start();
  const producer = await fixture.startProducer("billing");
  await producer.send(ORDERS, ["first"]);
  const [{ id, openedIndex }] = await fixture.list();
  assert.equal(await producer.commit(), 0);
  await producer.send(ORDERS, ["second"]);
  await assert.rejects(
    fixture.cluster.client.transactions.abort({ id, openedIndex }),
    { code: "not_found" },
  );
  assert.equal(await producer.commit(), 0);
});

Deno.test("transactions.list() follows a trim, a rename, a restart and a deletion", async () => {
  await using fixture = await start();
  const { cluster } = fixture;
  const summarize = async () =>
    (await fixture.list()).map((
      { logs, withheldRecords },
    ) => [logs, withheldRecords]);
  await (await fixture.startProducer("a\x1b[2J")).send(ORDERS, ["a", "b", "c"]);
  assert.match(
    (await fixture.run("cluster transactions")).out,
    /^a\\u\{1b\}\[2J /m,
  );
  await cluster.client.trim({ log: "orders", before: 2 });
  assert.equal((await fixture.run("topics rename orders sales")).code, 0);
  await cluster.stop();
  await cluster.resume();
  assert.deepEqual(await summarize(), [[["sales"], 2]]);
  await cluster.client.logs.delete("sales");
  assert.deepEqual(await summarize(), [[[], 0]]);
});

Deno.test("transactions.list() returns several pages, oldest first", async () => {
  await using fixture = await start();
  const ids = Array.from({ length: 102 }, (_, n) => `id-${102 - n}`);
  for (const id of ids) {
    await (await fixture.startProducer(id)).send(ORDERS, []);
  }
  assert.deepEqual((await fixture.list()).map(({ id }) => id), ids);
});

Deno.test("proglog status --check names the oldest transaction that has delayed others for five minutes", async () => {
  await using fixture = await start();
  const { run, startProducer, scrape } = fixture;
  const findProblem = async () =>
    JSON.parse((await run("status --check --json")).out).findings.find((
      { transaction },
    ) => transaction)?.problem;
  await (await startProducer("harmless")).send(ORDERS, []);
  const writer = await startProducer("writer");
  await writer.send(ORDERS, ["a"]);
  const reader = await startProducer("reader");
  await reader.sendOffset({ groupId: "billing", ...ORDERS, offset: 1 });
  assert.equal(await findProblem(), undefined);

  const { now } = Date;
  fixture.defer(replace(Date, "now", () => now() + 301_000));
  assert.match(
    await findProblem(),
    /"writer" of \(anonymous\) .* withholds 1 record .* topic orders.* packing$/,
  );
  assert.match(
    await scrape(),
    /^proglog_transaction_oldest_age_seconds [3-9]\d\d\b/m,
  );
  assert.equal((await run("status --check")).code, 3);
  assert.equal((await run("status --check --wait")).code, 0);

  assert.equal(await writer.commit(), 0);
  assert.match(
    await findProblem(),
    /"reader" .*: it delays group "billing"$/,
  );
  assert.equal(await reader.commit(), 0);
  assert.equal(await findProblem(), undefined);
  assert.match(await scrape(), /^proglog_transaction_oldest_age_seconds 0$/m);
});

Deno.test("groups shows the records that an open transaction withholds", async () => {
  await using fixture = await start();
  const { cluster, run } = fixture;
  await run("groups reset billing --topic orders --to latest --yes");
  const producer = await fixture.startProducer("import");
  await producer.send(ORDERS, ["open"]);
  await cluster.client.produce(["later"], { log: "orders" });
  assert.match(
    (await run("groups")).out,
    /billing .* 0 \(2 withheld\)[^]*open transaction/,
  );
  assert.match(
    (await run("groups describe billing")).out,
    /withheld +2 records.* transaction/,
  );
  await producer.commit();
  assert.doesNotMatch((await run("groups")).out, /withheld/);
});

Deno.test("groups shows the records that are withheld from a cursor", async () => {
  await using fixture = await start();
  const { cluster, run } = fixture;
  await cluster.client.cursors.put({ log: "orders", cursor: "c", offset: 1 });
  const producer = await fixture.startProducer("import");
  await producer.send(ORDERS, ["a", "b"]);
  assert.match((await run("groups")).out, /^c .* 0 \(2 withheld\)/m);
  assert.match(
    (await run("groups describe c --kind cursor")).out,
    /withheld +2 records.* transaction/,
  );
  await producer.commit();
  assert.doesNotMatch((await run("groups")).out, /withheld/);
});
