/**
 * Simulates cloud conditions on one Linux machine: slow syncs, distant hosts and
 * a network volume. Distant hosts and the volume require root. They exist in
 * private namespaces, which disappear with the benchmark however it ends.
 */
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { until } from "../../e2e/support/process.ts";
import { buildSimulator } from "./builds.ts";
import { Daemon, run } from "./processes.ts";

/** The environment of the servers. An omitted property is not simulated. */
export interface Conditions {
  readonly nodes: 1 | 3;
  /** The delay that replaces each sync. */
  readonly syncMs?: number;
  /** The round-trip time between nodes. The client is close to every node. */
  readonly roundTripMs?: number;
  /** The latency of the ext4 volume that holds the data. It moves 125 MB/s. */
  readonly volumeMs?: number;
}

/** The place where one server runs. */
export interface Host {
  readonly address: string;
  /** An empty directory for the server's files. */
  readonly directory: string;
  /** The command prefix that runs a program on this host. */
  readonly launcher: readonly string[];
}

/** The addresses of the distant hosts. */
export const DISTANT_ADDRESSES = ["10.26.0.1", "10.26.0.2", "10.26.0.3"];
const CLIENT_ADDRESS = "10.26.1.1";
const DELAYS = ["syncMs", "roundTripMs", "volumeMs"] as const;

/** The variable through which the child process receives its `Handoff`. */
const HANDOFF_VARIABLE = "PROGLOG_BENCH_HANDOFF";
const UNSHARE = "unshare --net --mount --pid --mount-proc --fork --kill-child"
  .split(" ");
const EXIT_INTERRUPTED = 130;

interface Handoff<T> {
  readonly directory: string;
  readonly prepared: T;
  /** The reason why the child has no namespaces of its own. */
  readonly isolationError?: string;
}

/**
 * Calls `prepare`, and then runs the main module again in a child process, where
 * this function calls `use` with the result and exits. `prepare` has network
 * access and a temporary directory, and must return a JSON value. With
 * `needsHostNetwork`, the child gets no namespaces.
 */
