// Tests long polls for jobs against a real agent.

import assert from "node:assert/strict";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";

Deno.test("TakeJobs does not lose a job that becomes due as its wait ends", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_take_jobs_" });
  try {
    await withAgent(
      agentOptions(directory, { kind: "insecure" }),
      async (agent) => {
        const take = async (waitMs: number) => {
          const response = await fetch(
            `http://${agent.address}/proglog.v1.Queues/TakeJobs`,
            {
              method: "POST",
              headers: { "content-type": "application/json" },
              body: JSON.stringify({
                options: { queue: "q" },
                worker: "w",
                waitMs,
                leaseMs: 60_000,
              }),
            },
          );
          const { jobs } = await response.json();
          return jobs.map(({ offset }: { offset: string }) => offset);
        };
        assert.deepEqual(await take(0), []);
        const headers = [{
          name: "proglog-not-before",
          value: `${Date.now() + 900}`,
        }];
        await agent.client().produce({ value: "job", headers });
        const polling = take(600);
        // Stall the agent, so that the wait ends and the job becomes due in the same turn.
        await new Promise((resolve) => setTimeout(resolve, 300));
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 800);
        const first = await polling;
        assert.deepEqual(first.length > 0 ? first : await take(5_000), ["0"]);
      },
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
