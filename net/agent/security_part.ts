/**
 * Certificates and the ACL of an agent: read at the start, read again when
 * their files change. Others ask for `tls` and `guard`.
 */
import { ProglogError } from "../../core/errors.ts";
import type { Authorizer } from "../auth/authorizer.ts";
import { DAYS_LEFT_WARNING } from "../auth/certificate_report.ts";
import { openAuthorizer, watchAcl } from "../auth/authorizer_reload.ts";
import {
  type CertificateFiles,
  type CertificateMaterial,
  type CertificateUse,
  readOwnCertificate,
} from "../auth/certificate_files.ts";
import { watchCertificate } from "../auth/certificate_watch.ts";
import { isLoopback } from "../auth/insecure.ts";
import { TokenBook, type TokenChange } from "../auth/tokens.ts";
import { addressOf, type TlsMaterial } from "../transport/types.ts";
import {
  certificateHosts,
  type DialMaterial,
  identityError,
} from "../transport/connector.ts";
import { TrustedConnections } from "../transport/trusted_connections.ts";
import { formatEndpoint } from "../../core/address.ts";
import { atWholeSeconds } from "../../core/whole_second.ts";
import type { AgentOptions } from "./agent_config.ts";
import { AclGuard, type Guard, openGuard } from "../service/guard.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";
import { X509Certificate } from "node:crypto";
import { dirname, join } from "node:path";
import { SECURITY_FILES } from "../auth/security_files.ts";
import { isThere } from "../os/files.ts";
import { environment } from "../os/process.ts";
import type { Logger } from "../telemetry/logger.ts";

const DAY_MS = 86_400_000;

interface Watch {
  stop(): void;
}

export class SecurityPart implements Part {
  readonly name = "security";
  readonly #options: AgentOptions;
  readonly #host: Host;
  readonly #watches: Watch[] = [];
  /** When the certificates or authorities above them end; empty without TLS. */
  readonly certificates = new Map<CertificateUse, number>();
  readonly #ends = new Map<CertificateUse, number>();
  readonly #onRotation: ((material: TlsMaterial) => void)[] = [];
  #guard: Guard = openGuard();
  #tokens: TokenBook | undefined;
  #tls: TlsMaterial | undefined;
  #peerTls: DialMaterial | undefined;

  constructor(options: AgentOptions, host: Host) {
    this.#options = options;
    this.#host = host;
  }

  /** Undefined with --insecure. */
  get tls(): TlsMaterial | undefined {
    return this.#tls;
  }

  /** Shown to peers that this agent dials; undefined with --insecure. */
  get peerTls(): DialMaterial | undefined {
    return this.#peerTls;
  }

