/** Lists the access state in pages. A page token holds a kind and a position within it. */
import { Buffer } from "node:buffer";
import { getEntryKey, joinKey } from "../../../core/cluster/access/codec.ts";
import type {
  AccessView,
  EntryOf,
} from "../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName, quoteName } from "../../../core/names.ts";
import { ACCESS_KINDS } from "../../access_fields.ts";
import type {
  AccessFilter,
  AccessInfo,
  AccessPage,
  AccessPageRequest,
} from "../../access_types.ts";
import { toInfo } from "./entries.ts";
import { isLogout } from "../access/sessions.ts";
import { toTokenId } from "../access/credentials.ts";

const PAGE_ENTRIES_MAX = 1_000;

type Kind = AccessInfo["kind"];
/** An entry and the position after it. */
type Row = readonly [EntryOf<Kind>, string];

/** Returns one page of a listing. Throws `invalid_argument`. */
export function listPage(
  view: AccessView,
  request: AccessPageRequest,
): AccessPage {
  const { kinds = [], page = "", limit } = request;
  if (request.subject && request.role) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot list access: select a user or a role, not both",
    );
  }
  const state = {
    revision: view.revision,
    isGrantsOnly: view.isGrantsOnly,
    notes: [],
  };
  const countMax = Math.min(limit || Infinity, PAGE_ENTRIES_MAX);
  const start = parsePage(page);
  const entries: AccessInfo[] = [];
  let last = "";
  for (const kind of ACCESS_KINDS.slice(ACCESS_KINDS.indexOf(start.kind))) {
    if (kinds.length > 0 && !kinds.includes(kind)) continue;
    const after = kind === start.kind ? start.position : "";
    for (const [entry, position] of select(view, { ...request, kind, after })) {
      if (isLogout(entry)) continue;
      if (entries.length === countMax) {
        const nextPage = Buffer.from(last).toString("base64url");
        return { entries, nextPage, ...state };
      }
      entries.push(toInfo(entry));
      last = `${kind}:${position}`;
    }
  }
  return { entries, nextPage: "", ...state };
}

function parsePage(page: string): { kind: Kind; position: string } {
  if (page === "") return { kind: ACCESS_KINDS[0]!, position: "" };
  const text = Buffer.from(page, "base64url").toString();
  const kind = ACCESS_KINDS.find((kind) => text.startsWith(`${kind}:`));
  if (kind) return { kind, position: text.slice(kind.length + 1) };
  throw new ProglogError(
    "invalid_argument",
    `Invalid page ${quoteName(page)}: expected the next_page of a response`,
  );
}

/** Yields the selected entries of one kind, without visiting those of other principals. */
function* select(
  view: AccessView,
  { kind, after, subject, role }: AccessFilter & { kind: Kind; after: string },
): Generator<Row, void> {
  const name = normalizeName(subject || role || "");
  if (name === "") return yield* view.scan(kind, after);
  if (kind === "grant") {
    const prefix = joinKey(role ? "role" : "user", name);
    for (const row of view.scan(kind, after > prefix ? after : prefix)) {
      if (!row[1].startsWith(prefix)) return;
      yield row;
    }
    return;
  }
  for (
    const entry of role ? listOfRole(view, kind, name) : view.listOf(kind, name)
  ) {
    const position = entry.kind === "token"
      ? toTokenId(entry.hash)
      : getEntryKey(entry);
    if (position > after) yield [entry, position];
  }
}

function listOfRole(
  view: AccessView,
  kind: Kind,
  name: string,
): Iterable<EntryOf<Kind>> {
  if (kind === "membership") return view.listMembers(name);
  const role = kind === "role" && view.find({ kind, name });
  return role ? [role] : [];
}
