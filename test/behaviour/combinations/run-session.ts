// What the steps of one run of a history share: the world under test (a set of limiters, or a service), the model
// that judges it, and the report. A frontend is one way to call the world, such as a node or a protocol.

import type { Held } from "tidegate";
import type { Ask, History, Request, Step } from "./draw-history.ts";
import { Model } from "./model/model.ts";
import { judgeCrossed } from "./model/model-crossings.ts";
import type { Hold } from "./model/model-holds.ts";
import type { Frontend, World, WorldKind } from "./world.ts";

/** After this time, no node has an older cached denial, and gossip has reached all. */
export const CALM_MS = { local: 0, central: 1_000, hybrid: 1_000, gossip: 1_000 };
export const DAY_MS = 86_400_000;

/** The fields of an answer in the report of a fault. */
const REPORTED_FIELDS = [
  "allowed",
  "shadow",
  "limitName",
  "remaining",
  "retryAfterMs",
  "delayMs",
  "source",
  "settled",
  "crossed",
  "used",
  "held",
  "plan",
  "limits",
  "name",
  "parts",
];

/** An allowed call with an id, which later steps may settle, extend or repeat. */
export interface OpenCall {
  readonly ask: Ask;
  /** What the limiter has returned. */
  readonly reservation: Held;
  /** What the model has charged. */
  readonly hold: Hold;
  readonly frontend: number;
}

interface SessionOptions {
  readonly kind: WorldKind;
  readonly history: History;
  /** The lines that are shown if the run finds a fault. */
  readonly report: string[];
  /** The refunds that are left out. A peek can lower the model's bound, so a run without peeks must be told. */
  readonly skippedRefunds: Set<Step>;
}

export class Session {
  readonly world: World;
  readonly kind: WorldKind;
  readonly model: Model;
  readonly report: string[];
  readonly skippedRefunds: Set<Step>;
  /** Whether the model knew every count at the start. It may lose that knowledge on the way. */
  readonly beganExact: boolean;
  /** The decisions of all calls but peeks. */
  readonly answers: string[] = [];
  readonly openCalls: OpenCall[] = [];
  #nextFrontend = 0;

  constructor(world: World, { kind, history, report, skippedRefunds }: SessionOptions) {
    this.world = world;
    this.kind = kind;
    this.report = report;
    this.skippedRefunds = skippedRefunds;
    this.beganExact = history.isExact && kind.coordination !== "gossip";
    this.model = new Model(history.policies, world.nowMs, { isExact: this.beganExact });
  }

  /** Selects the frontend of the next call. Each further call goes to the one after it. */
  selectFrontend(choice: number): void {
    this.#nextFrontend = choice;
  }

  /** The choice that would select the frontend of the latest call again. */
  get lastFrontend(): number {
    return this.#nextFrontend - 1;
  }

  pickFrontend(frontends: readonly Frontend[]): Frontend {
    return frontends[this.#nextFrontend % frontends.length]!;
  }

  /** Returns the frontends that can express a call. */
  frontendsFor(name: keyof Frontend, requests: readonly Request[], id?: string): Frontend[] {
    const frontends = this.world.frontends.filter(
      (frontend) => frontend[name] && frontend.can?.(requests, id) !== false,
    );
    const preferred = frontends.filter((frontend) => frontend.isPreferred);
    return preferred.length > 0 ? preferred : frontends;
  }

  /** Makes a call through one of the frontends that can express it, and reports its result. */
  async call<Name extends Exclude<keyof Frontend, "name" | "can" | "isPreferred">, Result>(
    name: Name,
    { requests, id }: { requests: readonly Request[]; id?: string | undefined },
    invoke: (method: NonNullable<Frontend[Name]>) => Promise<Result>,
  ): Promise<Result> {
    const frontend = this.pickFrontend(this.frontendsFor(name, requests, id));
    this.#nextFrontend += 1;

    const result = await this.world.finish(invoke(frontend[name]!));
    this.reportResult(frontend.name, result);
    return result;
  }

  reportResult(frontendName: string, result: unknown): void {
    this.report.push(`  ${frontendName}: ${JSON.stringify(result, REPORTED_FIELDS)}`);
  }

  /** Applies an answer to the model, and judges the thresholds that the answer reports as crossed. */
  judgeCrossed<Result>(requests: readonly Request[], answer: object, apply: () => Result): Result {
    return judgeCrossed(this.model, { requests, nowMs: this.world.nowMs() }, answer, apply);
  }

  /** Lets time pass until all nodes know of the steps so far. */
  calmDown() {
    return this.world.pass(CALM_MS[this.kind.coordination]);
  }
}
