/** Tests the limit on queues, and the cost of operations when there are many. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { CURSORS } from "../../../../core/cluster/section_tags.ts";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { call } from "../../../support/queue_fixture.ts";
import { TurnMeter } from "../../agent/support/turn_meter.ts";
import { TopicFixture } from "./topic_fixture.ts";

const ENTRY = { index: 1_000, appendTimeMs: 1 };

/** Creates a queue without a Raft entry, and reports whether there was room. */
function createQueue({ queues }, ref) {
  const command = { kind: "open", offset: 0, createdBy: "", ...ref };
  return queues.execute(encodeQueueCommand(command), ENTRY).ok;
}

Deno.test("the work of an operation on one log does not grow with 10,000 queues", async () => {
  await using f = await TopicFixture.create(100);
  await f.setLimits({ partitionRunningMax: 2_000 });
  const { sections } = f.log;
  const { queues } = sections;
  for (let n = 100; n < 10_000; n++) {
    const name = `group-${Math.floor(n / 100)}`;
    assert.ok(createQueue(sections, { ...f.getRef(n % 100), name }));
  }
  for (const state of queues.values()) f.queues.open(state);
  assert.equal(queues.holdings.total, 10_000);
  const ref = f.getRef(7);
  const bytes = encodeCursorCommand({ kind: "delete", ...ref });
  await using meter = new TurnMeter(2_000);
  const { work, stack } = await meter.measure(async () => {
    assert.ok(createQueue(sections, { ...ref, name: "new" }));
    assert.equal(queues.holdings.get(""), 10_001);
    f.queues.logChanged(ref.logId);
    await f.execute({ section: CURSORS, bytes });
  });
  assert.ok(work < 2_000, `${work} units\n${stack}`);
  assert.equal(queues.listByLog(ref.logId).length, 100);
  assert.equal(queues.holdings.total, 10_000);
});

Deno.test("ListQueues returns pages in the order of logs and names", async () => {
  const directory = Deno.makeTempDirSync();
  await withAgent(
    agentOptions(directory, { kind: "insecure" }),
    async (agent) => {
      const client = agent.client();
      for (const queue of ["c", "a", "b"]) await client.queues.put({ queue });
      const first = await call(client, "listQueues", { limit: 2 });
      const second = await call(client, "listQueues", {
        limit: 2,
        page: first.nextPage,
      });
      const names = [first, second].map(({ queues }) =>
        queues.map(({ name }) => name)
      );
      assert.deepEqual([names, second.nextPage], [[["a", "b"], ["c"]], ""]);
    },
  ).finally(() => Deno.removeSync(directory, { recursive: true }));
});
