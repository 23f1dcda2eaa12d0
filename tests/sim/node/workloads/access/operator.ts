/**
 * An operator who changes users, tokens, roles, grants and denials. Each change names
 * the revision that it expects and is repeated until it has been applied, so the
 * revisions form one known sequence.
 */
import { createHash } from "node:crypto";
import { isProglogError } from "../../../../../core/errors.ts";
import type {
  AccessChange,
  AccessInput,
} from "../../../../../net/access_types.ts";
import { fail } from "../../../world/fail.ts";
import type { ClientMachine } from "../../client_machine.ts";
import {
  type AccessModel,
  type Login,
  ROLE,
  type Rule,
  type Rules,
} from "../../model/access_model.ts";
import { FILE_SUBJECT } from "../../sim_policy.ts";
import type { Workload, WorkloadContext } from "../workload.ts";

/** The subjects whose access changes. */
export const SUBJECTS = ["ann", FILE_SUBJECT];

/** A consumer group that nobody creates. */
export const UNUSED_GROUP = "unused";

const ROLE_ENTRY = { kind: "role", name: ROLE } as const;
const PATTERNS = ["default", "def*", "*", "def", "default-*"];
const TRANSIENT_CODES = [
  "unavailable",
  "outcome_unknown",
  "deadline_exceeded",
  "not_leader",
  "disk_full",
  "overloaded",
];

/** The workload that changes access. */
export class AccessOperator implements Workload {
  readonly name = "the access operator";
  readonly pauseMaxMs = 600;
  readonly #machine: ClientMachine;
  readonly #access: AccessModel;
  /** The changes whose outcome is not known yet. */
  #pending: AccessChange[] | undefined;

  constructor({ machine }: WorkloadContext, access: AccessModel) {
    this.#machine = machine;
    this.#access = access;
  }

  async step(): Promise<boolean> {
    const { client, world } = this.#machine;
    const expectRevision = this.#access.revision;
    const isRepeated = this.#pending !== undefined;
    this.#pending ??= this.#drawRevision();
    const members = this.#listMembers();
    let confirmedIds: string[] = [];
    try {
      const { revision, unconfirmed } = await client.access.change(
        this.#pending,
        { expectRevision },
      );
      if (revision !== expectRevision + 1) {
        fail(`Access: revision ${revision} follows ${expectRevision}`);
      }
      if (unconfirmed.length > 0) world.countEvent("access_unconfirmed");
      confirmedIds = [...this.#listMembers()]
        .filter(([id, name]) => members.has(id) && !unconfirmed.includes(name))
        .map(([id]) => id);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#machine.addTrace(`cannot change access: ${error.message}`);
      // The first change raises the feature level, which needs every member.
      if (error.details["kind"] === "feature_unconfirmed") {
        return expectRevision === 0 &&
          world.outsiders.size + world.departed.size > 0;
      }
      if (TRANSIENT_CODES.includes(error.code)) return false;
      if (error.code !== "conflict" || !isRepeated) throw error;
    }
    this.#pending = undefined;
    this.#access.acknowledge(confirmedIds);
    this.#machine.addTrace(
      `has access revision ${expectRevision + 1}, confirmed by ${confirmedIds}`,
    );
    world.countEvent("access_changed");
    return true;
  }

  /** Returns the names of the processes that every leader lists as members, by their IDs. */
  #listMembers(): Map<string, string> {
    const nodes = [...this.#machine.world.nodes.values()];
    const lists = nodes.filter(({ replica }) => replica?.isLeader)
      .map(({ replica }) => replica!.status().configuration.members);
    const members = nodes.filter(({ nodeId }) =>
      lists.length > 0 &&
      lists.every((list) => list.some(({ id }) => id === nodeId))
    );
    return new Map(
      members.map((
        { id, incarnation, name },
      ) => [`${id}/${incarnation}`, name]),
    );
  }

