/**
 * Loads the certificates, tokens and ACL of an agent, and reloads them when
 * their files change.
 */
import { isIP } from "node:net";
import { ProglogError } from "../../core/errors.ts";
import { CertificateExpiries } from "./certificate_expiries.ts";
import { digestSet } from "../auth/digest.ts";
import type { Authorizer } from "../auth/authorizer.ts";
import { openAuthorizer, watchAcl } from "../auth/authorizer_reload.ts";
import { concatPem } from "../../certs/pem.ts";
import { UNCHECKED_REASON } from "../../certs/chain_verifier.ts";
import {
  type CertificateMaterial,
  type CertificateUse,
  findChainProblem,
  findPeerProblem,
  findPurposeProblem,
  findServerProblem,
} from "../../certs/material.ts";
import {
  type CertificateFiles,
  readOwnCertificate,
} from "../auth/certificate_files.ts";
import { watchCertificate } from "../auth/certificate_watch.ts";
import { isLoopback } from "../auth/loopback.ts";
import { type TokenReloadResult, TokenStore } from "../auth/tokens.ts";
import { parseAddress } from "../transport/certificate_hosts.ts";
import type { TlsMaterial } from "../transport/types.ts";
import type { DialMaterial } from "../transport/connector.ts";
import { TrustedConnections } from "../transport/trusted_connections.ts";
import { formatEndpoint } from "../../core/address.ts";
import { createSecondAlignedScheduler } from "../../core/timing/whole_second.ts";
import type { AgentOptions } from "./agent_config.ts";
import {
  AclGuard,
  createAllowAllGuard,
  type GuardSource,
} from "../service/access/guard.ts";
import { LOG_MESSAGES } from "../telemetry/log_messages.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";
import {
  checkAdvertisedHost,
  expectsPeers,
  findAdvertisedHostMismatch,
} from "./advertised_host.ts";

interface Watch {
  stop(): void;
}

/** The certificates and the access control of an agent, as its subsystems use them. */
export type Security =
  & Pick<SecurityPart, Exclude<keyof SecurityPart, "name">>
  & Part;

/**
 * Provides the current TLS material and access control to the other subsystems.
 */
export class SecurityPart implements Part {
  readonly name = "security";
  readonly #options: AgentOptions;
  readonly #host: Host;
  readonly #watches: Watch[] = [];
  readonly #expiries: CertificateExpiries;
  readonly #caFingerprints = new Map<CertificateUse, readonly string[]>();
  /** The reason why the last reload of a certificate failed, if it did. */
  readonly #reloadErrors = new Map<CertificateUse, string>();
  /** The reason why other agents reject the peer certificate in use, if they do. */
  #peerProblem: string | undefined;
  #filePolicy: Pick<Authorizer, "digest"> | undefined;
  readonly #rotationListeners: ((material: TlsMaterial) => void)[] = [];
  readonly #reloadListeners: (() => void)[] = [];
  #guard: GuardSource = createAllowAllGuard();
  #tokens: TokenStore | undefined;
  #tls: TlsMaterial | undefined;
  #peerTls: DialMaterial | undefined;

  constructor(options: AgentOptions, host: Host) {
    this.#options = options;
    this.#host = host;
    this.#expiries = new CertificateExpiries(host);
  }

  /** See `CertificateExpiries.chains`. The map is empty without TLS. */
  get chainExpiries(): ReadonlyMap<CertificateUse | "ca", number> {
    return this.#expiries.chains;
  }

  /** The SHA-256 fingerprint of the CA of the peer certificate, or undefined without TLS. */
  get peerRootFingerprint(): string | undefined {
    return this.#expiries.peerRootFingerprint;
  }