export async function withRig<T>(
  prepare: (directory: string) => Promise<T>,
  use: (rig: Rig, prepared: T) => Promise<void>,
  { needsHostNetwork = false } = {},
): Promise<void> {
  const text = Deno.env.get(HANDOFF_VARIABLE);
  if (text !== undefined) return await runAsChild(JSON.parse(text), use);
  const directory = await Deno.makeTempDir({ prefix: "proglog-bench-" });
  try {
    const prepared = await prepare(directory);
    const isolation = needsHostNetwork
      ? { isolationError: "the benchmark needs the network of the host" }
      : await run([...UNSHARE, "true"]).then(
        () => ({}),
        (error) => ({ isolationError: error.message }),
      );
    Deno.exitCode = await spawnChild({ directory, prepared, ...isolation });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Runs the child process and returns its exit code. */
async function spawnChild(handoff: Handoff<unknown>): Promise<number> {
  const [command = "", ...args] = [
    ...handoff.isolationError === undefined ? UNSHARE : [],
    ...[Deno.execPath(), "run", "-A", Deno.mainModule, ...Deno.args],
  ];
  const child = new Deno.Command(command, {
    args,
    env: { [HANDOFF_VARIABLE]: JSON.stringify(handoff) },
    stdin: "piped",
  }).spawn();
  // unshare does not forward signals, so the child exits when its input ends.
  let closing: Promise<void> | undefined;
  onInterrupt(() => closing ??= child.stdin.close());
  return (await child.status).code;
}

async function runAsChild<T>(
  { directory, prepared, isolationError }: Handoff<T>,
  use: (rig: Rig, prepared: T) => Promise<void>,
): Promise<never> {
  const abort = () => Deno.exit(EXIT_INTERRUPTED);
  onInterrupt(abort);
  Deno.stdin.read(new Uint8Array(1)).then(abort);
  if (isolationError === undefined) await ip("link set lo up");
  const rig = new Rig(directory, isolationError);
  await use(rig, prepared);
  await rig.close();
  Deno.exit();
}

function onInterrupt(listener: () => void): void {
  Deno.addSignalListener("SIGINT", listener);
  Deno.addSignalListener("SIGTERM", listener);
}

/** The simulated hosts and volume. Each is created on first use. */
export class Rig {
  /** A temporary directory that is removed after the benchmark. */
  readonly directory: string;
  readonly #isolationError: string | undefined;
  #network: Promise<void> | undefined;
  #volume: Promise<void> | undefined;
  /** The sysfs directory of the volume's loop device, once it is mounted. */
  #device: string | undefined;

  constructor(directory: string, isolationError: string | undefined) {
    this.directory = directory;
    this.#isolationError = isolationError;
    this.setDelays({});
  }

  /** Returns one host for each node. The caller removes their directories. */
  async createHosts(conditions: Conditions): Promise<Host[]> {
    const { nodes, syncMs, roundTripMs, volumeMs } = conditions;
    const isDistant = roundTripMs !== undefined;
    if (isDistant) await (this.#network ??= this.#createNetwork());
    if (volumeMs !== undefined) await (this.#volume ??= this.#createVolume());
    const dir = volumeMs === undefined ? this.directory : this.#path("volume");
    const slowSync = syncMs === undefined
      ? []
      : [await buildSimulator("slow_sync"), this.#path("syncMs")];
    return DISTANT_ADDRESSES.slice(0, nodes).map((address, n) => ({
      address: isDistant ? address : "127.0.0.1",
      directory: Deno.makeTempDirSync({ dir }),
      launcher: isDistant
        ? ["ip", "netns", "exec", `host${n + 1}`, ...slowSync]
        : slowSync,
    }));
  }

  /** Changes the delays of all hosts. An omitted delay becomes zero. */
  setDelays(delays: Partial<Conditions>): void {
    for (const name of DELAYS) {
      writeFileSync(this.#path(name), `${(delays[name] ?? 0) * 1_000}`);
    }
  }

  /** Removes the files of the volume from the page cache. */
  evictVolume(): Promise<void> {
    return evictFiles(this.#path("volume"), "100k");
  }

  /** The number of reads that the volume has served. */
  get volumeReadCount(): number {
    return parseInt(readFileSync(`${this.#device}/stat`, "utf8"));
  }

  /** Unmounts the volume. No server may be running. */
  async close(): Promise<void> {
    this.setDelays({});
    if (this.#device !== undefined) await run(["umount", this.#path("volume")]);
  }

  async #createNetwork(): Promise<void> {
    this.#requireIsolation("distant hosts");
    await Deno.mkdir("/run/netns", { recursive: true });
    await run(["mount", "-t", "tmpfs", "none", "/run/netns"]);
    await this.#startSimulator(
      [await buildSimulator("slow_network"), this.#path("roundTripMs")],
      () => readFileSync("/proc/net/dev", "utf8").includes("far3"),
    );
    for (const [index, address] of DISTANT_ADDRESSES.entries()) {
      const [host, far, near] = ["host", "far", "near"]
        .map((name) => `${name}${index + 1}`);
      await ip(
        `netns add ${host}`,
        `link set ${far} netns ${host}`,
        `link add ${near} type veth peer name near netns ${host}`,
        `addr add ${CLIENT_ADDRESS} peer ${address} dev ${near}`,
        `link set ${near} up`,
        `-n ${host} link set lo up`,
        `-n ${host} link set near up`,
        `-n ${host} link set ${far} mtu 65000 txqueuelen 10000 up`,
        `-n ${host} addr add ${address} peer ${CLIENT_ADDRESS} dev near`,
        `-n ${host} addr add ${address}/24 dev ${far}`,
      );
    }
  }

  async #createVolume(): Promise<void> {
    this.#requireIsolation("a volume");
    if (!existsSync("/dev/fuse")) {
      throw new Error("Cannot simulate a volume: /dev/fuse does not exist");
    }
    const [image, volume] = [this.#path("image"), this.#path("volume")];
    writeFileSync(image, "");
    await Deno.mkdir(volume);
    await this.#startSimulator(
      [await buildSimulator("slow_disk"), this.#path("volumeMs"), image],
      () => statSync(image).size > 0,
    );
    const loop = await run(
      ["losetup", "--find", "--show", "--direct-io=on", image],
    );
    try {
      const features = "nodiscard,lazy_itable_init=0";
      await run(["mkfs.ext4", "-q", "-N", "8192", "-E", features, loop]);
      await run(["mount", loop, volume]);
    } finally {
      // A mounted device is detached when it is unmounted.
      await run(["losetup", "--detach", loop]);
    }
    this.#device = `/sys/block/${basename(loop)}`;
    // A network volume has no volatile write cache.
    setUntilExit(`${this.#device}/queue/write_cache`, "write through");
    setUntilExit(`${this.#device}/queue/read_ahead_kb`, "128");
  }

  async #startSimulator(
    command: readonly string[],
    isReady: () => boolean,
  ): Promise<void> {
    const daemon = new Daemon(command, { logPath: this.#path("rig.log") });
    await until(`${command[0]} is ready`, () => {
      daemon.assertRunning();
      return isReady();
    });
  }

  #requireIsolation(what: string): void {
    if (this.#isolationError === undefined) return;
    throw new Error(
      `Cannot simulate ${what} without namespaces, which need root on Linux: ${this.#isolationError}`,
    );
  }

  #path(name: string): string {
    return join(this.directory, name);
  }
}

/** Removes the files of a directory that exceed a size, such as "100k", from the page cache. */
export async function evictFiles(
  directory: string,
  size: string,
): Promise<void> {
  await run(["sync", "--file-system", directory]);
  await run([
    ...[
      "find",
      directory,
      "-ignore_readdir_race",
      "-type",
      "f",
      "-size",
      `+${size}`,
    ],
    ..."-exec dd if={} iflag=nocache count=0 status=none ;".split(" "),
  ]);
}

async function ip(...commands: readonly string[]): Promise<void> {
  for (const command of commands) await run(["ip", ...command.split(" ")]);
}

/** Changes a sysfs attribute, and restores it when this process exits. */
function setUntilExit(path: string, value: string): void {
  const previous = readFileSync(path, "utf8");
  writeFileSync(path, value);
  addEventListener("unload", () => writeFileSync(path, previous));
}
