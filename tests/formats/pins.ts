/** Checks that an agent refuses data whose feature level an operator has pinned. */
import assert from "node:assert/strict";
import { globSync, statSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import type { Archive } from "./archive.ts";

/** The flags with which an operator overrules a stored pin. */
export const END_OF_PIN: readonly string[] = [
  "--feature-level-pin",
  `${SUPPORTED_LEVEL}`,
];

/**
 * Asserts that the agent of a pinned node exits, and names the pin and the step that
 * ends it. Returns the files of the data directory that it has changed.
 */
export async function checkPinnedStart(
  archive: Archive,
  node: string,
  pin: number,
): Promise<string[]> {
  const before = readFiles(archive.path(node));
  await assert.rejects(archive.start([node]), ({ message }: Error) => {
    assert.match(message, new RegExp(`pinned at ${pin}\\b`));
    assert.ok(message.includes(END_OF_PIN.join(" ")), message);
    return true;
  });
  const after = readFiles(archive.path(node));
  return [...new Set([...before.keys(), ...after.keys()])].filter((name) =>
    !isDeepStrictEqual(before.get(name), after.get(name))
  );
}

function readFiles(cwd: string): Map<string, Uint8Array> {
  return new Map(
    globSync("**", { cwd })
      .filter((name) => statSync(`${cwd}/${name}`).isFile())
      .map((name) => [name, Deno.readFileSync(`${cwd}/${name}`)]),
  );
}
