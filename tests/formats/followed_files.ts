/**
 * Checks that `produce --follow` resumes from the position files of an earlier
 * version. In the archive, `follow/NAME.log` has the lines "NAME 1" to "NAME
 * 12", which are sent to the log `ship/NAME`. NAME describes how the earlier
 * run ended:
 *
 *   rotated     stopped cleanly, with unsent lines in a rotated file
 *   unanswered  killed with a batch in flight that reached the log
 *   unsent      killed with a batch in flight that did not reach the log
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { basename } from "node:path";
import type { ProglogClient } from "../../net/client/mod.ts";
import {
  type AgentProcess,
  until,
  type Workspace,
} from "../e2e/support/process.ts";
import { listFiles } from "../e2e/support/storage.ts";
import type { Archive } from "./archive.ts";

const LINE_COUNT = 12;

interface Setup {
  readonly workspace: Workspace;
  readonly archive: Archive;
  readonly agent: AgentProcess;
  readonly client: ProglogClient;
  readonly clusterId: string;
}

/**
 * Resumes each file from its position file. Every line must end up in the log
 * exactly once.
 */
export async function checkFollowedFiles(setup: Setup): Promise<void> {
  const positions = listFiles(setup.archive.path("follow"), "*.position");
  assert.notDeepEqual(positions, []);
  for (const name of positions.map((path) => basename(path, ".position"))) {
    const lines = Array.from(
      { length: LINE_COUNT },
      (_, n) => `${name} ${n + 1}`,
    );
    assert.deepEqual(await resumeFollowing(name, setup), lines);
  }
}

async function resumeFollowing(
  name: string,
  { workspace, archive, agent, client, clusterId }: Setup,
) {
  const file = archive.path(`follow/${name}.log`);
  const log = `ship/${name}`;
  // This is how 0.2.0 names a position file. Do not adapt it to a later
  // version.
  const hash = createHash("sha256").update(
    JSON.stringify([file, log, clusterId]),
  ).digest("hex");
  const directory = archive.path("state/proglog-follow");
  await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
  // The second format holds paths, whose directory the archive calls @WORK@.
  const position = await Deno.readTextFile(
    archive.path(`follow/${name}.position`),
  );
  await Deno.writeTextFile(
    `${directory}/${name}.log-${hash.slice(0, 16)}.json`,
    position.replaceAll("@WORK@", archive.directory),
  );

  const readLines = () =>
    Array.fromAsync(
      client.records({ log }),
      ({ value }) => new TextDecoder().decode(value),
    );
  const follower = workspace.spawn(
    ["produce", "--topic", log, "--follow", file, ...agent.address],
    { env: { XDG_STATE_HOME: archive.path("state") } },
  );
  let hasExited = false;
  const output = follower.output().finally(() => hasExited = true);
  try {
    await until(
      `${log} has the last line`,
      async () =>
        hasExited || (await readLines()).includes(`${name} ${LINE_COUNT}`),
    );
  } finally {
    if (!hasExited) follower.kill("SIGTERM");
    await output;
  }
  const { code, stderr } = await output;
  assert.equal(code, 0, new TextDecoder().decode(stderr));
  return await readLines();
}
