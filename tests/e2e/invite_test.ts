/**
 * Runs the invitations of README.md and docs/deployment.md on simulated machines, and
 * follows the steps that they print. log4 is a laptop.
 */
import assert from "node:assert/strict";
import { overlayMounts } from "../interop/programs.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { testWith } from "../support/requirements.ts";
import { Machines } from "./support/machines.ts";
import { readShellBlocks } from "./support/page_commands.ts";
import { until } from "./support/process.ts";

const NAMES = ["log1", "log2", "log3", "log4"];
const TIMEOUT_MS = 60_000;

/** Runs `test` after log1 has started without flags and stored a record. */
function useFirstMachine(test: (machines: Machines) => Promise<void>) {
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

function untilLogged(machines: Machines, name: string, pattern: RegExp) {
  return until(`${name} logs ${pattern}`, async () => {
    const log = await machines.run(name, "sleep 0.2; cat /var/log/proglog");
    assert.doesNotMatch(log, /^proglog: /m);
    return pattern.test(log);
  }, TIMEOUT_MS);
}

async function startAgent(machines: Machines, name: string, command: string) {
  await machines.run(name, ": > /var/log/proglog");
  machines.start(name, command);
  await untilLogged(
    machines,
    name,
    /--join/.test(command) ? / joined/ : / serving/,
  );
}

/** Runs a command on log1 and then the steps that it prints. Returns its output. */
async function follow(machines: Machines, invite: string): Promise<string> {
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

function untilVoters(machines: Machines, expected: readonly string[]) {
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

testWith(
  overlayMounts(),
  "invite grows a node into a cluster of three, and connects a laptop",
  () =>
    useFirstMachine(async (machines) => {
      const page = await readShellBlocks("deployment.md");
      const [second, third] = page.get("Add machines");
      const [client, useClient] = page.get("Connect an application");
      const readLevel = async () =>
        (await machines.run("log1", "proglog feature-level")).match(/\d+/)[0];
      const level = await readLevel();

      const output = await follow(machines, second);
      assert.match(
        output,
        /secret: its holder is trusted with the whole cluster/,
      );
      assert.match(output, /Two nodes tolerate no failure/);
      const blocks = await readCodeBlocks("docs/deployment.md");
      assert.equal(blocks[1].code.trim(), output.trim());
      const readme = (await readCodeBlocks("README.md")).find(({ name }) =>
        name === "invite"
      );
      for (const line of readme.code.trim().split("\n")) {
        assert.ok(
          (second + output + client).includes(line.replace(/ +#.*/, "")),
          line,
        );
      }
      assert.doesNotMatch(
        await machines.run("log2", "ls .proglog"),
        /ca-key|root/,
      );
      assert.match(
        await machines.run("log2", "! proglog consume 2>&1"),
        /on the machine that has ca-key.pem.*proglog invite client/,
      );

      // gossip.key is out of date after this rotation.
      await machines.run(
        "log1",
        `proglog gossip keys add > new.key
        proglog gossip keys use - < new.key
        proglog gossip keys remove - < .proglog/gossip.key`,
      );
      assert.doesNotMatch(
        await follow(machines, third),
        /stop the agent|Two nodes/,
      );
      const voters = [1, 2, 3].map((n) => `log${n} 10.0.0.${n}:8400`);
      await untilVoters(machines, voters);
      assert.equal(await readLevel(), level);

      assert.match(await follow(machines, second), /renew the certificates/);
      await untilLogged(machines, "log2", /reloaded the certificates/);

      await Promise.all(
        ["log2", "log3"].map((name) => machines.interrupt(name)),
      );
      await startAgent(
        machines,
        "log2",
        "sh -c 'hostname log1; exec proglog agent'",
      );
      await startAgent(machines, "log3", "proglog agent --join log3.invite");
      await untilVoters(machines, voters);
      assert.equal(
        await machines.run(
          "log1",
          "proglog consume --addr log3.example.net --consistency local",
        ),
        "first\n",
      );

      await follow(machines, client);
      await machines.interrupt("log1");
      assert.equal(await machines.run("log4", useClient), "0\nhello\n");
      assert.match(
        await machines.run("log4", "! proglog consume 2>&1"),
        /shop/,
      );
    }),
);

testWith(
  overlayMounts(),
  "invite handles a stopped agent, IPv6, several addresses and the wrong machine",
  () =>
    useFirstMachine(async (machines) => {
      const add = (name: string, address: string) =>
        machines.run(name, `ip address add ${address} dev eth0 nodad`);
      await add("log1", "fd00::1/64");
      await add("log2", "fd00::2/64");
      // The route to log1 uses the other address of log2.
      await add("log2", "fd00::1:2/64");
      await machines.run("log2", "ip route add fd00::1 dev eth0 src fd00::2");
      await machines.interrupt("log1");
      await machines.run(
        "log1",
        "proglog invite node fd00::9 --out other; scp other log3:",
      );
      assert.match(
        await machines.run(
          "log3",
          "! proglog agent --join ./other 2>&1; test ! -e .proglog",
        ),
        /it is for node-fd00-9 at fd00::9, and this machine has no such address/,
      );
      await follow(machines, "proglog invite node fd00::1:2");
      await untilVoters(machines, [
        "log1 [fd00::1]:8400",
        "node-fd00-1-2 [fd00::1:2]:8400",
      ]);
    }),
);
