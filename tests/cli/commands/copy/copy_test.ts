// Tests of the `copy` command within one cluster.

import assert from "node:assert/strict";
import { decodeRecords } from "../../../../net/client/mod.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("copy", async (t) => {
  await using cluster = await TestCluster.start();
  const copy = (from: string, to: string) =>
    cluster.run(["copy", "--from", from, "--to", to]);

  await t.step("fails if a pattern matches no log", async () => {
    const { code, err } = await copy("typo/*", "m/*");
    assert.equal(code, 1);
    assert.match(err, /no topic matches "typo\/\*"/);
  });

  await t.step(
    "reports lost records once, for a single log and for a pattern",
    async () => {
      await cluster.create("gap/a", "1");
      const forms = [["gap/a", "one"], ["gap/*", "many/*"]] as const;
      for (const [from, to] of forms) await copy(from, to);
      await cluster.client.produce(["2", "3"], { log: "gap/a" });
      await cluster.client.trim({ log: "gap/a", before: 3 });
      for (const [from, to] of forms) {
        assert.match(
          (await copy(from, to)).err,
          /deleted 2 records of topic gap\/a/,
        );
        assert.equal((await copy(from, to)).err, "");
      }
    },
  );

  await t.step("keeps a stream closed when its offsets shift", async () => {
    const url = (log: string) => `http://${cluster.address}/v1/stream/${log}`;
    const created = await fetch(url("s/a"), {
      method: "PUT",
      headers: {
        "content-type": "application/json",
        "stream-ttl": "600",
        "stream-closed": "true",
      },
      body: "[1,2,3]",
    });
    await created.body?.cancel();
    await cluster.client.logs.alter("s/a", { labels: { team: "chat" } });
    await cluster.client.trim({ log: "s/a", before: 1 });
    const file = `${cluster.directory}/backup`;
    await copy("s/*", "m/*");
    await cluster.run(["backup", file]);
    await cluster.run(["backup", "restore", file, "--log", "s/a=r/a"]);
    for (const log of ["m/a", "r/a"]) {
      const response = await fetch(`${url(log)}?offset=-1`);
      assert.equal(await response.text(), "[2,3]");
      assert.equal(response.headers.get("stream-closed"), "true");
      const { labels } = await cluster.client.logs.describe(log);
      assert.equal(labels["team"], "chat");
      // A restore keeps the offsets.
      assert.equal(labels["stream.closed"], log === "r/a" ? "3" : "2");
      assert.equal(labels["stream.ttl"], log === "r/a" ? "600" : undefined);
    }
    await cluster.client.trim({ log: "r/a", before: 3 });
    await cluster.run(["backup", file, "--force"]);
    const empty = await cluster.run([
      "backup",
      "restore",
      file,
      "--log",
      "r/a=r/b",
    ]);
    assert.equal(empty.code, 0, empty.err);
    const { labels, nextOffset } = await cluster.client.logs.describe("r/b");
    assert.deepEqual([labels["stream.closed"], nextOffset], ["3", 3]);
  });

  await t.step(
    "keeps the producers of a stream whose full state is trimmed",
    async () => {
      const send = async (
        address: string,
        log: string,
        id: string,
        sequence = 0,
      ) => {
        const response = await fetch(`http://${address}/v1/stream/${log}`, {
          method: "POST",
          headers: {
            "content-type": "text/plain",
            "producer-id": id.repeat(60),
            "producer-epoch": "0",
            "producer-seq": `${sequence}`,
          },
          body: id,
        });
        await response.body?.cancel();
        return response.status;
      };
      const readLastState = async (log: string) => {
        const { lowestOffset: offset } = await cluster.client.logs.describe(
          log,
        );
        const batches = await Array.fromAsync(
          cluster.client.consume({ log, offset }),
        );
        const [{ value }] =
          decodeRecords(batches.at(-1).records).at(-1).headers;
        const { delta = false, producers } = JSON.parse(
          new TextDecoder().decode(value),
        );
        return [
          delta,
          producers.map(([id, , sequence]) => id[0] + sequence).join(),
        ];
      };
      const { address, client } = cluster;
      await client.logs.create("chat", {
        labels: { "stream.type": "text/plain" },
      });
      for (const id of "abcdef") await send(address, "chat", id);
      await copy("chat", "resumed");
      await send(address, "chat", "b", 1);
      await client.trim({ log: "chat", before: 5 });
      assert.deepEqual(await readLastState("chat"), [true, "b1"]);
      const file = `${cluster.directory}/chat.backup`;
      await copy("chat", "resumed");
      await copy("chat", "copied");
      await cluster.run(["backup", file]);
      await cluster.run(["backup", "restore", file, "--log", "chat=restored"]);
      for (const log of ["resumed", "copied", "restored"]) {
        // The copy lacks the trimmed records on which the delta builds.
        assert.deepEqual(await readLastState(log), [
          false,
          "a0,c0,d0,e0,f0,b1",
        ]);
      }
      await using other = await TestCluster.start();
      assert.equal((await other.run(["backup", "restore", file])).code, 0);
      for (const id of "abcdef") {
        assert.equal(
          await send(other.address, "chat", id),
          204,
        );
      }
    },
  );

  await t.step(
    "prints the target, and warns about a misspelled context",
    async () => {
      await Deno.writeTextFile(
        `${cluster.directory}/config.yaml`,
        `contexts: { backup: { addr: "${cluster.address}" } }`,
      );
      await cluster.create("nginx", "1");
      const { out, err } = await copy("nginx", "bakup/nginx");
      assert.match(err, /"bakup" .*context .*"backup"/);
      assert.ok(out.includes(`is bakup/nginx at ${cluster.address}`), out);
    },
  );
});
