/** Tests the chart's console with real Helm and Kubernetes controllers. */
import assert from "node:assert/strict";
import {
  curl,
  dnsmasq,
  etcd,
  helmProgram,
  kubectl,
  kubernetes,
} from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import {
  ADMIN,
  createAdminScript,
  createCallScript,
  type Visit,
} from "./support/console_visit.ts";
import { CLIENT, DNS, Kubernetes } from "./support/kubernetes/cluster.ts";
import { DEPLOYMENT_NODES } from "./support/kubernetes/kubelet.ts";
import { isolatedNetwork, Network } from "./support/network.ts";
import { until, Workspace } from "./support/process.ts";

const SERVICE = "proglog-console.default";
const UPGRADE =
  "helm upgrade proglog deploy/helm/proglog --reuse-values --wait --timeout 3m";

testWith(
  allOf(
    isolatedNetwork(),
    helmProgram(),
    kubectl(),
    kubernetes(),
    etcd(),
    dnsmasq(),
    curl(),
  ),
  "the Helm chart adds a console with logins to a running cluster",
  async () => {
    const names = [DNS, CLIENT, "proglog-0", ...DEPLOYMENT_NODES];
    await Network.use(names, async (network) => {
      await Workspace.use(async (workspace) => {
        await Kubernetes.use(workspace, network, operate);
      });
    });
  },
);

async function operate(kubernetes: Kubernetes): Promise<void> {
  await kubernetes.installAsDocumented("--set replicas=1");
  const notes = await kubernetes.runScript(
    `${UPGRADE} --set console.enabled=true`,
  );
  await kubernetes.exec("proglog-0", ["sh", "-ec", createAdminScript(notes)]);
  // The browser reaches localhost, as with `kubectl port-forward`.
  const forwarded = {
    url: "https://localhost:8500",
    flags: `--cacert /etc/proglog/ca.pem --connect-to ::${SERVICE}:`,
  };
  await createTopic(kubernetes, forwarded, "first");

  await kubernetes.runScript(`
    CONFIG_DIR=own proglog certs init --host ${SERVICE}
    install -m 0644 own/ca.pem client/own-ca.pem
    kubectl create secret tls own --cert own/server.pem --key own/server-key.pem
    ${UPGRADE} --set console.tls.secretName=own --set console.replicas=2`);
  const direct = {
    url: `https://${SERVICE}:8500`,
    flags: "--cacert /etc/proglog/own-ca.pem",
  };
  await createTopic(kubernetes, direct, "second");

  await kubernetes.runScript(
    `${UPGRADE} --set console.tls.secretName= --set console.behindProxy=https://tools.test/`,
  );
  const proxied = {
    url: `http://${SERVICE}:8500`,
    origin: "https://tools.test",
    flags: "-H 'host: tools.test' -H 'x-forwarded-proto: https'",
  };
  await createTopic(kubernetes, proxied, "third");
  assert.match(
    await kubernetes.exec("proglog-0", ["proglog", "topics", "list"]),
    /^first .*^second .*^third /ms,
  );
  assert.deepEqual(kubernetes.crashed, []);
}

/** Logs in to the console, once its rollout has ended, and creates a topic. */
async function createTopic(
  kubernetes: Kubernetes,
  visit: Visit,
  name: string,
): Promise<void> {
  const run = (script: string) =>
    kubernetes.startClient({ entrypoint: ["sh", "-c", script] }).output();
  await kubernetes.runScript(
    "kubectl rollout status deployment/proglog-console --timeout 3m",
  );
  // A pod of the previous rollout serves until it has ended, perhaps with other TLS.
  await until(
    "the previous pods have ended",
    async () =>
      !(await kubernetes.runScript("kubectl get pods")).includes("Terminating"),
  );
  const probe = `curl -sf --max-time 5 ${visit.flags} ${visit.url}/healthz`;
  await until("DNS has the new pods", async () => (await run(probe)).success);
  const { success, stdout, stderr } = await run(
    createCallScript({ ...visit, login: ADMIN }, "Topics/Create", {
      name,
      partitionCount: 1,
    }),
  );
  const decoder = new TextDecoder();
  assert.ok(success, decoder.decode(stdout) + decoder.decode(stderr));
}
