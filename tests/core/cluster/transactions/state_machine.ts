/** Applies transaction commands and batches directly to the replicated state. */
import assert from "node:assert/strict";
import { encodeLogCommand } from "../../../../core/cluster/logs/log_commands.ts";
import { SUPPORTED_LEVEL } from "../../../../core/cluster/features/feature_levels.ts";
import type { Sections } from "../../../../core/cluster/sections.ts";
import {
  decodeTransactionResult,
  encodeTransactionCommand,
} from "../../../../core/cluster/transactions/commands.ts";
import { committedEntry } from "../../../support/committed_entry.ts";
import { LOGS } from "../../../../core/cluster/section_tags.ts";
import { createSectionsAt } from "../../../support/sections.ts";

/** A replicated state with the logs 1 to 3. Entry N has the time N seconds. */
export class StateMachine {
  readonly sections: Sections;
  readonly transactions: Sections["transactions"];
  index = 0;

  constructor({ level = SUPPORTED_LEVEL, ...options } = {}) {
    this.sections = createSectionsAt(level, options);
    this.transactions = this.sections.transactions;
    for (const name of ["two", "three"]) {
      this.changeLog({ kind: "create", name, createdBy: "", change: {} });
    }
  }

  /** Applies a command of any section. */
  apply(command) {
    return this.sections.apply(committedEntry(++this.index, { command }));
  }

  /** Applies a command of the logs section. */
  changeLog(command) {
    return this.apply({ section: LOGS, bytes: encodeLogCommand(command) });
  }

  /** Applies a transaction command, and returns its result. */
  run(command) {
    return decodeTransactionResult(
      this.apply(encodeTransactionCommand(command)).response,
    );
  }

  /** Initializes an ID. Returns the fields that identify the producer, or the status. */
  init(id, fields = {}) {
    const newProducerId = BigInt(this.index);
    const { status, producer } = this.run({
      kind: "init",
      id,
      owner: "",
      timeoutMs: 60_000,
      newProducerId,
      ...fields,
    });
    return producer ? { id, ...producer } : status;
  }

  /** Adds logs to a transaction, and returns the status. */
  add(producer, logIds = [1]) {
    return this.run({ kind: "add", ...producer, logIds }).status;
  }

  /** Ends a transaction, and returns the status. */
  end(producer, outcome) {
    return this.run({ kind: "end", ...producer, outcome }).status;
  }

  /** Applies an entry with one record of each producer. */
  append(producers, logId = 1) {
    const entry = committedEntry(++this.index, {
      logId,
      baseOffset: this.sections.logs.nextOffset(logId) ?? 0,
      recordCount: producers.length,
      marks: producers.map(({ producerId, epoch }, relativeOffset) => ({
        producerId,
        epoch,
        sequence: 1,
        relativeOffset,
        count: 1,
      })),
    });
    this.sections.producers.apply(entry);
    this.sections.logs.apply(entry);
    this.transactions.apply(entry);
  }

  /** Replaces the state with its decoded encoding, as a restart does. */
  reload() {
    const bytes = this.sections.encode();
    this.sections.reset(bytes);
    assert.deepEqual(this.sections.encode(), bytes);
  }
}
