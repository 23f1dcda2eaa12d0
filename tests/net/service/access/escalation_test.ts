/** Checks random changes of a limited caller against a separate model of docs/reference/access.md. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import { AccessState } from "../../../../core/cluster/access/access_state.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";
import { checkAuthority } from "../../../../net/service/access_admin/authority.ts";
import { planChanges } from "../../../../net/service/access_admin/plan.ts";
import { resolveChanges } from "../../../../net/service/access_admin/resolve.ts";
import { fc } from "../../../support/property.ts";
import { scale } from "../../../support/scale.ts";
import {
  create,
  grant,
  member,
  put,
  remove,
  role,
  token,
  user,
  withChanges,
} from "./changes.ts";

const SUBJECTS = ["m", "u", "v", "filed"];
const PROBES = ["produce", "consume"].flatMap((action) =>
  ["a", "ab", "ac", "b", "f", "public"].map((log) => `${action}:${log}`)
);
const POLICY = "p, filed, f, consume\np, *, public, consume";

const pick = fc.constantFrom;
const subjects = pick(...SUBJECTS);
const entries = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.tuple(
      pick("allow", "allow", "deny"),
      pick(...SUBJECTS, "role:r", "role:s", "*"),
      pick("produce", "consume", "all"),
      pick("a", "a*", "ab", "b", "public", "*"),
    )
      .map(([effect, who, action, log]) =>
        grant(`${effect} ${who} ${action}:${log}`)
      ),
  },
  fc.tuple(subjects, pick("r", "s")).map(([name, role]) => member(name, role)),
  fc.tuple(subjects, pick("enabled", "disabled")).map(([name, state]) =>
    user(name, state)
  ),
  fc.tuple(subjects, fc.nat()).map(([name, n]) => token(name, `${name}${n}`)),
  pick(role("r"), role("s")),
);
/** A request. A number selects an entry of the initial state. */
const requests = fc.array(
  fc.tuple(pick(put, put, remove, create), fc.oneof(entries, fc.nat())),
  { minLength: 1, maxLength: 3 },
);

/** Returns the probes that a subject may perform. */
function modelAccess(
  state: AccessState,
  subject: string,
  { liftsCommonDenials = false } = {},
): Set<string> {
  const { state: status = "enabled", isRecreated } = state.findUser(subject) ??
    {};
  const roles = state.listOf("membership", subject).map(({ role }) => role);
  const grants = [...state.scan("grant")].map(([entry]) => entry).filter((
    { principal: { kind, name }, effect },
  ) =>
    kind === "everyone"
      ? effect === "allow" || !liftsCommonDenials
      : kind === "role"
      ? roles.includes(name)
      : name === subject
  );
  return new Set(PROBES.filter((probe) => {
    const [wanted, log] = probe.split(":");
    const effects = grants.filter((
      { action, resource: { kind, name, isPrefix } },
    ) =>
      kind === "log" && [wanted, "all"].includes(action) &&
      (isPrefix ? log.startsWith(name) : log === name)
    ).map(({ effect }) => effect);
    const isInFile = !isRecreated &&
      (probe === "consume:public" ||
        (probe === "consume:f" && subject === "filed"));
    return status === "enabled" && !effects.includes("deny") &&
      (isInFile || effects.includes("allow"));
  }));
}

const RUN_COUNT = scale({ small: 70, full: 200 });

Deno.test("checkAuthority() accepts no sequence of changes that gives access that its caller lacked", () =>
  withChanges(async (_, cluster) => {
    cluster.setPolicy({
      authorizer: await Authorizer.create({
        model: MODEL_TEMPLATE,
        policy: POLICY,
      }),
    });
    const { rules } = cluster.leader.group.guard;
    const apply = async (view, requested, check = undefined) => {
      const context = {
        view,
        rules: rules.over(view),
        subject: "m",
        nowMs: 1,
        fileTokens: new Map(),
        isOwner: () => false,
        timeSlicer: { yieldIfDue: () => undefined },
      };
      try {
        const resolved = await resolveChanges(requested, context);
        await check?.(planChanges({ requested, resolved }, context), context);
        return view.change(resolved);
      } catch (error) {
        if (!isProglogError(error)) throw error;
        return [];
      }
    };
    let gainCount = 0;
    await fc.assert(
      fc.property(
        pick("alter", "admin"),
        fc.array(entries, { minLength: 8, maxLength: 16 }),
        fc.array(requests, { maxLength: 60, size: "max" }),
        async (power, initial, steps) => {
          const state = new AccessState();
          for (
            const entry of [
              role("r"),
              role("s"),
              ...initial,
              user("m"),
              grant("allow m consume:a*"),
              grant(`allow m ${power}:cluster`),
            ]
          ) {
            await apply(state, [put(entry)]);
          }
          const held = modelAccess(state, "m", {
            liftsCommonDenials: power === "admin",
          });
          for (const step of steps) {
            if (!rules.over(state).decide("m", "*", "alter").isAllowed) return;
            const changes = step.map(([operation, entry]) =>
              operation(
                typeof entry === "number"
                  ? initial[entry % initial.length]
                  : entry,
              )
            );
            const before = SUBJECTS.map((name) => modelAccess(state, name));
            const effects = await apply(state, changes, checkAuthority);
            for (const [n, name] of SUBJECTS.entries()) {
              // A new token gives the caller all the access of its user.
              const hasToken = effects.some(({ after }) =>
                after?.kind === "token" && after.subject === name &&
                !after.isRevoked
              );
              const gained = modelAccess(state, name).difference(
                hasToken ? new Set() : before[n],
              );
              gainCount += gained.size;
              assert.deepEqual(
                [...gained.difference(held)],
                [],
                `${name}, ${JSON.stringify(changes)}`,
              );
            }
          }
        },
      ),
      { numRuns: RUN_COUNT },
    );
    assert.ok(
      gainCount > RUN_COUNT / 2,
      `Only ${gainCount} permissions were given`,
    );
  }));
