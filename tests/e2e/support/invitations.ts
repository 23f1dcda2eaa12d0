/** Follows the steps that `proglog invite` prints on simulated machines. log4 is a laptop. */
import assert from "node:assert/strict";
import { Machines } from "./machines.ts";
import { until } from "./process.ts";

const NAMES = ["log1", "log2", "log3", "log4"];
const TIMEOUT_MS = 60_000;

/** Runs `test` after log1 has started without flags and stored a record. */
export function useFirstMachine(test: (machines: Machines) => Promise<void>) {
  return Machines.use(NAMES, async (machines) => {
    for (const name of NAMES) {
      await machines.run(
        name,
        "install /srv/proglog/dist/proglog /usr/local/bin",
      );
    }
    await machines.run("log1", "proglog certs init");
    await startAgent(machines, "log1", "proglog agent");
    await machines.run("log1", "proglog produce first");
    await test(machines);
  });
}

/** Waits until the agent of a machine logs a pattern. Fails if it exits with an error. */
export function untilLogged(machines: Machines, name: string, pattern: RegExp) {
  return until(`${name} logs ${pattern}`, async () => {
    const log = await machines.run(name, "sleep 0.2; cat /var/log/proglog");
    assert.doesNotMatch(log, /^proglog: /m);
    return pattern.test(log);
  }, TIMEOUT_MS);
}

/** Starts an agent, and waits until it serves or, with --join, has joined. */
export async function startAgent(
  machines: Machines,
  name: string,
  command: string,
) {
  await machines.run(name, ": > /var/log/proglog");
  machines.start(name, command);
  await untilLogged(
    machines,
    name,
    /--join/.test(command) ? / joined/ : / serving/,
  );
}

/** Runs a command on log1 and then the steps that it prints. Returns its output. */
export async function follow(
  machines: Machines,
  invite: string,
): Promise<string> {
  const output = await machines.run("log1", invite);
  const steps = [...output.matchAll(/^\d\. On (.+?), (.*):\n +(.*)$/gm)];
  assert.ok(steps.length > 0, output);
  for (const [, host, action, command] of steps) {
    const name = `log${/(\d)\D*$/.exec(host)?.[1] ?? 4}`;
    if (action.startsWith("stop the agent")) await machines.interrupt(name);
    if (action.includes("moved the file there")) {
      await machines.run("log1", `scp *.invite ${name}: && rm *.invite`);
    }
    if (command.startsWith("proglog agent")) {
      await startAgent(machines, name, command);
    } else await machines.run(name, command);
    if (action.endsWith("delete the file")) {
      await machines.run(name, "rm *.invite");
    }
  }
  return output;
}

/** Waits until log1 reports exactly these live voters, each as "NAME ADDRESS". */
export function untilVoters(machines: Machines, expected: readonly string[]) {
  return until(`the voters are ${expected}`, async () => {
    const status = await machines.run(
      "log1",
      "sleep 1; proglog status --json || true",
    );
    return JSON.parse(status || "{}").nodes
      ?.filter(({ role, state }) =>
        /leader|voter/.test(role) && state === "alive"
      )
      .map(({ name, rpc_addr }) => `${name} ${rpc_addr}`).sort().join() ===
      expected.join();
  }, TIMEOUT_MS);
}
