/** Renews certificates without a cluster. */
import { planRenewal, type RenewOptions } from "../../net/auth/pki.ts";
import type { PlannedFile } from "../../net/auth/security_files.ts";
import { writeAtomically } from "../../net/os/files.ts";

/** Renews all certificates of a directory, and returns their files. */
export function renewCertificates(options: RenewOptions): PlannedFile[] {
  const files = planRenewal(options);
  writeAtomically(...files);
  return files;
}
