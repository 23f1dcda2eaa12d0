/**
 * Runs every operation of every protocol under every policy, and on a deposed
 * leader. The tables of operations must cover the product's routes.
 *
 * The first form of a request runs under all policies. The other forms share its
 * handler, so they run only at the boundary: under the largest policies that deny
 * the operation, and under the smallest that permits it.
 */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { SUPPORTED_CONTENT_TYPES } from "../../../../net/gateway/connect/formats.ts";
import { ACCESS_OPERATIONS, SESSION_ROUTES } from "./access_operations.ts";
import type { AccessCluster, AccessNode, Subject } from "./cluster.ts";
import { HTTP_OPERATIONS } from "./http_operations.ts";
import { KAFKA_OPERATIONS } from "./kafka_operations.ts";
import { type Operation, SECRET, startCluster } from "./operation.ts";
import {
  FULL_ACCESS,
  listDenials,
  NO_CLIENT,
  permitsMore,
  POLICIES,
} from "./permissions.ts";
import {
  CONTENT_TYPES,
  type Form,
  type Result,
  sendHttp,
  toHttpRoute,
} from "./requests.ts";
import { RPC_OPERATIONS } from "./rpc_operations.ts";
import { setGrants } from "./grants.ts";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import { formatGrant } from "../../../../core/cluster/access/notation.ts";
import { convertPolicy } from "../../../../net/auth/policy_import.ts";

const OPERATIONS = [
  ...RPC_OPERATIONS,
  ...ACCESS_OPERATIONS,
  ...HTTP_OPERATIONS,
  ...KAFKA_OPERATIONS,
];

/** One path of each kind of resource that an HTTP adapter serves. */
const HTTP_PATHS = ["/v1/stream/x", "/v1/stream/x:answer", "/v1/key/x"];

const UNAUTHENTICATED = /^(UNAUTHENTICATED|HTTP 401)$/;
const DENIED = /^(PERMISSION_DENIED|HTTP 403|\w+_AUTHORIZATION_FAILED)$/;
/** The statuses that say nothing about the data, and make a client retry. */
const RETRYABLE =
  /^(UNAVAILABLE|UNKNOWN|HTTP 503|NOT_(LEADER_OR_FOLLOWER|COORDINATOR|CONTROLLER)|(LEADER|COORDINATOR)_NOT_AVAILABLE|COORDINATOR_LOAD_IN_PROGRESS|REQUEST_TIMED_OUT)$/;

Deno.test("the table of operations has a row for every route", async () => {
  const cluster = await startCluster();
  const { leader } = cluster;
  const routes = new Set([
    ...leader.methods.keys(),
    ...await listHttpRoutes(leader),
    ...leader.kafkaRoutes.map(({ api }) => `Kafka ${api.name}`),
  ]);
  await cluster.stop();
  const rows = new Set(OPERATIONS.map(({ request }) => request.route));
  assert.deepEqual(rows.union(new Set(SESSION_ROUTES)), routes);
});

Deno.test("the table of operations covers every adapter and content type", () => {
  assert.deepEqual(
    readdirSync(new URL("../../../../net/gateway", import.meta.url)).sort(),
    ["connect", "grpc", "kafka", "keys", "streams"],
  );
  assert.deepEqual(
    new Set(Object.values(CONTENT_TYPES).flat()),
    new Set(SUPPORTED_CONTENT_TYPES.split(", ")),
  );
});

for (const operation of OPERATIONS) {
  const { request: { route }, variant, setup, servedBy } = operation;
  const name = variant === undefined ? route : `${route} ${variant}`;
  const requirement = servedBy === "leader" ? " and a current leader" : "";
  Deno.test(`${name} needs the documented permissions${requirement}`, async () => {
    const cluster = await startCluster(setup);
    await checkDenied(cluster, operation);
    if (operation.needs !== NO_CLIENT) {
      await checkDenials(cluster, operation);
      if (servedBy === "leader") await checkDeposed(cluster, operation);
      await checkPermitted(cluster, operation);
      await checkImported(cluster, operation);
    }
    await cluster.stop();
  });
}

/** Returns the HTTP routes, which the `Allow` header of a 405 response lists. */
async function listHttpRoutes(node: AccessNode): Promise<string[]> {
  const routes: string[] = [];
  for (const path of HTTP_PATHS) {
    const { headers } = await sendHttp(node, "bob", { method: "TRACE", path });
    const methods = new Map(headers).get("allow")!.split(", ");
    // The CORS layer responds to OPTIONS, without running an operation.
    for (const method of methods.filter((name) => name !== "OPTIONS")) {
      routes.push(toHttpRoute(method, path));
    }
  }
  return routes;
}

