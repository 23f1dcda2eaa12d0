/** Prints the output of a copy from Kafka. Lists are cut short, except with --json. */
import { formatSize } from "../../../../core/text/units.ts";
import { describeKafkaPartition } from "../../../../core/text/vocabulary.ts";
import {
  EXIT,
  printEscaped,
  printJson,
  toPlainJson,
} from "../../../terminal/output.ts";
import { StatusLine } from "../../../terminal/status_line.ts";
import { formatNames } from "../../../text/names.ts";
import { formatTable } from "../../../text/table.ts";
import type { ClusterCopy, Findings } from "./cluster_copy.ts";
import { AWAITS_TOPICS, IN_TRANSACTION } from "./group_messages.ts";
import type { CopiedGroup } from "./groups.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import type { Plan } from "./plan.ts";
import { addTargetFlags } from "../../../shared/target_flags.ts";
import { splitSteps } from "./steps.ts";
import { RESTORE_REPLICAS } from "./topic_messages.ts";
import { getTombstoneMs } from "./topic_settings.ts";
import type { Problem } from "./types.ts";
import { formatVerdict, toVerdictJson } from "./verify.ts";

const ITEMS_MAX = 10;
const MAY_EXPAND =
  "A compacted topic can need many times its size, because a compressed batch that compaction has thinned is stored uncompressed until it is packed";
const LAGGING =
  "The copy has fallen behind the source. Producers cannot switch until it has caught up";
const BLOCKED = "Producers cannot switch until the problems are solved";
const WRITERS_WAIT =
  "An application that also writes records must wait until producers can switch";
const READERS_WAIT =
  "A group that moves gets new records only while a copy runs";
const USE_FOLLOW =
  ". Use `--follow`, so that the source does not delete or compact them first";
const MAY_BE_COMPACTED =
  ". In compacted topics, it may have removed superseded records since they were verified";
const CORRECT = "The copy is correct so far";

/** The decision whether the producers can switch, and the topics that they wait for. */
export interface Conclusion {
  readonly event: "can_switch" | "caught_up" | "blocked";
  readonly text: string;
  readonly pendingTopics: string[];
}

/** The fields of an event of the JSON output. */
type Facts = Partial<Findings> & Readonly<Record<string, unknown>>;

/** Decides whether the producers can switch. */
export function judge(
  copy: ClusterCopy,
  { problems } = copy.listFindings(),
): Conclusion {
  const pending = copy.partitions.filter(({ state, verdict, ends }) =>
    state === "unchecked" || verdict?.nextOffset !== ends.endOffset
  ).map(({ topic }) => topic);
  const written = [...new Set([...copy.busyTopics, ...pending])];
  const { waitingTopics, outages } = copy.groups;
  const unreplicated = copy.topics.filter(({ isUnreplicated }) =>
    isUnreplicated
  )
    .map(({ name }) => name);
  const pendingTopics = [
    ...new Set([...written, ...unreplicated, ...waitingTopics]),
  ];
  if (problems.some(({ isBlocking }) => isBlocking)) {
    return { event: "blocked", text: BLOCKED, pendingTopics };
  }
  const unfinished = copy.topics.filter(({ error, partitions }) =>
    error !== undefined ||
    partitions.some(({ nextOffset, goalOffset }) =>
      nextOffset < (goalOffset ?? 0)
    )
  ).map(({ name }) => name);
  if (written.length > 0 && unfinished.length > 0) {
    const text = `${CORRECT}, but has not finished ${
      formatTopics(unfinished)
    }. Producers cannot switch yet`;
    return { event: "caught_up", text, pendingTopics };
  }
  if (written.length > 0) {
    const active = [...new Set([...copy.activeTopics, ...pending])];
    const condition = active.length === 0
      ? "a run has watched the source for long enough to see that they have stopped"
      : `they stop and end their transactions in ${
        formatWritten(copy, active)
      }`;
    const text = `${CORRECT}. Producers cannot switch until ${condition}`;
    return { event: "caught_up", text, pendingTopics };
  }
  if (unreplicated.length > 0) {
    const text =
      `${CORRECT}. Producers cannot switch until the source has replicated its newest records in ${
        formatTopics(unreplicated)
      }. ${RESTORE_REPLICAS}`;
    return { event: "caught_up", text, pendingTopics };
  }
  if (waitingTopics.size > 0 || outages.length > 0) {
    const text =
      `${CORRECT}. Producers cannot switch until all groups have their offsets and state`;
    return { event: "caught_up", text, pendingTopics };
  }
  const names = copy.topics.map(({ name }) => name);
  const scope = copy.isWhole ? "the source" : formatTopics(names);
  // A long run reads each offset once, and the target may compact it afterward.
  const mayBeCompacted = copy.options.follow &&
    copy.topics.some(({ targetConfigs: configs }) =>
      getTombstoneMs({ configs }) < Infinity
    );
  const exception = describeDeleted(copy) +
    (mayBeCompacted ? MAY_BE_COMPACTED : "");
  const text =
    `Producers can switch: the target has all records of ${scope}${exception}`;
  return { event: "can_switch", text, pendingTopics };
}

