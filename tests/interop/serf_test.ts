/**
 * Tests that `GossipNode` ("ours") interoperates with Serf 0.9.4, checking each
 * event from both sides. The scenarios run concurrently in separate clusters,
 * and each is reported as a step.
 */
import assert from "node:assert/strict";
import { TIMINGS_LOCAL } from "../../core/swim/swim_timings.ts";
import { SERF_TIMINGS } from "../../core/swim/serf/context.ts";
import { Keyring } from "../../net/gossip/keyring.ts";
import { TestNode } from "../support/gossip_env.ts";
import { testWith } from "../support/requirements.ts";
import { SerfAgent, until } from "../support/serf_agent.ts";
import { serf } from "./programs.ts";

const KEY = "aGVyZSBhcmUgdGhpcnR5LXR3byBieXRlcyBvZiBrZXk=";
const OTHER_KEY = "YW5vdGhlciBrZXkgb2YgdGhpcnR5LXR3byBieXRlcyE=";
const TAGS = { rpc_addr: "127.0.0.1:8400" };
/**
 * Timeout for failure detection: two probe intervals, the longest suspicion (18
 * s), and a margin for a busy machine.
 */
const FAILURE_DETECTION_MS = 30_000;

const scenarios: { name: string; run: (cluster: Cluster) => Promise<void> }[] =
  [
    {
      name:
        "serf joins a GossipNode, and both agree on members, tags and states",
      run: serfJoinsUs,
    },
    {
      name: "serf's tags, event, query and reachability commands work",
      run: serfCommandsWork,
    },
    {
      name: "a GossipNode joins serf, and serf sees it leave",
      run: weJoinSerf,
    },
    { name: "a GossipNode sees serf leave", run: serfLeaves },
    { name: "both sides see a killed serf agent as failed", run: serfKilled },
    {
      name: "both sides see a stopped GossipNode as failed until force-leave",
      run: oursKilled,
    },
    { name: "forceLeave() reaches serf", run: ourForceLeave },
    { name: "user events and queries reach serf", run: ourEventsAndQueries },
    {
      name: "serf -replay receives events from before it joined",
      run: eventsReplayed,
    },
    {
      name: "serf -encrypt works with Keyring",
      run: encrypted,
    },
    { name: "either side can rotate the keys", run: keysRotate },
    {
      name: "a serf agent with no key or a different key is rejected",
      run: wrongKeysRejected,
    },
    { name: "a name conflict is reported", run: nameConflict },
  ];

testWith(serf(), "GossipNode interoperates with serf", async (t) => {
  const outcomes = await Promise.allSettled(
    scenarios.map(({ run }) => runScenario(run)),
  );
  for (const [index, outcome] of outcomes.entries()) {
    await t.step(scenarios[index]!.name, () => {
      if (outcome.status === "rejected") throw outcome.reason;
    });
  }
});

async function runScenario(
  run: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const cluster = new Cluster();
  try {
    await run(cluster);
  } catch (cause) {
    throw new Error(await cluster.stop(), { cause });
  }
  await cluster.stop();
}

/** The Serf agents and gossip nodes of one scenario. */
class Cluster {
  readonly #agents: SerfAgent[] = [];
  readonly #nodes: TestNode[] = [];

  async serf(
    name: string,
    join?: string,
    ...args: string[]
  ): Promise<SerfAgent> {
    const target = join === undefined ? {} : { join };
    const agent = await SerfAgent.start({ name, args, ...target });
    this.#agents.push(agent);
    return agent;
  }

  async ours(
    name: string,
    options: Partial<ConstructorParameters<typeof TestNode>[0]> = {},
  ): Promise<TestNode> {
    const test = new TestNode({
      name,
      tags: TAGS,
      // The profile's timeout of one second is too short for a busy machine.
      timings: { ...TIMINGS_LOCAL, streamTimeoutMs: 10_000 },
      serfTimings: { ...SERF_TIMINGS, reconnectIntervalMs: 2000 },
      ...options,
    });
    await test.node.start();
    this.#nodes.push(test);
    return test;
  }

