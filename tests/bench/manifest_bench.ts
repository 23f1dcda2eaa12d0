// deno-lint-ignore-file no-console
/**
 * Measures what a pack job costs a leader and a follower whose manifest lists
 * 500,000 packs: the bytes of manifest that each writes, its CPU time, and the
 * longest turn of its event loop. Each replica runs in its own worker, on a real
 * disk and a directory archive. The old packs exist only in the manifest.
 *
 * Usage: `deno task bench manifest [--packs N] [--shape NAME] [--dir DIR]`
 */
import * as os from "node:os";
import { parseArgs } from "node:util";
import type { Shape } from "../core/pack/support/synthetic_manifest.ts";
import type { BenchNode, Cost } from "./manifest/node.ts";

const { values: flags } = parseArgs({
  args: Deno.args,
  options: {
    packs: { type: "string", default: "500000" },
    shape: { type: "string" },
    dir: { type: "string", default: "/tmp" },
  },
});
const ONE_LOG: Shape = {
  packCount: Number(flags.packs),
  largeLogCount: 1,
  smallLogCount: 0,
  isCompacted: false,
  offsetsPerExtent: 1,
};
const SHAPES: Record<string, Shape> = {
  one_log: ONE_LOG,
  interleaved: { ...ONE_LOG, largeLogCount: 10 },
  shared: { ...ONE_LOG, smallLogCount: 99_990 },
  compacted: { ...ONE_LOG, smallLogCount: 99_990, isCompacted: true },
};
const IDS = ["a", "b"];
const JOB_COUNT = 10;

/** A `BenchNode` in a worker. */
type Remote = {
  [M in keyof BenchNode]: BenchNode[M] extends (...args: infer A) => infer R
    ? (...args: A) => Promise<Awaited<R>>
    : never;
};

console.log(
  `${
    os.cpus()[0]?.model
  }, ${os.cpus().length} cores, Deno ${Deno.version.deno}, ` +
    `load ${os.loadavg()[0]?.toFixed(1)}`,
);
for (const [name, shape] of Object.entries(SHAPES)) {
  if ((flags.shape ?? name) !== name) continue;
  console.log(`\n${name}: ${JSON.stringify(shape)}`);
  const root = await Deno.makeTempDir({ dir: flags.dir, prefix: "proglog-" });
  const workers = new Map<string, Worker>();
  try {
    await measureShape(shape, root, IDS.map((id) => spawn(id, workers)));
  } finally {
    for (const worker of workers.values()) worker.terminate();
    await Deno.remove(root, { recursive: true });
  }
}

async function measureShape(shape: Shape, root: string, nodes: Remote[]) {
  const onAll = <T>(call: (node: Remote, n: number) => Promise<T>) =>
    Promise.all(nodes.map(call));
  await Deno.mkdir(`${root}/archive`);
  await onAll((node, n) =>
    node.configure({ id: IDS[n]!, ids: IDS, root, shape })
  );
  await onAll((node) => node.open("seed"));
  const index = await (await findLeader(nodes))[0]!.createLogs();
  await onAll((node) => node.writeManifest(index));
  await onAll((node) => node.open("measure"));
  const [leader, follower] = await findLeader(nodes) as [Remote, Remote];
  const measure = async (phase: string, count: number, step: () => unknown) => {
    await onAll((node) => node.takeCost());
    for (let n = 0; n < count; n++) {
      await step();
      await follower.waitForManifest(await leader.waitForJobs());
    }
    print(phase, "leader", await leader.takeCost());
    print(phase, "follower", await follower.takeCost());
  };
  // The first jobs publish and upload the entire synthetic manifest.
  await measure("first jobs", 2, () => leader.append());
  await measure("append", JOB_COUNT, () => leader.append());
  await measure("trim", JOB_COUNT, () => leader.trim());
  await measure("delete a log", 1, () => leader.deleteLog());
  await measure("append", JOB_COUNT, () => leader.append());
  await onAll((node) => node.stop());
}

/** Resolves to the nodes, with the leader first. */
async function findLeader(nodes: Remote[]): Promise<Remote[]> {
  for (;;) {
    for (const node of nodes) {
      if (!await node.isLeader()) continue;
      return [node, ...nodes.filter((other) => other !== node)];
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

function print(phase: string, role: string, cost: Cost): void {
  const kb = (bytes: number) => `${Math.ceil(bytes / 1000)} kB`.padStart(9);
  console.log(
    `${phase.padEnd(13)}${role.padEnd(9)}${
      `${cost.jobCount}`.padStart(3)
    } jobs; ` +
      `at most ${kb(cost.diskBytesMax)} to disk, ${
        kb(cost.archiveBytesMax)
      } to the archive; ` +
      `${
        (cost.cpuMs / cost.jobCount).toFixed(0).padStart(5)
      } ms of CPU per job; ` +
      `longest turn ${
        cost.turnMsMax.toFixed(1)
      } ms of CPU, ${cost.longTurnCount} over 20 ms`,
  );
}

/** Starts a node, and relays its messages to the other workers. */
function spawn(id: string, workers: Map<string, Worker>): Remote {
  const url = import.meta.resolve("./manifest/node.ts");
  const worker = new Worker(url, { type: "module" });
  workers.set(id, worker);
  let respond: (result: unknown) => void;
  worker.onmessage = ({ data }) =>
    "to" in data
      ? workers.get(data.to)!.postMessage(data)
      : respond(data.result);
  return new Proxy({} as Remote, {
    get: (_, method) => (...args: unknown[]) =>
      new Promise((resolve) => {
        respond = resolve;
        worker.postMessage({ method, args });
      }),
  });
}
