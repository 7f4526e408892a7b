// One side of a comparison: the cases of a checkout, or their peers. They share a process, because a process for each
// would spend most of the run on compiling the same code.

import { type Contender, startContender } from "../process/contender.ts";
import { TRIAL_VARIABLE } from "../process/trial.ts";
import { type Case, titleOf } from "./case.ts";
import type { Servers } from "./servers.ts";

const FILE = new URL("./contender.ts", import.meta.url);
/** A case can make V8 discard code that it has compiled for an earlier one. */
const WARM_UP_PASSES = 2;

export interface Checkout {
  readonly path: string;
  readonly servers: Servers;
}

type Result = Record<string, number>;

export class Side implements AsyncDisposable {
  readonly #checkout: Checkout;
  readonly #isPeer: boolean;
  /** The rounds of each case that is warm, by its title. */
  readonly #rounds = new Map<string, Result[]>();
  #contender: Contender | undefined;

  constructor(checkout: Checkout, isPeer: boolean) {
    this.#checkout = checkout;
    this.#isPeer = isPeer;
  }

  /** Runs the trials in an extra process. By default, it throws if one fails. */
  async verify(cases: readonly Case[], onFailure = rethrow): Promise<void> {
    if (cases.length === 0) return;
    const trials = await this.#start({ ...process.env, [TRIAL_VARIABLE]: "1" });
    try {
      for (const measured of cases) {
        await this.#ask(trials, measured, {}).catch((error) => onFailure(error, measured));
      }
    } finally {
      await trials.stop();
    }
  }

  /** Returns the cases that pass their trial, for a checkout that may lack a feature. */
  async findWorking(cases: readonly Case[]): Promise<Case[]> {
    const working = new Set(cases);
    await this.verify(cases, (error, measured) => {
      console.error(`This cell stays empty: ${error.message.split("\n")[0]}`);
      working.delete(measured);
    });
    return [...working];
  }

  /** Starts the timed process, and spends up to `cpuMs` on each case. */
  async warmUp(cases: readonly Case[], cpuMs: number): Promise<void> {
    if (cases.length === 0) return;
    this.#contender = await this.#start(process.env);
    for (let pass = 0; pass < WARM_UP_PASSES; pass += 1) {
      for (const measured of cases) {
        await this.#ask(this.#contender, measured, { warmUpMs: cpuMs / WARM_UP_PASSES });
        this.#rounds.set(titleOf(measured), []);
      }
    }
  }

  has(measured: Case): boolean {
    return this.#rounds.has(titleOf(measured));
  }

  /** Measures one round of a case, if this side has it. */
  async measure(measured: Case, sliceMs: number): Promise<void> {
    this.#rounds
      .get(titleOf(measured))
      ?.push(await this.#ask(this.#contender!, measured, { sliceMs }));
  }

  roundsOf(measured: Case, figure: "us" | "scripts"): number[] {
    return this.#rounds.get(titleOf(measured))!.map((round) => round[figure]!);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#contender?.stop();
  }

  #start(env: NodeJS.ProcessEnv): Promise<Contender> {
    return startContender("features", FILE, [this.#checkout.path], env);
  }

  async #ask(contender: Contender, measured: Case, request: object): Promise<Result> {
    const title = titleOf(measured);
    const { path, servers } = this.#checkout;
    try {
      const server = measured.via.server && (await servers.get(measured.via.server));
      return await contender.measure({ ...request, title, isPeer: this.#isPeer, server });
    } catch (error) {
      const owner = this.#isPeer ? measured.peer!.name : path;
      throw new Error(`${title}, of ${owner}: ${(error as Error).message}`);
    }
  }
}

function rethrow(error: Error, _measured: Case): void {
  throw error;
}
