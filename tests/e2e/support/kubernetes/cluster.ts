/**
 * A Kubernetes cluster for testing one Helm release. The control plane is real,
 * and the nodes are simulated by kubelet.ts. The methods correspond to an
 * operator's Helm and kubectl commands.
 */
import assert from "node:assert/strict";
import {
  CHART,
  RELEASE,
  type Values,
} from "../../../support/kubernetes/chart.ts";
import { ControlPlane } from "../../../support/kubernetes/control_plane.ts";
import type { Network } from "../network.ts";
import type { NodeAddress } from "../node_link.ts";
import { readScript, runShell } from "../page_commands.ts";
import { type RunOptions, until, type Workspace } from "../process.ts";
import { type ContainerOptions, Image } from "./image.ts";
import { NameServer } from "../name_server.ts";
import { Kubelet, PODS, resolvConf } from "./kubelet.ts";

/** The name of the DNS server's node in the test network. */
export const DNS = "dns";
/** The name of the clients' node in the test network. */
export const CLIENT = "client";
/**
 * A generous timeout, because many agents start at once on a shared machine.
 */
const READY_TIMEOUT_MS = 180_000;
const WAIT = ["--wait", `--timeout=${READY_TIMEOUT_MS}ms`];
const RPC_PORT = 8400;
const TOO_MANY_REQUESTS = 429;

interface Components {
  readonly network: Network;
  readonly image: Image;
  readonly dns: NameServer;
  readonly control: ControlPlane;
  readonly kubelet: Kubelet;
}

/** A running Kubernetes cluster. */
export class Kubernetes {
  readonly #workspace: Workspace;
  readonly #components: Components;

  private constructor(workspace: Workspace, parts: Components) {
    this.#workspace = workspace;
    this.#components = parts;
  }

  /**
   * Starts the cluster, runs `test`, and stops the cluster. The network must
   * have nodes for `DNS`, `CLIENT` and each pod.
   */
  static async use(
    workspace: Workspace,
    network: Network,
    test: (kubernetes: Kubernetes) => Promise<void>,
  ): Promise<void> {
    const { directory } = workspace;
    const image = await Image.build(workspace.path("image"));
    const { host, namespace = "" } = network.location(DNS);
    const dns = await NameServer.start({ namespace, host, directory });
    try {
      await ControlPlane.use(async (control) => {
        const volumes = workspace.path("volumes");
        const { api } = control;
        const shared = { network, image, dns };
        const kubelet = new Kubelet({ ...shared, api, directory: volumes });
        const parts = { ...shared, control, kubelet };
        const running = kubelet.run();
        try {
          const cluster = new Kubernetes(workspace, parts);
          await Promise.race([test(cluster), running]);
        } catch (error) {
          kubelet.printLogs();
          throw error;
        } finally {
          kubelet.stop();
        }
        await running;
      });
    } finally {
      await dns.stop();
    }
  }

  /**
   * Creates the certificates and installs the release with the commands of
   * docs/deployment.md, to which it appends `flags` for Helm. The workspace and the
   * clients get the same certificates.
   */
  async installAsDocumented(flags: string): Promise<void> {
    // The test process connects to the pods by address.
    const hosts = this.#components.network.hosts.map((host) =>
      `--host ${host}`
    );
    const script = (await readScript("deployment.md", "helm"))
      .replace("certs init", `certs init ${hosts.join(" ")}`)
      .replace("registry.example.net/", "");
    await Deno.symlink(`${CHART}/../..`, this.#workspace.path("deploy"));
    await this.runScript(`${script.trim()} ${flags}
      cp certs/* config
      install -D -m 0644 -t client certs/ca.pem certs/root-client*.pem`);
    await this.untilReady();
  }

