/** Records an invited client's user, certificate and grants in the cluster. */
import { X509Certificate } from "node:crypto";
import { formatGrant } from "../../../core/cluster/access/notation.ts";
import type { Grant } from "../../../core/cluster/access/types.ts";
import type { AccessChange } from "../../../net/access_types.ts";
import type { ClientOptions } from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { toCertificateEntry } from "../access/certificates.ts";
import type { ClientInvitation } from "./invitation.ts";
import { inviteError } from "./survey.ts";

/**
 * Registers the certificate of an invitation, and returns notes for the operator. With
 * grants, it also creates a missing user. If there is neither a grant nor a user, it
 * changes nothing.
 */
export async function registerClient(
  { invitation: { name: subject, cert }, grants, connection }: {
    readonly invitation: ClientInvitation;
    readonly grants: readonly Grant[];
    readonly connection: ClientOptions | undefined;
  },
): Promise<string[]> {
  if (connection === undefined) {
    throw inviteError(
      "no agent is running on this machine to look up the user. Start it with `proglog agent`, or select another machine's agent with --addr",
    );
  }
  const certificate = toCertificateEntry(subject, new X509Certificate(cert));
  const revocation =
    `To withdraw the invitation, run \`proglog users cert revoke ${subject} --key-id ${certificate.keyId}\` on this machine.`;
  return await withClient(connection, async ({ access }) => {
    const { entries } = await access.listPage({ kinds: ["user"], subject });
    const state = entries.find((entry) => entry.kind === "user")?.state;
    if (state === "disabled") {
      throw inviteError(
        `the user ${subject} is disabled. On this machine, run \`proglog users enable ${subject}\``,
      );
    }
    if (grants.length === 0 && state === "deleted") {
      throw inviteError(
        `the user ${subject} was deleted. Add --grant to create a new user with that name`,
      );
    }
    if (grants.length === 0 && state === undefined) {
      return [
        `No access was granted. To add some, run \`proglog access grant ${subject} consume:TOPIC\` on this machine.`,
        revocation,
      ];
    }
    const changes: AccessChange[] = [
      { operation: "put", entry: certificate },
      ...grants.map((entry) => ({ operation: "put", entry } as const)),
    ];
    const isNew = state !== "enabled";
    if (isNew) {
      changes.unshift({
        operation: "create",
        entry: { kind: "user", subject },
      });
    }
    const { unconfirmed } = await access.change(changes);
    return [
      isNew
        ? `Created the user ${subject}, and registered its certificate.`
        : `Registered another certificate for the user ${subject}. Earlier ones remain valid.`,
      ...grants.map((grant) => `  ${formatGrant(grant)}`),
      ...unconfirmed.map((name) =>
        `The node ${name} has not confirmed the change.`
      ),
      revocation,
    ];
  });
}
