/**
 * Runs one pod in a network namespace as a kubelet would, with the volumes,
 * environment, user and probes of its spec. Unsupported fields of the spec fail
 * the test.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { KubernetesObject } from "../../../support/kubernetes/chart.ts";
import type { ContainerOptions, Image, Volume } from "./image.ts";

/** The fields of a pod spec that the simulation can safely ignore. */
const IGNORED_FIELDS = [
  "automountServiceAccountToken",
  "dnsPolicy",
  "hostname",
  "preemptionPolicy",
  "priority",
  "restartPolicy",
  "schedulerName",
  "serviceAccount",
  "serviceAccountName",
  "subdomain",
  "terminationGracePeriodSeconds",
  "tolerations",
  "topologySpreadConstraints",
];

type Data = Readonly<Record<string, string>>;

/** Options for `Pod.start()`. */
export interface PodOptions {
  readonly name: string;
  readonly namespace: string;
  readonly address: string;
  readonly spec: KubernetesObject;
  readonly image: Image;
  /**
   * The directory that holds the volumes. Persistent volumes in it outlive the
   * pod.
   */
  readonly directory: string;
  /** Returns the `data` field of a Secret or ConfigMap. */
  readonly read: (
    kind: "secrets" | "configmaps",
    name: string,
  ) => Promise<Data>;
  /**
   * Extra files to mount, such as /etc/hosts, by their path in the container.
   */
  readonly files: Data;
}

/** A running pod with a single container. */
export class Pod {
  readonly #options: PodOptions;
  readonly #containerOptions: ContainerOptions;
  readonly #child: Deno.ChildProcess;
  readonly #reading: Promise<void>;
  readonly #container: KubernetesObject;
  #log = "";
  #hasEnded = false;
  #hasStarted = false;
  /** The time of the last successful liveness probe. */
  #lastAliveMs = 0;

