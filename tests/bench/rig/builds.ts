/**
 * Builds the load clients, the simulators and earlier versions of proglog, and
 * installs NATS. Each is built once for each version of its sources, and kept in
 * ~/.cache/proglog-bench, or in the directory that `PROGLOG_BENCH_CACHE` names.
 */
import { createHash } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { homedir } from "node:os";
import { basename, join, resolve } from "node:path";
import { compile } from "../../../scripts/release/compile.ts";
import { PYTHON } from "../../interop/programs.ts";
import { run } from "./processes.ts";

const ROOT = new URL("../../..", import.meta.url).pathname;
const CACHE = Deno.env.get("PROGLOG_BENCH_CACHE") ??
  join(homedir(), ".cache/proglog-bench");
const GCC = ["gcc", "-std=gnu23", "-O2"];
const CLIENT_SOURCES = join(ROOT, "tests/bench/client");
const PROTOS = join(ROOT, "net/rpc/proto");
const LOG_PROTO = "log/v1/log.proto";
const CLIENT_PACKAGES = "golang-go protobuf-compiler protoc-gen-go-1-3 " +
  "golang-google-grpc-dev golang-goprotobuf-dev " +
  "golang-github-nats-io-go-nats-dev";

/** The release of NATS that the benchmarks compare with. */
const NATS_VERSION = "2.15.3";

/** The path of the NATS server, once `installNats` has returned. */
export const NATS_SERVER = join(CACHE, `nats-server-${NATS_VERSION}`);

/** Installs the NATS server from the Go module proxy, unless it is cached. */
export async function installNats(): Promise<void> {
  const module = `github.com/nats-io/nats-server/v2@v${NATS_VERSION}`;
  const packages = "golang-go (1.27 or later)";
  await cached(basename(NATS_SERVER), packages, async (output, cwd) => {
    await run(["go", "install", module], { cwd, env: { GOBIN: cwd } });
    await Deno.rename(join(cwd, "nats-server"), output);
  });
}

/** Returns the path of the Go client in tests/bench/client. */
export function buildClient(): Promise<string> {
  const sources = readdirSync(CLIENT_SOURCES).sort()
    .map((name) => join(CLIENT_SOURCES, name));
  const name = `client-${hashFiles([...sources, join(PROTOS, LOG_PROTO)])}`;
  return cached(name, CLIENT_PACKAGES, async (output, directory) => {
    const target = join(directory, "src/client");
    cpSync(CLIENT_SOURCES, target, { recursive: true });
    const out = `--go_out=plugins=grpc,paths=source_relative:${directory}`;
    await run(["protoc", "-I", PROTOS, out, LOG_PROTO]);
    await Deno.rename(join(directory, "log/v1"), join(target, "logv1"));
    await run(["go", "build", "-o", output, "client"], {
      env: { GO111MODULE: "off", GOPATH: `${directory}:/usr/share/gocode` },
    });
  });
}

/**
 * Returns the path of the Kafka load client. It prefers a librdkafka in the
 * tests' Python environment to that of the system.
 */
export function buildKafkaClient(): Promise<string> {
  const source = join(ROOT, "tests/bench/versus_kafka/load.c");
  const prefix = join(PYTHON, "../..");
  const paths = [
    `-I${prefix}/include`,
    `-L${prefix}/lib`,
    `-Wl,-rpath,${prefix}/lib`,
  ];
  const name = `kafka-load-${hashFiles([source])}`;
  return cached(name, "gcc libc6-dev librdkafka-dev", async (output) => {
    await run([
      ...GCC,
      "-o",
      output,
      source,
      ...paths,
      "-lrdkafka",
      "-pthread",
    ]);
  });
}

/** Returns the path of one of the C programs in this directory. */
export function buildSimulator(
  name: "slow_disk" | "slow_network" | "slow_sync",
): Promise<string> {
  const source = join(ROOT, `tests/bench/rig/${name}.c`);
  const hash = hashFiles([source, join(ROOT, "tests/bench/rig/delay.h")]);
  const [packages, libraries] = name === "slow_disk"
    ? ["gcc libc6-dev libfuse3-dev", ["-lfuse3"]]
    : ["gcc libc6-dev", []];
  return cached(`${name}-${hash}`, packages, async (output) => {
    await run([...GCC, "-o", output, source, ...libraries]);
  });
}

/**
 * Builds the Go client, and returns the executable of this tree: `PROGLOG_BIN`
 * if it is set, and otherwise a new build in `directory`.
 */
export async function buildCurrent(directory: string): Promise<string> {
  await buildClient();
  const prebuilt = Deno.env.get("PROGLOG_BIN");
  if (prebuilt !== undefined) return resolve(prebuilt);
  const output = join(directory, "proglog");
  await compile({ output });
  return output;
}

/** Returns the path of the executable that a commit's build script produces. */
export async function buildCommit(commit: string): Promise<string> {
  const git = (...args: string[]) => run(["git", ...args], { cwd: ROOT });
  const hash = await git("rev-parse", "--verify", `${commit}^{commit}`);
  return await cached(`proglog-${hash}`, "git", async (output, cwd) => {
    await git("archive", "--output", join(cwd, "sources.tar"), hash);
    await run(["tar", "-xf", "sources.tar"], { cwd });
    // Up to version 0.2.0, the build script is scripts/compile.ts.
    const script = existsSync(join(cwd, "scripts/compile.ts"))
      ? "scripts/compile.ts"
      : "scripts/release/compile.ts";
    await run([Deno.execPath(), "run", "-A", script, "--output", output], {
      cwd,
    });
  });
}

/**
 * Returns the path of a cached file. If it is missing, `build` creates it in a
 * temporary directory. `packages` lists the Debian packages that the build needs.
 */
async function cached(
  name: string,
  packages: string,
  build: (output: string, directory: string) => Promise<void>,
): Promise<string> {
  const path = join(CACHE, name);
  if (existsSync(path)) return path;
  await Deno.mkdir(CACHE, { recursive: true });
  const directory = await Deno.makeTempDir({ dir: CACHE });
  try {
    await build(join(directory, name), directory);
    await Deno.rename(join(directory, name), path);
    return path;
  } catch (cause) {
    throw new Error(
      `Cannot build ${name}, which needs the Debian packages ${packages}: ${cause}`,
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

function hashFiles(paths: readonly string[]): string {
  const hash = createHash("sha256");
  for (const path of paths) hash.update(readFileSync(path));
  return hash.digest("hex").slice(0, 16);
}
