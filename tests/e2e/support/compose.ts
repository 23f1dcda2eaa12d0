/**
 * Runs the services of a Compose file from the image, each in a network namespace and
 * with a read-only root unless it sets `read_only: false`. Clients on the inner network
 * resolve the names of services. Clients on the outer network resolve none, and use the
 * published ports on loopback.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import type { ContainerOptions, Image } from "./kubernetes/image.ts";
import type { Network } from "./network.ts";
import { until } from "./process.ts";

/** The keys of a service that this file implements. It restarts no container. */
const KEYS =
  "image profiles restart read_only depends_on healthcheck user network_mode entrypoint command volumes hostname ports environment"
    .split(" ");

/** A program that forwards a port on loopback to HOST:PORT, like Docker's proxy. */
const PROXY = `const net = require("net"), [, from, host, port] = process.argv;
net.createServer((a) => {
  const b = net.connect(port, host);
  for (const [x, y] of [[a, b], [b, a]]) x.on("error", () => y.destroy()).pipe(y);
}).listen(from, "127.0.0.1", () => console.log("listening"));`;

/** A process and its combined output. */
class Running {
  text = "";
  code: number | undefined;
  readonly exited: Promise<Running>;

  constructor(readonly child: Deno.ChildProcess) {
    const read = async (stream) => {
      for await (const text of stream.pipeThrough(new TextDecoderStream())) {
        this.text += text;
      }
    };
    this.exited = Promise.all([
      child.status,
      read(child.stdout),
      read(child.stderr),
    ])
      .then(([{ code }]) => Object.assign(this, { code }));
  }

  /** Returns the output, once the process has succeeded. */
  async output(): Promise<string> {
    await this.exited;
    assert.equal(this.code, 0, this.text);
    return this.text;
  }
}

/** A Compose project. The network needs the nodes "inner", "outer", and one per service. */
export class Compose implements AsyncDisposable {
  readonly #containers = new Map<
    string,
    { image: Image; options: ContainerOptions; processes: Running[] }
  >();

  constructor(
    readonly services: Record<string, Record<string, unknown>>,
    readonly host: { image: Image; network: Network; directory: string },
  ) {
    Deno.mkdirSync(host.directory, { recursive: true });
  }

  /** Returns the host's path of a named volume. */
  volume(name: string): string {
    return join(this.host.directory, name);
  }

  /** Creates a container, which has a new address and new anonymous volumes, and starts it. */
  async start(name: string): Promise<Running> {
    const { network } = this.host;
    const service = this.services[name];
    assert.deepEqual(
      Object.keys(service).filter((key) => !KEYS.includes(key)),
      [],
    );
    network.move(name);
    const id = randomBytes(32).toString("hex");
    const image = service.read_only === false
      ? await this.host.image.copy(this.volume(`${id}.root`))
      : this.host.image;
    const hostName = service.hostname ?? id.slice(-12);
    const named = (service.volumes ?? []).map((text) => text.split(":"));
    const anonymous = this.host.image.volumePaths.filter((path) =>
      !named.some(([, to]) => to === path)
    );
    const volumes = [...named, ...anonymous.map((path) => [id, path])]
      .map(([from, to]) => ({ from: this.volume(from), to }));
    for (const volume of volumes) {
      if (!await Deno.stat(volume.from).catch(() => false)) {
        image.initVolume(volume);
      }
    }
    const shm = this.volume(`${id}.shm`);
    Deno.mkdirSync(shm);
    Deno.chmodSync(shm, 0o1777);
    const { namespace, host } = network.location(name);
    const options = {
      namespace,
      hostName,
      entrypoint: service.entrypoint,
      args: service.command,
      env: service.environment,
      user: service.user && Number(service.user),
      volumes: [
        ...volumes,
        { from: shm, to: "/dev/shm" },
        { from: this.#writeHosts(), to: "/etc/hosts" },
      ],
    };
    const container = new Running(image.start(options));
    const processes = [container];
    this.#containers.set(name, { image, options, processes });
    for (const mapping of service.ports ?? []) {
      const [published, port] = mapping.split(":").slice(-2);
      const proxy = this.run("outer", [
        "node",
        "-e",
        PROXY,
        published,
        host,
        port,
      ]);
      processes.push(proxy);
      await until("the proxy listens", () => proxy.text !== "");
    }
    return container;
  }

  /** Publishes the services' addresses to the containers and the inner network. */
  #writeHosts(): string {
    const { network } = this.host;
    const directory = `/etc/netns/${network.location("inner").namespace}`;
    const lines = Object.keys(this.services).map((name) =>
      `${network.location(name).host} ${name}\n`
    );
    Deno.mkdirSync(directory, { recursive: true });
    Deno.writeTextFileSync(
      `${directory}/hosts`,
      `127.0.0.1 localhost\n${lines.join("")}`,
    );
    return `${directory}/hosts`;
  }

  /** Waits until the service's health check succeeds. */
  async untilHealthy(name: string): Promise<void> {
    const [kind, ...words] = this.services[name].healthcheck.test;
    const command = kind === "CMD" ? words : ["sh", "-c", ...words];
    const [container] = this.#containers.get(name).processes;
    await until(`${name} is healthy`, async () => {
      assert.equal(container.code, undefined, container.text);
      return (await this.exec(name, command).exited).code === 0;
    });
  }

  /** Runs a command in a container, like `docker exec`. */
  exec(name: string, entrypoint: readonly string[]): Running {
    const { image, options } = this.#containers.get(name);
    return new Running(image.start({ ...options, entrypoint, args: [] }));
  }

  /** Copies a script into a container with a writable root, like `docker cp`. */
  copyScript(
    name: string,
    script: { path: string; text: string; mode: number },
  ): void {
    const { image } = this.#containers.get(name);
    image.writeFile(script.path, script.text, script.mode);
  }

  /** Waits until a container has printed a line that matches `pattern`. */
  async untilLogged(name: string, pattern: RegExp): Promise<void> {
    const [container] = this.#containers.get(name).processes;
    await until(`${name} logs ${pattern}`, () => {
      assert.equal(container.code, undefined, container.text);
      return pattern.test(container.text);
    });
  }

  /** Runs a program of the host on one of the networks. */
  run(place: "inner" | "outer", command: readonly string[], env = {}): Running {
    const args = [
      "netns",
      "exec",
      this.host.network.location(place).namespace,
      ...command,
    ];
    return new Running(
      new Deno.Command("ip", {
        args,
        env,
        stdin: "null",
        stdout: "piped",
        stderr: "piped",
      }).spawn(),
    );
  }

  /** Stops a container, and returns its process. */
  async remove(name: string, signal: Deno.Signal): Promise<Running> {
    const { processes } = this.#containers.get(name);
    this.#containers.delete(name);
    for (const { child, code } of processes) {
      if (code === undefined) child.kill(signal);
    }
    if (signal === "SIGKILL") this.#killRemaining(name);
    return (await Promise.all(processes.map(({ exited }) => exited)))[0];
  }

  /** Kills the processes that a container's shell has started, as a runtime does. */
  #killRemaining(name: string): void {
    const { namespace } = this.host.network.location(name);
    const script = 'ip netns pids "$0" | xargs -r kill -KILL';
    new Deno.Command("sh", { args: ["-c", script, namespace] }).outputSync();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const name of [...this.#containers.keys()]) {
      await this.remove(name, "SIGKILL");
    }
  }
}
