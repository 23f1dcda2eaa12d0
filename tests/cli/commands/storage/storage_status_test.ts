/** Tests that `proglog backup status` says what it cannot know. */
import assert from "node:assert/strict";
import { formatStatus } from "../../../../cli/commands/storage/storage_status.ts";
import { DAY_MS, HOUR_MS } from "../../../../core/timing/time.ts";
import { GetStatusResponseSchema } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { create } from "../../../../net/rpc/protobuf.ts";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";
import { proglog } from "../../support/proglog.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("backup status does not confirm an erasure without a leader", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_status_" });
  try {
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      bootstrap: false,
      bootstrapExpect: 3,
    };
    await withAgent(options, async ({ address }) => {
      const { out, err } = await proglog([
        "backup",
        "status",
        "--insecure",
        "--addr",
        address,
      ]);
      assert.match(out + err, /\nerasure +unknown without a leader\n/);
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

/** Returns the output for nodes a, b and c, of which a leads. Each erases within 5 h. */
function format(
  ...nodes: { aheadMs?: number; role?: string; failedChecks?: object[] }[]
): string {
  const nowMs = Date.now();
  const snapshot = {
    leader: "a",
    nodes: nodes.map(({ aheadMs = 0, role = "voter", failedChecks }, n) => ({
      name: "abc"[n],
      role: n === 0 ? "leader" : role,
      status: create(GetStatusResponseSchema, {
        nodeName: "abc"[n],
        nowMs: BigInt(nowMs + aheadMs),
        failedChecks,
        storage: {
          isCurrent: true,
          erasureDeadlineMs: BigInt(nowMs + aheadMs + 5 * HOUR_MS),
        },
      }),
    })),
  };
  return formatStatus(snapshot as never, nowMs).join("\n");
}

Deno.test("formatStatus() does not depend on a wrong local clock", () => {
  for (const aheadMs of [45 * DAY_MS, -45 * DAY_MS]) {
    const text = format({ aheadMs }, { aheadMs }, { aheadMs });
    assert.match(text, /^erasure .* due .* within 5 h$/m);
    assert.doesNotMatch(text, /after the deadline/);
  }
});

Deno.test("formatStatus() names a leader's wrong clock, and no deadline that depends on it", () => {
  const text = format({ aheadMs: 45 * DAY_MS }, {}, {});
  assert.match(text, /^clock +a: its clock is 45 d ahead/m);
  assert.match(
    text,
    /^erasure .*deadline is unknown/m,
  );
});

Deno.test("formatStatus() does not call a joining or stale node up to date", () => {
  const failedChecks = [{ name: "caught_up" }];
  const text = format({}, { role: "joining" }, { failedChecks });
  assert.match(
    text,
    /leader, up to date\n.*joining, not caught up\n.*voter, not caught up$/,
  );
});

Deno.test("formatStatus() shows the lag of the backup only as far as the leader knows it", () => {
  const formatBackup = (fields: object) => {
    const backup = { pendingEntries: 9n, lagMs: 3_000n, error: "x", ...fields };
    const status = create(GetStatusResponseSchema, {
      storage: { archive: { url: "file:///a" }, backup },
    });
    const nodes = [{ name: "a", role: "leader", status }];
    return formatStatus({ leader: "a", nodes } as never, 0)[1];
  };
  assert.equal(formatBackup({}), "backup    no restorable state is confirmed");
  assert.match(formatBackup({ restorableToMs: 1n }), / at least 3 s behind; /);
  const healthy = { restorableToMs: 1n, error: "" };
  assert.match(formatBackup(healthy), /^backup +3 s behind; /);
  assert.match(
    formatBackup({ ...healthy, isLagPartial: true }),
    / at least 3 s behind; /,
  );
});

Deno.test("formatStatus() does not call a node up to date without a leader, or with a full disk", () => {
  const failedChecks = [{ name: "disk_writable", problem: "the disk is full" }];
  assert.match(format({}, { failedChecks }), /voter, cannot write$/);
  const status = create(GetStatusResponseSchema, {
    storage: { isCurrent: true },
  });
  const nodes = [{ name: "a", role: "voter", status }];
  assert.match(formatStatus({ nodes } as never, 0).join("\n"), /voter, idle$/);
});

Deno.test("formatStatus() names an earlier leader as a cause of a pending clock jump", () => {
  const status = create(GetStatusResponseSchema, {
    nowMs: BigInt(Date.now()),
    storage: { clockJumpMs: BigInt(2 * HOUR_MS) },
  });
  const nodes = [{ name: "a", role: "leader", status }];
  assert.match(
    formatStatus({ leader: "a", nodes } as never, Date.now()).join("\n"),
    /^clock +a: .* earlier leader/m,
  );
});

Deno.test("formatStatus() excepts the damaged packs of any node from the restorable times", () => {
  const formatWithDamage = (damagedPacks: string[]) => {
    const archive = { url: "file:///a" };
    const backup = { restorableToMs: 1n };
    const damagedPackCount = damagedPacks.length;
    const nodes = [
      { name: "a", role: "leader", storage: { archive, backup } },
      {
        name: "b",
        role: "voter",
        storage: { archive, damagedPacks, damagedPackCount },
      },
    ].map(({ storage, ...node }) => (
      { ...node, status: create(GetStatusResponseSchema, { storage }) }
    ));
    return formatStatus({ leader: "a", nodes } as never, 0).join("\n");
  };
  assert.match(formatWithDamage([]), /^backup .* can restore \S+ to \S+$/m);
  // A new leader does not know the damage that a deep check has found in other objects.
  assert.match(
    formatWithDamage([]),
    /^ +unless .* just lost.*--deep/m,
  );
  const text = formatWithDamage(["p"]);
  assert.match(text, /^backup .* can restore .*, unless .* damaged pack$/m);
  // A check without --deep does not find damage inside a pack.
  assert.match(text, /`proglog backup verify --deep` to list/);
});

Deno.test("formatStatus() lists a wiped node once", () => {
  const status = create(GetStatusResponseSchema, { storage: {} });
  const nodes = [
    { name: "a", role: "leader", status },
    { name: "b", address: "b:1", role: "voter", state: "failed" },
    { name: "b", address: "b:1", role: "joining", state: "alive", status },
  ];
  const text = formatStatus({ leader: "a", nodes } as never, 0).join("\n");
  assert.equal(text.match(/^b /gm)?.length, 1);
  assert.doesNotMatch(text, /unreachable/);
});

Deno.test("formatStatus() blames the leader's clock for unknown restorable times", () => {
  const storage = { archive: { url: "file:///a" }, backup: {} };
  const nodes = ["a", "b", "c"].map((name) => ({
    name,
    role: name === "a" ? "leader" : "voter",
    status: create(GetStatusResponseSchema, {
      nodeName: name,
      nowMs: BigInt((name === "a" ? 7 : 10) * DAY_MS),
      storage: name === "a" ? storage : {},
    }),
  }));
  assertText(
    "the backup of a leader with a wrong clock",
    formatStatus({ leader: "a", nodes } as never, 10 * DAY_MS)[1],
  );
});
