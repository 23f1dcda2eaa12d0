/** Runs Apicurio Registry, which keeps its schemas in topics, against an agent. */
import assert from "node:assert/strict";
import { Workspace } from "../e2e/support/process.ts";
import { freePort } from "../support/free_port.ts";
import { testWith } from "../support/requirements.ts";
import { APICURIO, withRegistry } from "./support/apicurio.ts";

const VERSIONS = "/subjects/orders-value/versions";

/** Returns an Avro schema with `count` optional fields. */
function schemaWith(count: number) {
  const fields = Array.from(
    { length: count },
    (_, n) => ({ name: `f${n}`, type: "int", default: 0 }),
  );
  return { type: "record", name: "Order", fields };
}

async function request(url: string, schema?: object) {
  const response = await fetch(
    url,
    schema && {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ schema: JSON.stringify(schema) }),
    },
  );
  const body = await response.text();
  assert.equal(response.status, 200, body);
  return JSON.parse(body);
}

testWith(
  APICURIO,
  "a schema registry keeps its schemas through a kill of the agent and of itself",
  () =>
    Workspace.use(async (workspace) => {
      const broker = `127.0.0.1:${await freePort()}`;
      const options = { args: ["--insecure", `--kafka-addr=${broker}`] };
      const agent = await workspace.agent(options);
      const ids: number[] = [];
      await withRegistry(broker, async (base) => {
        const url = base + VERSIONS;
        ids.push((await request(url, schemaWith(1))).id);
        await agent.stop("SIGKILL");
        await workspace.agent(options);
        ids.push((await request(url, schemaWith(2))).id);
      });
      await withRegistry(broker, async (base) => {
        const url = base + VERSIONS;
        assert.deepEqual(await request(url), [1, 2]);
        for (const version of [1, 2]) {
          const { id, schema } = await request(`${url}/${version}`);
          assert.deepEqual(
            [id, JSON.parse(schema)],
            [ids[version - 1], schemaWith(version)],
          );
        }
      });
    }),
);