  /**
   * Runs an operator's shell commands in the workspace, and returns their stdout. It
   * stands in for `kubectl exec`, which needs a real kubelet.
   */
  async runScript(script: string): Promise<string> {
    const { control, kubelet } = this.#components;
    const exports = `export KUBECONFIG=${control.kubeconfig} HOME=$PWD\n`;
    let output = "";
    for (
      const command of script.replaceAll("\\\n", "").trim().split(/(?<!\|)\n/)
    ) {
      const [, pod, args] = /^kubectl exec (\S+) -- (.*)/.exec(command) ?? [];
      output += pod === undefined
        ? await kubelet.reclaimAfter(() =>
          runShell(this.#workspace, exports + command)
        )
        : await this.exec(pod, args.split(/ +/));
    }
    return output;
  }

  /** Waits until a pod is running, runs a command in it, and returns its stdout. */
  async exec(name: string, command: readonly string[]): Promise<string> {
    const { pods } = this.#components.kubelet;
    await until(`${name} is running`, () => pods.has(name), READY_TIMEOUT_MS);
    const { code, stdout, stderr } = await pods.get(name)!.exec(command)
      .output();
    const text = new TextDecoder();
    // Accept exit code 3 (degraded), which a slow disk causes on a busy machine.
    assert.ok(
      code === 0 || code === 3,
      text.decode(stdout) + text.decode(stderr),
    );
    return text.decode(stdout);
  }

  /** Installs or upgrades the release and waits until all pods are ready. */
  async install(values: Values): Promise<void> {
    const args = ["--install", RELEASE.name, CHART];
    await this.#components.control.helm(["upgrade", ...args, ...WAIT], values);
    await this.untilReady();
  }

  /**
   * Upgrades the release with broken values and waits until a pod has crashed.
   */
  async installBroken(values: Values): Promise<void> {
    const args = ["upgrade", RELEASE.name, CHART];
    await this.#components.control.helm(args, values);
    const hasCrashed = () => this.crashed.length > 0;
    await until("a pod has crashed", hasCrashed, READY_TIMEOUT_MS);
  }

  /** Rolls back to the previous revision and waits until all pods are ready. */
  async rollBack(): Promise<void> {
    await this.#components.control.helm(["rollback", RELEASE.name, ...WAIT]);
    await this.untilReady();
  }

  /** Uninstalls the release and waits until all pods are gone. */
  async uninstall(): Promise<void> {
    await this.#components.control.helm(["uninstall", RELEASE.name, ...WAIT]);
    const isEmpty = () => this.names.length === 0;
    await until("all pods are gone", isEmpty, READY_TIMEOUT_MS);
  }

  /**
   * Requests the eviction of a pod, as `kubectl drain` does. Returns whether
   * the disruption budget allowed it.
   */
  async evict(name: string): Promise<boolean> {
    const eviction = {
      apiVersion: "policy/v1",
      kind: "Eviction",
      metadata: { name },
    };
    const { api } = this.#components.control;
    const path = `${PODS}/${name}/eviction`;
    const { status, object } = await api.request("POST", path, eviction);
    const isRejected = status === TOO_MANY_REQUESTS;
    assert.ok(isRejected || status === 201, JSON.stringify(object));
    return !isRejected;
  }

  /**
   * Waits until the StatefulSet has exactly its desired number of pods, and all
   * are ready.
   */
  async untilReady(): Promise<void> {
    const { api } = this.#components.control;
    const { namespace, name } = RELEASE;
    const path = `/apis/apps/v1/namespaces/${namespace}/statefulsets/${name}`;
    await until("all pods are ready", async () => {
      const { spec } = await api.get(path);
      const pods = await api.list(PODS);
      return pods.length === spec.replicas &&
        pods.every(({ metadata, status }) =>
          metadata.deletionTimestamp === undefined &&
          status.conditions?.some(isReady)
        );
    }, READY_TIMEOUT_MS);
  }

  /**
   * A workspace that runs each client command in its own container inside the
   * cluster.
   */
  get workspace(): Pick<Workspace, "spawn"> {
    return {
      spawn: (args: string[], { stdin }: RunOptions = {}) =>
        this.startClient({
          args,
          stdin: stdin === undefined ? "null" : "piped",
        }),
    };
  }

  /** Starts a container inside the cluster, with certificates in /etc/proglog. */
  startClient(
    options: Pick<ContainerOptions, "entrypoint" | "args" | "stdin">,
  ): Deno.ChildProcess {
    const { network, image, dns } = this.#components;
    const { namespace = "" } = network.location(CLIENT);
    const resolver = this.#workspace.path("client_resolv.conf");
    Deno.writeTextFileSync(resolver, resolvConf(dns));
    const volumes = [
      { from: this.#workspace.path("client"), to: "/etc/proglog" },
      { from: resolver, to: "/etc/resolv.conf" },
    ];
    return image.start({ ...options, namespace, volumes });
  }

  /** Runs a client command inside the cluster, retrying until it succeeds. */
  async run(...args: string[]): Promise<void> {
    await until(`${args.join(" ")} succeeds`, async () => {
      const child = this.workspace.spawn([...args, ...this.addresses]);
      return (await child.output()).success;
    }, READY_TIMEOUT_MS);
  }

  /**
   * Runs the image's HEALTHCHECK command in a pod's network namespace and
   * asserts that it succeeds.
   */
  async checkHealth(name: string): Promise<void> {
    const { network, image } = this.#components;
    const [, ...args] = image.healthCheck;
    const { namespace = "" } = network.location(name);
    const child = image.start({ namespace, args });
    const { success, stderr } = await child.output();
    assert.ok(success, new TextDecoder().decode(stderr));
  }

  /** The sorted names of the running pods. */
  get names(): string[] {
    return [...this.#components.kubelet.pods.keys()].sort();
  }

  /** The total number of pods started so far. */
  get startsCount(): number {
    return this.#components.kubelet.startsCount;
  }

  /** The names of the pods that exited without being stopped. */
  get crashed(): string[] {
    return this.#components.kubelet.crashed;
  }

  /** The `--addr` flag for clients inside the cluster. */
  get addresses(): string[] {
    const { name, namespace } = RELEASE;
    return ["--addr", `${name}.${namespace}:${RPC_PORT}`];
  }

  /** Returns the address at which the test process can reach a pod. */
  address(name: string): NodeAddress {
    const pod = this.#components.kubelet.pods.get(name) ?? assert.fail(name);
    return {
      host: pod.address,
      port: RPC_PORT,
      configDirectory: this.#workspace.path("config"),
    };
  }
}

function isReady({ type, status }: { type: string; status: string }): boolean {
  return type === "Ready" && status === "True";
}
