/** The forms of the Access page, and the changes that they request. */
import {
  formatGrant,
  type Parsed,
  parsePermissions,
  parsePrincipal,
} from "../../../core/cluster/access/notation.ts";
import {
  type Grant,
  GRANTS_ONLY,
  type Principal,
} from "../../../core/cluster/access/types.ts";
import { QUOTA_RESOURCES } from "../../../core/cluster/access/validation.ts";
import { DAY_MS } from "../../../core/timing/time.ts";

/** The message AccessEntry as JSON. Each kind uses some of the fields. */
export interface Entry extends Omit<Grant, "kind"> {
  readonly kind: string;
  readonly subject: string;
  readonly state: string;
  readonly createdBy: string;
  readonly id: string;
  readonly secret: string;
  readonly untilMs: string;
  readonly isRevoked: boolean;
  readonly mechanism: string;
  readonly keyId: string;
  readonly name: string;
  readonly role: string;
  readonly limit: string;
  readonly max: number;
}

/** A change of one entry. */
export interface EntryChange {
  readonly operation: "create" | "update" | "put" | "remove";
  readonly entry: Partial<Entry>;
}

/** A text field, or a list if it has choices. */
export interface Field {
  readonly label: string;
  readonly example?: string;
  readonly choices?: readonly string[];
  readonly isOptional?: boolean;
  readonly isSecret?: boolean;
}

/** The random token of a dialog, and the time at which it was opened. */
export interface NewToken {
  readonly secret: string;
  readonly createdMs: number;
}

/** A dialog that changes access. */
export interface AccessForm {
  readonly title: string;
  readonly description: string;
  /** The label of the confirm button, if the change can take access away. */
  readonly removalLabel?: string;
  readonly fields: readonly Field[];
  /** Returns the changes for the values of the fields. Throws if one is invalid. */
  toChanges(values: readonly string[], token: NewToken): EntryChange[];
}

const USER: Field = { label: "User" };
const ROLE: Field = { label: "Role" };
const PASSWORD: Field = { label: "Password", isSecret: true };
const PERMISSIONS: Field = {
  label: "Permissions",
  example: "describe:cluster consume:orders produce:shop-*",
};
const GRANT_FIELDS = [
  { label: "Principal", example: "shop, role:NAME or *" },
  PERMISSIONS,
];
const CERTIFICATE_FIELDS = [USER, {
  label: "Key ID",
  example: "SHA-256 of the public key, in hex",
}];
const MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512"];

/** The forms that add entries. */
export const FORMS = {
  user: {
    title: "New user",
    description:
      "The user logs in to the console and to Kafka clients with the password. Without one, the user gets a token for 30 days.",
    fields: [
      USER,
      { ...PERMISSIONS, isOptional: true },
      { ...PASSWORD, isOptional: true },
    ],
    toChanges: ([subject = "", permissions = "", password], { secret }) => [
      { operation: "create", entry: { kind: "user", subject } },
      ...putGrants("allow", { kind: "user", name: subject }, permissions),
      ...password
        ? putPassword({ subject, secret: password })
        : put({ kind: "token", subject, secret }),
    ],
  },
  token: {
    title: "New token",
    description:
      "The token logs in to the console, commands and clients. It is shown once. A missing user is created.",
    fields: [USER, {
      label: "Lifetime in days",
      example: "30",
      isOptional: true,
    }],
    toChanges: ([subject = "", days = ""], { secret, createdMs }) =>
      put({
        kind: "token",
        subject,
        secret,
        untilMs: `${createdMs + parseCount(days || "30") * DAY_MS}`,
      }),
  },
  password: {
    title: "Set password",
    description:
      "The password logs in to the console and to Kafka clients. Connections with the old one end. A missing user is created.",
    fields: [USER, PASSWORD],
    toChanges: ([subject = "", secret = ""]) =>
      putPassword({ subject, secret }),
  },
  certificate: {
    title: "Register certificate",
    description:
      "A user with a deleted user's name accepts only registered certificates.",
    fields: CERTIFICATE_FIELDS,
    toChanges: ([subject = "", keyId = ""]) =>
      put({ kind: "certificate", subject, keyId }),
  },
  role: {
    title: "New role",
    description: "The grants and denials of a role apply to all its users.",
    fields: [ROLE],
    toChanges: (
      [name = ""],
    ) => [{ operation: "create", entry: { kind: "role", name } }],
  },
  membership: {
    title: "Add user to role",
    description: "The user gets the grants and denials of the role.",
    fields: [ROLE, USER],
    toChanges: ([role = "", subject = ""]) =>
      put({ kind: "membership", role, subject }),
  },
  grant: {
    title: "New grant",
    description:
      "A permission is ACTION:RESOURCE. Separate several with spaces.",
    fields: GRANT_FIELDS,
    toChanges: ([principal = "", text = ""]) =>
      putGrants("allow", unwrap(parsePrincipal(principal)), text),
  },
  denial: {
    title: "New denial",
    description: "A denial overrides every grant and file.",
    removalLabel: "Deny",
    fields: GRANT_FIELDS,
    toChanges: ([principal = "", text = ""]) =>
      putGrants("deny", unwrap(parsePrincipal(principal)), text),
  },
  quota: {
    title: "Set quota",
    description:
      "The user * is the default. Requests and bytes are per second.",
    fields: [
      USER,
      { label: "Resource", choices: QUOTA_RESOURCES },
      { label: "Limit" },
    ],
    toChanges: ([subject = "", limit = "", max = ""]) =>
      put({ kind: "quota", subject, limit, max: parseCount(max) }),
  },
  setting: {
    title: "Turn on grants-only",
    description:
      "Every group, transactional ID, cursor and queue then needs a grant, even for its creator.",
    removalLabel: "Turn on",
    fields: [],
    toChanges: () => put(GRANTS_ONLY),
  },
} satisfies Record<string, AccessForm>;

