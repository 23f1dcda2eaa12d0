/**
 * Handles the differences between the dialects of cron: Vixie cron, Quartz, Spring and
 * EventBridge. An expression either keeps the meaning that its author intended, or is
 * rejected with an unambiguous way to write it.
 */

/** The first and last values of the fields from the second to the month. */
const FIELD_RANGES = [[0, 59], [0, 59], [0, 23], [1, 31], [1, 12]] as const;

/**
 * Rewrites each "N/step" as "N-LAST/step", which agents of every version can parse. A
 * missing N is the first value of the field. The day of the week is left unchanged,
 * because the dialects disagree on the last day.
 */
export function expandSteps(expression: string): string {
  const fields = splitFields(expression);
  if (fields.length !== 5 && fields.length !== 6) return expression;
  const ranges = FIELD_RANGES.slice(6 - fields.length);
  const expanded = fields.map((field, index) => {
    const range = ranges[index];
    if (range === undefined) return field;
    const [first, last] = range;
    return field.replace(
      /(?<=^|,)(\d*|[a-z]{3})\//gi,
      (_, start) => `${start || first}-${last}/`,
    );
  });
  // An unchanged expression keeps its spacing, so that it equals the stored one.
  const isChanged = expanded.some((field, index) => field !== fields[index]);
  return isChanged ? expanded.join(" ") : expression;
}

/**
 * Returns the reason why an expression means something else in another dialect, and
 * the remedy. Returns undefined if the dialects that accept it agree on its meaning.
 */
export function findDialectConflict(expression: string): string | undefined {
  const fields = splitFields(expression);
  const hasSeconds = fields.length === 6;
  if (/^\s*(cron|rate)\(/.test(expression)) {
    return "it is in the syntax of EventBridge; write only the five fields before the year, or use an interval";
  }
  if (hasSeconds && (fields[2] === "?" || fields[4] === "?")) {
    return "it ends with a year, as in EventBridge, but six fields begin with seconds here; remove the year, and write days of the week as names, such as MON";
  }
  if (fields.length === 7) {
    return "it ends with a year, as in Quartz; remove the year";
  }
  if (fields.length !== 5 && !hasSeconds) return undefined;
  const [day = "", , weekday = ""] = fields.slice(-3);
  if (/(^|,)\w*\//.test(weekday)) {
    return 'dialects disagree on where a step in the day of the week ends; list the days, as in "MON,WED,FRI"';
  }
  // The number after "#" or "/" is a count, not a day.
  if (hasSeconds && day === "?" && /(^|[,+-])\d/.test(weekday)) {
    return "day 1 of the week is Sunday in Quartz, but Monday in Spring; write days as names, such as MON";
  }
  const hasBothDays = !isWildcard(day) && !isWildcard(weekday) &&
    !weekday.startsWith("+");
  const hasStar = day.startsWith("*") || weekday.startsWith("*");
  if (hasBothDays && (hasSeconds || hasStar)) {
    const dialect = hasSeconds ? "Spring" : "Vixie cron";
    return `both day fields must match in ${dialect}, but only one in other dialects; write "+${weekday}" to require both, or declare one schedule for each field`;
  }
  return undefined;
}

function splitFields(expression: string): string[] {
  return expression.trim().split(/\s+/);
}

function isWildcard(field: string): boolean {
  return field === "*" || field === "?";
}
