/**
 * Tests an agent's memory use with ten readers that fetch large batches in tiny
 * messages. Half of them read as fast as they can, and the rest stall.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { encodeRecords } from "../../core/log/record/record.ts";
import { readCertificateFiles } from "../../net/auth/certificate_files.ts";
import { createClient } from "../../net/client/connect.ts";
import { dialGrpc } from "../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { encodeConsumeRequest } from "../../net/rpc/log_messages.ts";
import { Workspace } from "./support/process.ts";

/**
 * Maximum peak memory of the agent. Unbounded buffering would use gigabytes.
 */
const MEMORY_BYTES_MAX = 300e6;
const RECORD_COUNT = 7_500;
const DURATION_MS = 6_000;
const STREAMS_PER_STALLED_READER = 4;

/** Returns the peak resident memory of a process. */
function peakResidentBytes(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1]) * 1024;
}

Deno.test("an agent stays below 300 MB while ten readers fetch large batches in tiny messages", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const files = {
      certFile: workspace.path("config/root-client.pem"),
      keyFile: workspace.path("config/root-client-key.pem"),
      caFile: workspace.path("config/ca.pem"),
    };
    const client = createClient({
      addrs: [`${agent.host}:${agent.rpcPort}`],
      tls: files,
      timeoutMs: 20_000,
    });
    const value = new Uint8Array(1_000);
    const records = encodeRecords(
      Array.from({ length: RECORD_COUNT }, () => ({ value })),
    );
    for (let n = 0; n < 3; n++) {
      await client.produce({ records, count: RECORD_COUNT });
    }
    const before = peakResidentBytes(agent.pid);
    const links = await Promise.all(
      Array.from({ length: 10 }, () =>
        dialGrpc({
          host: agent.host,
          port: agent.rpcPort,
          tls: readCertificateFiles(files),
          clock: createClock(),
          scheduler: createScheduler(),
        })),
    );
    let isDone = false;
    let messageCount = 0;
    const openStream = (link: (typeof links)[number], batchBytesMax: number) =>
      link.client.serverStream(
        "/log.v1.Log/ConsumeStream",
        encodeConsumeRequest({
          offset: 0,
          log: "",
          batchBytesMax,
          stopsAtEnd: true,
          start: "earliest",
          consistency: "local",
        }),
      );
    const run = async (link: (typeof links)[number], size: number) => {
      while (!isDone) {
        for await (const _ of openStream(link, size)) {
          messageCount += 1;
          if (isDone) break;
        }
      }
    };
    const running = links.slice(0, 5).map((link, n) =>
      run(link, n % 2 === 0 ? 1 : 4_096)
    );
    for (const [n, link] of links.slice(5).entries()) {
      for (let stream = 0; stream < STREAMS_PER_STALLED_READER; stream++) {
        await openStream(link, n % 2 === 0 ? 1 : 4_096).next();
      }
    }
    await new Promise((resolve) => setTimeout(resolve, DURATION_MS));
    const highest = peakResidentBytes(agent.pid);
    isDone = true;
    await Promise.all(running);
    for (const link of links) link.close();
    await client.close();
    console.log(
      `resident memory: ${Math.round(before / 1e6)} MB before, ` +
        `${Math.round(highest / 1e6)} MB at peak, ${messageCount} messages`,
    );
    assert.ok(highest < MEMORY_BYTES_MAX, `${highest} bytes`);
  });
});
