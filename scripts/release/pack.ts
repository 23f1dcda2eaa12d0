/**
 * Builds the npm packages in dist: proglog.tgz with the program (see
 * pack_program.ts), and proglog-client.tgz with the client and the embeddable
 * libraries. The latter is the output of `deno pack` with additional metadata,
 * and runs on any runtime with `node:` modules.
 */
import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import { describeRepository, packProgram } from "./pack_program.ts";
import { runProgram } from "../tools/run_program.ts";
import { createTarball, extractTarball } from "./tarball.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const NODE_VERSION_MIN = "26";

/** Writes the client package to the tarball `target`. `repository` is the URL of its source. */
export async function packClient(
  target: string,
  repository?: string,
): Promise<void> {
  const tempDirectory = await Deno.makeTempDir({ prefix: "proglog_pack_" });
  try {
    await writeClient(join(tempDirectory, "package"), repository);
    await Deno.writeFile(
      target,
      await createTarball(tempDirectory, ["package"]),
    );
  } finally {
    await Deno.remove(tempDirectory, { recursive: true });
  }
}

/** Writes the files of the client package into `directory`. */
export async function writeClient(
  directory: string,
  repository?: string,
): Promise<void> {
  await Deno.mkdir(directory, { recursive: true });
  const archive = join(directory, "deno_pack.tgz");
  const options = ["--quiet", "--allow-dirty", "--no-source-maps"];
  await runProgram(
    Deno.execPath(),
    ["pack", ...options, "--output", archive],
    ROOT,
  );
  await extractTarball(archive, { into: directory, strip: 1 });
  await Deno.remove(archive);
  if (!existsSync(join(directory, "net/client/mod.d.ts"))) {
    throw new Error(
      "The package has no types: run `deno pack --allow-dirty` to see why",
    );
  }
  await addPackageMetadata(join(directory, "package.json"), repository);
  await Deno.rename(
    join(directory, "net/client/README.md"),
    join(directory, "README.md"),
  );
}

async function addPackageMetadata(
  path: string,
  repository: string | undefined,
): Promise<void> {
  const manifest = JSON.parse(await Deno.readTextFile(path));
  const fullManifest = {
    ...manifest,
    description:
      "Client for proglog, a distributed commit log, with embeddable libraries: " +
      "log engine, Raft, and gossip that is compatible with memberlist",
    keywords: ["commit-log", "grpc", "memberlist", "raft", "serf", "streams"],
    engines: { node: `>=${NODE_VERSION_MIN}` },
    sideEffects: false,
    ...describeRepository(repository),
  };
  await Deno.writeTextFile(path, JSON.stringify(fullManifest, undefined, 2));
}

async function main(): Promise<void> {
  const dist = join(ROOT, "dist");
  await Deno.mkdir(dist, { recursive: true });
  const program = join(dist, "proglog.tgz");
  await packProgram(program);
  printArtifact(
    program,
    "the program, for npm install -g or npx",
  );
  const client = join(dist, "proglog-client.tgz");
  await packClient(client);
  printArtifact(client, "the client for Node and Deno");
}

function printArtifact(path: string, description: string): void {
  const megabytes = (Deno.statSync(path).size / 1e6).toFixed(1);
  const line = `${
    relative(Deno.cwd(), path)
  }: ${megabytes} MB, ${description}\n`;
  Deno.stdout.writeSync(new TextEncoder().encode(line));
}

if (import.meta.main) await main();
