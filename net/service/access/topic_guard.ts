/**
 * Enforces the rules for logs, topics and the cluster. Those of a topic cover its partitions.
 *
 * A node may not have applied the creation of a partition yet, so the guard treats
 * an unknown log that is named like a partition as one. That decision is
 * provisional, because the log may turn out to be unrelated to the topic. An
 * operation that waits before it finds its log must therefore authorize again,
 * as `findLog` and `runOnLeader` do.
 */
import type { AccessPolicy, Action } from "../../../core/actions.ts";
import { ProglogError } from "../../../core/errors.ts";
import { ANY_LOG, type Guard, requireSubject } from "./guard.ts";
import type { GroupReplica } from "../replica.ts";
import { AccessRules } from "./rules/access_rules.ts";
import { listPolicyActions, toGrantAction } from "./rules/action_rules.ts";
import { denialError, missingGrantError } from "./rules/denial_errors.ts";
import type { Caller } from "../types.ts";

export { hasPartitionName } from "./rules/log_relations.ts";

/**
 * A `Guard` over a node's policy and the replicated grants. A caller without a
 * verified credential has no permissions.
 */
export class TopicGuard implements Guard {
  readonly rules: AccessRules;
  readonly nodeName: string | undefined;
  readonly #credentials: Pick<Guard, "generation"> | undefined;

  constructor(
    policy: AccessPolicy,
    replica: Pick<GroupReplica, "logs" | "topics" | "access">,
    { nodeName, authenticator }: {
      readonly nodeName?: string | undefined;
      readonly authenticator?: Pick<Guard, "generation"> | undefined;
    } = {},
  ) {
    this.#credentials = authenticator;
    this.rules = new AccessRules(policy, replica);
    this.nodeName = nodeName;
  }

  get generation(): number {
    return this.rules.policy.generation + this.rules.view.generation +
      (this.#credentials?.generation ?? 0);
  }

  authorizeSubject(caller: Caller): void {
    const subject = requireSubject(caller);
    if (this.rules.hasAnyPermission(subject)) return;
    throw new ProglogError(
      "permission_denied",
      `${subject} has no permission in the policy`,
    );
  }

  authorize(caller: Caller, object: string, action: Action): void {
    const subject = requireSubject(caller);
    const decision = this.rules.decide(subject, object, action);
    if (decision.isAllowed) return;
    const summary = this.#summarize(subject, object, action);
    if (decision.source === "grant") throw denialError(summary, decision.grant);
    throw missingGrantError(this, summary, {
      subject,
      action: toGrantAction(action),
      resource: object === ANY_LOG
        ? { kind: "cluster", name: "", isPrefix: true }
        : { kind: "log", name: object, isPrefix: false },
    });
  }

  /** Describes a denied request, in the terms of the file if there are no other rules. */
  #summarize(subject: string, object: string, wanted: Action): string {
    const { policy, view } = this.rules;
    const isCluster = object === ANY_LOG;
    if (view.revision === 0) {
      const action = listPolicyActions(
        isCluster ? "cluster" : "log",
        wanted,
      )[0]!;
      const decision = policy.authorize({ subject, object, action });
      if (!decision.ok) return decision.message;
    }
    const verb = wanted === "produce" || wanted === "consume"
      ? `${wanted} to`
      : toGrantAction(wanted);
    return `${subject} not permitted to ${verb} ${
      isCluster ? "the cluster" : object
    }`;
  }
}
