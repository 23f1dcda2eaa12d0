/**
 * Test requirements for external programs, and a runner that turns the checks
 * of an external script into test steps. Requirements for npm packages install
 * them into a cache on first use.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { pathExists } from "../../net/os/files.ts";
import { LINUX, succeeds } from "../support/requirements.ts";
import { THREAD_ID } from "../support/thread_id.ts";

const GRPC_JS = ["@grpc/grpc-js@1.14.7", "@grpc/proto-loader@0.8.0"];

/**
 * The name of the temporary namespace that tests whether namespaces can be
 * created.
 */
const PROBE = `probe-${THREAD_ID}`;

/** Requires `promtool`. */
export function promtool() {
  return {
    name: "promtool",
    isMet: succeeds("promtool", ["--version"]),
    remedy: "apt-get install prometheus",
  };
}

/** Requires the Prometheus server. */
export function prometheus() {
  return {
    name: "prometheus",
    isMet: succeeds("prometheus", ["--version"]),
    remedy: "apt-get install prometheus",
  };
}

/** Requires `dnsmasq`. */
export function dnsmasq() {
  return {
    name: "dnsmasq",
    isMet: succeeds("dnsmasq", ["--version"]),
    remedy: "apt-get install dnsmasq-base",
  };
}

/** Requires `helm`. */
export function helmProgram() {
  return {
    name: "helm",
    isMet: succeeds("helm", ["version"]),
    remedy: "install kubernetes-helm from conda-forge",
  };
}

/** Requires `kubectl`. */
export function kubectl() {
  return {
    name: "kubectl",
    isMet: succeeds("kubectl", ["version", "--client"]),
    remedy: "install kubernetes-client from conda-forge",
  };
}

/** Requires the Kubernetes API server and controller manager. */
export function kubernetes() {
  const commands = ["kube-apiserver", "kube-controller-manager"];
  return {
    name: commands.join(" with "),
    isMet: commands.every((command) => succeeds(command, ["--version"])),
    remedy: "install kubernetes-server from conda-forge",
  };
}

/** Requires `etcd`. */
export function etcd() {
  return {
    name: "etcd",
    isMet: succeeds("etcd", ["--version"]),
    remedy: "apt-get install etcd-server",
  };
}

/** Requires `systemd-analyze`. */
export function systemdAnalyze() {
  return {
    name: "systemd-analyze",
    isMet: succeeds("systemd-analyze", ["--version"]),
    remedy: "apt-get install systemd",
  };
}

/** Requires HashiCorp's `serf`. */
export function serf() {
  return {
    name: "serf",
    isMet: succeeds("serf", ["version"]),
    remedy: "apt-get install serf",
  };
}

/** Requires gcc on Linux, for building `faulty_machine.c`. */
export function gcc() {
  return {
    name: "gcc on Linux",
    isMet: LINUX.isMet && succeeds("gcc", ["--version"]),
    remedy: "install GCC 16",
  };
}

/**
 * Requires `script` from util-linux, which runs a command on a pseudo-terminal.
 */
export function scriptProgram() {
  return {
    name: "script from util-linux",
    isMet: succeeds("script", ["--version"]),
    remedy: "apt-get install bsdutils",
  };
}

/** Requires `groff`. */
export function groff() {
  return {
    name: "groff",
    isMet: succeeds("groff", ["--version"]),
    remedy: "apt-get install groff-base",
  };
}

/**
 * Requires permission to mount /proc, which some containers deny even to root.
 */
export function procMounts() {
  const mount = ["mount", "-t", "proc", "-o", "subset=pid", "proc", "/proc"];
  return {
    name: "permission to mount /proc",
    isMet: succeeds("unshare", ["--mount", ...mount]),
    remedy: "run it as root",
  };
}

/** Requires Python with the seccomp module. */
export function pythonSeccomp() {
  return {
    name: "python3 with seccomp",
    isMet: succeeds(DEBIAN_PYTHON, ["-c", "import seccomp"]),
    remedy: "apt-get install python3-seccomp",
  };
}

