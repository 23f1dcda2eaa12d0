/** Mutants of the conversion between Kafka's ACLs and grants. */
import { type Mutant, mutant } from "./mutant.ts";

const TEST = "tests/net/gateway/kafka/acls_test.ts";
const REQUESTS = "net/gateway/kafka/acls.ts";
const BINDINGS = "net/gateway/kafka/acl_bindings.ts";

export const KAFKA_ACL_MUTANTS: readonly Mutant[] = [
  mutant("acl_host_is_ignored", TEST, {
    file: BINDINGS,
    find: "binding.host !== WILDCARD",
    replace: "false",
  }),
  mutant("acl_filter_deletes_native_grants", TEST, {
    file: BINDINGS,
    find: 'typeof toGrant(binding) === "string"',
    replace: "false",
  }),
  mutant("acl_allow_survives_refused_deny", TEST, {
    file: REQUESTS,
    find: "reason !== undefined",
    replace: "false",
  }),
  mutant("acl_allow_precedes_deny", TEST, {
    file: REQUESTS,
    find: "deny.concat(allow)",
    replace: "allow.concat(deny)",
  }),
];
