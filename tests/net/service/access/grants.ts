/** Builds replicated rules from their text notation. */
import assert from "node:assert/strict";
import { encodeAccessCommand } from "../../../../core/cluster/access/access_state.ts";
import {
  parsePermissions,
  parsePrincipal,
} from "../../../../core/cluster/access/notation.ts";
import type {
  AccessChange,
  AccessEntry,
  Grant,
} from "../../../../core/cluster/access/types.ts";
import { executeCommand } from "../../../../net/service/replica.ts";
import type { AccessCluster } from "./cluster.ts";

/** Parses a rule such as "deny alice consume,produce:orders all:cluster". */
export function parseRule(text: string): Grant[] {
  const [effect, name, ...permissions] = text.split(" ");
  const principal = parsePrincipal(name);
  return permissions.map(parsePermissions).flatMap((parsed) => {
    assert.ok(parsed.ok && principal.ok, text);
    return parsed.value.map((permission) => ({
      kind: "grant",
      effect,
      principal: principal.value,
      ...permission,
    }));
  });
}

/** Returns the changes that store some entries. */
export function toPuts(entries: readonly AccessEntry[]): AccessChange[] {
  return entries.map((entry) => ({ operation: "put", entry }));
}

/** Replaces the grants of a cluster, and waits until all nodes have applied them. */
export async function setGrants(
  cluster: AccessCluster,
  ...rules: string[]
): Promise<void> {
  const { replica } = cluster.leader.group;
  const changes = [
    ...Array.from(
      replica.access.scan("grant"),
      ([entry]) => ({ operation: "remove", entry }),
    ),
    ...toPuts(rules.flatMap(parseRule)),
  ];
  const { revision } = replica.access;
  await cluster.settled(
    executeCommand(replica, encodeAccessCommand({ revision, changes })),
  );
  await cluster.world.converge();
}
