/**
 * Builds the Go clients in go/, one for each system. They share the workloads
 * of go/bench, so that the client's language does not affect a comparison.
 * Building needs Go 1.19 and the Debian packages below, and happens in the
 * system's temporary directory.
 */
import { tmpdir } from "node:os";
import { join } from "node:path";

const PACKAGES = "golang-go protobuf-compiler protoc-gen-go-1-3 " +
  "golang-google-grpc-dev golang-goprotobuf-dev " +
  "golang-github-nats-io-go-nats-dev golang-etcd-server-dev";
const NAMES = ["proglogb", "redisb", "natsb", "etcdb"] as const;

/** The name of a Go client. */
export type DriverName = typeof NAMES[number];

const SOURCES = new URL("./go/", import.meta.url).pathname;
const PROTO = new URL("../../../net/rpc/proto/", import.meta.url).pathname;

/**
 * Builds all clients and returns their paths. On failure, the error lists the
 * packages to install.
 */
export async function buildDrivers(): Promise<Record<DriverName, string>> {
  const root = join(tmpdir(), "proglog-peer-drivers");
  const packages = join(root, "src", "peerbench");
  await Deno.mkdir(join(packages, "logv1"), { recursive: true });
  try {
    await run("cp", ["-r", `${SOURCES}.`, packages]);
    const generated = join(root, "generated");
    await Deno.mkdir(generated, { recursive: true });
    const out = `--go_out=plugins=grpc,paths=source_relative:${generated}`;
    await run("protoc", ["-I", PROTO, out, "log/v1/log.proto"]);
    const file = join(generated, "log", "v1", "log.pb.go");
    await Deno.rename(file, join(packages, "logv1", "log.pb.go"));
    const env = { GO111MODULE: "off", GOPATH: `${root}:/usr/share/gocode` };
    for (const name of NAMES) {
      const to = join(root, name);
      await run("go", ["build", "-o", to, `peerbench/${name}`], env);
    }
  } catch (cause) {
    throw new Error(
      `Cannot build the Go clients: apt-get install ${PACKAGES}`,
      {
        cause,
      },
    );
  }
  const path = (name: DriverName) => join(root, name);
  return {
    proglogb: path("proglogb"),
    redisb: path("redisb"),
    natsb: path("natsb"),
    etcdb: path("etcdb"),
  };
}

async function run(
  command: string,
  args: string[],
  env: Record<string, string> = {},
): Promise<void> {
  const { success, stderr } = await new Deno.Command(command, { args, env })
    .output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
}
