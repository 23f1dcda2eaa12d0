/**
 * Creates the initial state of a new Raft group. Every initial member writes
 * the same first entry, a configuration that lists all of them. A node that
 * joins an existing group writes nothing and waits for the leader to contact
 * it.
 */
import { type LogIndex, logIndex, type Term, term } from "../ids.ts";
import {
  type Configuration,
  makeConfiguration,
  type Member,
} from "./configuration.ts";
import type { HardState } from "./ready.ts";

/** The term of the first entry. No election takes place in this term. */
export const BOOTSTRAP_TERM: Term = term(1);
/** The index of the entry that lists the initial members. */
export const BOOTSTRAP_INDEX: LogIndex = logIndex(1);

/**
 * The state that an initial member must persist before it starts its Raft node.
 */
export interface Bootstrap {
  readonly hardState: HardState;
  readonly entry: {
    readonly kind: "configuration";
    readonly index: LogIndex;
    readonly term: Term;
    readonly configuration: Configuration;
  };
}

/**
 * Returns the hard state and first entry of a new group with the given voters.
 * The result does not depend on the order of `members`.
 */
export function makeBootstrap(
  members: readonly Omit<Member, "role">[],
): Bootstrap {
  const configuration = makeConfiguration(
    members.map((member) => ({ ...member, role: "voter" })),
  );
  const firstEntryPoint = { index: BOOTSTRAP_INDEX, term: BOOTSTRAP_TERM };
  return {
    hardState: { term: BOOTSTRAP_TERM, votedFor: undefined, memory: "whole" },
    entry: { kind: "configuration", ...firstEntryPoint, configuration },
  };
}
