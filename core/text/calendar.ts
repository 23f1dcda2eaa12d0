/**
 * Validates calendar dates. `Date.parse` silently turns February 30 into March
 * 2.
 */

const DAYS_IN_MONTH = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

/**
 * Checks the YYYY-MM-DD at the start of `text`. Returns "no such date: ..." if
 * that day does not exist, and undefined if it does or if `text` has another
 * form.
 */
export function checkDate(text: string): string | undefined {
  const [date] = /^\d{4}-\d\d-\d\d/.exec(text) ?? [];
  if (date === undefined) return undefined;
  const [year = 0, month = 0, day = 0] = date.split("-").map(Number);
  const days = daysInMonth(year, month);
  return day >= 1 && day <= days ? undefined : `no such date: ${date}`;
}

/** Returns the number of days in a month, or 0 if `month` is not 1 to 12. */
export function daysInMonth(year: number, month: number): number {
  const isLeapYear = year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0);
  return month === 2 && isLeapYear ? 29 : DAYS_IN_MONTH[month - 1] ?? 0;
}
