/** The model of jobs with IDs and results. It knows only what clients sent and were told. */
import { fail } from "../../world/fail.ts";

/** One job, which any client may add, cancel and retry. */
export class ModelJob {
  readonly id;
  /** Whether handlers reject the job until a client retries it. */
  readonly isPoison;
  /** Whether an add was acknowledged. */
  isAdded = false;
  isRetrySent = false;
  /** The final state and result, once any client has seen them. */
  end;
  /** The input that was stored, once any client has seen it. */
  #input;
  #inputCount = 0;
  /** The inputs of the adds that were reported as duplicates. */
  readonly #skippedInputs = new Set();
  /** The corrected inputs that clients have sent. */
  readonly #corrections = new Set();
  #correctionCount = 0;
  /** Whether a retry without corrected data has been sent. */
  #hasPlainRetry = false;
  #retryCount = 0;
  #cancelCount = 0;
  #runCount = 0;

  constructor(number) {
    this.id = `job-${number}`;
    this.isPoison = number % 4 === 0;
  }

  /** Returns an input that no other add of the job has. */
  createInput() {
    return ++this.#inputCount;
  }

  /** Returns a corrected input that no other request has. */
  createCorrection() {
    const input = `correction ${++this.#correctionCount}`;
    this.#corrections.add(input);
    return input;
  }

  /** Returns a function that checks whether an add that begins now has added the job. */
  beginAdd(input) {
    const { isAdded } = this;
    return (added) => {
      if (added && isAdded) this.#fail("was added twice");
      if (added) return this.#checkInput(input);
      this.#skippedInputs.add(input);
      if (
        input === this.#input || this.#skippedInputs.size === this.#inputCount
      ) {
        this.#fail(`was added with ${input}, which is reported as a duplicate`);
      }
    };
  }

  /** Returns a function that checks the result of a retry, or undefined if that is unknown. */
  beginRetry(correction) {
    const { end } = this;
    this.isRetrySent = true;
    this.#retryCount += 1;
    if (correction === undefined) this.#hasPlainRetry = true;
    return (isRetried) => {
      if (isRetried && end) this.#fail(`was ${end}, and is retried`);
      if (isRetried === false && this.#retryCount === 1) {
        this.#fail("is dead, but cannot be retried");
      }
    };
  }

  /** Returns a function that checks the result of a cancellation, like `beginRetry`. */
  beginCancel() {
    const { end } = this;
    this.#cancelCount += 1;
    return (isCanceled) => {
      if (isCanceled && end) this.#fail(`was ${end}, and is canceled again`);
      if (isCanceled) this.finish("canceled");
      const mayHaveEnded = this.#runCount > 0 || this.#cancelCount > 1;
      if (isCanceled === false && !mayHaveEnded) {
        this.#fail("is open, but cannot be canceled");
      }
    };
  }

  /** Checks the input of a run, and returns a result that no other run has. */
  run(input) {
    this.#checkInput(input);
    const kind = this.#corrections.has(input) ? "corrected" : "original";
    return `${this.id} run ${++this.#runCount} with ${kind} data`;
  }

  /** Records the end of the job, which must never change. */
  finish(end) {
    if ((this.end ??= end) !== end) {
      this.#fail(`was ${this.end}, and is ${end}`);
    }
  }

  /** Returns a function that checks the response to a lookup that begins now. */
  beginLookup() {
    const { isAdded, end } = this;
    return (status) => {
      if (status === undefined) {
        if (isAdded) this.#fail("was acknowledged, but is unknown");
        return;
      }
      this.isAdded = true;
      // The queue deletes corrected data when its job is done or canceled.
      const mayLackData = this.#corrections.size > 0 &&
        ["done", "canceled"].includes(status.state);
      if (status.data !== undefined || !mayLackData) {
        this.#checkInput(status.data);
      }
      if (status.state === "done") this.#checkDone(status);
      else if (status.state === "canceled") this.#checkCanceled(status);
      else if (end !== undefined) {
        this.#fail(`was ${end}, and is ${status.state}`);
      } else if (status.state === "dead" && !this.isPoison) {
        this.#fail("is dead");
      }
    };
  }

  /** Checks the number of records with the job's ID. A retried dead job has two. */
  checkRecordCount(count) {
    if (count <= (this.isRetrySent ? 2 : 1)) return;
    this.#fail(`has ${count} records`);
  }

  #checkInput(input) {
    if (this.#corrections.has(input)) return;
    const wasSent = input <= this.#inputCount &&
      !this.#skippedInputs.has(input);
    if (wasSent && (this.#input ??= input) === input) return;
    this.#fail(`had the input ${this.#input}, and has ${input}`);
  }

  #checkDone({ result, attempts, error }) {
    const [id, , run, , kind] = `${result}`.split(" ");
    if (id !== this.id || !(Number(run) <= this.#runCount)) {
      this.#fail(`has the result ${result}, which no run has returned`);
    }
    if (this.isRetrySent && !this.#hasPlainRetry && kind !== "corrected") {
      this.#fail("was retried with corrected data, but is done without it");
    }
    if (this.isPoison && (attempts < 2 || !error)) {
      this.#fail(`has lost its history: ${attempts} attempts, error ${error}`);
    }
    this.finish(`done with "${result}"`);
  }

  #checkCanceled({ result }) {
    if (this.#cancelCount === 0) this.#fail("is canceled without a request");
    if (result !== undefined) this.#fail("is canceled, but has a result");
    this.finish("canceled");
  }

  #fail(problem) {
    fail(`Jobs: ${this.id} ${problem}`);
  }
}