/** Requires `haproxy`. */
export function haproxy() {
  return {
    name: "haproxy",
    isMet: succeeds("haproxy", ["-v"]),
    remedy: "apt-get install haproxy",
  };
}

/** Requires nginx with its stream module. */
export function nginx() {
  const module = "/usr/lib/nginx/modules/ngx_stream_module.so";
  return {
    name: "nginx with the stream module",
    isMet: succeeds("nginx", ["-v"]) && pathExists(module),
    remedy: "apt-get install nginx libnginx-mod-stream",
  };
}

/** Requires `h2load` from nghttp2. */
export function h2load() {
  return {
    name: "h2load",
    isMet: succeeds("h2load", ["--version"]),
    remedy: "apt-get install nghttp2-client",
  };
}

/** Requires `curl`. */
export function curl() {
  return {
    name: "curl",
    isMet: succeeds("curl", ["--version"]),
    remedy: "apt-get install curl",
  };
}

/** The path of the Chromium executable. */
export const CHROMIUM = "/usr/bin/chromium";

/** Requires Chromium. */
export function chromium() {
  return {
    name: "Chromium",
    isMet: succeeds(CHROMIUM, ["--version"]),
    remedy: "apt-get install chromium",
  };
}

/** Requires Go, `protoc` and Debian's gRPC packages for Go. */
export function golang() {
  const hasPackages = succeeds("test", [
    "-d",
    "/usr/share/gocode/src/google.golang.org/grpc",
  ]);
  return {
    name: "go with grpc",
    isMet: succeeds("go", ["version"]) && succeeds("protoc", ["--version"]) &&
      hasPackages,
    remedy:
      "install Go 1.27, and apt-get install protobuf-compiler protoc-gen-go-1-3 golang-google-grpc-dev",
  };
}

/** Requires Go, which downloads the modules of a program from its proxy. */
export function goWithModules() {
  return {
    name: "go",
    isMet: succeeds("go", ["version"]),
    remedy: "install Go 1.27, with access to its module proxy",
  };
}

/** The path of the Python that has confluent-kafka and grpcio. */
export const PYTHON = Deno.env.get("PROGLOG_TEST_PYTHON") ??
  "/opt/test-python/bin/python";
const PYTHON_REMEDY = "create /opt/test-python as in tests/interop/setup.md";

/** The path of the system Python. Only Debian packages the module seccomp. */
export const DEBIAN_PYTHON = "/usr/bin/python3";

/** Requires Python 3. */
export function python() {
  return {
    name: "python3",
    isMet: succeeds(PYTHON, ["--version"]),
    remedy: PYTHON_REMEDY,
  };
}

/** Requires Python with grpcio. */
export function pythonGrpc() {
  return {
    name: "python3 with grpcio",
    isMet: succeeds(PYTHON, ["-c", "import grpc"]),
    remedy: PYTHON_REMEDY,
  };
}

/** Requires permission to create network namespaces. */
export function namespaces() {
  const isMet = succeeds("ip", ["netns", "add", PROBE]) &&
    succeeds("ip", ["netns", "del", PROBE]);
  return {
    name: "network namespaces",
    isMet,
    remedy: "run it as root, apt-get install iproute2",
  };
}

/**
 * Requires permission to mount an overlay of the root directory in new
 * namespaces.
 */
export function overlayMounts() {
  const mount =
    "mount -t tmpfs tmpfs /run && cd /run && mkdir up work root && " +
    "mount -t overlay -o lowerdir=/,upperdir=up,workdir=work lab root";
  const inside = ["--mount", "--net", "--pid", "--fork", "--mount-proc"];
  const isMet = succeeds("unshare", [...inside, "sh", "-c", mount]);
  return {
    name: "permission to mount an overlay",
    isMet: isMet && succeeds("ip", ["-V"]),
    remedy: "run it as root, apt-get install iproute2",
  };
}

