/** Tests the commands, limits and encoding of the access section. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import {
  AccessState,
  encodeAccessCommand,
} from "../../../../core/cluster/access/access_state.ts";
import { GRANTS_ONLY } from "../../../../core/cluster/access/types.ts";
import { ENTRY_KINDS } from "../../../../core/cluster/access/codec.ts";
import type {
  AccessChange,
  AccessEntry,
} from "../../../../core/cluster/access/types.ts";
import {
  decodeBackupState,
} from "../../../../core/cluster/backup/backup_state.ts";
import {
  loadSection,
  splitSections,
  toSectionBytes,
} from "../../../../core/cluster/section_codec.ts";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import {
  create,
  grant,
  password,
  put,
  remove,
  token,
  user,
} from "./entries.ts";
import { ACCESS } from "../../../../core/cluster/section_tags.ts";
import { createSections } from "../../../support/sections.ts";

const ROLE = { kind: "role", name: "r" } as const;
const MEMBERSHIP = { kind: "membership", subject: "a", role: "r" } as const;
const CERTIFICATE = {
  kind: "certificate",
  subject: "a",
  keyId: "c".repeat(64),
  isRevoked: false,
} as const;
const QUOTA = {
  kind: "quota",
  subject: "a",
  resource: "requests",
  max: 5,
} as const;
const ALL_KINDS = [
  user("a"),
  ROLE,
  MEMBERSHIP,
  grant("a", "x"),
  token("a", 1),
  password("a"),
  CERTIFICATE,
  QUOTA,
];

function execute(state: AccessState, changes: AccessChange[], fields = {}) {
  return state.execute(
    encodeAccessCommand({ revision: state.revision, changes, ...fields }).bytes,
  );
}

function listAll(state: AccessState): AccessEntry[] {
  return ENTRY_KINDS.flatMap((kind) =>
    Array.from(state.scan(kind), ([entry]) => entry)
  );
}

function reload(state: AccessState): AccessState {
  const copy = new AccessState();
  loadSection(copy, toSectionBytes(state));
  return copy;
}

function createFilled(): AccessState {
  const state = new AccessState();
  assert(execute(state, put(...ALL_KINDS), { requestId: "first" }).ok);
  return state;
}

/** Returns a seeded generator of integers below a bound. */
function createDraw(seed: number): (bound: number) => number {
  return (bound) => (seed = seed * 48_271 % 0x7fff_ffff) % bound;
}

Deno.test("AccessState stays absent from the state until a command has an effect", () => {
  const sections = createSections();
  assert(execute(sections.access, remove(grant("a", "x"))).ok);
  assert.equal(
    execute(sections.access, put(user("a"), MEMBERSHIP)).details.change,
    1,
  );
  sections.access.preview(put(user("a")));
  assert.equal(splitSections(sections.encode()).has(ACCESS), false);
  assert.deepEqual(listAll(sections.access), []);
});

Deno.test("AccessState rejects an outdated revision, and remembers requests", () => {
  const state = createFilled();
  assert.equal(
    execute(state, put(user("b")), { revision: 0 }).reason,
    "conflict",
  );
  execute(state, put(user("c")));
  assert.deepEqual(
    ["first", "other", ""].map((id) => reload(state).findRequest(id)),
    [1, undefined, undefined],
  );
});

Deno.test("AccessState gives a new user nothing of a deleted one", () => {
  const state = reload(createFilled());
  state.change([...put(grant("ab", "x")), ...remove(user("a"))]);
  for (
    const entry of [
      user("a"),
      MEMBERSHIP,
      grant("a", "y"),
      token("a", 2),
      password("a"),
      CERTIFICATE,
      QUOTA,
    ]
  ) {
    assert.match(execute(state, put(entry)).message, /was deleted/);
  }
  state.change([...create(user("a")), ...put(user("a"), token("a", 1))]);
  assert.deepEqual(listAll(state), [
    { ...user("a"), isRecreated: true },
    ROLE,
    grant("ab", "x"),
    token("a", 1, { isRevoked: true }),
  ]);
  assert.deepEqual(state.listMembers("r"), []);
});