const REMOVAL_EFFECTS: Readonly<Record<string, string>> = {
  user:
    "Permanently removes its credentials, grants, memberships and quotas, and rejects its name.",
  role: "Also removes its grants, denials and memberships.",
  setting:
    "Creators regain their resources, and readers the queues of their topics.",
  token: "Permanently revokes the token, and ends its connections.",
  certificate: "Permanently rejects every certificate with this key.",
  password:
    "Removes the password for both mechanisms, and ends its connections.",
};

/** Returns the actions on a listed entry, each with the label of its button. */
export function listActions(entry: Entry): [string, AccessForm][] {
  const { kind, subject, state } = entry;
  if (entry.isRevoked || state === "deleted") return [];
  const action = (
    label: string,
    changes: EntryChange[],
    texts: Pick<AccessForm, "description" | "removalLabel">,
  ): [string, AccessForm] => [label, {
    title: `${label} ${formatEntry(entry)}`,
    ...texts,
    fields: [],
    toChanges: () => changes,
  }];
  const removed = kind === "password"
    ? MECHANISMS.map((mechanism) => ({ kind, subject, mechanism }))
    : [entry];
  const removals = removed.map((entry): EntryChange => ({
    operation: "remove",
    entry,
  }));
  const remove = action("Remove", removals, {
    description: REMOVAL_EFFECTS[kind] ??
      "Other rules and the nodes' files still apply.",
    removalLabel: "Remove",
  });
  if (kind !== "user") return [remove];
  const setState = (state: string): EntryChange[] => [
    { operation: "update", entry: { kind, subject, state } },
  ];
  const toggle = state === "enabled"
    ? action("Disable", setState("disabled"), {
      description: "Rejects all its credentials, and ends its connections.",
      removalLabel: "Disable",
    })
    : action("Enable", setState("enabled"), {
      description: "Accepts its credentials again.",
    });
  return [toggle, remove];
}

/** Returns a line that identifies an entry. */
export function formatEntry(entry: Entry): string {
  const { kind, subject } = entry;
  if (kind === "grant") return formatGrant(entry);
  if (kind === "user" || kind === "role" || kind === "setting") {
    return `${kind} ${subject || entry.name}`;
  }
  if (kind === "membership") {
    return `membership of ${subject} in role ${entry.role}`;
  }
  const detail = entry.id || entry.mechanism || entry.keyId.slice(0, 12) ||
    `${entry.limit}=${entry.max}`;
  return `${kind} ${detail} of ${subject}`;
}

/** Returns a parsed value, or throws its error. */
export function unwrap<T>(parsed: Parsed<T>): T {
  if (parsed.ok) return parsed.value;
  throw new Error(parsed.message);
}

function put(entry: Partial<Entry>): EntryChange[] {
  return [{ operation: "put", entry }];
}

function putPassword(fields: Pick<Entry, "subject" | "secret">): EntryChange[] {
  return MECHANISMS.flatMap((mechanism) =>
    put({ kind: "password", mechanism, ...fields })
  );
}

function putGrants(
  effect: Grant["effect"],
  principal: Principal,
  text: string,
): EntryChange[] {
  return text.split(/,?\s+/).filter(Boolean).flatMap((word) =>
    unwrap(parsePermissions(word))
  )
    .flatMap((permission) =>
      put({ kind: "grant", effect, principal, ...permission })
    );
}

function parseCount(text: string): number {
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  throw new Error(`“${text}” is not a positive whole number`);
}