/** Requires Node with grpc-js. */
export function nodeGrpcJs() {
  return {
    name: "node with @grpc/grpc-js",
    isMet: succeeds("node", ["--version"]) &&
      ensureInstalled("grpc_js", GRPC_JS),
    remedy: "Node 26 with npm, and the npm registry",
  };
}

/** Returns the environment variables with which Node finds grpc-js. */
export function grpcJsEnvironment(): Record<string, string> {
  return { NODE_PATH: join(cacheDirectory("grpc_js"), "node_modules") };
}

/** Requires the Node on PATH. Its `path` is empty if there is none. */
export function nodeRuntime() {
  const isMet = succeeds("node", ["--version"]);
  const path = isMet
    ? execFileSync("node", ["--print", "process.execPath"]).toString().trim()
    : "";
  return { name: "Node", path, isMet, remedy: "Node 26 with npm" };
}

const STREAMS_SUITE = "@durable-streams/server-conformance-tests";

/**
 * Requires the Durable Streams conformance suite, which runs on Node with
 * vitest.
 */
export function durableStreams() {
  const directory = cacheDirectory("durable_streams");
  // undici lets Node's `fetch` present a client certificate.
  const packages = ["vitest@4", "undici@8", `${STREAMS_SUITE}@0.3.6`];
  return {
    name: "the Durable Streams conformance suite",
    directory,
    path: join(directory, "node_modules/.bin/vitest"),
    isMet: ensureInstalled("durable_streams", packages),
    remedy: `nodejs, npm, and its registry with ${STREAMS_SUITE}`,
  };
}

const GRPC_WEB = "grpc-web@2.1.1";

/** Requires the official gRPC-Web client package. */
export function grpcWeb() {
  return {
    name: "grpc-web",
    directory: cacheDirectory("grpc_web"),
    isMet: ensureInstalled("grpc_web", [GRPC_WEB]),
    remedy: `npm, and its registry with ${GRPC_WEB}`,
  };
}

const WORKERD = "workerd@1.20270101.1";

/** Requires workerd, the Cloudflare Workers runtime. */
export function workerd() {
  const arch = Deno.build.arch === "x86_64" ? "64" : "arm64";
  const platform = `@cloudflare/workerd-${Deno.build.os}-${arch}`;
  return {
    name: "workerd",
    // Use the binary directly, because the package's launcher does not forward
    // signals.
    path: join(
      cacheDirectory("workerd"),
      "node_modules",
      platform,
      "bin/workerd",
    ),
    isMet: ensureInstalled("workerd", [WORKERD]),
    remedy: `nodejs, npm, and its registry with ${WORKERD}`,
  };
}

/** Requires `nc`, which the container image installs. */
export function netcat() {
  return {
    name: "nc",
    isMet: succeeds("nc", ["-h"]),
    remedy: "apt-get install netcat-openbsd",
  };
}

/** Requires `kcat`. */
export function kcat() {
  return {
    name: "kcat",
    isMet: succeeds("kcat", ["-V"]),
    remedy: "apt-get install kcat",
  };
}

/** The path of rsyslog's daemon, which is not on the PATH of most users. */
export const RSYSLOGD = "/usr/sbin/rsyslogd";

/** Requires rsyslog with its Kafka output module. */
export function rsyslogKafka() {
  const module = `/usr/lib/${Deno.build.arch}-linux-gnu/rsyslog/omkafka.so`;
  return {
    name: "rsyslog with omkafka",
    isMet: succeeds(RSYSLOGD, ["-v"]) && pathExists(module),
    remedy: "apt-get install rsyslog-kafka",
  };
}

/** Requires Python with confluent-kafka, which wraps librdkafka. */
export function confluentKafka() {
  return {
    name: "python with confluent-kafka",
    isMet: succeeds(PYTHON, ["-c", "import confluent_kafka"]),
    remedy: PYTHON_REMEDY,
  };
}

const KAFKAJS = "kafkajs@2.2.4";

