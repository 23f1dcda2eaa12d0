/** Explains a decision, with the code that makes it for a request. */
import { type Action, getUseAction } from "../../../core/actions.ts";
import { formatGrant } from "../../../core/cluster/access/notation.ts";
import {
  ANONYMOUS,
  type Grant,
  type GrantQuery,
} from "../../../core/cluster/access/types.ts";
import { toGroupResource } from "../kafka/consumer_groups/group_store.ts";
import { resolveNewQueue, resolveResources } from "../cursors/cursor_access.ts";
import { ANY_LOG } from "../access/guard.ts";
import {
  type Access,
  decideAccess,
  type Resource,
} from "../access/ownership.ts";
import type { RaftGroup } from "../raft_group.ts";
import {
  type AccessRules,
  decideBy,
  type Decision,
  NO_RULE,
} from "../access/rules/access_rules.ts";

/** A question about the access of a subject. */
export interface Question {
  readonly subject: string;
  readonly resource: GrantQuery;
  readonly action: Grant["action"];
}

/** A decision and the rule that made it. */
export interface Explanation {
  readonly isAllowed: boolean;
  readonly source: Decision["source"];
  readonly grant?: Grant | undefined;
  /** The number of the line of policy.csv that allows the action. */
  readonly line?: number | undefined;
  readonly reason: string;
}

/** Reports whether a subject may perform an action. */
export function permits(raftGroup: RaftGroup, question: Question): boolean {
  const { rules } = raftGroup.guard;
  return rules === undefined || decide(raftGroup, rules, question).isAllowed;
}

/** Returns whether a subject may perform an action, and why. The rules default to the current ones. */
export function explain(
  raftGroup: RaftGroup,
  question: Question,
  rules = raftGroup.guard.rules,
): Explanation {
  const { nodeName } = raftGroup.guard;
  if (rules === undefined) {
    const reason = "the agent runs without access control";
    return { isAllowed: true, source: "none", reason };
  }
  const { subject } = question;
  const decision = decide(raftGroup, rules, question);
  const file = nodeName ? `policy.csv on node ${nodeName}` : "policy.csv";
  if (decision.source === "grant") {
    return { ...decision, reason: `the rule "${formatGrant(decision.grant)}"` };
  }
  if (decision.source === "file") {
    const line = rules.policy.resources.source
      .findLine(subject, decision.object, decision.action);
    const reason = line === undefined
      ? `model.conf and ${file}`
      : `line ${line.number} of ${file}: "${line.text}"`;
    return { isAllowed: true, source: "file", line: line?.number, reason };
  }
  if (decision.source === "ownership") {
    const reasons = {
      creator: `${subject} created it`,
      visible: "seeing it needs no grant",
      new: "it does not exist, and its name is not reserved",
    };
    return {
      isAllowed: true,
      source: "ownership",
      reason: reasons[decision.basis],
    };
  }
  const reasons = {
    user: `the user is ${rules.view.findUser(subject)?.state}`,
    none: rules.getSubject(subject).usesFile
      ? `neither a grant nor ${file} allows it`
      : subject === ANONYMOUS
      ? `no grant to ${ANONYMOUS} allows it, and neither policy.csv nor grants to everyone apply`
      : "no grant allows it, and policy.csv does not apply to a recreated user",
  };
  return { ...decision, reason: reasons[decision.source] };
}

/** Decides a question with the given rules. */
export function decide(
  raftGroup: RaftGroup,
  rules: AccessRules,
  question: Question,
): Decision {
  const { subject, resource, action } = question;
  const { kind, name, log } = resource;
  if (action === "all") {
    const actions = kind === "log"
      ? ["admin", "create", "produce", "consume"] as const
      : ["admin", "create"] as const;
    return requireAll(
      actions.map((action) =>
        decide(raftGroup, rules, { ...question, action })
      ),
    );
  }
  if (kind === "log" || kind === "cluster") {
    return rules.decide(subject, kind === "log" ? name : ANY_LOG, action);
  }
  const decisions = findResources(raftGroup, { kind, name, log }).map(
    (found) => {
      const denial = rules.findDenial(subject, found, action);
      if (denial !== undefined) return decideBy(denial);
      const createdBy = action === "create" ? undefined : found.createdBy;
      const access = toAccess(kind, action);
      return decideAccess(rules, subject, { ...found, createdBy }, access);
    },
  );
  if (log !== undefined) decisions.push(rules.decide(subject, log, "consume"));
  else if (!rules.hasAnyPermission(subject)) decisions.push(NO_RULE);
  return requireAll(decisions);
}

/** Returns the first denial, or else the first decision. */
function requireAll(decisions: readonly Decision[]): Decision {
  return decisions.find(({ isAllowed }) => !isAllowed) ?? decisions[0]!;
}

function toAccess(kind: string, action: Action): Access {
  if (action === "create" || action === getUseAction(kind)) return "use";
  const isConfigs = action === "describe-configs" || action === "alter-configs";
  if (kind === "group" && isConfigs) return action;
  return action === "describe" || action === "delete" ? action : "manage";
}

/** Returns the resources whose rules apply to a name. */
export function findResources(
  raftGroup: RaftGroup,
  resource: Omit<Resource, "createdBy">,
): Resource[] {
  const { kind, name, log = "" } = resource;
  const { logs, transactions, queues } = raftGroup.replica;
  if (kind === "group") return [toGroupResource(raftGroup, name)];
  if (kind === "transaction") {
    return [{ kind, name, createdBy: transactions.get(name)?.owner }];
  }
  const logId = logs.findId(log);
  if (logId === undefined) return [{ ...resource, createdBy: undefined }];
  const cursor = { logId, name };
  const found = kind === "queue" && queues.get(cursor) === undefined
    ? resolveNewQueue(raftGroup, cursor)
    : resolveResources(raftGroup, cursor);
  // The last resource is the most specific, so its rule is the reason.
  return found.reverse();
}
