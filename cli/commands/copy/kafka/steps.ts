/** Lays out the remedies that consist of steps. In a message, each step is one sentence. */

/** The end of a sentence after which each sentence is a step. */
export const IN_ORDER = "take these steps in order";

/** Puts each step of some messages on its own line. A list that repeats an earlier one is left out. */
export function splitSteps(messages: readonly string[]): string[] {
  const firstSubjects = new Map<string, string>();
  return messages.flatMap((message) => {
    const position = message.indexOf(`${IN_ORDER}. `);
    if (position < 0) return message;
    const start = message.slice(0, position);
    const steps = message.slice(position + `${IN_ORDER}. `.length);
    const earlier = firstSubjects.get(steps);
    if (earlier !== undefined) {
      return `${start}take the steps that are listed above for ${earlier}`;
    }
    // A message has the form "Problem: SUBJECT: TEXT".
    firstSubjects.set(steps, message.split(": ")[1]!);
    const sentences = steps.split(/\. (?=[A-Z][a-z]* )/);
    return [`${start}${IN_ORDER}:`, ...sentences.map((it) => `  - ${it}`)];
  });
}
