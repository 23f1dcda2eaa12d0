/**
 * Tests the Helm chart with real Helm and Kubernetes controllers, and pods that
 * run in network namespaces. The test runs the block "helm" of docs/deployment.md,
 * and then performs the operations of the chart's README under load.
 */
import assert from "node:assert/strict";
import {
  dnsmasq,
  etcd,
  helmProgram,
  kcat,
  kubectl,
  kubernetes,
} from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { scale } from "../support/scale.ts";
import { CLIENT, DNS, Kubernetes } from "./support/kubernetes/cluster.ts";
import { fetchLogStatus } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { isolatedNetwork, Network } from "./support/network.ts";
import { readNode } from "./support/read_node.ts";
import { until, Workspace } from "./support/process.ts";

const PODS = Array.from({ length: 5 }, (_, n) => `proglog-${n}`);
/**
 * A lighter load than in other tests, which leaves CPU time for starting pods.
 */
const PAUSE_MS = scale({ small: 250, full: 50 });
const VOTERS_TIMEOUT_MS = 120_000;

testWith(
  allOf(
    isolatedNetwork(),
    helmProgram(),
    kubectl(),
    kubernetes(),
    etcd(),
    dnsmasq(),
    kcat(),
  ),
  "the Helm chart loses no records through scaling, eviction, upgrades and a rollback",
  async () => {
    await Network.use([DNS, CLIENT, ...PODS], async (network) => {
      await Workspace.use(async (workspace) => {
        await Kubernetes.use(workspace, network, operate);
      });
    });
  },
);

async function operate(kubernetes: Kubernetes): Promise<void> {
  await kubernetes.installAsDocumented("--set replicas=1");
  await kubernetes.checkHealth("proglog-0");
  const load = new Load(kubernetes, { pauseMs: PAUSE_MS });
  await load.untilAcknowledged(20);
  await kubernetes.install({ replicas: 5 });
  assert.equal(kubernetes.startsCount, 5, "scaling up restarted a pod");
  await untilVoters(kubernetes);
  await kubernetes.install({ replicas: 3 });
  for (const name of PODS.slice(3)) {
    await kubernetes.run("cluster", "remove", name, "--yes");
  }
  await untilVoters(kubernetes);
  // Drain all machines at once. The disruption budget allows only one eviction.
  const gone = (await evictAll(kubernetes)).filter((isGone) => isGone);
  assert.equal(gone.length, 1, "wrong number of evicted pods");
  const values = {
    replicas: 3,
    config: { "log-format": "json" },
    kafka: { enabled: true },
  };
  await kubernetes.install(values);
  await checkKafka(kubernetes);
  await load.untilAcknowledged(20);
  await breakAndRollBack(kubernetes, load);
  const history = await load.check();
  await kubernetes.uninstall();
  // Two of the reused volumes belong to nodes that were removed.
  await kubernetes.install({ ...values, replicas: 5 });
  await untilVoters(kubernetes);
  const kept = await readNode(kubernetes, "proglog-0");
  assert.deepEqual(kept, history);
}

/** Checks that kcat reaches the leader's pod by way of the client service. */
async function checkKafka(kubernetes: Kubernetes): Promise<void> {
  await kubernetes.run("topics", "create", "events");
  const kcat = [
    "kcat -b proglog.default:9092 -t events -X security.protocol=ssl",
    "-X ssl.endpoint.identification.algorithm=https",
    "-X ssl.ca.location=/etc/proglog/ca.pem",
    "-X ssl.certificate.location=/etc/proglog/root-client.pem",
    "-X ssl.key.location=/etc/proglog/root-client-key.pem",
  ].join(" ");
  const { stdout, stderr } = await kubernetes.startClient({
    entrypoint: ["timeout", "60", "sh", "-ec"],
    args: [`echo hello | ${kcat} -P -X enable.idempotence=true; ${kcat} -C -e`],
  }).output();
  const decoder = new TextDecoder();
  assert.equal(decoder.decode(stdout), "hello\n", decoder.decode(stderr));
}

function evictAll(kubernetes: Kubernetes): Promise<boolean[]> {
  return Promise.all(kubernetes.names.map((name) => kubernetes.evict(name)));
}

/**
 * Applies a broken upgrade, checks that it takes down only one pod, and rolls
 * it back.
 */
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

/** Waits until the voters are exactly the running pods. */
async function untilVoters(kubernetes: Kubernetes): Promise<void> {
  const { names } = kubernetes;
  await until(`the voters are ${names}`, async () => {
    const logs = await Promise.all(
      names.map((name) => fetchLogStatus(kubernetes.address(name))),
    );
    const leader = logs.find((log) => log?.raft.is_leader);
    const voters = leader?.raft.replicas
      .filter(({ role }) => role === "voter").map(({ name }) => name);
    return voters?.sort().join() === names.join();
  }, VOTERS_TIMEOUT_MS);
}