  private constructor(options: PodOptions, containerOptions: ContainerOptions) {
    const child = options.image.start(containerOptions);
    this.#options = options;
    this.#containerOptions = containerOptions;
    this.#child = child;
    this.#container = options.spec["containers"][0];
    this.#reading = this.#read();
    child.status.then(() => this.#hasEnded = true);
  }

  /** Prepares the volumes and starts the container. */
  static async start(options: PodOptions): Promise<Pod> {
    const {
      containers,
      volumes,
      securityContext,
      enableServiceLinks,
      ...rest
    } = options.spec;
    const others = Object.keys(rest).filter((key) =>
      !IGNORED_FIELDS.includes(key)
    );
    assert.deepEqual(others, [], "unsupported fields in the pod spec");
    assert.equal(enableServiceLinks, false, "service links must be disabled");
    const [container] = containers;
    assert.ok(container.securityContext.readOnlyRootFilesystem);
    const env = buildEnvironment(container, options);
    const expand = (text: string) =>
      text.replaceAll(/\$\((\w+)\)/g, (_, name) => env[name] ?? assert.fail());
    return new Pod(options, {
      namespace: options.namespace,
      args: container.args.map(expand),
      env,
      user: securityContext.runAsUser,
      volumes: await createMounts(container, volumes, options),
    });
  }

  /** Starts a command with the container's volumes, network and user, like `kubectl exec`. */
  exec(command: readonly string[]): Deno.ChildProcess {
    return this.#options.image.start({
      ...this.#containerOptions,
      entrypoint: command,
      args: [],
    });
  }

  get name(): string {
    return this.#options.name;
  }

  get address(): string {
    return this.#options.address;
  }

  get log(): string {
    return this.#log;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /**
   * Runs the probes and reports whether the pod is ready. Fails the test if a
   * kubelet would kill the pod for failing its liveness probe.
   */
  async isReady(): Promise<boolean> {
    const { startupProbe, livenessProbe, readinessProbe } = this.#container;
    if (this.#hasEnded) return false;
    if (!this.#hasStarted) {
      this.#hasStarted = await this.#probe(startupProbe);
      this.#lastAliveMs = performance.now();
      return false;
    }
    if (await this.#probe(livenessProbe)) this.#lastAliveMs = performance.now();
    const { failureThreshold, periodSeconds } = livenessProbe;
    const silentMs = performance.now() - this.#lastAliveMs;
    const isAlive = silentMs < failureThreshold * periodSeconds * 1_000;
    assert.ok(isAlive, `${this.name} would be killed:\n${this.#log}`);
    return await this.#probe(readinessProbe);
  }

  /**
   * Stops the pod with SIGTERM. Fails the test unless it exits cleanly within
   * its grace period.
   */
  async stop(): Promise<void> {
    if (this.#hasEnded) return;
    const { terminationGracePeriodSeconds } = this.#options.spec;
    const timer = setTimeout(
      () => this.kill(),
      terminationGracePeriodSeconds * 1_000,
    );
    this.#child.kill("SIGTERM");
    const { code } = await this.#child.status;
    clearTimeout(timer);
    await this.#reading;
    // A pod that is still starting may not handle SIGTERM yet.
    if (!this.#hasStarted) return;
    assert.equal(code, 0, `${this.name} did not exit cleanly:\n${this.#log}`);
  }

  /** Kills the container if it is still running. */
  kill(): void {
    if (!this.#hasEnded) this.#child.kill("SIGKILL");
  }

  async #probe({ httpGet }: KubernetesObject): Promise<boolean> {
    const port = this.#container["ports"]
      .find(({ name }: KubernetesObject) => name === httpGet.port);
    const url = `http://${this.address}:${port.containerPort}${httpGet.path}`;
    if (httpGet.scheme === "HTTPS") {
      // A kubelet does not verify the certificate.
      const args = ["-ksf", "--noproxy", "*", url.replace("http", "https")];
      return (await new Deno.Command("curl", { args }).output()).success;
    }
    try {
      const response = await fetch(url);
      await response.body?.cancel();
      return response.ok;
    } catch (error) {
      if (error instanceof TypeError) return false;
      throw error;
    }
  }

  async #read(): Promise<void> {
    await this.#child.stdout.cancel();
    const text = this.#child.stderr.pipeThrough(new TextDecoderStream());
    for await (const chunk of text) this.#log += chunk;
  }
}

function buildEnvironment(
  container: KubernetesObject,
  { name, address }: PodOptions,
): Record<string, string> {
  const fields: Readonly<Record<string, string>> = {
    "metadata.name": name,
    "status.podIP": address,
  };
  const pairs = container["env"].map((item: KubernetesObject) => {
    const path = item["valueFrom"]?.fieldRef.fieldPath;
    const value = path === undefined ? item["value"] : fields[path];
    assert.equal(typeof value, "string", `${item["name"]}`);
    return [item["name"], value];
  });
  return { HOSTNAME: name, ...Object.fromEntries(pairs) };
}

/**
 * Creates the container's volumes, owned by the pod's `fsGroup`, and returns
 * their mounts.
 */
async function createMounts(
  container: KubernetesObject,
  volumes: readonly KubernetesObject[],
  options: PodOptions,
): Promise<Volume[]> {
  const { name: pod, directory, files } = options;
  const group = options.spec["securityContext"].fsGroup;
  const mounts: Volume[] = [];
  for (const { name, mountPath } of container["volumeMounts"]) {
    const volume = volumes.find((item) => item["name"] === name) ??
      assert.fail(`no volume ${name}`);
    const claim = volume["persistentVolumeClaim"]?.claimName;
    const from = join(directory, claim ?? `${pod}-${name}`);
    if (claim === undefined) await removeAll(from);
    await Deno.mkdir(from, { recursive: true });
    if (volume["projected"]) {
      await writeProjectedVolume(volume["projected"], from, options);
    }
    await Deno.chown(from, 0, group);
    await Deno.chmod(from, volume["emptyDir"] ? 0o2777 : 0o2775);
    mounts.push({ from, to: mountPath });
  }
  for (const [path, text] of Object.entries(files)) {
    const from = join(directory, `${pod}${path.replaceAll("/", "_")}`);
    await Deno.writeTextFile(from, text);
    mounts.push({ from, to: path });
  }
  return mounts;
}

/** Writes the Secrets and ConfigMaps of a projected volume into `directory`. */
async function writeProjectedVolume(
  { sources, defaultMode }: KubernetesObject,
  directory: string,
  { read, spec }: PodOptions,
): Promise<void> {
  for (const { secret, configMap } of sources) {
    const data = secret
      ? await read("secrets", secret.name)
      : await read("configmaps", configMap.name);
    const all = Object.keys(data).map((key) => ({ key, path: key }));
    for (const { key, path } of secret?.items ?? all) {
      const file = join(directory, path);
      const text = data[key] ?? assert.fail(`no ${key}`);
      await Deno.writeTextFile(file, secret ? atob(text) : text);
      await Deno.chmod(file, defaultMode);
      await Deno.chown(file, 0, spec["securityContext"].fsGroup);
    }
  }
}

async function removeAll(path: string): Promise<void> {
  try {
    await Deno.remove(path, { recursive: true });
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}
