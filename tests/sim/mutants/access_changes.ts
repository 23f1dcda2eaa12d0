/** Mutants of the rules for who may change access. */
import { type Mutant, mutant } from "./mutant.ts";

const CHANGES = "tests/net/service/access/changes_test.ts";
const ESCALATION = "tests/net/service/access/escalation_test.ts";
const RESTORES = "tests/cli/commands/backup/access_test.ts";
const AUTHORITY = "net/service/access_admin/authority.ts";
const WRITER = "net/service/access_admin/writer.ts";

export const ACCESS_CHANGE_MUTANTS: readonly Mutant[] = [
  mutant("access-change-issues-stronger-credential", ESCALATION, {
    file: AUTHORITY,
    find: "return await this.#checkCovers(entry.subject);",
    replace: "return undefined;",
  }),
  mutant("access-change-lifts-own-denial", ESCALATION, {
    file: AUTHORITY,
    find: 'effect.after === undefined ? "deny" : "allow"',
    replace: '"allow"',
  }),
  mutant("access-change-affects-administrator", CHANGES, {
    file: AUTHORITY,
    find: "await this.#includesAdministrator(target)",
    replace: "false",
  }),
  mutant("access-change-restores-administrator", CHANGES, {
    file: AUTHORITY,
    find: "isAdministratorIfEnabled(this.#rulesAfter, subject)",
    replace: "false",
  }),
  mutant("access-restore-ignores-denial", RESTORES, {
    file: "net/service/admin/restore_operations.ts",
    find: "authorizeRestoredRecords(raftGroup.guard, call.peer, name);",
    replace: "",
  }),
  mutant("access-restore-runs-insecure", RESTORES, {
    file: "core/replica/proposals/restore_commands.ts",
    find: "options.isInsecure?.()",
    replace: "false",
  }),
  mutant("access-change-repeats-retry", CHANGES, {
    file: WRITER,
    find: "if (appliedRevision) {",
    replace: "if (false) {",
  }),
  mutant("access-change-keeps-lost-permission", CHANGES, {
    file: WRITER,
    find: "authorizeChange(guard, call.peer, request);",
    replace: "void guard;",
  }),
  mutant("access-change-recovers-for-forwarded-call", CHANGES, {
    file: "net/service/access_admin/recovery.ts",
    find: " && !isForwarded",
    replace: "",
  }),
];
