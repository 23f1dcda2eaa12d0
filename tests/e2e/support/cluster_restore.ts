/** Replaces a cluster with its restore at the same addresses, and brings the old one back. */
import type { Cluster } from "./cluster.ts";
import { until } from "./process.ts";

/** Enables an archive, stops the cluster, and starts its restore. The old data is kept. */
export async function restoreInPlace(cluster: Cluster): Promise<void> {
  const { workspace, names } = cluster;
  const [first, ...others] = names;
  await Deno.mkdir(workspace.path("archive"));
  const url = `file://${workspace.path("archive")}`;
  await cluster.run("backup", "enable", "--archive", url);
  const restore = ["backup", "restore", url, "--data-dir"];
  const restored = workspace.path("restored");
  await until(
    "the archive can be restored",
    async () => (await workspace.run([...restore, restored])).code === 0,
  );
  await Promise.all(names.map((name) => cluster.agent(name).stop("SIGTERM")));
  for (const name of names) {
    await Deno.rename(
      cluster.dataDirectory(name),
      getOldDirectory(cluster, name),
    );
  }
  await Deno.rename(restored, cluster.dataDirectory(first));
  await cluster.launch(first);
  const join = ["--join", cluster.seed(first)];
  await Promise.all(others.map((name) => cluster.launch(name, join)));
  await cluster.untilVoters(names);
}

/** Restarts nodes with the data that they had before `restoreInPlace`. */
export async function startWithOldData(
  cluster: Cluster,
  names: readonly string[],
): Promise<void> {
  await Promise.all(names.map((name) => cluster.agent(name).stop("SIGTERM")));
  for (const name of names) {
    const directory = cluster.dataDirectory(name);
    await Deno.remove(directory, { recursive: true });
    await Deno.rename(getOldDirectory(cluster, name), directory);
  }
  await Promise.all(names.map((name) => cluster.launch(name)));
}

function getOldDirectory(cluster: Cluster, name: string): string {
  return cluster.workspace.path(`${name}.old`);
}