Deno.test("AccessState removes the grants and members of a role, but not those of its namesake", () => {
  const state = new AccessState();
  state.change(
    put(
      ROLE,
      MEMBERSHIP,
      grant("r", "x"),
      grant("r", "x", { principal: ROLE }),
    ),
  );
  state.change([...remove(ROLE), ...create(ROLE)]);
  assert.deepEqual(listAll(state), [ROLE, grant("r", "x")]);
});

Deno.test("AccessState never undoes a revocation", () => {
  const state = createFilled();
  state.change([
    ...remove(token("a", 1)),
    ...put({ ...CERTIFICATE, isRevoked: true }),
  ]);
  for (const change of [put, remove, create]) {
    for (const entry of [token("a", 1), token("b", 1), CERTIFICATE]) {
      execute(state, change(entry));
    }
  }
  assert.equal(state.revision, 2);
  assert(reload(state).isKeyRevoked(CERTIFICATE.keyId));
});

Deno.test("AccessState creates the user of a credential, and enables none", () => {
  const state = new AccessState();
  state.change(
    put(user("c", "disabled"), token("a", 1), password("b"), token("c", 2)),
    1,
  );
  assert.deepEqual(listAll(state).slice(0, 3), [
    user("a"),
    user("b"),
    user("c", "disabled"),
  ]);
  assert.match(execute(state, put(token("b", 1))).message, /another user/);
});

Deno.test("AccessState accepts revocations when it is full", () => {
  const state = new AccessState({ bytesMax: 640 });
  state.change(put(...[..."0123456789"].map((log) => grant("a", log))));
  assert.equal(execute(state, put(grant("a", "x"))).reason, "too_large");
  assert(execute(state, put(grant("a", "x", { effect: "deny" }))).ok);
  const revocations = [
    user("b", "disabled"),
    user("c", "deleted"),
    token("d", 1, { isRevoked: true }),
    { ...CERTIFICATE, isRevoked: true },
  ];
  assert(execute(state, put(...revocations)).ok);
  assert.equal(
    execute(state, put(user("e", "disabled"), user("e"))).reason,
    "too_large",
  );
});

Deno.test("AccessState removes expired tokens by the trusted time", () => {
  const { access, storage } = createSections();
  const wallMs = 30 * DAY_MS;
  const changeAfterJumps = (forward: unknown[]): number => {
    const state = { wallMs, forward, backward: [] };
    storage.execute(encodeStorageCommand({ kind: "clock", state }).bytes, {});
    access.change(put(user(`u${access.revision}`)), wallMs);
    return access.listOf("token", "a").length;
  };
  access.change(
    put(
      token("a", 1, { untilMs: DAY_MS }),
      token("a", 2, { untilMs: DAY_MS, isRevoked: true }),
      token("a", 3),
    ),
  );
  assert.equal(changeAfterJumps([{ sizeMs: wallMs, elapsedMs: 0 }]), 3);
  assert.equal(changeAfterJumps([]), 2);
  assert.equal(access.findToken(token("a", 1).hash), undefined);
});

Deno.test("encodeAccessCommand normalizes names and explains invalid entries", () => {
  const state = new AccessState();
  execute(state, put(user("e\u0301\u00a0x"), user("я".repeat(255))));
  assert.deepEqual(listAll(reload(state)), [
    user("é x"),
    user("я".repeat(255)),
  ]);
  const cases: [AccessEntry, RegExp][] = [
    [user("a*"), /cannot contain "\*"/],
    [user("a\0b"), /not a valid name/],
    [grant("", "x"), /not a valid name/],
    [grant("a", ""), /resource is empty/],
    [grant("a", "x\0"), /control character/],
    [token("a", 1, { hash: "secret" }), /^(?!.*secret).*64 hexadecimal/],
    [token("a", 1, { untilMs: NaN }), /expiry/],
    [{ ...password("a"), iterations: 1 }, /from 4096/],
    [{ ...QUOTA, max: -1 }, /positive integer/],
    [{ ...QUOTA, resource: "cpu" }, /unknown resource "cpu"/],
  ];
  for (const [entry, message] of cases) {
    assert.throws(() => execute(state, put(entry)), {
      code: "invalid_argument",
      message,
    });
  }
});

