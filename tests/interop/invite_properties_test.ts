/** Tests that Kafka's Java client and librdkafka work with the properties of an invitation. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { javaArguments, kafkaJars } from "./jvm/maven.ts";
import { kcat } from "./programs.ts";

const JARS = kafkaJars();

testWith(
  allOf(JARS, kcat()),
  "invite client gives a recreated user properties for Java and librdkafka, and a password works too",
  () =>
    Workspace.use(async (workspace) => {
      const agent = await workspace.agent({
        args: ["--kafka-addr", "127.0.0.1:0"],
      });
      const run = async (line: string, expectedCode = 0) => {
        const { code, stdout, stderr } = await workspace.run([
          ...line.split(" "),
          ...agent.address,
        ]);
        assert.equal(code, expectedCode, stderr);
        return stdout + stderr;
      };
      const invite = (file: string) =>
        `invite client shop --via 127.0.0.1 --out ${workspace.path(file)}`;
      await run("topics create orders --partitions 1");
      assert.match(await run(invite("a")), /No access was granted/);
      assert.match(
        await run(`invite node 127.0.0.2 --out ${workspace.path("node")}`),
        /with --tokens-file or --limit/,
      );
      assert.match(
        await run(`${invite("b")} --grant consume:x`),
        /Created the user/,
      );
      await run("users delete shop --yes");
      assert.match(await run(invite("c"), 1), /was deleted/);
      await run(`${invite("c")} --grant produce,consume:orders`);
      const output = await run(invite("d"));
      assert.match(output, /Registered another certificate/);
      assert.equal(Deno.statSync(workspace.path("d")).mode & 0o777, 0o600);

      const accepted = await workspace.run(
        ["invite", "accept", workspace.path("d"), "--json"],
        { env: { CONFIG_DIR: workspace.path("Zoë laptop") } },
      );
      const { java, librdkafka } = JSON.parse(accepted.stdout).files;
      const [, servers] = /bootstrap.servers=(.*)/.exec(
        Deno.readTextFileSync(java),
      );
      const options = { encoding: "utf8", timeout: 60_000, stdio: "pipe" };
      execFileSync("java", [
        ...javaArguments(JARS.classPath),
        "org.apache.kafka.tools.ConsoleProducer",
        ...["--bootstrap-server", servers, "--command-config", java],
        ...["--topic", "orders", "--sync"],
      ], { ...options, input: "java\n" });
      const common = ["-F", librdkafka, "-t", "orders"];
      execFileSync("kcat", [...common, "-P"], { ...options, input: "kcat\n" });
      assert.equal(
        execFileSync("kcat", [...common, "-C", "-e"], options),
        "java\nkcat\n",
      );

      await run(`${/users cert revoke [^`]+/.exec(output)[0]} --yes`);
      const rejected = await workspace.run(["consume", "--log", "orders"], {
        env: { CONFIG_DIR: workspace.path("Zoë laptop") },
      });
      assert.match(rejected.stderr, /revoked/);

      const password = "correct hörse,=";
      const changed = await workspace.run([
        "users",
        "password",
        "set",
        "shop",
        ...agent.address,
      ], { stdin: `${password}\n` });
      assert.equal(changed.code, 0, changed.stderr);
      const [caSetting] = /ssl.ca.location=.*/.exec(
        Deno.readTextFileSync(librdkafka),
      );
      for (const mechanism of ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]) {
        const settings = [
          caSetting,
          "security.protocol=SASL_SSL",
          `sasl.mechanism=${mechanism}`,
          "sasl.username=shop",
          `sasl.password=${password}`,
        ].flatMap((setting) => ["-X", setting]);
        assert.equal(
          execFileSync("kcat", [
            "-b",
            servers,
            ...settings,
            "-t",
            "orders",
            "-C",
            "-e",
          ], options),
          "java\nkcat\n",
        );
      }
    }),
);
