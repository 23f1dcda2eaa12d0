/** Issues certificates that `proglog certs` does not, as another CA may. */
import { PEER_URI } from "../../certs/subject.ts";
import { createCertificate } from "../../certs/x509.ts";
import { DAY_MS } from "../../core/timing/time.ts";

const LEAF_DAYS = 90;

/**
 * Replaces NAME.pem and its key in a directory, and returns the expiry time of the chain.
 * Its root is the CA of `caDirectory`. With `issuerDays`, it has an intermediate CA that
 * expires after that many days.
 */
export function installCertificate(
  directory: string,
  name: string,
  options = {},
): number {
  const { caDirectory = directory, issuerDays } = options;
  const { isForClients = true, isForServers = true } = options;
  const { hosts = ["localhost", "127.0.0.1"] } = options;
  const nowMs = Math.floor(Date.now() / 1_000) * 1_000;
  const issue = (fields, days, issuer) =>
    createCertificate({
      ...{ hosts: [], uris: [], ...fields },
      notBeforeMs: nowMs - 2 * DAY_MS,
      notAfterMs: nowMs + days * DAY_MS,
    }, issuer);
  const root = {
    certificatePem: Deno.readTextFileSync(`${caDirectory}/ca.pem`),
    keyPem: Deno.readTextFileSync(`${caDirectory}/ca-key.pem`),
  };
  const intermediate = issuerDays &&
    issue({ commonName: "Issuing CA", use: { kind: "ca" } }, issuerDays, root);
  const leaf = issue(
    {
      commonName: name,
      use: { kind: "leaf", server: isForServers, client: isForClients },
      hosts,
      uris: name === "peer" ? [PEER_URI] : [],
    },
    LEAF_DAYS,
    intermediate ?? root,
  );
  const chain = leaf.certificatePem + (intermediate?.certificatePem ?? "");
  Deno.writeTextFileSync(`${directory}/${name}.pem`, chain);
  Deno.writeTextFileSync(`${directory}/${name}-key.pem`, leaf.keyPem);
  return nowMs + (issuerDays ?? LEAF_DAYS) * DAY_MS;
}
