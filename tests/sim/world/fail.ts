// Reporting of invariant violations.

/** The error that a checker throws when an invariant is violated. */
export class Violation extends Error {
  override readonly name = "Violation";
}

/** Throws a `Violation`, which ends the simulation. */
export function fail(message: string): never {
  throw new Violation(message);
}
