/** Mutants that let a caller keep access that was withdrawn. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/service/access/revocation_test.ts";
const SESSIONS_TEST = "tests/net/service/access/sessions_test.ts";

export const REVOCATION_MUTANTS: readonly Mutant[] = [
  mutant("disabled_user_is_accepted", TEST, {
    file: "net/service/access/credentials.ts",
    find: 'state !== "enabled"',
    replace: 'state === "deleted"',
  }),
  mutant("recreated_user_inherits_file_tokens", TEST, {
    file: "net/service/access/credentials.ts",
    find: '"file-token" && !isRecreated',
    replace: '"file-token"',
  }),
  mutant("leader_ignores_forwarded_credential", TEST, {
    file: "net/service/requests/gate.ts",
    find: "authenticator?.admit(caller, getRequiredRules(call)) ?? caller",
    replace: "caller",
  }),
  mutant("forwarded_batch_mixes_credentials", TEST, {
    file: "net/service/records/forward_batcher.ts",
    find: " ${credential?.id}",
    replace: "",
  }),
  mutant("expired_access_rules_are_used", TEST, {
    file: "net/service/access/authenticator.ts",
    find: 'if (rules === "current") age.check();',
    replace: "",
  }),
  mutant("session_survives_logout", SESSIONS_TEST, {
    file: "net/service/access/sessions.ts",
    find: "access.logouts.hasEnded(session)",
    replace: "false",
  }),
  mutant("session_needs_no_secret", SESSIONS_TEST, {
    file: "net/service/access/sessions.ts",
    find: "!timingSafeEqual(actualHash, hash)",
    replace: "false",
  }),
  mutant("idle_call_outlives_session", SESSIONS_TEST, {
    file: "net/service/access/authenticator.ts",
    find: "Math.min(this.#nextExpiryMs, session.untilMs)",
    replace: "this.#nextExpiryMs",
  }),
  mutant("damaged_node_confirms_access", TEST, {
    file: "net/service/access/access_age.ts",
    find: "if (replica.isSkippingCommands) return;",
    replace: "",
  }),
];
