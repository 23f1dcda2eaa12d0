/** Tests conditions, positions and commands on logs that end in open or aborted records. */
import assert from "node:assert/strict";
import { copyLog } from "../../../../cli/commands/copy/copy_log.ts";
import { hashValue } from "../../../../cli/commands/records/follow/follow_position.ts";
import { recoverPosition } from "../../../../cli/commands/records/follow/follow_recovery.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { sleep } from "../../../../core/timing/time.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { LIST_OFFSETS } from "../../../../net/protocol/kafka/messages/records.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";

const log = "orders";
const ORDERS = { topic: log };

/** Runs a test with an agent that has the empty log "orders". */
function testWithAgent(name: string, test): void {
  Deno.test(name, async () => {
    await using cluster = await TestCluster.start({
      kafkaAddress: KAFKA_LOOPBACK,
    });
    await using kafka = await KafkaClient.connect(cluster.kafkaPort);
    const producer = await TransactionalProducer.start(kafka, "billing");
    await cluster.create(log);
    const run = async (line: string, expectedCode = 0) => {
      const { code, out, err } = await cluster.run(line.split(" "));
      assert.equal(code, expectedCode, `${line}: ${err}`);
      return out + err;
    };
    await test({ cluster, client: cluster.client, kafka, producer, run });
  });
}

function isWithheld({ code, outcome, details }): boolean {
  return code === "conflict" && outcome === "not_done" &&
    details.kind === "withheld";
}

const CONDITIONAL_WRITES = {
  "produce()": (client, condition) =>
    client.produce({ key: "k", value: "mine" }, condition),
  "transact()": (client, condition) =>
    client.transact({ appends: [condition] }),
};

for (const [name, write] of Object.entries(CONDITIONAL_WRITES)) {
  testWithAgent(
    `${name} rejects a condition while records are withheld`,
    async ({ cluster, client, producer }) => {
      await producer.send(ORDERS, ["open"]);
      await assert.rejects(
        write(client, { log, expectNextOffset: 1 }),
        isWithheld,
      );
      await assert.rejects(write(client, { log, expectNextOffset: 0 }), {
        code: "conflict",
      });
      await cluster.stop();
      await cluster.resume();
      await client.logs.describe(log);
      await assert.rejects(
        write(client, { log, expectNextOffset: 1 }),
        isWithheld,
      );
      await client.transactions.abort({ id: "billing" });
      await write(client, { log, expectNextOffset: 1 });
    },
  );

  testWithAgent(
    `${name} rejects a condition if a transaction commits after the read`,
    async ({ client, producer, run }) => {
      const log = "stock";
      await run("topics create stock --compact");
      const reads = [
        () =>
          assert.rejects(client.get("missing", { log }), { code: "not_found" }),
        () => client.get("k", { log }),
        () => Array.fromAsync(client.records({ log })),
        () => Array.fromAsync(client.records({ log, start: "latest" })),
        async () => {
          for await (
            const _ of client.records({ log, start: "tail", offset: 1 })
          ) break;
        },
      ];
      for (const read of reads) {
        await producer.send({ topic: log }, ["theirs"], { key: "k" });
        const { nextOffset: expectNextOffset } = await client.logs.describe(
          log,
        );
        await read();
        assert.equal(await producer.commit(), 0);
        await assert.rejects(
          write(client, { log, expectNextOffset }),
          isWithheld,
        );
        await read();
        await write(client, { log, expectNextOffset });
      }
    },
  );
}

testWithAgent(
  "a tombstone reaches the partitions in which its key is withheld",
  async ({ client, producer, run }) => {
    await run("topics create users --partitions 4 --compact");
    const home = parseInt(await run("produce --topic users --key anna old"));
    const [open, behind, unrelated] = [1, 2, 3].map((n) => (home + n) % 4);
    for (const partition of [open, behind, unrelated]) {
      await producer.send({ topic: "users", partition }, ["x"], {
        key: partition === open ? "anna" : "ben",
      });
    }
    await run(`produce --topic users --partition ${behind} --key anna new`);
    await run("produce --topic users --key anna --tombstone");
    assert.equal(await producer.commit(), 0);
    const records = await Array.fromAsync(client.topic("users").records());
    assert.deepEqual(
      records.filter(({ tombstone }) => tombstone).map(({ partition }) =>
        partition
      ).sort(),
      [home, open, behind].sort(),
    );
  },
);

testWithAgent(
  "ListOffsets covers the same records for every target of an isolation level",
  async ({ client, kafka, producer }) => {
    // The targets are two times, the highest time, and the end.
    const list = (isolationLevel: number) =>
      Array.fromAsync([1, 2, -3, -1], async (timestamp) => {
        const topics = [{ name: log, partitions: [{ timestamp }] }];
        const response = await kafka.request(LIST_OFFSETS, 7, {
          isolationLevel,
          topics,
        });
        return response.topics[0].partitions[0].offset;
      });
    await producer.send(ORDERS, ["at time 1"]);
    await client.produce({ value: "later", timestampMs: 5 }, { log });
    assert.deepEqual(await list(0), [0, 1, 1, 2]);
    assert.deepEqual(await list(1), [-1, -1, -1, 0]);
    await producer.abort();
    assert.deepEqual(await list(0), [1, 1, 1, 2]);
    assert.deepEqual(await list(1), [1, 1, 1, 2]);
  },
);

