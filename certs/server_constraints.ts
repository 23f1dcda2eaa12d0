/**
 * Checks that a trusted path allows its leaf to serve a host: the extended key usages
 * and the name constraints (RFC 5280 sections 4.2.1.12 and 4.2.1.10). The runtime does
 * this too, except in the case that chain_verifier.ts describes, and for a common name.
 */
import {
  type Certificate,
  EXTENSION,
  hasPurpose,
  readExtension,
} from "./certificate.ts";
import type { Rejection, TrustedPath } from "./chain_verifier.ts";
import { decodeLatin1, type DerValue, readDer, TAG } from "./der.ts";

/** A DNS name, or the 4 or 16 bytes of an IP address. */
export type Host = string | Uint8Array;

/** The tags of the two lists in the name constraints. */
const SUBTREES_TAG = { permitted: 0xa0, excluded: 0xa1 } as const;

/**
 * Returns a rejection if a path is not valid for a server. Without `host`, it checks only
 * the purpose.
 */
export function checkServerConstraints(
  { certificates }: Pick<TrustedPath, "certificates">,
  host: Host | undefined,
): Rejection | undefined {
  if (
    !certificates.every((certificate) => hasPurpose(certificate, "serverAuth"))
  ) {
    return {
      kind: "invalid_certificate",
      reason:
        "the certificate is not valid for a server: it or one of its CAs lacks the purpose serverAuth",
    };
  }
  const issuers = certificates.slice(0, -1);
  if (host === undefined || issuers.every((ca) => allowsHost(ca, host))) {
    return undefined;
  }
  return {
    kind: "invalid_certificate",
    reason: "the certificate's CA may not issue certificates for this host",
  };
}

function allowsHost({ tbsFields }: Certificate, host: Host): boolean {
  const lists = readExtension(EXTENSION.nameConstraints, tbsFields);
  if (typeof lists === "string") return lists === "missing";
  const nameTag = typeof host === "string" ? TAG.dnsName : TAG.ipAddress;
  const listBases = (listTag: number): DerValue[] =>
    lists.filter(({ tag }) => tag === listTag)
      .flatMap(({ content }) => readDer(content) ?? [])
      .flatMap((subtree) => readDer(subtree.content)?.[0] ?? [])
      .filter(({ tag }) => tag === nameTag);
  const contains = (base: DerValue): boolean =>
    typeof host === "string" ? isInDomain(host, base) : isInNetwork(host, base);
  const permitted = listBases(SUBTREES_TAG.permitted);
  if (listBases(SUBTREES_TAG.excluded).some(contains)) return false;
  return permitted.length === 0 || permitted.some(contains);
}

/** Reports whether a name is in a domain. With a leading dot, only subdomains are. */
function isInDomain(host: string, base: DerValue): boolean {
  const name = host.toLowerCase().replace(/\.$/, "");
  const domain = decodeLatin1(base).toLowerCase();
  if (domain === "" || domain.startsWith(".")) return name.endsWith(domain);
  return name === domain || name.endsWith(`.${domain}`);
}

/** Reports whether an address is in a network, which is an address and a mask. */
function isInNetwork(address: Uint8Array, { content }: DerValue): boolean {
  return content.length === 2 * address.length &&
    address.every((byte, index) =>
      ((byte ^ content[index]!) & content[address.length + index]!) === 0
    );
}
