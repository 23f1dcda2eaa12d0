/**
 * Applies changes to a state from which damage has removed earlier ones. The leader
 * had checked them against the complete state, so they had succeeded. Rejecting
 * their command now would also undo the revocations in it.
 */
import { isProglogError } from "../../errors.ts";
import type { Draft } from "./changes.ts";
import type { AccessChange } from "./types.ts";

/** Applies a change after the lost changes that it implies, or skips it if it still fails. */
export function applyAfterLoss(draft: Draft, change: AccessChange): void {
  for (const step of [...inferLostChanges(draft, change), change]) {
    try {
      draft.apply(step);
    } catch (error) {
      if (!isProglogError(error)) throw error;
    }
  }
}

function* inferLostChanges(
  { store }: Draft,
  { operation, entry }: AccessChange,
): Generator<AccessChange> {
  const exists = store.find(entry) !== undefined;
  if (operation === "remove") {
    if (exists) return;
    // A file may also list the user or the token.
    if (entry.kind === "user") yield { operation: "put", entry };
    if (entry.kind === "token") {
      yield { operation: "put", entry: { ...entry, isRevoked: true } };
    }
    return;
  }
  if (operation === "create" && exists) yield { operation: "remove", entry };
  if (entry.kind === "membership") yield putRole(entry.role);
  if (entry.kind === "grant" && entry.principal.kind === "role") {
    yield putRole(entry.principal.name);
  }
}

function putRole(name: string): AccessChange {
  return { operation: "put", entry: { kind: "role", name } };
}
