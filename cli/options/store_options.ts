/** The options with which an agent or a restore accesses an archive. */
import type { S3Encryption, StoreSettings } from "../../net/store/types.ts";
import { type Parsed, parseDurationMs } from "../text/units.ts";
import {
  type AnyCommand,
  Command,
  Option,
  type OptionsOf,
} from "./commander.ts";
import { valueOption } from "./options.ts";

const TIMEOUT_MIN_MS = 1000;
const TIMEOUT_MAX_MS = 3_600_000;
/** Matches the ID, alias or ARN of a KMS key. */
const KMS_KEY = /^[\x21-\x7e]{1,2048}$/;

/** Declares --s3-credentials, --s3-encryption, --s3-kms-key and --archive-timeout. */
export function storeOptions() {
  return new Command().optionsGroup("Archive:")
    .addOption(
      new Option(
        "--s3-credentials <source>",
        "source of the credentials for S3; ec2 is the role of the instance (default: environment)",
      ).choices(["environment", "ec2"] as const),
    )
    .addOption(
      new Option(
        "--s3-encryption <algorithm>",
        "server-side encryption to request for each upload (default: that of the bucket)",
      ).choices(["AES256", "aws:kms", "aws:kms:dsse"] as const),
    )
    .addOption(
      valueOption(
        "--s3-kms-key <key>",
        "ID, alias or ARN of the KMS key for uploads; implies --s3-encryption aws:kms",
        parseKmsKey,
      ),
    )
    .addOption(
      valueOption(
        "--archive-timeout <duration>",
        "time after which a request to the archive fails if it makes no progress (default: 10s)",
        parseTimeout,
      ),
    );
}

/** The values of the options that storeOptions declares. */
export type StoreValues = OptionsOf<typeof storeOptions>;

/** Returns the settings in `values`. Exits with a usage error if they conflict. */
export function readStoreSettings(
  command: AnyCommand,
  values: StoreValues,
): StoreSettings {
  return {
    usesInstanceRole: values.s3Credentials === "ec2",
    encryption: readEncryption(command, values),
    stallTimeoutMs: values.archiveTimeout,
  };
}

function readEncryption(
  command: AnyCommand,
  { s3Encryption: algorithm, s3KmsKey: kmsKey }: StoreValues,
): S3Encryption | undefined {
  if (kmsKey === undefined) return algorithm && { algorithm };
  if (algorithm === "AES256") {
    command.error("--s3-kms-key does not apply to --s3-encryption AES256");
  }
  return { algorithm: algorithm ?? "aws:kms", kmsKey };
}

function parseKmsKey(text: string): Parsed<string> {
  const value = text.trim();
  return KMS_KEY.test(value) ? { ok: true, value } : {
    ok: false,
    message: "Invalid KMS key: use its ID, its ARN, or alias/NAME",
  };
}

function parseTimeout(text: string): Parsed<number> {
  const parsed = parseDurationMs(text);
  if (!parsed.ok) return parsed;
  return parsed.value >= TIMEOUT_MIN_MS && parsed.value <= TIMEOUT_MAX_MS
    ? parsed
    : { ok: false, message: `Invalid timeout "${text}": use 1s to 1h` };
}
