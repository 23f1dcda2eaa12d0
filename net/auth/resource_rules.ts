/**
 * Parses and evaluates the policy rules for consumer groups, transactional IDs, cursors
 * and queues. They bypass the Casbin model, in which the log pattern "*" would match
 * them and give every reader of all logs the cursors of all other subjects.
 */
import {
  ACTIONS,
  getUseAction,
  type PolicyAction,
  type PolicySource,
  type ResourceName,
  type ResourcePolicy,
} from "../../core/actions.ts";
import {
  KAFKA_KINDS,
  parseResourcePattern,
  type PolicyRule,
  type ResourcePattern,
} from "../../core/cluster/access/policy_rules.ts";
import { normalizeName } from "../../core/names.ts";

/** The rest of the policy, on which the rules for resources depend. */
export interface LogPolicy {
  readonly source: PolicySource;
  /** Returns the names under which rules apply to a subject, including its roles. */
  listPrincipals(subject: string): Iterable<string>;
  allows(request: PolicyRule & { readonly action: PolicyAction }): boolean;
}

type ResourceRule = PolicyRule & ResourcePattern;

/** Matches a pattern that can select partitions but not their topic. */
export const PARTITION_OBJECT: RegExp = /^(.+)\/(?:\d+\*?|\*)$/;

/** Returns the reason why a rule that looks like a resource rule has no effect, if any. */
export function explainIneffectiveRule(
  { object, action }: PolicyRule,
): string | undefined {
  const pattern = parseResourcePattern(object);
  if (pattern === undefined) {
    return /^[\w-]+:/.test(object)
      ? 'a topic name cannot contain ":", and the known prefixes are group:, transaction:, cursor: and queue:'
      : undefined;
  }
  const { kind, log, name } = pattern;
  const useAction = getUseAction(kind);
  if (["produce", "consume"].includes(action) && action !== useAction) {
    return `the actions on a ${kind} are ${useAction}, admin and create`;
  }
  if (KAFKA_KINDS.includes(kind)) {
    return name === "" ? `expected ${kind}:NAME` : undefined;
  }
  return [log, name].every((part) => /^(?:[\w./-]+\*?|\*)$/.test(part))
    ? undefined
    : `expected ${kind}:NAME or ${kind}:TOPIC:NAME`;
}

/** The rules of one policy that grant and reserve resources. */
export class ResourceRules implements ResourcePolicy {
  readonly #logPolicy: LogPolicy;
  readonly #rulesBySubject: ReadonlyMap<string, ResourceRule[]>;
  readonly #reservations: readonly ResourceRule[];
  /** The rules that permit creating logs with the names of partitions, by topic. */
  readonly #partitionRules: ReadonlyMap<string | undefined, PolicyRule[]>;
  /** The cached results of `#excludesTopic`. */
  readonly #topicExclusions = new Map<PolicyRule, boolean>();

  constructor(rules: readonly PolicyRule[], logPolicy: LogPolicy) {
    const parsed = rules.flatMap((rule) => {
      const pattern = parseResourcePattern(rule.object);
      return pattern === undefined ? [] : { ...rule, ...pattern };
    });
    this.#logPolicy = logPolicy;
    this.#rulesBySubject = Map.groupBy(parsed, ({ subject }) => subject);
    // "*" does not reserve, so that a broad grant cannot lock other subjects out.
    this.#reservations = parsed.filter(({ action }) => action === "create");
    this.#partitionRules = Map.groupBy(
      rules.filter((rule) => hasAction(rule, "create")),
      ({ object }) => PARTITION_OBJECT.exec(object)?.[1],
    );
  }

  get source(): PolicySource {
    return this.#logPolicy.source;
  }

  grants(
    subject: string,
    resource: ResourceName,
    action: PolicyAction,
  ): boolean {
    return this.#hasRule(
      subject,
      (rule) => hasAction(rule, action) && matchesResource(rule, resource),
    );
  }

  /** Reports whether any rule grants a subject a consumer group or a transactional ID. */
  grantsAnyKafkaResource(subject: string): boolean {
    return this.#hasRule(subject, ({ kind }) => KAFKA_KINDS.includes(kind));
  }

  isReserved(resource: ResourceName): boolean {
    const { kind, name, topic = "" } = resource;
    if (kind !== "partition") {
      return this.#reservations.some((rule) => matchesResource(rule, resource));
    }
    return (this.#partitionRules.get(topic) ?? []).some((rule) =>
      matchesName(rule.object, name) && this.#excludesTopic(rule, topic)
    );
  }

  #hasRule(
    subject: string,
    predicate: (rule: ResourceRule) => boolean,
  ): boolean {
    if (this.#rulesBySubject.size === 0) return false;
    for (const principal of this.#logPolicy.listPrincipals(subject)) {
      if (this.#rulesBySubject.get(principal)?.some(predicate)) return true;
    }
    return false;
  }

  /** Reports whether the subject of a rule has no permission on a topic. */
  #excludesTopic(rule: PolicyRule, topic: string): boolean {
    const isExcluded = this.#topicExclusions.get(rule) ??
      !ACTIONS.some((action) =>
        this.#logPolicy.allows({ subject: rule.subject, object: topic, action })
      );
    this.#topicExclusions.set(rule, isExcluded);
    return isExcluded;
  }
}

/** Reports whether a rule selects an action on a log or resource under the default model. */
export function matchesRule(
  rule: PolicyRule,
  object: string | ResourceName,
  action: PolicyAction,
): boolean {
  if (!hasAction(rule, action)) return false;
  const pattern = parseResourcePattern(rule.object);
  return typeof object === "string"
    ? pattern === undefined && matchesName(rule.object, object)
    : pattern !== undefined && matchesResource(pattern, object);
}

function hasAction(rule: PolicyRule, action: PolicyAction): boolean {
  return rule.action === action || rule.action === "*";
}

function matchesResource(
  pattern: ResourcePattern,
  { kind, name, log = "", topic = log }: ResourceName,
): boolean {
  return pattern.kind === kind &&
    matchesName(pattern.name, normalizeName(name)) &&
    (matchesName(pattern.log, log) || matchesName(pattern.log, topic));
}

function matchesName(pattern: string, name: string): boolean {
  return pattern.endsWith("*")
    ? name.startsWith(pattern.slice(0, -1))
    : name === pattern;
}
