/**
 * The warnings about a change of access, and about the whole state. They come from the
 * code that decides requests, so they include roles, the leader's file and ownership.
 */
import { parsePartition } from "../../../core/text/vocabulary.ts";
import { getUseAction } from "../../../core/actions.ts";
import {
  formatGrant,
  formatResource,
} from "../../../core/cluster/access/notation.ts";
import { toGrant } from "../../../core/cluster/access/policy_rules.ts";
import {
  type AccessChange,
  type AccessEntry,
  type AccessPreview,
  type Grant,
  type GrantQuery,
  GRANTS_ONLY,
  type NamePattern,
  type ResourceSelector,
} from "../../../core/cluster/access/types.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { AccessRules } from "../access/rules/access_rules.ts";
import { allowsAction, deniesAction } from "../access/rules/action_rules.ts";
import { decide } from "./explain.ts";
import { holds } from "../access/rules/holds.ts";
import { mayBackUp } from "../access/rules/indirect_access.ts";
import {
  ANY_SUBJECT,
  explainActions,
  type KnownResource,
  listActions,
  listSubjects,
  omitImplied,
  runSearch,
  scanOwned,
  type Search,
  selects,
} from "./survey.ts";
import { type ChangeContext, isAdministrator } from "./authority.ts";
import { isRemoved } from "./plan.ts";
import { quoteName } from "../../../core/names.ts";
import { toTokenId } from "../access/credentials.ts";

const CHANGE_NOTES_MAX = 1_000;
const STATE_NOTES_MAX = 20;
/** Maximum number of line numbers or credentials in one note. */
const NAMED_ITEMS_MAX = 10;
/** Maximum number of resources that the notes of one grant name for one subject. */
const SAMPLES_MAX = 5;
/** The kinds of resources that have owners, each with the actions of an owner. */
const OWNER_ACTIONS = [
  ["group", ["consume", "delete"]],
  ["transaction", ["produce"]],
  ["cursor", ["consume", "admin"]],
  ["queue", ["consume", "admin"]],
] as const;
/** The line that `certs init` writes. It remains useful after an import. */
const ROOT_LINE = "p, root, *, *";

/** Changes of access, with the state before and after them. */
export interface CheckedChange {
  readonly context: ChangeContext;
  readonly changes: readonly AccessChange[];
  readonly plan: AccessPreview;
}

/** Returns the warnings about the effect of a change. */
export function listChangeNotes(
  raftGroup: RaftGroup,
  change: CheckedChange,
): Promise<string[]> {
  const impact = new Impact(raftGroup, change);
  return collectNotes(raftGroup, impact.scan(), CHANGE_NOTES_MAX);
}

/** Returns the warnings about the current state, for the user `caller`. */
export async function listStateNotes(
  raftGroup: RaftGroup,
  caller: string,
): Promise<string[]> {
  const { rules } = raftGroup.guard;
  if (rules === undefined) return [];
  const snapshot = rules.over(rules.view.preview([]).view);
  const search = scanState(raftGroup, snapshot);
  return [
    ...await collectNotes(raftGroup, search, STATE_NOTES_MAX),
    ...await collectNotes(
      raftGroup,
      scanRefusedSchedules(raftGroup, snapshot, caller),
      STATE_NOTES_MAX,
    ),
  ];
}

/** Names the schedules that the leader refuses to run, on the topics that a user may see. */
function* scanRefusedSchedules(
  { schedules, replica }: RaftGroup,
  rules: AccessRules,
  caller: string,
): Search<string> {
  for (const { ownerId, id, failure } of schedules.values()) {
    yield;
    const topic = replica.logs.name(ownerId);
    if (failure?.code !== "permission_denied" || topic === undefined) continue;
    const isVisible = isAdministrator(rules, caller) ||
      rules.decide(caller, topic, "describe").isAllowed;
    if (!isVisible) continue;
    yield `schedule ${
      quoteName(id)
    } of topic ${topic} adds no jobs. ${failure.message}`;
  }
}

async function collectNotes(
  raftGroup: RaftGroup,
  search: Search<string>,
  countMax: number,
): Promise<string[]> {
  const { items, isTruncated } = await runSearch(raftGroup, search, countMax);
  if (!isTruncated) return items;
  return [
    ...items,
    "the check of access stopped at its limit; `proglog access explain RESOURCE` lists who has access",
  ];
}

