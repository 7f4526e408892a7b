// Runs a random history (draw-history.ts) in a world, which is a set of limiters or a service, and holds every answer
// against the model (model.ts). An exact model knows every count; otherwise it has only lower bounds, and judges less.
// Each call goes through one of the frontends that can express it, so the frontends must also agree with each other.

import assert from "node:assert/strict";
import type { Cost, Held } from "tidegate";
import {
  type Ask,
  type Change,
  drawHistory,
  drawPlainHistory,
  type History,
  type Request,
  type Step,
} from "./draw-history.ts";
import { type Answer, type Hold, Model } from "./model.ts";
import { judgeCrossed } from "./model-crossings.ts";
import { judgeUsage } from "./model-usage.ts";
import { runCreditHistory } from "./run-credit-history.ts";
import type { Frontend, World, WorldKind } from "./world.ts";

const DAY_MS = 86_400_000;
/** The ttl of a reservation, and that of the id of a check. */
const RESERVE_MS = 20_000;
const ID_MS = 60_000;
const BLOCK_MS = 4_000;
/** The longest time to retry that a caller obeys. */
const MAX_WAIT_MS = 30_000;
/** After this time, no node has an older cached denial, and gossip has reached all. */
const CALM_MS = { local: 0, central: 1_000, hybrid: 1_000, gossip: 1_000 };
/** How long a caller whose waits are estimates may be denied while the limits have room. */
const MAX_LATE_MS = 5_000;
/** A settlement is lost on purpose only if its reservation lasts this much longer, so that the retry is in time. */
const RESEND_MS = 5_000;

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

type CheckOrReserve = Ask & { kind: "check" | "reserve" };

/** An allowed call with an id. */
interface OpenCall {
  readonly ask: Ask;
  readonly held: Held;
  readonly hold: Hold;
  readonly frontend: number;
}

/**
 * Returns undefined if the history keeps all promises; otherwise its steps, the fault and the command to replay it.
 * @param replay that command, without the seed at its end.
 */
export async function findFault(replay: string, kind: WorldKind, seed: number) {
  let lines = await runHistory(drawHistory(seed, kind.coordination), kind, seed);

  // A quarter of the seeds also get plain policies. Only the library can run those: the forward auth endpoints of a
  // service need plans.
  const hasPlain = kind.canWait && seed % 4 === 1;
  if (hasPlain) lines ??= await runHistory(drawPlainHistory(seed, kind.coordination), kind, seed);

  if (kind.coordination === "hybrid") lines ??= await runCreditHistory(kind, seed);

  return lines && [...lines, `Replay: ${replay} ${seed}`].join("\n");
}

/** Returns the steps up to a fault, and the fault; undefined if there is none. */
async function runHistory(history: History, kind: WorldKind, seed: number) {
  const lines = [JSON.stringify(history.policies)];
  const runSteps = async (steps: readonly Step[], skipped = new Set<Step>()) => {
    const world = await kind.open(history.policies, seed);
    const runner = new Runner(world, kind, history, lines);
    runner.skipped = skipped;
    try {
      for (const step of steps) await runner.run(step);
      return runner;
    } finally {
      await world.close();
    }
  };

  try {
    const { answers, isExact, skipped } = await runSteps(history.steps);
    // An exact model notices a peek that writes. Otherwise, the same history without its peeks does.
    // With gossip, a peek draws the node's share for the round, which changes no count.
    if (isExact || kind.coordination === "gossip") return undefined;

    lines.push("Again, without the peeks:");
    const stepsWithoutPeeks = history.steps.filter((step) => !isPeek(step));
    const withoutPeeks = await runSteps(stepsWithoutPeeks, skipped);
    const at = answers.findIndex((answer, index) => answer !== withoutPeeks.answers[index]);
    assert.ok(
      at < 0,
      `a peek changed an answer from ${withoutPeeks.answers[at]} to ${answers[at]}`,
    );
    return undefined;
  } catch (error) {
    return [...lines, String(error).replaceAll(/\s+/g, " ")];
  }
}

const isPeek = ({ kind }: Step) => kind === "peek" || kind === "check nothing";
const oneOrList = (requests: Request[]) => (requests.length === 1 ? requests[0]! : requests);

/** Takes each step in the world and in the model, and writes it into the lines of the report. */
class Runner {
  /** The decisions of all calls but peeks. */
  readonly answers: string[] = [];
  /** The refunds that were left out. A peek can lower the model's bound, so a run without peeks must be told. */
  skipped = new Set<Step>();
  readonly isExact: boolean;
  readonly #world: World;
  readonly #kind: WorldKind;
  readonly #lines: string[];
  readonly #model: Model;
  readonly #openCalls: OpenCall[] = [];
  /** Selects the frontend of the next call. Each further call of a step goes to the next one. */
  #frontendChoice = 0;

