/**
 * The rules of a registered schema, which make its serializers encrypt, transform or
 * validate records. None is executed here, so a rule forbids whatever depends on it.
 */

/** An enabled rule that applies to writes, to reads or to both. */
export interface Rule {
  readonly name: string;
  /** The name of its executor, such as "ENCRYPT" or "CEL". */
  readonly type: string;
  /** Whether it only validates, and so leaves the bytes of a record as they are. */
  readonly isCondition: boolean;
  /** Whether it applies to the encoded bytes, and not to the fields. */
  readonly isOnPayload: boolean;
  readonly appliesToWrites: boolean;
}

const NAME_LENGTH_MAX = 100;

/**
 * Returns the rules in the field `ruleSet` of a response, or undefined if it is malformed.
 * It omits migration rules, which apply only if a reader converts to another version.
 */
export function parseRules(ruleSet: unknown): Rule[] | undefined {
  if (typeof (ruleSet ?? {}) !== "object") return undefined;
  const { domainRules, encodingRules, enableAt } = Object(ruleSet);
  if (enableAt === "NONE") return [];
  const rules: Rule[] = [];
  for (const isOnPayload of [false, true]) {
    const list: unknown = (isOnPayload ? encodingRules : domainRules) ?? [];
    if (!Array.isArray(list)) return undefined;
    for (const item of list) {
      const { name, type, kind, mode, disabled } = Object(item);
      if (disabled === true) continue;
      rules.push({
        name: String(name).slice(0, NAME_LENGTH_MAX),
        type: String(type).slice(0, NAME_LENGTH_MAX),
        isCondition: kind === "CONDITION",
        isOnPayload,
        appliesToWrites: mode !== "READ",
      });
    }
  }
  return rules;
}

/** Returns the reason why the rules forbid an action, or undefined if they allow it. */
export function findRuleConflict(
  rules: readonly Rule[],
  action: "write" | "lookup" | "read",
): string | undefined {
  const rule = rules.find(({ isCondition, isOnPayload, appliesToWrites }) => {
    if (action === "write") return appliesToWrites;
    if (action === "lookup") return appliesToWrites && !isCondition;
    return isOnPayload && !isCondition;
  });
  if (rule === undefined) return undefined;
  return `it has the rule ${JSON.stringify(rule.name)} of type ${
    JSON.stringify(rule.type)
  }, which proglog cannot execute`;
}
