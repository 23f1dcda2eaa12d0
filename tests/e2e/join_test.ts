/**
 * Tests `proglog agent --join HOST:8401` on separate machines, including the
 * mistakes that a new user is likely to make.
 */
import assert from "node:assert/strict";
import { overlayMounts } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { Machines } from "./support/machines.ts";
import { until } from "./support/process.ts";

const NAMES = ["log1", "log2", "log3", "log4"];
/**
 * A command prefix that runs as a user who cannot write to /run and has no XDG
 * runtime directory.
 */
const AS_USER =
  "env HOME=/home/user setpriv --reuid 4242 --regid 4242 --clear-groups";

/**
 * Runs `test` with four machines that have proglog installed, and with helpers
 * for them.
 */
function useMachines(test) {
  return Machines.use(NAMES, async (machines) => {
    for (const name of NAMES) {
      await machines.run(
        name,
        "install /srv/proglog/dist/proglog /usr/local/bin; touch /var/log/proglog",
      );
    }
    const log = (name) => machines.run(name, "cat /var/log/proglog");
    await test({
      machines,
      log,
      untilLogged: (name, pattern) =>
        until(
          `${name} logs ${pattern}`,
          async () => pattern.test(await log(name)),
          // A first start unpacks the executable, and one warning takes 12 s by design.
          60_000,
        ),
      /** Returns the error output of a command that must fail. */
      failure: (name, command) =>
        machines.run(name, `! timeout 60 ${command} 2>&1`),
      copyCertificates: (name) =>
        machines.run(
          "log1",
          `tar -c --exclude ca-key.pem .proglog | ssh ${name} tar -x`,
        ),
      untilVoters: (expected) =>
        until(`the voters are ${expected}`, async () => {
          const status = await machines.run(
            "log1",
            "proglog status --json || echo {}",
          );
          const voters = (JSON.parse(status).nodes ?? [])
            .filter(({ role, state }) =>
              /leader|voter/.test(role) && state === "alive"
            );
          return voters.map(({ name, rpc_addr }) => `${name} ${rpc_addr}`)
            .join() === expected.join();
        }, 60_000),
    });
  });
}