function* scanState(raftGroup: RaftGroup, rules: AccessRules): Search<string> {
  const imported: number[] = [];
  const claims: Grant[] = [];
  const { lines, roles } = rules.policy.resources.source;
  for (const line of lines) {
    const { number, text, kind, subject, object } = line;
    const entry = kind === "p"
      ? toGrant(line, roles)
      : { kind: "membership", subject, role: object } as const;
    if (text !== ROOT_LINE && rules.view.find(entry)) imported.push(number);
    if (isClaim(entry)) claims.push(entry);
    yield;
  }
  if (imported.length > 0) {
    yield `policy.csv on node ${raftGroup.guard.nodeName} repeats rules of the cluster's state, and would still allow them after a revocation. On every node, remove ${
      imported.length === 1 ? "line" : "lines"
    } ${formatList(imported)}`;
  }
  for (const [grant] of rules.view.scan("grant")) {
    if (isClaim(grant)) claims.push(grant);
    yield;
  }
  yield* scanForeignOwners(raftGroup, rules, claims);
}

/** Reports whether an entry grants the use of specific names that can have owners. */
function isClaim(entry: AccessEntry): entry is Grant {
  if (entry.kind !== "grant" || entry.effect !== "allow") return false;
  const { kind, name, log } = entry.resource;
  return kind !== "log" && Boolean(name || log?.name) &&
    (allowsAction(entry, getUseAction(kind)) || allowsAction(entry, "create"));
}

/** Names the owners that have no grant for a name that is granted to another subject. */
function* scanForeignOwners(
  raftGroup: RaftGroup,
  rules: AccessRules,
  claims: readonly Grant[],
): Search<string> {
  if (rules.view.isGrantsOnly || claims.length === 0) return;
  const strict = rules.over(
    rules.view.preview([{ operation: "put", entry: GRANTS_ONLY }]).view,
  );
  for (
    const [kind, grants] of Map.groupBy(claims, ({ resource }) => resource.kind)
  ) {
    const byName = Map.groupBy(grants, ({ resource }) => resource.name);
    const lengths = [...new Set(byName.keys().map(({ length }) => length))];
    for (const resource of scanOwned(raftGroup, kind)) {
      yield;
      if (!resource?.createdBy) continue;
      const { name, createdBy: subject } = resource;
      const claim = lengths.flatMap((length) =>
        byName.get(name.slice(0, length)) ?? []
      )
        .find(({ principal, resource: selector }) =>
          selects(selector, resource) &&
          (principal.kind !== "user" || principal.name !== subject)
        );
      const question = { subject, resource, action: getUseAction(kind) };
      if (
        claim !== undefined &&
        decide(raftGroup, rules, question).source === "ownership" &&
        !decide(raftGroup, strict, question).isAllowed
      ) {
        yield `${subject} owns ${
          formatQuery(resource)
        } without a grant, although "${
          formatGrant(claim)
        }" covers it. To end ownership, run \`proglog access grants-only on\``;
      }
    }
  }
}

/** Finds the consequences of one request. */
class Impact {
  readonly #raftGroup: RaftGroup;
  readonly #change: CheckedChange;
  readonly #before: AccessRules;
  readonly #after: AccessRules;

  constructor(raftGroup: RaftGroup, change: CheckedChange) {
    this.#raftGroup = raftGroup;
    this.#change = change;
    this.#before = change.context.rules;
    this.#after = change.context.rules.over(change.plan.view);
  }

