/** Describes the tokens and client certificates that expire, for commands and the console. */
import { quoteName } from "../../core/names.ts";
import { formatDuration } from "../../core/text/units.ts";
import { formatCommand } from "../text/command_line.ts";

/** The fields of the message ExpiringCredential. */
interface ExpiringCredential {
  readonly kind: string;
  readonly id: string;
  readonly subject: string;
  readonly untilMs: bigint | string;
  readonly isUrgent: boolean;
}

/** A node, with its status if it has responded. */
interface NodeReport {
  readonly status:
    | {
      readonly expiringCredentials?: readonly ExpiringCredential[];
      readonly expiringCredentialCount?: number;
    }
    | undefined;
}

/** A credential that needs to be replaced. */
export interface CredentialExpiry {
  /** The subject of the credential. It is empty in the entry that counts omitted ones. */
  readonly subject: string;
  /** Whether it affects the status of the cluster. Otherwise it is only a notice. */
  readonly isUrgent: boolean;
  readonly problem: string;
  readonly remedy: string;
}

/** Returns the expiries that the nodes report. One that several report appears once. */
export function listCredentialExpiries(
  nodes: readonly NodeReport[],
  nowMs: number,
): CredentialExpiry[] {
  const reports = nodes.flatMap(({ status }) =>
    status?.expiringCredentials ?? []
  ).sort((a, b) => Number(a.untilMs) - Number(b.untilMs));
  const expiries = [...Map.groupBy(reports, ({ id }) => id).values()].map((
    copies,
  ) => describe(copies.find(({ isUrgent }) => isUrgent) ?? copies[0]!, nowMs));
  const omitted = Math.max(
    ...nodes.map(({ status }) => status?.expiringCredentialCount ?? 0),
  ) - expiries.length;
  if (omitted <= 0) return expiries;
  return [...expiries, {
    subject: "",
    isUrgent: false,
    problem: `at least ${omitted} more credentials expire soon`,
    remedy: "They appear here when those above have been replaced",
  }];
}

/** Returns one line for each expiry that does not affect the status of the cluster. */
export function listCredentialNotices(
  nodes: readonly NodeReport[],
  nowMs: number,
): string[] {
  return listCredentialExpiries(nodes, nowMs).filter(({ isUrgent }) =>
    !isUrgent
  )
    .map(({ problem, remedy }) => `${problem}. ${remedy}`);
}

function describe(
  credential: ExpiringCredential,
  nowMs: number,
): CredentialExpiry {
  const { kind, id, subject, isUrgent } = credential;
  const remainingMs = Number(credential.untilMs) - nowMs;
  const duration = formatDuration(Math.abs(remainingMs));
  const noun = kind === "certificate" ? "client certificate" : "token";
  const state = remainingMs > 0
    ? `is in use, and expires in ${duration}`
    : `was in use, and expired ${duration} ago`;
  return {
    subject,
    isUrgent,
    problem: `the ${noun} ${id.slice(0, 12)} of ${quoteName(subject)} ${state}`,
    remedy: getRemedy(credential),
  };
}

function getRemedy({ kind, id, subject }: ExpiringCredential): string {
  const run = (name: string, argument: string): string =>
    `\`${formatCommand(name, [argument])}\``;
  if (kind === "certificate") {
    const revoke = formatCommand("users cert revoke", [subject], {
      "key-id": id,
    });
    return `Give its clients a new one from ${
      run("invite client", subject)
    }, \`proglog certs renew\` or your own CA, or retire it with \`${revoke}\``;
  }
  const [issue, revoke] = kind === "token"
    ? ["users token create", "users token revoke"]
    : ["tokens issue", "tokens revoke"];
  return `Give its clients a new one from ${
    run(issue, subject)
  }, or retire it with ${run(revoke, id)}`;
}
