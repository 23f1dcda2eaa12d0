/**
 * Decides which controls and pages a user may use. A read-only console hides every control
 * that changes something. A shared console disables those for which the user lacks a
 * grant, and names the grant. This only guides the user: the cluster checks every call.
 */
import type { ComponentChild, ComponentChildren } from "preact";
import { useEffect, useId, useState } from "preact/hooks";
import {
  formatGrant,
  formatPermission,
  type Permission,
} from "../../../core/cluster/access/notation.ts";
import { ANONYMOUS, type Grant } from "../../../core/cluster/access/types.ts";
import { call } from "./api.ts";
import { type Decision, DecisionCache } from "./decision_cache.ts";
import type { Need } from "./needs.ts";
import { getSubject } from "./session.ts";
import { html, isReadOnly, Loading, renderInlineCode } from "./view.ts";

const REFRESH_INTERVAL_MS = 3_000;

/** Whether the user has a set of permissions. */
export interface Verdict {
  readonly kind: "allowed" | "denied" | "pending";
  /** The missing grant, such as "Needs `consume:orders`". It is empty if none is missing. */
  readonly note: string;
}

/** The cache of the current user. */
let current: { subject: string; cache: DecisionCache } | undefined;

/** Returns whether the user has all permissions, and renders again when that changes. */
export function useVerdict(needs: readonly Need[]): Verdict {
  const cache = getCache();
  const [, setChangeCount] = useState(0);
  const questions = needs.map(({ question }) => question);
  useEffect(() => {
    if (cache === undefined) return;
    const update = () => setChangeCount((count) => count + 1);
    const stops = questions.map((question) => cache.watch(question, update));
    // A decision may have arrived between the render and this effect.
    update();
    return () => stops.forEach((stop) => stop());
  }, [cache, questions.map(formatPermission).join(" ")]);
  if (cache === undefined) return { kind: "allowed", note: "" };
  return toVerdict(needs, (question) => cache.get(question));
}

/** Combines the decisions on several needs. */
export function toVerdict(
  needs: readonly Need[],
  getDecision: (question: Permission) => Decision | undefined,
): Verdict {
  const missing = new Set<string>();
  for (const { question, grant } of needs) {
    const decision = getDecision(question);
    if (decision === undefined) return { kind: "pending", note: "" };
    if (decision.denial !== undefined) {
      const note = `Denied by the rule \`${decision.denial}\``;
      return { kind: "denied", note };
    }
    if (!decision.isAllowed) missing.add(`\`${formatPermission(grant)}\``);
  }
  return missing.size === 0
    ? { kind: "allowed", note: "" }
    : { kind: "denied", note: `Needs ${[...missing].join(" and ")}` };
}

interface Props {
  readonly needs: readonly Need[];
  readonly children?: ComponentChildren;
}

interface ControlsProps extends Props {
  /** Whether the note is omitted, because other controls of the page already have it. */
  readonly isQuiet?: boolean;
}

/** Renders controls that change something. If they are denied, a note follows them. */
export function Controls({ needs, isQuiet, children }: ControlsProps) {
  const { kind, note } = useVerdict(needs);
  const id = useId();
  if (isReadOnly()) return null;
  if (getUser() === undefined) return children;
  return html`
    <fieldset class="controls" disabled=${kind !== "allowed"}
      aria-describedby=${kind === "denied" ? id : undefined}>
      ${children}
      ${kind === "denied" && html`
        <small id=${id} hidden=${isQuiet}>${renderInlineCode(note)}</small>
      `}
    </fieldset>
  `;
}

/** Renders a button that changes something. Its other properties are those of `button`. */
export function ActionButton({ needs, children, ...attributes }: Props) {
  const button = html`<button ...${attributes}>${children}</button>`;
  return html`<${Controls} needs=${needs}>${button}</${Controls}>`;
}

interface ReadableProps extends Props {
  /** The plural noun for the content, such as "records". */
  readonly noun: string;
}

/** Renders its children only while the user may read their data, and a notice otherwise. */
export function Readable({ needs, noun, children }: ReadableProps) {
  const { kind, note } = useVerdict(needs);
  if (kind === "allowed") return children;
  return kind === "pending"
    ? html`<${Loading} />`
    : renderDenial(`You cannot see ${noun}.`, note);
}

/** Renders a notice of what the user cannot do, with the note of a verdict. */
export function renderDenial(summary: string, note: string): ComponentChild {
  const text = renderInlineCode(`${note}.`);
  return html`<p class="notice info" role="status">${summary} ${text}</p>`;
}

/** Returns the user of a shared console, or undefined if the console is personal. */
export function getUser(): string | undefined {
  const isAnonymous = "anonymous" in document.documentElement.dataset;
  return isAnonymous ? ANONYMOUS : getSubject();
}

/** Returns the cache of the current user, or undefined if the console is personal. */
function getCache(): DecisionCache | undefined {
  const subject = getUser();
  if (subject === undefined) return undefined;
  if (current?.subject !== subject) {
    current = { subject, cache: new DecisionCache(explain) };
    scheduleRefresh(current.cache);
  }
  return current.cache;
}

function scheduleRefresh(cache: DecisionCache): void {
  setTimeout(async () => {
    if (!document.hidden) await cache.refresh();
    if (cache === current?.cache) scheduleRefresh(cache);
  }, REFRESH_INTERVAL_MS);
}

/** Asks the cluster whether the user has a permission. */
export async function explain(permission: Permission): Promise<Decision> {
  const { isAllowed, grant } = await call<
    { isAllowed: boolean; grant?: Grant }
  >("proglog.v1.Access/Explain", permission);
  const denial = grant?.effect === "deny" ? formatGrant(grant) : undefined;
  return { isAllowed, denial };
}