  *scan(): Search<string> {
    const { changes, plan: { effects } } = this.#change;
    // A rule that only the file contains has no effect to report, so removals use the request.
    for (const { operation, entry } of changes) {
      if (operation === "remove" || isRemoved(entry)) {
        yield* this.#scanRemoval(entry);
      }
    }
    const added = effects.flatMap(({ before, after }) =>
      before ? [] : after ?? []
    );
    for (const entry of added) {
      if (entry.kind === "setting") yield* this.#scanOwnerLosses();
      yield* this.#scanGrants(entry, "deny");
    }
    const claims: Grant[] = [];
    for (const { operation, entry } of changes) {
      if (operation === "remove" || !isClaim(entry)) continue;
      if (this.#mayReport(entry)) claims.push(entry);
      yield;
    }
    yield* scanForeignOwners(this.#raftGroup, this.#after, claims);
  }

  *#scanRemoval(entry: AccessEntry): Search<string> {
    switch (entry.kind) {
      case "user":
        return;
      case "token":
      case "password":
      case "certificate":
        return yield this.#describeCredentials(entry.subject);
      default:
        return yield* this.#scanGrants(entry, "allow");
    }
  }

  /** Checks the grants that a removed entry has allowed, or that an added one denies. */
  *#scanGrants(entry: AccessEntry, effect: Grant["effect"]): Search<string> {
    const rules = effect === "allow" ? this.#before : this.#after;
    const role = entry.kind === "membership"
      ? entry.role
      : entry.kind === "role" && entry.name;
    const grants = role
      ? rules.view.listGrants({ kind: "role", name: role })
      : [entry];
    for (const grant of grants) {
      yield;
      if (grant.kind !== "grant" || grant.effect !== effect) continue;
      if (!this.#mayReport(grant)) continue;
      const subjects = entry.kind === "membership"
        ? [entry.subject]
        : yield* listSubjects(rules, grant.principal);
      if (effect === "allow") yield* this.#scanRemaining(grant, subjects);
      else yield* this.#scanLosses(grant, subjects);
    }
  }

  /** Reports whether the caller may learn the names of the resources that a grant selects. */
  #mayReport({ resource, action }: Grant): boolean {
    const { subject } = this.#change.context;
    return isAdministrator(this.#before, subject) ||
      holds(this.#before, subject, resource, action);
  }

  /** Names, for each subject, a resource on which it keeps the actions of a removed grant. */
  *#scanRemaining(
    { resource, action }: Grant,
    subjects: readonly string[],
  ): Search<string> {
    const actions = action === "all" ? listActions(resource.kind) : [action];
    yield* this.#scanSamples(
      resource,
      subjects,
      (subject, sample) =>
        explainActions(this.#raftGroup, this.#after, {
          subject,
          resource: sample,
          actions,
        })
          .filter(({ isAllowed }) => isAllowed)
          .map(({ actions, reason }) =>
            `${formatSubject(subject)} still has ${
              formatActions(actions, sample)
            }: ${reason}`
          ),
    );
  }

  /** Names the subjects whose backups or other access a new denial stops. */
  *#scanLosses(denial: Grant, subjects: readonly string[]): Search<string> {
    for (const subject of subjects) {
      const losesBackup = mayBackUp(this.#before, subject) &&
        !mayBackUp(this.#after, subject);
      yield losesBackup
        ? `${formatSubject(subject)} can no longer back up the cluster`
        : undefined;
    }
    const actions = listActions(denial.resource.kind)
      .filter((action) => action !== "all" && deniesAction(denial, action));
    yield* this.#scanSamples(
      denial.resource,
      subjects,
      (subject, sample) => this.#describeLoss(subject, sample, actions),
    );
  }

  /** Names the access that the setting "grants-only" ends. */
  *#scanOwnerLosses(): Search<string> {
    if (this.#raftGroup.replica.cursors.size > 0) {
      yield "a reader of a topic also needs a grant to see its cursors, its queues and their jobs, and to retry dead jobs";
    }
    for (const [kind, actions] of OWNER_ACTIONS) {
      for (const resource of scanOwned(this.#raftGroup, kind)) {
        yield;
        if (resource === undefined) continue;
        const { createdBy: owner = "" } = resource;
        if (owner) yield this.#describeLoss(owner, resource, actions)[0];
      }
    }
  }

  #describeLoss(
    subject: string,
    resource: GrantQuery,
    actions: readonly Grant["action"][],
  ): string[] {
    const lost = actions.filter((action) =>
      decide(this.#raftGroup, this.#before, { subject, resource, action })
        .isAllowed &&
      !decide(this.#raftGroup, this.#after, { subject, resource, action })
        .isAllowed
    );
    return lost.length === 0
      ? []
      : [`${formatSubject(subject)} loses ${formatActions(lost, resource)}`];
  }

  /**
   * Yields the notes of each subject for the first existing resources that have any. If
   * none has, it tries a name that stands for future ones.
   */
  *#scanSamples(
    selector: ResourceSelector,
    subjects: readonly string[],
    describe: (subject: string, resource: GrantQuery) => string[],
  ): Search<string> {
    // The number of resources with notes, for each subject that may get more notes.
    const counts = new Map(subjects.map((subject) => [subject, 0]));
    for (const sample of scanSelected(this.#raftGroup, selector)) {
      if (counts.size === 0) return;
      yield;
      if (sample === undefined) continue;
      for (const [subject, count] of counts) {
        const notes = describe(subject, sample);
        if (notes.length === 0) yield;
        else if (count < SAMPLES_MAX) {
          counts.set(subject, count + 1);
          yield* notes;
        } else {
          counts.delete(subject);
          yield `the same applies to ${
            formatSubject(subject)
          } for further resources`;
        }
      }
    }
    const isInvented = selector.isPrefix || selector.log?.isPrefix;
    const suffix = isInvented ? " (an example of a future name)" : "";
    for (const [subject, count] of counts) {
      yield;
      if (count > 0) continue;
      yield* describe(subject, toSample(selector)).map((note) => note + suffix);
    }
  }

  /** Names the credentials with which a subject can still authenticate. */
  #describeCredentials(subject: string): string | undefined {
    const { view } = this.#after;
    const { fileTokens, nowMs } = this.#change.context;
    if (this.#after.getSubject(subject).isRejected) return undefined;
    const inFile = this.#after.getSubject(subject).usesFile
      ? fileTokens.values().filter((token) =>
        token.subject === subject && !view.findToken(token.hash)
      )
      : [];
    const tokens = [
      ...[...view.listOf("token", subject)].filter(({ isRevoked }) =>
        !isRevoked
      ),
      ...inFile,
    ];
    const credentials = [
      ...[...view.listOf("password", subject)].slice(0, 1).map(() =>
        "its password"
      ),
      ...tokens.filter(({ untilMs }) => untilMs > nowMs).map(({ hash }) =>
        `the token ${toTokenId(hash)}`
      ),
      ...[...view.listOf("certificate", subject)].filter(({ keyId }) =>
        !view.isKeyRevoked(keyId)
      )
        .map(({ keyId }) => `the certificate ${keyId}`),
    ];
    if (credentials.length === 0) return undefined;
    return `${subject} can still authenticate with ${formatList(credentials)}`;
  }
}

/** Yields the existing resources that a selector with a prefix selects. */
function* scanSelected(
  raftGroup: RaftGroup,
  selector: ResourceSelector,
): Search<GrantQuery> {
  const { kind, name, isPrefix, log } = selector;
  if (kind === "log" && isPrefix) {
    for (
      const found of raftGroup.replica.logs.scanNames({
        prefix: name,
        after: "",
      })
    ) {
      const isTopic = found !== undefined &&
        parsePartition(found).partition === 0;
      yield isTopic ? { kind, name: found } : undefined;
    }
  } else if (isPrefix || log?.isPrefix) {
    for (const resource of scanOwned(raftGroup, kind)) {
      yield resource && selects(selector, resource) ? resource : undefined;
    }
  }
}

/** Returns a resource that a selector selects, and that need not exist. */
function toSample(selector: ResourceSelector): GrantQuery {
  const { kind, log } = selector;
  const toName = ({ name, isPrefix }: NamePattern): string =>
    isPrefix ? `${name}x` : name;
  return { kind, name: toName(selector), log: log && toName(log) };
}

function formatSubject(subject: string): string {
  return subject === ANY_SUBJECT ? "any user" : subject;
}

function formatActions(
  actions: readonly Grant["action"][],
  resource: GrantQuery,
): string {
  return `${omitImplied(resource.kind, actions).join(",")}:${
    formatQuery(resource)
  }`;
}

function formatQuery({ kind, name, log }: KnownResource): string {
  return formatResource({
    kind,
    name,
    isPrefix: false,
    ...log !== undefined && { log: { name: log, isPrefix: false } },
  });
}

function formatList(items: readonly (string | number)[]): string {
  const omittedCount = items.length - NAMED_ITEMS_MAX;
  const rest = omittedCount > 0 ? ` and ${omittedCount} more` : "";
  return `${items.slice(0, NAMED_ITEMS_MAX).join(", ")}${rest}`;
}
