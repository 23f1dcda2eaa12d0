/** Finds the nodes that could not serve the clients of a Kafka listener as the leader. */
import { parseEndpoint } from "../../../core/address.ts";
import { findListenerAddress } from "../../../core/membership/kafka_tags.ts";
import { isLoopback } from "../../../net/auth/loopback.ts";
import type { KafkaListener } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type {
  ClusterSnapshot,
  NodeSnapshot,
} from "../../shared/cluster_snapshot.ts";
import type { Finding } from "./finding.ts";

/** Compares the listeners of each reachable node with those of the other nodes. */
export function checkListeners({ nodes, members }: ClusterSnapshot): Finding[] {
  const listeners = nodes.flatMap(({ status }) =>
    status?.kafka?.listeners ?? []
  );
  if (listeners.length === 0) return [];
  return nodes.filter(({ status }) => status).flatMap((node) => {
    const member = members.find(({ tags }) => tags["node_id"] === node.id);
    if (member === undefined) return [];
    const findings = listeners.flatMap((listener) =>
      checkListener(node, member.tags, listener) ?? []
    );
    return [...new Map(findings.map((it) => [it.problem, it])).values()];
  });
}

/** Returns the problem of a node with the clients that use `listener` on some node, if it has one. */
function checkListener(
  node: NodeSnapshot,
  tags: Record<string, string>,
  listener: KafkaListener,
): Finding | undefined {
  const title = `${listener.name}=${listener.protocol}://`;
  const address = findListenerAddress(tags, listener);
  const fields = {
    severity: "care",
    node: node.name,
    setting: "kafka-addr",
  } as const;
  if (address === undefined) {
    return {
      ...fields,
      problem:
        `lacks the Kafka listener ${title}, whose clients fail while ${node.name} leads`,
      remedy: `Add ${title}HOST:PORT to its --kafka-addr`,
    };
  }
  // Loopback works if all nodes are on one machine, or if a proxy serves each.
  const isAlone = isLoopback(address.host) && isRemote(listener.address) &&
    isRemote(node.address);
  if (!isAlone) return undefined;
  return {
    ...fields,
    problem:
      `advertises the Kafka listener ${title} on ${address.host}, so its clients on other machines fail while ${node.name} leads`,
    remedy:
      "Give its --kafka-addr the host 0.0.0.0, or advertise an address that clients can reach",
  };
}

/** Reports whether other machines can use an address. */
function isRemote(address: string): boolean {
  const host = parseEndpoint(address)?.host;
  return host !== undefined && !isLoopback(host);
}
