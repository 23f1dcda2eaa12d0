/**
 * Runs the invitations of docs/deployment.md on simulated machines, and
 * follows the steps that they print. log4 is a laptop.
 */
import assert from "node:assert/strict";
import { overlayMounts } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import {
  follow,
  startAgent,
  untilLogged,
  untilVoters,
  useFirstMachine,
} from "./support/invitations.ts";
import { assertShownOutput, readScript } from "./support/page_commands.ts";

testWith(
  overlayMounts(),
  "invite grows a node into a cluster of three, and connects a laptop",
  () =>
    useFirstMachine(async (machines) => {
      const page = "deployment.md";
      const second = await readScript(page, "invite-second");
      const third = await readScript(page, "invite-third");
      const client = await readScript(page, "invite-client");
      const useClient = await readScript(page, "use-client");

      const output = await follow(machines, second);
      assert.match(
        output,
        /secret: its holder is trusted with the whole cluster/,
      );
      assert.match(output, /Two nodes tolerate no failure/);
      await assertShownOutput(output, { page, name: "invite-second" });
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
        `proglog cluster gossip keys add > new.key
        proglog cluster gossip keys use - < new.key
        proglog cluster gossip keys remove - < .proglog/gossip.key`,
      );
      assert.doesNotMatch(
        await follow(machines, third),
        /stop the agent|Two nodes|Saved/,
      );
      const voters = [1, 2, 3].map((n) => `log${n} 10.0.0.${n}:8400`);
      await untilVoters(machines, voters);

      assert.match(await follow(machines, second), /renew the certificates/);
      await untilLogged(machines, "log2", /reloaded the certificates/);

      await Promise.all(
        ["log1", "log2", "log3"].map((name) => machines.interrupt(name)),
      );
      await startAgent(machines, "log1", "proglog agent");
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
      await follow(machines, await readScript(page, "invite-operator"));
      await machines.run("log4", "proglog config context use shop");
      await machines.interrupt("log1");
      await assertShownOutput(await machines.run("log4", useClient), {
        page,
        name: "use-client",
      });
      assert.match(
        await machines.run("log4", "! proglog consume 2>&1"),
        /shop/,
      );

      assert.match(
        await machines.run("log4", "proglog status --context ops"),
        /^needs attention: .*\n[^]*2 of 3 voters up[^]*orders/,
      );
      assert.match(
        await machines.run("log4", "! proglog doctor --context ops 2>&1"),
        /log1.*\n.*Start it again/,
      );

      await replaceLostCa(machines);
      assert.equal(
        await machines.run("log4", "proglog consume --log orders"),
        "hello\n",
      );
    }),
);

/** Replaces the CA on log2 after the loss of log1, which had the CA's key. */
async function replaceLostCa(machines) {
  assert.match(
    await machines.run("log2", "! proglog invite node log1.example.net 2>&1"),
    /If the key is lost, replace the CA with `proglog certs rotate-ca`/,
  );
  const [begin, sign, finish] = await Promise.all(
    ["add-ca", "reissue", "remove-ca"].map((name) =>
      readScript("reference/disaster_recovery.md", name)
    ),
  );
  const run = (commands) => machines.run("log2", `. ./token\n${commands}`);
  const reloading = async (change) => {
    for (const name of ["log2", "log3"]) {
      await machines.run(name, ": > /var/log/proglog");
    }
    await change();
    for (const name of ["log2", "log3"]) {
      await untilLogged(machines, name, /reloaded the certificates/);
    }
  };
  const inviteAgain = `proglog invite node log3.example.net 10.0.0.3
    proglog invite client shop
    scp log3.invite log3: && ssh log3 proglog invite accept log3.invite
    scp shop.invite log4: && ssh log4 proglog invite accept shop.invite
    rm *.invite`;
  await reloading(() =>
    machines.run(
      "log2",
      `${begin.replace("NODE", "log1")}
      echo "export PROGLOG_AUTH_TOKEN=$PROGLOG_AUTH_TOKEN" > token
      ssh log3 'cat > .proglog/ca.pem' < .proglog/ca.pem
      ssh log4 'cat > .proglog/contexts/shop/ca.pem' < .proglog/ca.pem`,
    )
  );
  await reloading(() => run(sign + inviteAgain));
  await reloading(() => run(finish + inviteAgain));
}
