/**
 * Runs the commands of docs/deployment.md and docs/runbook.md verbatim on
 * simulated machines: a manual setup, a systemd setup, certificate renewal, an
 * upgrade, and the replacement of a machine.
 */
import assert from "node:assert/strict";
import { overlayMounts, systemdAnalyze } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { Machines } from "./support/machines.ts";
import { readShellBlocks } from "./support/page_commands.ts";
import { until } from "./support/process.ts";

const INITIAL_NODES = ["log1", "log2", "log3"];
/** A command that changes to the directory of the unpacked release. */
const RELEASE = "cd /srv/proglog\n";

/**
 * The simulated machines, and the commands from the two documentation pages.
 */
interface Site {
  readonly machines: Machines;
  /** Returns the code blocks under a heading of docs/deployment.md. */
  readonly deployment: (heading: string) => readonly string[];
  /** Returns the code blocks under a heading of docs/runbook.md. */
  readonly runbook: (heading: string) => readonly string[];
}

const STEPS: readonly [name: string, run: (site: Site) => Promise<void>][] = [
  ["start three agents manually", startManually],
  ["install three systemd services", installServices],
  ["check the health on each machine", checkHealth],
  ["renew the certificates", renew],
  ["upgrade each machine", upgrade],
  ["replace a lost machine", replace],
];

testWith(
  allOf(overlayMounts(), systemdAnalyze()),
  "docs/deployment.md and docs/runbook.md: the commands set up, upgrade and repair three machines",
  async (t) => {
    const deployment = await loadCommands("deployment.md");
    const runbook = await loadCommands("runbook.md");
    await Machines.use([...INITIAL_NODES, "log4"], async (machines) => {
      for (const [name, run] of STEPS) {
        const site = { machines, deployment, runbook };
        assert.ok(await t.step(name, () => run(site)), name);
      }
    });
  },
);

async function loadCommands(page: string): Promise<Site["runbook"]> {
  const blocks = await readShellBlocks(page);
  return (heading) =>
    blocks.get(heading) ?? assert.fail(`${page} has no "${heading}"`);
}

/**
 * Replaces log1's bind address in the documented commands with the address of
 * the named machine.
 */
function onMachine(name: string, commands = ""): string {
  const address = name.replace("log", "10.0.0.");
  return commands.replace(/(bind-addr:? )10\.0\.0\.1:/, `$1${address}:`);
}

async function startManually({ machines, deployment }: Site): Promise<void> {
  const [make = "", copy = "", agent = "", use = ""] = deployment(
    "Three machines",
  );
  const install = "install dist/proglog /usr/local/bin";
  for (const name of INITIAL_NODES) await machines.run(name, RELEASE + install);
  await machines.run("log1", make + copy);
  for (const name of INITIAL_NODES) machines.start(name, agent);
  await untilVoters(machines, INITIAL_NODES);
  assert.match(await machines.run("log2", use), /^0\nhello\ncluster /);
  assert.equal(await machines.run("log3", "proglog consume"), "hello\n");
  for (const name of INITIAL_NODES) {
    assert.deepEqual(await machines.interrupt(name), [0]);
  }
}

async function installServices({ machines, deployment }: Site): Promise<void> {
  const [install, certificates = "", start] = deployment("systemd");
  // Start as a fresh installation would, with certificates on log1 only.
  for (const name of ["log2", "log3"]) {
    await machines.run(name, "rm -r .proglog");
  }
  for (const name of INITIAL_NODES) await machines.run(name, RELEASE + install);
  await machines.run("log1", certificates);
  for (const name of INITIAL_NODES) {
    await machines.run(name, onMachine(name, start));
  }
  await untilVoters(machines, INITIAL_NODES);
  assert.equal(await machines.run("log1", "proglog produce one"), "0\n");
  assert.equal(await machines.run("log2", "proglog consume"), "one\n");
}

async function checkHealth({ machines, runbook }: Site): Promise<void> {
  const [commands = ""] = runbook("First look");
  for (const name of INITIAL_NODES) {
    assert.match(await machines.run(name, commands), /^healthy: 3 of 3 voters/);
  }
}

async function renew({ machines, deployment, runbook }: Site): Promise<void> {
  const [, copy = ""] = deployment("systemd");
  for (const commands of [...runbook("Certificates"), copy]) {
    await machines.run("log1", commands);
  }
  const countReloads = "grep -c 'reloaded the certificates' /var/log/proglog";
  for (const name of INITIAL_NODES) {
    await until(`${name} reloads its certificates`, async () => {
      return await machines.run(name, `${countReloads} || true`) !== "0\n";
    });
  }
}

async function upgrade({ machines, runbook }: Site): Promise<void> {
  const [commands] = runbook("Upgrade and roll back");
  for (const name of INITIAL_NODES) {
    assert.match(await machines.run(name, RELEASE + commands), /^healthy/m);
  }
  assert.equal(await machines.run("log1", "proglog produce two"), "1\n");
}

/** Destroys log3, adds log4 and removes log3. Then log2 leaves the cluster. */
async function replace({ machines, deployment, runbook }: Site): Promise<void> {
  const [install, , start] = deployment("systemd");
  const [add = "", leave = ""] = runbook("Add, replace, move");
  const [remove = ""] = runbook("A node is down");
  await machines.destroy("log3");
  assert.equal(await machines.run("log2", "proglog produce three"), "2\n");
  await machines.run("log4", RELEASE + install);
  await machines.run("log1", add);
  await machines.run("log4", onMachine("log4", start));
  await untilVoters(machines, [...INITIAL_NODES, "log4"]);
  await machines.run("log1", remove.replaceAll("NODE", "log3"));
  await untilVoters(machines, ["log1", "log2", "log4"]);
  const read = "proglog consume --consistency local";
  assert.equal(await machines.run("log4", read), "one\ntwo\nthree\n");
  await machines.run("log2", leave);
  await untilVoters(machines, ["log1", "log4"]);
}

/** Waits until log1 reports exactly these voters. */
async function untilVoters(
  machines: Machines,
  voters: readonly string[],
): Promise<void> {
  await until(`the voters are ${voters}`, async () => {
    const status = await machines.run("log1", "proglog status --json || true");
    if (status === "") return false;
    const nodes: { name: string; role: string }[] = JSON.parse(status).nodes;
    const found = nodes.filter(({ role }) => role !== "learner")
      .map(({ name }) => name);
    return found.sort().join() === [...voters].sort().join();
  });
}
