/** Tests that `storage pack` erases deleted records from the files of all nodes. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { zstdDecompressSync } from "node:zlib";
import { Cluster } from "./support/cluster.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { until, Workspace } from "./support/process.ts";
import { readRetained } from "./support/read_node.ts";
import { listFiles, runStorage } from "./support/storage.ts";

const ZSTD_MAGIC = /\x28\xb5\x2f\xfd/g;
const LOGS = ["kept", "trimmed", "deleted"];
const PLACES = ["packed", "unpacked"];

const marker = (log: string, place: string) => `marker-${log}-${place}`;
/** Returns a value that compresses well, so that packs do not store it plainly. */
const value = (log: string, place: string) =>
  `${marker(log, place)} `.repeat(50);
const markersOf = (logs: string[]) =>
  logs.flatMap((log) => PLACES.map((place) => marker(log, place)));

Deno.test("storage pack erases trimmed and deleted records from every node, also from one that was down", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    await using client = clusterClient(cluster);
    const produce = async (place: string) => {
      for (const log of LOGS) await client.produce(value(log, place), { log });
    };
    const findOn = (name: string) =>
      findMarkers(cluster.dataDirectory(name), markersOf(LOGS));
    for (const log of LOGS) await client.logs.create(log);
    await produce("packed");
    await runStorage(cluster, "cluster", "pack");
    await produce("unpacked");
    await client.produce("survivor", { log: "trimmed" });
    for (const name of cluster.names) {
      await readRetained(cluster, name, { log: "trimmed" });
      assert.deepEqual(findOn(name), markersOf(LOGS), name);
    }

    const [absent = ""] = cluster.others(await cluster.leader());
    assert.equal(await cluster.agent(absent).stop("SIGTERM"), 0);
    await client.trim({ log: "trimmed", before: PLACES.length });
    await client.logs.delete("deleted");
    const pack = await workspace.run(["cluster", "pack", ...cluster.addresses]);
    assert.equal(pack.code, 3, pack.stderr);
    assert.match(pack.stderr, new RegExp(`not erased on ${absent}`));
    const kept = markersOf(["kept"]);
    for (const name of cluster.others(absent)) {
      assert.deepEqual(findOn(name), kept, name);
    }

    await cluster.launch(absent);
    await until(
      `${absent} has erased the records`,
      () => findOn(absent).join() === kept.join(),
    );
    for (const name of cluster.names) {
      const read = async (log: string) =>
        (await readRetained(cluster, name, { log })).values;
      assert.deepEqual(await read("trimmed"), ["survivor"]);
      assert.deepEqual(
        await read("kept"),
        PLACES.map((place) => value("kept", place)),
      );
    }
  }));

/**
 * Returns the markers that occur in any file below a directory, or in any
 * Zstandard frame within such a file. It does not rely on the pack format. It
 * searches strings, because Deno's `Buffer.indexOf` is slow on large files.
 */
function findMarkers(directory: string, markers: string[]): string[] {
  const contents = listFiles(directory).flatMap((path) => {
    const bytes = readIfExists(path);
    return [bytes, ...decompressFrames(bytes)];
  }).map((bytes) => bytes.toString("latin1"));
  return markers.filter((text) =>
    contents.some((content) => content.includes(text))
  );
}

function* decompressFrames(bytes: Buffer): Generator<Buffer> {
  for (const { index } of bytes.toString("latin1").matchAll(ZSTD_MAGIC)) {
    yield zstdDecompressSync(bytes.subarray(index));
  }
}

/** Reads a file, which a running agent may have just removed. */
function readIfExists(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    if (error.code !== "ENOENT") throw error;
    return Buffer.alloc(0);
  }
}