/** Returns the end of a verdict that names the source's records which the target has deleted. */
function describeDeleted({ partitions }: ClusterCopy): string {
  const ranges = partitions.flatMap((partition) => {
    const { fromOffset, endOffset } = partition.deleted;
    const { compactedCount = 0 } = partition.verdict ?? {};
    const parts = [
      ...endOffset > fromOffset
        ? [`offsets ${fromOffset} to ${endOffset - 1}`]
        : [],
      ...compactedCount > 0 ? [`${compactedCount} by compaction`] : [],
    ];
    return parts.length === 0
      ? []
      : `${describeKafkaPartition(partition)} (${parts.join("; ")})`;
  });
  if (ranges.length === 0) return "";
  return `, except those that it has deleted in ${
    formatNames(ranges, ranges.length)
  }`;
}

/** Formats the names of topics, and marks those that have an open transaction or are not quiet. */
function formatWritten(copy: ClusterCopy, names: readonly string[]): string {
  const open = new Set(
    copy.partitions.filter(({ ends }) => ends.stableOffset < ends.endOffset)
      .map(({ topic }) => topic),
  );
  const labels = names.map((name) => {
    if (open.has(name)) return `${name} (open transaction)`;
    return copy.activeTopics.includes(name) ? `${name} (not quiet yet)` : name;
  });
  return formatNames(labels, labels.length);
}

function formatTopics(names: readonly string[]): string {
  if (names.length === 0) {
    return "no topic, because none is selected and visible";
  }
  const noun = names.length === 1 ? "topic" : "topics";
  return `the ${noun} ${formatNames(names, names.length)}`;
}

/** The output of one run. */
export class Reporter {
  readonly #status = new StatusLine();
  /** The last announcement about each subject. */
  readonly #announced = new Map<string, string>();
  /** The source's stable offsets at the last announcement. */
  #stableOffsets = new Map<PartitionCopy, number>();

  /** Creates the output of a copy. `output` replaces the terminal. */
  constructor(
    readonly copy: ClusterCopy,
    readonly output?: (facts: object, lines: readonly string[]) => void,
  ) {}

  /** Shows how far the copy is from catching up, after each fetch. */
  showProgress(): void {
    this.#withdrawVerdict();
    const text = formatProgress(this.copy);
    if (text !== undefined) this.#status.show(text);
  }

  /** Shows the progress of a verification, unless it only follows the copy. */
  readonly showVerified = (count: number, total: number): void => {
    if (this.copy.partitions[0]?.verdict !== undefined) return;
    this.#status.show(`verified ${count} of ${total} partitions`);
  };

  /** Prints what has changed since the last refresh. A verdict is stored first. */
  async announce(): Promise<void> {
    const all = this.copy.listFindings({ omitsOutages: true });
    const conclusion = judge(this.copy, all);
    const { event } = conclusion;
    const findings = {
      // A busy group alternates between "behind" and "current".
      groups: all.groups.filter((group) =>
        group.state !== "behind" &&
        this.#isNew(
          `group ${group.name}`,
          describeGroup(group, all.problems, event),
        )
      ),
      accessChanges: all.accessChanges.filter((line) => this.#isNew(line)),
      problems: all.problems.filter(({ name, message }) =>
        this.#isNew(`${name} ${message.replace(/\d+/g, "")}`)
      ),
    };
    const isLagging = this.#observeLag() && event === "caught_up";
    // Producers should not stop before the first verification, which is the long one.
    const isEarly = !this.copy.isSettled ||
      (isLagging && !this.#announced.has("event")) ||
      (event === "caught_up" && this.copy.partitions.some((p) => !p.verdict));
    if (Object.values(findings).flat().length > 0) {
      this.#print(
        { event: "update", ...findings },
        formatFindings(findings, event),
      );
    }
    if (isEarly) return;
    if (event === "can_switch") {
      await this.copy.forEachTopic((topic) => topic.markSwitched());
      if (this.copy.topics.some(({ error }) => error !== undefined)) return;
    }
    this.#announceConclusion(conclusion, { isLagging });
  }

