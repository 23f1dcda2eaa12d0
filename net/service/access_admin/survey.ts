/**
 * Searches the subjects and resources of a cluster for reports about access. A search
 * is a generator that yields its results, and undefined between its steps.
 */
import { getUseAction } from "../../../core/actions.ts";
import { matchesPattern } from "../../../core/cluster/access/grant_index.ts";
import type {
  Grant,
  GrantQuery,
  Principal,
  ResourceSelector,
} from "../../../core/cluster/access/types.ts";
import type { AccessHolder, AccessHolders } from "../../access_types.ts";
import { resolveResources } from "../cursors/cursor_access.ts";
import type { Resource } from "../access/ownership.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { AccessRules } from "../access/rules/access_rules.ts";
import { ADMIN_PARTS, allowsAction } from "../access/rules/action_rules.ts";
import { explain, findResources } from "./explain.ts";

/** The subject that no rule names. No user can have this name. */
export const ANY_SUBJECT = "*";
/** The time after which a search stops, so that its request does not time out. */
const SEARCH_MAX_MS = 2_000;
/** Maximum number of entries in a listing of holders. */
const HOLDERS_MAX = 5_000;

/** A search with results of type `Item`. */
export type Search<Item, Return = void> = Generator<Item | undefined, Return>;

/** An existing resource. A log has no `createdBy`. */
export type KnownResource =
  & GrantQuery
  & Partial<Pick<Resource, "topic" | "createdBy">>;

type GrantAction = Grant["action"];

/** Runs a search in time slices, until it ends or reaches a limit. */
export async function runSearch<Item>(
  { clock, timeSlicer }: RaftGroup,
  search: Search<Item>,
  countMax: number,
): Promise<{ items: Item[]; isTruncated: boolean }> {
  const deadlineMs = clock.monotonicMs() + SEARCH_MAX_MS;
  const items = new Set<Item>();
  for (const item of search) {
    const isFull = item !== undefined && items.size === countMax;
    if (isFull || clock.monotonicMs() > deadlineMs) {
      return { items: [...items], isTruncated: true };
    }
    if (item !== undefined) items.add(item);
    await timeSlicer.yieldIfDue();
  }
  return { items: [...items], isTruncated: false };
}

/** Returns the sorted subjects of a principal. For everyone, `ANY_SUBJECT` comes first. */
export function* listSubjects(
  { view, policy }: AccessRules,
  { kind, name }: Principal,
): Search<never, string[]> {
  if (kind === "user") return [name];
  if (kind === "role") {
    return Array.from(view.listMembers(name), ({ subject }) => subject);
  }
  const subjects = new Set(policy.resources.source.subjects);
  for (const table of ["user", "membership", "grant"] as const) {
    for (const [entry] of view.scan(table)) {
      if (entry.kind !== "grant") subjects.add(entry.subject);
      else if (entry.principal.kind === "user") {
        subjects.add(entry.principal.name);
      }
      yield;
    }
  }
  return [ANY_SUBJECT, ...[...subjects].sort()];
}

/** Yields the existing resources of a kind that has owners. */
export function* scanOwned(
  raftGroup: RaftGroup,
  kind: ResourceSelector["kind"],
): Search<KnownResource> {
  const { consumerGroups, transactions, cursors } = raftGroup.replica;
  if (kind === "group" || kind === "transaction") {
    const tables = kind === "group"
      ? [[...consumerGroups.values()]]
      : [[...transactions.recent], transactions.compacted.values()];
    for (const table of tables) {
      for (const { id, owner } of table) {
        yield { kind, name: id, createdBy: owner };
      }
    }
  } else if (kind === "cursor" || kind === "queue") {
    for (const cursor of [...cursors.values()]) {
      const resource = resolveResources(raftGroup, cursor)[0]!;
      const exists = resource.kind === kind && resource.createdBy !== undefined;
      yield exists ? { ...resource, kind } : undefined;
    }
  }
}

