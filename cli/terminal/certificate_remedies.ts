/** Advice about certificates that several commands give. Each names its machine. */

/** How to renew a certificate. */
export const RENEWAL_REMEDY =
  "On the machine that has ca-key.pem, run `proglog certs renew` for its own certificates, and `proglog invite node HOST` or `proglog invite client NAME` for those of another machine";

/** How to add a host to the certificate of an agent. */
export const HOST_REMEDY =
  "On the machine that has ca-key.pem, add the host with `proglog certs renew --host HOST` for its own agent, or with `proglog invite node HOST...` for another";

/** How to obtain the first certificates of a machine. */
export const SETUP_REMEDY =
  "Create certificates with `proglog certs init` on the first machine of a new cluster. For an existing cluster, run `proglog invite` on the machine that has ca-key.pem";

/** How to continue without the key of the CA. */
export const LOST_KEY_REMEDY =
  "If the key is lost, replace the CA with `proglog certs rotate-ca` on a node, as described in docs/reference/disaster_recovery.md#lost-ca-key";
