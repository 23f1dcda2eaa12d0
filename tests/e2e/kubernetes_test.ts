/**
 * The Helm chart at work: Helm installs it, the controllers of Kubernetes make
 * its pods, and these run in network namespaces, under load while an operator
 * does all that the page on deploying says.
 */
import assert from "node:assert/strict";
import { dnsmasq, etcd, helmProgram, kubernetes } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { CLIENT, DNS, Kubernetes } from "./support/kubernetes/cluster.ts";
import { askLog } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { isolatedNetwork, Network } from "./support/network.ts";
import { readNode } from "./support/read_node.ts";
import { until, Workspace } from "./support/process.ts";

const PODS = Array.from({ length: 5 }, (_, n) => `proglog-${n}`);
/** Other tests load a cluster more; here the processor is for many starts. */
const PAUSE_MS = 50;
const VOTERS_TIMEOUT_MS = 120_000;
/** As NOTES.txt of the chart has them. */
const HOSTS = [
  "proglog.default",
  "*.proglog-headless.default.svc.cluster.local",
];

testWith(
  allOf(isolatedNetwork(), helmProgram(), kubernetes(), etcd(), dnsmasq()),
  "the chart under load: 1 pod, 5, 3, drained machines, an update, a broken one, a rollback; nothing is lost",
  async () => {
    await Network.use([DNS, CLIENT, ...PODS], async (network) => {
      await Workspace.use(async (workspace) => {
        const hosts = [...HOSTS, ...network.hosts];
        const flags = hosts.flatMap((host) => ["--host", host]);
        const renewed = await workspace.run(["certs", "renew", ...flags]);
        assert.equal(renewed.code, 0, renewed.stderr);
        await Kubernetes.use(workspace, network, async (kubernetes) => {
          await kubernetes.createSecret(
            "proglog-tls",
            await credentials(workspace),
          );
          await operate(kubernetes);
        });
      });
    });
  },
);

async function operate(kubernetes: Kubernetes): Promise<void> {
  await kubernetes.install({ replicas: 1 });
  await kubernetes.checkHealth("proglog-0");
  const load = new Load(kubernetes, { pauseMs: PAUSE_MS });
  await load.untilAcknowledged(20);
  await kubernetes.install({ replicas: 5 });
  assert.equal(kubernetes.startsCount, 5, "growth restarts nobody");
  await untilVoters(kubernetes);
  await kubernetes.install({ replicas: 3 });
  for (const name of PODS.slice(3)) await kubernetes.run("remove", name);
  await untilVoters(kubernetes);
  // All machines are drained at once: one pod may go. It comes back updated.
  const gone = (await evictAll(kubernetes)).filter((isGone) => isGone);
  assert.equal(gone.length, 1, "pods that went");
  const values = { replicas: 3, config: { "log-format": "json" } };
  await kubernetes.install(values);
  await load.untilAcknowledged(20);
  await breakAndRollBack(kubernetes, load);
  const history = await load.check();
  await kubernetes.uninstall();
  // Two of the volumes are of nodes that were removed.
  await kubernetes.install({ ...values, replicas: 5 });
  await untilVoters(kubernetes);
  const kept = await readNode(kubernetes, "proglog-0");
  assert.deepEqual(kept, history);
}

function evictAll(kubernetes: Kubernetes): Promise<boolean[]> {
  return Promise.all(kubernetes.names.map((name) => kubernetes.evict(name)));
}

/** An upgrade that cannot start takes one pod, and the others go on. */
async function breakAndRollBack(
  kubernetes: Kubernetes,
  load: Load,
): Promise<void> {
  await kubernetes.installBroken({ replicas: 3, config: { typo: 1 } });
  assert.deepEqual(await evictAll(kubernetes), [false, false, true]);
  await load.untilAcknowledged(20);
  await kubernetes.rollBack();
  await load.untilAcknowledged(20);
  assert.deepEqual(kubernetes.crashed, ["proglog-2"]);
}

/** Waits until the pods, and nobody else, are voters. */
async function untilVoters(kubernetes: Kubernetes): Promise<void> {
  const { names } = kubernetes;
  await until(`${names} vote`, async () => {
    const logs = await Promise.all(
      names.map((name) => askLog(kubernetes.address(name))),
    );
    const leader = logs.find((log) => log?.raft.is_leader);
    const voters = leader?.raft.replicas
      .filter(({ role }) => role === "voter").map(({ name }) => name);
    return voters?.sort().join() === names.join();
  }, VOTERS_TIMEOUT_MS);
}

async function credentials(
  workspace: Workspace,
): Promise<Record<string, string>> {
  const directory = workspace.path("config");
  const files = [...Deno.readDirSync(directory)].map(({ name }) => name);
  const wanted = files.filter((name) => !name.startsWith("ca-key"));
  const texts = wanted.map(async (name) =>
    [name, await Deno.readTextFile(`${directory}/${name}`)] as const
  );
  return Object.fromEntries(await Promise.all(texts));
}
