/** Connects the authenticator of an agent to its replica, its files and gossip. */
import { FEATURES } from "../../core/cluster/features/feature_levels.ts";
import {
  ACCESS_AGE_MAX_DEFAULT_MS,
  AccessAge,
} from "../service/access/access_age.ts";
import { Authenticator } from "../service/access/authenticator.ts";
import type { AgentOptions } from "./agent_config.ts";
import type { NodeParts } from "./assemble_node.ts";
import type { Host } from "./host.ts";
import { TAG_ACCESS } from "./readiness.ts";
import type { Security } from "./security_part.ts";

/** Returns the authenticator of a node whose groups are open, or undefined without TLS. */
export function createAuthenticator(
  { accessAgeMaxMs = ACCESS_AGE_MAX_DEFAULT_MS }: AgentOptions,
  { clock, scheduler }: Host,
  parts: NodeParts & { readonly security: Security },
): Authenticator | undefined {
  const { security: { tls, tokens }, groups } = parts;
  if (tls === undefined) return undefined;
  const { serviceReplica } = groups;
  const replica = groups.replica!;
  // A restarted node has not applied the end of its log yet.
  const hasUnappliedAccess = replica.featureGate.hasUnappliedUse(
    FEATURES.access,
  );
  const age = new AccessAge({
    clock,
    scheduler,
    replica: serviceReplica,
    ageMaxMs: accessAgeMaxMs,
    readBarrier: (signal) => replica.readBarrier("linearizable", signal),
    expectsAccess: () =>
      hasUnappliedAccess ||
      replica.sections.hasSkippedAccessCommand ||
      parts.gossip.members().some(({ tags }) => TAG_ACCESS in tags),
  });
  return new Authenticator({ clock, replica: serviceReplica, age, tokens });
}
