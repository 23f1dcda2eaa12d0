/**
 * Tests that one client certificate cannot stop a three-node cluster from
 * accepting writes, either with unauthorized requests to every node or with
 * requests that followers forward and the leader rejects.
 */
import assert from "node:assert/strict";
import { createClient, RecordBuilder } from "../../net/client/mod.ts";
import { dialGrpc } from "../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { Workspace } from "../e2e/support/process.ts";
import {
  bytesField,
  grpcHeaders,
  gzipped,
  message,
  RawH2,
} from "./support/raw_h2.ts";
import { pause, readIdentities } from "./support/victim.ts";

const MIB = 1024 * 1024;
const DURATION_MS = 4_000;
/**
 * Minimum number of records acknowledged during an attack. A heavily loaded
 * machine manages about 20, and a blocked cluster none.
 */
const RECORDS_MIN = 1;
const GZIP: [string, string][] = [["grpc-encoding", "gzip"]];
const HEALTH = "/grpc.health.v1.Health/Check";
const TRANSFER = "/proglog.v1.Admin/TransferLeader";

Deno.test("one hostile client cannot stop a cluster from accepting writes", (t) =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const ports = cluster.names.map((name) => cluster.agent(name).rpcPort);
    const writer = createWriter(workspace, ports);
    await writer.produceOne();

    await t.step(
      "15 MiB names compressed to 15 KB, sent to all nodes",
      async () => {
        const name = bytesField(1, new Uint8Array(15 * MIB).fill(1));
        const body = message(gzipped(name), true);
        const { nobody } = readIdentities(workspace);
        const count = await writer.during(ports.map((port) => async () => {
          const raw = await RawH2.connect(port, nobody);
          raw.call({
            streamId: 1,
            head: grpcHeaders(HEALTH, GZIP),
            body,
            end: "ended",
          });
          await raw.untilStreamEnds(1);
          raw.close();
        }));
        assert.ok(
          count >= RECORDS_MIN,
          `${count} records in ${DURATION_MS} ms`,
        );
      },
    );

    await t.step(
      "60 KB names that followers forward to the leader",
      async () => {
        const request = bytesField(2, new Uint8Array(60_000).fill(122));
        const links = await Promise.all(ports.map((port) =>
          dialGrpc({
            host: "127.0.0.1",
            port,
            tls: readIdentities(workspace).root,
            clock: createClock(),
            scheduler: createScheduler(),
          })
        ));
        const count = await writer.during(
          links.map(({ client }) => () =>
            expectRejection(client.unary(TRANSFER, request))
          ),
        );
        for (const link of links) link.close();
        assert.ok(
          count >= RECORDS_MIN,
          `${count} records in ${DURATION_MS} ms`,
        );
      },
    );
    await writer.close();
  }));

/** Asserts that a call fails. The kind of error is irrelevant to this test. */
async function expectRejection(response: Promise<unknown>): Promise<void> {
  await assert.rejects(response);
  await pause(1);
}

/** Returns a writer that produces one record at a time to the cluster. */
function createWriter(workspace: Workspace, ports: readonly number[]) {
  const client = createClient({
    addrs: ports.map((port) => `127.0.0.1:${port}`),
    tls: {
      certFile: workspace.path("config/root-client.pem"),
      keyFile: workspace.path("config/root-client-key.pem"),
      caFile: workspace.path("config/ca.pem"),
    },
    timeoutMs: 10_000,
  });
  const produceOne = async () => {
    const records = new RecordBuilder();
    records.add({ value: new Uint8Array(1) });
    await client.produce(records.take());
  };
  return {
    produceOne,
    /**
     * Repeats each attack for the duration of the test while writing, and
     * returns the number of acknowledged records.
     */
    async during(attacks: readonly (() => Promise<unknown>)[]) {
      const endMs = performance.now() + DURATION_MS;
      const repeat = async (run: () => Promise<unknown>) => {
        let count = 0;
        for (; performance.now() < endMs; count++) await run();
        return count;
      };
      const [records = 0, ...attackCounts] = await Promise.all(
        [produceOne, ...attacks].map(repeat),
      );
      console.log(`${records} records written during ${attackCounts} attacks`);
      return records;
    },
    close: () => client.close(),
  };
}