testWithAgent(
  "commands report withheld records, and only while there are any",
  async ({ producer, run }) => {
    await run("topics create users --partitions 2 --compact");
    await run("produce --log users --key anna old");
    await producer.send({ topic: "users" }, ["open"], { key: "ben" });
    await run("produce --log users --key anna new");
    const commands = [
      "consume --log users",
      "consume --log users --offset latest",
      "consume --log users --key nobody",
      "consume --topic users",
      "get anna --log users",
      "get anna --topic users",
      "copy --from users --to a",
      "copy --from users --to a",
      "copy --topic users --to b",
      "copy --topic users --to b",
      "copy --from user* --to c*",
    ];
    for (const command of commands) {
      const output = await run(command);
      assert.match(output, /open transaction withholds 2 records/, command);
      assert.doesNotMatch(output, /has all/, command);
    }
    assert.match(await run("get ben --log users", 1), /withholds 2 records/);
    assert.match(
      await run("copy --from users --to a --json"),
      /"withheld": ?2/,
    );
    assert.match(await run("topics describe users"), /^withheld +2 /m);
    assert.doesNotMatch(await run("consume --topic users --count 1"), /withh/);
    assert.doesNotMatch(
      await run("consume --topic users --partition 1"),
      /withh/,
    );
    await producer.abort();
    for (const command of [...commands, "topics describe users"]) {
      assert.doesNotMatch(await run(command), /withh/, command);
    }
  },
);

testWithAgent(
  "a position that is chosen beside an open transaction skips no withheld record",
  async ({ cluster, client, producer, run }) => {
    await client.cursors.put({ log, cursor: "c" });
    await producer.send(ORDERS, ["a"]);
    await client.produce("b", { log });
    const sources = [
      "--from orders --offset @1h",
      "--from orders --offset latest",
      "--from orders --offset 0",
      "--topic orders --offset @1h",
    ];
    for (const [n, source] of sources.entries()) {
      await run(`copy ${source} --to copy${n}`);
    }
    for (const position of ["@1h", "latest"]) {
      await run(`groups reset c --topic orders --to ${position} --yes`);
      await run(`groups reset g --topic orders --to ${position} --yes`);
      const cursors = client.cursors.list({ log });
      assert.deepEqual(
        await Array.fromAsync(cursors, ({ nextOffset }) => nextOffset),
        [0, 0],
      );
    }
    assert.equal(await producer.commit(), 0);
    for (const [n, source] of sources.entries()) {
      await run(`copy ${source} --to copy${n}`);
      assert.deepEqual(await cluster.values(`copy${n}`), ["a", "b"], source);
    }
  },
);

testWithAgent(
  "copyLog() waits for a transaction in its target, and continues after aborted records",
  async ({ cluster, client, producer, run }) => {
    await client.produce("a", { log });
    await run("copy --from orders --to all");
    await producer.send({ topic: "all" }, ["x"]);
    await client.produce("b", { log });
    const copy = (options) =>
      copyLog({
        source: { client, log, clusterId: () => client.clusterId },
        target: { client, log: "all" },
        follow: false,
        signal: new AbortController().signal,
        clock: createClock(),
        scheduler: createScheduler(),
        onBegin: () => {},
        onCopied: () => {},
        ...options,
      });
    await assert.rejects(
      copy({ targetWaitMaxMs: 0 }),
      /open transaction withholds/,
    );
    const stop = new AbortController();
    assert.equal(
      await copy({ signal: stop.signal, onWarning: () => stop.abort() }),
      1,
    );
    const waiting = Promise.withResolvers();
    const hang = new AbortController();
    const timer = setTimeout(() => hang.abort(), 20_000);
    await Promise.all([
      copy({ signal: hang.signal, onWarning: waiting.resolve }),
      waiting.promise.then(() => producer.abort()),
    ]).finally(() => clearTimeout(timer));
    assert.deepEqual(await cluster.values("all"), ["a", "b"]);
  },
);

testWithAgent(
  "copy fails if an aborted record has taken an offset that it must keep",
  async ({ producer, run }) => {
    await run("topics create users --compact");
    await run("produce --log users --key anna a");
    await run("copy --from users --to mirror");
    await producer.send({ topic: "mirror" }, ["x"], { key: "x" });
    await producer.abort();
    await run("produce --log users --key ben b");
    assert.match(await run("copy --from users --to mirror", 1), /only writer/);
  },
);

