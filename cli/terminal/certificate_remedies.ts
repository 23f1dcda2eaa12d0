/** Advice about certificates that several commands give. Each names its machine. */

/** How to renew a certificate. */
export const RENEWAL_REMEDY =
  "On the machine that has ca-key.pem, run `proglog certs renew` for its own certificates, and `proglog invite node HOST` or `proglog invite client NAME` for those of another machine. With your own CA, have it issue new ones";

/** How to add a host to the certificate of an agent. */
export const HOST_REMEDY =
  "On the machine that has ca-key.pem, add the host with `proglog certs renew --host HOST` for its own node, or with `proglog invite node HOST...` for another. With your own CA, have it issue a certificate that names the host";

/** Returns how to repair an agent whose handshake has failed, by the kind of the error. */
export function getHandshakeRemedy(kind: unknown): string {
  switch (kind) {
    case "certificate_host":
      return HOST_REMEDY;
    case "server_untrusted":
      return "If the cluster has a new CA, as during `proglog certs rotate-ca`, copy its ca.pem to this machine, or invite this machine again. Otherwise, give the node a certificate from the CA of the other nodes, followed by its intermediate CAs";
    case "server_certificate":
      return `Replace its certificate, which it reloads without a restart. ${RENEWAL_REMEDY}`;
    default:
      return "Give it the same CA file and tokens as the other nodes";
  }
}

/** How to obtain the first certificates of a machine. */
export const SETUP_REMEDY =
  "Create certificates with `proglog certs init` on the first machine of a new cluster. For an existing cluster, run `proglog invite` on the machine that has ca-key.pem";

/** How to continue without the key of the CA. */
export const LOST_KEY_REMEDY =
  "If the key is lost, replace the CA with `proglog certs rotate-ca` on a node, as described in docs/reference/disaster_recovery.md#lost-ca-key";
