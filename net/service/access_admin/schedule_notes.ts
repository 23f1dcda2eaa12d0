/**
 * The warnings about schedules whose author has lost access. The leader runs a schedule
 * without checking its author, so only deleting the schedule stops it.
 */
import type {
  AccessChange,
  AccessPreview,
} from "../../../core/cluster/access/types.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { quoteForShell } from "../../../core/text/shell.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import type { AccessRules } from "../access/rules/access_rules.ts";
import { isLogExpired } from "../logs/live_logs.ts";
import type { RaftGroup } from "../raft_group.ts";
import { readAuthor } from "../schedules/schedule_authors.ts";
import { scanSchedules } from "../schedules/schedule_entries.ts";
import { type ChangeContext, isAdministrator } from "./authority.ts";
import { isRemoved } from "./plan.ts";

/** Maximum number of schedules that the notes of a change, and of the state, name. */
const CHANGE_SCHEDULES_MAX = 1_000;
const STATE_SCHEDULES_MAX = 20;
/** The time after which a search stops, so that a slow read cannot delay a response. */
const SEARCH_TIMEOUT_MS = 3 * SECOND_MS;

/** A schedule and its author, which is empty if it is unknown. */
interface AuthoredSchedule {
  readonly topic: string;
  readonly id: string;
  readonly author: string;
}

/** A search for schedules. */
interface ScheduleSearch {
  /** The user that reads the notes, and the rules that decide which topics it may see. */
  readonly caller: string;
  readonly rules: AccessRules;
  readonly countMax: number;
  readonly matches: (schedule: AuthoredSchedule) => boolean;
  /** The predicate of the sentence about each schedule. */
  readonly remark: string;
}

/** Returns a warning for each schedule whose author may no longer write to its topic. */
export function listOrphanedScheduleNotes(
  raftGroup: RaftGroup,
  rules: AccessRules,
  caller: string,
): Promise<string[]> {
  return searchSchedules(raftGroup, {
    caller,
    rules,
    countMax: STATE_SCHEDULES_MAX,
    matches: (schedule) => schedule.author !== "" && !mayWrite(rules, schedule),
    remark:
      "keeps adding jobs although that user may no longer write to the topic",
  });
}

/** Returns a warning for each schedule that relies on the access that a change withdraws. */
export async function listRevokedScheduleNotes(
  raftGroup: RaftGroup,
  { context, changes, plan }: {
    readonly context: ChangeContext;
    readonly changes: readonly AccessChange[];
    readonly plan: AccessPreview;
  },
): Promise<string[]> {
  const withdrawals = changes.filter(mayWithdraw);
  if (withdrawals.length === 0) return [];
  const before = context.rules;
  const after = before.over(plan.view);
  const named = new Set(withdrawals.flatMap(listNamedUsers));
  // Any credential of the author may have declared the schedule.
  const revoked = new Set(
    withdrawals.filter(isAboutCredential).flatMap(listNamedUsers),
  );
  const isAffected = (schedule: AuthoredSchedule): boolean =>
    revoked.has(schedule.author) ||
    (!mayWrite(after, schedule) &&
      (named.has(schedule.author) || mayWrite(before, schedule)));
  const mayBeAffected = (schedule: AuthoredSchedule): boolean =>
    named.values().map((author) => ({ ...schedule, author }))
      .some((candidate) =>
        mayWrite(before, candidate) && isAffected(candidate)
      );
  return await searchSchedules(raftGroup, {
    caller: context.subject,
    rules: before,
    countMax: CHANGE_SCHEDULES_MAX,
    matches: (schedule) =>
      schedule.author === "" ? mayBeAffected(schedule) : isAffected(schedule),
    remark: "keeps adding jobs",
  });
}

function mayWrite(
  rules: AccessRules,
  { author, topic }: AuthoredSchedule,
): boolean {
  return rules.decide(author, topic, "produce").isAllowed;
}

/** Reports whether a change can take access away. A new role can bring denials. */
function mayWithdraw({ operation, entry }: AccessChange): boolean {
  if (entry.kind === "quota" || entry.kind === "setting") return false;
  if (entry.kind === "grant") {
    return (operation === "remove") === (entry.effect === "allow");
  }
  return operation === "remove" || isRemoved(entry) ||
    entry.kind === "membership" ||
    (entry.kind === "user" && entry.state !== "enabled");
}

function isAboutCredential({ entry }: AccessChange): boolean {
  return ["token", "password", "certificate"].includes(entry.kind);
}

function listNamedUsers({ entry }: AccessChange): string[] {
  if (entry.kind === "grant") {
    return entry.principal.kind === "user" ? [entry.principal.name] : [];
  }
  return "subject" in entry && entry.subject ? [entry.subject] : [];
}

/** Returns the notes of a search. A failure becomes a note, because the change is committed. */
async function searchSchedules(
  raftGroup: RaftGroup,
  search: ScheduleSearch,
): Promise<string[]> {
  const { caller, rules, countMax, matches, remark } = search;
  const notes: string[] = [];
  const counts = { hidden: 0, omitted: 0 };
  const timeout = new AbortController();
  const cancelTimer = raftGroup.scheduler.after(
    SEARCH_TIMEOUT_MS,
    () =>
      timeout.abort(
        new ProglogError("deadline_exceeded", "the search took too long"),
      ),
  );
  try {
    for await (const schedule of scanAuthors(raftGroup, timeout.signal)) {
      if (!matches(schedule)) continue;
      const isVisible = isAdministrator(rules, caller) ||
        rules.decide(caller, schedule.topic, "describe").isAllowed;
      if (!isVisible) counts.hidden++;
      else if (notes.length === countMax) counts.omitted++;
      else notes.push(formatNote(schedule, remark));
    }
  } catch (error) {
    if (!isProglogError(error)) throw error;
    notes.push(
      `not all schedules were checked: ${error.message}; \`proglog queues schedule TOPIC\` lists those of a topic`,
    );
  } finally {
    cancelTimer();
  }
  const addCount = (count: number, place: string): void => {
    if (count === 0) return;
    const noun = count === 1 ? "schedule" : "schedules";
    notes.push(`withdrawn access has left ${count} ${noun} ${place}`);
  };
  addCount(counts.omitted, "running besides these");
  addCount(counts.hidden, "on topics that you may not see");
  return notes;
}

/** Yields the schedules of all topics. */
async function* scanAuthors(
  { ledgers, replica, timeSlicer }: RaftGroup,
  signal: AbortSignal,
): AsyncGenerator<AuthoredSchedule> {
  for (const ownerId of ledgers.listOwners()) {
    await timeSlicer.yieldIfDue();
    signal.throwIfAborted();
    const topic = replica.topics.findByLog(ownerId)?.topic.name;
    if (topic === undefined || isLogExpired(replica, ownerId)) continue;
    for await (const schedule of scanSchedules(ledgers, ownerId, signal)) {
      yield {
        topic,
        id: schedule.id,
        author: await readAuthor(ledgers, schedule, signal),
      };
      await timeSlicer.yieldIfDue();
    }
  }
}

function formatNote(
  { topic, id, author }: AuthoredSchedule,
  remark: string,
): string {
  const operands = [topic, id].map(quoteForShell).join(" ");
  const words = topic.startsWith("-") || id.startsWith("-")
    ? `--delete -- ${operands}`
    : `${operands} --delete`;
  return `schedule ${quoteName(id)} of topic ${topic}, declared by ${
    author || "an unknown user"
  }, ${remark}. To remove it, run \`proglog queues schedule ${words}\``;
}
