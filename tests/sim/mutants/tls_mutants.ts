/** Mutants that trust a forged server or client. */
import type { Edit, Mutant } from "./mutant.ts";

const VERIFIER = "certs/chain_verifier.ts";

function trustMutant(name: string, filter: string, edit: Edit): Mutant {
  const file = "tests/net/transport/tls/trust_test.ts";
  return { name, edits: [edit], killers: [{ kind: "test", file, filter }] };
}

export const TLS_MUTANTS: readonly Mutant[] = [
  trustMutant(
    "trust_a_certificate_in_another_encoding",
    "the copy from Kafka",
    {
      file: VERIFIER,
      find: "if (problem !== undefined) return rejectUnchecked(problem);",
      replace: "",
    },
  ),
  trustMutant("trust_a_wrong_signature", "the copy from Kafka", {
    file: VERIFIER,
    find: 'if (signature.kind === "wrong") return undefined;',
    replace: "",
  }),
  trustMutant("trust_an_issuer_that_is_no_ca", "the copy from Kafka", {
    file: VERIFIER,
    find: "if (!isCa) {",
    replace: "if (false) {",
  }),
];
