/**
 * An operator who changes users, tokens, roles, grants and denials, and who starts and
 * ends sessions. Each change is repeated until it has been applied, so the revisions form
 * one known sequence.
 */
import { createHash } from "node:crypto";
import { isProglogError } from "../../../../../core/errors.ts";
import type {
  AccessChange,
  AccessInput,
} from "../../../../../net/access_types.ts";
import { asProglogError } from "../../../../../net/rpc/error_status.ts";
import { Access } from "../../../../../net/rpc/gen/proglog/v1/access_pb.ts";
import {
  decodeResponse,
  encode,
  methodPath,
} from "../../../../../net/rpc/protobuf.ts";
import { fail } from "../../../world/fail.ts";
import type { ClientMachine } from "../../client_machine.ts";
import {
  type AccessModel,
  authenticates,
  type Login,
  ROLE,
  type Rule,
  type Rules,
} from "../../model/access_model.ts";
import { FILE_SUBJECT } from "../../sim_policy.ts";
import { RPC_PORT } from "../../sim_sockets.ts";
import type { Workload, WorkloadContext } from "../workload.ts";

/** The subjects whose access changes. */
export const SUBJECTS = ["ann", FILE_SUBJECT];

/** A consumer group that nobody creates. */
export const UNUSED_GROUP = "unused";

const ROLE_ENTRY = { kind: "role", name: ROLE } as const;
const CALL_TIMEOUT_MS = 4_000;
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
  /** The changes, or the session of a logout, whose outcome is not known yet. */
  #pending: AccessChange[] | Login | undefined;
  /** The revision of the cluster's rules. The model also counts each logout as one. */
  #storedRevision = 0;

  constructor({ machine }: WorkloadContext, access: AccessModel) {
    this.#machine = machine;
    this.#access = access;
  }

  async step(): Promise<boolean> {
    const { world, random } = this.#machine;
    const expectRevision = this.#access.revision;
    const isRepeated = this.#pending !== undefined;
    if (!isRepeated && expectRevision > 0 && random.chance(0.3)) {
      await this.#logIn();
    }
    this.#pending ??= this.#drawRevision();
    const members = this.#listMembers();
    let confirmedIds: string[] = [];
    try {
      const { unconfirmed } = Array.isArray(this.#pending)
        ? await this.#change(this.#pending)
        : await this.#logOut(this.#pending);
      if (unconfirmed.length > 0) world.countEvent("access_unconfirmed");
      confirmedIds = [...this.#listMembers()]
        .filter(([id, name]) => members.has(id) && !unconfirmed.includes(name))
        .map(([id]) => id);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#machine.addTrace(`cannot change access: ${error.message}`);
      if (TRANSIENT_CODES.includes(error.code)) return false;
      if (error.code !== "conflict" || !isRepeated) throw error;
    }
    if (Array.isArray(this.#pending)) this.#storedRevision += 1;
    this.#pending = undefined;
    this.#access.acknowledge(confirmedIds);
    this.#machine.addTrace(
      `has access revision ${expectRevision + 1}, confirmed by ${confirmedIds}`,
    );
    world.countEvent("access_changed");
    return true;
  }

  async #change(changes: AccessChange[]) {
    const expectRevision = this.#storedRevision;
    const result = await this.#machine.client.access.change(changes, {
      expectRevision,
      // Some subjects are in the policy file, or reuse a name that owns a group.
      force: true,
    });
    if (result.revision !== expectRevision + 1) {
      fail(`Access: revision ${result.revision} follows ${expectRevision}`);
    }
    return result;
  }

  /** Exchanges a valid token for a session, which the clients then use like a token. */
  async #logIn(): Promise<void> {
    const { revisions, revision } = this.#access;
    const rules = revisions[revision];
    const valid = rules.tokens.filter((login) => authenticates(rules, login));
    if (valid.length === 0) return;
    const { subject, token: origin } = this.#machine.random.pick(valid);
    try {
      const { session } = await this.#call(Access.method.logIn, {
        login: { subject, token: origin },
        request: { secret: origin },
      });
      this.#access.tokens.push({ subject, token: session, origin });
      this.#machine.world.countEvent("access_logged_in");
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (!TRANSIENT_CODES.includes(error.code)) throw error;
    }
  }

  /** Ends a session with the token of its login, which lets the request be repeated. */
  async #logOut({ subject, token: session, origin }: Login) {
    const result = await this.#call(Access.method.logOut, {
      login: { subject, token: origin },
      request: { session },
    });
    const { revision } = await this.#machine.client.access.listPage({
      limit: 1,
    });
    if (revision > this.#storedRevision) {
      fail(`Access: a logout has raised the revision to ${revision}`);
    }
    this.#machine.world.countEvent("access_logged_out");
    return result;
  }

  /** Calls a random member. */
  async #call(method, { login, request }) {
    const { random, world } = this.#machine;
    const hosts = [...world.nodes.keys()].filter((name) =>
      !world.departed.has(name) && !world.outsiders.has(name)
    );
    const address = `${random.pick(hosts)}:${RPC_PORT}`;
    let link;
    try {
      link = await this.#machine.dial(address, login.subject, login.token);
      const response = await link.client.unary(
        methodPath(method),
        encode(method.input, request),
        { timeoutMs: CALL_TIMEOUT_MS },
      );
      return decodeResponse(method.output, response);
    } catch (error) {
      throw asProglogError(error);
    } finally {
      link?.close();
    }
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

  /** Adds the next revision to the model, and returns the changes or the logout that produce it. */
  #drawRevision(): AccessChange[] | Login {
    const { revisions, revision } = this.#access;
    const rules = structuredClone(revisions[revision]);
    const changes = revision === 0
      ? this.#setUp(rules)
      : this.#drawLogout(rules) ?? this.#drawChanges(rules);
    revisions.push(rules);
    this.#machine.addTrace(`changes access: ${JSON.stringify(changes)}`);
    return changes;
  }

  #drawLogout(rules: Rules): Login | undefined {
    const session = this.#access.tokens.findLast((login) =>
      login.origin !== undefined && authenticates(rules, login)
    );
    if (session === undefined || !this.#machine.random.chance(0.3)) return;
    rules.loggedOut.push(session.token);
    return session;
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
  return [
    { operation: "remove", entry: ROLE_ENTRY },
    { operation: "create", entry: ROLE_ENTRY },
  ];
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
