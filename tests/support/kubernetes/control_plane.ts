/**
 * Runs a real Kubernetes control plane on loopback: etcd, the API server, and
 * the controllers that the chart needs. It has no nodes, so a pod stays pending
 * until the fake kubelet (tests/e2e/support/kubernetes/kubelet.ts) runs it.
 */
import { join } from "node:path";
import { createCertificate } from "../../../certs/x509.ts";
import { until } from "../../e2e/support/process.ts";
import { freePort } from "../free_port.ts";
import { KubernetesApi } from "./api.ts";
import { helm, RELEASE, type Values } from "./chart.ts";

const HOST = "127.0.0.1";
const DAY_MS = 86_400_000;
const START_TIMEOUT_MS = 60_000;
const LOG_LINES = 20;
const CONTROLLERS = [
  "deployment-controller",
  "disruption-controller",
  "endpointslice-controller",
  "garbage-collector-controller",
  "persistentvolumeclaim-protection-controller",
  "replicaset-controller",
  "serviceaccount-controller",
  "statefulset-controller",
];
/** Namespace labels that select the strictest Pod Security Standard. */
const POD_SECURITY = {
  "pod-security.kubernetes.io/enforce": "restricted",
  "pod-security.kubernetes.io/warn": "restricted",
};

/** A running control plane. */
export class ControlPlane {
  readonly api: KubernetesApi;
  readonly #directory: string;
  readonly #programs: Program[] = [];

  private constructor(api: KubernetesApi, directory: string) {
    this.api = api;
    this.#directory = directory;
  }

  /**
   * Starts a control plane, runs `test` and stops it. Prints the components'
   * logs if the test fails.
   */
  static async use(
    test: (control: ControlPlane) => Promise<void>,
  ): Promise<void> {
    const directory = await Deno.makeTempDir({ prefix: "proglog_kubernetes_" });
    const url = `https://${HOST}:${await freePort()}`;
    const token = crypto.randomUUID();
    const authorityPem = await writeFiles(directory, { url, token });
    const api = new KubernetesApi({ url, token, caPem: authorityPem });
    const control = new ControlPlane(api, directory);
    try {
      await control.#start(new URL(url).port);
      await test(control);
    } catch (error) {
      for (const program of control.#programs) program.printLog();
      throw error;
    } finally {
      for (const program of control.#programs) await program.kill();
      api.close();
      await Deno.remove(directory, { recursive: true });
    }
  }

  /** The path of the kubeconfig file that selects this cluster. */
  get kubeconfig(): string {
    return join(this.#directory, "kubeconfig");
  }

  /** Runs `helm` against this cluster. */
  async helm(args: readonly string[], values?: Values): Promise<string> {
    const { kubeconfig } = this;
    return await helm(args, { kubeconfig, ...values && { values } });
  }

  async #start(port: string): Promise<void> {
    const path = (name: string) => join(this.#directory, name);
    const etcd = `http://${HOST}:${await freePort()}`;
    const peers = `http://${HOST}:${await freePort()}`;
    this.#run("etcd", {
      "data-dir": path("etcd"),
      "unsafe-no-fsync": "true",
      "listen-client-urls": etcd,
      "advertise-client-urls": etcd,
      "listen-peer-urls": peers,
      "initial-advertise-peer-urls": peers,
      "initial-cluster": `default=${peers}`,
    });
    this.#run("kube-apiserver", {
      "etcd-servers": etcd,
      "bind-address": HOST,
      "advertise-address": HOST,
      "secure-port": port,
      "tls-cert-file": path("server.pem"),
      "tls-private-key-file": path("server-key.pem"),
      "token-auth-file": path("tokens.csv"),
      "authorization-mode": "AlwaysAllow",
      "service-cluster-ip-range": "10.0.0.0/24",
      "service-account-issuer": "https://kubernetes.example",
      "service-account-key-file": path("server.pem"),
      "service-account-signing-key-file": path("server-key.pem"),
    });
    await until(
      "the API server has created the default namespace",
      async () => {
        for (const program of this.#programs) program.assertRunning();
        return await this.#secureNamespace();
      },
      START_TIMEOUT_MS,
    );
    this.#run("kube-controller-manager", {
      "kubeconfig": path("kubeconfig"),
      "controllers": CONTROLLERS.join(),
      "kube-api-qps": "1000",
      "kube-api-burst": "1000",
      "leader-elect": "false",
      "secure-port": "0",
    });
  }

  /**
   * Applies the pod security labels. Returns false if the API server is not
   * ready yet.
   */
  async #secureNamespace(): Promise<boolean> {
    const path = `/api/v1/namespaces/${RELEASE.namespace}`;
    const metadata = { labels: POD_SECURITY };
    try {
      const { status } = await this.api.request("PATCH", path, { metadata });
      return status === 200;
    } catch (error) {
      if (error instanceof TypeError) return false;
      throw error;
    }
  }

  #run(command: string, flags: Readonly<Record<string, string>>): void {
    this.#programs.push(new Program(command, flags));
  }
}

/**
 * Writes the server certificate, token file and kubeconfig, and returns the CA
 * certificate.
 */
async function writeFiles(
  directory: string,
  { url, token }: { url: string; token: string },
): Promise<string> {
  const span = {
    notBeforeMs: Date.now() - DAY_MS,
    notAfterMs: Date.now() + DAY_MS,
    uris: [],
  };
  const ca = createCertificate({
    ...span,
    commonName: "authority",
    hosts: [],
    use: { kind: "ca" },
  });
  const server = createCertificate({
    ...span,
    commonName: "kube-apiserver",
    hosts: [HOST],
    use: { kind: "leaf", server: true, client: false },
  }, ca);
  const certificate = btoa(ca.certificatePem);
  const kubeconfig = {
    apiVersion: "v1",
    kind: "Config",
    clusters: [{
      name: "test",
      cluster: { server: url, "certificate-authority-data": certificate },
    }],
    users: [{ name: "test", user: { token } }],
    contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    "current-context": "test",
  };
  const files = {
    "server.pem": server.certificatePem,
    "server-key.pem": server.keyPem,
    "tokens.csv": `${token},test,test,"system:masters"\n`,
    "kubeconfig": JSON.stringify(kubeconfig),
  };
  for (const [name, text] of Object.entries(files)) {
    await Deno.writeTextFile(join(directory, name), text, { mode: 0o600 });
  }
  return ca.certificatePem;
}

/** A control plane component that runs as a child process. */
class Program {
  readonly #command: string;
  readonly #child: Deno.ChildProcess;
  readonly #reading: Promise<void>;
  #log = "";
  #hasEnded = false;

  constructor(command: string, flags: Readonly<Record<string, string>>) {
    this.#command = command;
    this.#child = new Deno.Command(command, {
      args: Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
      // Trades memory for less CPU time in Go's garbage collector.
      env: { GOGC: "400" },
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    this.#reading = this.#read();
  }

  assertRunning(): void {
    if (this.#hasEnded) throw new Error(`${this.#command} has exited`);
  }

  printLog(): void {
    const tail = this.#log.split("\n").slice(-LOG_LINES).join("\n");
    console.error(`--- ${this.#command}\n${tail}`);
  }

  async kill(): Promise<void> {
    if (!this.#hasEnded) this.#child.kill("SIGKILL");
    await this.#child.status;
    await this.#reading;
  }

  async #read(): Promise<void> {
    const text = this.#child.stderr.pipeThrough(new TextDecoderStream());
    for await (const chunk of text) this.#log += chunk;
    this.#hasEnded = true;
  }
}