/** Checks that callers without the permissions get no data and change nothing. */
async function checkDenied(
  cluster: AccessCluster,
  operation: Operation,
): Promise<void> {
  const { request: { forms }, needs, mayAllow = needs } = operation;
  const before = await cluster.observe();
  for (const form of forms) {
    const { status } = await send(cluster, form, undefined);
    assert.match(status, UNAUTHENTICATED, `${form.name}, anonymous: ${status}`);
  }
  const policies = POLICIES.filter(({ grants }) =>
    !needs(grants) && !mayAllow(grants)
  );
  for (const policy of policies) {
    cluster.setPolicy(policy);
    const isLargest = !policies.some((other) => permitsMore(other, policy));
    for (const form of isLargest ? forms : forms.slice(0, 1)) {
      const result = await send(cluster, form, "alice");
      const context = `${form.name}, ${policy.name}: ${describe(result)}`;
      assert.ok(isDenied(operation, result), context);
      assert.ok(!result.body.includes(SECRET), context);
    }
  }
  assert.deepEqual(await cluster.observe(), before);
}

/** Checks that each replicated denial overrides the file, the grants and ownership. */
async function checkDenials(
  cluster: AccessCluster,
  operation: Operation,
): Promise<void> {
  const { request: { forms, route }, needs, mayAllow = needs } = operation;
  const denials = listDenials(
    (grants) => needs(grants) || mayAllow(grants),
    operation,
  );
  if (denials.length === 0) return;
  cluster.setPolicy(FULL_ACCESS);
  for (const denial of denials) {
    await setGrants(
      cluster,
      "allow alice all:* all:cluster all:group:*",
      `deny alice ${denial}`,
    );
    const before = await cluster.observe();
    for (const form of denial === denials[0] ? forms : forms.slice(0, 1)) {
      const result = await send(cluster, form, "alice");
      const context = `${form.name}, deny ${denial}: ${describe(result)}`;
      // The listings of a readable log omit the denied cursors and queues.
      const lists = /List(Cursors|Queues)$/.test(route)
        ? "own"
        : operation.lists;
      assert.ok(isDenied({ ...operation, lists }, result), context);
      assert.ok(!result.body.includes(SECRET), context);
    }
    assert.deepEqual(await cluster.observe(), before);
  }
  await setGrants(cluster);
}

/**
 * Checks that no caller with the permissions is denied. Only the first request
 * has a known status, because it may change the cluster.
 */
async function checkPermitted(
  cluster: AccessCluster,
  operation: Operation,
): Promise<void> {
  const { request: { forms }, needs, status = "OK" } = operation;
  const policies = POLICIES.filter(({ grants }) => needs(grants));
  assert.ok(policies.length > 0, "no policy permits the operation");
  for (const policy of policies) {
    cluster.setPolicy(policy);
    const isFirst = policy === policies[0];
    for (const form of isFirst ? forms : forms.slice(0, 1)) {
      const result = await send(cluster, form, "alice");
      const context = `${form.name}, ${policy.name}: ${describe(result)}`;
      assert.ok(!isDenied(operation, result), context);
      if (isFirst && form === forms[0]) {
        assert.equal(result.status, status, context);
      }
    }
  }
}

/** Checks that the smallest sufficient policy still suffices as replicated grants. */
async function checkImported(
  cluster: AccessCluster,
  operation: Operation,
): Promise<void> {
  const { grants } = POLICIES.find(({ grants }) => operation.needs(grants))!;
  if (grants.length === 0) return;
  const policy = grants.map(([action, name]) => `p, alice, ${name}, ${action}`)
    .join("\n");
  const { entries } = await convertPolicy({ model: MODEL_TEMPLATE, policy });
  cluster.setPolicy(POLICIES[0]);
  await setGrants(cluster, ...entries.map(formatGrant));
  const result = await send(cluster, operation.request.forms[0], "alice");
  assert.ok(
    !isDenied(operation, result),
    `imported ${policy}: ${describe(result)}`,
  );
}

/** Checks that a leader that does not know of its successor serves no form. */
async function checkDeposed(
  cluster: AccessCluster,
  { request }: Operation,
): Promise<void> {
  cluster.setPolicy(FULL_ACCESS);
  const forms = request.forms.filter(({ isForFollower }) => !isForFollower);
  const results = await cluster.withDeposedLeader((deposed) =>
    Promise.all(forms.map((form) => form.send(deposed, "alice")))
  );
  for (const [n, result] of results.entries()) {
    const context = `${forms[n].name}, deposed: ${describe(result)}`;
    assert.match(result.status, RETRYABLE, context);
    assert.ok(!result.body.includes(SECRET), context);
  }
}

function send(
  cluster: AccessCluster,
  form: Form,
  subject: Subject,
): Promise<Result> {
  const node = form.isForFollower ? cluster.follower : cluster.leader;
  return cluster.settled(form.send(node, subject));
}

function isDenied(
  { lists, deniedStatus }: Operation,
  { status, body }: Result,
): boolean {
  if (DENIED.test(status) || status === deniedStatus) return true;
  return lists !== undefined && status === "OK" && !body.includes(lists);
}

function describe({ status, body }: Result): string {
  return `${status} ${JSON.stringify(body.slice(0, 200))}`;
}
