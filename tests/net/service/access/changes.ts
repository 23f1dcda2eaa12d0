/** Builds changes of access, and applies them to a cluster in virtual time. */
import {
  parsePermissions,
  parsePrincipal,
} from "../../../../core/cluster/access/notation.ts";
import { hashToken } from "../../../../net/token_hash.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { AccessCluster, toPeer } from "./cluster.ts";

export const put = (entry) => ({ operation: "put", entry });
export const create = (entry) => ({ operation: "create", entry });
export const remove = (entry) => ({ operation: "remove", entry });
export const user = (subject, state = "enabled") => ({
  kind: "user",
  subject,
  state,
});
export const role = (name) => ({ kind: "role", name });
export const member = (subject, role) => ({
  kind: "membership",
  subject,
  role,
});
export const token = (subject, text = subject) => ({
  kind: "token",
  subject,
  hash: hashToken(text),
});

/** Parses a grant such as "allow shop consume:orders". */
export function grant(text: string) {
  const [effect, principal, permission] = text.split(" ");
  return {
    kind: "grant",
    effect,
    principal: parsePrincipal(principal).value,
    ...parsePermissions(permission).value[0],
  };
}

/** Returns a call of a client. */
export function callAs(subject: string) {
  return createTestCall({ peer: toPeer(subject) });
}

/** Runs a test with a cluster, and a function that sends changes to a follower as "bob". */
export async function withChanges(
  test: (change, cluster: AccessCluster) => Promise<void>,
  options = {},
): Promise<void> {
  const cluster = await AccessCluster.start(options);
  const change = (changes, { as = "bob", ...options } = {}) =>
    cluster.settled(
      cluster.follower.service.access.change(callAs(as), {
        changes,
        ...options,
      }),
    );
  try {
    await cluster.world.converge();
    await test(change, cluster);
  } finally {
    await cluster.stop();
  }
}
