/**
 * Checks a group in the topics that earlier runs have copied, even if this one does not select them.
 * Its offsets there may be missing. A Streams application also needs its offsets and its
 * state from one point in time, or it would lose input or process it twice.
 */
import { isProglogError } from "../../../../core/errors.ts";
import type {
  CursorInfo,
  GroupInfo,
  LogInfo,
} from "../../../../net/client/mod.ts";
import { toCursorName } from "../../../../net/group_cursor_names.ts";
import { listEnds } from "../../../../net/kafka_client/list_ends.ts";
import type { ClusterMetadata } from "../../../../net/kafka_client/types.ts";
import { formatNames } from "../../../text/names.ts";
import { readLabels } from "./labels.ts";
import { findOffset, isImported, readPositions } from "./readers.ts";
import type { SourceGroup, SourceOffset } from "./source_groups.ts";
import { IS_STREAMS, type StateOwners } from "./state_owners.ts";
import { listLogs } from "./topic_copy.ts";
import type { Clusters } from "./types.ts";

/** A group of the source. */
export interface CheckedGroup extends Pick<SourceGroup, "name" | "offsets"> {
  /** The topics that it reads or owns, and that are not selected. */
  readonly otherTopics: readonly string[];
  /** Whether it is a Streams application with state. */
  readonly hasState: boolean;
}

/** An offset of the source, with its log and its cursor on the target. */
interface TargetOffset {
  readonly offset: number;
  readonly log: LogInfo;
  readonly cursor: CursorInfo | undefined;
}

/** The topics that the target already has, for the duration of one copy of the groups. */
export class OtherTopics {
  readonly #clusters: Clusters;
  readonly #metadata: ClusterMetadata;
  readonly #owners: StateOwners;
  #logs: Promise<Map<string, LogInfo[]>> | undefined;

  constructor(
    clusters: Clusters,
    metadata: ClusterMetadata,
    owners: StateOwners,
  ) {
    this.#owners = owners;
    this.#clusters = clusters;
    this.#metadata = metadata;
  }

  /** Returns the problem of a group that cannot move until some topics are copied again. */
  async check(
    group: CheckedGroup,
    { hasMoved }: { readonly hasMoved: boolean },
  ): Promise<string | undefined> {
    const stale = hasMoved && group.hasState
      ? await this.#listUnfinishedState(group)
      : await this.#listStale(group);
    if (stale.length === 0) return undefined;
    const names = formatNames(stale, stale.length);
    const reason = group.hasState
      ? `${IS_STREAMS}. The target lacks its latest offsets or state in ${names}`
      : `The target lacks its offsets in ${names}`;
    // The source does not show which topics an application writes.
    const outputs = group.hasState ? ", with its output topics," : "";
    return `${reason}, which this run does not select. Copy those topics again${outputs} before it moves`;
  }

  /** Returns the problem of an application that was reset on the source after its state was copied. */
  async checkObsoleteState(group: string): Promise<string | undefined> {
    const { clusterId, topics } = this.#metadata;
    const obsolete = [...await this.#listLogs()].filter(([topic, [log]]) => {
      if (!this.#owners.isStateOf(group, topic)) return false;
      const { sourceId, offset } = readLabels(log!);
      // An application that has written its state on the target has moved.
      return log!.nextOffset <= offset &&
        sourceId.startsWith(`${clusterId}/`) &&
        sourceId !== `${clusterId}/${topics.get(topic)?.id}`;
    }).map(([topic]) => topic);
    if (obsolete.length === 0) return undefined;
    const names = formatNames(obsolete, obsolete.length);
    return `The target has its state in ${names}, which the source has since deleted or recreated, so that state may not match its offsets. If the application was reset there, run \`proglog topics delete\` on the target for each, and copy again. Otherwise the target has its only state, so delete its group on the source`;
  }

  /** Reports whether a group has committed on the target in a partition of some topics. */
  async hasCommitted(
    group: string,
    topics: Iterable<string>,
  ): Promise<boolean> {
    const all = await this.#listLogs();
    const name = toCursorName(group);
    for (const log of [...topics].flatMap((topic) => all.get(topic) ?? [])) {
      for await (
        const it of this.#clusters.target.cursors.list({ log: log.name })
      ) {
        if (it.cursor === name && !isImported(it)) return true;
      }
    }
    return false;
  }

