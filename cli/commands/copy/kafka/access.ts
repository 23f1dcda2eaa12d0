/**
 * Copies ACLs and quotas. It only adds rules, and never widens one: denials come first,
 * and one that is left out takes with it every grant that it restricts.
 */
import { formatGrant } from "../../../../core/cluster/access/notation.ts";
import type { Grant, Quota } from "../../../../core/cluster/access/types.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { normalizeName } from "../../../../core/names.ts";
import { ACCESS_CHANGES_MAX } from "../../../../net/access_types.ts";
import * as acl from "../../../../net/gateway/kafka/acl_bindings.ts";
import * as quota from "../../../../net/gateway/kafka/quotas.ts";
import { toSourceError } from "../../../../net/kafka_client/errors.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { DESCRIBE_ACLS } from "../../../../net/protocol/kafka/messages/acls.ts";
import * as admin from "../../../../net/protocol/kafka/messages/admin.ts";
import type { Clusters, Problem } from "./types.ts";

/** The rules that were added, as lines of a rules file, and those that were left out. */
export interface CopiedAccess {
  readonly changes: string[];
  readonly problems: Problem[];
}

/** One copy of ACLs or of quotas. */
interface Run extends Clusters {
  readonly isDryRun: boolean;
  readonly changes: string[];
  report(name: string, message: string, isBlocking?: boolean): void;
}

/** The codes with which the target rejects an entry for good. */
const REJECTIONS = ["invalid_argument", "permission_denied", "conflict"];
/** The filter that matches every ACL. */
// deno-fmt-ignore
const ALL_ACLS = { resourceType: 1, patternType: 1, operation: 1, permissionType: 1 };
const NAME_TAKEN =
  "on the target, the name is that of a default certificate or an administrator. With --insecure, every name is an administrator, so start the agents with certificates";
const NO_AUTHORIZER =
  "The source has no authorizer, so its clients need grants on the target";
const NO_PASSWORD =
  "The user needs a password on the target, because Kafka does not reveal it";
const OPEN_GROUPS =
  "Unlike on Kafka, new groups and transactional IDs need no grant until you run `proglog access grants-only on`";

/** Copies the ACLs or quotas that the target lacks, and returns them as lines of a rules file. */
export async function copyAccess(
  clusters: Clusters,
  { acls, quotas, isDryRun }: Record<"acls" | "quotas" | "isDryRun", boolean>,
): Promise<CopiedAccess> {
  const changes: string[] = [];
  const problems: Problem[] = [];
  const start = (kind: Problem["kind"]): Run => ({
    ...clusters,
    isDryRun,
    changes,
    report: (name, message, isBlocking = false) =>
      problems.push({ kind, name, message, isBlocking }),
  });
  if (acls) await copyAcls(start("acl"));
  if (acls) await listPasswords(start("acl"));
  if (quotas) await copyQuotas(start("quota"));
  return { changes, problems };
}

async function copyAcls(run: Run): Promise<void> {
  const { source, target, report } = run;
  const { errorCode, resources } = await source.send(DESCRIBE_ACLS, ALL_ACLS);
  if (errorCode === KAFKA_ERROR.SECURITY_DISABLED) {
    return report("", NO_AUTHORIZER);
  }
  if (errorCode !== 0) return reportFailure(run, "ACLs", errorCode);
  const { allow, deny } = acl.PERMISSION;
  const bindings = resources.flatMap(({ acls, ...pattern }) =>
    acls.map((rule) => ({ ...pattern, ...rule } as acl.Binding))
  );
  const grants = target.access.list({ kinds: ["grant"] }) as AsyncIterable<
    Grant
  >;
  const stored = new Set(await Array.fromAsync(grants, formatGrant));
  const lostDenials: acl.Binding[] = [];
  const omit = (binding: acl.Binding, reason: string) => {
    if (binding.permissionType === deny) lostDenials.push(binding);
    report(acl.formatBinding(binding), `Not copied: ${reason}`);
  };
  const taken = new Map<string, boolean>();
  for (const type of [deny, allow]) {
    const added = new Map<Grant, acl.Binding>();
    for (const binding of bindings.filter((b) => b.permissionType === type)) {
      const grant = acl.toGrant(binding);
      if (typeof grant === "string") {
        omit(binding, grant);
        continue;
      }
      if (stored.has(formatGrant(grant))) continue;
      const { name } = grant.principal;
      if (!taken.has(name)) taken.set(name, await isTaken(run, name));
      const lost = type === allow &&
        lostDenials.find((denial) => restricts(denial, binding));
      if (lost) omit(binding, `it would lose ${acl.formatBinding(lost)}`);
      else if (taken.get(name)) omit(binding, NAME_TAKEN);
      else added.set(grant, binding);
    }
    const reject = (grant: Grant, why: string) => omit(added.get(grant)!, why);
    await putAll(run, [...added.keys()], reject);
  }
  const { isGrantsOnly } = await target.access.listPage({ limit: 1 });
  if (!isGrantsOnly) report("grants-only", OPEN_GROUPS);
}

