/**
 * Publishes the parts of a release so that a failed run can be repeated. Registries
 * share no transaction, so each run compares what they hold with what it has built.
 */
import { createHash } from "node:crypto";
import { runProgram } from "../../tools/run_program.ts";

/** One part of a release, such as the image, and its place in a registry. */
export interface Publication {
  /** The name and version under which the part is published. */
  readonly name: string;
  /** The digest of the content that was built. */
  readonly digest: string;
  /** Returns the digest of the published content, or undefined if there is none. */
  fetchDigest(): Promise<string | undefined>;
  /** Uploads the part. `fetchDigest` finds it only after the upload is complete. */
  publish(): Promise<void>;
}

/**
 * Publishes, in order, the parts that are not yet published. If any part is published
 * with different content, throws before it uploads anything.
 */
export async function publishMissing(
  publications: readonly Publication[],
  report: (line: string) => void,
): Promise<void> {
  const missing: Publication[] = [];
  const conflicts: string[] = [];
  for (const publication of publications) {
    const { name, digest } = publication;
    const published = await publication.fetchDigest();
    if (published === undefined) missing.push(publication);
    else if (published === digest) report(`Already published: ${name}`);
    else {
      conflicts.push(
        `  ${name} has ${published}, but this build has ${digest}`,
      );
    }
  }
  if (conflicts.length > 0) {
    throw new Error(
      [
        "Cannot publish: this version is already published with different content. Release a new version.",
        ...conflicts,
      ].join("\n"),
    );
  }
  for (const publication of missing) {
    await publication.publish();
    report(`Published: ${publication.name}`);
  }
}

/**
 * Runs a program that looks something up, and returns its output. Returns undefined if
 * it fails with a message that matches `notFound`, and throws on any other failure.
 */
export async function lookUp(
  command: string,
  args: readonly string[],
  notFound: RegExp,
): Promise<string | undefined> {
  try {
    return new TextDecoder().decode(await runProgram(command, args));
  } catch (error) {
    if (error instanceof Error && notFound.test(error.message)) {
      return undefined;
    }
    throw error;
  }
}

/** Returns the digest of some content in the form "sha256:HEX". */
export function computeDigest(content: Uint8Array | string): string {
  return `sha256:${createHash("sha256").update(content).digest("hex")}`;
}
