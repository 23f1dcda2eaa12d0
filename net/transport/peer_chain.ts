/** Reads the certificates that the remote end of a TLS connection has sent. */
import type {
  DetailedPeerCertificate,
  PeerCertificate,
  TLSSocket,
} from "node:tls";
import { CHAIN_LENGTH_MAX } from "../../certs/chain_verifier.ts";

/**
 * Works around two faults of Deno's `getPeerCertificate(true)`, which the runtime also
 * calls itself after a client's handshake:
 *
 * - It throws if a certificate after the leaf is malformed, so the remote end could end
 *   the process. The guarded socket reports only the leaf.
 * - It parses every trusted CA, which takes long for a system's bundle. The guarded socket
 *   reuses the result within one turn of the event loop.
 */
export function guardChainReads(socket: TLSSocket): void {
  const read = socket.getPeerCertificate.bind(socket);
  let recent: PeerCertificate | undefined;
  const readWithIssuers = (): PeerCertificate => {
    queueMicrotask(() => recent = undefined);
    try {
      return read(true);
    } catch {
      return read(false);
    }
  };
  socket.getPeerCertificate =
    ((withIssuers: boolean) =>
      withIssuers ? recent ??= readWithIssuers() : read(false)) as typeof read;
}

/**
 * Returns the DER certificates of a socket's remote end, leaf first. The socket must
 * have passed `guardChainReads`.
 */
export function readPeerChain(socket: TLSSocket): Uint8Array[] {
  const leaf = socket.getPeerCertificate(true);
  const chain = new Set<DetailedPeerCertificate>();
  let next: DetailedPeerCertificate | undefined = leaf;
  // A self-signed root refers to itself as its issuer.
  while (next?.raw !== undefined && !chain.has(next)) {
    if (chain.size === CHAIN_LENGTH_MAX) break;
    chain.add(next);
    next = next.issuerCertificate;
  }
  return [...chain].map(({ raw }) => raw);
}