/** Requires Node with KafkaJS. */
export function kafkaJs() {
  return {
    name: "node with kafkajs",
    env: {
      NODE_PATH: join(cacheDirectory("kafkajs"), "node_modules"),
      // KafkaJS sets a negative timeout whenever no broker throttles it.
      NODE_OPTIONS: "--disable-warning=TimeoutNegativeWarning",
    },
    isMet: succeeds("node", ["--version"]) &&
      ensureInstalled("kafkajs", [KAFKAJS]),
    remedy: `nodejs, npm, and its registry with ${KAFKAJS}`,
  };
}

const VERDACCIO = "verdaccio@6.10.4";

/** Requires Verdaccio, an npm registry. */
export function verdaccio() {
  return {
    name: "verdaccio",
    path: join(cacheDirectory("verdaccio"), "node_modules/.bin/verdaccio"),
    isMet: ensureInstalled("verdaccio", [VERDACCIO]),
    remedy: `nodejs, npm, and its registry with ${VERDACCIO}`,
  };
}

/** Requires the programs that build, sign, store and emulate a release. */
export function releaseTools() {
  const commands = [
    "buildah",
    "docker-registry",
    "mmdebstrap",
    "qemu-aarch64-static",
    "skopeo",
  ];
  return {
    name: `${commands.join(", ")} and minisign`,
    isMet: commands.every((command) => succeeds(command, ["--version"])) &&
      succeeds("minisign", ["-v"]),
    remedy:
      "apt-get install buildah docker-registry minisign mmdebstrap qemu-user-static skopeo",
  };
}

/** Returns the directory in which a downloaded program is kept between runs. */
export function cacheDirectory(name: string): string {
  const cache = Deno.env.get("PROGLOG_INTEROP_CACHE") ??
    join(Deno.env.get("HOME") ?? ".", ".cache", "proglog-interop");
  return join(cache, name);
}

/**
 * Installs npm packages into the cache if necessary, and reports whether they
 * are available. The directory is renamed into place atomically, because
 * several tests may install it concurrently.
 */
function ensureInstalled(name: string, packages: readonly string[]): boolean {
  const directory = cacheDirectory(name);
  if (pathExists(directory)) return true;
  if (!succeeds("npm", ["--version"])) return false;
  const staging = `${directory}-${crypto.randomUUID()}`;
  Deno.mkdirSync(staging, { recursive: true });
  const { success } = new Deno.Command("npm", {
    args: [
      "install",
      "--prefix",
      staging,
      "--no-audit",
      "--no-fund",
      ...packages,
    ],
    stdout: "null",
    stderr: "inherit",
  }).outputSync();
  try {
    if (success) Deno.renameSync(staging, directory);
  } catch (error) {
    if (!pathExists(directory)) throw error;
  }
  if (pathExists(staging)) Deno.removeSync(staging, { recursive: true });
  return pathExists(directory);
}

/** The directory of the interop tests, with a trailing slash. */
export const INTEROP_DIRECTORY = new URL(".", import.meta.url).pathname;

/**
 * Runs a script that prints "ok NAME" or "failed NAME: WHY" for each check, and
 * reports each line as a test step.
 */
export async function runChecks(
  context: Deno.TestContext,
  command: string,
  options: { args: string[]; env?: Record<string, string> },
): Promise<void> {
  const { stdout, stderr, code } = await new Deno.Command(command, {
    ...options,
    stdout: "piped",
    stderr: "piped",
  }).output();
  const text = new TextDecoder();
  const lines = text.decode(stdout).split("\n").filter((line) => line !== "");
  for (const line of lines) {
    const [, verdict, name = line] = /^(\w+) ([^:]*)/.exec(line) ?? [];
    await context.step(name, () => assert.equal(verdict, "ok", line));
  }
  assert.equal(code, 0, `${text.decode(stderr)}\n${text.decode(stdout)}`);
  assert.ok(lines.length > 5, "the script ran too few checks");
}