Deno.test("AccessState matches a set through random changes, previews and reloads", () => {
  const draw = createDraw(1);
  const expected = new Set<number>();
  const toGrant = (id: number) => grant(`u${id % 3}`, `${id}`);
  let state = new AccessState();
  for (let round = 0; round < 40; round++) {
    const ids = Array.from({ length: 100 }, () => draw(700));
    const isAdded = draw(40) > round;
    state.change((isAdded ? put : remove)(...ids.map(toGrant)));
    state.preview((isAdded ? remove : put)(...ids.map(toGrant)));
    for (const id of ids) expected[isAdded ? "add" : "delete"](id);
    if (draw(3) === 0) state = reload(state);
    const listed = [0, 1, 2].flatMap((n) =>
      state.listGrants({ kind: "user", name: `u${n}` })
    );
    assert.deepEqual(
      listed.map(({ resource }) => Number(resource.name)).sort(),
      [...expected].sort(),
    );
    assert.deepEqual(
      [state.count("grant"), state.usedBytes],
      [expected.size, 64 * expected.size],
    );
  }
});

Deno.test("AccessState.scan resumes at a position that contains no hash", () => {
  const state = new AccessState();
  state.change(put(token("a", 3), token("a", 4), token("b", 1)));
  for (const kind of ["token", "user"] as const) {
    const rows = [...state.scan(kind)];
    for (const [index, [, position]] of rows.entries()) {
      assert.doesNotMatch(position, /[0-9a-f]{64}/);
      assert.deepEqual([...state.scan(kind, position)], rows.slice(index + 1));
    }
  }
});

Deno.test("AccessState keeps its encoding", () => {
  const state = createFilled();
  assert.deepEqual(listAll(reload(state)), ALL_KINDS);
  const { bytes } = encodeAccessCommand({
    revision: 1,
    requestId: "r",
    changes: remove(ROLE),
  });
  assert.equal(bytes.toHex(), "0101017202020172");
  assert.equal(
    createHash("sha256").update(toSectionBytes(state)).digest("hex").slice(
      0,
      16,
    ),
    "56dd1dbb800c6696",
  );
});

Deno.test("AccessState rejects mutated bytes, or accepts them as a state that it can reload", () => {
  const section = toSectionBytes(createFilled());
  const command =
    encodeAccessCommand({ revision: 0, changes: put(...ALL_KINDS) }).bytes;
  for (let seed = 1; seed <= 600; seed++) {
    const draw = createDraw(seed);
    const bytes = (seed % 2 === 0 ? section : command).slice(
      0,
      1 + draw(1_000),
    );
    for (let n = draw(3); n >= 0; n--) {
      bytes[draw(bytes.length)] = draw(2 ** draw(9));
    }
    const state = new AccessState();
    try {
      if (seed % 2 === 0) loadSection(state, bytes);
      else state.execute(bytes);
    } catch (error) {
      assert(
        seed % 2 === 0 && error.code === "corrupt",
        `seed ${seed}: ${error}`,
      );
    }
    assert.deepEqual(listAll(reload(state)), listAll(state), `seed ${seed}`);
  }
});

Deno.test("a backup keeps the access and its setting, unless it omits a log", () => {
  const sections = createSections();
  sections.access.change(put(...ALL_KINDS, GRANTS_ONLY));
  const { access } = decodeBackupState(sections.encode());
  assert.deepEqual(listAll(access), [...ALL_KINDS, GRANTS_ONLY]);
  sections.retainLogs(() => false);
  assert.equal(sections.access.revision, 0);
});

Deno.test("replays reuse the decoded entries only for equal bytes", () => {
  const sections = createSections();
  const replay = (bytes: Uint8Array): AccessState => {
    const { access } = sections.createEmpty();
    loadSection(access, bytes);
    return access;
  };
  const base = toSectionBytes(createFilled());
  assert.equal(replay(base).findUser("a"), replay(base).findUser("a"));
  for (const entry of [user("a", "disabled"), { ...QUOTA, subject: "z" }]) {
    const other = createFilled();
    other.change(put(entry));
    assert.deepEqual(replay(toSectionBytes(other)).find(entry), entry);
    replay(base).change(put(entry));
    assert.deepEqual(listAll(replay(base)), ALL_KINDS);
  }
});
