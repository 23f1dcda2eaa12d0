/**
 * The commands of docs/deployment.md and docs/runbook.md as they are printed, on
 * machines of their own: three agents by hand, then as services with all that befalls
 * a cluster in its life.
 */
import assert from "node:assert/strict";
import { overlayMounts, systemdAnalyze } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { Machines } from "./support/machines.ts";
import { shellBlocksOf } from "./support/page_commands.ts";
import { until } from "./support/process.ts";

const FOUNDERS = ["log1", "log2", "log3"];
/** Where a release lies, and its commands are typed. */
const RELEASE = "cd /srv/proglog\n";

interface Site {
  readonly machines: Machines;
  /** The commands under a heading, one text for each step. */
  readonly deployment: (heading: string) => readonly string[];
  readonly runbook: (heading: string) => readonly string[];
}

const STEPS: readonly [name: string, run: (site: Site) => Promise<void>][] = [
  ["three agents by hand", byHand],
  ["three services", services],
  ["a first look on each machine", look],
  ["new certificates", renew],
  ["an upgrade", upgrade],
  ["a new machine in place of a lost one", replace],
];

testWith(
  allOf(overlayMounts(), systemdAnalyze()),
  "docs/deployment.md, docs/runbook.md: what they print sets up, upgrades and repairs three machines",
  async (t) => {
    const deployment = await commandsOf("deployment.md");
    const runbook = await commandsOf("runbook.md");
    await Machines.use([...FOUNDERS, "log4"], async (machines) => {
      for (const [name, run] of STEPS) {
        const site = { machines, deployment, runbook };
        assert.ok(await t.step(name, () => run(site)), name);
      }
    });
  },
);

async function commandsOf(page: string): Promise<Site["runbook"]> {
  const blocks = await shellBlocksOf(page);
  return (heading) =>
    blocks.get(heading) ?? assert.fail(`${page} has no "${heading}"`);
}

/** The page prints the address of log1; other machines have their own. */
function onMachine(name: string, commands = ""): string {
  const own = name.replace("log", "10.0.0.");
  return commands.replace(/(bind-addr:? )10\.0\.0\.1:/, `$1${own}:`);
}

async function byHand({ machines, deployment }: Site): Promise<void> {
  const [make = "", copy = "", agent = "", use = ""] = deployment(
    "Three machines",
  );
  const install = "install dist/proglog /usr/local/bin";
  for (const name of FOUNDERS) await machines.run(name, RELEASE + install);
  await machines.run("log1", make + copy);
  for (const name of FOUNDERS) machines.start(name, agent);
  await untilVoters(machines, FOUNDERS);
  assert.match(await machines.run("log2", use), /^0\nhello\ncluster /);
  assert.equal(await machines.run("log3", "proglog consume"), "hello\n");
  for (const name of FOUNDERS) {
    assert.deepEqual(await machines.interrupt(name), [0]);
  }
}

async function services({ machines, deployment }: Site): Promise<void> {
  const [install, certificates = "", start] = deployment("systemd");
  // Only log1 has made certificates, where nothing ran by hand.
  for (const name of ["log2", "log3"]) {
    await machines.run(name, "rm -r .proglog");
  }
  for (const name of FOUNDERS) await machines.run(name, RELEASE + install);
  await machines.run("log1", certificates);
  for (const name of FOUNDERS) await machines.run(name, onMachine(name, start));
  await untilVoters(machines, FOUNDERS);
  assert.equal(await machines.run("log1", "proglog produce one"), "0\n");
  assert.equal(await machines.run("log2", "proglog consume"), "one\n");
}

async function look({ machines, runbook }: Site): Promise<void> {
  const [commands = ""] = runbook("First look");
  for (const name of FOUNDERS) {
    assert.match(await machines.run(name, commands), /^healthy: 3 of 3 voters/);
  }
}

async function renew({ machines, deployment, runbook }: Site): Promise<void> {
  const [, copy = ""] = deployment("systemd");
  for (const commands of [...runbook("Certificates"), copy]) {
    await machines.run("log1", commands);
  }
  const taken = "grep -c 'took new certificates into use' /var/log/proglog";
  for (const name of FOUNDERS) {
    await until(`${name} takes the certificates`, async () => {
      return await machines.run(name, `${taken} || true`) !== "0\n";
    });
  }
}

async function upgrade({ machines, runbook }: Site): Promise<void> {
  const [commands] = runbook("Upgrade and roll back");
  for (const name of FOUNDERS) {
    assert.match(await machines.run(name, RELEASE + commands), /^healthy/m);
  }
  assert.equal(await machines.run("log1", "proglog produce two"), "1\n");
}

/** log3 burns down; log4 comes, and log3 is removed. Then log2 leaves. */
async function replace({ machines, deployment, runbook }: Site): Promise<void> {
  const [install, , start] = deployment("systemd");
  const [add = "", leave = ""] = runbook("Add, replace, move");
  const [remove = ""] = runbook("A node is down");
  await machines.destroy("log3");
  assert.equal(await machines.run("log2", "proglog produce three"), "2\n");
  await machines.run("log4", RELEASE + install);
  await machines.run("log1", add);
  await machines.run("log4", onMachine("log4", start));
  await untilVoters(machines, [...FOUNDERS, "log4"]);
  await machines.run("log1", remove.replaceAll("NODE", "log3"));
  await untilVoters(machines, ["log1", "log2", "log4"]);
  const read = "proglog consume --consistency local";
  assert.equal(await machines.run("log4", read), "one\ntwo\nthree\n");
  await machines.run("log2", leave);
  await untilVoters(machines, ["log1", "log4"]);
}

/** By the word of log1. */
async function untilVoters(
  machines: Machines,
  voters: readonly string[],
): Promise<void> {
  await until(`${voters} vote`, async () => {
    const status = await machines.run("log1", "proglog status --json || true");
    if (status === "") return false;
    const nodes: { name: string; role: string }[] = JSON.parse(status).nodes;
    const found = nodes.filter(({ role }) => role !== "learner")
      .map(({ name }) => name);
    return found.sort().join() === [...voters].sort().join();
  });
}
