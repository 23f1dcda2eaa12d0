/** The functions that the APIs for credentials and quotas share. A Kafka user is a subject. */
import type { EntryOf } from "../../../core/cluster/access/types.ts";
import { normalizeName, quoteName } from "../../../core/names.ts";
import type { Service } from "../../service/service.ts";
import type { KafkaCall, KafkaContext } from "./route.ts";

/** A change of a password or a quota. */
export type UserChange = Parameters<
  Service["access"]["change"]
>[1]["changes"][number];

/** Returns the entries of a kind for one subject, or for all, if the caller may see them. */
export async function listEntries<Kind extends "password" | "quota">(
  { service }: KafkaContext,
  call: KafkaCall,
  { kind, subject }: {
    readonly kind: Kind;
    readonly subject: string | undefined;
  },
): Promise<EntryOf<Kind>[]> {
  const view = await service.access.view(
    call,
    kind === "quota" ? "describe-configs" : "describe",
  );
  if (subject !== undefined) return [...view.listOf(kind, subject)];
  const entries: EntryOf<Kind>[] = [];
  for (const [entry] of view.scan(kind)) {
    entries.push(entry);
    const turn = service.timeSlicer.take("access_entry", 1);
    if (turn !== undefined) await turn;
  }
  return entries;
}

/** Returns the reason why a user name would not be stored as given, if there is one. */
export function findNameProblem(name: string): string | undefined {
  if (name === "") return "The user name is empty";
  if (name.includes("*")) return 'A user name cannot contain "*"';
  if (normalizeName(name) === name) return undefined;
  return `The user name ${
    quoteName(name)
  } must be in Unicode form NFC, with single ASCII spaces`;
}