  /** Stops all nodes and returns their recent events and logs. */
  async stop(): Promise<string> {
    const ours = this.#nodes.flatMap(({ events }) =>
      events.map((event) => JSON.stringify(event)).slice(-30)
    );
    const theirs = await Promise.all(this.#agents.map((agent) => agent.kill()));
    await Promise.all(this.#nodes.map(({ node }) => node.stop()));
    return [...ours, ...theirs].join("\n");
  }
}

async function serfJoinsUs(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours");
  const serf = await cluster.serf("serf", ours.address, "-tag", "k=v");
  await until(
    "serf sees our node",
    async () => await serf.statusOf("ours") === "alive",
  );
  await until(
    "our node sees serf",
    () => memberStatus(ours, "serf") === "alive",
  );
  const theirs = (await serf.members()).map(({ name, addr, status, tags }) => ({
    name,
    addr,
    status,
    tags,
  }));
  const own = ours.node.members().map(({ name, host, port, status, tags }) => ({
    name,
    addr: `${host}:${port}`,
    status,
    tags,
  }));
  assert.deepEqual(theirs.sort((a, b) => (a.name < b.name ? -1 : 1)), own);
  assert.deepEqual(own.find(({ name }) => name === "ours")?.tags, TAGS);
}

async function serfCommandsWork(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours");
  const serf = await cluster.serf("serf", ours.address);
  await until(
    "serf sees our node",
    async () => await serf.statusOf("ours") === "alive",
  );

  await serf.run("tags", "-set", "zone=b");
  await until("the tag arrives", () => memberTag(ours, "serf", "zone") === "b");

  ours.node.setTags({ ...TAGS, is_leader: "true" });
  await until("our tag arrives", async () => {
    const us = (await serf.members()).find(({ name }) => name === "ours");
    return us?.tags["is_leader"] === "true";
  });

  await serf.run("event", "deploy", "v1");
  const event = await ours.event("the event", (e) => e.kind === "user_event");
  assert.ok(event.kind === "user_event" && event.name === "deploy");
  assert.equal(new TextDecoder().decode(event.payload), "v1");

  const queryCall = serf.run("query", "-timeout=3s", "uptime", "now?");
  const query = await ours.event("the query", (e) => e.kind === "query");
  assert.ok(query.kind === "query" && query.query.from === "serf");
  ours.node.respond(query.query, new TextEncoder().encode("since noon"));
  const { text } = await queryCall;
  assert.match(text, /Response from 'ours': since noon/);

  const reachability = await serf.run("reachability");
  assert.match(reachability.text, /Successfully contacted all live nodes/);
}

async function weJoinSerf(cluster: Cluster): Promise<void> {
  const serf = await cluster.serf("serf");
  const ours = await cluster.ours("ours");
  await mustJoin(ours, serf.address);
  await until(
    "serf sees our node",
    async () => await serf.statusOf("ours") === "alive",
  );
  await ours.node.leave();
  assert.equal(await serf.statusOf("ours"), "left");
  assert.equal(memberStatus(ours, "ours"), "left");
}

async function serfLeaves(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours");
  const serf = await cluster.serf("serf", ours.address);
  await until(
    "our node sees serf",
    () => memberStatus(ours, "serf") === "alive",
  );
  await serf.run("leave");
  await until("serf has left", () => memberStatus(ours, "serf") === "left");
}

async function serfKilled(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours");
  const serf = await cluster.serf("serf", ours.address);
  const victim = await cluster.serf("victim", ours.address);
  await until(
    "all have joined",
    async () => (await serf.members()).length === 3,
  );
  await victim.kill();
  await untilSeenFailed(ours, serf, "victim");
}

async function oursKilled(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours");
  const serf = await cluster.serf("serf", ours.address);
  const victim = await cluster.ours("victim");
  await mustJoin(victim, ours.address);
  await until(
    "all have joined",
    async () => (await serf.members()).length === 3,
  );
  // Stopping without a leave looks like a crash to the other nodes.
  await victim.node.stop();
  await untilSeenFailed(ours, serf, "victim");
  await serf.run("force-leave", "victim");
  await until(
    "the victim has left",
    () => memberStatus(ours, "victim") === "left",
  );
}

async function untilSeenFailed(
  ours: TestNode,
  serf: SerfAgent,
  name: string,
): Promise<void> {
  await until(
    `we see ${name} failed`,
    () => memberStatus(ours, name) === "failed",
    FAILURE_DETECTION_MS,
  );
  await until(
    `serf sees ${name} failed`,
    async () => await serf.statusOf(name) === "failed",
    FAILURE_DETECTION_MS,
  );
}

async function ourForceLeave(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours");
  const serf = await cluster.serf("serf", ours.address);
  const victim = await cluster.serf("victim", ours.address);
  await until(
    "all have joined",
    async () => (await serf.members()).length === 3,
  );
  await victim.kill();
  await untilSeenFailed(ours, serf, "victim");
  ours.node.forceLeave("victim", { isPrune: false });
  await until(
    "serf agrees",
    async () => await serf.statusOf("victim") === "left",
  );
}

async function ourEventsAndQueries(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours");
  const handler = "-event-handler=query:who=printf stock-serf";
  const serf = await cluster.serf("serf", ours.address, handler);
  await until(
    "our node sees serf",
    () => memberStatus(ours, "serf") === "alive",
  );
  const none = new Uint8Array(0);
  ours.node.userEvent({ name: "hello", payload: none, canCoalesce: false });
  const queryCall = {
    name: "who",
    payload: none,
    timeoutMs: 3000,
    wantsAcks: true,
  };
  const { id } = ours.node.query(queryCall);
  const response = await ours.event(
    "serf's response",
    (e) => e.kind === "query_response" && e.id === id && e.from === "serf",
  );
  assert.ok(response.kind === "query_response");
  assert.equal(new TextDecoder().decode(response.payload), "stock-serf");
  await ours.event(
    "serf's ack",
    (e) => e.kind === "query_ack" && e.from === "serf",
  );
  assert.match(await serf.kill(), /user-event: hello/);
}

async function eventsReplayed(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours");
  const payload = new TextEncoder().encode("v1");
  ours.node.userEvent({ name: "earlier", payload, canCoalesce: false });
  const serf = await cluster.serf("serf", ours.address, "-replay");
  await until(
    "our node sees serf",
    () => memberStatus(ours, "serf") === "alive",
  );
  assert.match(await serf.kill(), /user-event: earlier/);
}

async function encrypted(cluster: Cluster): Promise<void> {
  const cipher = new Keyring([OTHER_KEY, KEY]);
  const ours = await cluster.ours("ours", { cipher });
  // Serf has only the second key, so make it the primary key.
  await cipher.use(KEY);
  const serf = await cluster.serf("serf", ours.address, `-encrypt=${KEY}`);
  await until(
    "serf sees our node",
    async () => await serf.statusOf("ours") === "alive",
  );
  // Each node transmits a query only twice, so gossip could miss a third member.
  const reachability = await serf.run("reachability");
  assert.match(reachability.text, /Successfully contacted all live nodes/);
  const other = await cluster.ours("other", { cipher: new Keyring([KEY]) });
  await mustJoin(other, serf.address);
  await until(
    "all have joined",
    async () =>
      ours.node.members().length === 3 && (await serf.members()).length === 3,
  );
  // The leave is gossiped over UDP, so this checks encrypted packets too.
  await ours.node.leave();
  await until(
    "both nodes see the leave",
    async () =>
      await serf.statusOf("ours") === "left" &&
      memberStatus(other, "ours") === "left",
  );
}

async function keysRotate(cluster: Cluster): Promise<void> {
  const keyring = new Keyring([KEY]);
  const ours = await cluster.ours("ours", { cipher: keyring, keys: keyring });
  const serf = await cluster.serf("serf", ours.address, `-encrypt=${KEY}`);
  await until(
    "both nodes see each other",
    async () =>
      await serf.statusOf("ours") === "alive" &&
      memberStatus(ours, "serf") === "alive",
  );
  // Serf installs the new key, our node makes it primary, and Serf removes the
  // old key.
  const installed = await serf.run("keys", `-install=${OTHER_KEY}`);
  assert.equal(installed.code, 0, installed.text);
  assert.deepEqual(keyring.list(), [KEY, OTHER_KEY]);
  const key = Uint8Array.fromBase64(OTHER_KEY);
  const used = await ours.node.changeKeys({ operation: "use", key });
  assert.deepEqual(used, {
    nodeCount: 2,
    answerCount: 2,
    failures: [],
    keys: [],
  });
  const removed = await serf.run("keys", `-remove=${KEY}`);
  assert.equal(removed.code, 0, removed.text);
  assert.deepEqual(keyring.list(), [OTHER_KEY]);
  const listed = await ours.node.changeKeys({ operation: "list", key });
  assert.deepEqual(
    listed.keys.map(({ key, installedCount }) => ({
      key,
      installedCount,
    })),
    [{ key: OTHER_KEY, installedCount: 2 }],
  );
  const wrong = Uint8Array.fromBase64(KEY);
  const missing = await ours.node.changeKeys({ operation: "use", key: wrong });
  assert.deepEqual(
    missing.failures.map(({ node }) => node).sort(),
    ["ours", "serf"],
  );
}

async function wrongKeysRejected(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("ours", { cipher: new Keyring([KEY]) });
  const plain = await cluster.serf("plain", ours.address);
  const foreign = await cluster.serf(
    "foreign",
    ours.address,
    `-encrypt=${OTHER_KEY}`,
  );
  const untilRejected = (reason: RegExp) =>
    ours.event(
      `a rejection: ${reason}`,
      (e) => e.kind === "notice" && reason.test(e.text),
    );
  await untilRejected(/message is not encrypted/);
  await untilRejected(/no key opens the message/);
  assert.deepEqual(ours.node.members().map(({ name }) => name), ["ours"]);
  assert.equal((await plain.members()).length, 1);
  assert.equal((await foreign.members()).length, 1);
}

async function nameConflict(cluster: Cluster): Promise<void> {
  const ours = await cluster.ours("twin");
  const watcher = await cluster.ours("watcher");
  await mustJoin(watcher, ours.address);
  await cluster.serf("twin", ours.address);
  const conflict = await ours.event(
    "a conflict",
    (e) => e.kind === "name_conflict",
  );
  assert.ok(conflict.kind === "name_conflict");
  assert.equal(conflict.name, "twin");
  assert.ok(conflict.isOurs);
  assert.equal(memberStatus(watcher, "twin"), "alive");
}

async function mustJoin({ node }: TestNode, seed: string): Promise<void> {
  const outcome = await node.join([seed], { timeoutMs: 20_000 });
  assert.ok(outcome.ok, `failed to join ${seed}`);
}

function memberStatus({ node }: TestNode, name: string): string {
  return node.members().find((member) => member.name === name)?.status ??
    "none";
}

function memberTag({ node }: TestNode, name: string, tag: string) {
  return node.members().find((member) => member.name === name)?.tags[tag];
}
