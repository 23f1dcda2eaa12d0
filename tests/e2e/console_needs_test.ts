/** Checks the console's table of needs, and its correction of jobs, against a real agent. */
import assert from "node:assert/strict";
import { call, isDenied } from "../../cli/console/ui/api.ts";
import { explain, toVerdict } from "../../cli/console/ui/guard.ts";
import { getJob } from "../../cli/console/ui/job_api.ts";
import { correctJob } from "../../cli/console/ui/job_correction.ts";
import { type Need, NEEDS } from "../../cli/console/ui/needs.ts";
import { formatPermission } from "../../core/cluster/access/notation.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { replace } from "../cli/support/proglog.ts";
import { Cluster } from "./support/cluster.ts";
import { addDeadJob, addFailedJob, connect } from "./support/console_sample.ts";
import { Workspace } from "./support/process.ts";

/** An action of the page: its needs, and the call that it makes. */
type Action = readonly [needs: Need[], method: string, request: object];

interface Setup {
  readonly cluster: Cluster;
  readonly client: ProglogClient;
  /** Replaces the response to the next call of a method with a network error. */
  readonly loseResponse: (method: string) => void;
}

/** Runs a test in which the page's calls reach an agent as the user "bob". */
async function withBob(test: (setup: Setup) => Promise<void>): Promise<void> {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { count: 1 });
    await using client = connect(cluster);
    const token = (await cluster.run("users", "create", "bob")).trim();
    const caCerts = [Deno.readTextFileSync(workspace.path("config/ca.pem"))];
    using httpClient = Deno.createHttpClient({ caCerts });
    const send = fetch;
    let lostMethod: string | undefined;
    const undo = replace(globalThis, "fetch", async (path, init) => {
      const url = new URL(path, `https://${cluster.addresses[1]}`);
      const response = await send(url, {
        ...init,
        client: httpClient,
        headers: {
          "content-type": "application/json",
          authorization: `Bearer ${token}`,
        },
      });
      if (!lostMethod || !path.endsWith(lostMethod)) return response;
      if (JSON.parse(init.body).dryRun) return response;
      lostMethod = undefined;
      await response.body?.cancel();
      throw new TypeError("Failed to fetch");
    });
    try {
      await test({ cluster, client, loseResponse: (it) => lostMethod = it });
    } finally {
      undo();
    }
  });
}

function listActions(): Action[] {
  const topic = { log: "orders" };
  const partition = { log: "orders/1", topic: "orders" };
  const cursor = { log: "mail", name: "audit" };
  const queue = { log: "mail", name: "workers" };
  const jobs = { log: "mail", queue: "workers" };
  const change = (entry: object) => ({
    changes: [{ operation: "put", entry }],
  });
  const quota = { kind: "quota", subject: "carol", limit: "requests", max: 5 };
  const configs = [{ key: "retention.ms", value: "86400000" }];
  const actions: Action[] = [
    [NEEDS.viewCluster(), "Admin/GetStatus", {}],
    [NEEDS.operateNodes(), "Admin/Drain", {}],
    [NEEDS.viewAccess(), "Access/List", {}],
    [NEEDS.viewQuotas(), "Access/List", { kinds: ["quota"] }],
    [
      NEEDS.changeAccess(),
      "Access/Change",
      change({ kind: "role", name: "staff" }),
    ],
    [NEEDS.changeQuotas(), "Access/Change", change(quota)],
    [NEEDS.createTopic({ log: "new" }), "Topics/Create", {
      name: "new",
      partitionCount: 1,
    }],
    [NEEDS.viewTopic(topic), "Topics/Describe", { name: "orders" }],
    [NEEDS.read(topic), "TopicRecords/Fetch", {
      topic: "orders",
      start: "START_EARLIEST",
    }],
    [NEEDS.append(topic), "TopicRecords/Produce", {
      topic: "orders",
      records: [{}],
    }],
    [NEEDS.append({ log: "mail" }), "Queues/PutSchedule", {
      topic: "mail",
      id: "daily",
      delete: true,
    }],
    [NEEDS.configure(topic), "Topics/Configure", {
      name: "orders",
      changes: configs,
    }],
    [NEEDS.configure(partition), "Logs/Alter", {
      name: "orders/1",
      defaultMs: true,
    }],
    [NEEDS.addPartitions(topic), "Topics/Grow", {
      name: "orders",
      partitionCount: 3,
    }],
    [NEEDS.deleteRecords(partition), "Admin/Trim", { log: "orders/1" }],
    [NEEDS.deleteRecords(topic), "Logs/Delete", {
      name: "orders",
      wholeTopic: true,
    }],
    [NEEDS.viewGroup("billing"), "Groups/Describe", { name: "billing" }],
    [
      [...NEEDS.resetGroup("billing"), ...NEEDS.read(topic)],
      "Groups/Reset",
      { name: "billing", topics: ["orders"], start: "START_LATEST" },
    ],
    [NEEDS.deleteGroup("billing"), "Groups/Delete", {
      filter: { names: ["billing"] },
    }],
    [NEEDS.resetCursor(cursor), "Consumers/Reset", {
      ...cursor,
      start: "START_EARLIEST",
    }],
    [NEEDS.deleteCursor(cursor), "Consumers/DeleteCursor", cursor],
    [NEEDS.manageQueue(queue), "Queues/PauseQueue", jobs],
    [NEEDS.manageQueue(queue), "Queues/DiscardJobs", { ...jobs, offsets: [0] }],
    [NEEDS.deleteQueue(queue), "Consumers/DeleteCursor", queue],
    [NEEDS.retryDeadJob(queue), "Queues/RetryJobs", { ...jobs, offsets: [0] }],
  ];
  const withoutDryRun = /Get|List|Describe|Fetch|Produce|PutSchedule|Pause/;
  return actions.map(([needs, method, request]) => [
    needs,
    `proglog.v1.${method}`,
    withoutDryRun.test(method) ? request : { ...request, dryRun: true },
  ]);
}