  /**
   * When the first of the certificates ends; undefined without TLS. Authorities above
   * them do not count: others may trust the certificate by another way.
   */
  get endsMs(): number | undefined {
    const ends = [...this.#ends.values()];
    return ends.length === 0 ? undefined : Math.min(...ends);
  }

  /** Of callers without a certificate; undefined where they are refused. */
  get tokens(): TokenBook | undefined {
    return this.#tokens;
  }

  get guard(): Guard {
    return this.#guard;
  }

  /** Called with the new certificate whenever the files have changed. */
  onRotation(take: (material: TlsMaterial) => void): void {
    this.#onRotation.push(take);
  }

  async start(): Promise<void> {
    const { security } = this.#options;
    if (security.kind === "insecure") return this.#startInsecure();
    this.#tls = this.#read(security.server, "server");
    checkAdvertisedHost(this.#options, this.#tls, this.#host.logger);
    const peer = this.#read(security.peer, "peer");
    const trusted = this.#trustedConnections(peer.ca);
    this.#peerTls = { ...peer, trusted };
    this.#watchCertificate(security.server, "server", (material) => {
      this.#tls = material;
      for (const take of this.#onRotation) take(material);
    });
    this.#watchCertificate(security.peer, "peer", (material) => {
      this.#peerTls = { ...material, trusted };
      trusted.setAuthority(material.ca);
    });
    if (security.tokensFile !== undefined) {
      this.#readTokens(security.tokensFile);
    }
    await this.#startAcl(security);
  }

  #readTokens(path: string): void {
    const { clock } = this.#host;
    const tokens = new TokenBook(path, clock);
    this.#tokens = tokens;
    this.#watches.push(tokens.watch({
      path,
      scheduler: atWholeSeconds(this.#host),
      report: (change) => this.#tellTokens(path, change),
    }));
  }

  #tellTokens(file: string, change: TokenChange): void {
    const { logger } = this.#host;
    switch (change.kind) {
      case "taken":
        return logger.info("took the new tokens into use");
      case "partly_taken":
        return logger.error(
          "took the new tokens into use, and refuses those of the lines that cannot be read",
          { file, error: change.error },
        );
      case "unreadable":
        return logger.error(
          "cannot read the tokens file: all its tokens are refused five minutes after the first such line",
          { file, error: change.error },
        );
    }
  }

  stop(): Promise<void> {
    for (const watch of this.#watches) watch.stop();
    return Promise.resolve();
  }

  /** Those that this agent has dialled, to peers and to leaders. */
  #trustedConnections(ca: string): TrustedConnections {
    const { clock, scheduler, logger } = this.#host;
    return new TrustedConnections({
      ca,
      clock,
      scheduler,
      onEnded: (socket, reason) => {
        logger.warn("ended a connection to another agent", {
          address: addressOf(socket),
          reason,
        });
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
      "insecure: no encryption, no identities, everybody on this machine may do everything",
    );
  }

  #read(files: CertificateFiles, use: CertificateUse): CertificateMaterial {
    const nowMs = this.#host.clock.wallMs();
    const material = readOwnCertificate(files, { use, nowMs });
    this.#noteEnds(files, { use, material });
    return material;
  }

  #noteEnds(
    { certFile }: CertificateFiles,
    { use, material }: {
      readonly use: CertificateUse;
      readonly material: CertificateMaterial;
    },
  ): void {
    const { notAfterMs, endsFirst: { subject, atMs } } = material;
    this.#ends.set(use, notAfterMs);
    this.certificates.set(use, atMs);
    const daysLeft = Math.floor((atMs - this.#host.clock.wallMs()) / DAY_MS);
    if (daysLeft >= DAYS_LEFT_WARNING) return;
    this.#host.logger.warn(
      daysLeft < 0
        ? "an authority in a certificate file has expired: clients may refuse this node"
        : "a certificate ends soon: renew it",
      { file: certFile, subject, days_left: daysLeft },
    );
  }

  #watchCertificate(
    files: CertificateFiles,
    use: CertificateUse,
    take: (material: TlsMaterial) => void,
  ): void {
    const { logger, clock } = this.#host;
    this.#watches.push(watchCertificate({
      files,
      use,
      clock,
      scheduler: atWholeSeconds(this.#host),
      onChange: (material) => {
        take(material);
        this.#noteEnds(files, { use, material });
        logger.info("took new certificates into use", {
          file: files.certFile,
          valid_until: new Date(material.notAfterMs).toISOString(),
        });
      },
      onBroken: (error) =>
        logger.error(
          "kept the old certificates as the new ones cannot be used",
          {
            error,
          },
        ),
    }));
  }

  async #startAcl(
    security: AgentOptions["security"] & { kind: "tls" },
  ): Promise<void> {
    const { logger } = this.#host;
    const authorizer = await openAuthorizer(security.acl);
    this.#guard = new AclGuard(authorizer, this.#tokens);
    this.#warnOfLiterals(authorizer);
    this.#watches.push(watchAcl({
      files: security.acl,
      authorizer,
      scheduler: atWholeSeconds(this.#host),
      report: (result) => {
        if (!result.ok) {
          logger.error("kept the old policy as the new one is broken", {
            error: result.error,
          });
          return;
        }
        logger.info("took the new policy into use");
        this.#warnOfLiterals(authorizer);
      },
    }));
  }

  /** With the model of the book, say: such lines permit nothing. */
  #warnOfLiterals({ literalPatterns }: Authorizer): void {
    if (literalPatterns.length === 0) return;
    this.#host.logger.warn(
      "the ACL model compares literally what the policy uses as a pattern",
      { patterns: literalPatterns.join(", ") },
    );
  }
}

/** Of `proglog certs init`. */
const OUR_AUTHORITY = /^CN=proglog CA$/m;

/**
 * Whether peers can connect to this agent: they compare its certificate with the
 * host that it advertises. Where it does not match, each node waits for the others
 * and logs only that its own connections fail. So this is checked before the start.
 *
 * Throws `invalid_argument` for an agent that is to have peers. One without peers
 * may be reached by a name that the certificate has: there it is a warning.
 */
export function checkAdvertisedHost(
  options: AgentOptions,
  { cert }: Pick<CertificateMaterial, "cert">,
  logger: Logger,
): void {
  const { host } = options.advertiseRpcAddress ?? options.rpcAddress;
  const certificate = new X509Certificate(cert);
  const { subject } = certificate.toLegacyObject();
  const { raw, issuer } = certificate;
  if (isLoopback(host) || !identityError(host, { subject, raw })) return;
  if (options.security.kind !== "tls") return;
  const path = options.security.server.certFile;
  const names = certificateHosts(raw).join(", ") || "nobody";
  const problem =
    `the certificate ${path} does not name ${host}, where other agents connect to this one, only ${names}`;
  const remedy = OUR_AUTHORITY.test(issuer)
    ? renewal(dirname(path), host)
    : `have its authority issue one with the subject alternative name ${host}`;
  const { joinSeeds, bootstrapExpect = 1 } = options;
  if (joinSeeds.length === 0 && bootstrapExpect === 1) {
    return logger.warn("other agents cannot join this one", {
      problem,
      remedy,
    });
  }
  throw new ProglogError(
    "invalid_argument",
    `Cannot start: ${problem}. To repair it, ${remedy}`,
    { details: { host, path, kind: "advertised_host" } },
  );
}

/** The command, where the key of the authority is; else what to do there. */
function renewal(directory: string, host: string): string {
  const isDefault = directory === join(environment("HOME") || "/", ".proglog");
  const place = isDefault ? "" : `CONFIG_DIR=${directory} `;
  if (isThere(join(directory, SECURITY_FILES.authority.key))) {
    return `run \`${place}proglog certs renew --host ${host}\``;
  }
  const { certificate, key } = SECURITY_FILES.server;
  return `run \`proglog certs renew --host ${host}\` on the machine that has ${SECURITY_FILES.authority.key}, and copy ${certificate} and ${key} from there to ${directory}`;
}
