// Runs a random history (draw-history.ts) in a world, which is a set of limiters or a service, and holds every answer
// against the model (model/). An exact model knows every count; otherwise it has only lower bounds, and judges less.
// Each call goes through one of the frontends that can express it, so the frontends must also agree with each other.

import assert from "node:assert/strict";
import { type Change, drawHistory, type History, type Step } from "./draw-history.ts";
import { drawPlainHistory } from "./draw-plain-history.ts";
import { limitsNothing } from "./model/model-calls.ts";
import { runCreditHistory } from "./run-credit-history.ts";
import { runFollowUp } from "./run-follow-ups.ts";
import { runBlock, runRead, runRefund, runReset } from "./run-key-steps.ts";
import { DAY_MS, Session } from "./run-session.ts";
import { runAsk, runChargeDenied, runSchedule } from "./run-takes.ts";
import type { WorldKind } from "./world.ts";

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
  const report = [JSON.stringify(history.policies)];
  const skippedRefunds = new Set<Step>();
  const runSteps = async (steps: readonly Step[]) => {
    const world = await kind.open(history.policies, seed);
    const session = new Session(world, { kind, history, report, skippedRefunds });
    try {
      for (const step of steps) await runStep(session, step);
      return session;
    } finally {
      await world.close();
    }
  };

  try {
    const { answers, beganExact } = await runSteps(history.steps);
    // An exact model notices a peek that writes. Otherwise, the same history without its peeks does.
    // With gossip, a peek draws the node's share for the round, which changes no count.
    if (beganExact || kind.coordination === "gossip") return undefined;

    report.push("Again, without the peeks:");
    const withoutPeeks = await runSteps(history.steps.filter((step) => !isPeek(step)));
    const at = answers.findIndex((answer, index) => answer !== withoutPeeks.answers[index]);
    assert.ok(
      at < 0,
      `a peek changed an answer from ${withoutPeeks.answers[at]} to ${answers[at]}`,
    );
    return undefined;
  } catch (error) {
    return [...report, String(error).replaceAll(/\s+/g, " ")];
  }
}

const isPeek = ({ kind }: Step) => kind === "peek" || kind === "check nothing";

async function runStep(session: Session, step: Step): Promise<void> {
  const { world, model } = session;
  // The history ends if the model cannot tell whether a block has started, or how full a resized bucket is.
  if (session.beganExact && !model.isExact) return;
  // A reset separates the units before it from those after it by their time.
  if (!isPeek(step)) await world.pass(1);

  const { frontend, ...action } = step;
  session.selectFrontend(frontend);
  session.report.push(`${world.nowMs() % DAY_MS} ms: ${JSON.stringify(action)}`);

  try {
    await runAction(session, step);
  } catch (error) {
    // The model stays as it is, so later steps show whether the rejected call has taken anything.
    const isRightlyRejected =
      "requests" in step && limitsNothing(model, step.requests, String(error));
    if (!isRightlyRejected) throw error;
  }
  if (mustReachAllNodes(session, step)) await session.calmDown();
}

function runAction(session: Session, step: Step) {
  switch (step.kind) {
    case "check":
    case "reserve":
      return step.chargeDenied ? runChargeDenied(session, step) : runAsk(session, step);
    case "schedule":
      return runSchedule(session, step);
    case "settle":
    case "extend":
    case "repeat":
      return runFollowUp(session, step);
    case "peek":
    case "check nothing":
      return runRead(session, step);
    case "refund":
      return runRefund(session, step);
    case "reset":
      return runReset(session, step);
    case "block":
      return runBlock(session, step);
    case "reload":
    case "change":
    case "undo":
      return changePolicy(session, step);
    case "pause":
      return session.world.pass(step.ms);
  }
}

async function changePolicy({ world, model }: Session, change: Change): Promise<void> {
  await world.change(change);
  model.setPolicy(change.policy, change.options);
}

/** A step that may free units must reach all nodes before the next one. With gossip, every change must. */
function mustReachAllNodes({ kind }: Session, step: Step): boolean {
  if (step.kind === "pause" || isPeek(step)) return false;
  const onlyTakes = ["check", "reserve", "repeat"].includes(step.kind);
  return kind.coordination === "gossip" || !onlyTakes;
}
