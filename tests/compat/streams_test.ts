/** Tests appends to an HTTP stream in a cluster that includes an agent of version 0.2.0. */
import assert from "node:assert/strict";
import { Cluster } from "../e2e/support/cluster.ts";
import { program, Workspace } from "../e2e/support/process.ts";
import { testWithRelease } from "./support/released_program.ts";

testWithRelease(
  "0.2.0",
  "agents of both versions share the state of a stream, whichever one leads",
  (release) =>
    Workspace.use(async (workspace) => {
      await workspace.run(["certs", "init", "--force"]);
      let oldName;
      const cluster = await Cluster.start(workspace, {
        count: 2,
        // The first node runs the release, and is the first leader.
        program: (name) =>
          name === (oldName ??= name) ? release.program : program(),
      });
      const [, newName = ""] = cluster.names;
      const read = (name) =>
        Deno.readTextFileSync(workspace.path(`config/${name}.pem`));
      using client = Deno.createHttpClient({
        caCerts: [read("ca")],
        cert: read("root-client"),
        key: read("root-client-key"),
      });
      const url = (node) =>
        `https://127.0.0.1:${cluster.agent(node).rpcPort}/v1/stream/s`;
      const send = async (node, method, headers = {}, body?) => {
        headers = { "content-type": "text/plain", ...headers };
        const response = await fetch(url(node), {
          client,
          method,
          headers,
          body,
        });
        await response.text();
        return response;
      };
      /** Returns the text of the stream from an offset until it is closed. */
      const readText = async (node, offset = "-1"): Promise<string> => {
        const response = await fetch(`${url(node)}?offset=${offset}`, {
          client,
        });
        const text = await response.text();
        if (response.headers.has("stream-closed")) return text;
        assert.ok(response.ok && text !== "", text);
        return text +
          await readText(node, response.headers.get("stream-next-offset")!);
      };
      const producers = ["a", "b", "c", "d"];
      /** Sends a sequence number of all producers at once, and returns the statuses. */
      const produce = async (node, sequence) => {
        const responses = await Promise.all(producers.map((id) =>
          send(node, "POST", {
            "producer-id": id,
            "producer-epoch": "0",
            "producer-seq": `${sequence}`,
          }, `${id}${sequence} `)
        ));
        return [
          ...new Set(responses.map(({ status }) =>
            status
          )),
        ];
      };
      assert.equal((await send(newName, "PUT")).status, 201);
      let sequence = 0;
      for (const leader of [oldName, newName]) {
        if (leader === newName) {
          await cluster.run("transfer-leader", "--to", newName);
        }
        assert.equal(await cluster.leader(), leader);
        for (const [node, other] of [[newName, oldName], [oldName, newName]]) {
          assert.deepEqual(await produce(node, sequence), [200]);
          assert.deepEqual(await produce(other, sequence), [204]);
          assert.deepEqual(await produce(other, sequence + 2), [409]);
          sequence += 1;
        }
      }
      assert.equal(
        (await send(newName, "POST", { "stream-closed": "true" })).status,
        204,
      );
      assert.deepEqual(await produce(oldName, sequence), [409]);
      const words = (await readText(oldName)).trim().split(" ");
      for (const id of producers) {
        assert.deepEqual(
          words.filter((word) => word.startsWith(id)),
          [0, 1, 2, 3].map((n) => `${id}${n}`),
        );
      }
    }),
);
