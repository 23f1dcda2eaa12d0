/** Tests invitations on less common networks, and during a rotation of the CA. */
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

testWith(
  overlayMounts(),
  "invite repairs the first certificate, rejects bad hosts, and renews during a CA rotation",
  () =>
    useFirstMachine(async (machines) => {
      await machines.run("log1", "ip address add 10.0.1.1/24 dev eth0");
      for (
        const [words, message] of [
          ["client shop", /--via .* 10.0.0.1, 10.0.1.1/],
          ["node log1", /does not resolve to an address of another machine/],
          ["node log1.example.net", /10.0.0.1 is this machine/],
          ["node 10.0.0.2:8401", /neither a host name nor an IP address/],
          ["node 10.9.9.9", /no route/],
          ["node 10.0.0.2 --name log1", /belongs to another node/],
        ]
      ) {
        assert.match(
          await machines.run("log1", `! proglog invite ${words} 2>&1`),
          message,
        );
      }

      await machines.interrupt("log1");
      await startAgent(
        machines,
        "log1",
        "proglog agent --bind-addr 10.0.0.1:8401 --kafka-addr 0.0.0.0:9092",
      );
      const invite = "proglog invite node log1.other.test 10.0.0.2";
      assert.doesNotMatch(await follow(machines, invite), /stop the agent/);
      await untilLogged(machines, "log2", /10.0.0.2:9092/);
      await untilVoters(machines, [
        "log1 10.0.0.1:8400",
        "log1.other.test 10.0.0.2:8400",
      ]);
      await machines.interrupt("log1");
      await startAgent(machines, "log1", "proglog agent");
      await untilLogged(machines, "log1", /10.0.0.1:9092/);

      for (const step of [1, 2, 3]) {
        await machines.run("log2", ": > /var/log/proglog");
        assert.match(
          await machines.run("log1", "proglog certs rotate-ca"),
          new RegExp(`^Step ${step}`),
        );
        await follow(machines, invite);
        await untilLogged(
          machines,
          "log2",
          /reloaded the certificates.*server.pem/,
        );
      }

      await machines.run(
        "log1",
        "proglog invite node log3.example.net; scp log3.invite log3:",
      );
      await startAgent(
        machines,
        "log3",
        "proglog agent --join log3.invite --bind-addr 0.0.0.0:8401 --advertise-addr 10.0.0.3:8401",
      );
      assert.equal(await machines.run("log1", "proglog produce second"), "1\n");
    }),
);