  /** The digests of the loaded files that all nodes should share, or none without TLS. */
  get digests(): Readonly<Record<string, string>> {
    if (this.#filePolicy === undefined) return {};
    return {
      policy: this.#filePolicy.digest,
      tokens: this.#tokens?.digest ?? digestSet([]),
      ca: digestSet(
        [...this.#caFingerprints].map(([use, all]) => [use, digestSet(all)]),
      ),
    };
  }

  /** The server's TLS material, or undefined with --insecure. */
  get tls(): TlsMaterial | undefined {
    return this.#tls;
  }

  /**
   * The TLS material for connections to peers, or undefined with --insecure.
   */
  get peerTls(): DialMaterial | undefined {
    return this.#peerTls;
  }

  /** The earliest expiry time of the certificates and their CAs, or undefined without TLS. */
  get expiryMs(): number | undefined {
    return this.#expiries.earliestMs;
  }

  /** The earliest expiry time of the leaf certificates, or undefined without TLS. */
  get leafExpiryMs(): number | undefined {
    return this.#expiries.leafMs;
  }

  /**
   * The reason why the certificate files were not reloaded, or why other agents reject
   * the peer certificate in use. It is undefined if there is no such problem.
   */
  get certificateProblem(): string | undefined {
    return this.#peerProblem ?? this.#reloadErrors.get("peer") ??
      this.#reloadErrors.get("server");
  }

  /**
   * The tokens of callers without a certificate, or undefined if such callers
   * are rejected.
   */
  get tokens(): TokenStore | undefined {
    return this.#tokens;
  }

  /** The guard that authorizes calls. It allows everything with --insecure. */
  get guard(): GuardSource {
    return this.#guard;
  }

  /**
   * Registers a listener that is called with the new server certificate after
   * each reload.
   */
  onRotation(listener: (material: TlsMaterial) => void): void {
    this.#rotationListeners.push(listener);
  }

  /** Registers a listener that is called when a reloaded certificate is in use. */
  onReload(listener: () => void): void {
    this.#reloadListeners.push(listener);
  }

  async start(): Promise<void> {
    const { security } = this.#options;
    if (security.kind === "insecure") return this.#startInsecure();
    this.#tls = this.#readCertificate(security.server, "server");
    checkAdvertisedHost(this.#options, this.#tls, this.#host.logger);
    const peer = this.#readCertificate(security.peer, "peer");
    const trustedConnections = this.#createTrustedConnections(peer.ca);
    this.#peerTls = { ...peer, trustMonitor: trustedConnections };
    this.#checkPeer();
    this.#watchCertificate(security.server, "server", (material) => {
      const hasPeers = expectsPeers(this.#options) ||
        trustedConnections.count > 0;
      this.#rejectUnusableServer(security.server, { material, hasPeers });
      this.#tls = material;
      for (const listener of this.#rotationListeners) listener(material);
    });
    this.#watchCertificate(security.peer, "peer", (material) => {
      this.#rejectUnusablePeer(security.peer, material);
      this.#peerTls = { ...material, trustMonitor: trustedConnections };
      trustedConnections.setCa(material.ca);
    });
    if (security.tokensFile !== undefined) {
      this.#loadAndWatchTokens(security.tokensFile);
    }
    await this.#startAcl(security);
  }

  #loadAndWatchTokens(path: string): void {
    const { clock } = this.#host;
    const tokens = new TokenStore(path, clock);
    this.#tokens = tokens;
    this.#watches.push(tokens.watch({
      path,
      scheduler: createSecondAlignedScheduler(this.#host),
      onReload: (change) => this.#logTokenChange(path, change),
    }));
  }

  #logTokenChange(file: string, change: TokenReloadResult): void {
    const { logger } = this.#host;
    switch (change.kind) {
      case "loaded":
        return logger.info("reloaded the tokens");
      case "partly_loaded":
        return logger.error(
          "reloaded the tokens; tokens on invalid lines are rejected",
          { file, error: change.error },
        );
      case "unreadable":
        return logger.error(
          "cannot read the tokens file: all tokens will be rejected five minutes after the first failure",
          { file, error: change.error },
        );
    }
  }

  stop(): Promise<void> {
    for (const watch of this.#watches) watch.stop();
    this.#expiries.stop();
    return Promise.resolve();
  }

  /**
   * Returns a tracker that closes outgoing connections when their certificate
   * is no longer trusted.
   */
  #createTrustedConnections(ca: string): TrustedConnections {
    const { clock, scheduler, logger } = this.#host;
    return new TrustedConnections({
      ca,
      clock,
      scheduler,
      onDistrusted: (socket, reason, address) => {
        logger.warn(LOG_MESSAGES.closedUntrustedLink, { address, reason });
        socket.destroy(new Error(reason));
      },
    });
  }

  #startInsecure(): void {
    const { rpcAddress } = this.#options;
    if (!isLoopback(rpcAddress.host)) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot run with --insecure on ${
          formatEndpoint(rpcAddress)
        }: it is not a loopback address`,
      );
    }
    this.#host.logger.warn(
      "insecure: no encryption or authentication; every user of this machine has full access",
    );
  }

  #readCertificate(
    files: CertificateFiles,
    use: CertificateUse,
  ): CertificateMaterial {
    const nowMs = this.#host.clock.wallMs();
    const material = readOwnCertificate(files, { use, nowMs });
    this.#recordMaterial(files, { use, material });
    return material;
  }

  #recordMaterial(
    files: CertificateFiles,
    { use, material }: {
      readonly use: CertificateUse;
      readonly material: CertificateMaterial;
    },
  ): void {
    this.#caFingerprints.set(use, material.caFingerprints);
    this.#expiries.record(use, { files, material });
    this.#reloadErrors.delete(use);
    // The agent still uses it, because its clients may trust other CAs.
    const nowMs = this.#host.clock.wallMs();
    const problem = use === "server"
      ? findServerProblem(material, { nowMs })
      : findPeerProblem(material, nowMs);
    if (problem === undefined) return;
    this.#host.logger.warn(
      "agents and commands that use the same CA file will reject this certificate",
      { file: files.certFile, ca_file: files.caFile, problem },
    );
  }

  /** Watches a certificate's files. `listener` can throw to keep the old certificate. */
  #watchCertificate(
    files: CertificateFiles,
    use: CertificateUse,
    listener: (material: CertificateMaterial) => void,
  ): void {
    const { logger, clock } = this.#host;
    this.#watches.push(watchCertificate({
      files,
      use,
      clock,
      scheduler: createSecondAlignedScheduler(this.#host),
      onChange: (material) => {
        rejectUncheckedChain(files, findChainProblem(material, clock.wallMs()));
        listener(material);
        this.#recordMaterial(files, { use, material });
        this.#checkPeer();
        for (const notify of this.#reloadListeners) notify();
        logger.info("reloaded the certificates", {
          file: files.certFile,
          valid_until: new Date(material.expiry.atMs).toISOString(),
        });
      },
      onError: (error) => {
        this.#reloadErrors.set(
          use,
          `the previous certificate is still in use: ${error.message}`,
        );
        logger.error(
          "kept the old certificates because the new ones are invalid",
          {
            error,
          },
        );
      },
    }));
  }

  /**
   * Throws `invalid_argument` if a new server certificate would fail connections that
   * the current one serves. The host and the CA matter only to a node with peers: the
   * clients of a single node may reach it by any name, and may trust other CAs.
   */
  #rejectUnusableServer(
    files: CertificateFiles,
    { material, hasPeers }: {
      readonly material: CertificateMaterial;
      readonly hasPeers: boolean;
    },
  ): void {
    // Either file counts, because the two are not reloaded at the same moment.
    const ca = concatPem(this.#peerTls!.ca, material.ca);
    const findProblem = (cert: string): string | undefined =>
      findPurposeProblem(cert, "serverAuth") ??
        (hasPeers ? this.#findServerProblemForPeers({ cert, ca }) : undefined);
    const problem = findProblem(material.cert);
    if (problem === undefined) return;
    if (findProblem(this.#tls!.cert) !== undefined) return;
    throw unusableCertificateError(files, problem);
  }

  /** Returns the reason why an agent that trusts `ca` would reject a server certificate. */
  #findServerProblemForPeers(
    material: Pick<CertificateMaterial, "cert" | "ca">,
  ): string | undefined {
    const mismatch = findAdvertisedHostMismatch(this.#options, material.cert);
    if (mismatch !== undefined) {
      return `it ${mismatch.problem}. To repair it, ${mismatch.remedy}`;
    }
    const { advertiseRpcAddress, rpcAddress } = this.#options;
    const { host } = advertiseRpcAddress ?? rpcAddress;
    const problem = findServerProblem(material, {
      nowMs: this.#host.clock.wallMs(),
      host: isIP(host) === 0 ? host : parseAddress(host),
    });
    return problem && `other nodes would reject it: ${problem}`;
  }

  /**
   * Throws `invalid_argument` if other nodes would reject a new peer certificate, but
   * accept the current one. It does not throw if the trusted CAs have changed too: a
   * step of a rotation, such as the removal of a CA, must take effect. A certificate
   * that arrives before its CA is loaded when the CA file changes.
   */
  #rejectUnusablePeer(
    files: CertificateFiles,
    material: CertificateMaterial,
  ): void {
    const problem = this.#findPeerProblem(material);
    if (problem === undefined || material.ca !== this.#peerTls!.ca) return;
    if (this.#peerProblem !== undefined) return;
    throw unusableCertificateError(
      files,
      `other nodes would reject it: ${problem}`,
    );
  }

  /** Records whether other agents reject the peer certificate in use. */
  #checkPeer(): void {
    const { cert, ca } = this.#peerTls!;
    const problem = this.#findPeerProblem({ cert: cert!, ca });
    this.#peerProblem = problem &&
      `other nodes reject the peer certificate: ${problem}`;
  }

  /**
   * Returns the reason why an agent with the same CA files would reject a peer
   * certificate. Its listener verifies peers with the CA file of the server.
   */
  #findPeerProblem(
    { cert, ca }: Pick<CertificateMaterial, "cert" | "ca">,
  ): string | undefined {
    // Either file counts, because the two are not reloaded at the same moment.
    const trusted = concatPem(this.#tls!.ca, ca);
    return findPeerProblem({ cert, ca: trusted }, this.#host.clock.wallMs());
  }

  async #startAcl(
    security: AgentOptions["security"] & { kind: "tls" },
  ): Promise<void> {
    const { logger } = this.#host;
    const authorizer = await openAuthorizer(security.acl);
    this.#filePolicy = authorizer;
    this.#guard = new AclGuard(authorizer, this.#tokens);
    this.#warnAboutIneffectiveRules(authorizer);
    this.#watches.push(watchAcl({
      files: security.acl,
      authorizer,
      scheduler: createSecondAlignedScheduler(this.#host),
      onReload: (result) => {
        if (!result.ok) {
          logger.error("kept the old policy because the new one is invalid", {
            error: result.error,
          });
          return;
        }
        logger.info("reloaded the policy");
        this.#warnAboutIneffectiveRules(authorizer);
      },
    }));
  }

  /**
   * Warns about rules that grant nothing: malformed rules for resources, and
   * patterns that the model compares literally, as one with `==` matchers does.
   */
  #warnAboutIneffectiveRules(
    { literalPatterns, ineffectiveRules }: Authorizer,
  ): void {
    if (ineffectiveRules.length > 0) {
      this.#host.logger.warn("the policy contains rules that grant nothing", {
        count: ineffectiveRules.length,
        first: ineffectiveRules[0],
      });
    }
    if (literalPatterns.length === 0) return;
    this.#host.logger.warn(
      "the policy contains patterns that the ACL model compares literally",
      { patterns: literalPatterns.join(", ") },
    );
  }
}

/** Throws `invalid_argument` if the problem of a chain is that no agent can check it. */
function rejectUncheckedChain(
  files: CertificateFiles,
  problem: string | undefined,
): void {
  if (!problem?.startsWith(UNCHECKED_REASON)) return;
  throw unusableCertificateError(files, problem);
}

function unusableCertificateError(
  { certFile: path }: CertificateFiles,
  problem: string,
): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot use ${path}: ${problem}`,
    {
      details: { path, kind: "own_certificate" },
    },
  );
}
