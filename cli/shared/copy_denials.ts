/** Keeps a copy or a restore from freeing records from a denial. */
import { ProglogError } from "../../core/errors.ts";
import type { ProglogClient } from "../../net/client/mod.ts";

/** Rejects with `permission_denied` unless the topic `to` has every denial of `from`. */
export async function checkCopyKeepsDenials(
  { access }: Pick<ProglogClient, "access">,
  { from, to }: { readonly from: string; readonly to: string },
): Promise<void> {
  if (from === to) return;
  const { isAllowed, reason } = await access.explain({
    action: "produce",
    resource: { kind: "log", name: to },
    copiedFrom: from,
  });
  if (isAllowed) return;
  throw new ProglogError(
    "permission_denied",
    `Cannot put the records of ${from} into ${to}: ${reason}`,
    { details: { kind: "lost_denial" } },
  );
}