/** Reports whether a DENY may apply to a request that an ALLOW permits on the target. */
function restricts(deny: acl.Binding, allow: acl.Binding): boolean {
  const covers = (outer: acl.Binding, { resourceName: name }: acl.Binding) =>
    outer.patternType === acl.PATTERN.prefixed
      ? name.startsWith(outer.resourceName)
      : [name, "*"].includes(outer.resourceName);
  // Here, the user of a certificate is its common name. A group may contain any user.
  const match = /^User:(?:.*\bCN=([^,]*).*|(.*))$/is.exec(deny.principal);
  const user = `User:${normalizeName(match?.[1] ?? match?.[2] ?? "*")}`;
  // Most operations include seeing a resource and its settings.
  const { all, describe, "describe-configs": configs } = acl.OPERATIONS;
  return deny.resourceType === allow.resourceType &&
    (covers(deny, allow) || covers(allow, deny)) &&
    (user === "User:*" || [user, "User:*"].includes(allow.principal)) &&
    (allow.operation === all ||
      [allow.operation, all, describe, configs].includes(deny.operation));
}

/** Reports whether a name is that of a default certificate or an administrator of the target. */
async function isTaken({ target }: Run, subject: string): Promise<boolean> {
  if (subject === "" || subject === "*") return false;
  if (["root", "nobody", "peer"].includes(subject)) return true;
  const { isAllowed, grant } = await target.access
    .explain({ subject, resource: { kind: "cluster" }, action: "admin" });
  // A copied ACL gives "all", and never "admin".
  return isAllowed && grant?.action !== "all";
}

/** Reports the users of SCRAM that have no password on the target. */
async function listPasswords({ source, target, report }: Run): Promise<void> {
  const { errorCode, results } = await source
    .send(admin.DESCRIBE_USER_SCRAM_CREDENTIALS, {}).catch(toUnsupported);
  const { message } = toSourceError(errorCode, "list the users of SCRAM");
  if (errorCode !== 0) report("passwords", message);
  for (const { user } of results ?? []) {
    const filter = { subject: user, kinds: ["password"] } as const;
    if ((await target.access.listPage(filter)).entries.length > 0) continue;
    report(`User:${user}`, NO_PASSWORD);
  }
}

async function copyQuotas(run: Run): Promise<void> {
  const { errorCode, entries } = await run.source
    .send(admin.DESCRIBE_CLIENT_QUOTAS, {}).catch(toUnsupported);
  if (errorCode !== 0) return reportFailure(run, "quotas", errorCode);
  const wanted: Quota[] = [];
  for (const { entity, values } of entries ?? []) {
    const subject = acl.fromKafkaUser(entity[0]?.entityName ?? "*");
    const problem = quota.findEntityProblem({ entity }) ??
      (await isTaken(run, subject) && NAME_TAKEN);
    const name = entity.map((e) => `${e.entityType}=${e.entityName ?? "*"}`);
    for (const { key, value } of values) {
      const resource = quota.RESOURCES_BY_KEY.get(key);
      const max = Math.floor(value);
      const reason = `Not copied: ${problem || "the target has no such limit"}`;
      if (problem || !resource) run.report(`${name} ${key}=${value}`, reason);
      else wanted.push({ kind: "quota", subject, resource, max });
    }
  }
  const listing = run.target.access.list({ kinds: ["quota"] });
  const stored = await Array.fromAsync(listing) as Quota[];
  const omit = (entry: Quota, reason: string) =>
    run.report(formatEntry(entry), `Not copied: ${reason}`);
  const tighter = wanted.filter((entry) => {
    const find = (all: Quota[], name: string) =>
      all.find((q) => q.subject === name && q.resource === entry.resource)?.max;
    // A subject's quota would also lift it above a default that is the target's own.
    const inherited = find(stored, "*") !== find(wanted, "*") &&
      find(stored, "*");
    const limit = find(stored, entry.subject) || inherited || Infinity;
    if (limit < entry.max) omit(entry, `the target's limit is ${limit}`);
    return entry.max < limit;
  });
  await putAll(run, tighter, omit);
}

/** Stores entries in atomic batches. It halves a rejected batch to find the causes. */
async function putAll<Entry extends Grant | Quota>(
  run: Run,
  entries: readonly Entry[],
  omit: (entry: Entry, reason: string) => void,
): Promise<void> {
  if (entries.length === 0) return;
  if (entries.length <= ACCESS_CHANGES_MAX) {
    try {
      await run.target.access.change(
        entries.map((entry) => ({ operation: "put", entry })),
        { mode: run.isDryRun ? "dry_run" : "do" },
      );
      run.changes.push(...entries.map(formatEntry));
      return;
    } catch (error) {
      if (!isProglogError(error) || !REJECTIONS.includes(error.code)) {
        throw error;
      }
      if (entries.length === 1) return omit(entries[0]!, error.message);
    }
  }
  await putAll(run, entries.slice(0, entries.length >> 1), omit);
  await putAll(run, entries.slice(entries.length >> 1), omit);
}

function formatEntry(entry: Grant | Quota): string {
  if (entry.kind === "grant") return formatGrant(entry);
  return `quota ${entry.subject} ${entry.resource}=${entry.max}`;
}

/** Converts the error for an API that the source lacks to a response. */
function toUnsupported(error: unknown) {
  const errorCode = KAFKA_ERROR.UNSUPPORTED_VERSION;
  if (!isProglogError(error) || error.details.errorCode !== errorCode) {
    throw error;
  }
  return { errorCode, results: null, entries: null };
}

/** Reports a listing that the source has refused. Throws if a retry may succeed. */
function reportFailure(run: Run, name: string, errorCode: number): void {
  const error = toSourceError(errorCode, `list the ${name}`);
  if (error.code === "unavailable") throw error;
  run.report(name, error.message, true);
}
