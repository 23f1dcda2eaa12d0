/** Tests that `proglog doctor history` lists the requests that delete records. */
import assert from "node:assert/strict";
import {
  explainDeletions,
  explainTrims,
} from "../../../../cli/commands/monitor/change_explanations.ts";
import { Audit } from "../../../../net/agent/audit.ts";
import { LOG_MESSAGES } from "../../../../net/telemetry/log_messages.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("doctor history names the user who trimmed a topic or a partition", () =>
  withSecureCluster(async ({ expect }) => {
    for (const topic of ["all", "one", "kept"]) {
      await expect(`topics create ${topic} -p 2`, /created/);
    }
    await expect("topics trim all --before latest --yes", /all/);
    await expect("topics trim all --before 1h --yes", /all/);
    await expect("topics trim one --partition 1 --before 0 --yes", /one/);
    await expect("topics trim kept --before latest --dry-run", /kept/);
    const history = await expect(
      "doctor history",
      /trim .* topic all\n.* root .* last of 2 /,
    );
    assert.match(
      history,
      /trim .* partition 1 of topic one\n.* root/,
    );
    assert.doesNotMatch(history, /kept|was trimmed/);
  }));

Deno.test("explainTrims() counts a trim that was sent to every node once", () => {
  const trim = (beforeOffset: number) =>
    ["a", "b", "c"].map((node, n) => ({
      timeMs: beforeOffset * 100 + n,
      node,
      message: LOG_MESSAGES.adminCall,
      fields: {
        act: "Trim",
        log: "t",
        beforeOffset,
        subject: "ops",
        address: `h:${n}`,
        outcome: "done",
      },
    }));
  const explain = (...offsets: number[]) =>
    explainTrims(offsets.flatMap(trim), 0).map(({ cause }) => cause).join();
  assert.equal(explain(3), "ops requested it from h:0");
  assert.match(explain(3, 5), /the last of 2 such requests$/);
  assert.match(explain(3, 3, 3), /the last of 3 such requests$/);
});

Deno.test("doctor history lists the changes that withdraw access", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("access grant shop consume:orders", /added/);
    await expect("access revoke shop consume:orders --yes", /removed/);
    await expect("access deny shop produce:orders --yes", /added/);
    const history = await expect(
      "doctor history",
      /withdrawn \(removed allow shop consume:orders\)\n +because root/,
    );
    assert.match(history, /withdrawn \(created deny shop produce:orders\)/);
    assert.doesNotMatch(history, /created allow/);
  }));

Deno.test("doctor history lists a disabled user, and no change that widens access", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("users create shop", /added/);
    await expect("users disable shop --yes", /disabled/);
    await expect("users disable ghost --force --yes", /disabled/);
    await expect("users enable shop", /changed/);
    await expect("access grants-only on --yes", /added/);
    await expect("access grants-only off --yes", /removed/);
    await expect("access quotas set shop logs=5", /added/);
    await expect("access quotas remove shop logs --yes", /removed/);
    const history = await expect("doctor history", /withdrawn/);
    assert.deepEqual(history.match(/(?<=withdrawn \().*(?=\))/g), [
      "updated user shop disabled",
      "created user ghost disabled",
      "created setting grants-only",
    ]);
  }));

Deno.test("doctor history lists deleted and reset readers, and deleted schedules", () =>
  withSecureCluster(async ({ expect, root }) => {
    await expect("topics create mail -p 2", /created/);
    await expect("queues set mail", /mail/);
    await root.queues.putSchedule("mail", "yearly", {
      cron: "0 0 1 1 *",
      value: "x",
    });
    await expect("queues schedule mail yearly --delete", /yearly/);
    await expect("produce -t mail -p 1 a", /0/);
    await expect("groups reset mail --kind queue --to latest --yes", /mail/);
    await expect("groups delete mail --kind queue --yes", /mail/);
    await expect("groups reset billing -t mail --to earliest --yes", /mail/);
    await expect("groups delete --prefix none --yes", /deleted 0/);
    await expect("groups delete --prefix bill --yes", /deleted 1/);
    const history = await expect("doctor history", /because root/);
    assert.deepEqual(history.match(/(?<= )(queue|group|schedule) .* was .*/g), [
      "schedule yearly of topic mail was set",
      "schedule yearly of topic mail was deleted",
      "queue mail was reset (2 partitions)",
      "queue mail was deleted (2 partitions)",
      "group billing was reset",
      "group billing was deleted",
    ]);
  }));

Deno.test("doctor history omits the trims with which a restore reaches the first offsets", () =>
  withSecureCluster(async ({ expect }) => {
    for (const [topic, count] of [["one", 1], ["two", 2]]) {
      await expect(`topics create ${topic} -p ${count}`, /created/);
      await expect(`produce -t ${topic} --partition 0 a b`, /1/);
      await expect(`topics trim ${topic} --before latest --yes`, /./);
      await expect(`produce -t ${topic} --partition 0 c d`, /3/);
    }
    await expect("backup $D/b.backup", /./);
    await expect("backup restore $D/b.backup --topic one=new1,two=new2", /./);
    const history = await expect("doctor history", /trim ran on topic one/);
    assert.doesNotMatch(history, /trim ran on .*new[12]/);
    await expect("topics trim new1 --partition 0 --before 3 --yes", /new1/);
    await expect("doctor history", /trim ran on topic new1\n.*:\d+\n/);
  }));