  constructor(world: World, kind: WorldKind, history: History, lines: string[]) {
    this.#world = world;
    this.#kind = kind;
    this.#lines = lines;
    this.isExact = history.isExact && kind.coordination !== "gossip";
    this.#model = new Model(history.policies, world.nowMs, { isExact: this.isExact });
  }

  async run(step: Step): Promise<void> {
    // The history ends if the model cannot tell whether a block has started, or how full a resized bucket is.
    if (this.isExact && !this.#model.isExact) return;
    // A reset separates the units before it from those after it by their time.
    if (!isPeek(step)) await this.#world.pass(1);

    const { frontend, ...action } = step;
    this.#frontendChoice = frontend;
    this.#lines.push(`${this.#world.nowMs() % DAY_MS} ms: ${JSON.stringify(action)}`);

    if (step.kind === "pause") return this.#world.pass(step.ms);
    if (step.kind === "schedule") await this.#schedule(step);
    else if (step.kind === "check" && step.chargeDenied) await this.#charge(step);
    else if ("requests" in step) await this.#ask(step);
    else if ("options" in step) await this.#changePolicy(step);
    else if ("back" in step) await this.#useHeld(step);
    else if (isPeek(step)) return this.#peekWithoutWrite(step.kind, step.request);
    else await this.#changeKey(step, step.request);

    // A step that may free units must reach all nodes before the next one. With gossip, every step must.
    const { coordination } = this.#kind;
    if (coordination === "gossip" || !["check", "reserve", "repeat"].includes(step.kind)) {
      await this.#world.pass(CALM_MS[coordination]);
    }
  }

  async #changePolicy(change: Change): Promise<void> {
    await this.#world.change(change);
    this.#model.policies[change.policy] = change.options;
  }

