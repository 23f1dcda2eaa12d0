/**
 * `proglog certs`: creates, shows and renews the certificates and other
 * security files of a cluster. This file only handles arguments and output.
 *
 * `renew` only warns if it cannot reach the cluster, because expired certificates may be
 * the cause of the outage.
 */
import { X509Certificate } from "node:crypto";
import { writeAtomically } from "../../../net/os/files.ts";
import { getEnv } from "../../../net/os/process.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { CertificateDescription } from "../../../certs/description.ts";
import {
  describeMachineCertificates,
  EXPIRY_WARNING_DAYS,
} from "../../../net/auth/certificate_report.ts";
import {
  VALIDITY_DAYS_DEFAULT,
  VALIDITY_DAYS_MAX,
} from "../../../certs/validation.ts";
import {
  configDirectory,
  type PlannedFile,
  type WrittenFile,
} from "../../../net/auth/security_files.ts";
import { ifNotExistsOption } from "../../options/if_not_exists.ts";
import { rotateCommand } from "./certs_rotate.ts";
import { checkIssuerClock } from "../../shared/issuer_clock.ts";
import { findDefaultCluster, reconcileWithCluster } from "./renewed_keys.ts";
import {
  defineCommand,
  listOption,
  valueOption,
} from "../../options/options.ts";
import {
  printJson,
  printLine,
  printNotice,
  toPlainJson,
} from "../../terminal/output.ts";
import { formatLocalSeconds, formatUtcSeconds } from "../../text/times.ts";
import { parseWholeNumber } from "../../text/units.ts";

/** Creates the `proglog certs` command. */
export function certsCommand(): AnyCommand {
  return defineCommand("certs", {
    summary: "create, show and renew the CA and certificates",
    examples: [
      "proglog certs init",
      "proglog certs show",
    ],
  })
    .addCommand(initCommand())
    .addCommand(showCommand())
    .addCommand(issueCommand())
    .addCommand(renewCommand())
    .addCommand(bundleCommand())
    .addCommand(rotateCommand());
}

function bundleCommand(): AnyCommand {
  return defineCommand("bundle", {
    summary:
      "create the certificates and keys for an additional machine; `proglog invite node` also includes its settings",
    examples: [
      "proglog certs bundle log4 --host log4.example.net --host 10.0.0.14",
    ],
  })
    .argument(
      "<directory>",
      "output directory; copy it to the machine as its config directory",
    )
    .addOption(
      hostOption(
        "host name or address at which clients and nodes reach the machine",
      ),
    )
    .addOption(validityOption())
    .option("--force", "replace the files of an earlier bundle", false)
    .addOption(ifNotExistsOption("all of the files exist").conflicts("force"))
    .option("--json", "print JSON", false)
    .action((out: string, options, command) =>
      withUsageErrors(command, async () => {
        const { writeBundle } = await loadPki();
        const files = createFiles(options, () =>
          writeBundle({
            directory: resolveConfigDirectory(),
            out,
            hosts: options.host,
            validityDays: options.validityDays,
            existing: options.force ? "replace" : "fail",
          }));
        printWritten(files, options);
      })
    );
}

function initCommand(): AnyCommand {
  return defineCommand("init", {
    summary: "create a CA, certificates, permissions and a gossip key",
    examples: [
      "proglog certs init",
      "CONFIG_DIR=/etc/proglog proglog certs init --host log1.example.net --host 10.0.0.7",
    ],
  })
    .addOption(
      hostOption(
        "host name or address to include, in addition to localhost and this machine",
      ),
    )
    .addOption(validityOption())
    .option("--force", "replace existing files", false)
    .addOption(ifNotExistsOption("all of the files exist").conflicts("force"))
    .option("--json", "print JSON", false)
    .action((options, command) =>
      withUsageErrors(command, async () => {
        const { initSecurityFiles } = await loadPki();
        const files = createFiles(options, () =>
          initSecurityFiles({
            directory: resolveConfigDirectory(),
            hosts: options.host,
            validityDays: options.validityDays,
            existing: options.force ? "replace" : "fail",
          }));
        printWritten(files, options);
      })
    );
}

function showCommand(): AnyCommand {
  return defineCommand("show", {
    summary:
      "show the certificates in the config directory, or else those of its contexts",
    examples: ["proglog certs show", "proglog certs show --json"],
  })
    .option("--json", "print JSON", false)
    .action((options) => {
      const certificates = describeMachineCertificates(
        resolveConfigDirectory(),
        Date.now(),
      );
      if (options.json) {
        printJson(
          toPlainJson({ directory: resolveConfigDirectory(), certificates }),
        );
      } else {
        for (const certificate of certificates) {
          printLine(formatCertificate(certificate));
        }
      }
      for (const certificate of certificates) warnIfExpiring(certificate);
      failIfExpired(certificates);
    });
}

function issueCommand(): AnyCommand {
  return defineCommand("issue", {
    summary: "create a client certificate; NAME is its user in policy.csv",
    examples: [
      "proglog certs issue alice",
      "proglog certs issue ci --validity-days 30",
    ],
  })
    .argument("<name>", "common name of the client")
    .addOption(validityOption())
    .option("--force", "replace the files of an earlier certificate", false)
    .addOption(ifNotExistsOption("all of the files exist").conflicts("force"))
    .option("--json", "print JSON", false)
    .action((name: string, options, command) =>
      withUsageErrors(command, async () => {
        const { issueClientCertificate } = await loadPki();
        const files = createFiles(options, () =>
          issueClientCertificate({
            directory: resolveConfigDirectory(),
            name,
            validityDays: options.validityDays,
            existing: options.force ? "replace" : "fail",
          }));
        printWritten(files, options);
      })
    );
}

