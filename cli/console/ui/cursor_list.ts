/**
 * Polls the cursors (stored consumer positions) of all logs, and merges those of
 * one consumer, so that a group or a reader of a topic takes one row.
 */
import type { ComponentChild } from "preact";
import { listAll } from "./api.ts";
import { compareNames, pluralize } from "./format.ts";
import type { TrackedGroup } from "./group_list.ts";
import { compareByUrgency, type LagTotals, sumLags } from "./lag.ts";
import { formatGroupLink, stripPartition } from "./links.ts";
import type { Cursor, Lag } from "./messages.ts";
import { type PollState, usePolling } from "./polling.ts";
import { html } from "./view.ts";

const POLL_INTERVAL_MS = 3_000;
/** The start of the name of every cursor of a consumer group. */
const GROUP_PREFIX = "kafka/";

/** One cursor, or the cursors with one name in the partitions that a consumer reads. */
export interface CursorSet {
  /** Identifies the set across polls. */
  readonly key: string;
  readonly name: string;
  readonly cursors: readonly [Cursor, ...Cursor[]];
  readonly lag: LagTotals;
}

/** Polls all cursors. A new value of `reloadKey` triggers an immediate poll. */
export function useCursors(reloadKey?: unknown): PollState<readonly Cursor[]> {
  const load = () =>
    listAll<Cursor>("proglog.v1.Consumers/ListCursors", "cursors");
  return usePolling(load, POLL_INTERVAL_MS, [reloadKey]);
}

/**
 * Merges all cursors of a group, and other cursors that have the same name in the
 * logs "T", "T/1" and so on. Returns the most urgent set first.
 */
export function mergeCursors(cursors: readonly Cursor[]): CursorSet[] {
  return collectSets(
    cursors,
    ({ name, log }) =>
      name.startsWith(GROUP_PREFIX) ? name : `${name} ${stripPartition(log)}`,
  );
}

/**
 * Adds the unknown lag of consumer groups to their sets, because a partition without a
 * commit has no cursor. `groups` is undefined if they could not be listed.
 */
export function addUnknownLag(
  sets: readonly CursorSet[],
  groups: readonly TrackedGroup[] | undefined,
): CursorSet[] {
  const lags = new Map(
    groups?.map(({ group, lag }) => [GROUP_PREFIX + group.name, lag]),
  );
  const names = new Set(sets.map(({ name }) => name));
  // A set whose name is an escaped or hashed ID may belong to any unmatched group.
  const mayBeUnknown = groups === undefined ||
    [...lags].some(([name, lag]) => lag.unknown && !names.has(name));
  const unmatched = { unknown: mayBeUnknown ? sumLags([]) : undefined };
  return sets.map((set) => {
    if (!set.name.startsWith(GROUP_PREFIX)) return set;
    const { unknown } = lags.get(set.name) ?? unmatched;
    return { ...set, lag: { ...set.lag, unknown } };
  }).sort((a, b) => compareByUrgency(a.lag, b.lag));
}

/** Returns a set for each cursor, the most urgent first. */
export function separateCursors(cursors: readonly Cursor[]): CursorSet[] {
  return collectSets(cursors, ({ name, log }) => `${name} ${log}`);
}

function collectSets(
  all: readonly Cursor[],
  getKey: (cursor: Cursor) => string,
): CursorSet[] {
  return Array.from(Map.groupBy(all, getKey), ([key, members]) => {
    const cursors = members as [Cursor, ...Cursor[]];
    const lag = sumLags(cursors.map(toLag));
    return { key, name: cursors[0].name, cursors, lag };
  }).sort((a, b) =>
    compareByUrgency(a.lag, b.lag) || compareNames(a.key, b.key)
  );
}

function toLag(cursor: Cursor): Lag {
  const { lagRecords: records, lagBytes: bytes, lagMs: ageMs } = cursor;
  return { ...cursor, records, bytes, ageMs };
}

/**
 * Returns the link to the group that owns a cursor, or undefined for other
 * cursors. If the name is an escaped or hashed ID, it links to the list of groups.
 */
export function findGroupLink(cursorName: string): string | undefined {
  if (!cursorName.startsWith(GROUP_PREFIX)) return undefined;
  const id = cursorName.slice(GROUP_PREFIX.length);
  return id.includes("/") ? "#groups" : formatGroupLink(id);
}

/** Renders the name of a set, as a link if it belongs to a group. */
export function renderCursorName({ name }: CursorSet): ComponentChild {
  const link = findGroupLink(name);
  const text = html`<strong title=${name}>${name}</strong>`;
  return link === undefined ? text : html`<a href=${link}>${text}</a>`;
}

/** Renders a link to the log of a set, or a summary if it has several logs. */
export function renderCursorLogs({ cursors }: CursorSet): ComponentChild {
  const [{ log }] = cursors;
  if (cursors.length === 1) return html`<a href="#logs/${log}">${log}</a>`;
  const names = new Set(cursors.map(({ log }) => stripPartition(log)));
  return `${[...names].join(", ")} (${pluralize(cursors.length, "log")})`;
}
