/** Tests which access a backup contains, and which a restore brings back. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import type { ProglogClient } from "../../../../net/client/mod.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { proglog } from "../../support/proglog.ts";

Deno.test("backups and restores handle the cluster's access", async (t) => {
  const directory = Deno.makeTempDirSync();
  using _ = {
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
  const env: Record<string, string> = { PROGLOG_CONFIG_DIR: directory };
  const run = async (...args: string[]): Promise<string> => {
    const { code, out, err } = await proglog(args, { env });
    assert.equal(code, 0, err);
    return out;
  };
  const withCluster = (
    name: string,
    test: (client: ProglogClient) => Promise<void>,
  ) =>
    withAgent(
      agentOptions(`${directory}/${name}`, tlsSecurity(directory)),
      ({ address, client }) => {
        env.PROGLOG_ADDR = address;
        return test(client(certificateFiles(directory, "root-client")));
      },
    );
  const listUsers = (client: ProglogClient) =>
    Array.fromAsync(
      client.access.list({ kinds: ["user"] }),
      ({ subject }) => subject,
    );
  const [whole, partial, denied, locked] = [
    "whole",
    "partial",
    "denied",
    "locked",
  ].map((name) => `${directory}/${name}.backup`);
  const tokenFile = `${directory}/token`;
  let hash = "";
  await run("certs", "init");

  await t.step(
    "only a backup of the whole cluster has access",
    () =>
      withCluster("source", async (client) => {
        const grants = [
          { resource: { kind: "cluster" }, action: "all" },
          { resource: { kind: "log", isPrefix: true }, action: "all" },
        ];
        const { token } = await client.access.createUser({
          subject: "app",
          token: {},
          grants,
        });
        Deno.writeTextFileSync(tokenFile, token);
        hash = createHash("sha256").update(token).digest("hex");
        await client.produce(["record"]);
        assert.match(await run("cluster", "usage"), /access_bytes/);
        assert.match(await run("backup", whole), /with the hashes/);
        await run("backup", partial, "--log", "default");
        assert.doesNotMatch(await run("backup", "verify", partial), /access/);
        assert.match(
          await run("backup", "restore", whole, "--log", "default=copy"),
          /keeps its own access/,
        );
        for (const name of ["*", "root"]) {
          await run(
            "access",
            "deny",
            name,
            "produce:default",
            "--yes",
            "--token-file",
            tokenFile,
          );
        }
        await run("backup", denied);
        await client.access.disableUser("root", { force: true });
        await run("backup", locked, "--token-file", tokenFile);
      }),
  );

  await t.step(
    "a user who may not trim restores a trimmed topic at its offsets",
    () =>
      withCluster("trimmed", async (client) => {
        const [file, teamFile] = ["trimmed.backup", "team"].map((name) =>
          `${directory}/${name}`
        );
        for (const log of ["empty", "orders"]) {
          await client.topics.create(log);
          await client.produce(["a", "b", "c"], { log });
        }
        await client.trim({ log: "empty", before: 3 });
        await client.trim({ log: "orders", before: 2 });
        await run("backup", file);
        const grant = ["--grant", "create,produce,consume:shop-*"];
        Deno.writeTextFileSync(
          teamFile,
          await run("users", "create", "team", ...grant),
        );
        const names = [
          "--log",
          "orders=shop-orders",
          "--log",
          "empty=shop-empty",
        ];
        await run(
          "backup",
          "restore",
          file,
          ...names,
          "--token-file",
          teamFile,
        );
        const records = await Array.fromAsync(
          client.records({ log: "shop-orders", start: "earliest" }),
          ({ offset, value }) => [offset, new TextDecoder().decode(value)],
        );
        assert.deepEqual(records, [[2, "c"]]);
      }),
  );

  await t.step(
    "a new cluster gets the access of the backup",
    () =>
      withCluster("new", async (client) => {
        const report =
          /1 user, 2 grants, 1 token\nenabled users: app\n.*later revocations/;
        assert.match(
          await run("backup", "restore", whole, "--dry-run"),
          report,
        );
        assert.deepEqual(await listUsers(client), []);
        assert.match(await run("backup", "restore", whole), report);
        assert.match(await run("consume", "--token-file", tokenFile), /record/);
      }),
  );

  await t.step(
    "a cluster with access keeps it",
    () =>
      withCluster("used", async (client) => {
        await client.access.createUser({ subject: "own" });
        assert.equal(
          JSON.parse(await run("backup", "restore", whole, "--json")).access
            .restored,
          false,
        );
        assert.deepEqual(await listUsers(client), ["own"]);
      }),
  );

  await t.step(
    "an administrator of the backup resumes a restore that rejects its caller",
    () =>
      withCluster("locked", async () => {
        assert.match(
          (await proglog(["backup", "restore", locked], { env })).err,
          /resume as one of its administrators/,
        );
        assert.match(
          await run("backup", "restore", locked, "--token-file", tokenFile),
          /later revocations/,
        );
      }),
  );

  await t.step(
    "only a denial for everyone is ignored during a restore",
    () =>
      withCluster("denied", async () => {
        assert.match(
          (await proglog(["backup", "restore", denied], { env })).err,
          /deny root produce:default/,
        );
        await run("backup", "restore", denied, "--token-file", tokenFile);
        assert.match(await run("consume"), /record/);
      }),
  );

  await t.step(
    "an insecure agent refuses to restore access",
    () =>
      withAgent(
        agentOptions(`${directory}/insecure`, { kind: "insecure" }),
        async ({ address }) => {
          const target = ["--insecure", "--addr", address];
          const { err } = await proglog(
            ["backup", "restore", whole, ...target],
            { env },
          );
          assert.match(err, /contains access/);
          await run(
            "backup",
            "restore",
            whole,
            "--log",
            "default=copy",
            ...target,
          );
        },
      ),
  );

  await t.step("offline commands describe access without hashes", async () => {
    for (const name of ["source", "new"]) {
      const dump = await run("repair", "dump", `${directory}/${name}/data`);
      assert.match(dump, name === "source" ? /a token of/ : /"redacted"/);
      assert(!dump.includes(hash));
    }
    const { out } = await proglog([
      "repair",
      "recover",
      `${directory}/new/data`,
      "--dry-run",
    ]);
    assert.match(out, /enabled users: app/);
  });
});