function renewCommand(): AnyCommand {
  return defineCommand("renew", {
    summary: "reissue all certificates with the same CA",
    examples: [
      "proglog certs renew",
      "proglog certs renew --host log4.example.net",
    ],
  })
    .addOption(
      hostOption("host name or address to add to those in the certificates"),
    )
    .addOption(validityOption())
    .option("--json", "print JSON", false)
    .action((options, command) =>
      withUsageErrors(command, async () => {
        const { planRenewal } = await loadPki();
        const directory = resolveConfigDirectory();
        const { host: hosts, validityDays } = options;
        let files: readonly PlannedFile[] = planRenewal({
          directory,
          hosts,
          validityDays,
        });
        const cluster = await findDefaultCluster(directory);
        if (cluster !== undefined) {
          const action = "renew the certificates";
          await checkIssuerClock(cluster, { action, validityDays });
          files = await reconcileWithCluster(cluster, files);
        }
        writeAtomically(...files);
        printWritten(files, options);
        await warnIfCaExpiresFirst(directory, files);
      })
    );
}

async function warnIfCaExpiresFirst(
  directory: string,
  files: readonly WrittenFile[],
): Promise<void> {
  const { readCa } = await loadPki();
  const expiryMs = Date.parse(
    new X509Certificate(readCa(directory).certificatePem).validTo,
  );
  if (files.every(({ validUntilMs = 0 }) => validUntilMs <= expiryMs)) return;
  printNotice(
    `warning: the CA expires at ${
      formatLocalSeconds(expiryMs)
    }, and these certificates stop working then. Replace it with \`proglog certs rotate-ca\``,
  );
}

/**
 * Imports the PKI code on demand, because node-forge adds 30 ms to start-up.
 */
function loadPki() {
  return import("../../../net/auth/pki.ts");
}

/** Runs `create`. With --if-not-exists, a complete set of existing files is no error. */
function createFiles(
  { ifNotExists }: { readonly ifNotExists?: boolean | undefined },
  create: () => WrittenFile[],
): WrittenFile[] {
  try {
    return create();
  } catch (error) {
    const isComplete = isProglogError(error, "already_exists") &&
      error.details["missing_count"] === 0;
    if (!ifNotExists || !isComplete) throw error;
    printNotice("the files already exist, and were not changed");
    return [];
  }
}

function resolveConfigDirectory(): string {
  return configDirectory(getEnv);
}

function hostOption(description: string) {
  return listOption(
    "--host <name-or-address>",
    description,
    (text) => ({ ok: true, value: text }),
  )
    .default([], "none");
}

function validityOption() {
  return valueOption(
    "--validity-days <n>",
    "validity period of the certificates, in days",
    (text) => parseWholeNumber(text, { min: 1, max: VALIDITY_DAYS_MAX }),
  ).default(VALIDITY_DAYS_DEFAULT);
}

/** Calls `run`, and reports an `invalid_argument` error as a usage error. */
async function withUsageErrors(
  command: AnyCommand,
  run: () => Promise<void>,
): Promise<void> {
  try {
    await run();
  } catch (error) {
    if (isProglogError(error, "invalid_argument")) command.error(error.message);
    throw error;
  }
}

function printWritten(
  files: readonly WrittenFile[],
  options: { json: boolean },
): void {
  if (options.json) {
    printJson({
      files: files.map(({ path, validUntilMs }) => ({
        path,
        ...(validUntilMs === undefined
          ? {}
          : { valid_until: formatUtcSeconds(validUntilMs) }),
      })),
    });
    return;
  }
  for (const { path, validUntilMs } of files) {
    const validityNote = validUntilMs === undefined
      ? ""
      : `  valid until ${formatLocalSeconds(validUntilMs)}`;
    printLine(`${path}${validityNote}`);
  }
}

function formatCertificate(certificate: CertificateDescription): string {
  const [from, to] = [certificate.notBefore, certificate.notAfter].map((time) =>
    formatLocalSeconds(Date.parse(time))
  );
  return [
    certificate.file,
    `  role     ${certificate.role}`,
    `  subject  ${certificate.subject}`,
    `  issuer   ${certificate.issuer}`,
    ...(certificate.hosts.length === 0
      ? []
      : [`  hosts    ${certificate.hosts.join(", ")}`]),
    `  valid    ${from} to ${to} (${
      certificate.daysLeft < 0 ? "expired" : `${certificate.daysLeft} days left`
    })`,
    ...(certificate.endsFirst === undefined ? [] : [
      `  limited  by ${certificate.endsFirst}, which expires first`,
    ]),
    ...(certificate.isUntrusted
      ? ["  trusted  by no CA of this directory"]
      : []),
  ].join("\n");
}

function failIfExpired(certificates: readonly CertificateDescription[]): void {
  const expired = certificates.filter(({ daysLeft }) => daysLeft < 0);
  if (expired.length === 0) return;
  throw new ProglogError(
    "invalid_argument",
    `Expired certificates: ${expired.map(({ file }) => file).join(", ")}`,
    { details: { path: resolveConfigDirectory(), kind: "own_certificate" } },
  );
}

function warnIfExpiring(certificate: CertificateDescription): void {
  if (certificate.daysLeft >= EXPIRY_WARNING_DAYS || certificate.daysLeft < 0) {
    return;
  }
  printNotice(
    `warning: ${certificate.file} expires in ${certificate.daysLeft} days`,
  );
}