testWithAgent(
  "a reset or a group reader is rejected while a transaction has pending offsets",
  async ({ client, producer, run }) => {
    await client.produce(["a", "b"], { log });
    await run("groups reset g --topic orders --to 1 --yes");
    await producer.sendOffset({ groupId: "g", topic: log, offset: 2 });
    const [{ cursor }] = await Array.fromAsync(client.cursors.list({ log }));
    const reset = "groups reset g --to earliest";
    assert.match(await run(`${reset} --dry-run`, 1), /open transaction/);
    assert.match(await run(reset, 1), /open transaction/);
    assert.match(
      await run("consume --topic orders --group g --count 1", 1),
      /open transaction/,
    );
    assert.equal((await client.cursors.get({ log, cursor })).nextOffset, 1);
    assert.match(
      await run(`groups reset ${cursor} --topic orders --to 0`, 1),
      /open transaction/,
    );
    assert.equal(await producer.commit(), 0);
    await run(reset);
    assert.equal((await client.cursors.get({ log, cursor })).nextOffset, 0);
  },
);

testWithAgent(
  "the plan of a deletion mentions an open transaction",
  async ({ client, producer, run }) => {
    await client.produce(["a", "b"], { log });
    await producer.send(ORDERS, ["c"]);
    const plan = (command: string) => run(`${command} --dry-run`);
    for (
      const command of [
        "topics delete orders",
        "topics trim orders --before 3",
      ]
    ) {
      assert.match(
        await plan(command),
        /records of 1 open transaction/,
        command,
      );
    }
    // The time must be later than the appends, and must not be in the future.
    await sleep(createScheduler(), 5);
    const time = new Date().toISOString();
    for (const selection of ["orders --partition 0", "orders"]) {
      assert.match(
        await plan(`topics trim ${selection} --before ${time}`),
        /stops at an open transaction/,
      );
    }
    assert.doesNotMatch(
      await plan("topics trim orders --before 1"),
      /transaction/,
    );
  },
);

testWithAgent(
  "backup and a lookup over HTTP report an open transaction",
  async ({ cluster, producer, run }) => {
    await run("topics create users --compact");
    await run("produce --log users --key anna old");
    await producer.send({ topic: "users" }, ["a", "b"], { key: "anna" });
    const backup = `backup take ${cluster.directory}/file --force`;
    assert.match(await run(backup), /omits 2 records of open transactions/);
    assert.doesNotMatch(await run(`${backup} --log orders`), /transaction/);
    const response = await fetch(
      `http://${cluster.address}/v1/key/users?key=anna`,
    );
    assert.equal(await response.text(), "old");
    assert.equal(response.headers.get("proglog-withheld-count"), "2");
  },
);

testWithAgent(
  "a stream rejects a condition while messages are withheld",
  async ({ cluster, client, producer }) => {
    const url = `http://${cluster.address}`;
    await (await fetch(`${url}/v1/stream/${log}`, { method: "PUT" })).text();
    await producer.send(ORDERS, ["open"]);
    const body = JSON.stringify({
      name: log,
      records: encodeRecords([{ value: new Uint8Array(1) }]).toBase64(),
      token: "abcdefghijkl",
      since: { logId: (await client.logs.describe(log)).id, offset: 1 },
      expectNextOffset: 1,
    });
    const append = async () => {
      const headers = { "content-type": "application/json" };
      const response = await fetch(`${url}/proglog.v1.Logs/AppendToStream`, {
        method: "POST",
        headers,
        body,
      });
      return await response.text();
    };
    assert.match(await append(), /"wrong_offset"/);
    await producer.abort();
    assert.match(await append(), /"appended"/);
  },
);

testWithAgent(
  "recoverPosition() fails while the last appended line is withheld",
  async ({ client, producer }) => {
    await producer.send(ORDERS, ["open"]);
    const line = new TextEncoder().encode("line");
    const { offset } = await client.produce(line, { log });
    const target = { log, file: "app.log" };
    const saved = {
      target,
      producerId: "7",
      lastRecord: { offset, digest: hashValue(line) },
    };
    const position = {
      state: { epoch: 0 },
      findNewerStates: () => [saved],
      restartFrom: (state) => position.state = state,
    };
    const recover = () =>
      recoverPosition(client, { position, target, warn: () => {} });
    await assert.rejects(recover(), /open transaction withholds/);
    await producer.abort();
    await recover();
    assert.equal(position.state, saved);
  },
);

testWithAgent(
  "a stream accepts requests without a condition while messages are withheld",
  async ({ cluster, producer }) => {
    const send = async (method: string, name: string, body?: string) => {
      const url = `http://${cluster.address}/v1/stream/${name}`;
      const headers = { "content-type": "text/plain" };
      const response = await fetch(url, { method, headers, body });
      const text = await response.text();
      assert.ok(response.ok, `${method} ${name}: ${text}`);
      return text;
    };
    await send("PUT", "chat", "a");
    await producer.send({ topic: "chat" }, ["b"]);
    await send("PUT", "chat", "a");
    await send("POST", "chat", "c");
    await producer.send(ORDERS, ["x"]);
    await send("PUT", log, "y");
    assert.equal(await producer.commit(), 0);
    assert.equal(await send("GET", "chat"), "abc");
    assert.deepEqual(await cluster.values(log), ["x", "y"]);
  },
);
