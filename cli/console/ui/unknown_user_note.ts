/** The warning of an access form about a name that may be mistyped. */
import type { ComponentChild } from "preact";
import type { EntryChange } from "./access_forms.ts";
import { call } from "./api.ts";
import { usePolling } from "./polling.ts";
import { html } from "./view.ts";

const POLL_INTERVAL_MS = 5_000;

/** Renders a warning if a change names no user. It is no error: a certificate needs no user. */
export function UnknownUserNote(
  { change }: { readonly change: EntryChange | undefined },
): ComponentChild {
  const { kind, subject = "", principal } = change?.entry ?? {};
  const named = principal?.kind === "user" ? principal.name : subject;
  // No user has "*" in its name, which the default quota and the anonymous subject have.
  const name = kind === "user" || named.includes("*") ? "" : named;
  const { data: unknownName } = usePolling(
    async () => {
      if (name === "") return undefined;
      const { entries } = await call<{ entries: unknown[] }>(
        "proglog.v1.Access/List",
        { kinds: ["user"], subject: name },
      );
      return entries.length === 0 ? name : undefined;
    },
    POLL_INTERVAL_MS,
    [name],
  );
  const effect = kind === "token" || kind === "password"
    ? "this creates one"
    : "this applies only to a certificate or a later user with exactly that name";
  const advice = kind === "grant" ? ` For a role, write role:${name}.` : "";
  return unknownName === name &&
    html`<p class="warn">${name} is not a user: ${effect}.${advice}</p>`;
}