/** Reports whether a selector of the same kind selects a resource. */
export function selects(
  selector: ResourceSelector,
  { name, log = "", topic = log }: KnownResource,
): boolean {
  return matchesPattern(selector, name) && (selector.log === undefined ||
    matchesPattern(selector.log, log) || matchesPattern(selector.log, topic));
}

/** Returns the actions that a kind of resource has. */
export function listActions(kind: ResourceSelector["kind"]): GrantAction[] {
  const parts = ADMIN_PARTS as readonly GrantAction[];
  if (kind === "log") {
    return ["produce", "consume", "create", "admin", ...parts];
  }
  return kind === "cluster"
    ? ["create", "admin", ...parts.filter((action) => action !== "delete")]
    : [getUseAction(kind), "admin", "describe", "delete"];
}

/** Removes the actions that another one implies, except those that read or write records. */
export function omitImplied(
  kind: ResourceSelector["kind"],
  actions: readonly GrantAction[],
): GrantAction[] {
  const resource = { kind, name: "", isPrefix: true };
  return actions.filter((wanted) =>
    wanted === "all" || wanted === getUseAction(kind) ||
    !actions.some((action) =>
      action !== wanted && allowsAction({ resource, action }, wanted)
    )
  );
}

/** Explains a subject's actions on a resource, with one entry for each deciding rule. */
export function explainActions(
  raftGroup: RaftGroup,
  rules: AccessRules,
  { subject, resource, actions }: {
    readonly subject: string;
    readonly resource: GrantQuery;
    readonly actions: readonly GrantAction[];
  },
): AccessHolder[] {
  const decisions = actions.map((action) => ({
    action,
    ...explain(raftGroup, { subject, resource, action }, rules),
  }));
  return Array.from(
    Map.groupBy(decisions, ({ reason }) => reason),
    ([reason, same]) => ({
      subject,
      actions: same.map(({ action }) => action),
      isAllowed: same[0]!.isAllowed,
      reason,
    }),
  );
}

/** Lists everyone who has access to a resource. */
export async function listHolders(
  raftGroup: RaftGroup,
  resource: GrantQuery,
): Promise<AccessHolders> {
  const { rules } = raftGroup.guard;
  if (rules === undefined) {
    const question = { subject: ANY_SUBJECT, resource, action: "all" } as const;
    const { isAllowed, reason } = explain(raftGroup, question);
    return {
      holders: [{ subject: ANY_SUBJECT, actions: ["all"], isAllowed, reason }],
      isTruncated: false,
    };
  }
  const snapshot = rules.over(rules.view.preview([]).view);
  const search = scanHolders(raftGroup, snapshot, resource);
  const { items, isTruncated } = await runSearch(
    raftGroup,
    search,
    HOLDERS_MAX,
  );
  return { holders: items, isTruncated };
}

function* scanHolders(
  raftGroup: RaftGroup,
  rules: AccessRules,
  resource: GrantQuery,
): Search<AccessHolder> {
  const { kind } = resource;
  const named = yield* listSubjects(rules, { kind: "everyone", name: "" });
  const owners = kind === "log" || kind === "cluster"
    ? []
    : findResources(raftGroup, { ...resource, kind })
      .flatMap(({ createdBy }) => createdBy || []);
  /** The actions that every subject has. */
  const common = new Set<GrantAction>();
  for (const subject of new Set([...named, ...owners])) {
    yield;
    if (rules.view.findUser(subject)?.state === "deleted") continue;
    const question = { subject, resource, actions: listActions(kind) };
    const holders = explainActions(raftGroup, rules, question);
    const mayUse = holders.some(({ isAllowed, actions }) =>
      isAllowed && actions.includes(getUseAction(kind))
    );
    for (const holder of holders) {
      const actions = holder.actions.filter((action) =>
        holder.isAllowed !== common.has(action)
      );
      const isImplied = mayUse && holder.isAllowed &&
        subject !== ANY_SUBJECT && actions.every((it) => it === "describe");
      if (actions.length === 0 || isImplied) continue;
      if (subject === ANY_SUBJECT) actions.forEach((it) => common.add(it));
      yield { ...holder, actions: omitImplied(kind, actions) };
    }
  }
}
