/** Finds the bindings that match filters, a bounded number per turn. */
import type { AccessView, Grant } from "../../../core/cluster/access/types.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { mapLazily } from "../../protocol/kafka/elements.ts";
import type { DESCRIBE_ACLS } from "../../protocol/kafka/messages/acls.ts";
import type { LazyResponseOf } from "../../protocol/kafka/schema.ts";
import { listPage } from "../../service/access_admin/listing.ts";
import {
  type AclFilter,
  type Binding,
  findPrincipal,
  matchesFilter,
  toBinding,
} from "./acl_bindings.ts";
import type { KafkaCall } from "./route.ts";

/** The cost of evaluating a filter, relative to converting a binding. */
const FILTER_COST = 0.01;

/** A stored grant that a filter selects. */
export interface AclMatch {
  readonly grant: Grant;
  readonly binding: Binding;
  readonly filter: AclFilter;
}

/** The reader of bindings for all connections of a node. */
export class AclListing {
  readonly #slicer: TimeSlicer;

  constructor(slicer: TimeSlicer) {
    this.#slicer = slicer;
  }

  /** Visits each match of each filter. `view` must be a snapshot. */
  async scan(
    call: KafkaCall,
    { view, filters }: {
      readonly view: AccessView;
      readonly filters: readonly AclFilter[];
    },
    visit: (match: AclMatch) => void,
  ): Promise<void> {
    for (const grant of readGrants(view, findPrincipal(filters)?.name)) {
      const cost = 1 + filters.length * FILTER_COST;
      const pause = this.#slicer.take("access_entry", cost);
      if (pause !== undefined) {
        await pause;
        call.signal.throwIfAborted();
      }
      const binding = toBinding(grant);
      if (binding === undefined) continue;
      for (const filter of filters) {
        if (matchesFilter(filter, binding)) visit({ grant, binding, filter });
      }
    }
  }

  /** Returns the resources of a DescribeAcls response. */
  async describe(
    call: KafkaCall,
    view: AccessView,
    filter: AclFilter,
  ): Promise<LazyResponseOf<typeof DESCRIBE_ACLS>["resources"]> {
    const resources = new Map<string, Binding[]>();
    await this.scan(call, { view, filters: [filter] }, ({ binding }) => {
      const key =
        `${binding.resourceType} ${binding.patternType} ${binding.resourceName}`;
      const bindings = resources.get(key);
      if (bindings === undefined) resources.set(key, [binding]);
      else bindings.push(binding);
    });
    return mapLazily([...resources.values()], (acls) => {
      const { resourceType, resourceName, patternType } = acls[0]!;
      return { resourceType, resourceName, patternType, acls };
    });
  }
}

/** Yields the grants of a subject, or all grants. */
function* readGrants(view: AccessView, subject = ""): Generator<Grant> {
  let page = "";
  do {
    const { entries, nextPage } = listPage(view, {
      kinds: ["grant"],
      subject,
      page,
    });
    yield* entries.filter((entry) => entry.kind === "grant");
    page = nextPage;
  } while (page !== "");
}
