/** Follows "Restore from an archive" in deploy/helm/proglog/README.md. */
import assert from "node:assert/strict";
import {
  dnsmasq,
  etcd,
  helmProgram,
  kubectl,
  kubernetes,
} from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { CLIENT, DNS, Kubernetes } from "./support/kubernetes/cluster.ts";
import { isolatedNetwork, Network } from "./support/network.ts";
import { readScript } from "./support/page_commands.ts";
import { until, Workspace } from "./support/process.ts";

const README = "../deploy/helm/proglog/README.md";
const PODS = ["proglog-0", "proglog-1", "proglog-2"];
const ARCHIVE = "file:///archive";
/** Values that mount one shared volume in all pods, in place of a bucket. */
const VALUES = {
  extraVolumes: [{
    name: "archive",
    persistentVolumeClaim: { claimName: "archive" },
  }],
  extraVolumeMounts: [{ name: "archive", mountPath: "/archive" }],
};

testWith(
  allOf(
    isolatedNetwork(),
    helmProgram(),
    kubectl(),
    kubernetes(),
    etcd(),
    dnsmasq(),
  ),
  "the steps of the chart's README restore an archive into a new cluster",
  () =>
    Network.use(
      [DNS, CLIENT, ...PODS],
      (network) =>
        Workspace.use(async (workspace) => {
          await Deno.writeTextFile(
            workspace.path("values.yaml"),
            JSON.stringify(VALUES),
          );
          await Kubernetes.use(workspace, network, restore);
        }),
    ),
);

async function restore(cluster: Kubernetes): Promise<void> {
  const run = (args: string) =>
    cluster.runScript(`kubectl exec proglog-0 -- proglog ${args}`);
  const readId = async () => /^cluster (\w+)/m.exec(await run("status"))![1];
  await cluster.installAsDocumented("-f values.yaml");
  await run("produce kept");
  await run(`backup enable --archive ${ARCHIVE}`);
  await until(
    "the archive has the record",
    async () => /up to date; it can restore/.test(await run("backup status")),
    60_000,
  );
  const oldId = await readId();

  const script = await readScript(README, "remove", "restore", "reinstall");
  await cluster.runScript(script.replace("s3://BUCKET/PREFIX", ARCHIVE));
  assert.notEqual(await readId(), oldId);
  assert.equal(await run("consume"), "kept\n");
  assert.match(
    await run("status --check --wait --timeout 60s"),
    /3 of 3 voters/,
  );
}