  #frontendsFor(name: keyof Frontend, requests: readonly Request[], id?: string): Frontend[] {
    const frontends = this.#world.frontends.filter(
      (frontend) => frontend[name] && frontend.can?.(requests, id) !== false,
    );
    const preferred = frontends.filter((frontend) => frontend.isPreferred);
    return preferred.length > 0 ? preferred : frontends;
  }

  /** Makes a call through one of the frontends that can express it. */
  async #call<Name extends Exclude<keyof Frontend, "name" | "can" | "isPreferred">, Result>(
    name: Name,
    { requests, id }: { requests: readonly Request[]; id?: string | undefined },
    call: (method: NonNullable<Frontend[Name]>) => Promise<Result>,
  ): Promise<Result> {
    const frontends = this.#frontendsFor(name, requests, id);
    const frontend = frontends[this.#frontendChoice % frontends.length]!;
    this.#frontendChoice += 1;

    const result = await this.#world.finish(call(frontend[name]!));
    this.#lines.push(`  ${frontend.name}: ${JSON.stringify(result, REPORTED_FIELDS)}`);
    return result;
  }

  async #decide(ask: CheckOrReserve) {
    const { kind, requests, id } = ask;
    const asked = oneOrList(requests);
    const answer: Answer & Partial<Held> = await (kind === "check"
      ? this.#call(kind, ask, (check) => check(asked, { id }))
      : this.#call(kind, ask, (reserve) => reserve(asked, { id, ttl: `${RESERVE_MS}ms` })));
    this.answers.push(JSON.stringify([ask, answer.allowed, answer.remaining, answer.retryAfterMs]));
    return answer;
  }

  /** Makes a call. A caller who obeys waits after each denial as told, and must then be allowed. */
  async #ask(ask: CheckOrReserve): Promise<void> {
    const { requests } = ask;
    let mustBeAllowed = false;
    let lateMs = 0;
    for (let tries = 1; ; tries += 1) {
      // A cached denial of one key keeps the store from seeing, and blocking, the others.
      const mayBlock = Object.values(this.#model.policies).some(({ blockFor }) => blockFor);
      if (requests.length > 1 && mayBlock) await this.#world.pass(CALM_MS[this.#kind.coordination]);

      const answer = await this.#decide(ask);
      const { mayHaveUnaskedKey } = this.#follow(ask, answer);
      if (answer.allowed) return;

      assert.ok(!mustBeAllowed, "denied after waiting as told");
      const waitMs = answer.retryAfterMs ?? answer.roundedWaitMs ?? Number.POSITIVE_INFINITY;
      if (this.#model.mayHold(requests)) return;
      if (!ask.obeys || waitMs > MAX_WAIT_MS || !this.#model.isWaitExact(requests)) return;

      assert.ok(lateMs < MAX_LATE_MS, `denied ${tries} times after waiting as told`);
      // Only short waits are estimates. A long one ends with a window.
      lateMs += Math.min(Math.max(waitMs, 10), 1_000);

      // A key that was not asked may need longer.
      mustBeAllowed = this.#knowsAllLimits(answer) && !mayHaveUnaskedKey;
      await this.#world.pass(waitMs);
    }
  }

  /** Lets the model judge and charge an answer, and keeps an allowed call with an id for later steps. */
  #follow(ask: CheckOrReserve, answer: Answer & Partial<Held>) {
    const { kind, requests } = ask;
    const goesSlotBySlot = this.#kind.hasSlots && ask.id === undefined;
    const asked = goesSlotBySlot ? this.#model.askedAcrossSlots(requests) : requests;
    const options = {
      ttlMs: kind === "reserve" ? RESERVE_MS : ID_MS,
      holdsPermits: kind === "reserve",
    };
    const hold = this.#judgeCrossed(ask, answer, () => this.#model.take(asked, answer, options));

    const id = answer.id ?? ask.id;
    if (hold !== undefined && id !== undefined) {
      const held = { id, requests, ttlMs: answer.ttlMs };
      this.#openCalls.push({ ask, hold, held, frontend: this.#frontendChoice - 1 });
    }

    // Only an exact model can tell whether the list has stopped before one of its keys.
    const hasSeveralKeys = requests.some(({ key }) => key !== requests[0]!.key);
    return {
      mayHaveUnaskedKey: this.isExact ? asked !== requests : goesSlotBySlot && hasSeveralKeys,
    };
  }

  /** A cached denial may know only one of the limits. Without a source, a denial may be a cached one. */
  #knowsAllLimits({ source }: Answer): boolean {
    const { coordination } = this.#kind;
    return coordination === "local" || (coordination !== "gossip" && source === "store");
  }

  async #charge(ask: CheckOrReserve): Promise<void> {
    const { requests } = ask;
    if (this.#frontendsFor("charge", requests).length === 0) return this.#ask(ask);
    const answer = await this.#call("charge", ask, (charge) => charge(oneOrList(requests)));
    this.answers.push(JSON.stringify([ask, answer.allowed, answer.remaining]));
    this.#judgeCrossed(ask, answer, () => this.#model.charge(requests, answer));
    // Until then, other nodes may have cached a shorter denial from before the debt.
    await this.#world.pass(CALM_MS[this.#kind.coordination]);
  }

  #judgeCrossed<Result>({ requests }: Pick<Hold, "requests">, answer: object, step: () => Result) {
    return judgeCrossed(this.#model, { requests, nowMs: this.#world.nowMs() }, answer, step);
  }

  async #schedule(ask: Ask & { kind: "schedule" }): Promise<void> {
    const retry = this.#kind.canWait;
    const options = { ttlMs: RESERVE_MS, holdsPermits: true, startsBlocks: !retry };
    const frontends = this.#world.frontends.filter((frontend) => frontend.schedule);
    const { schedule, settle, name } = frontends[this.#frontendChoice % frontends.length]!;
    const work = async (reservation: Answer & Held) => {
      this.#lines.push(`  ${name} at ${this.#world.nowMs() % DAY_MS}: runs the work`);
      assert.equal(this.#model.ahead(ask.requests), 0, "the work ran before its turn");
      const hold = this.#model.take(ask.requests, reservation, options)!;
      if (ask.used !== undefined) await settle!(reservation, ask.used);
      this.#settle(hold, ask.used);
    };
    const result = await this.#world.finish(
      schedule!(oneOrList(ask.requests), work, {
        retry,
        maxWait: retry ? "12s" : undefined,
        ttl: `${RESERVE_MS}ms`,
      }),
    );
    this.#lines.push(`  ${name}: ${JSON.stringify(result, REPORTED_FIELDS)}`);

    // A turn in a queue is later than `maxWait`.
    if (result.allowed || this.#model.ahead(ask.requests) > 0) return;
    const goesSlotBySlot = this.#kind.hasSlots && !retry;
    const asked = goesSlotBySlot ? this.#model.askedAcrossSlots(ask.requests) : ask.requests;
    this.#model.take(asked, result, options);
  }

  #settle(hold: Hold, used: Cost | undefined): boolean {
    return this.#model.settle(hold, used, this.#kind.coordination === "gossip");
  }

  /** Settles, extends or repeats an earlier call. */
  async #useHeld(step: Step & { back: number }): Promise<void> {
    const open = this.#openCalls.at(-1 - step.back);
    if (open === undefined) return;
    const { ask, held, hold } = open;
    // With gossip, only the node that decided a call has its id.
    if (this.#kind.coordination === "gossip") this.#frontendChoice = open.frontend;

    if (step.kind === "settle") {
      await this.#settleOpen(open, step);
    } else if (step.kind === "extend") {
      const call = { requests: hold.requests, id: held.id };
      const isHeld = await this.#call("extend", call, (extend) => extend(held));
      const expected = this.#model.extend(hold);
      if (this.isExact && expected !== undefined) assert.equal(isHeld, expected, "extend");
    } else if (ask.kind === "check" && this.#isRecorded(open)) {
      assert.ok((await this.#decide(ask)).allowed, "a repetition got another decision");
    }
  }

  async #settleOpen(
    { held, hold }: OpenCall,
    step: { used: Cost | undefined; isLost: boolean },
  ): Promise<void> {
    // The units of a refund may have been those of this call, so its settlement has no certain effect.
    const isRefunded = hold.taken.some(({ key, refunds }) => key.refunds !== refunds);
    const used = isRefunded ? undefined : step.used;
    // With one key, the settlement takes effect at one instant.
    const isSimple = hold.taken.length === 1 && hold.requests.length === 1;
    const isLost = step.isLost && isSimple && hold.endMs > this.#world.nowMs() + RESEND_MS;

    const resent = isLost ? this.#world.loseSettlement?.() : undefined;
    const call = { requests: hold.requests, id: held.id };
    const answer = await this.#call("settle", call, (settle) => settle(held, used));
    if (resent !== undefined) await this.#world.finish(resent);

    const hadEstimate = this.#judgeCrossed(hold, isLost ? {} : answer, () =>
      this.#settle(hold, used),
    );
    if (hadEstimate) assert.ok(resent !== undefined || answer.settled, "the settlement was lost");
  }

  /** Whether the limiter is sure to answer a repetition of this call from its record. */
  #isRecorded({ hold }: OpenCall): boolean {
    const isSame = hold.taken.length === this.#model.targetsOf(hold.requests).length;
    const isAlive = this.#world.nowMs() + CALM_MS.central < hold.endMs;
    return isSame && isAlive && this.#model.isUnchanged(hold);
  }

  /** The model notices a write only if it changes a later answer. Most do so only after a step of the clock. */
  async #peekWithoutWrite(kind: string, request: Request): Promise<void> {
    const before = await this.#world.countWrites?.();
    await this.#read(kind, request);
    assert.equal(await this.#world.countWrites?.(), before, "a peek wrote to Redis");
  }

  async #read(kind: string, request: Request): Promise<void> {
    const call = { requests: [request] };
    if (kind === "check nothing") {
      const answer = await this.#call("check", call, (check) => check(request, {}));
      this.#model.take([request], answer, {});
      return;
    }
    const status = await this.#call("peek", call, (peek) => peek(request));
    const remembered = this.#model.withLastChoices(request);
    judgeAny(status.remembers ? remembered : [request], (chosen) =>
      this.#model.peek(chosen, status),
    );

    const { cost: _, ...withoutCost } = request;
    const usage = await this.#call("usage", { requests: [withoutCost] }, (read) =>
      read(withoutCost),
    );
    const judged = { nowMs: this.#world.nowMs(), isExact: this.#model.isExact };
    judgeAny(remembered, (chosen) => {
      const target = this.#model.targetsOf([chosen])[0]!;
      if (target.override === undefined) assert.equal(usage.plan, chosen.plan, "the plan of usage");
      judgeUsage(target, usage, judged);
    });
  }

  /** Resets, blocks or refunds. A model of lower bounds can follow a refund only of units that it has counted. */
  async #changeKey(step: Step, request: Request): Promise<void> {
    const { kind } = step;
    const call = { requests: [request] };
    if (kind === "reset") {
      await this.#call(kind, call, (reset) => reset(request));
      this.#model.reset(request);
    } else if (kind === "block") {
      await this.#call(kind, call, (block) => block(request, `${BLOCK_MS}ms`));
      this.#model.block(request, BLOCK_MS);
    } else if (this.isExact || (this.#model.hasUsed(request) && !this.skipped.has(step))) {
      await this.#call("refund", call, (refund) => refund(request));
      this.#model.refund(request);
    } else {
      this.skipped.add(step);
    }
  }
}

/** Passes if the answer is right for one of the requests. */
function judgeAny(requests: readonly Request[], judge: (request: Request) => void): void {
  try {
    judge(requests[0]!);
  } catch (error) {
    if (requests.length <= 1) throw error;
    judgeAny(requests.slice(1), judge);
  }
}
