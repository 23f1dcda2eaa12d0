/** Tracks the expiry of an agent's certificates and of their CAs. */
import type {
  CertificateMaterial,
  CertificateUse,
} from "../../certs/material.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
import { EXPIRY_WARNING_DAYS } from "../auth/certificate_report.ts";
import type { Host } from "./host.ts";

/** A certificate in use, and the files from which it was read. */
interface LoadedCertificate {
  readonly files: CertificateFiles;
  readonly material: CertificateMaterial;
}

/** The expiry times of the certificates in use. It warns on loading, and then daily. */
export class CertificateExpiries {
  readonly #host: Host;
  readonly #loaded = new Map<CertificateUse, LoadedCertificate>();
  #cancelTimer: (() => void) | undefined;

  constructor(host: Host) {
    this.#host = host;
  }

  /**
   * The earliest expiry time in each certificate file, by its use. The key "ca" has
   * the earliest among their issuers, including the trusted roots.
   */
  get chains(): ReadonlyMap<CertificateUse | "ca", number> {
    const times = new Map<CertificateUse | "ca", number>();
    for (const [use, { material }] of this.#loaded) {
      times.set(use, material.firstToExpire.atMs);
      const caMs = material.firstCaToExpire?.atMs ?? Infinity;
      if (caMs < (times.get("ca") ?? Infinity)) times.set("ca", caMs);
    }
    return times;
  }

  /** The earliest expiry time of the leaf certificates, or undefined if there are none. */
  get leafMs(): number | undefined {
    const times = [...this.#loaded.values()].map(({ material }) =>
      material.notAfterMs
    );
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /** The earliest expiry time of the certificates and their CAs, or undefined if there are none. */
  get earliestMs(): number | undefined {
    const times = [...this.#loaded.values()].map(({ material }) =>
      material.expiry.atMs
    );
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /** The fingerprint of the CA of the peer certificate, if there is one. */
  get peerRootFingerprint(): string | undefined {
    return this.#loaded.get("peer")?.material.rootFingerprint;
  }

  /** Replaces the certificate for a use. */
  record(use: CertificateUse, certificate: LoadedCertificate): void {
    this.#loaded.set(use, certificate);
    this.#warn(certificate);
    if (this.#cancelTimer === undefined) this.#scheduleCheck();
  }

  /** Stops the daily check. */
  stop(): void {
    this.#cancelTimer?.();
  }

  #scheduleCheck(): void {
    this.#cancelTimer = this.#host.scheduler.after(DAY_MS, () => {
      for (const certificate of this.#loaded.values()) this.#warn(certificate);
      this.#scheduleCheck();
    });
  }

  #warn({ files, material }: LoadedCertificate): void {
    const { logger, clock } = this.#host;
    const { firstToExpire: first, firstCaToExpire: ca, notAfterMs } = material;
    const nowMs = clock.wallMs();
    for (const file of material.truncatedPaths) {
      logger.warn("ignored a truncated certificate: copy the file again", {
        file,
      });
    }
    const warnIfDue = (
      message: string,
      { subject, atMs }: typeof first,
    ): void => {
      const daysLeft = Math.floor((atMs - nowMs) / DAY_MS);
      if (daysLeft >= EXPIRY_WARNING_DAYS) return;
      logger.warn(message, {
        file: files.certFile,
        subject,
        days_left: daysLeft,
      });
    };
    warnIfDue(
      notAfterMs <= nowMs
        ? "a certificate has expired: renew it"
        : first.atMs < nowMs
        ? "a CA in a certificate file has expired: clients may reject this node"
        : "a certificate expires soon: renew it",
      first,
    );
    if (ca !== undefined && ca.subject !== first.subject) {
      warnIfDue(
        "the CA of a certificate expires soon or has expired: replace the CA",
        ca,
      );
    }
  }
}

/** Returns a phrase if the earliest expiry time of a node's certificates has passed. */
export function describeExpiry(
  expiryMs: number | undefined,
  nowMs: number,
): string | undefined {
  return expiryMs === undefined || expiryMs > nowMs
    ? undefined
    : `a certificate or its CA expired at ${new Date(expiryMs).toISOString()}`;
}