  /** Reports whether an application has processed input on the target that may be deleted now. */
  async isIrreplaceable(
    { name, offsets }: Pick<SourceGroup, "name" | "offsets">,
  ): Promise<boolean> {
    const all = await this.#listLogs();
    const trimmed = offsets.filter(({ topic, partition, offset }) => {
      const log = all.get(topic)?.[partition];
      if (log === undefined || this.#owners.isStateOf(name, topic)) {
        return false;
      }
      return log.lowestOffset > offset ||
        (log.compact === true && log.nextOffset > readLabels(log).offset);
    });
    if (trimmed.length === 0) return false;
    const positions = await readPositions(this.#clusters.target, name);
    return trimmed.some((item) =>
      (findOffset(positions, item) ?? -1) > item.offset
    );
  }

  /**
   * Returns the changelogs that an application has written on the target, if some of its
   * offsets have since come from the source again. That is so after the deletion of its
   * group, which then has never had members, or of an input.
   */
  async listNewerState(
    { name: group, offsets }: Pick<SourceGroup, "name" | "offsets">,
  ): Promise<string[]> {
    const all = await this.#listLogs();
    const written: string[] = [];
    for (const [topic, logs] of all) {
      const isState = topic.endsWith("-changelog") &&
        this.#owners.isStateOf(group, topic);
      if (isState && await this.#hasOwnRecords(topic, logs)) {
        written.push(topic);
      }
    }
    if (written.length === 0) return [];
    const copied = (await this.#listCursors(group, offsets))
      .filter(({ cursor }) => cursor === undefined || isImported(cursor));
    if (copied.length === 0) return [];
    const [info] = await Array.fromAsync(
      this.#clusters.target.groups.list({ names: [group] }),
    );
    if (!info?.protocolType) return written;
    const copiedMs = copied.reduce(
      (max, { log }) => Math.max(max, log.createdMs ?? Infinity),
      0,
    );
    return written.filter((topic) =>
      all.get(topic)!.every(({ appendedMs = 0 }) => appendedMs < copiedMs)
    );
  }

  /**
   * Returns the changelogs that were copied after an application had passed the source's
   * offsets on the target. That is so if only its internal topics were deleted and copied again.
   */
  async listOlderState(
    { name, offsets }: Pick<SourceGroup, "name" | "offsets">,
  ): Promise<string[]> {
    const all = await this.#listLogs();
    const inputs = offsets.filter(({ topic }) =>
      !this.#owners.isStateOf(name, topic)
    );
    let passedMs = Infinity;
    for (const { offset, cursor } of await this.#listCursors(name, inputs)) {
      if (cursor === undefined || cursor.nextOffset <= offset) continue;
      passedMs = Math.min(passedMs, cursor.committedMs ?? Infinity);
    }
    return [...all].filter(([topic, [log]]) =>
      topic.endsWith("-changelog") && this.#owners.isStateOf(name, topic) &&
      readLabels(log!).sourceId !== "" && (log!.createdMs ?? 0) > passedMs
    ).map(([topic]) => topic);
  }

  /** Returns the log and the cursor of each offset whose partition the target has. */
  async #listCursors(
    group: string,
    offsets: readonly SourceOffset[],
  ): Promise<TargetOffset[]> {
    const all = await this.#listLogs();
    const name = toCursorName(group);
    const found: TargetOffset[] = [];
    for (const { topic, partition, offset } of offsets) {
      const log = all.get(topic)?.[partition];
      if (log === undefined || offset < 0) continue;
      const cursors = await Array.fromAsync(
        this.#clusters.target.cursors.list({ log: log.name }),
      );
      found.push({
        offset,
        log,
        cursor: cursors.find((it) => it.cursor === name),
      });
    }
    return found;
  }

  /** Reports whether a copied topic has records beyond those of the source. */
  async #hasOwnRecords(
    topic: string,
    logs: readonly LogInfo[],
  ): Promise<boolean> {
    const longer = logs.filter((log) => {
      const { sourceId, offset } = readLabels(log);
      return sourceId !== "" && log.nextOffset > offset;
    });
    if (longer.length === 0) return false;
    if (longer.some((log) => readLabels(log).isClosed)) return true;
    return (await this.#listEnds(topic)).some((end, partition) =>
      !isProglogError(end) && (logs[partition]?.nextOffset ?? 0) > end.endOffset
    );
  }

  #listEnds(topic: string): ReturnType<typeof listEnds> {
    const { source, signal } = this.#clusters;
    const partitions = (this.#metadata.topics.get(topic)?.leaderIds ?? [])
      .map((_, partition) => ({ topic, partition }));
    return listEnds(source, this.#metadata, partitions, { signal });
  }

  #listLogs(): Promise<Map<string, LogInfo[]>> {
    return this.#logs ??= listLogs(this.#clusters.target);
  }

  async #listStale(group: CheckedGroup): Promise<string[]> {
    if (group.otherTopics.length === 0) return [];
    const all = await this.#listLogs();
    const prefix = `${this.#metadata.clusterId}/`;
    const copied = group.otherTopics.filter((topic) =>
      all.get(topic)?.some((log) => readLabels(log).sourceId.startsWith(prefix))
    );
    if (copied.length === 0) return [];
    const positions = await readPositions(this.#clusters.target, group.name);
    const stale: string[] = [];
    for (const topic of copied) {
      const isState = group.hasState &&
        this.#owners.isStateOf(group.name, topic);
      const isStale = lacksOffsets(group, { topic, positions }) ||
        (isState && await this.#lacksRecords(topic, all.get(topic)!));
      if (isStale) stale.push(topic);
    }
    return stale;
  }

  /**
   * Like `#listStale`, for an application that has moved, and so no longer follows the
   * source. It returns the state topics whose copy is incomplete and has had no verdict.
   */
  async #listUnfinishedState(group: CheckedGroup): Promise<string[]> {
    const unfinished: string[] = [];
    for (const topic of group.otherTopics) {
      if (!this.#owners.isStateOf(group.name, topic)) continue;
      const logs = (await this.#listLogs()).get(topic) ?? [];
      const isMirror = logs.map(readLabels).some(({ sourceId, isSwitched }) =>
        sourceId !== "" && !isSwitched
      );
      if (isMirror && await this.#lacksRecords(topic, logs)) {
        unfinished.push(topic);
      }
    }
    return unfinished;
  }

  async #lacksRecords(
    topic: string,
    logs: readonly LogInfo[],
  ): Promise<boolean> {
    const ends = await this.#listEnds(topic);
    // A partition whose end is unknown cannot count as complete.
    return ends.some((end, partition) =>
      isProglogError(end) ||
      end.stableOffset > (logs[partition]?.nextOffset ?? 0)
    );
  }
}

/** Reports whether a group lacks an offset in a topic or, if it has state, has an older one. */
function lacksOffsets(
  { offsets, hasState }: CheckedGroup,
  { topic, positions }: {
    readonly topic: string;
    readonly positions: GroupInfo["topics"];
  },
): boolean {
  return offsets.some((item) => {
    if (item.topic !== topic || item.offset < 0) return false;
    const stored = findOffset(positions, item);
    return stored === undefined || (hasState && stored < item.offset);
  });
}
