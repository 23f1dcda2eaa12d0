/**
 * Simulates the scheduler, the kubelets and the DNS of a Kubernetes cluster.
 * Each pod that the controllers create runs in a network namespace and gets a
 * new IP address on every start. Service names resolve to their ready
 * endpoints.
 */
import type { KubernetesApi } from "../../../support/kubernetes/api.ts";
import {
  type KubernetesObject,
  RELEASE,
} from "../../../support/kubernetes/chart.ts";
import type { NameServer } from "../name_server.ts";
import type { Network } from "../network.ts";
import type { Image } from "./image.ts";
import { Pod } from "./pod.ts";

const MACHINE = "machine";
const POLL_MS = 500;
const LOG_LINES = 40;
const SERVICE = "kubernetes.io/service-name";
const ZONE = `${RELEASE.namespace}.svc.cluster.local`;
const CORE = `/api/v1/namespaces/${RELEASE.namespace}`;
/** The API path of the release's pods. */
export const PODS = `${CORE}/pods`;
const CLAIMS = `${CORE}/persistentvolumeclaims`;
const ENDPOINTS =
  `/apis/discovery.k8s.io/v1/namespaces/${RELEASE.namespace}/endpointslices`;

/** The nodes of the test network for the pods of a Deployment, whose names are random. */
export const DEPLOYMENT_NODES = [
  "replica-1",
  "replica-2",
  "replica-3",
  "replica-4",
  "replica-5",
];

/** The dependencies of a `Kubelet`. */
export interface KubeletOptions {
  readonly api: KubernetesApi;
  readonly network: Network;
  readonly image: Image;
  readonly dns: NameServer;
  /** The directory that holds the pods' volumes. */
  readonly directory: string;
}

/** Runs the pods that appear in the API server and reports their status. */
export class Kubelet {
  readonly #options: KubeletOptions;
  readonly #pods = new Map<string, Pod>();
  /** The task that manages each pod from start to deletion, by pod UID. */
  readonly #podTasks = new Map<string, Promise<void>>();
  /** The UIDs of the pods that are marked for deletion. */
  readonly #terminating = new Set<string>();
  readonly #crashed = new Set<string>();
  /** The number of pods that Deployments have created. */
  #replicaCount = 0;
  /** The DNS records that were published last, for detecting changes. */
  #publishedRecords = "";
  #isStopped = false;
  /** The functions that end the current pauses. */
  readonly #wakers = new Set<() => void>();

  constructor(options: KubeletOptions) {
    this.#options = options;
  }

