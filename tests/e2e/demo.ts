// deno-lint-ignore-file no-console
/**
 * The failover demo, run by scripts/demo.ts. It creates certificates, starts
 * three agents, produces a file, kills the leader in the middle of a second
 * file, and reads everything back from a surviving node. All data is kept in a
 * temporary directory that is removed at the end.
 */
import { join } from "node:path";
import { until, Workspace } from "./support/process.ts";
import { freePort } from "../support/free_port.ts";

const LINES = 500_000;
/** Longer than the default, for an election on a slow machine. */
const TIMEOUT = ["--timeout", "60s"];
const root = join(import.meta.dirname ?? ".", "..", "..");

await Workspace.use(async (workspace) => {
  printCommand("proglog certs init");
  const gossipPorts = [await freePort(), await freePort(), await freePort()];
  const agents = await Promise.all(gossipPorts.map((gossipPort, n) => {
    const seeds = gossipPorts.filter((port) => port !== gossipPort)
      .flatMap((port) => ["--join", `127.0.0.1:${port}`]);
    const args = ["--bootstrap-expect", "3", ...seeds];
    printCommand(
      ["proglog agent --node-name", `node-${n + 1}`, ...args].join(" "),
    );
    return workspace.agent({ name: `node-${n + 1}`, gossipPort, args });
  }));
  const addresses = [...agents.flatMap((agent) => agent.address), ...TIMEOUT];
  const servers = async () => {
    const listed = await workspace.run([
      "cluster",
      "servers",
      "--json",
      ...addresses,
    ]);
    return listed.code === 0 ? JSON.parse(listed.stdout).servers : [];
  };
  const findLeader = async () =>
    (await servers()).find((server) => server.is_leader);
  await until("the three nodes have elected a leader", async () => {
    return (await servers()).length === 3 && await findLeader() !== undefined;
  });
  printCommand("proglog cluster servers");
  printOutput(await workspace.run(["cluster", "servers", ...addresses]));

  const file = await Deno.readTextFile(join(root, "README.md"));
  printCommand("proglog produce < README.md");
  printOutput(await workspace.run(["produce", ...addresses], { stdin: file }));

  let leader = await findLeader();
  await until("there is a leader", async () => {
    leader ??= await findLeader();
    return leader !== undefined;
  });
  const leaderAgent = agents.find((agent) =>
    leader.rpc_addr.endsWith(`:${agent.rpcPort}`)
  );
  const survivors = agents.filter((agent) => agent !== leaderAgent);
  const lines = Array.from({ length: LINES }, (_, n) => `line ${n}\n`).join("");
  printCommand(`seq ${LINES} | proglog produce --json`);
  const producing = workspace.run(
    ["produce", "--json", ...addresses],
    { stdin: lines },
  );
  await until("the first lines are durable", async () => {
    const status = await workspace.run([
      "status",
      "--json",
      ...survivors.flatMap((agent) => agent.address),
    ]);
    return Number(JSON.parse(status.stdout).logs[0].next_offset) > 1_000;
  });
  printCommand(`kill -9 the leader, ${leader.id}, in the middle of it`);
  await leaderAgent?.stop("SIGKILL");
  const produced = await producing;
  if (produced.code !== 0) throw new Error(produced.stderr);
  console.log("every line was acknowledged");

  const survivor = [...survivors[0]?.address ?? [], ...TIMEOUT];
  printCommand("proglog consume");
  const consumed = await workspace.run(["consume", ...survivor]);
  if (consumed.stdout !== file + lines) {
    throw new Error(`the output differs from the input: ${consumed.stderr}`);
  }
  await until("the old leader is reported as failed", async () => {
    const { stdout } = await workspace.run(["cluster", "servers", ...survivor]);
    return stdout.includes("FAILED") && stdout.includes("leader");
  });
  printCommand("proglog cluster servers");
  printOutput(await workspace.run(["cluster", "servers", ...survivor]));
  console.log(
    `\n${
      consumed.stdout.split("\n").length - 1
    } lines came back, byte for byte, in order, once`,
  );
});

function printCommand(command: string): void {
  console.log(`\n$ ${command}`);
}

function printOutput(
  result: { code: number; stdout: string; stderr: string },
): void {
  if (result.code !== 0) throw new Error(result.stderr);
  console.log((result.stdout + result.stderr).trimEnd());
}
