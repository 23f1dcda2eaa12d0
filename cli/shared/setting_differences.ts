/**
 * Compares the access settings that each node reads from its own files and options.
 * `proglog status` and the console both use it, so this file must run in a browser.
 */

const SETTINGS = {
  policy: {
    noun: "policies",
    remedy:
      "Copy policy.csv and model.conf to all nodes, and check their logs for an invalid line",
  },
  tokens: {
    noun: "token files",
    remedy: "Copy the file to all nodes, and start each with --tokens-file",
  },
  limits: { noun: "limits", remedy: "Give all nodes the same --limit options" },
  ca: {
    noun: "CA certificates",
    remedy:
      "Copy ca.pem to all nodes, with certificates that one of its CAs has issued",
  },
} as const;

/** The part of a node's status that is compared. */
interface ComparedStatus {
  readonly nodeName: string;
  readonly settingDigests: Readonly<Record<string, string>>;
}

/** A setting on which nodes disagree. */
export interface SettingDifference {
  readonly setting: string;
  readonly problem: string;
  readonly remedy: string;
}

/** Returns the settings that differ among the nodes that report them. */
export function findSettingDifferences(
  nodes: readonly { readonly status: ComparedStatus | undefined }[],
): SettingDifference[] {
  const statuses = nodes.flatMap(({ status }) => status ?? []);
  return Object.entries(SETTINGS).flatMap(([setting, { noun, remedy }]) => {
    const namesByDigest = new Map<string, string[]>();
    for (const { nodeName, settingDigests } of statuses) {
      const digest = settingDigests[setting];
      if (digest === undefined) continue;
      namesByDigest.set(digest, [...namesByDigest.get(digest) ?? [], nodeName]);
    }
    if (namesByDigest.size < 2) return [];
    const groups = [...namesByDigest.values()]
      .sort((a, b) => a.length - b.length)
      .map((names) => names.join(", ")).join(" versus ");
    return {
      setting,
      problem: `the nodes have different ${noun}: ${groups}`,
      remedy,
    };
  });
}
