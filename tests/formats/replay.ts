/**
 * Replays the data directories of an archive, and hashes the resulting states.
 * replayed_states.json holds the hashes that the code of 0.9.0 arrives at, and
 * tests/core/migration/replay_test.ts compares with them.
 *
 * To add the hashes of a new archive, run `deno run -A tests/formats/replay.ts NAME`.
 * A stored hash may change only with the encoding of its section, never with a rule.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { globSync, rmSync } from "node:fs";
import { splitSections } from "../../core/cluster/section_codec.ts";
import * as SECTION_TAGS from "../../core/cluster/section_tags.ts";
import { inspectReplica } from "../../core/node/inspect.ts";
import { createDisk } from "../../net/os/disk.ts";
import { extractArchive } from "./tarballs.ts";

const HASHES_PATH = `${import.meta.dirname}/replayed_states.json`;
const GROUP = "/groups/0";

/** The state that results from all entries of a data directory. */
export interface ReplayedState {
  readonly lastIndex: number;
  readonly level: number;
  /** The start of the SHA-256 of each encoded section, by the name of its tag. */
  readonly sections: Readonly<Record<string, string>>;
}

/** The states of an archive, by the name of the data directory. */
export type ReplayedStates = Record<string, ReplayedState>;

/** Returns the stored states of all archives, by the name of the archive. */
export function readStoredStates(): Record<string, ReplayedStates> {
  return JSON.parse(Deno.readTextFileSync(HASHES_PATH));
}

/** Replays each data directory of the current format from its base snapshot. */
export function replayArchive(name: string): ReplayedStates {
  const cwd = Deno.makeTempDirSync({ prefix: "proglog-replay-" });
  try {
    extractArchive(name, cwd);
    return Object.fromEntries(
      globSync(`*${GROUP}`, { cwd }).sort()
        .map((group) => group.slice(0, -GROUP.length))
        .map((node) => [node, replayDirectory(`${cwd}/${node}`)]),
    );
  } finally {
    Deno.removeSync(cwd, { recursive: true });
  }
}

/** Deletes the checkpoint of a data directory, and replays it from its base snapshot. */
export function replayDirectory(dataDirectory: string): ReplayedState {
  const directory = dataDirectory + GROUP;
  rmSync(`${directory}/checkpoint`, { force: true });
  const { lastEntry, sections } = inspectReplica(createDisk(), directory);
  const hashes: Record<string, string> = {};
  const encoded = splitSections(sections.encode());
  for (const [name, tag] of Object.entries(SECTION_TAGS)) {
    const bytes = encoded.get(tag);
    if (bytes === undefined) continue;
    hashes[name] = createHash("sha256").update(bytes).digest("hex").slice(
      0,
      16,
    );
  }
  return {
    lastIndex: lastEntry.index,
    level: sections.features.level,
    sections: hashes,
  };
}

if (import.meta.main) {
  const stored = readStoredStates();
  for (const name of Deno.args) {
    assert.ok(!(name in stored), `The hashes of ${name} are stored already`);
    stored[name] = replayArchive(name);
  }
  Deno.writeTextFileSync(HASHES_PATH, `${JSON.stringify(stored, null, 2)}\n`);
}
