/** Applies the commands of topics and logs directly to a replicated state. */
import {
  encodeLogCommand,
  type LogCommand,
} from "../../../../core/cluster/logs/log_commands.ts";
import type { Command } from "../../../../core/cluster/replicated_state.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";
import type { Sections } from "../../../../core/cluster/sections.ts";
import {
  encodeTopicCommand,
  type TopicCommand,
} from "../../../../core/cluster/topics/topic_commands.ts";
import type { LogId } from "../../../../core/ids.ts";
import { commandEntry } from "../../../support/committed_entry.ts";
import { createSections } from "../../../support/sections.ts";

/** The configuration of a topic without entries. */
export const NO_CONFIGS = new Map<string, string>();
/** The change that makes a log compacted. */
export const COMPACT = { labels: new Map([["proglog.compact", "on"]]) };

/** A replicated state, and the index of its last entry. */
export class Fixture {
  readonly sections: Sections;
  readonly topics: Sections["topics"];
  readonly logs: Sections["logs"];
  index = 0;

  constructor(sections: Sections = createSections()) {
    this.sections = sections;
    this.topics = sections.topics;
    this.logs = sections.logs;
  }

  /** Applies a command, and returns "ok" or the reason for its rejection. */
  apply(command: Command): string {
    const result = this.sections.apply(commandEntry(++this.index, command));
    return result?.ok === false ? result.reason : "ok";
  }

  topic(command: TopicCommand): string {
    return this.apply(encodeTopicCommand(command));
  }

  log(command: LogCommand): string {
    return this.apply({ section: LOGS, bytes: encodeLogCommand(command) });
  }

  create(name: string, partitionCount: number, fields = {}): string {
    const defaults = { createdBy: "ann", change: {}, configs: NO_CONFIGS };
    return this.topic({
      kind: "create",
      name,
      partitionCount,
      ...defaults,
      ...fields,
    });
  }

  grow(name: string, partitionCount: number): string {
    const { length: previousCount, 0: id } = this.ids(name);
    return this.topic({
      kind: "grow",
      id,
      createdBy: "",
      previousCount,
      partitionCount,
    });
  }

  ids(name: string): readonly LogId[] {
    return this.topics.find(name)!.logIds;
  }

  names(): string[] {
    return [...this.logs.names()].filter((name) => name !== "default").sort();
  }
}
