/** Prints the output of a copy from Kafka. Lists are cut short, except with --json. */
import { formatSize } from "../../../../core/text/units.ts";
import { createOutageReporter } from "../../../shared/outages.ts";
import * as output from "../../../terminal/output.ts";
import { StatusLine } from "../../../terminal/status_line.ts";
import { formatNames } from "../../../text/names.ts";
import { formatTable } from "../../../text/table.ts";
import type { ClusterCopy } from "./cluster_copy.ts";
import type { CopiedGroup } from "./groups.ts";
import type { planCopy } from "./plan.ts";
import type { Problem } from "./types.ts";
import { formatVerdict, toVerdictJson } from "./verify.ts";

/** The facts that every report has. */
export interface Findings {
  readonly groups: readonly CopiedGroup[];
  readonly accessChanges: readonly string[];
  readonly problems: readonly Problem[];
}

const ITEMS_MAX = 10;
const { ok, needsAttention, failed } = output.EXIT;
const EXIT_CODES = {
  can_switch: ok,
  caught_up: needsAttention,
  blocked: failed,
};

/** The output of one run. */
export class Reporter {
  readonly status = new StatusLine();
  readonly onOutage = createOutageReporter();
  /** The last announcement about each subject. */
  readonly #announced = new Map<string, unknown>();

  constructor(readonly copy: ClusterCopy, readonly isJson: boolean) {}

  /** Decides whether the producers can switch. */
  judge({ problems }: Findings) {
    const pending = this.copy.partitions.filter(({ state, verdict, ends }) =>
      state === "unchecked" || verdict?.nextOffset !== ends.endOffset
    );
    const pendingTopics = [...new Set(pending.map(({ topic }) => topic))];
    const names = formatNames(pendingTopics, pendingTopics.length);
    const [event, text] = problems.some(({ isBlocking }) => isBlocking)
      ? [
        "blocked",
        "Producers cannot switch until the problems are solved",
      ] as const
      : pending.length > 0
      ? [
        "caught_up",
        `Producers cannot switch until the source is quiet and verified: stop those of ${names}`,
      ] as const
      : [
        "can_switch",
        "Producers can switch: the target has all records of the source",
      ] as const;
    return { event, text, pendingTopics };
  }

  showProgress(): void {
    let left = 0;
    for (const p of this.copy.partitions) {
      left += Math.max(0, (p.goalOffset ?? 0) - p.nextOffset);
    }
    const size = formatSize(this.copy.copiedBytes);
    if (left > 0) this.status.show(`copied ${size}; ${left} offsets are left`);
  }

  /** Prints what has changed since the last refresh. */
  announce(findings: Findings): void {
    const isNew = (subject: string, value: unknown): boolean => {
      const previous = this.#announced.get(subject);
      this.#announced.set(subject, value);
      return previous !== value;
    };
    const problems = findings.problems.filter(({ name, message }) =>
      isNew(`${name} ${message.replace(/\d+/g, "")}`, true)
    );
    // A busy group alternates between "behind" and "current".
    const groups = findings.groups.filter(({ name, state, hasMembers }) =>
      state !== "behind" && isNew(`group ${name}`, `${state} ${hasMembers}`)
    );
    const accessChanges = findings.accessChanges.filter((it) =>
      isNew(it, true)
    );
    const isQuiet = !isNew(
      "ends",
      this.copy.topics.map((t) => t.sourceTotal).join(),
    );
    const { event, text, pendingTopics } = this.judge(findings);
    const isDue = this.copy.isSettled && (isQuiet || event !== "can_switch") &&
      isNew("event", event);
    if (!isDue && [...problems, ...groups, ...accessChanges].length === 0) {
      return;
    }
    const facts = { event: isDue ? event : "update", pendingTopics };
    const last = event === "caught_up" ? `Caught up. ${text}` : text;
    this.#print(
      { ...facts, groups, accessChanges, problems },
      [],
      isDue ? [last] : [],
    );
  }

  /** Prints the largest topics and the space that all need. Returns the exit code. */
  printPlan(plan: Awaited<ReturnType<typeof planCopy>>, findings: Findings) {
    const size = (n: number | null) => n === null ? "unknown" : formatSize(n);
    const rows = plan.topics.toSorted((a, b) => b.sizeBytes! - a.sizeBytes!)
      .map((
        t,
      ) => [t.name, `${t.partitions}`, `${t.offsets}`, size(t.sizeBytes)]);
    const headings = ["TOPIC", "PARTITIONS", "OFFSETS", "SIZE"];
    const table = formatTable([headings, ...rows], { rightAligned: [1, 2, 3] });
    const problems = [...plan.problems, ...findings.problems];
    this.#print({ event: "plan", ...plan, ...findings, problems }, [
      ...shorten(table, ITEMS_MAX + 1),
      `Space on each node: ${size(plan.neededBytes)} needed, ${
        size(plan.freeBytes)
      } free`,
    ], ["Nothing was changed"]);
    return problems.some(({ isBlocking }) => isBlocking) ? failed : ok;
  }

  /** Prints the last report, and returns the exit code. */
  printVerdict(findings: Findings): number {
    const { event, text, pendingTopics } = this.judge(findings);
    const rows = this.copy.partitions.flatMap(({ verdict }) => verdict ?? []);
    const canSwitch = event === "can_switch";
    const facts = { canSwitch, pendingTopics, partitions: toVerdictJson(rows) };
    this.#print({ event: "verdict", ...facts, ...findings }, [
      formatVerdict(rows),
    ], [
      canSwitch
        ? text
        : `${text}. Then run the copy again; until then, the target's retention is paused`,
    ]);
    return EXIT_CODES[event];
  }

  #print(facts: Findings & { event: string }, head: string[], foot: string[]) {
    this.status.clear();
    if (this.isJson) return output.printJson(output.toPlainJson(facts));
    for (const line of [...head, ...formatFindings(facts), ...foot]) {
      output.printEscaped(line);
    }
  }
}

/** Formats one line for each state of a group, and for each distinct problem. */
function formatFindings({ groups, accessChanges, problems }: Findings) {
  const byState = Map.groupBy(groups, ({ state, hasMembers }) => {
    if (state === "moved") return "have moved";
    if (hasMembers) return "can move after their consumers stop on the source";
    return state === "behind" ? "wait for their records" : "can move now";
  });
  const groupLines = [...byState].map(([state, list]) =>
    `Groups that ${state}: ${shorten(list.map(({ name }) => name)).join(", ")}`
  );
  const sorted = problems.toSorted((a, b) => +b.isBlocking - +a.isBlocking);
  const lines = [...Map.groupBy(sorted, (p) => p.message)].map(
    ([text, list]) => {
      const { kind, name, isBlocking } = list[0]!;
      const names = formatNames(list.map(({ name }) => name), list.length);
      const subject = `${kind === "setting" ? "topic" : kind} ${names}`.trim();
      if (list.length === 1) text = text.replace(/\bTOPIC\b/g, name);
      return `${isBlocking ? "Problem" : "Note"}: ${subject}: ${text}`;
    },
  );
  return [...groupLines, ...shorten(accessChanges), ...shorten(lines)];
}

function shorten(items: readonly string[], countMax = ITEMS_MAX): string[] {
  const more = `and ${items.length - countMax} more, which --json lists`;
  return items.slice(0, countMax).concat(items.length > countMax ? more : []);
}
