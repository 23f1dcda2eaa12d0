/**
 * Builds the npm packages in dist: proglog.tgz with the program (see
 * pack_program.ts), and proglog-client.tgz with the client and the embeddable
 * libraries (see pack_client.ts).
 */
import { join, relative } from "node:path";
import { writeClient } from "./pack_client.ts";
import { packProgram } from "./pack_program.ts";
import { createTarball } from "./tarball.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");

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
