/**
 * Watches certificate files, so that servers can load a renewed certificate
 * without a restart. A change is applied only once the certificate and the key
 * match again.
 */
import type {
  CertificateMaterial,
  CertificateUse,
} from "../../certs/material.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import {
  type CertificateFiles,
  readOwnCertificate,
} from "./certificate_files.ts";
import { type Watch, watchFiles } from "./file_watch.ts";

/** The options of {@link watchCertificate}. */
export interface CertificateWatchOptions {
  readonly files: CertificateFiles;
  readonly use: CertificateUse;
  readonly clock: Pick<Clock, "wallMs">;
  readonly scheduler: Scheduler;
  /** Called with the new material after a valid change. */
  readonly onChange: (material: CertificateMaterial) => void;
  /**
   * Called if the changed files are unusable. The previous material stays in
   * use.
   */
  readonly onError: (error: Error) => void;
  /** The interval at which the files are checked for changes. */
  readonly pollMs?: number;
}

/**
 * Watches a certificate, its key and the CA file, and returns a handle that
 * stops watching.
 */
export function watchCertificate(options: CertificateWatchOptions): Watch {
  const { files, scheduler } = options;
  return watchFiles({
    paths: [files.certFile, files.keyFile, files.caFile],
    scheduler,
    ...(options.pollMs === undefined ? {} : { pollMs: options.pollMs }),
    // A certificate from a CA with a fast clock becomes valid within seconds.
    firstRetryPolls: 3,
    onSettled: () => Promise.resolve(reload(options)),
  });
}

/**
 * Loads the files and notifies the caller. Returns "retry" if loading should
 * be retried later.
 */
function reload(options: CertificateWatchOptions): "done" | "retry" {
  try {
    const { files, use, clock } = options;
    options.onChange(readOwnCertificate(files, { use, nowMs: clock.wallMs() }));
    return "done";
  } catch (error) {
    options.onError(error instanceof Error ? error : new Error(String(error)));
    return "retry";
  }
}