/** Asserts that the page's verdict predicts the agent's response, and returns it. */
async function checkVerdict([needs, method, request]: Action): Promise<string> {
  const decisions = new Map();
  for (const { question } of needs) {
    decisions.set(question, await explain(question));
  }
  const { kind } = toVerdict(needs, (question) => decisions.get(question));
  const outcome = await call(method, request).then(
    () => "allowed",
    (error) => isDenied(error) ? "denied" : assert.fail(`${method}: ${error}`),
  );
  assert.equal(kind, outcome, method);
  return kind;
}

Deno.test("NEEDS predicts each denial, and names grants that end it, also with grants-only", () =>
  withBob(async ({ cluster, client }) => {
    await client.topics.create("orders", { partitionCount: 2 });
    await addDeadJob(client, "mail");
    await cluster.run(
      "consume",
      "--topic",
      "mail",
      "--cursor",
      "audit",
      "-n",
      "1",
    );
    const rewind = ["--topic", "orders", "--to", "earliest", "--yes"];
    await cluster.run("groups", "reset", "billing", ...rewind);
    await cluster.run("users", "create", "carol");
    const setGrants = (operation: "put" | "remove", needs: Need[]) =>
      client.access.change(needs.map(({ grant }) => ({
        operation,
        entry: {
          kind: "grant",
          effect: "allow",
          principal: { kind: "user", name: "bob" },
          ...grant,
        },
      })));
    // The page shows cursors and queues only to the readers of their topic.
    await setGrants("put", NEEDS.read({ log: "mail" }));
    for (const setting of ["off", "on"]) {
      await cluster.run("access", "grants-only", setting, "--yes");
      for (const action of listActions()) {
        const [needs, method] = action;
        const grants = needs.map(({ grant }) => formatPermission(grant));
        assert.equal(await checkVerdict(action), "denied", method);
        await setGrants("put", needs);
        assert.equal(await checkVerdict(action), "allowed", `${grants}`);
        await setGrants("remove", needs.slice(-1));
        await checkVerdict(action);
        if (needs.length > 1) await setGrants("remove", needs.slice(0, -1));
      }
    }
    // An owner needs no grant, until the setting is on.
    await cluster.run("access", "grants-only", "off", "--yes");
    const own = { log: "mail", name: "own" };
    await call("proglog.v1.Consumers/PutCursor", {
      ...own,
      start: "START_EARLIEST",
    });
    const deletion: Action = [
      NEEDS.deleteCursor(own),
      "proglog.v1.Consumers/DeleteCursor",
      { ...own, dryRun: true },
    ];
    assert.equal(await checkVerdict(deletion), "allowed");
    await cluster.run("access", "grants-only", "on", "--yes");
    assert.equal(await checkVerdict(deletion), "denied");
  }));

Deno.test("correctJob() neither loses nor repeats a job if a response is lost", () =>
  withBob(async ({ cluster, client, loseResponse }) => {
    await addFailedJob(client, "mail", "nobody");
    await cluster.run("access", "grant", "bob", "consume:mail");
    const queue = { log: "mail", name: "workers" };
    const grants = NEEDS.correctOpenJob(queue).map(({ grant }) =>
      formatPermission(grant)
    );
    await cluster.run("access", "grant", "bob", ...grants);
    const job = await getJob(queue, { offset: "0" });
    const correct = () => correctJob(queue, { job, value: btoa("ada") });
    const getState = async () => (await getJob(queue, { offset: "0" })).state;
    loseResponse("DiscardJobs");
    await assert.rejects(correct(), /The job may now be dead/);
    assert.equal(await getState(), "JOB_STATE_DEAD");
    loseResponse("RetryJobs");
    await assert.rejects(correct(), /cannot be reached/);
    await assert.rejects(correct(), /it is ready now/);
    await client.produce(["last"], { log: "mail" });
    const runs: string[] = [];
    for await (const job of client.work({ log: "mail", queue: "workers" })) {
      runs.push(new TextDecoder().decode(job.value));
      await job.done();
      if (runs.at(-1) === "last") break;
    }
    await assert.rejects(correct(), /Cannot correct the job/);
    assert.deepEqual(runs, ["ada", "last"]);
  }));