Deno.test("doctor history lists a restore once, instead of its discards, pauses and schedules", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create mail -p 2", /created/);
    await expect("queues set mail", /mail/);
    await expect("produce -t mail --job-id a x", /added/);
    await expect("queues discard mail --id a --yes", /dead/);
    await expect("queues pause mail", /paused/);
    await expect("queues schedule mail daily x --every 1d", /daily/);
    await expect("backup $D/b.backup", /./);
    await expect("backup restore $D/b.backup --topic mail=copy", /restored/);
    const listIncidents = async () =>
      (await expect("doctor history", /mail was paused/))
        .match(/(?<=^\d\S+ \S+ {2}).*\bcopy\b.*/gm);
    assert.deepEqual(await listIncidents(), ["a restore ran on topic copy"]);
    await expect("queues resume copy", /resumed/);
    assert.deepEqual(await listIncidents(), [
      "a restore ran on topic copy",
      "queue copy was resumed",
    ]);
  }));

Deno.test("doctor lists the restore of a topic after its deletion", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create pay", /created/);
    await expect("produce -t pay a", /0/);
    await expect("backup $D/b.backup", /./);
    await expect("backup restore $D/b.backup --topic pay=early", /restored/);
    await expect("topics delete pay --yes", /deleted/);
    await expect("backup restore $D/b.backup --topic pay", /restored/);
    const out = await expect(
      "doctor",
      /pay was deleted.*restore ran on topic pay/s,
    );
    assert.doesNotMatch(out, /restore ran on topic early/);
  }));

Deno.test("explainDeletions() lists a forwarded request once, and never with the address of a node", () => {
  const toEvent = (node: string, fields: object) => ({
    timeMs: 0,
    node,
    message: LOG_MESSAGES.adminCall,
    fields: {
      act: "RemoveNode",
      node: "0c",
      nodeName: "log3",
      subject: "ops",
      outcome: "done",
      ...fields,
    },
  });
  const onLeader = toEvent("log2", { address: "log1:1", forwarded: true });
  const onFollower = toEvent("log1", { address: "laptop:1" });
  const explain = (events) =>
    explainDeletions(events).map((it) => `${it.incident}: ${it.cause}`);
  assert.deepEqual(explain([onLeader, onFollower]), [
    "node log3 was removed: ops requested it from laptop:1",
  ]);
  assert.deepEqual(explain([onLeader]), [
    "node log3 was removed: ops requested it through another node",
  ]);
});

Deno.test("the audit log marks a forwarded request", () => {
  const lines = [];
  const logger = { info: (_, fields) => lines.push(fields) };
  const audit = new Audit({ logger } as never, undefined);
  for (const isForwarded of [undefined, true]) {
    const call = { peer: { address: "a:1", isForwarded } };
    audit.succeeded({ method: "Trim", call, request: {} } as never);
  }
  assert.deepEqual(lines.map((line) => line.forwarded), [undefined, true]);
});

Deno.test("doctor history lists changes of retention, renames, pauses and discards", () =>
  withSecureCluster(async ({ expect }) => {
    for (const topic of ["old", "short", "kept", "tasks"]) {
      await expect(`topics create ${topic}`, /created/);
    }
    await expect("topics rename old new", /renamed/);
    await expect("topics set short --retention-age 1s --yes", /short/);
    await expect("topics set short --unset retention.ms --yes", /short/);
    await expect("topics set new -p 0 --retention-bytes 1000000 --yes", /new/);
    await expect("topics set kept --retention-age 1s --dry-run", /kept/);
    await expect("topics set kept --label team=a --yes", /kept/);
    await expect(
      "topics set kept --config max.message.bytes=9000 --yes",
      /kept/,
    );
    for (const id of ["a", "b"]) {
      await expect(`produce -t tasks --job-id ${id} ${id}`, /./);
    }
    await expect("queues set tasks --max-attempts 3", /./);
    await expect("queues pause tasks", /paused/);
    await expect("queues discard tasks --id a --yes", /discarded/);
    await expect("queues discard tasks --id b --yes", /discarded/);
    await expect("queues resume tasks", /resumed/);
    const history = await expect("doctor history", /because root/);
    for (
      const incident of [
        "topic old was renamed to new",
        "the retention of topic short was set (retention.ms=1000)",
        "the retention of topic short was set (retention.ms=default)",
        "the retention of topic new was set (retention.bytes=1000000)",
        "queue tasks was paused",
        "queue tasks was resumed",
      ]
    ) {
      assert.equal(
        history.split(incident).length,
        2,
        `${incident}\n${history}`,
      );
    }
    assert.match(
      history,
      /discard .* queue tasks\n.* root .* last of 2 /,
    );
    assert.doesNotMatch(history, /kept/);
  }));

Deno.test("doctor history lists the abort of a transaction", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  await cluster.create("pay");
  const producer = await TransactionalProducer.start(kafka, "nightly");
  await producer.send({ topic: "pay" }, ["debit"]);
  await cluster.run("cluster transactions abort nightly --yes".split(" "));
  const { out } = await cluster.run(["doctor", "history"]);
  assert.match(out, /an abort ran on transaction nightly/);
});

Deno.test("doctor lists a deleted queue among the recent deletions, but no reset", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    await expect("groups reset mail --kind queue --to latest --yes", /mail/);
    await expect("groups delete mail --kind queue --yes", /deleted/);
    const report = await expect("doctor", /queue mail was deleted/);
    assert.doesNotMatch(report, /reset/);
    const history = await expect(
      "doctor history",
      /a reset did not move queue mail/,
    );
    assert.equal(history.match(/queue mail was deleted/g).length, 1);
  }));
