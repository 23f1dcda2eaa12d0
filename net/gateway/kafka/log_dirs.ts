/** Serves DescribeLogDirs. Every node has one directory with all partitions. */
import { isProglogError } from "../../../core/errors.ts";
import { collectInSteps, groupInSteps } from "../../../core/timing/steps.ts";
import { mapLazily } from "../../protocol/kafka/elements.ts";
import { LOG_DIR } from "../../protocol/kafka/log_dir.ts";
import { DESCRIBE_LOG_DIRS } from "../../protocol/kafka/messages/topics.ts";
import type { LazyResponseOf, RequestOf } from "../../protocol/kafka/schema.ts";
import type { LookupResult } from "../../service/topics/topic_lookup.ts";
import { checkDenial, CLUSTER } from "./authorization.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

/** Returns the route of DescribeLogDirs. */
export function logDirRoutes(context: KafkaContext): readonly Route[] {
  return [
    route(
      DESCRIBE_LOG_DIRS,
      (call, request) =>
        checkDenial(context, call, { ...CLUSTER, action: "describe" }) ??
          describeLogDirs(context, call, request),
    ),
  ];
}

/** Omits the partitions that do not exist or that the caller may not see. */
async function describeLogDirs(
  { service, getStorageSpace }: KafkaContext,
  call: KafkaCall,
  request: RequestOf<typeof DESCRIBE_LOG_DIRS>,
): Promise<LazyResponseOf<typeof DESCRIBE_LOG_DIRS>> {
  const requested = request.topics &&
    await service.runSteps(
      call,
      groupInSteps(request.topics, ({ name }) => name),
    );
  const found = requested === null
    ? await service.topics.list(call)
    : await service.topics.find(call, [...requested.keys()]);
  // If the rules have expired meanwhile, every topic would appear to be missing.
  call.peer.verify?.();
  const describe = (info: LookupResult) => {
    if (isProglogError(info)) return undefined;
    const { name } = info;
    const sizes = service.topics.getPartitionSizes(info);
    const indexes = requested?.get(name)?.flatMap((it) => it.partitionIndexes);
    const existing = indexes === undefined
      ? [...sizes.keys()]
      : [...new Set(indexes)].filter((index) => index in sizes);
    const partitions = mapLazily(
      existing,
      (index) => ({ partitionIndex: index, sizeBytes: sizes[index] }),
    );
    return partitions.length === 0 ? undefined : { name, partitions };
  };
  const topics = await service.runSteps(call, collectInSteps(found, describe));
  // Like `proglog status`, the figures of the volume need "describe" on the cluster.
  const mayDescribe = service.permits(call, CLUSTER, "describe");
  const space = mayDescribe ? getStorageSpace() : undefined;
  return {
    results: [{
      logDir: LOG_DIR,
      topics,
      totalBytes: space?.totalBytes,
      usableBytes: space?.freeBytes,
    }],
  };
}
