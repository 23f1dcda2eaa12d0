/**
 * Runs the commands of docs/deployment.md, docs/reference/installation.md and
 * docs/runbook.md verbatim on simulated machines: a manual setup, a systemd setup,
 * certificate renewal, an upgrade, and the replacement of a machine.
 */
import assert from "node:assert/strict";
import { overlayMounts, systemdAnalyze } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { follow } from "./support/invitations.ts";
import { Machines } from "./support/machines.ts";
import { assertShownOutput, readScript } from "./support/page_commands.ts";
import { until } from "./support/process.ts";

const INITIAL_NODES = ["log1", "log2", "log3"];
/** A command that changes to the directory of the unpacked release. */
const RELEASE = "cd /srv/proglog\n";
/** A command that selects the CA of the first service. */
const ON_SERVICE = "export CONFIG_DIR=/etc/proglog\n";

const deployment = (name: string) => readScript("deployment.md", name);
const installation = (name: string) =>
  readScript("reference/installation.md", name);
const runbook = (name: string) => readScript("runbook.md", name);

const STEPS: readonly [
  name: string,
  run: (machines: Machines) => Promise<void>,
][] = [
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
    await Machines.use([...INITIAL_NODES, "log4"], async (machines) => {
      for (const [name, run] of STEPS) {
        assert.ok(await t.step(name, () => run(machines)), name);
      }
    });
  },
);

async function startManually(machines: Machines): Promise<void> {
  const agent = await installation("agent");
  const use = "proglog produce hello; proglog consume; proglog status";
  const install = "install dist/proglog /usr/local/bin";
  for (const name of INITIAL_NODES) await machines.run(name, RELEASE + install);
  await machines.run("log1", await installation("certificates"));
  for (const name of INITIAL_NODES) machines.start(name, agent);
  await untilVoters(machines, INITIAL_NODES);
  assert.match(await machines.run("log2", use), /^0\nhello\nhealthy\n/);
  assert.equal(await machines.run("log3", "proglog consume"), "hello\n");
  for (const name of INITIAL_NODES) {
    assert.deepEqual(await machines.interrupt(name), [0]);
  }
}

/** Invites a machine, or renews its certificates, and lets root run commands there. */
async function invite(machines: Machines, name: string) {
  const copy = await deployment("copy-root");
  await follow(
    machines,
    `${ON_SERVICE}proglog invite node ${name}.example.net`,
  );
  await machines.run("log1", copy.replace("log2", name));
}

async function installServices(machines: Machines): Promise<void> {
  const install = await deployment("unit");
  for (const name of INITIAL_NODES) {
    await machines.run(name, `rm -r .proglog\n${RELEASE}${install}`);
  }
  await machines.run("log1", await deployment("first-service"));
  for (const name of ["log2", "log3"]) await invite(machines, name);
  const asService = "setpriv --reuid proglog --regid proglog --clear-groups";
  await machines.run("log1", `! ${asService} test -r /etc/proglog/ca-key.pem`);
  await machines.run(
    "log2",
    "test ! -e .proglog -a ! -e /etc/proglog/ca-key.pem",
  );
  assert.match(
    await machines.run(
      "log1",
      `${ON_SERVICE}proglog invite node log2.example.net --out /tmp/again
      chmod a+r /tmp/again; unset CONFIG_DIR
      ! HOME=/tmp/home ${asService} proglog invite accept /tmp/again 2>&1`,
    ),
    /runs proglog as a systemd service. Run this command as root/,
  );
  await untilVoters(machines, INITIAL_NODES);
  assert.equal(await machines.run("log1", "proglog produce one"), "0\n");
  assert.equal(await machines.run("log2", "proglog consume"), "one\n");
  const members = await machines.run("log1", "proglog cluster members --json");
  for (const n of [1, 2, 3]) assert.ok(members.includes(`10.0.0.${n}:9092`));
}

async function checkHealth(machines: Machines): Promise<void> {
  // Accept exit code 3, with which `doctor` reports the slow disk of a busy machine.
  const commands = (await runbook("first-look")).replace(
    "doctor\n",
    "doctor || [ $? = 3 ]\n",
  );
  for (const name of INITIAL_NODES) {
    const output = await machines.run(name, commands);
    await assertShownOutput(output, { page: "runbook.md", name: "first-look" });
    // Root has no config directory, so `doctor` checks the service's certificates.
    assert.match(output, /^ok +certificate peer.pem expires/m);
  }
}

async function renew(machines: Machines): Promise<void> {
  for (const name of INITIAL_NODES) {
    await machines.run(name, ": > /var/log/proglog");
  }
  await machines.run("log1", ON_SERVICE + await runbook("renew"));
  for (const name of ["log2", "log3"]) await invite(machines, name);
  const countReloads = "grep -c 'reloaded the certificates' /var/log/proglog";
  for (const name of INITIAL_NODES) {
    await until(`${name} reloads its certificates`, async () => {
      return await machines.run(name, `${countReloads} || true`) !== "0\n";
    });
  }
}

async function upgrade(machines: Machines): Promise<void> {
  const commands = await readScript("upgrades.md", "replace");
  for (const name of INITIAL_NODES) {
    assert.match(await machines.run(name, RELEASE + commands), /^healthy/m);
  }
  assert.equal(await machines.run("log1", "proglog produce two"), "1\n");
}

/** Destroys log3, adds log4 and removes log3. Then log2 leaves the cluster. */
async function replace(machines: Machines): Promise<void> {
  const install = await deployment("unit");
  const leave = await runbook("leave");
  const remove = await runbook("remove");
  await machines.destroy("log3");
  assert.equal(await machines.run("log2", "proglog produce three"), "2\n");
  await machines.run("log4", RELEASE + install);
  await invite(machines, "log4");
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
    const found = nodes.filter(({ role }) => /^(leader|voter)$/.test(role))
      .map(({ name }) => name);
    return found.sort().join() === [...voters].sort().join();
  });
}