testWith(
  overlayMounts(),
  "agent --join works without --bind-addr, and its errors are actionable",
  (t) =>
    useMachines(
      async (
        { machines, log, untilLogged, failure, copyCertificates, untilVoters },
      ) => {
        const step = async (name, run) =>
          assert.ok(await t.step(name, run), name);
        const JOIN = "proglog agent --join 10.0.0.1:8401";
        const voters = ["log1 10.0.0.1:8400", "log2 10.0.0.2:8400"];
        await machines.run("log1", "proglog certs init");
        machines.start("log1", "proglog agent");
        await untilLogged("log1", /bootstrapped a cluster/);
        await machines.run("log1", "proglog produce first");

        await step(
          "the error for a second agent on one machine names the flags to add",
          async () => {
            const error = await failure(
              "log1",
              "proglog agent --join 127.0.0.1:8401",
            );
            assert.match(
              error,
              /add --data-dir DIR --node-name NAME --bind-addr 127.0.0.1:8411 --rpc-port 8410/,
            );
            const busy = await failure(
              "log1",
              "proglog agent --join 127.0.0.1:8401 --data-dir second",
            );
            assert.match(
              busy,
              /another process uses the port.*--bind-addr 127.0.0.1:8411 --rpc-port 8410/,
            );
          },
        );

        await step(
          "the errors name what is missing on the second machine",
          async () => {
            assert.match(
              await failure("log2", JOIN),
              /On the machine that has ca-key.pem, run `proglog invite node HOST`/,
            );
            assert.match(
              await failure("log2", `${JOIN} --insecure`),
              /--insecure is for one machine.*On 10.0.0.1, .*invite node 10.0.0.2/,
            );
            assert.match(
              await failure(
                "log1",
                "proglog agent --data-dir second --bind-addr 10.0.0.9:8401",
              ),
              /behind NAT/,
            );
            assert.match(
              await failure(
                "log1",
                "proglog agent --data-dir second --bind-addr 127.0.0.1:8411 --rpc-port 8410 --kafka-addr unknown-host:9092",
              ),
              /The host name does not resolve/,
            );
            await copyCertificates("log2");
            assert.match(
              await failure("log2", JOIN),
              /machine that has ca-key.pem, run `proglog invite node 10.0.0.2` there/,
            );
            assert.match(
              await failure("log2", `${JOIN} --bind-addr log2:8401`),
              /log2 is a loopback address.*--bind-addr 10.0.0.2:8401/,
            );
          },
        );

        await step(
          "the second machine joins once the first one listens on the network",
          async () => {
            await machines.run(
              "log1",
              "proglog certs renew --host 10.0.0.1 --host 10.0.0.2 --host log3.example.net --host 10.0.0.4",
            );
            await copyCertificates("log2");
            machines.start("log2", JOIN);
            await untilLogged(
              "log2",
              /restart it with --bind-addr 10.0.0.1:8401/,
            );
            assert.doesNotMatch(await log("log2"), / joined/);
            await machines.interrupt("log1");
            machines.start("log1", "proglog agent --bind-addr 10.0.0.1:8401");
            await untilVoters(voters);
            await untilLogged("log2", / joined seeds=10.0.0.1:8401/);
            assert.equal(
              await machines.run("log2", "proglog consume"),
              "first\n",
            );
          },
        );

        await step(
          "a non-root user joins through a host name that resolves only later",
          async () => {
            await copyCertificates("log3");
            await machines.run(
              "log3",
              "mkdir -p /home/user; mv .proglog /home/user; chown -R 4242 /home/user; : > /etc/resolv.conf",
            );
            machines.start(
              "log3",
              `${AS_USER} proglog agent --join log3:8401,seed.example.net`,
            );
            await untilLogged("log3", /waiting for a route to a seed/);
            await machines.run(
              "log3",
              "echo 10.0.0.1 seed.example.net >> /etc/hosts",
            );
            voters.push("log3 log3.example.net:8400");
            await untilVoters(voters);
            assert.equal(
              await machines.run("log3", `${AS_USER} proglog consume`),
              "first\n",
            );
          },
        );

        await step(
          "agents restart without flags, also under a new host name",
          async () => {
            await Promise.all(
              ["log1", "log2"].map((name) => machines.interrupt(name)),
            );
            machines.start("log1", "proglog agent");
            machines.start(
              "log2",
              "sh -c 'hostname log2b; exec proglog agent'",
            );
            voters[1] = "log2b 10.0.0.2:8400";
            await untilVoters(voters);
            for (
              const command of [
                "status log2b",
                "cluster servers",
                "cluster members",
                "cluster transfer-leader --to log2b",
                "cluster remove log2b --force --dry-run",
              ]
            ) {
              const output = await machines.run("log1", `proglog ${command}`);
              assert.match(output, /\blog2b\b/, command);
              assert.doesNotMatch(output, /\blog2\b/, command);
            }
            const metrics = await machines.run(
              "log1",
              "curl -s 127.0.0.1:8402/metrics",
            );
            assert.match(metrics, /^proglog_members\{status="left"\} 0$/m);
          },
        );

        await step(
          "an agent that the others cannot reach does not log that it joined",
          async () => {
            await copyCertificates("log4");
            machines.start(
              "log4",
              "proglog agent --join 10.0.0.2:8401 --advertise-rpc-addr 10.0.0.4:9999",
            );
            await untilLogged(
              "log4",
              /no other node has connected to this one.*10.0.0.4:9999/,
            );
            assert.doesNotMatch(await log("log4"), / joined/);
          },
        );
      },
    ),
);

testWith(
  overlayMounts(),
  "agent --join uses the address family on which the seed listens",
  () =>
    useMachines(async ({ machines, copyCertificates, untilVoters }) => {
      for (const n of [1, 2, 3]) {
        await machines.run(
          `log${n}`,
          `ip address add fd00::${n}/64 dev eth0 nodad
        echo fd00::1 log1.example.net >> /etc/hosts; echo multi on > /etc/host.conf`,
        );
      }
      await machines.run(
        "log1",
        "proglog certs init --host fd00::1,fd00::2,fd00::3",
      );
      machines.start(
        "log1",
        "proglog agent --bind-addr [fd00::1]:8401 --bootstrap",
      );
      await untilVoters(["log1 [fd00::1]:8400"]);
      for (
        const [name, seed] of [
          ["log2", "[fd00::1]:8401"],
          ["log3", "log1.example.net:8401"],
        ]
      ) {
        await copyCertificates(name);
        machines.start(name, `proglog agent --join ${seed}`);
      }
      await untilVoters([1, 2, 3].map((n) => `log${n} [fd00::${n}]:8400`));
    }),
);
