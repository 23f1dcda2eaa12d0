/** Runs the tasks of an operator and of a second team with the grants that the guides give them. */
import assert from "node:assert/strict";
import {
  type SecureCluster,
  withSecureCluster,
} from "../../support/secure_cluster.ts";

/** Returns the grants in the first match of `pattern` in a guide. */
function readGrants(page: string, pattern: RegExp): string[] {
  const text = Deno.readTextFileSync(
    new URL(`../../../../docs/${page}`, import.meta.url),
  );
  return pattern.exec(text)![1]!.replaceAll("'", "").split(" ").filter((word) =>
    word !== "--grant"
  );
}

/** Creates a user, and returns a function that runs a command as it and returns the output. */
async function createUser(
  { expect, run }: SecureCluster,
  name: string,
  grants: readonly string[],
): Promise<(line: string) => Promise<string>> {
  const flags = grants.map((grant) => `--grant ${grant}`).join(" ");
  const token = await expect(`users create ${name} ${flags}`, /added/);
  return async (line) => {
    const { code, out, err } = await run(line, {
      env: { PROGLOG_AUTH_TOKEN: token.trim() },
    });
    assert.equal(code, 0, `${line}: ${out}${err}`);
    return out + err;
  };
}

Deno.test("docs/deployment.md: the operator sees everything, and may run the commands of the runbook", () =>
  withSecureCluster(async (cluster) => {
    const grants = readGrants("deployment.md", /invite client ops (.*)/);
    assert.deepEqual(
      readGrants("security.md", /operate the cluster +\| `(.*)`/),
      grants,
    );
    const ops = await createUser(cluster, "ops", grants);
    for (
      const line of [
        "access grants-only on --yes",
        "topics create orders",
        "produce --topic orders a b",
        "queues set orders",
        "consume --topic orders --cursor audit --count 1",
        "groups reset billing --topic orders --to earliest --kind group",
      ]
    ) await cluster.expect(line, /./);
    for (const noun of ["topics", "queues", "groups"]) {
      const output = await ops(`${noun} list`);
      assert.match(output, /orders/);
      assert.doesNotMatch(output, /incomplete/);
    }
    assert.equal(await ops("cluster transactions"), "no open transactions\n");
    for (
      const line of [
        "groups describe billing",
        "groups reset billing --topic orders --to latest --yes",
        "queues failures orders",
        "queues pause orders",
        "topics set orders --retention-age 7d",
        "topics trim orders --before 7d --dry-run",
        "backup take $D/backup",
        "backup enable --archive file://$D --dry-run",
        "users create shop --grant produce,consume:orders --grant consume:group:billing --grant consume:queue:orders:workers",
        "users disable shop --yes",
        "topics delete orders --yes",
      ]
    ) await ops(line);
  }));

Deno.test("docs/security.md: a team uses cursors, groups and queues on its own topics only", () =>
  withSecureCluster(async (cluster) => {
    const grants = readGrants(
      "security.md",
      /create and use own topics +\| `(.*)`/,
    );
    const shop = await createUser(cluster, "shop", grants);
    await cluster.expect("access grants-only on --yes", /added/);
    await cluster.expect("topics create salaries", /salaries/);
    for (
      const line of [
        "topics create shop-orders --partitions 2",
        "topics set shop-orders --retention-age 7d",
        "produce --topic shop-orders plums",
        "groups reset shop-billing --topic shop-orders --to earliest --kind group",
        "queues set shop-orders",
        "queues schedule shop-orders report --every 1h",
      ]
    ) await shop(line);
    assert.match(
      await shop("consume --topic shop-orders --cursor audit --count 1"),
      /plums/,
    );
    assert.match(await shop("queues jobs shop-orders"), /plums/);
    assert.match(
      await shop("groups list"),
      /shop-billing[^]*audit[^]*shop-orders +queue/,
    );
    await assert.rejects(shop("consume --topic salaries"), /not permitted/);
    await assert.rejects(
      shop(
        "groups reset payroll --topic shop-orders --to earliest --kind group",
      ),
      /not permitted/,
    );
  }));
