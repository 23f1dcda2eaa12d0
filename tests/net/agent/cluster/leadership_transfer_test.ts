/** Tests the leadership transfer at shutdown and its log output. */
import assert from "node:assert/strict";
import { createNodeTags } from "../../../../core/membership/node_view.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type {
  MemberStatus,
  MemberView,
} from "../../../../core/swim/serf/events.ts";
import { createLeadershipTransferPart } from "../../../../net/agent/cluster/leadership_transfer.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import type { TransferBeforeStopOutcome } from "../../../../core/replica/types.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { simLogger } from "../../../sim/node/sim_logger.ts";

function member(name: string, status: MemberStatus): MemberView {
  const tags = createNodeTags({
    id: `id-${name}`,
    rpcAddress: "b:1",
    clusterId: "c",
  });
  return { name, host: "127.0.0.1", port: 1, tags, status, sinceMs: 0 };
}

async function stopWith(
  transferBeforeStop: (
    avoid: ReadonlySet<string>,
  ) => Promise<TransferBeforeStopOutcome>,
): Promise<string[]> {
  const logged: string[] = [];
  const replica = {
    transferBeforeStop,
    leadership: { leaderId: "id-b" },
  } as unknown as Replica;
  const part = createLeadershipTransferPart({
    host: {
      clock: new VirtualTime(),
      logger: simLogger((message) => logged.push(message)),
    },
    replicas: () => [replica],
    members: () => [member("b", "alive"), member("c", "leaving")],
  });
  await part.start();
  await part.stop();
  return logged;
}

Deno.test("createLeadershipTransferPart() avoids nodes that are also shutting down", async () => {
  const avoided: string[] = [];
  const logged = await stopWith((avoid) => {
    avoided.push(...avoid);
    return Promise.resolve("transferred");
  });
  assert.deepEqual(avoided, ["id-c"]);
  assert.deepEqual(logged, ["transferred leadership"]);
});

Deno.test("createLeadershipTransferPart() warns on a timeout, but not if there is no candidate", async () => {
  assert.deepEqual(await stopWith(() => Promise.resolve("timed_out")), [
    "leadership transfer timed out",
  ]);
  assert.deepEqual(await stopWith(() => Promise.resolve("nobody")), []);
});

Deno.test("createLeadershipTransferPart() ignores a replica that has failed", async () => {
  const failed = () =>
    Promise.reject(new ProglogError("unavailable", "The log has failed"));
  assert.deepEqual(await stopWith(failed), []);
});