  /** Adds the next revision to the model, and returns the changes that produce it. */
  #drawRevision(): AccessChange[] {
    const { revisions, revision } = this.#access;
    const rules = structuredClone(revisions[revision]);
    const changes = revision === 0
      ? this.#setUp(rules)
      : this.#drawChanges(rules);
    revisions.push(rules);
    this.#machine.addTrace(`changes access: ${JSON.stringify(changes)}`);
    return changes;
  }

  #setUp(rules: Rules): AccessChange[] {
    return [
      { operation: "create", entry: ROLE_ENTRY },
      ...SUBJECTS.flatMap((subject) => this.#createUser(rules, subject)),
      toggleRule(rules, {
        holder: ROLE,
        pattern: "def*",
        action: "all",
        effect: "allow",
      }),
      toggleMember(rules, SUBJECTS[0]),
      // This raises the feature level, so that no later change needs every member.
      toggleGrantsOnly(rules),
    ];
  }

  #drawChanges(rules: Rules): AccessChange[] {
    const { random } = this.#machine;
    const subject = random.pick(SUBJECTS);
    const state = rules.users[subject];
    if (state === "deleted") return this.#createUser(rules, subject);
    if (state === "disabled" || random.chance(0.15)) {
      const next = rules.users[subject] = state === "enabled"
        ? "disabled"
        : "enabled";
      return [{
        operation: "put",
        entry: { kind: "user", subject, state: next },
      }];
    }
    if (random.chance(0.12)) return [toggleGrantsOnly(rules)];
    if (random.chance(0.1)) return [toggleGroupReader(rules, subject)];
    if (random.chance(0.08)) return [deleteUser(rules, subject)];
    if (random.chance(0.05)) {
      return [...recreateRole(rules), toggleMember(rules, subject)];
    }
    if (random.chance(0.2)) return [toggleMember(rules, subject)];
    if (random.chance(0.3)) {
      const [old] = rules.tokens.splice(
        rules.tokens.findIndex((it) => it.subject === subject),
        1,
      );
      return [
        { operation: "remove", entry: toTokenEntry(old) },
        this.#issueToken(rules, subject),
      ];
    }
    if (rules.grants.length > 1 && random.chance(0.4)) {
      return [toggleRule(rules, random.pick(rules.grants))];
    }
    return [toggleRule(rules, {
      holder: random.pick([subject, ROLE]),
      pattern: random.pick(PATTERNS),
      action: random.pick(["produce", "consume", "all"] as const),
      effect: random.chance(0.4) ? "deny" : "allow",
    })];
  }

  #createUser(rules: Rules, subject: string): AccessChange[] {
    rules.users[subject] = "enabled";
    return [
      { operation: "create", entry: { kind: "user", subject } },
      this.#issueToken(rules, subject),
    ];
  }

  #issueToken(rules: Rules, subject: string): AccessChange {
    const login = {
      subject,
      token: `proglog_${subject}_${this.#access.tokens.length}`,
    };
    this.#access.tokens.push(login);
    rules.tokens.push(login);
    return { operation: "put", entry: toTokenEntry(login) };
  }
}

function toTokenEntry({ subject, token }: Login): AccessInput {
  return {
    kind: "token",
    subject,
    hash: createHash("sha256").update(token!).digest("hex"),
  };
}

function deleteUser(rules: Rules, subject: string): AccessChange {
  rules.users[subject] = "deleted";
  rules.recreated.push(subject);
  rules.tokens = rules.tokens.filter((it) => it.subject !== subject);
  rules.members = rules.members.filter((it) => it !== subject);
  rules.grants = rules.grants.filter(({ holder }) => holder !== subject);
  rules.groupReaders = rules.groupReaders.filter((it) => it !== subject);
  return { operation: "remove", entry: { kind: "user", subject } };
}

function recreateRole(rules: Rules): AccessChange[] {
  rules.members = [];
  rules.grants = rules.grants.filter(({ holder }) => holder !== ROLE);
  return [{ operation: "remove", entry: ROLE_ENTRY }, {
    operation: "create",
    entry: ROLE_ENTRY,
  }];
}

function toggleMember({ members }: Rules, subject: string): AccessChange {
  return {
    operation: toggle(members, subject),
    entry: { kind: "membership", subject, role: ROLE },
  };
}

function toggleGrantsOnly(rules: Rules): AccessChange {
  rules.isGrantsOnly = !rules.isGrantsOnly;
  return {
    operation: rules.isGrantsOnly ? "put" : "remove",
    entry: { kind: "setting", name: "grants-only" },
  };
}

function toggleGroupReader(
  { groupReaders }: Rules,
  subject: string,
): AccessChange {
  return {
    operation: toggle(groupReaders, subject),
    entry: {
      kind: "grant",
      principal: { kind: "user", name: subject },
      resource: { kind: "group", name: UNUSED_GROUP },
      action: "consume",
    },
  };
}

function toggleRule({ grants }: Rules, rule: Rule): AccessChange {
  const { holder, pattern, action, effect } = rule;
  return {
    operation: toggle(grants, rule),
    entry: {
      kind: "grant",
      principal: { kind: holder === ROLE ? "role" : "user", name: holder },
      resource: {
        kind: "log",
        name: pattern.replace("*", ""),
        isPrefix: pattern.endsWith("*"),
      },
      action,
      effect,
    },
  };
}

/** Adds a missing item or removes a present one, and returns the matching operation. */
function toggle<T>(items: T[], item: T): "put" | "remove" {
  const index = items.findIndex((it) =>
    JSON.stringify(it) === JSON.stringify(item)
  );
  if (index < 0) items.push(item);
  else items.splice(index, 1);
  return index < 0 ? "put" : "remove";
}