  /** Prints a conclusion, unless it is the last one that was announced. */
  #announceConclusion(
    { event, text, pendingTopics }: Conclusion,
    { isLagging }: { readonly isLagging: boolean },
  ): void {
    // An earlier announcement does not cover a topic that has appeared since.
    const names = this.copy.topics.map(({ name }) => name);
    if (!this.#isNew("event", `${event} ${isLagging} ${names}`)) return;
    if (isLagging) {
      return this.#print({ event, pendingTopics, isLagging }, [LAGGING]);
    }
    const line = event === "blocked" ? text : `Caught up. ${text}`;
    this.#print({ event, pendingTopics }, [line]);
  }

  /**
   * Withdraws the announcement that producers can switch if a fetch has shown new records.
   * The next refresh would be late, because it waits for their append, which may time out.
   */
  #withdrawVerdict(): void {
    if (!this.#announced.get("event")?.startsWith("can_switch")) return;
    const isWritten = this.copy.partitions.some(({ verdict, ends }) =>
      verdict !== undefined && verdict.nextOffset < ends.endOffset
    );
    if (!isWritten) return;
    const findings = this.copy.listFindings({ omitsOutages: true });
    this.#announceConclusion(judge(this.copy, findings), { isLagging: false });
  }

  /** Stores the announcement about a subject, and reports whether it differs from the last one. */
  #isNew(subject: string, value = ""): boolean {
    const previous = this.#announced.get(subject);
    this.#announced.set(subject, value);
    return previous !== value;
  }

  /** Reports whether the copy has an outage, or lacks records that the last call has seen. */
  #observeLag(): boolean {
    const { outage, partitions } = this.copy;
    const previous = this.#stableOffsets;
    this.#stableOffsets = new Map(
      partitions.map((it) => [it, it.ends.stableOffset]),
    );
    return outage !== undefined ||
      partitions.some((it) => it.nextOffset < (previous.get(it) ?? 0));
  }

  /** Prints the largest topics and the space that all need. Returns the exit code. */
  printPlan(plan: Plan): number {
    const sorted = plan.topics.toSorted((a, b) => b.sizeBytes! - a.sizeBytes!);
    const rows = sorted.map(({ name, partitions, offsets, sizeBytes }) => {
      return [name, `${partitions}`, `${offsets}`, formatKnownSize(sizeBytes)];
    });
    const header = ["TOPIC", "PARTITIONS", "OFFSETS", "SIZE"];
    const table = formatTable([header, ...rows], { rightAligned: [1, 2, 3] });
    const findings = this.copy.listFindings();
    findings.problems.unshift(...plan.problems);
    const needed = formatKnownSize(plan.neededBytes);
    const free = formatKnownSize(plan.freeBytes);
    const hasCompaction = this.copy.topics.some(({ settings }) =>
      getTombstoneMs(settings) < Infinity
    );
    this.#print({ event: "plan", ...plan, ...findings }, [
      ...shorten(table, ITEMS_MAX + 1),
      `Space on each node, estimated from the source's sizes: ${needed} needed, ${free} free`,
      ...hasCompaction && plan.neededBytes !== 0 ? [MAY_EXPAND] : [],
      ...formatFindings(findings, "plan"),
      "Nothing was changed",
    ]);
    const isBlocked = judge(this.copy, findings).event === "blocked";
    return isBlocked ? EXIT.failed : EXIT.ok;
  }

  /** Prints the last report, and returns the exit code. */
  printVerdict(): number {
    const findings = this.copy.listFindings();
    const { event, text, pendingTopics } = judge(this.copy);
    // A partition can be equal up to its position, and differ or be unreadable after it.
    const rows = this.copy.partitions.flatMap(({ verdict, error }) =>
      verdict && error ? { error, ...verdict } : verdict ?? []
    );
    const canSwitch = event === "can_switch";
    const facts = { canSwitch, pendingTopics, partitions: toVerdictJson(rows) };
    this.#print({ event: "verdict", ...facts, ...findings }, [
      formatVerdict(rows) +
      (this.copy.isComplete ? "" : ", as far as they are copied"),
      ...formatFindings(findings, event),
      ...event === "caught_up" && findings.groups.length > 0
        ? [this.copy.options.follow ? READERS_WAIT : READERS_WAIT + USE_FOLLOW]
        : [],
      canSwitch
        ? text
        : `${text}. Then run the copy again${describeRetention(this.copy)}`,
    ]);
    if (canSwitch) return EXIT.ok;
    return event === "blocked" ? EXIT.failed : EXIT.needsAttention;
  }

  #print(facts: Facts, lines: readonly string[]): void {
    if (this.output !== undefined) return this.output(facts, lines);
    this.#status.clear();
    const { json, targetFlags: flags } = this.copy.options;
    const complete = (text: string): string =>
      flags === undefined ? text : addTargetFlags(text, flags);
    if (!json) return lines.map(complete).forEach(printEscaped);
    const problems = facts.problems?.map((problem) => (
      { ...problem, message: complete(problem.message) }
    ));
    printJson(toPlainJson({ ...facts, problems }));
  }
}

