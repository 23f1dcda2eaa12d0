/**
 * The policy of a simulated cluster, and the check of its decisions. The subject
 * "guest" has one permission or none, which an operator changes. Each agent
 * evaluates the policy with the production authorizer, and reloads it after a
 * delay of its own.
 */
import { MODEL_TEMPLATE } from "../../../certs/acl_templates.ts";
import type { Security } from "../../../net/agent/security_part.ts";
import { Authorizer } from "../../../net/auth/authorizer.ts";
import { AclGuard } from "../../../net/service/access/guard.ts";
import { fail } from "../world/fail.ts";
import type { Machine } from "../world/host.ts";

/** The permissions that the guest can be given. "team" is a role with `TEAM_RULES`. */
export const GRANTS = ["none", "produce", "consume", "admin", "team"] as const;
/** A permission of the guest. */
export type Grant = typeof GRANTS[number];

/** The time within which the manual promises that an agent applies a change. */
const RELOAD_MAX_MS = 4_000;
const NO_TLS = { cert: "", key: "", ca: "" };

/** The name of a cursor and a group that "root" creates and shares with the role "team". */
export const SHARED_NAME = "team-shared";
/** The name of a queue, and of a topic's partitions, that are reserved for another subject. */
export const RESERVED_NAME = "reserved";

/** A subject that has permissions in the file, and whose replicated access changes. */
export const FILE_SUBJECT = "bob";

const COMMON_RULES = [
  `p, ${FILE_SUBJECT}, default, produce`,
  `p, ${FILE_SUBJECT}, default, consume`,
  "p, root, *, *",
  "p, kafka, *, *",
  "p, throttled, *, *",
  `p, other, queue:${RESERVED_NAME}, create`,
  `p, other, ${RESERVED_NAME}/*, create`,
];
const TEAM_RULES = [
  "p, team, *, consume",
  "p, team, cursor:team-*, consume",
  "p, team, group:team-*, consume",
  `p, team, ${RESERVED_NAME}, create`,
];

const AUTHORIZERS = new Map<Grant, Authorizer>();
for (const grant of GRANTS) {
  const rules = [...COMMON_RULES, ...TEAM_RULES];
  if (grant === "team") rules.push("g, guest, team");
  else if (grant !== "none") rules.push(`p, guest, *, ${grant}`);
  const policy = rules.join("\n");
  AUTHORIZERS.set(
    grant,
    await Authorizer.create({ model: MODEL_TEMPLATE, policy }),
  );
}

/** An agent, and the version of the policy that it has loaded. */
interface Holder {
  readonly machine: Machine;
  version: number;
}

/** The versions of the policy file, and the agents that have loaded them. */
export class SimPolicy {
  readonly #versions: Grant[] = ["none"];
  /** The running agents, by machine name. */
  readonly #holders = new Map<string, Holder>();

  /** Replaces the guest's permission in the files of all agents. */
  grant(grant: Grant): void {
    this.#versions.push(grant);
    for (const holder of this.#holders.values()) {
      const { machine } = holder;
      machine.after(machine.random.below(RELOAD_MAX_MS), () => {
        holder.version = this.#versions.length - 1;
      });
    }
  }

  /** Returns the access control of an agent that starts on `machine`. */
  attach(machine: Machine): Security {
    const holder = { machine, version: this.#versions.length - 1 };
    this.#holders.set(machine.name, holder);
    const current = () => AUTHORIZERS.get(this.#versions[holder.version])!;
    return {
      name: "security",
      guard: new AclGuard({
        get generation() {
          return holder.version + 1;
        },
        get resources() {
          return current().resources;
        },
        authorize: (request) => current().authorize(request),
        hasAnyPermission: (subject) => current().hasAnyPermission(subject),
      }),
      ...{ tls: NO_TLS, peerTls: undefined, tokens: undefined },
      ...{ chainExpiries: new Map(), expiryMs: undefined, digests: {} },
      ...{ leafExpiryMs: undefined, certificateProblem: undefined },
      peerRootFingerprint: undefined,
      onRotation: () => {},
      onReload: () => {},
      start: () => Promise.resolve(),
      stop: () => Promise.resolve(),
    };
  }

  /** Records that the agent on a machine has exited. */
  detach(name: string): void {
    this.#holders.delete(name);
  }

  /**
   * Begins a request of the guest that needs one of the permissions `needed`. The result
   * checks its decision against the versions that any agent held meanwhile.
   */
  begin(
    operation: string,
    needed: readonly Grant[],
  ): (isAllowed: boolean) => void {
    const held = [...this.#holders.values()].map(({ version }) => version);
    const oldest = Math.min(this.#versions.length - 1, ...held);
    return (isAllowed) => {
      const grants = this.#versions.slice(oldest);
      if (grants.some((grant) => needed.includes(grant) === isAllowed)) return;
      const decision = isAllowed ? "allowed" : "denied";
      fail(`Policy: ${operation} was ${decision} to a guest with ${grants}`);
    };
  }
}
