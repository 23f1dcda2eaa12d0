/** Tests that `status`, `doctor` and `groups` say what they cannot know. */
import assert from "node:assert/strict";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { proglog } from "../../support/proglog.ts";
import {
  type SecureCluster,
  withSecureCluster,
} from "../../support/secure_cluster.ts";

/** Creates a user with one grant, and returns the options that run a command as that user. */
async function createUser(
  { expect }: SecureCluster,
  name: string,
  grant: string,
) {
  const token = await expect(`users create ${name} --grant ${grant}`, /add/);
  return { env: { PROGLOG_AUTH_TOKEN: token.trim() } };
}

Deno.test("status and doctor say what permissions kept them from checking", () =>
  withSecureCluster(async (cluster) => {
    const { expect, run } = cluster;
    const user = await createUser(cluster, "monitor", "describe:cluster");
    const notice =
      /topics and queues .* not checked: .*describe:\*, consume:\*/s;
    for (
      const line of ["status", "status --json", "status --check", "doctor"]
    ) {
      await expect(line, notice, user);
      const { out, err } = await run(line);
      assert.doesNotMatch(out + err, /not checked|permitted to see/, line);
    }
    await expect(
      "status",
      /^healthy, .*permitted/,
      user,
    );
    await expect(
      "doctor",
      /^no problems .*permitted/,
      user,
    );
    await expect("access grant monitor describe:*", /added/);
    await expect(
      "status",
      /\nqueues that you .* you lack\s+consume:\*\n/s,
      user,
    );
  }));

Deno.test("a user without a grant sees unknown members, and is advised of one grant", () =>
  withSecureCluster(async (cluster) => {
    const { expect, root } = cluster;
    await root.topics.create("orders");
    await root.groups.reset("billing", { topics: ["orders"], offset: 0 });
    const user = await createUser(cluster, "few", "consume:orders");
    await expect(
      "groups",
      /\nbilling +group +orders +unknown +unknown +0 /,
      user,
    );
    await expect("groups", /\nbilling +group +orders +Empty +0 +0 /);
    const denied = { ...user, code: 1 };
    await expect(
      "groups describe billing",
      /root created it.*`proglog access grant few describe:group:billing`/,
      denied,
    );
    await expect(
      "doctor",
      /access grant few .*\n.*administrator/,
      denied,
    );
  }));

Deno.test("the deletion of a topic is clear to the operator, the worker and doctor", () =>
  withSecureCluster(async ({ expect, root }) => {
    await expect("queues set mail", /mail/);
    await expect(
      "topics delete mail --dry-run",
      /\nqueue mail .* its workers, if any\n/,
    );
    const worker = expect(
      "work mail --exec true",
      /deleted.*`proglog doctor history`/,
      { code: 1 },
    );
    while (!(await Array.fromAsync(root.queues.list()))[0].workers);
    await root.topics.delete("mail");
    await worker;
    await expect(
      "doctor",
      /^no problems found.*\nrecent deletions;.*topic mail was deleted\n +because root/s,
    );
  }));

Deno.test("status shows no table of topics without a leader", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_status_" });
  try {
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      bootstrap: false,
      joinSeeds: ["127.0.0.1:1"],
    };
    await withAgent(options, async ({ address }) => {
      const { out } = await proglog([
        "status",
        "--insecure",
        "--addr",
        address,
      ]);
      assert.match(
        out,
        /\ntopics and queues .*unknown/,
      );
      assert.doesNotMatch(out, /TOPIC|no permission/);
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("doctor history says how far back the nodes' log lines reach", () =>
  withSecureCluster(async ({ run }) => {
    const { err } = await run("doctor history --since 1h");
    assert.match(err, /reaches back only to \d{4}-/);
    assert.equal((await run("doctor history --since 1ms")).err, "");
  }));

Deno.test("topics delete warns of open jobs, and claims no workers", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    const line = "topics delete mail --dry-run";
    assert.doesNotMatch(await expect(line, /would delete/), /open jobs/);
    await expect("produce --topic mail a b", /0/);
    await expect(line, /\nthis deletes 2 open jobs, which/);
  }));

Deno.test("users disable does not call a subject of policy.csv unknown", () =>
  withSecureCluster(async ({ expect }) => {
    await expect(
      "users disable app --yes",
      /no user "app".* policy\.csv/,
    );
  }, { "policy.csv": "p, app, *, consume\n" }));

Deno.test("a command that needs admin:cluster says so with a verb", () =>
  withSecureCluster(async (cluster) => {
    const user = await createUser(cluster, "few", "consume:orders");
    await cluster.expect(
      "cluster drain --dry-run",
      /few .* to administer .*grant few admin:cluster/,
      { ...user, code: 1 },
    );
  }));