/** Returns the end of a sentence that says where retention runs on the target. */
function describeRetention({ topics }: ClusterCopy): string {
  const copied = topics.filter(({ partitions }) =>
    partitions.some(({ labels }) => labels.sourceId !== "")
  );
  const running = copied
    .filter(({ partitions }) => partitions.some((it) => it.labels.pause === ""))
    .map(({ name }) => name);
  if (running.length > 0) {
    const isPartial = copied.some(({ name, partitions }) =>
      running.includes(name) && partitions.some((it) => it.labels.pause !== "")
    );
    const extent = isPartial ? "some partitions of " : "";
    return `; meanwhile, retention runs on the target in ${extent}${
      formatTopics(running)
    }`;
  }
  return copied.length > 0
    ? "; until then, retention is paused on the target"
    : "";
}

/** Formats the backlog of a copy, unless it has caught up or waits for a remedy. */
export function formatProgress(
  { partitions, copiedBytes, isSettled, options }: ClusterCopy,
): string | undefined {
  const counts = partitions.map(({ goalOffset = 0, nextOffset, ends }) =>
    (options.follow ? ends.stableOffset : goalOffset) -
    Math.max(nextOffset, ends.startOffset)
  );
  const left = counts.reduce((sum, count) => sum + Math.max(count, 0), 0);
  if (isSettled || left === 0) return undefined;
  return `copied ${formatSize(copiedBytes)}; ${left} offsets are left`;
}

/** Formats one line for each state of a group, and for each distinct problem. */
function formatFindings(
  findings: Findings,
  event: Conclusion["event"] | "plan",
): string[] {
  const { groups, accessChanges, problems } = findings;
  const byState = Map.groupBy(
    groups,
    (group) => describeGroup(group, problems, event),
  );
  const groupLines = [...byState].map(([state, list]) =>
    `Groups that ${state}: ${shorten(list.map(({ name }) => name)).join(", ")}`
  );
  // The copy cannot tell which groups belong to applications that also write.
  const canMove = groups.some((it) => it.state === "current" && !it.hasMembers);
  if (canMove && event !== "can_switch") groupLines.push(WRITERS_WAIT);
  const sorted = problems.toSorted((a, b) => +b.isBlocking - +a.isBlocking);
  const byMessage = [...Map.groupBy(sorted, ({ message }) => message).values()];
  const problemLines = byMessage.map(formatProblem);
  return [
    ...groupLines,
    ...shorten(accessChanges),
    ...splitSteps(shorten(problemLines)),
  ];
}

/** Returns the phrase that follows "Groups that" for a group. */
function describeGroup(
  { name, state, hasMembers, isStopped, otherTopics }: CopiedGroup,
  problems: readonly Problem[],
  event: Conclusion["event"] | "plan",
): string {
  if (state === "moved") return "have moved";
  const isBlocked = state === "behind" && problems.some((it) => it.isBlocking);
  if (isBlocked) return "cannot move yet";
  if (hasMembers) {
    return "can move after their consumers stop on the source, and their last offsets are copied";
  }
  if (state === "behind") {
    const hasOtherReason = problems.some((it) =>
      it.name === name && [IN_TRANSACTION, AWAITS_TOPICS].includes(it.message)
    );
    return hasOtherReason ? "cannot move yet" : "wait for their records";
  }
  // A dry run stores no offset.
  const canMove = event === "plan" ? "a real run would let move" : "can move";
  if (otherTopics.length > 0) {
    return `${canMove} if their other topics are copied too`;
  }
  return isStopped
    ? `${canMove} now`
    : `${canMove} if their consumers have stopped, which the source cannot show`;
}

function formatProblem(equals: readonly Problem[]): string {
  const { kind, name, message, isBlocking } = equals[0]!;
  const names = formatNames(equals.map(({ name }) => name), equals.length);
  const noun = kind === "setting" ? "topic" : kind;
  // The message is about one of them.
  const subject = `${equals[1] ? `each ${noun} of` : noun} ${names}`.trim();
  const text = equals[1] ? message : insertTopic(message, name);
  return `${isBlocking ? "Problem" : "Note"}: ${subject}: ${text}`;
}

/** Replaces the word TOPIC in a message. As an argument, a name must not pass for an option. */
export function insertTopic(message: string, name: string): string {
  const text = message.replace(/\bTOPIC\b/g, name);
  if (!name.startsWith("-")) return text;
  // These commands name their topic before any option.
  const command =
    /(`proglog topics (?:create|delete|grow|release|set)) (-[^ `]*)([^`]*)`/g;
  return text.replace(command, "$1$3 -- $2`");
}

function formatKnownSize(bytes: number | null): string {
  return bytes === null ? "unknown" : formatSize(bytes);
}

function shorten(items: readonly string[], countMax = ITEMS_MAX): string[] {
  const more = `and ${items.length - countMax} more, which --json lists`;
  return items.slice(0, countMax).concat(items.length > countMax ? more : []);
}
