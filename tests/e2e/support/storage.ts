/**
 * Sets up small disks and archives for a cluster of agent processes, runs
 * the commands on packs and the archive, and inspects the files that the agents keep.
 */
import assert from "node:assert/strict";
import { globSync, statSync } from "node:fs";
import { join } from "node:path";
import { proglog } from "../../cli/support/proglog.ts";
import type { Minio } from "../../support/minio.ts";
import type { Cluster } from "./cluster.ts";
import { until, type Workspace } from "./process.ts";
import { mountTmpfs, unmount } from "./small_disk.ts";

/** The time after which a storage operation counts as hung. */
export const STORAGE_TIMEOUT_MS = 300_000;

/** The object store of a test cluster. */
export interface TestArchive {
  readonly url: string;
  /** The flags that accompany the URL. */
  readonly flags: readonly string[];
  /** The environment variables with the credentials. */
  readonly env: Record<string, string>;
  /** The server, unless the archive is a directory. */
  readonly minio?: Minio;
}

/** Returns an archive in a MinIO bucket. `endpoint` may be that of a proxy. */
export function minioArchive(
  minio: Minio,
  endpoint = minio.endpoint,
): TestArchive {
  const { url } = minio.address("cluster");
  return { url, flags: ["--endpoint", endpoint], env: { ...minio.env }, minio };
}

/** Returns an archive in a new directory of the workspace. */
export function directoryArchive(workspace: Workspace): TestArchive {
  const path = workspace.path("archive");
  Deno.mkdirSync(path);
  return { url: `file://${path}`, flags: [], env: {} };
}

/** One tmpfs for each node of a cluster of three. */
export interface SmallDisks extends AsyncDisposable {
  /** Returns the data directory of a node, for `ClusterOptions`. */
  readonly dataDirectory: (name: string) => string;
}

/** Mounts a disk of `sizeBytes` for each node. Requires `tmpfsMounts()`. */
export async function mountSmallDisks(
  workspace: Workspace,
  sizeBytes: number,
): Promise<SmallDisks> {
  await using stack = new AsyncDisposableStack();
  const disk = (name: string) => workspace.path(`${name}-disk`);
  for (const name of ["node-1", "node-2", "node-3"]) {
    await Deno.mkdir(disk(name));
    await mountTmpfs(disk(name), sizeBytes);
    stack.defer(() => unmount(disk(name)));
  }
  const mounts = stack.move();
  return {
    dataDirectory: (name) => `${disk(name)}/data`,
    [Symbol.asyncDispose]: () => mounts.disposeAsync(),
  };
}

/**
 * Runs a command on packs or the archive in this process, asserts that it succeeds, and
 * returns its output. Calls must not overlap.
 */
export async function runStorage(
  cluster: Cluster,
  ...args: string[]
): Promise<string> {
  const env = { CONFIG_DIR: cluster.workspace.path("config") };
  const timeout = ["--timeout", `${STORAGE_TIMEOUT_MS}ms`];
  const { code, out, err } = await proglog(
    [...args, ...timeout, ...cluster.addresses],
    { env },
  );
  assert.equal(code, 0, `${args.join(" ")}: ${out}${err}`);
  return out;
}

/** Makes `archive` the archive of a cluster. */
export async function enableArchive(
  cluster: Cluster,
  { url, flags }: TestArchive,
): Promise<void> {
  await runStorage(cluster, "backup", "enable", "--archive", url, ...flags);
}

/** Waits until the archive has every entry that is committed now. */
export async function untilBackedUp(cluster: Cluster): Promise<void> {
  await until("the archive has all entries", async () => {
    const status = JSON.parse(
      await runStorage(cluster, "backup", "status", "--json"),
    );
    const leader = status.nodes.find(({ role }) => role === "leader");
    const backup = leader?.storage?.backup;
    return Number(backup?.backed_up_index) > 0 &&
      Number(backup.pending_entries) === 0;
  }, STORAGE_TIMEOUT_MS);
}

/** Kills the named nodes, and deletes their data directories. */
export async function destroyNodes(
  cluster: Cluster,
  names: readonly string[],
): Promise<void> {
  await Promise.all(names.map((name) => cluster.agent(name).stop("SIGKILL")));
  for (const name of names) {
    await Deno.remove(cluster.dataDirectory(name), { recursive: true });
  }
}

/** Restores the data directory of a node from an archive, and starts the node. */
export async function restoreNode(
  cluster: Cluster,
  name: string,
  { url, flags, env }: TestArchive,
): Promise<void> {
  const { code, stderr } = await cluster.workspace.run(
    [
      "backup",
      "restore",
      url,
      ...flags,
      "--data-dir",
      cluster.dataDirectory(name),
    ],
    { env },
  );
  assert.equal(code, 0, stderr);
  await cluster.launch(name);
}

/** Returns the paths of the files below a directory that match a pattern. */
export function listFiles(directory: string, pattern = "**/*"): string[] {
  return globSync(pattern, { cwd: directory })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
}

/** Returns the total size of the files below a directory that match a pattern. */
export function sumFileSizes(directory: string, pattern?: string): number {
  return listFiles(directory, pattern).reduce(
    (sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}

/** The pattern of a node's packs, relative to its data directory. */
export const PACKS = "groups/0/packs/*.pack";
/** The pattern of a node's segments, relative to its data directory. */
export const SEGMENTS = "groups/0/log/*.segment";
