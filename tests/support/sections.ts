/** Creates replicated states for unit tests. */
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import { type SectionOptions, Sections } from "../../core/cluster/sections.ts";
import { getLevelVersion } from "../../core/migration/levels.ts";

/**
 * Returns the state of a new cluster, which is at the current feature level.
 * `new Sections` is the state before the first entry, and has the rules of level 1.
 */
export function createSections(options: SectionOptions = {}): Sections {
  return createSectionsAt(SUPPORTED_LEVEL, options);
}

/** Returns the state of a new cluster that applies entries by the rules of a level. */
export function createSectionsAt(
  level: number,
  options: SectionOptions = {},
): Sections {
  const sections = new Sections(options);
  sections.features.raiseTo(getLevelVersion(level));
  return sections;
}
