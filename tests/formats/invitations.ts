/** Checks that the invitation of a node, written by an earlier version, still works. */
import { type AgentProcess, until } from "../e2e/support/process.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import type { Archive } from "./archive.ts";

/** The invitation of a node in an archive. */
export interface NodeInvitation {
  readonly file: string;
  readonly name: string;
}

/** Accepts an invitation, and waits until its node has joined the cluster of `seed`. */
export async function checkInvitation(
  { archive, seed, client }: {
    readonly archive: Archive;
    readonly seed: AgentProcess;
    readonly client: ProglogClient;
  },
  { file, name }: NodeInvitation,
): Promise<void> {
  const config = `${name}-config`;
  await archive.runWithConfig(config, [
    ...["invite", "accept", file],
    ...["--data-dir", archive.path(name)],
  ]);
  // The invitation has the address at which the seed listened when it was written.
  const join = ["--join", `127.0.0.1:${seed.gossipPort}`];
  const [agent] = await archive.start([name], join, {
    CONFIG_DIR: archive.path(config),
  });
  await until(
    `${name} has joined`,
    async () => (await client.servers()).some(({ id }) => id === name),
  );
  await agent.stop("SIGTERM");
}
