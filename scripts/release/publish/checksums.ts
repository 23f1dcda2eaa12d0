/**
 * Checks the files of a release against SHA256SUMS, and signs that file with minisign.
 *
 * The signature is minisign's, because a user or a test can verify it offline with one
 * small program.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { VERSION } from "../../../net/version.ts";
import { runProgram } from "../../tools/run_program.ts";
import { FILES } from "../files.ts";
import { computeDigest } from "./publication.ts";

/** Returns the names of the files that SHA256SUMS lists. */
export function listReleaseFiles(directory: string): string[] {
  return readChecksums(directory).map(({ name }) => name);
}

/** Throws unless `directory` holds a release of this version whose files are intact. */
export function verifyChecksums(directory: string): void {
  const fail = (reason: string) =>
    new Error(
      `Cannot publish ${directory}: ${reason}. Run \`deno task release\``,
    );
  for (const name of [FILES.checksums, FILES.program]) {
    if (!existsSync(join(directory, name))) throw fail(`${name} is missing`);
  }
  for (const { name, sum } of readChecksums(directory)) {
    const path = join(directory, name);
    if (!existsSync(path)) throw fail(`${name} is missing`);
    if (computeDigest(Deno.readFileSync(path)) !== `sha256:${sum}`) {
      throw fail(`${name} does not match ${FILES.checksums}`);
    }
  }
}

/**
 * Writes the signature of SHA256SUMS, and verifies it as a user would. `secretKey` is the
 * text of a key file without a password. Throws if the two keys are not a pair.
 */
export async function signChecksums(
  directory: string,
  { secretKey, publicKeyFile }: {
    readonly secretKey: string;
    readonly publicKeyFile: string;
  },
): Promise<void> {
  const checksums = join(directory, FILES.checksums);
  // Only this user can read a temporary file.
  const secretKeyFile = Deno.makeTempFileSync();
  try {
    Deno.writeTextFileSync(secretKeyFile, `${secretKey.trim()}\n`);
    // The default comment has the time, which would change the signature in each run.
    const comment = `proglog ${VERSION}`;
    await runProgram("minisign", [
      "-S",
      "-s",
      secretKeyFile,
      "-t",
      comment,
      "-m",
      checksums,
    ]);
    await runProgram("minisign", ["-V", "-p", publicKeyFile, "-m", checksums]);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : cause;
    throw new Error(
      `Cannot sign ${checksums}: the secret key must belong to ${publicKeyFile}, and have no password\n${reason}`,
      { cause },
    );
  } finally {
    Deno.removeSync(secretKeyFile);
  }
}

function readChecksums(directory: string): { name: string; sum: string }[] {
  const text = Deno.readTextFileSync(join(directory, FILES.checksums));
  return [...text.matchAll(/^(\S+) {2}(.+)$/gm)]
    .map(([, sum = "", name = ""]) => ({ name, sum }));
}
