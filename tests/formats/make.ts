/**
 * Writes an archive for formats_test.ts with the agents of this checkout:
 *
 *   deno run -A tests/formats/make.ts 0.3.0
 *
 * Run it before a release, after that version has passed its tests, because the
 * records that its agents return become the expected ones. It writes no
 * position files for `produce --follow`, because the 0.2.0 archive already
 * covers their only format.
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { createTarball } from "../../scripts/release/tarball.ts";
import { Workspace } from "../e2e/support/process.ts";
import {
  Archive,
  produce,
  type ProducerRequest,
  readContents,
} from "./archive.ts";
import { HttpApi } from "./http_api.ts";
import { writeQueues } from "./queues.ts";
import { writeStreams } from "./streams.ts";

const CLUSTERS = { one: ["one"], three: ["n1", "n2", "n3"] };
const BACKUP = "cluster.backup";
const utf8 = new TextEncoder();

const [version] = Deno.args;
assert.ok(version !== undefined, "Specify the version, such as 0.3.0");

await Workspace.use(async (workspace) => {
  const archive = new Archive(workspace, version);
  Deno.mkdirSync(archive.path("policy"));
  for (const name of ["model.conf", "policy.csv"]) {
    const source = workspace.path(`config/${name}`);
    Deno.copyFileSync(source, archive.path(`policy/${name}`));
  }
  const expected: Record<string, unknown> = {};
  for (const [cluster, nodes] of Object.entries(CLUSTERS)) {
    const count = `${nodes.length}`;
    const agents = await archive.start(nodes, ["--bootstrap-expect", count]);
    await using client = await archive.client(agents);
    const repeated = await writeSampleData(client);
    using api = new HttpApi(workspace, agents[0]!);
    await writeStreams(api);
    await writeQueues(api, client);
    const contents = {
      ...await readContents(client),
      repeated,
      hasQueuesAndStreams: true,
    };
    expected[cluster] = { nodes, ...contents };
    expected[`${cluster}_without_checkpoint`] = {
      nodes,
      withoutCheckpoint: true,
      ...contents,
    };
    if (cluster === "one") {
      const args = ["backup", archive.path(BACKUP), ...agents[0]!.address];
      const { code, stderr } = await workspace.run(args);
      assert.equal(code, 0, stderr);
      expected["backup"] = { nodes: [], backup: BACKUP, ...contents };
    }
    // Kill the second of three nodes, so that its data needs crash recovery.
    await Promise.all(
      agents.map((agent, n) => agent.stop(n === 1 ? "SIGKILL" : "SIGTERM")),
    );
  }
  const json = JSON.stringify(expected);
  Deno.writeTextFileSync(archive.path("expected.json"), json);
  const names = [...Deno.readDirSync(archive.directory)].map(({ name }) =>
    name
  );
  const bytes = await createTarball(archive.directory, names.sort());
  Deno.writeFileSync(Archive.tarballPath(version), bytes);
  console.log(`${Archive.tarballPath(version)}: ${bytes.length} bytes`);
});

/**
 * Writes a sample of logs, records, producers and cursors. Returns the producer
 * requests to resend.
 */
async function writeSampleData(
  client: ProglogClient,
): Promise<ProducerRequest[]> {
  const { logs, cursors } = client;
  const labels = { team: "shop", tier: "gold" };
  await logs.create("orders/eu", { labels, retentionMs: 1e12 });
  await logs.create("mail", { retentionBytes: 1e10 });
  await logs.create("empty");
  await logs.create("gone");
  await logs.create("before");
  for (const log of ["default", "orders/eu", "mail", "gone", "before"]) {
    await fillLog(client, log);
  }
  await logs.rename("before", "after");
  await logs.delete("gone");
  const repeated: ProducerRequest[] = [];
  for (const sequence of [1, 2]) {
    const defaultProducer = { log: "", producerId: 4242, producerEpoch: 0 };
    const producerWithEpoch = {
      log: "orders/eu",
      producerId: 77,
      producerEpoch: 3,
    };
    for (const producer of [defaultProducer, producerWithEpoch]) {
      const request = { ...producer, sequence, count: 2 };
      repeated.push({ ...request, offset: await produce(client, request) });
    }
  }
  await cursors.put({ cursor: "billing" });
  await cursors.commit({ cursor: "billing", nextOffset: 450 });
  await cursors.put({ log: "mail", cursor: "holds", holdBytesMax: 1e6 });
  await client.trim({ log: "default", before: 300 });
  return repeated;
}

/**
 * Appends records with empty and non-empty values, with and without keys,
 * headers and timestamps.
 */
async function fillLog(client: ProglogClient, log: string): Promise<void> {
  for (let from = 0; from < 600; from += 100) {
    const batch = Array.from({ length: 100 }, (_, n) => {
      const i = from + n;
      const text = `${log} ${i} ${"äß✓".repeat(i % 3)}${"x".repeat(i % 60)}`;
      return {
        value: i % 50 === 7 ? new Uint8Array(0) : utf8.encode(text),
        ...(i % 5 > 0 && { key: utf8.encode(`user-${i % 13}`) }),
        ...(i % 4 === 0 && { timestampMs: 1_700_000_000_000 + i }),
        ...(i % 3 === 0 && {
          headers: [{ name: "raw", value: Uint8Array.of(i % 256, 200) }],
        }),
      };
    });
    await client.produce(batch, { log });
  }
}
