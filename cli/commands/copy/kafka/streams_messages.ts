/** Formats the problems of Kafka Streams applications, and the steps that reset one. */
import { formatCommand } from "../../../text/command_line.ts";
import { formatNames } from "../../../text/names.ts";
import { type Application, IS_STREAMS } from "./state_owners.ts";
import { IN_ORDER } from "./steps.ts";

/** The step for the readers of an application's output, which follows the new copy. */
export const RESET_READERS =
  ". For each other group NAME that has read an output on the target, run `proglog groups reset NAME --topic OUTPUT --to earliest`; the rest get their offsets from the copy";
/** The remedy for an application whose state cannot be built again. */
export const KEEP_STREAMS =
  "The source lacks its offsets, or the target may have deleted input that it has processed there, so the target may have the only correct state. Stop the application on the source, and leave its topics out with `--exclude`";

/** The steps that spare the other users of an application's output, which only its code names. */
const SAVE_OUTPUT =
  ". Stop the application on both clusters, and wait until its group has no members, which takes a session timeout. For each topic OUTPUT to which its code has written on the target, stop any other producers, and the readers that `proglog topics delete OUTPUT --dry-run` lists. If an output has had other producers, save it with `proglog copy --topic OUTPUT --to SAVED`, in a new topic SAVED that you have created with `--retention-age none --retention-bytes none`. If a reader that has run on the target is a Streams application with state, it needs all of these steps too";

/** Returns the steps that remove applications from the target. Without any, a placeholder names one. */
export function formatStateDeletion(
  applications: readonly Application[],
): string {
  const names = applications.map(({ name }) => name);
  const command = formatCommand(
    "groups delete",
    names.length === 0 ? ["APPLICATION_ID"] : names,
  );
  const topics = applications.flatMap(({ internalTopics }) => internalTopics);
  const list = topics.length === 0
    ? ""
    : `, which by their names are ${topics.join(", ")}`;
  return `${SAVE_OUTPUT}. Delete the application's state directory, and its group on the target with \`${command}\`. Delete each OUTPUT there, and the application's internal topics${list}`;
}

/** Returns the steps that give applications the state, output and offsets of the source. */
export function formatStreamsReset(
  applications: readonly Application[],
): string {
  return `${IN_ORDER}${
    formatStateDeletion(applications)
  }. Copy those topics and its inputs again, so that its state, output and offsets all come from the source${RESET_READERS}`;
}

/** Returns the remedy for a conflict in an internal topic of the applications. */
export function formatInternalRemedy(
  applications: readonly Application[],
): string {
  return `. If its Streams application has moved for good, delete nothing, and leave its topics out with \`--exclude\`, which gives up any records that only the source has. If it has only been tried on the target, take the steps of an input whose problem names the application, or else ${
    formatStreamsReset(applications)
  }`;
}

/** Returns the problem of an application whose offsets on the target may not match its state. */
export function formatDiverged(application: Application): string {
  return `${IS_STREAMS}. It has run on both clusters, so its state on the target may include input beyond its offsets there. To correct that, ${
    formatStreamsReset([application])
  }`;
}

/** Returns the problem of an application that has started before all of its input was copied. */
export function formatEarlyStart(application: Application): string {
  return `${IS_STREAMS}. It is in use on the target, where an input lacks records that it has processed on the source, as after an early start or the deletion of that input. It would process the copied records twice. Stop it, wait until its group has no members, and copy again. If this problem remains, and the clusters still have all of its input, ${
    formatStreamsReset([application])
  }`;
}

/** Returns the problem of a changelog or input whose application has started on the target too early. */
export function formatRunningOwner(group: string): string {
  return `The Streams application ${
    formatNames([group], 1)
  } runs on the target, and would not restore the state that the copy adds. Stop it, wait until its group has no members, and copy again`;
}

/** Returns the problem of an application whose state in some topics is newer than its offsets. */
export function formatNewerState(
  application: Application,
  topics: readonly string[],
): string | undefined {
  if (topics.length === 0) return undefined;
  const names = formatNames(topics, topics.length);
  return `${IS_STREAMS}. It has written state to ${names} on the target, but has no offsets of its own for an input, as after the deletion of its group or of that input, so it would process input twice. If you know where it stopped on the target, set all of its offsets with \`proglog groups reset\`. Otherwise, if the clusters still have all of its input, ${
    formatStreamsReset([application])
  }`;
}

/** Returns the problem of an application whose state in some topics is older than its offsets. */
export function formatOlderState(
  application: Application,
  topics: readonly string[],
): string | undefined {
  if (topics.length === 0) return undefined;
  const names = formatNames(topics, topics.length);
  return `${IS_STREAMS}. It has processed input on the target, but its state in ${names} was copied afterward, and so lacks that input. To correct that, ${
    formatStreamsReset([application])
  }`;
}
