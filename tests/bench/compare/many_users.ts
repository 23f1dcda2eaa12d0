/** Fills a cluster with 10,000 users, each with a token and ten grants. */
import { createHash } from "node:crypto";
import type { AccessChange, AccessInput } from "../../../net/client/mod.ts";
import type { Context, Row } from "./runner.ts";

const USER_COUNT = 10_000;
const GRANTS_PER_USER = 10;
const USERS_PER_REQUEST = 80;

/** Returns a row in which this tree's agent has the users, and the baseline has none. */
export function withManyUsers(row: Row): Row {
  return { ...row, isExclusive: true, prepare: addUsers };
}

async function addUsers({ deployment, system }: Context): Promise<void> {
  if (system.isBaseline) return;
  await using client = deployment.connect();
  for (let first = 0; first < USER_COUNT; first += USERS_PER_REQUEST) {
    const entries = Array.from(
      { length: USERS_PER_REQUEST },
      (_, n) => listEntries(first + n),
    );
    await client.access.change(
      entries.flat().map((entry): AccessChange => ({
        operation: "put",
        entry,
      })),
    );
  }
}

/** Returns the entries of one user. The first user is the writer, and the others have a denial. */
function listEntries(index: number): AccessInput[] {
  const subject = index === 0 ? "root" : `user-${index}`;
  return [
    { kind: "user", subject },
    {
      kind: "token",
      subject,
      hash: createHash("sha256").update(crypto.randomUUID()).digest("hex"),
    },
    ...Array.from({ length: GRANTS_PER_USER }, (_, n): AccessInput => ({
      kind: "grant",
      principal: { kind: "user", name: subject },
      resource: { kind: "log", name: `${subject}-${n}`, isPrefix: n % 2 === 0 },
      action: "produce",
      effect: index > 0 && n === 0 ? "deny" : "allow",
    })),
  ];
}
