/** Runs kcat against three nodes with several listeners, through changes of leader. */
import assert from "node:assert/strict";
import { Cluster } from "../e2e/support/cluster.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { freePort } from "../support/free_port.ts";
import { testWith } from "../support/requirements.ts";
import { kcat } from "./programs.ts";

async function runKcat(args: string[], input = ""): Promise<string> {
  const child = new Deno.Command("kcat", {
    args,
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
    signal: AbortSignal.timeout(60_000),
  }).spawn();
  await new Blob([input]).stream().pipeTo(child.stdin);
  const { success, stdout, stderr } = await child.output();
  assert.ok(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}

testWith(
  kcat(),
  "clients of each listener follow the leader",
  () =>
    Workspace.use(async (workspace) => {
      const ports = {};
      for (const name of ["node-1", "node-2", "node-3"]) {
        ports[name] = { open: await freePort(), login: await freePort() };
      }
      const cluster = await Cluster.start(workspace, {
        args: (name) => [
          "--kafka-addr",
          `open=plaintext://:${ports[name].open},login=sasl_plaintext://:${
            ports[name].login
          }`,
          "--advertise-kafka-addr",
          "login=localhost:0",
        ],
      });
      const addresses = (listener: string, host = "127.0.0.1") =>
        cluster.names.map((name) => `${host}:${ports[name][listener]}`).sort();
      await cluster.run("topics", "create", "orders");
      assert.match(
        await cluster.run("status"),
        /Kafka listener open \(plaintext\).*anyone.*it\s+has\s+no\s+grants/s,
      );
      await cluster.run(
        "access",
        "grant",
        "*anonymous",
        "all:orders",
        "all:group:*",
      );
      const { token } = JSON.parse(
        await cluster.run(
          "users",
          "create",
          "shop",
          "--grant",
          "all:orders",
          "--json",
        ),
      );
      await cluster.run("access", "quotas", "set", "*anonymous", "bytes=1MB");
      const rules = await cluster.run("access", "export");
      assert.match(rules, /^quota \*anonymous bytes=1000000$/m);
      Deno.writeTextFileSync(workspace.path("rules"), rules);
      assert.match(
        await cluster.run(
          "access",
          "apply",
          workspace.path("rules"),
          "--dry-run",
        ),
        /0 changes/,
      );
      const open = ["-b", addresses("open").join()];
      const login = [
        ...["-b", addresses("login").join(), "-X", "broker.address.family=v4"],
        ...[
          "-X",
          "security.protocol=sasl_plaintext",
          "-X",
          "sasl.mechanism=PLAIN",
        ],
        ...["-X", "sasl.username=shop", "-X", `sasl.password=${token}`],
      ];
      const listBrokers = async (client: string[]) =>
        JSON.parse(await runKcat([...client, "-LJ"])).brokers
          .map(({ name }) => name).sort();
      await until(
        "gossip has spread",
        async () => (await listBrokers(open)).length === 3,
      );
      assert.deepEqual(await listBrokers(open), addresses("open"));

      assert.match(
        await cluster.run("status", "--check", "--wait"),
        /\*anonymous:\s+allow\s+all:group:\*,\s+allow\s+all:orders/,
      );
      assert.deepEqual(
        await listBrokers(login),
        addresses("login", "localhost"),
      );
      const { nodes } = JSON.parse(await cluster.run("status", "--json"));
      assert.deepEqual(nodes[0].kafka.listeners[1], {
        name: "login",
        protocol: "sasl_plaintext",
        address: `localhost:${ports["node-1"].login}`,
        is_primary: false,
      });

      const produce = (client: string[], value: string) =>
        runKcat([...client, "-P", "-t", "orders"], value);
      await produce(open, "a");
      await produce(login, "b");
      const former = await cluster.leader();
      await cluster.agent(former).stop("SIGTERM");
      await produce(open, "c");
      await produce(login, "d");
      assert.equal(
        await runKcat([
          ...open,
          "-G",
          "billing",
          "-o",
          "beginning",
          "-e",
          "orders",
        ]),
        "a\nb\nc\nd\n",
      );

      await cluster.launch(former, [
        "--kafka-addr",
        "login=sasl_plaintext://:0",
      ]);
      await cluster.run("status", "--check", "--wait");
      await cluster.run("cluster", "transfer-leader", "--to", former);
      const doctor = await workspace.run(["doctor", ...cluster.addresses]);
      assert.equal(doctor.code, 3);
      assert.match(
        doctor.stdout,
        new RegExp(`${former} lacks the Kafka listener open=`),
      );
      const [follower] = cluster.others(former);
      await runKcat([
        "-b",
        `127.0.0.1:${ports[follower].open}`,
        "-L",
        "-m",
        "30",
      ]);
      assert.match(
        cluster.agent(follower).log,
        /the leader has no listener \\?"open/,
      );
    }),
);
