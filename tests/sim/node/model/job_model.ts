/** The model of jobs with IDs and results. It knows only what clients sent and were told. */
import { fail } from "../../world/fail.ts";

/** One job, which any client may add, cancel and retry. */
export class ModelJob {
  readonly id;
  /** Whether handlers reject the job until a client retries it. */
  readonly isPoison;
  /** Whether an add was acknowledged. */
  isAdded = false;
  isCancelSent = false;
  isRetrySent = false;
  /** The final state and result, once any client has seen them. */
  end;
  /** The input that was stored, once any client has seen it. */
  #input;
  #inputCount = 0;
  #runCount = 0;

  constructor(number) {
    this.id = `job-${number}`;
    this.isPoison = number % 4 === 0;
  }

  /** Returns an input that no other add of the job has. */
  createInput() {
    return ++this.#inputCount;
  }

  /** Checks the input of a run, and returns a result that no other run has. */
  run(input) {
    this.#checkInput(input);
    return `${this.id} run ${++this.#runCount}`;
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
      this.#checkInput(status.data);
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
    if (input <= this.#inputCount && (this.#input ??= input) === input) return;
    this.#fail(`had the input ${this.#input}, and has ${input}`);
  }

  #checkDone({ result, attempts, error }) {
    const [id, run] = `${result}`.split(" run ");
    if (id !== this.id || !(Number(run) <= this.#runCount)) {
      this.#fail(`has the result ${result}, which no run has returned`);
    }
    if (this.isPoison && (attempts < 2 || !error)) {
      this.#fail(`has lost its history: ${attempts} attempts, error ${error}`);
    }
    this.finish(`done with "${result}"`);
  }

  #checkCanceled({ result }) {
    if (!this.isCancelSent) this.#fail("is canceled without a request");
    if (result !== undefined) this.#fail("is canceled, but has a result");
    this.finish("canceled");
  }

  #fail(problem) {
    fail(`Jobs: ${this.id} ${problem}`);
  }
}
