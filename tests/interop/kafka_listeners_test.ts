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
  const { success, code, signal, stdout, stderr } = await child.output();
  const errors = new TextDecoder().decode(stderr);
  assert.ok(
    success,
    `kcat exited with code ${code}, signal ${signal}: ${errors}`,
  );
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
      const open = (name: string) => ["-b", `127.0.0.1:${ports[name].open}`];
      const login = (name: string) => [
        ...["-b", `127.0.0.1:${ports[name].login}`],
        ...["-X", "broker.address.family=v4"],
        ...[
          "-X",
          "security.protocol=sasl_plaintext",
          "-X",
          "sasl.mechanism=PLAIN",
        ],
        ...["-X", "sasl.username=shop", "-X", `sasl.password=${token}`],
      ];
      const listBrokers = async (client: string[]) =>
        JSON.parse(await runKcat([...client, "-LJ", "-m", "30"])).brokers
          .map(({ name }) => name).sort();
      for (const name of cluster.names) {
        await until(
          `gossip has reached ${name}`,
          async () => (await listBrokers(open(name))).length === 3,
        );
        assert.deepEqual(await listBrokers(open(name)), addresses("open"));
      }
      const former = await cluster.leader();
      // kcat exits if its first bootstrap broker refuses the connection before
      // librdkafka has added the others, so it gets only a node that stays up.
      const [follower] = cluster.others(former);

      assert.match(
        await cluster.run("status", "--check", "--wait"),
        /\*anonymous:\s+allow\s+all:group:\*,\s+allow\s+all:orders/,
      );
      assert.deepEqual(
        await listBrokers(login(follower)),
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
      await produce(open(follower), "a");
      await produce(login(follower), "b");
      await cluster.agent(former).stop("SIGTERM");
      await produce(open(follower), "c");
      await produce(login(follower), "d");
      assert.equal(
        await runKcat([
          ...open(follower),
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
      for (const name of cluster.others(former)) {
        await until(`${name} knows the new listener of ${former}`, async () => {
          const brokers = await listBrokers(login(name));
          return brokers.length === 3 &&
            !brokers.includes(`localhost:${ports[former].login}`);
        });
      }
      await cluster.run("status", "--check", "--wait");
      await cluster.run("cluster", "transfer-leader", "--to", former);
      const doctor = await workspace.run(["doctor", ...cluster.addresses]);
      assert.equal(doctor.code, 3, doctor.stdout + doctor.stderr);
      assert.match(
        doctor.stdout,
        new RegExp(`${former}: lacks the Kafka listener open=`),
      );
      await runKcat([...open(follower), "-L", "-m", "30"]);
      await cluster.agent(follower).untilLogged("the leader has no listener");
      assert.match(
        cluster.agent(follower).log,
        /the leader has no listener \\?"open/,
      );
    }),
);
