/**
 * Compares the unary echo throughput of the project's gRPC server with that of
 * a grpc-js server on Node. Both run in a separate process with mutual TLS, and
 * are driven by the same client.
 *
 * Usage: `deno task bench grpc`
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { dialGrpc, type GrpcLink } from "../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import {
  grpcJsEnvironment,
  INTEROP_DIRECTORY,
  nodeGrpcJs,
} from "../interop/programs.ts";
import { type Child, startChild } from "../support/child.ts";
import {
  makeTestCertificates,
  type TestCertificates,
} from "../support/test_certificates.ts";

const PAYLOAD = new Uint8Array(100);
const WARM_UP_CALLS = 20_000;
const RUNS = [
  { inFlight: 1, calls: 5_000 },
  { inFlight: 64, calls: 100_000 },
  { inFlight: 256, calls: 200_000 },
] as const;

const printLine = (line: string) =>
  Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));

async function main(): Promise<void> {
  const certificates = makeTestCertificates();
  printSetup();
  const ours = await measure(certificates, startOurs(certificates));
  report("proglog", ours);
  const program = nodeGrpcJs();
  if (program.isMet) {
    const theirs = await measure(certificates, startGrpcJs(certificates));
    report("grpc-js on Node", theirs);
    RUNS.forEach(({ inFlight }, at) => {
      const ratio = (ours[at] ?? 0) / (theirs[at] ?? 1);
      printLine(`ratio at ${inFlight} in flight: ${ratio.toFixed(1)}`);
    });
  } else printLine(`${program.name} is missing (${program.remedy})`);
  certificates.remove();
}

function printSetup(): void {
  const { deno, v8 } = Deno.version;
  const cpu = /model name\s*:\s*(.*)/.exec(
    Deno.readTextFileSync("/proc/cpuinfo"),
  )?.[1];
  printLine(
    `Deno ${deno}, V8 ${v8}, ${navigator.hardwareConcurrency} CPUs, ${cpu}`,
  );
  printLine(
    `unary echo of ${PAYLOAD.length} bytes, one connection, mutual TLS`,
  );
}

function startOurs(certificates: TestCertificates): Promise<Child> {
  return startChild(Deno.execPath(), {
    args: [
      "run",
      "-A",
      join(INTEROP_DIRECTORY, "../support/echo_main.ts"),
      certificates.directory,
    ],
  });
}

function startGrpcJs(certificates: TestCertificates): Promise<Child> {
  return startChild("node", {
    args: [
      join(INTEROP_DIRECTORY, "grpc_js/server.cjs"),
      certificates.directory,
    ],
    env: grpcJsEnvironment(),
  });
}

/** Returns the calls per second of each run. */
async function measure(
  certificates: TestCertificates,
  starting: Promise<Child>,
): Promise<number[]> {
  const server = await starting;
  const link = await dialGrpc({
    host: "127.0.0.1",
    port: server.port,
    tls: certificates.root,
    clock: createClock(),
    scheduler: createScheduler(),
  });
  await load(link, { inFlight: 64, calls: WARM_UP_CALLS });
  const rates: number[] = [];
  for (const run of RUNS) {
    rates.push(await load(link, run));
  }
  link.close();
  await server.stop();
  return rates;
}

async function load(
  { client }: GrpcLink,
  { inFlight, calls }: { inFlight: number; calls: number },
): Promise<number> {
  let left = calls;
  const startedMs = performance.now();
  const worker = async () => {
    while (left-- > 0) {
      const echo = await client.unary("/test.v1.Echo/Unary", PAYLOAD);
      assert.equal(echo.length, PAYLOAD.length, "bytes echoed");
    }
  };
  await Promise.all(Array.from({ length: inFlight }, worker));
  return calls / (performance.now() - startedMs) * 1_000;
}

function report(name: string, rates: readonly number[]): void {
  RUNS.forEach(({ inFlight }, at) => {
    const rate = Math.round(rates[at] ?? 0).toLocaleString("en");
    printLine(`${name}, ${inFlight} in flight: ${rate} calls/s`);
  });
}

await main();