  /**
   * Runs pods until `stop()` is called. Rejects as soon as managing any pod
   * fails.
   */
  async run(): Promise<void> {
    const { api } = this.#options;
    await api.create("/api/v1/nodes", { metadata: { name: MACHINE } });
    const { promise, reject } = Promise.withResolvers<never>();
    await Promise.race([promise, this.#watch(reject)]);
  }

  async #watch(fail: (reason: unknown) => void): Promise<void> {
    while (!this.#isStopped) {
      for (const object of await this.#options.api.list(PODS)) {
        const { uid, deletionTimestamp } = object["metadata"];
        if (deletionTimestamp !== undefined) this.#terminating.add(uid);
        if (this.#podTasks.has(uid)) continue;
        const task = this.#managePod(object);
        task.catch((error) => this.#isStopped || fail(error));
        this.#podTasks.set(uid, task);
      }
      await this.#publish();
      await this.#pause();
    }
  }

  /**
   * Binds and starts a pod, reports its readiness, and stops it when it is
   * deleted.
   */
  async #managePod({ metadata, spec }: KubernetesObject): Promise<void> {
    const { api } = this.#options;
    const { name, uid } = metadata;
    const path = `${PODS}/${name}`;
    const target = { kind: "Node", name: MACHINE };
    const binding = { metadata: { name, uid }, target };
    const { status } = await api.request("POST", `${path}/binding`, binding);
    // The pod was deleted or replaced before it could be bound.
    if (status === 404 || status === 409) return;
    const pod = await this.#start(name, spec);
    let isReady: boolean | undefined;
    while (!this.#terminating.has(uid) && !this.#isStopped) {
      const wasReady = isReady;
      isReady = await pod.isReady();
      if (pod.hasEnded) this.#crashed.add(name);
      if (isReady !== wasReady) {
        const patch = { status: createPodStatus(pod.address, isReady) };
        await api.merge(`${path}/status`, patch);
      }
      await this.#pause();
    }
    if (this.#isStopped) return;
    await pod.stop();
    this.#pods.delete(name);
    const preconditions = { uid };
    await api.delete(path, { gracePeriodSeconds: 0, preconditions });
  }

  async #start(name: string, spec: KubernetesObject): Promise<Pod> {
    const { api, network, image, directory, dns } = this.#options;
    // Only the pods of a StatefulSet have a host name.
    const node = spec["hostname"] ??
      DEPLOYMENT_NODES[this.#replicaCount++ % DEPLOYMENT_NODES.length];
    network.move(node);
    const { host: address, namespace = "" } = network.location(node);
    const fullName = `${spec["hostname"]}.${spec["subdomain"]}.${ZONE}`;
    const pod = await Pod.start({
      name,
      namespace,
      address,
      spec,
      image,
      directory,
      read: async (kind, source) => {
        const path = `${CORE}/${kind}/${source}`;
        return (await api.get(path))["data"];
      },
      files: {
        "/etc/resolv.conf": resolvConf(dns),
        "/etc/hosts": `${address} ${fullName} ${name}\n`,
      },
    });
    this.#pods.set(name, pod);
    return pod;
  }

  /** Publishes DNS records for the ready endpoints of each service. */
  async #publish(): Promise<void> {
    const slices = await this.#options.api.list(ENDPOINTS);
    const hosts = slices.flatMap(({ metadata, endpoints }) => {
      const service = `${metadata.labels[SERVICE]}.${ZONE}`;
      const ready: KubernetesObject[] = (endpoints ?? [])
        .filter(({ conditions }: KubernetesObject) => conditions.ready);
      return ready.flatMap(({ addresses: [address], hostname }) => {
        const names = hostname
          ? [`${hostname}.${service}`, service]
          : [service];
        return names.map((name) => [name, address] as const);
      });
    });
    const names = hosts.sort().join("\n");
    if (names === this.#publishedRecords) return;
    this.#publishedRecords = names;
    await this.#options.dns.publish({ hosts });
  }

  /** The running pods, by name. */
  get pods(): ReadonlyMap<string, Pod> {
    return this.#pods;
  }

  /** The total number of pods started so far. */
  get startsCount(): number {
    return this.#podTasks.size;
  }

  /**
   * The names of the pods that exited without being stopped. They are not
   * restarted.
   */
  get crashed(): string[] {
    return [...this.#crashed];
  }

  /** Runs `action`, and then deletes the volumes of the claims that it has deleted. */
  async reclaimAfter<T>(action: () => Promise<T>): Promise<T> {
    const { api, directory } = this.#options;
    const listClaims = async () =>
      new Set<string>(
        (await api.list(CLAIMS)).map(({ metadata }) => metadata.name),
      );
    const before = await listClaims();
    const result = await action();
    for (const claim of before.difference(await listClaims())) {
      await Deno.remove(`${directory}/${claim}`, { recursive: true });
    }
    return result;
  }

  /** Prints the end of each pod's log. */
  printLogs(): void {
    for (const { name, log } of this.#pods.values()) {
      const tail = log.split("\n").slice(-LOG_LINES).join("\n");
      console.error(`--- ${name}\n${tail}`);
    }
  }

  /** Kills all pods and makes `run()` return. */
  stop(): void {
    this.#isStopped = true;
    for (const wake of this.#wakers) wake();
    for (const pod of this.#pods.values()) pod.kill();
  }

  /** Waits for the next poll. `stop()` ends the wait, so that no timer outlives a test. */
  #pause(): Promise<void> {
    if (this.#isStopped) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        this.#wakers.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, POLL_MS);
      this.#wakers.add(wake);
    });
  }
}

/** Returns the contents of /etc/resolv.conf for a pod. */
export function resolvConf({ host }: NameServer): string {
  const search = `${ZONE} svc.cluster.local cluster.local`;
  return `nameserver ${host}\nsearch ${search}\noptions ndots:5\n`;
}

function createPodStatus(podIP: string, isReady: boolean): KubernetesObject {
  const conditions = ["ContainersReady", "Ready"]
    .map((type) => ({ type, status: isReady ? "True" : "False" }));
  return { phase: "Running", podIP, podIPs: [{ ip: podIP }], conditions };
}
